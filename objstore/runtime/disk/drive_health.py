"""A circuit breaker for each drive, which takes a hung, slow or failing drive out of service until it recovers.

Every disk call of a server or daemon runs in a thread (device_threads.py) and is tracked here. A call that is late or
fails with an I/O error only starts a probe, because large jobs and waits for locks are late on healthy drives too. The
probe is a small write, sync and read. The breaker opens when

    the probe fails with an I/O error,
    the probe or a short read is outstanding for `drive_timeout`, or
    the probe is outstanding for a quarter of that, while at least half of the node's drives complete theirs quickly.

The last rule leaves a node in service whose drives are all slow under load. While the breaker is open, new and queued
calls fail with DeviceUnavailable (507), and callers stop waiting for reads. A write that has started is never
abandoned: its caller waits and keeps its locks, descriptors and intent markers. A write that is refused here therefore
never reaches the disk later, and a write that reaches it late is completed like any other. A probe that succeeds in
time closes the breaker.

A drive that has completed no probe for AWAKE_S may be asleep (wake_stamps.py). While its probe is outstanding, its time
stands still for up to SPIN_UP_S. The drives of a cluster that is in use are probed often enough to get no such delay.

Each process has its own breakers. Time is counted in ticks of the hub, at the speed of its thread, so that a process
that was stopped or starved does not blame its drives. See doc/decisions/0008-syncs-and-short-work.md.
"""

import errno
import logging
import os
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import apsw

from objstore.core.errors import DeviceUnavailable
from objstore.runtime import green
from objstore.runtime.disk import failed_drives, wake_stamps
from objstore.runtime.disk.wake_stamps import AWAKE_S
from objstore.runtime.host.thread_speed import thread_speed
from objstore.runtime.host.writes import write_all

TICK_S = 0.25
TIMEOUT_S = 8.0
"""The default of `drive_timeout`. It is less than the 10 s for which a proxy waits for a response."""
PROBE_INTERVAL_S = 1.0
"""The time from the end of one probe of a drive to the start of the next."""
SPIN_UP_S = 45.0
"""A hard disk needs up to 20 s, and a shingled one may then pause."""

_FAULTS = frozenset(
    {errno.EIO, errno.ENXIO, errno.ENODEV, errno.ENOTCONN, errno.ESTALE, errno.EUCLEAN, errno.ESHUTDOWN}
)
"""The errors of a failing drive. A full or read-only drive still serves reads, and stays in service."""
_PROBE_BYTES = 4096
_log = logging.getLogger("objstore.drives")


@dataclass(slots=True)
class DriveCall:
    """The rules that the breaker applies to one job.

    is_read: The caller may stop waiting for the job.
    is_timed: The job must finish within the timeout.
    is_cleanup: The job runs even while the breaker is open.
    started_s: The start time, by the drive's tick clock.
    """

    is_read: bool = False
    is_timed: bool = False
    is_cleanup: bool = False
    started_s: float = 0.0


