"""A sampling profiler, which records the stack every few milliseconds of CPU time.

    with SamplingProfiler(interval_s=0.005) as profiler:
        green.sleep(10)
    profiler.stats()    # a pstats.Stats: sort it, print it, or dump it for other viewers

SIGPROF arrives after every interval of CPU time, summed over all threads. It interrupts the Python code in the main
thread, whose stack is then counted. A call count in the result is therefore a count of samples. Time in C code is
attributed to the calling function. A process can run only one profiler at a time, in its main thread.

A tracing profiler (cProfile) was rejected. It follows the calls and returns of the whole native thread, so green
threads that switch in the middle of a call are charged for each other's time. It also makes everything several times
slower.
"""

import pstats
import signal
from collections.abc import Iterator
from types import FrameType, TracebackType
from typing import Any

INTERVAL_S = 0.005
_FUNCTIONS_MAX = 20_000
_DEPTH_MAX = 500

Function = tuple[str, int, str]
"""The file, first line and name of a function, as in pstats."""


Times = tuple[int, int, float, float]
"""The call counts without and with recursion, and the own and cumulative time in seconds."""
Row = tuple[int, int, float, float, dict[Function, Times]]


class AlreadySampling(Exception):
    """Another profiler is already running in this process."""


class _Table:
    """A table of samples in the form in which pstats.Stats accepts a profiler."""

    def __init__(self, stats: dict[Function, Row]) -> None:
        self.stats = stats

    def create_stats(self) -> None:
        """Does nothing, because the statistics already exist."""


class _Entry:
    """The samples of one function.

    samples: The number of samples in which the function was on the stack.
    own: The number of samples in which it was at the top of the stack.
    callers: The same two counts for each caller.
    """

    __slots__ = ("samples", "own", "callers")

    def __init__(self) -> None:
        self.samples = 0
        self.own = 0
        self.callers: dict[Function, list[int]] = {}


class SamplingProfiler:
    _running: SamplingProfiler | None = None

    def __init__(self, interval_s: float = INTERVAL_S) -> None:
        self._interval_s = interval_s
        self._entries: dict[Function, _Entry] = {}
        self._previous: Any = None
        self.sample_count = 0

    def __enter__(self) -> SamplingProfiler:
        """Starts sampling. Raises AlreadySampling."""
        if SamplingProfiler._running is not None:
            raise AlreadySampling
        SamplingProfiler._running = self
        self._previous = signal.signal(signal.SIGPROF, lambda _, frame: self.count(frame))
        signal.setitimer(signal.ITIMER_PROF, self._interval_s, self._interval_s)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        signal.setitimer(signal.ITIMER_PROF, 0)
        # The default action of SIGPROF ends the process, so a signal that is still pending must be ignored.
        signal.signal(signal.SIGPROF, self._previous if callable(self._previous) else signal.SIG_IGN)
        SamplingProfiler._running = None

    def count(self, frame: FrameType | None) -> None:
        """Records one sample of a frame and all its callers."""
        self.sample_count += 1
        stack = list(_functions(frame))
        for depth, function in enumerate(stack):
            entry = self._entries.get(function)
            if entry is None:
                if len(self._entries) >= _FUNCTIONS_MAX:
                    continue
                entry = self._entries[function] = _Entry()
            is_top = depth == 0
            entry.own += is_top
            if function in stack[:depth]:
                continue  # The time of a recursive function is counted once.
            entry.samples += 1
            if depth + 1 < len(stack):
                counts = entry.callers.setdefault(stack[depth + 1], [0, 0])
                counts[0] += 1
                counts[1] += is_top

    @property
    def rows(self) -> dict[Function, Row]:
        """The statistics of each function. A time is the number of samples multiplied by the interval."""
        return {function: self._row(entry) for function, entry in self._entries.items()}

    def stats(self) -> pstats.Stats:
        """Returns the statistics as an object that can be sorted, printed or dumped."""
        rows = self.rows
        # pstats rejects an empty table. Its annotation requires cProfile's class, but any object with `stats` works.
        table: Any = _Table(rows) if rows else None
        return pstats.Stats(table)

    def _row(self, entry: _Entry) -> Row:
        callers = {caller: self._times(*counts) for caller, counts in entry.callers.items()}
        return (*self._times(entry.samples, entry.own), callers)

    def _times(self, samples: int, own: int) -> Times:
        return samples, samples, own * self._interval_s, samples * self._interval_s


def _functions(frame: FrameType | None) -> Iterator[Function]:
    for _ in range(_DEPTH_MAX):
        if frame is None:
            return
        code = frame.f_code
        yield code.co_filename, code.co_firstlineno, code.co_name
        frame = frame.f_back
