"""Shows the progress and the results of an import, as text or as one JSON object per line."""

import json
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict

from objstore.cli.importing.overall import OverallProgress
from objstore.cli.objects.progress import ProgressLines
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import Terminal
from objstore.client.transfer.workers import TransferProgress
from objstore.core.sizes import describe_size
from objstore.core.version_names import NULL
from objstore.migrate.importing.report import ImportCounts, ImportProblem

_LINE_EVERY_S, _UPDATE_EVERY_S = 10.0, 1.0
_ERASE_LINE = "\r\x1b[2K"
_FORESEEN_MAX = 100_000
"""Further foreseen problems are shown twice, so that the memory stays bounded."""


class ImportDisplay:
    """An ImportObserver. Without a terminal, progress is a line every ten seconds.

    overall: Replaces the progress of each bucket, if the size of the whole import is known.
    on_progress: Receives the line of the progress about once a second.
    """

    def __init__(self, terminal: Terminal, *, is_json: bool, is_dry: bool, keeps_problems: bool = False) -> None:
        """keeps_problems: Whether problem_lines collects each problem's text in order, and problem_keys its key."""
        self._keeps_problems = keeps_problems
        self.problem_lines: dict[str, None] = {}
        self.problem_keys: set[tuple[str, str]] = set()
        self._terminal = terminal
        self._is_json, self._is_dry = is_json, is_dry
        self._shown: tuple[TransferProgress, ProgressLines] | None = None
        self._last_line_s = time.monotonic()
        self.overall: OverallProgress | None = None
        self.on_progress: Callable[[str], None] = lambda line: None
        self._last_update_s, self._has_line, self._shows_results = 0.0, False, True
        self._notices: set[str] = set()
        self._foreseen: set[ImportProblem] = set()

    def listing(self, bucket: str, count: int) -> None:
        if self._is_update_due():
            self.on_progress(self.overall.report(is_listing=True)[1] if self.overall else "reading the metadata")
        if self._is_line_due():
            self._event({"type": "listing", "bucket": bucket, "listed": count}, f"{bucket}: {count} listed so far")

    def copying(self, bucket: str, progress: TransferProgress) -> None:
        if self.overall is not None:
            self.overall.update(bucket, progress)
            if self._is_update_due():
                self._show_overall(bucket, *self.overall.report())
        elif self._terminal.stderr.isatty() and not self._is_json:
            if self._shown is None or self._shown[0] is not progress:
                self.clear()
                self._shown = progress, ProgressLines(self._terminal, progress)
            self._shown[1].draw()
        elif self._is_line_due():
            numbers = {"keys_done": progress.files_done, "keys": progress.files}
            numbers |= {"bytes_done": progress.done_bytes, "bytes": progress.size_bytes}
            sizes = f"{describe_size(progress.done_bytes)} of {describe_size(progress.size_bytes)}"
            text = f"{bucket}: {progress.files_done} of {progress.files} keys, {sizes}"
            self._event({"type": "progress", "bucket": bucket, **numbers}, text)

    def _show_overall(self, bucket: str, values: dict[str, object], line: str) -> None:
        self.on_progress(line)
        if self._terminal.stderr.isatty() and not self._is_json:
            self._has_line = True
            print(_ERASE_LINE + line, end="", file=self._terminal.stderr, flush=True)
        elif self._is_line_due():
            self._event({"type": "progress", "bucket": bucket, **values}, line)

    @contextmanager
    def without_results(self) -> Iterator[None]:
        """Leaves out the counts of a pass."""
        self._shows_results = False
        try:
            yield
        finally:
            self._shows_results = True

    @contextmanager
    def rehearsing(self) -> Iterator[None]:
        """Leaves out the counts of a pass, and forgets its problems afterwards."""
        foreseen = dict(self.problem_lines)
        with self.without_results():
            yield
        self.problem_lines = foreseen

    def begin(self, verb: str, totals: Mapping[str, tuple[int, int]]) -> None:
        """Shows the progress over all buckets from now on. The arguments are those of OverallProgress."""
        self.overall = OverallProgress(verb, totals)

    def foresee(self, problem: ImportProblem) -> None:
        """Shows a problem before the first pass, and not again when a pass meets it."""
        self.problem(problem)
        if len(self._foreseen) < _FORESEEN_MAX:
            self._foreseen.add(problem)

    def problem(self, problem: ImportProblem) -> None:
        where = "/".join(filter(None, (problem.bucket, problem.key)))
        version = f" (version {problem.version})" if problem.version not in ("", NULL) else ""
        line = printable(f"{where}{version}: {problem.reason}")
        if self._keeps_problems:
            self.problem_lines[line] = None
            if problem.bucket and problem.key:
                self.problem_keys.add((problem.bucket, problem.key))
        if problem in self._foreseen:
            return
        if self._is_json:
            self._event({"type": "problem", **problem._asdict()}, "")
            return
        self.clear()
        self._terminal.report_problem(line)

    def notice(self, text: str) -> None:
        """Shows a text once, although each pass repeats it."""
        if text in self._notices:
            return
        self._notices.add(text)
        if self._is_json:
            self._event({"type": "notice", "text": text}, "")
        else:
            self.clear()
            self._terminal.report_problem(printable(f"note: {text}"))

    def identities_done(self, counts: ImportCounts, *, is_finished: bool) -> None:
        self._done({"type": "identities"}, "Identities", counts, is_finished=is_finished)

    def bucket_done(self, bucket: str, counts: ImportCounts, *, is_finished: bool) -> None:
        if self.overall is not None:
            self.overall.finish(bucket)
        self._done({"type": "bucket", "bucket": bucket}, bucket, counts, is_finished=is_finished)

    def identity_changed(self, kind: str, name: str, *, is_removed: bool) -> None:
        change = "removed" if is_removed else "updated"
        text = f"{kind} {name}: {'would be ' if self._is_dry else ''}{change}, as in the source"
        self._event({"type": "identity", "kind": kind, "name": name, "change": change}, text)

    def _done(self, values: dict[str, object], title: str, counts: ImportCounts, *, is_finished: bool) -> None:
        if not self._shows_results:
            return
        text = self._summary(counts, has_size="bucket" in values)
        if is_finished:
            text = f"{text}; complete" if counts != ImportCounts() else "complete"
        self._event({**values, **asdict(counts), "finished": is_finished}, f"{title}: {text}")

    def pass_done(self, counts: ImportCounts, advice: str) -> None:
        if not self._shows_results:
            return
        self._event({"type": "pass", **asdict(counts), "dry_run": self._is_dry}, f"Total: {self._summary(counts)}")
        if advice and not self._is_json:
            self._terminal.say(advice)

    def clear(self) -> None:
        if self._shown is not None:
            self._shown[1].clear()
        if self._has_line:
            self._has_line = False
            print(_ERASE_LINE, end="", file=self._terminal.stderr, flush=True)

    def _summary(self, counts: ImportCounts, *, has_size: bool = True) -> str:
        copied, removed = ("to copy", "to remove") if self._is_dry else ("copied", "removed")
        others = {
            "unchanged": counts.unchanged,
            "updated": counts.updated,
            removed: counts.removed,
            "not from the source": counts.foreign_keys,
            "problem" if counts.problems == 1 else "problems": counts.problems,
        }
        first = f"{counts.copied} {copied}" + (f" ({describe_size(counts.copied_bytes)})" if has_size else "")
        return ", ".join([first, *(f"{count} {name}" for name, count in others.items() if count)])

    def _is_update_due(self) -> bool:
        now_s = time.monotonic()
        if now_s - self._last_update_s < _UPDATE_EVERY_S:
            return False
        self._last_update_s = now_s
        return True

    def _is_line_due(self) -> bool:
        now_s = time.monotonic()
        if now_s - self._last_line_s < _LINE_EVERY_S:
            return False
        self._last_line_s = now_s
        return True

    def _event(self, values: dict[str, object], text: str) -> None:
        self.clear()
        self._terminal.say(json.dumps(values) if self._is_json else printable(text))