class DriveBreaker:
    """The circuit breaker of one drive. Any thread may call check() and read `problem`. Only the hub may use the rest.

    problem: The reason why the drive is out of service, or "" while it is in service.
    outages: The number of times that the drive was taken out of service.
    """

    def __init__(self, path: str, drives: DriveBreakers) -> None:
        self.path = path
        self.name = os.path.basename(path)
        self.problem = ""
        self.outages = 0
        self._drives = drives
        self._calls: dict[green.ThreadJob[Any], DriveCall] = {}
        self._clock_s = 0.0
        self._is_ticking = False
        self._prober = green.ThreadPool(1)
        self._probe: green.ThreadJob[None] | None = None
        self._probe_started_s = 0.0
        self._next_probe_at = 0.0
        self._quick_until = 0.0
        self._may_be_asleep = False
        """Whether the drive was not known to be awake when the current probe began. The probe's thread may set it."""
        self._spin_up_s = 0.0
        self._is_wake = False

    @property
    def is_waking(self) -> bool:
        return self._probe is not None and self._may_be_asleep and not self.problem

    def check(self) -> None:
        """Raises DeviceUnavailable while the drive is out of service."""
        if self.problem:
            raise DeviceUnavailable(self.name, f"out of service: {self.problem}")

    def track(self, job: green.ThreadJob[Any], call: DriveCall) -> None:
        """Monitors a job until it ends."""
        if job.is_done:
            self._note_error(job.error)
            return
        call.started_s = self._clock_s
        self._calls[job] = call
        job.when_done = self._call_ended
        self._keep_ticking()

    def suspect(self) -> None:
        """Starts a probe, unless one is running or has just ended."""
        if self._probe is None and green.monotonic() >= self._next_probe_at:
            self._start_probe(is_wake=False)

    def wake(self, quiet_s: float | None) -> None:
        """Starts a probe, unless one is running. quiet_s: The age of the drive's stamp, if it has one."""
        if self._probe is None and not self.problem:
            self._start_probe(is_wake=True)
        if self._probe is not None and (quiet_s or 0.0) > AWAKE_S:
            self._may_be_asleep = True

    def _start_probe(self, *, is_wake: bool) -> None:
        self._may_be_asleep, self._spin_up_s, self._is_wake = False, 0.0, is_wake
        self._probe = self._prober.start(self._run_probe, self._drives.directory_of(self))
        self._probe.when_done = self._probe_ended
        self._probe_started_s = self._clock_s
        self._keep_ticking()

    def _run_probe(self, recon_cache: Path | None) -> None:
        """Runs in the prober's thread."""
        if recon_cache is not None and (quiet_for_s(recon_cache, self.name) or 0) > AWAKE_S:
            self._may_be_asleep = True
        probe(self.path)

    def _call_ended(self, job: green.ThreadJob[Any]) -> None:
        del self._calls[job]
        self._note_error(job.error)

    def _note_error(self, error: BaseException | None) -> None:
        if error is None:
            return
        if _is_fault(error) or isinstance(error, apsw.IOError | apsw.CantOpenError | DeviceUnavailable):
            self.suspect()

    def _keep_ticking(self) -> None:
        if not self._is_ticking:
            self._is_ticking = True
            green.call_after(TICK_S, self._tick)

    def _tick(self) -> None:
        self._is_ticking = False
        if self.is_waking and self._spin_up_s < SPIN_UP_S:
            self._spin_up_s += TICK_S
        else:
            self._clock_s += TICK_S * thread_speed()
        oldest = next(iter(self._calls.values()), None)
        if self.problem or (oldest is not None and self._clock_s - oldest.started_s > self._drives.late_s):
            self.suspect()
        if self.problem:
            self._drives.report(self)
        elif problem := self._diagnosis():
            self._open(problem)
        if self.problem or self._calls or self._probe is not None:
            self._keep_ticking()

    def _diagnosis(self) -> str:
        """Returns the reason why the breaker must open now, or "" if there is none."""
        drives = self._drives
        probing_s = 0.0 if self._probe is None else self._clock_s - self._probe_started_s
        if probing_s > drives.timeout_s or self._has_overdue_read():
            return f"no response within {drives.timeout_s:g} s"
        if probing_s > drives.late_s and self._others_are_quick() and probing_s > drives.slow_s:
            return f"no response within {drives.slow_s:g} s"
        return ""

    def _has_overdue_read(self) -> bool:
        before_s = self._clock_s - self._drives.timeout_s
        return any(call.is_timed and call.started_s < before_s for call in self._calls.values())

    def _others_are_quick(self) -> bool:
        """Returns whether at least half of the node's drives just passed a probe quickly. Probes them again."""
        others = [drive for drive in self._drives.under(os.path.dirname(self.path)) if drive is not self]
        for drive in others:
            drive.suspect()
        now = green.monotonic()
        return 2 * sum(now < drive._quick_until for drive in others) > len(others)

    def _probe_ended(self, job: green.ThreadJob[None]) -> None:
        drives, now = self._drives, green.monotonic()
        took_s = self._clock_s - self._probe_started_s
        self._probe = None
        self._next_probe_at = now + PROBE_INTERVAL_S
        if self._is_wake or self._may_be_asleep:  # Only a cluster that wakes its drives has stamps.
            drives.note_awake(self)
        is_quick = job.error is None and took_s <= drives.late_s
        self._quick_until = now + PROBE_INTERVAL_S + drives.slow_s if is_quick else 0.0
        if isinstance(job.error, OSError) and _is_fault(job.error):
            self._open(os.strerror(job.error.errno or errno.EIO))
        elif self.problem and took_s <= drives.timeout_s and not self._has_overdue_read():
            if took_s <= drives.slow_s / 2 or not self._others_are_quick():
                self._close()

    def _open(self, problem: str) -> None:
        if not self.problem:
            self.outages += 1
            _log.error("device=%s problem=%r: out of service until it responds to a probe", self.name, problem)
        self.problem = problem
        self._drives.report(self, is_change=True)
        for job, call in list(self._calls.items()):
            is_cancelled = not call.is_cleanup and job.cancel()
            if is_cancelled or call.is_read or call.is_cleanup:
                job.abandon(DeviceUnavailable(self.name, f"out of service: {problem}"))
        self._keep_ticking()

    def _close(self) -> None:
        self.problem = ""
        self._drives.report(self, is_change=True)
        _log.warning("device=%s: back in service", self.name)


