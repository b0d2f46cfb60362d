"""The cycles in which the auditors verify all data, and the schedule that makes them end in time.

A cycle covers one directory of a drive, and consists of scans: the partitions with files, the packed log, or the
databases. A pass continues the cycle of every directory, or begins the next. It spreads the jobs of each scan evenly
over the time that is left, which gives each job a due time. The auditor's limits delay a job only until then. A small
store thus finishes early within its limits, and a large one works just as fast as it must.

A cycle counts from its start, because it may have read an object at once. Data is therefore known to be verified within
two cycles, and a cycle takes less than half of verify_days. See doc/decisions/0073-audit-cycles.md.
"""

import heapq
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from objstore.backend.daemon.audit_record import DAY_S, FILE_NAME, VERIFY_DAYS, AuditRecord, read_record
from objstore.backend.daemon.pace import DueTime
from objstore.backend.daemon.pass_ import PassJob, PassReport, due_order
from objstore.runtime.clock import Clock
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

CYCLE_SHARE = 0.45
"""The longest cycle, as a share of verify_days."""
HURRIED_SHARE = 0.1
"""The shortest cycle, which follows one that was late or had gaps. A drive with a lasting error gets one after
another, and must not be read at full speed for ever."""
STAGE_SHARE = 0.75
"""The share of a cycle's remaining time over which the known jobs are spread. The rest is for those that follow."""
REST_SHARE = 0.2
"""The share of that time for which a job may wait for the daily stretch (rest.py), and of verify_days for a cycle."""
SAVE_INTERVAL_S = 60.0


@dataclass(frozen=True, slots=True)
class AuditWindow:
    """The time over which jobs are spread."""

    start: DueTime
    length_s: float

    def due(self, finished: int, count: int) -> DueTime:
        """Returns the time at which so many of `count` jobs must have been run."""
        return self.start.plus(self.length_s * finished / max(count, 1))

    def split(self, share: float) -> tuple[AuditWindow, AuditWindow]:
        first_s = self.length_s * share
        return AuditWindow(self.start, first_s), AuditWindow(self.start.plus(first_s), self.length_s - first_s)


class AuditCycle:
    """The current cycle of one directory. AuditCycles.open() creates it, and save() and conclude() may block.

    position: The last database that was audited, or "".
    """

    def __init__(self, fs: Fs, clock: Clock, directory: str, record: AuditRecord, layout: Callable[[], str]) -> None:
        self.directory = directory
        self.position = record.position
        self.is_resumed = record.started_s is not None
        self._fs = fs
        self._clock = clock
        self._layout = layout
        self._record = record
        self._opened = DueTime.now(clock)
        self._started_s = self._opened.wall_s if record.started_s is None else record.started_s
        self._has_gaps = record.has_gaps
        self._scans = dict.fromkeys(record.finished, True)
        self._saved_s = self._opened.monotonic_s
        self._is_on_drive = presence.exists(f"{directory}/{FILE_NAME}")

    @property
    def time_left_s(self) -> float:
        """The time until the cycle must end, so that it and the previous one fit into the period."""
        period_s = self._record.period_s or VERIFY_DAYS * DAY_S
        fitting_s = self._record.unverified_since_s + 2 * CYCLE_SHARE * period_s - self._started_s
        length_s = min(max(fitting_s, HURRIED_SHARE * period_s), CYCLE_SHARE * period_s)
        return max(0.0, self._started_s + length_s - self._clock.now().seconds)

    @property
    def is_complete(self) -> bool:
        return bool(self._scans) and all(self._scans.values())

    @property
    def is_save_due(self) -> bool:
        """A directory gets its first record at once, so that status can tell if it is never verified."""
        return not self._is_on_drive or self._clock.monotonic() - self._saved_s >= SAVE_INTERVAL_S

    def is_finished(self, scan: str) -> bool:
        return self._scans.get(scan, False)

    def note_scan(self, scan: str, *, is_finished: bool) -> None:
        """Adds a scan to the cycle, or changes its state."""
        self._scans = {**self._scans, scan: is_finished}  # Another thread may be reading the old dictionary.

    def note_gap(self) -> None:
        """Records that some data was skipped, so that this cycle does not count as a verification."""
        self._has_gaps = True

    def note_verified_at(self, verified_s: float) -> None:
        """Records that the cycle relies on an earlier verification of some data."""
        self._started_s = min(self._started_s, verified_s)

    def save(self) -> None:
        """Writes the progress. It must precede the scan's own state, which may lead past a gap. Raises OSError."""
        self._saved_s = self._clock.monotonic()
        record = self._merged_record()
        finished = tuple(name for name, is_finished in self._scans.items() if is_finished)
        self._write(
            replace(
                record, started_s=self._started_s, has_gaps=self._has_gaps, finished=finished, position=self.position
            )
        )

    def conclude(self) -> None:
        """Ends a complete cycle. Raises OSError."""
        record = self._merged_record()
        # Data that has moved to the partitions of another power may have evaded the scans.
        if not self._has_gaps and record.layout == self._layout():
            record = replace(record, verified_s=max(self._started_s, record.verified_s or 0.0))
        self._write(AuditRecord(record.since_s, record.period_s, record.verified_s))

    def _merged_record(self) -> AuditRecord:
        """Returns the record, after allowing for a clock that was set back, a new drive, and a run with --once."""
        now = DueTime.now(self._clock)
        self.note_verified_at(now.wall_s - (now.monotonic_s - self._opened.monotonic_s))
        stored = read_record(self.directory, now.wall_s)
        if stored is None:
            if self._is_on_drive and not presence.exists(f"{self.directory}/{FILE_NAME}"):
                self.note_gap()
            since_s = now.wall_s if self._is_on_drive else min(self._record.since_s, now.wall_s)
            self._record = replace(self._record, since_s=since_s, verified_s=None)
        else:
            self._record = replace(self._record, since_s=stored.since_s, verified_s=stored.verified_s)
        return self._record

    def _write(self, record: AuditRecord) -> None:
        self._fs.replace_file(f"{self.directory}/{FILE_NAME}", record.encode())
        self._is_on_drive = True


