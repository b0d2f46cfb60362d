"""The auditor of account and container databases, which reads each database in full and quarantines corrupt ones.

Each job audits one database (storage/db/maintenance/audit.py). What can be derived from intact rows is repaired in
place. Other damage causes quarantine, after which replication restores a good replica
(storage/db/maintenance/repair.py). A healthy database is vacuumed if it is mostly free pages.
account/passes/audit.py and container/passes/audit.py use this module.

An interrupted audit resumes after the last database that it has saved, and ends in time (audit_cycle.py).
"""

import logging
import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

import apsw

from objstore.backend.daemon.audit_cycle import AuditCycle, AuditCycles, ScanCursor, by_due_time
from objstore.backend.daemon.audit_record import DAY_S, VERIFY_DAYS
from objstore.backend.daemon.database_formats import ChecksumUpkeep
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, any_of
from objstore.backend.daemon.recon import QUARANTINED_ITEMS
from objstore.backend.daemon.settings import AuditorSettings, Rate
from objstore.core.errors import Corrupt, DeviceUnavailable, DomainError, NotFound
from objstore.runtime import green
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.runtime.config.settings import decimal, setting
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_health import DRIVES
from objstore.runtime.disk.drive_layout import read_layout
from objstore.storage.db import attributes, on_disk
from objstore.storage.db.connection import Busy, identity_of, is_read_failure
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.errors import ReadFailed
from objstore.storage.db.live_copy import is_large
from objstore.storage.db.location import Location
from objstore.storage.db.maintenance import unreadable
from objstore.storage.db.maintenance.audit import READING_SHARE, DatabaseAuditResult, audit_in_place, has_healthy_copy
from objstore.storage.db.maintenance.repair import merge_before_audit, repair
from objstore.storage.db.maintenance.vacuum import vacuum
from objstore.storage.quarantine import quarantined

LARGE_INTERVAL_S = 86_400.0
"""The time for which a large file that has passed is not read again, so that many names cost little at rest."""
_AUDITED, _SCAN, _LAST_HASH = "audited", "databases", "f" * 32
_NOT_AUDITED: Counts = {FAILURES: 1}
_LARGE_FILES = KeyedLock()
"""The auditors of one process, which may serve several nodes, read one large file at a time."""


@dataclass(frozen=True, slots=True)
class DatabaseAuditJob(PassJob):
    """The audit of one database.

    location: None if the drive cannot be read. `reason` then holds the error.
    is_forced: Whether to read a large file even if it has passed recently.
    """

    location: Location | None
    reason: str = ""
    is_forced: bool = False


@dataclass(slots=True)
class _DriveScan:
    """The progress on one drive. `is_listed` is true once job discovery has reached its end."""

    cycle: AuditCycle
    cursor: ScanCursor[str]
    is_listed: bool = False