class DriveBreakers:
    """The breakers of this process, by the path of each drive."""

    def __init__(self) -> None:
        self._drives: dict[str, DriveBreaker] = {}
        self._reporter = green.ThreadPool(1)
        self._reported_at: dict[str, float] = {}
        self._report_directories: dict[str, Path] = {}
        self.configure(TIMEOUT_S, None)

    def configure(self, timeout_s: float, report_directory: Path | None) -> None:
        """Sets the timeout and the directory in which failed drives are reported.

        report_directory: The node's recon cache, where `objstore status` looks for failed drives. None disables
        reports.
        """
        self.timeout_s = timeout_s
        self.slow_s = max(timeout_s / 4, 2 * TICK_S)
        self.late_s = max(timeout_s / 16, TICK_S)
        self.report_directory = report_directory

    def report_to(self, directory: Path, root: str) -> None:
        """Sets another report directory for the drives in `root`, in a process that serves several nodes."""
        self._report_directories[root] = directory

    def find(self, path: str) -> DriveBreaker | None:
        """Returns the breaker of the drive at an absolute path. Does not touch the drive. Any thread may call this.

        Returns None if the parent directory has no such entry, for example when a request names an unknown drive.
        """
        drive = self._drives.get(path)
        if drive is None and _is_listed(path):
            drive = self._drives.setdefault(path, DriveBreaker(path, self))
        return drive

    def under(self, root: str) -> list[DriveBreaker]:
        """Returns the drives in a directory that this process has used."""
        return [drive for path, drive in list(self._drives.items()) if os.path.dirname(path) == root]

    def directory_of(self, drive: DriveBreaker) -> Path | None:
        """Returns the recon cache of a drive's node."""
        return self._report_directories.get(os.path.dirname(drive.path), self.report_directory)

    def note_awake(self, drive: DriveBreaker) -> None:
        if (directory := self.directory_of(drive)) is not None:
            self._reporter.start(wake_stamps.touch, directory, wake_stamps.of_drive(drive.name))

    def report(self, drive: DriveBreaker, *, is_change: bool = False) -> None:
        """Publishes the state of a drive. The recon cache is on disk too, so a native thread writes it."""
        now = green.monotonic()
        is_due = now - self._reported_at.get(drive.path, 0.0) >= failed_drives.REFRESH_S and not self._reporter.busy
        directory = self.directory_of(drive)
        if directory is not None and (is_change or is_due):
            self._reported_at[drive.path] = now
            self._reporter.start(failed_drives.publish, directory, drive.name, drive.problem)


DRIVES = DriveBreakers()


def quiet_for_s(recon_cache: Path, name: str) -> float | None:
    """Returns the age of a drive's stamp, or None if it has none, or if a process has already given up on it."""
    age_s = wake_stamps.age_s(recon_cache, wake_stamps.of_drive(name))
    return None if (age_s or 0.0) > AWAKE_S and name in failed_drives.read(recon_cache) else age_s


def probe(path: str) -> None:
    """Lists a drive's top directory, then writes, syncs and reads back a block of an anonymous file. Raises OSError."""
    os.listdir(path)
    with tempfile.TemporaryFile(dir=path, prefix=".probe-") as file:
        write_all(file.fileno(), bytes(_PROBE_BYTES))
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        os.pread(file.fileno(), _PROBE_BYTES, 0)


def _is_fault(error: BaseException) -> bool:
    return isinstance(error, OSError) and error.errno in _FAULTS


def _is_listed(path: str) -> bool:
    root, name = os.path.split(path)
    try:
        return os.path.isabs(path) and name in os.listdir(root)
    except OSError, ValueError:
        return False
