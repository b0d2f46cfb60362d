"""A summary of runs of the mix `reads`: passing runs and violations by kind, with one column per fault set. Pure."""

from collections import Counter, defaultdict
from collections.abc import Sequence

_OTHER = "something else: an error in a log, or a run that broke off"


class Tally:
    def __init__(self) -> None:
        self._runs: Counter[str] = Counter()
        self._holds: Counter[str] = Counter()
        self._unanswered: Counter[str] = Counter()
        self._counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self._examples: dict[str, str] = {}

    @property
    def has_violations(self) -> bool:
        return bool(self._counts)

    def add(self, faults: str, seed: int, problems: Sequence[str], kinds: Sequence[str], unanswered: int = 0) -> None:
        """Records one run.

        problems: The run's problems, with the violations last.
        kinds: The kinds of those violations.
        unanswered: The requests that got a 5xx or no response. They are counted because a cluster that never responds
        would have no violations.
        """
        self._runs[faults] += 1
        self._unanswered[faults] += unanswered
        self._holds[faults] += not problems
        others = len(problems) - len(kinds)
        for problem, kind in zip(problems, [_OTHER] * others + [*kinds], strict=True):
            self._counts[kind][faults] += 1
            self._examples.setdefault(kind, f"--faults {faults} --seed {seed}: {problem}")

    def __str__(self) -> str:
        """Formats one example of each kind, followed by the table."""
        kinds = sorted(self._counts, key=lambda kind: -self._counts[kind].total())
        rows = {"runs": self._runs, "runs that hold": self._holds, "requests without an answer": self._unanswered}
        rows |= {kind: self._counts[kind] for kind in kinds}
        width = max(map(len, rows))
        lines = [f"{kind}\n    {self._examples[kind]}" for kind in kinds]
        lines.append(" " * width + "".join(f" {faults:>8}" for faults in self._runs))
        for name, counts in rows.items():
            cells = [f" {counts[faults] or '.':>{max(8, len(faults))}}" for faults in self._runs]
            lines.append(f"{name:{width}}{''.join(cells)}")
        return "\n".join(lines)
