"""The scans of one policy on one drive: their jobs with due times, and their progress through the audit's cycle.

The scan for zero-byte files comes first. The scans of the files and of the packed log then advance side by side, so
that each is spread over the whole time, whichever of them has the data. The methods that return jobs run in the thread
of job discovery.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, pairwise

from objstore.backend.daemon.audit_cycle import AuditCycle, AuditWindow, ScanCursor, by_due_time
from objstore.backend.daemon.pass_ import PassScope
from objstore.core.errors import DeviceUnavailable, LockTimeout
from objstore.core.policy import policy_directory
from objstore.object.passes.audit.jobs import AuditMode, AuditorJob, ExtentAuditJob, PartitionAuditJob
from objstore.object.passes.audit.state import AuditProgress, ExtentProgress, load, state_path
from objstore.runtime.clock import Clock
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Engine
from objstore.storage.packing import PackedObjects

ZERO_BYTE_SHARE = 0.1
"""The share of the time that the scan for zero-byte files may take."""
_PACKED = "packed"


class PolicyScans:
    """The scans of one pass.

    cycle: None if the pass covers only some partitions, or if the policy has no directory on the drive.
    """

    def __init__(self, fs: Fs, clock: Clock, engine: Engine, device: str, policy_index: int, directory: str) -> None:
        self.device = device
        self.cycle: AuditCycle | None = None
        self._fs = fs
        self._clock = clock
        self._engine = engine
        self._policy_index = policy_index
        self._directory = directory
        self._place = f"{device}/{policy_directory('objects', policy_index)}"
        self._packed: PackedObjects | None = None
        self._partitions: dict[AuditMode, tuple[list[str], str]] = {}
        """The partitions that remain in each scan, and the problem of its state file."""
        self._progress: dict[AuditMode, AuditProgress] = {}
        self._extents: ExtentProgress | None = None
        self._cursor = ScanCursor(0)
        self._next_extent = 0

    def open(
        self,
        cycle: AuditCycle | None,
        modes: Sequence[AuditMode],
        scope: PassScope,
        shuffle: Callable[[list[str]], None],
    ) -> None:
        """Finds out what remains to be audited. Raises OSError, DeviceUnavailable or LockTimeout."""
        self.cycle, where = cycle, (self.device, self._policy_index)
        packed = self._packed = self._engine.packed(*where) if scope.partitions is None else None
        present = self._engine.partitions(*where) if packed is None else packed.partitions_with_files()
        for mode in modes:
            if cycle is None or not cycle.is_finished(mode.value):
                self._open_partitions(mode, [each for each in present if scope.has_partition(int(each))], shuffle)
        if packed is not None and cycle is not None and not cycle.is_finished(_PACKED):
            self._extents = ExtentProgress(self._fs, self._directory, self._clock.monotonic())
            is_resumed = self._extents.extent > 0 and next(packed.extents(self._extents.extent), None) is not None
            self._next_extent = self._cursor.position = self._extents.extent if is_resumed else 0
            self._note_opened(_PACKED, is_resumed=is_resumed, is_empty=next(packed.extents(0), None) is None)

    def jobs(self, window: AuditWindow) -> Iterator[AuditorJob]:
        has_first_scan = any(self._partitions.get(AuditMode.EMPTY_ONES, ()))
        first, second = window.split(ZERO_BYTE_SHARE if has_first_scan else 0.0)
        yield from self._partition_jobs(AuditMode.EMPTY_ONES, first)
        yield from by_due_time([self._partition_jobs(AuditMode.ALL, second), self._extent_jobs(second)])

    def appended_jobs(self, window: AuditWindow) -> Iterator[AuditorJob]:
        """Yields the extents that the log has gained, to which compaction may have moved objects before their turn."""
        if self._cursor.is_idle:
            yield from self._extent_jobs(window)

    def done(self, job: PartitionAuditJob | ExtentAuditJob, *, has_gap: bool) -> Callable[[], None] | None:
        """Records that a job has been run. Returns a blocking function if the progress is to be saved."""
        cycle, now_s = self.cycle, self._clock.monotonic()
        progress: AuditProgress | ExtentProgress | None
        if cycle is None:
            return None
        if has_gap:
            cycle.note_gap()
        if isinstance(job, ExtentAuditJob):
            progress = self._extents
            assert progress is not None, "only an open scan has jobs"
            self._cursor.done(job.following)
            is_due = progress.advance(self._cursor.position, now_s)
            cycle.note_scan(_PACKED, is_finished=self._cursor.is_idle and not self._cursor.position)
        else:
            progress = self._progress[job.mode]
            is_due = progress.done(job.partition, now_s)
            cycle.note_scan(job.mode.value, is_finished=progress.is_finished)
        return partial(self._save, cycle, progress) if is_due or cycle.is_save_due else None

    def _save(self, cycle: AuditCycle, progress: AuditProgress | ExtentProgress) -> None:
        cycle.save()
        progress.write(self._clock.monotonic())

    def _open_partitions(self, mode: AuditMode, present: list[str], shuffle: Callable[[list[str]], None]) -> None:
        path, known = state_path(self._directory, mode.value), set(present)
        loaded = load(self._fs, path)
        left = [name for name in loaded.partitions if name in known] if self.cycle is not None else []
        if not left:
            shuffle(present)
        self._partitions[mode] = left or present, loaded.problem
        self._progress[mode] = AuditProgress(self._fs, path, left or present, self._clock.monotonic())
        self._note_opened(mode.value, is_resumed=bool(left) and mode is AuditMode.ALL, is_empty=not present)

    def _note_opened(self, scan: str, *, is_resumed: bool, is_empty: bool) -> None:
        if self.cycle is not None:
            self.cycle.note_scan(scan, is_finished=is_empty)
            if is_resumed and not self.cycle.is_resumed:
                self.cycle.note_gap()  # The scan began at an unknown time.

    def _partition_jobs(self, mode: AuditMode, window: AuditWindow) -> Iterator[AuditorJob]:
        partitions, problem = self._partitions.get(mode, ([], ""))
        for count, partition in enumerate(partitions, 1):
            yield PartitionAuditJob(
                f"{self._place}/{partition}/{mode.value}",
                self.device,
                mode,
                self._policy_index,
                partition,
                problem if count == 1 else "",
                self._packed is not None,
                due=window.due(count, len(partitions)),
            )

    def _extent_jobs(self, window: AuditWindow) -> Iterator[AuditorJob]:
        if self._packed is None or self._extents is None or self.cycle is None:
            return
        try:
            total = sum(1 for _ in self._packed.extents(self._next_extent))
            extents = self._packed.extents(self._next_extent)
        except OSError, DeviceUnavailable, LockTimeout:
            self.cycle.note_gap()
            return
        for count, (extent, following) in enumerate(pairwise(chain(extents, [0])), 1):
            if count == 1:
                self._cursor.position = extent or self._cursor.position
                self.cycle.note_scan(_PACKED, is_finished=False)
            self._next_extent = extent + 1
            self._cursor.add(following)
            key = f"{self._place}: extent {extent}"
            yield ExtentAuditJob(key, self.device, self._policy_index, extent, following, due=window.due(count, total))