@dataclass(slots=True)
class DatabaseAuditor(Pass[DatabaseAuditJob]):
    """The Pass of the account auditor and the container auditor. `verify_s` is verify_days in seconds.

    has_peers: Returns whether a database has more than one replica.
    """

    name: str
    databases: Databases
    devices: Devices
    logger: logging.Logger
    pace: Pacer = field(default_factory=lambda: Pacer(READING_SHARE))
    verify_s: float = VERIFY_DAYS * DAY_S
    clock: Clock = field(default_factory=SystemClock)
    checksums: ChecksumUpkeep | None = None
    has_peers: Callable[[], bool] = lambda: True
    rest_rule = RestRule(any_of(), is_periodic=True)
    _set_aside: int = field(default=0, init=False)
    _cycles: AuditCycles = field(init=False)
    _scans: dict[str, _DriveScan] = field(default_factory=dict, init=False)

    def __post_init__(self) -> None:
        self._cycles = AuditCycles(self.databases.fs, self.clock, self.verify_s)

    def jobs(self, scope: PassScope) -> Iterator[DatabaseAuditJob]:
        names = [name for name in self.devices.all_names() if scope.has_device(name)]
        self._cycles.begin_pass()
        self._scans = {}
        for name in names if scope.partitions is None else ():
            with suppress(OSError, DeviceUnavailable):  # The drive's jobs report this.
                self._open_scan(name, may_resume=not scope.is_once)
        yield from by_due_time([self._jobs_of(name, scope) for name in names])
        # Count last, so that the number includes most of what this pass has quarantined.
        self._set_aside = sum(map(self._quarantined_on, names))

    def next_due_s(self, report: PassReport) -> float:
        return self._cycles.next_due_s(report)

    def _quarantined_on(self, device: str) -> int:
        try:
            return quarantined(self.devices.path(device)).get(self.databases.kind.datadir, 0)
        except OSError, DeviceUnavailable:
            return 0

    def _open_scan(self, device: str, *, may_resume: bool) -> None:
        path, datadir = self.devices.path(device), self.databases.kind.datadir
        if presence.is_dir(f"{path}/{datadir}"):
            cycle = self._cycles.open(
                f"{path}/{datadir}", lambda: str(read_layout(path, datadir)), may_resume=may_resume
            )
            cycle.note_scan(_SCAN, is_finished=False)
            self._scans[device] = _DriveScan(cycle, ScanCursor(cycle.position))

    def _jobs_of(self, device: str, scope: PassScope) -> Iterator[DatabaseAuditJob]:
        datadir, scan = self.databases.kind.datadir, self._scans.get(device)
        window, start = self._cycles.window(scan.cycle if scan else None), scan.cycle.position if scan else ""
        try:
            path = self.devices.path(device)
            partitions = [each for each in on_disk.partitions(path, datadir) if scope.has_partition(each)]
            partitions = [each for each in partitions if _position(each, _LAST_HASH) > start]
            for count, partition in enumerate(partitions, 1):
                for location in on_disk.locations(path, datadir, partition):
                    if (position := _position(partition, location.hash)) > start:
                        if scan is not None:
                            scan.cursor.add(position)
                        key, due = f"{device}/{datadir}/{partition}/{location.hash}", window.due(count, len(partitions))
                        yield DatabaseAuditJob(key, device, location, is_forced=scope.is_once, due=due)
        except (OSError, DeviceUnavailable) as error:
            if scan is not None and not isinstance(error, DeviceUnavailable):
                scan.cycle.note_gap()
                scan.is_listed = True
            yield DatabaseAuditJob(f"{device}/{datadir}", device, None, str(error))
        else:
            if scan is not None:
                scan.is_listed = True

    def run(self, job: DatabaseAuditJob) -> Counts:
        if job.location is None:
            self.logger.error("device=%s problem=%r: cannot read the drive's databases", job.device, job.reason)
            return {FAILURES: 1}
        try:
            counts = self._visit(Database(self.databases, job.location), job)
        except NotFound, FileNotFoundError:  # A split or a replicator has removed the file meanwhile.
            counts = {}
        except Corrupt:  # The database has already been quarantined, and the error logged.
            counts = {"quarantined": 1, FAILURES: 1}
        except (DomainError, OSError, apsw.Error, Busy) as error:
            self.logger.warning("job=%s problem=%s: not audited", job.key, error)
            counts = _NOT_AUDITED
        except Exception:  # A job that fails every time must not keep the next cycle from beginning.
            self._note_done(job.device, job.location, has_gap=True)
            raise
        self._note_done(job.device, job.location, has_gap=counts == _NOT_AUDITED)
        return counts

    def _note_done(self, device: str, location: Location, *, has_gap: bool) -> None:
        if (scan := self._scans.get(device)) is None:
            return
        if has_gap:
            scan.cycle.note_gap()
        if scan.cycle.is_save_due:  # The position lags by this job, so a resumed scan is never empty.
            self._save(scan.cycle, scan.cycle.save)
        scan.cursor.done(_position(int(location.partition), location.hash))
        scan.cycle.position = scan.cursor.position

    def _save(self, cycle: AuditCycle, write: Callable[[], None]) -> None:
        threads, drive = self.databases.threads, os.path.dirname(cycle.directory)
        try:
            unless_stalled(partial(threads.run, drive, write), partial(threads.check, drive))
        except (OSError, DeviceUnavailable) as error:
            self.logger.warning("path=%r: cannot save the auditor's progress: %s", cycle.directory, error)

    def finished(self, report: PassReport) -> Mapping[str, object]:
        for scan in list(self._scans.values()):
            scan.cycle.note_scan(_SCAN, is_finished=scan.is_listed and scan.cursor.is_idle)
            self._save(scan.cycle, partial(self._cycles.end, scan.cycle))
        kind = self.databases.kind.server
        return {
            f"{kind}_auditor_pass_completed": report.elapsed_s,
            f"{kind}_audits_since": report.started_s,
            f"{kind}_audits_passed": report.counts.get("passed", 0),
            f"{kind}_audits_failed": report.counts.get(FAILURES, 0),
            QUARANTINED_ITEMS: self._set_aside,
        }

    def _visit(self, database: Database, job: DatabaseAuditJob) -> Counts:
        """Audits a database and adds missing checksums. It is quarantined if it has been unreadable twice in a row."""
        if (path := database.current()) is None:
            return self._audit(database, job)
        key = database.read_in_thread(key_if_large, path)
        reads_file = not key or job.is_forced or not database.read_in_thread(_recent_pass_s, path, key)
        audit = partial(self._audit, database, job)
        try:
            counts = (
                audit() if self.checksums is None else self.checksums.around(database, audit, reads_file=reads_file)
            )
        except (ReadFailed, apsw.Error) as error:
            if isinstance(error, ReadFailed) or is_read_failure(error):
                run, now_s = self.databases.threads.run_short, self.clock.now().seconds
                if run(database.location.device_path, unreadable.note_failure, path, now_s):
                    raise database.quarantine(path, "a block stays unreadable") from error
            raise
        if reads_file:
            database.read_in_thread(unreadable.note_success, path)
        return counts

    def _audit(self, database: Database, job: DatabaseAuditJob) -> Counts:
        location = database.location
        failure, files = merge_before_audit(database), database.files()
        is_forced = job.is_forced or failure is not None
        for path in files:
            key = database.read_in_thread(key_if_large, path)
            if key and not is_forced and (passed_s := database.read_in_thread(_recent_pass_s, path, key)):
                if (scan := self._scans.get(job.device)) is not None:
                    scan.cycle.note_verified_at(passed_s)
                continue
            is_healthy = key and self._has_healthy_copy(path, location)
            found = DatabaseAuditResult() if is_healthy else self._inspect(path, location)
            if found.problem:
                name = repair(database, path, found, has_peers=self.has_peers())
                return {name: 1, FAILURES: 1} if name else {FAILURES: 1}
            if key:
                self.databases.threads.run_short(location.device_path, note_pass, path, key)
                if vacuum(database):
                    return {"passed": 1, "vacuumed": 1}
        if failure is not None:
            raise failure
        return {"passed": 1}

    def _has_healthy_copy(self, path: str, location: Location) -> bool:
        """This check paces itself. It is abandoned if the drive hangs, so that the other drives get their turn."""
        with _LARGE_FILES.held("", LARGE_INTERVAL_S):
            return self.databases.threads.read(location.device_path, has_healthy_copy, path, location.datadir)

    def _inspect(self, path: str, location: Location) -> DatabaseAuditResult:
        """Reading the file itself blocks its writers, so a pause follows."""
        green.sleep(self.pace.wait_s(green.monotonic()))
        drive = DRIVES.find(location.device_path)
        started, outages = green.monotonic(), drive.outages if drive else 0
        try:
            found = self.databases.threads.run(location.device_path, audit_in_place, path, location.datadir)
        except apsw.Error as error:
            if self.databases.threads.read_short(location.device_path, presence.exists, path):
                raise
            raise NotFound(location.hash) from error  # A split has removed it meanwhile.
        # Time spent waiting for a hung drive is not load, so it must not lengthen the pause.
        self.databases.threads.check(location.device_path)
        ended = green.monotonic()
        if drive is None or drive.outages == outages:
            self.pace.charge(ended, ended - started)
        return found


