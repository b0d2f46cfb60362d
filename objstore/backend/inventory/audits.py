"""The CHECK operations that audit the file of a database, and correct what is damaged in it. See doc/formats/check.md.

Merging cannot replace a value by another with the same timestamp, so a correction has operations of its own.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import apsw

from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.inventory.handler import BUDGET_S
from objstore.core.errors import BadRequest, Corrupt, NotFound
from objstore.core.object_row import ObjectRow
from objstore.core.wire.check import CheckOperation, RowContents
from objstore.ring.reload import ReloadingRing
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import is_read_failure
from objstore.storage.db.container import current, stat_changes
from objstore.storage.db.database import Database
from objstore.storage.db.errors import ReadFailed
from objstore.storage.db.live_copy import is_large
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.maintenance.audit import DatabaseAuditResult, audit, recount, shows_damage
from objstore.storage.db.maintenance.repair import merge_before_audit, repair
from objstore.storage.db.maintenance.validation import STAT_TABLES, settings_problem
from objstore.storage.db.pending.records import checked_number, checked_text

_SAME_ROW = "FROM object WHERE deleted = 0 AND name = ? AND storage_policy_index = ? AND created_at = ?"
_INSERT_ROW = f"INSERT INTO object ({', '.join(ObjectRow._fields)}) VALUES (?, ?, ?, ?, ?, ?, ?)"


def has_peers(ring: ReloadingRing) -> bool:
    """Returns whether the databases of a ring have more than one replica, as they may if there is no ring."""
    found = ring.find()
    return found is None or len(found.primaries(0)) > 1


def require_valid_settings(database: Database) -> None:
    """Quarantines a replica that cannot even be described, and raises Corrupt. Raises NotFound."""
    try:
        problem = database.read(partial(settings_problem, datadir=database.location.datadir), fresh=False)
    except apsw.Error as error:
        if not shows_damage(error):
            raise
        problem = str(error)
    if problem:
        raise database.quarantine(database.current() or database.location.new_path, problem)


@dataclass(frozen=True, slots=True)
class AuditOperations:
    """database: Returns the replica of a path on the named drive."""

    server: DatabaseServer
    database: Callable[[str, str], Database]

    def by_operation(self) -> dict[CheckOperation, Callable[..., object]]:
        return {
            CheckOperation.AUDIT: self.audit,
            CheckOperation.CORRECT_ROW: self.correct_row,
            CheckOperation.CORRECT_SETTING: self.correct_setting,
        }

    def audit(self, device: str, paths: Sequence[str], is_thorough: bool, repairs: bool) -> list[tuple[str, str]]:
        """Returns the damage and the miscount of the first databases, and of as many more as the time allows.

        is_thorough: Otherwise only the small files with current rows are read, because no other operation reads those.
        """
        found, until_s = [], self.server.clock.monotonic() + BUDGET_S
        for path in paths:
            result = DatabaseAuditResult()
            with suppress(NotFound, FileNotFoundError, Corrupt, ReadFailed):  # The next description shows these.
                result = self._audit(self.database(device, path), is_thorough, repairs)
            found.append((result.damage, result.miscount))
            if self.server.clock.monotonic() > until_s:
                break
        return found

    def correct_row(self, device: str, path: str, name: str, policy: int, contents: Sequence[object]) -> bool:
        """Gives a live row these RowContents if it still has their timestamps. Returns whether it has."""
        try:
            size, etag, content_type, times = contents
            texts = map(checked_text, (name, times, content_type, etag))
            row = ObjectRow(next(texts), next(texts), checked_number(size), next(texts), next(texts), 0, int(policy))
        except TypeError, ValueError:
            raise BadRequest(f"Expected a name, a policy index, and {', '.join(RowContents._fields)}.") from None
        if self.server.databases.kind.datadir != CONTAINERS:
            raise BadRequest("Only the rows of a container can be corrected.")
        return self._change(device, path, partial(_replace_row, row=row))

    def correct_setting(self, device: str, path: str, name: str, value: str, timestamp: str) -> bool:
        """Gives a metadata item another value if it still has this timestamp. Returns whether it has."""
        if not all(isinstance(each, str) for each in (name, value, timestamp)):
            raise BadRequest("Expected the name, the value and the timestamp of a setting as text.")
        datadir = self.server.databases.kind.datadir

        def change(connection: Connection) -> bool:
            before = meta.parse(connection.execute(f"SELECT metadata FROM {STAT_TABLES[datadir]}").fetchone()[0])
            names = [each for each, (_, at) in before.items() if (each.lower(), at) == (name, timestamp)]
            after = before | {each: [value, timestamp] for each in names}
            connection.execute(f"UPDATE {STAT_TABLES[datadir]} SET metadata = ?", (meta.text_of(after),))
            if datadir == CONTAINERS:
                stat_changes.restart_sync(connection, before, after)
            return bool(names)

        return self._change(device, path, change)

    def _change(self, device: str, path: str, change: Callable[[Connection], bool]) -> bool:
        try:
            return self.database(device, path).write(change)
        except NotFound, Corrupt:
            return False

    def _audit(self, database: Database, is_thorough: bool, repairs: bool) -> DatabaseAuditResult:
        location = database.location
        if not is_thorough and not database.read(current.is_derived, fresh=False):
            return DatabaseAuditResult()
        merge_before_audit(database)
        for path in database.files():
            if is_thorough or not database.read_in_thread(is_large, path):
                try:
                    found = database.shared.threads.run(location.device_path, audit, path, location.datadir)
                except apsw.Error as error:
                    if path not in database.files():
                        raise NotFound(location.hash) from error
                    if repairs and is_read_failure(error):
                        raise database.quarantine(path, str(error)) from error
                    return DatabaseAuditResult(damage=f"the file cannot be read: {error}")
                if found.problem and repairs:
                    repair(database, path, found, has_peers=has_peers(self.server.ring))
                if found.problem:
                    return found
        return DatabaseAuditResult()


def _replace_row(connection: Connection, row: ObjectRow) -> bool:
    key = row.name, row.storage_policy_index, row.created_at
    if (stored := connection.execute(f"SELECT size {_SAME_ROW}", key).fetchone()) is None:
        return False
    connection.execute(f"DELETE {_SAME_ROW}", key)
    connection.execute(_INSERT_ROW, row)
    if stored[0] != row.size:  # The counts may have had either size.
        recount(connection, CONTAINERS)
    return True
