"""The auditor of account and container databases, which reads each database in full and quarantines corrupt ones.

Each job audits one database. Counts and indexes that disagree with the rows are repaired in place. Any other damage
that SQLite finds causes immediate quarantine, after which replication restores a good replica. A healthy database that
is mostly free pages is vacuumed. account/passes/audit.py and container/passes/audit.py use this module.
"""

from __future__ import annotations

import logging
import os
import sqlite3
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from objstore.config.settings import decimal, setting
from objstore.core.errors import Corrupt, DeviceUnavailable, DomainError, NotFound
from objstore.daemon.interleave import interleaved
from objstore.daemon.pace import Pacer
from objstore.daemon.pass_ import FAILURES, Counts, PassJob, PassReport, PassScope
from objstore.daemon.recon import QUARANTINED_ITEMS
from objstore.daemon.settings import LOW_CPU_SETTINGS, DaemonSettings, Rate
from objstore.db import attributes, on_disk
from objstore.db.connection import Busy, identity_of
from objstore.db.database import Database, Databases, MissingStat
from objstore.db.live_copy import is_large
from objstore.db.location import Location
from objstore.db.maintenance.audit import (
    READING_SHARE,
    DatabaseAuditResult,
    audit_in_place,
    has_healthy_copy,
    miscount,
    recount,
    reindex,
)
from objstore.db.maintenance.vacuum import vacuum
from objstore.runtime import green
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_health import DRIVES
from objstore.storage.quarantine import quarantined

LARGE_INTERVAL_S = 86_400.0
"""The time for which a large file that has passed is not read again, so that many names cost little at rest."""
_AUDITED = "audited"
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
class DatabaseAuditor:
    """The Pass of the account auditor and the container auditor."""

    name: str
    databases: Databases
    devices: Devices
    logger: logging.Logger
    pace: Pacer = field(default_factory=lambda: Pacer(READING_SHARE))
    _set_aside: int = field(default=0, init=False)

    def jobs(self, scope: PassScope) -> Iterator[DatabaseAuditJob]:
        names = [name for name in self.devices.all_names() if scope.has_device(name)]
        yield from interleaved(self._jobs_of(name, scope) for name in names)
        # Count last, so that the number includes most of what this pass has quarantined.
        self._set_aside = sum(map(self._quarantined_on, names))

    def _quarantined_on(self, device: str) -> int:
        try:
            return quarantined(self.devices.path(device)).get(self.databases.kind.datadir, 0)
        except (OSError, DeviceUnavailable):
            return 0

    def _jobs_of(self, device: str, scope: PassScope) -> Iterator[DatabaseAuditJob]:
        datadir = self.databases.kind.datadir
        try:
            path = self.devices.path(device)
            for partition in on_disk.partitions(path, datadir):
                if scope.has_partition(partition):
                    for location in on_disk.locations(path, datadir, partition):
                        key = f"{device}/{datadir}/{partition}/{location.hash}"
                        yield DatabaseAuditJob(key, device, location, is_forced=scope.is_once)
        except (OSError, DeviceUnavailable) as error:
            yield DatabaseAuditJob(f"{device}/{datadir}", device, None, str(error))

    def run(self, job: DatabaseAuditJob) -> Counts:
        if job.location is None:
            self.logger.error("device=%s problem=%r: cannot read the drive's databases", job.device, job.reason)
            return {FAILURES: 1}
        database = Database(self.databases, job.location)
        try:
            return self._audit(database, job.is_forced)
        except (NotFound, FileNotFoundError):  # A split or a replicator has removed the file meanwhile.
            return {}
        except Corrupt:  # The database has already been quarantined, and the error logged.
            return {"quarantined": 1, FAILURES: 1}
        except (DomainError, OSError, sqlite3.Error, Busy) as error:
            self.logger.warning("job=%s problem=%s: not audited", job.key, error)
            return {FAILURES: 1}

    def finished(self, report: PassReport) -> Mapping[str, object]:
        kind = self.databases.kind.server
        return {
            f"{kind}_auditor_pass_completed": report.elapsed_s,
            f"{kind}_audits_since": report.started_s,
            f"{kind}_audits_passed": report.counts.get("passed", 0),
            f"{kind}_audits_failed": report.counts.get(FAILURES, 0),
            QUARANTINED_ITEMS: self._set_aside,
        }

    def _audit(self, database: Database, is_forced: bool) -> Counts:
        location = database.location
        database.read(self._check_stat)  # This also merges pending rows and migrates old tables.
        for path in database.files():
            key = database.read_in_thread(key_if_large, path)
            if key and not is_forced and database.read_in_thread(_has_passed_recently, path, key):
                continue
            is_healthy = key and self._has_healthy_copy(path, location)
            found = DatabaseAuditResult() if is_healthy else self._inspect(path, location)
            if found.damage:
                return self._repair(database, path, found.damage)
            if found.miscount:
                return self._recount(database, path, found.miscount)
            if key:
                self.databases.threads.run_short(location.device_path, note_pass, path, key)
                if vacuum(database):
                    return {"passed": 1, "vacuumed": 1}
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
        except sqlite3.Error as error:
            if self.databases.threads.read_short(location.device_path, os.path.exists, path):
                raise
            raise NotFound(location.hash) from error  # A split has removed it meanwhile.
        # Time spent waiting for a hung drive is not load, so it must not lengthen the pause.
        self.databases.threads.check(location.device_path)
        ended = green.monotonic()
        if drive is None or drive.outages == outages:
            self.pace.charge(ended, ended - started)
        return found

    def _check_stat(self, connection: sqlite3.Connection) -> None:
        if connection.execute(f"SELECT 1 FROM {self.databases.kind.stat_table}").fetchone() is None:
            raise MissingStat

    def _repair(self, database: Database, path: str, damage: str) -> Counts:
        """Rebuilds damaged indexes from the rows, and quarantines the database if any damage remains."""
        if path == database.current():
            # An open handle may have cached old pages, but the state on disk is what matters.
            database.read_in_thread(self.databases.handles.forget, path)
            left = database.write(lambda connection: reindex(connection, self.databases.kind))
            if not left:
                self.logger.error("path=%r reason=%r: rebuilt a damaged index", path, damage)
                return {"reindexed": 1, FAILURES: 1}
            damage = f"{damage}; {left}"
        raise database.quarantine(path, damage)

    def _recount(self, database: Database, path: str, reason: str) -> Counts:
        datadir = database.location.datadir

        def change(connection: sqlite3.Connection) -> str:
            # Check again under the lock, because the file may have been replaced.
            reason = miscount(connection, datadir)
            if reason:
                recount(connection, datadir)
            return reason

        if path != database.current():
            return {FAILURES: 1}
        if database.write(change):
            self.logger.error("path=%r reason=%r: corrected wrong counts", path, reason)
        return {"recounted": 1, FAILURES: 1}