def key_if_large(path: str) -> str:
    """Returns the inode of a large file, or "". A file that replaces it is therefore audited in the next pass."""
    return str(identity_of(path)[1]) if is_large(path) else ""


def _position(partition: int, hash_hex: str) -> str:
    """Returns a text by which databases sort in the order of on_disk.partitions() and on_disk.locations()."""
    return f"{partition:010d}/{hash_hex[-3:]}/{hash_hex}"


def _recent_pass_s(path: str, key: str) -> int | None:
    """Returns the time at which a large file passed, unless it is due again."""
    passed_s = attributes.read(path, _AUDITED, key)
    return passed_s if isinstance(passed_s, int) and 0 <= time.time() - passed_s < LARGE_INTERVAL_S else None


def note_pass(path: str, key: str) -> None:
    attributes.write(path, _AUDITED, key, int(time.time()))


@dataclass(frozen=True)
class AccountAuditorSettings(AuditorSettings):
    """Checks account databases and quarantines corrupt ones."""

    interval: float = setting("1800", decimal(0), "Seconds from the start of one pass to the start of the next.")
    accounts_per_second: float = setting("200", decimal(0), "Maximum databases read per second. 0 means no limit.")

    @property
    def rate(self) -> Rate:
        return Rate(self.accounts_per_second)


@dataclass(frozen=True)
class ContainerAuditorSettings(AuditorSettings):
    """Checks container databases and quarantines corrupt ones."""

    interval: float = setting("1800", decimal(0), "Seconds from the start of one pass to the start of the next.")
    containers_per_second: float = setting("200", decimal(0), "Maximum databases read per second. 0 means no limit.")

    @property
    def rate(self) -> Rate:
        return Rate(self.containers_per_second)
