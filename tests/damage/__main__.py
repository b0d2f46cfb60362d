"""The command of the campaign. See __init__.py."""

import argparse
import os
import signal
import sys
import tempfile
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path

if __name__ == "__main__" and os.environ.get("PYTHONHASHSEED") != "0":
    # The order of a set depends on the hash seed.
    os.execve(
        sys.executable, [sys.executable, "-m", "tests.damage", *sys.argv[1:]], {**os.environ, "PYTHONHASHSEED": "0"}
    )

from tests.damage import simulation  # isort: skip  (it installs the simulator before objstore is imported)
from tests.damage.cases import CASES
from tests.damage.damage import Harm
from tests.damage.known_limits import limit_of
from tests.damage.layouts import LAYOUTS
from tests.damage.store import BUCKETS
from tests.damage.violations import Broken, Outcome
from tests.support.memory_files import directory_for_tests
from tests.support.seed_lists import parse_seeds

_SEEDS_SHOWN = 6
_Run = tuple[str, str, Outcome]
"""The layout, the name of the run, and its outcome."""


def main(argv: list[str] | None = None) -> int:
    arguments = _parser().parse_args(argv)
    if not (arguments.seeds or arguments.controls or arguments.case):
        _parser().error("name --seeds, --controls or --case")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The stores are then removed.
    simulation.prepare()
    runs = []
    for layout, name, outcome in _run_all(arguments):
        _show(layout, name, outcome, is_verbose=arguments.verbose)
        runs.append((layout, name, outcome))
    print(*_table(runs), *_totals(runs), sep="\n")
    return int(any(_is_new(outcome) for *_, outcome in runs))


def _run_all(arguments: argparse.Namespace) -> Iterator[_Run]:
    for layout in LAYOUTS.values():
        trials = {
            name: {"seed": 0, "case": CASES[name]} for name in arguments.case if CASES[name].layout == layout.name
        }
        if layout.name in arguments.layout:
            trials |= {f"control {seed}": {"seed": seed, "is_control": True} for seed in arguments.controls}
            trials |= {
                f"seed {seed}": {"seed": seed, "only": arguments.only, "harm": arguments.harm}
                for seed in arguments.seeds
            }
        if trials:
            with tempfile.TemporaryDirectory(dir=directory_for_tests(), prefix="damage-") as place:
                built = simulation.build(layout, arguments.buckets, Path(place))
                outcomes = simulation.run_trials(built, trials.values(), arguments.jobs, traces=arguments.trace)
                yield from ((layout.name, *each) for each in zip(trials, outcomes, strict=True))


def _show(layout: str, name: str, outcome: Outcome, *, is_verbose: bool) -> None:
    print(*outcome.trace, sep="\n", end="\n" * bool(outcome.trace))
    print(f"{layout} {name}: {outcome.description}; {_tolerance(outcome)}; {outcome.cpu_s:.1f} CPU-seconds")
    for broken in Broken:
        texts = list(dict.fromkeys(text for each, text in outcome.violations if each is broken))
        for text in texts if is_verbose else texts[:1]:
            more = f" (and {len(texts) - 1} more)" * (len(texts) > 1 and not is_verbose)
            print(f"    {_state(outcome, broken)} {broken}: {text}{more}".replace("\0", "\\0"))


def _table(runs: list[_Run]) -> Iterator[str]:
    """Yields a line for each layout, structure and class that has violations."""
    names = defaultdict(list)
    for layout, name, outcome in runs:
        for broken in {each.broken for each in outcome.violations}:
            row = layout, _tolerance(outcome), outcome.structure, broken.value, _state(outcome, broken)
            names[row].append(name.removeprefix("seed "))
    rows = [(*row, str(len(own)), " ".join(own[:_SEEDS_SHOWN])) for row, own in sorted(names.items())]
    rows = [("layout", "damage", "structure", "violation", "state", "runs", "first seeds"), *rows] * bool(rows)
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    yield ""
    yield from ("  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows)


def _totals(runs: list[_Run]) -> Iterator[str]:
    for layout in dict.fromkeys(layout for layout, *_ in runs):
        own = [outcome for each, _, outcome in runs if each == layout]
        clean, new = sum(not each.violations for each in own), sum(map(_is_new, own))
        tolerated, known = sum(each.is_tolerated for each in own), len(own) - clean - new
        yield f"{layout}: {len(own)} runs ({tolerated} tolerated), {clean} clean, {known} at known limits, {new} NEW"
        limits = ([limit_of(each, broken) for broken, _ in each.violations] for each in own)
        for cause, count in Counter(
            cause for some in limits for cause in {it.cause for it in some if it}
        ).most_common():
            yield f"  {count}: {cause}"


def _tolerance(outcome: Outcome) -> str:
    return "tolerated" if outcome.is_tolerated else "beyond tolerance"


def _state(outcome: Outcome, broken: Broken) -> str:
    return "limit" if limit_of(outcome, broken) else "NEW"


def _is_new(outcome: Outcome) -> bool:
    return any(not limit_of(outcome, each.broken) for each in outcome.violations)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.damage",
        description="Damage one structure of a store with every feature, and compare every response with the model.",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("--seeds", type=parse_seeds, default=[], metavar="A..B", help="a range, or a list such as 3,7..9")
    add("--controls", type=parse_seeds, default=[], metavar="A..B", help="seeds to run without damage")
    add("--layout", nargs="+", default=list(LAYOUTS), choices=LAYOUTS, help="the layouts of the seeds (default: all)")
    add("--case", nargs="+", default=[], choices=CASES, metavar="NAME", help=f"directed damage: {', '.join(CASES)}")
    add("--only", default="", metavar="PATTERN", help="damage only the kinds of file whose names match")
    add("--harm", type=Harm, choices=list(Harm), help="inflict only this kind of damage")
    add("--buckets", nargs="+", default=BUCKETS, choices=BUCKETS, metavar="NAME", help="build only these buckets")
    add("--jobs", type=int, default=1, metavar="N", help="run so many seeds at once")
    add("--verbose", action="store_true", help="show every violation, and not only the first of each class")
    add("--trace", action="store_true", help="show the requests, the passes and the logs")
    return parser


if __name__ == "__main__":
    sys.exit(main())