class AuditCycles:
    """The cycles of one auditor. `period_s` is verify_days in seconds."""

    def __init__(self, fs: Fs, clock: Clock, period_s: float) -> None:
        self._fs = fs
        self._clock = clock
        self._period_s = period_s
        self._open: list[AuditCycle] = []
        self._unwritable: set[str] = set()

    def begin_pass(self) -> None:
        self._open = []

    def open(self, directory: str, layout: Callable[[], str], *, may_resume: bool = True) -> AuditCycle:
        """Continues the cycle of a directory, or begins the next. Blocks, and raises OSError.

        layout: Returns the partition power of the directory.
        """
        now_s = self._clock.now().seconds
        record = read_record(directory, now_s) or AuditRecord(now_s, self._period_s)
        # A drive that refuses writes still shows a cycle that has ended.
        if record.started_s is None or directory in self._unwritable or not may_resume:
            record = AuditRecord(record.since_s, self._period_s, record.verified_s, layout=layout())
        cycle = AuditCycle(self._fs, self._clock, directory, replace(record, period_s=self._period_s), layout)
        self._open.append(cycle)
        return cycle

    def window(self, cycle: AuditCycle | None) -> AuditWindow:
        """Returns the time for the known jobs of a cycle, after all cycles of the pass have been opened.

        No next cycle begins before the pass has ended, so all cycles follow the most urgent one, unless that is late.
        """
        period_s = self._period_s or VERIFY_DAYS * DAY_S
        urgent_s = max(min((each.time_left_s for each in self._open), default=period_s), HURRIED_SHARE * period_s)
        left_s = urgent_s if cycle is None else min(cycle.time_left_s, urgent_s)
        return AuditWindow(DueTime.now(self._clock)._replace(slack_s=REST_SHARE * left_s), STAGE_SHARE * left_s)

    def next_due_s(self, report: PassReport) -> float:
        """Returns the Unix time by which the cycles that follow a pass must begin."""
        return report.started_s + report.elapsed_s + REST_SHARE * (self._period_s or VERIFY_DAYS * DAY_S)

    def end(self, cycle: AuditCycle) -> None:
        """Concludes a cycle at the end of a pass, or saves it if it is incomplete. Blocks, and raises OSError."""
        if not cycle.is_complete:
            cycle.save()
            return
        self._unwritable.add(cycle.directory)
        cycle.conclude()
        self._unwritable.remove(cycle.directory)


class ScanCursor[P]:
    """The position up to which all jobs of a scan have been run, although they may end in any order.

    One thread may call add() while another calls done().
    """

    def __init__(self, position: P) -> None:
        self.position = position
        self._pending: deque[P] = deque()
        self._done: set[P] = set()

    @property
    def is_idle(self) -> bool:
        return not self._pending

    def add(self, position: P) -> None:
        """Announces the next job, by the position that follows from it."""
        self._pending.append(position)

    def done(self, position: P) -> None:
        self._done.add(position)
        while self._pending and self._pending[0] in self._done:
            self.position = self._pending.popleft()
            self._done.remove(self.position)


def by_due_time[J: PassJob](scans: Iterable[Iterable[J]]) -> Iterator[J]:
    """Lazily merges the jobs of several scans."""
    return heapq.merge(*scans, key=due_order)