def key_if_large(path: str) -> str:
    """Returns the inode of a large file, or "". A file that replaces it is therefore audited in the next pass."""
    return str(identity_of(path)[1]) if is_large(path) else ""


def _has_passed_recently(path: str, key: str) -> bool:
    passed_s = attributes.read(path, _AUDITED, key)
    return isinstance(passed_s, int) and 0 <= time.time() - passed_s < LARGE_INTERVAL_S


def note_pass(path: str, key: str) -> None:
    attributes.write(path, _AUDITED, key, int(time.time()))


@dataclass(frozen=True)
class AccountAuditorSettings(DaemonSettings):
    """Checks account databases and quarantines corrupt ones."""

    OF_ONE_MACHINE = LOW_CPU_SETTINGS

    interval: float = setting("1800", decimal(0), "Seconds from the start of one pass to the start of the next.")
    accounts_per_second: float = setting("200", decimal(0), "Maximum databases read per second. 0 means no limit.")

    @property
    def rate(self) -> Rate:
        return Rate(self.accounts_per_second)


@dataclass(frozen=True)
class ContainerAuditorSettings(DaemonSettings):
    """Checks container databases and quarantines corrupt ones."""

    OF_ONE_MACHINE = LOW_CPU_SETTINGS

    interval: float = setting("1800", decimal(0), "Seconds from the start of one pass to the start of the next.")
    containers_per_second: float = setting("200", decimal(0), "Maximum databases read per second. 0 means no limit.")

    @property
    def rate(self) -> Rate:
        return Rate(self.containers_per_second)
