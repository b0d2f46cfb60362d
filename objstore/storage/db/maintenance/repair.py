"""The changes to a database that accompany its audit. A database that cannot be repaired is quarantined.

The functions run on the event loop, and raise the errors of Database.
"""

from functools import partial

import apsw

from objstore.runtime.disk.sql import Connection
from objstore.storage.db.database import Database
from objstore.storage.db.errors import MissingStat
from objstore.storage.db.lost_rows import mark_lost_rows
from objstore.storage.db.maintenance.audit import DatabaseAuditResult, miscount, recount, reindex, shows_damage

RECOUNTED, REINDEXED, SALVAGED = "recounted", "reindexed", "salvaged"


def merge_before_audit(database: Database) -> Exception | None:
    """Merges the pending rows and migrates old tables. Returns an error that damage may have caused.

    The caller raises it if the audit finds nothing, because a bug that fails on every replica must not quarantine them.
    """

    def read(connection: Connection) -> None:
        if connection.execute(f"SELECT 1 FROM {database.shared.kind.stat_table}").fetchone() is None:
            raise MissingStat

    try:
        database.read(read)
    except (apsw.Error, ValueError, TypeError) as error:
        if isinstance(error, apsw.Error) and not shows_damage(error):
            raise
        return error
    return None


def repair(database: Database, path: str, found: DatabaseAuditResult, *, has_peers: bool) -> str:
    """Returns the name of the repair, or "" if the file takes no changes. Raises Corrupt after a quarantine.

    has_peers: Whether other replicas can replace this one. If not, it keeps the rows that may be intact, under a
    damage marker. Otherwise it is quarantined, because a damaged row that it has kept would spread.
    """
    if path != database.current():
        if found.damage:
            raise database.quarantine(path, found.damage)
        return ""
    return _rebuild(database, path, found.damage, has_peers) if found.damage else _recount(database, path)


def _rebuild(database: Database, path: str, damage: str, has_peers: bool) -> str:
    shared, quarantined = database.shared, []

    def give_up(rows: bytes) -> None:
        quarantined.append(mark_lost_rows(shared.fs, database.location, rows, ".rows"))

    # An open handle may have cached old pages, but the state on disk is what matters.
    database.read_in_thread(shared.handles.forget, path)
    try:
        left = database.write(partial(reindex, kind=shared.kind, give_up=None if has_peers else give_up))
    except apsw.Error as error:
        if not shows_damage(error):
            raise
        left = str(error)
    except (ValueError, TypeError) as error:  # The merge of pending rows has met the damaged values.
        left = repr(error)
    if left:
        raise database.quarantine(path, damage if left == damage else f"{damage}; {left}")
    if quarantined:
        shared.logger.error("path=%r quarantined=%r reason=%r: rows are lost", path, quarantined[-1], damage)
        return SALVAGED
    shared.logger.error("path=%r reason=%r: rebuilt what was damaged from the rest", path, damage)
    return REINDEXED


def _recount(database: Database, path: str) -> str:
    datadir = database.location.datadir

    def change(connection: Connection) -> str:
        # Check again under the lock, because the file may have been replaced.
        if reason := miscount(connection, datadir):
            recount(connection, datadir)
        return reason

    if reason := database.write(change):
        database.shared.logger.error("path=%r reason=%r: corrected wrong counts", path, reason)
    return RECOUNTED
