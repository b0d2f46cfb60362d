"""The native thread in which a proxy reads its own node's drives, and the rules that keep it from stalling the hub.

Reads that arrive in one turn of the hub share one switch to the thread, whichever drives they concern. The hub blocks
for at most HOLD_S, so that the thread need not compete for the GIL. After that only the readers wait, for WAIT_S at
most. A thread that is later than that is left to the drive that it waits for, and a new thread serves the other drives.
See doc/decisions/0025-local-reads.md.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from objstore.runtime import green
from objstore.runtime.concurrency import cohorts
from objstore.runtime.concurrency.watch import ManualWatch
from objstore.runtime.disk import waits
from objstore.runtime.green import monotonic

HOLD_S = 0.003
WAIT_S = 0.25
"""A shorter limit would mistake a busy CPU for a hung drive, and the requests to servers would make it busier."""
SLOW_SCORE = 8
"""The score at which a drive is slow. A read from its disk adds 1 if it outlasts HOLD_S, and otherwise subtracts 3."""
PAUSE_S = 0.3
"""How long a slow drive is skipped after each read from its disk. It can thus take about 1 % of the hub's time."""


class DriveGate:
    """Says whether a drive may be read. It is closed while a thread waits for the drive, and if the drive is slow.

    is_local: Whether the drive is known to be a block device, so that the kernel counts the blocks read from it.
    """

    __slots__ = ("is_local", "late", "opens_at", "_score")

    def __init__(self) -> None:
        self.is_local = False
        self.late: green.ThreadJob[None] | None = None
        self.opens_at = 0.0
        self._score = 0

    @property
    def is_open(self) -> bool:
        return (self.late is None or self.late.has_run) and monotonic() >= self.opens_at

    def note_disk_read(self, elapsed_s: float) -> None:
        self._score = min(self._score + 1, SLOW_SCORE) if elapsed_s > HOLD_S else max(self._score - 3, 0)
        if self._score == SLOW_SCORE:
            self.opens_at = monotonic() + PAUSE_S


type Step[T] = tuple[DriveGate, Callable[[], T | None]]
"""A function that reads one drive. It returns None if it cannot give a result."""


class _Read:
    """The steps of one caller. `results` stays None unless all of them succeed."""

    __slots__ = ("steps", "results", "error", "done")

    def __init__(self, steps: Sequence[Step[Any]]) -> None:
        self.steps = steps
        self.results: list[Any] | None = None
        self.error: Exception | None = None
        self.done = ManualWatch()


class _Worker:
    """A native thread. `gate` is that of the drive which it has touched last."""

    def __init__(self) -> None:
        self.pool = green.ThreadPool(1)
        self.gate: DriveGate | None = None
        self.is_abandoned = False
        self._blocks_read = 0
        self._idle_s = 0.0

    def run(self, reads: list[_Read]) -> None:
        self.gate, self._idle_s = None, waits.idle_s()
        for read in reads:
            try:
                read.results = self._results_of(read.steps)
            except Exception as error:  # The caller of this read raises it.
                read.error = error

    def _results_of(self, steps: Sequence[Step[Any]]) -> list[Any] | None:
        results = []
        for gate, function in steps:
            self.gate = gate  # Set first: the hub abandons the thread, and then looks which drive it may be using.
            if self.is_abandoned or not gate.is_open:
                return None
            began_s, result = monotonic(), function()
            blocks = waits.blocks_read()
            if blocks != self._blocks_read or not gate.is_local:
                before_s, self._idle_s, self._blocks_read = self._idle_s, waits.idle_s(), blocks
                gate.note_disk_read(min(self._idle_s - before_s, monotonic() - began_s))
            if result is None:
                return None
            results.append(result)
        return results


class ReadingThread:
    """Runs reads for the green threads of one hub."""

    def __init__(self) -> None:
        self._worker = _Worker()
        self._waiting: list[_Read] = []
        self._is_busy = False

    def read[T](self, steps: Sequence[Step[T]]) -> list[T] | None:
        """Runs the steps in order and returns their results. Raises any error of a step.

        Returns None if a step does, or if its drive is slow.
        """
        for gate, _ in steps:
            if not gate.is_open:
                return None
        read = _Read(steps)
        self._waiting.append(read)
        if not self._is_busy:
            self._is_busy = True
            green.call_after(0, self._start)  # With call_soon(), fewer reads share a turn, and each costs a sixth more.
        read.done.wait_readable()
        cohorts.rejoin()
        if read.error is not None:
            raise read.error
        return read.results

    def _start(self) -> None:
        reads, self._waiting = self._waiting, []
        try:
            job, _ = self._worker.pool.start_holding(partial(self._worker.run, reads), HOLD_S)
        except RuntimeError, OSError:  # The process is out of threads or descriptors.
            self._worker = _Worker()
            self._finish(reads)
            return
        if job.is_done:
            self._finish(reads)
            return
        cancel_timer = green.call_after(WAIT_S, partial(self._abandon, job, reads))

        def ended(_: object) -> None:
            cancel_timer()
            self._finish(reads)

        job.when_done = ended

    def _abandon(self, job: green.ThreadJob[None], reads: list[_Read]) -> None:
        if job.has_run:
            return  # The hub was the slow one, and is about to learn that the job has ended.
        job.when_done = None
        worker, self._worker = self._worker, _Worker()
        worker.is_abandoned = True
        if (gate := worker.gate) is not None:
            gate.late, gate.opens_at = job, monotonic() + PAUSE_S
        worker.pool.close()
        self._finish(reads)

    def _finish(self, reads: list[_Read]) -> None:
        for read in reads:
            read.done.notify()
        self._is_busy = bool(self._waiting)
        if self._is_busy:
            green.call_after(0, self._start)
