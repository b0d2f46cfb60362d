"""Audit and repair of one database file. audit() gives the verdict.

All functions block and are meant for native threads.

An audit runs SQLite's integrity check, compares the schema (expected_schema.py), validates the values and recomputes
the hash (validation.py), and compares the counts and a bucket's current rows with the rows. A statement
that fails because of the file's contents shows damage too.

The rows are authoritative for all that is derived from them. recount() derives the counts and the current rows. If the
hash confirms the rows, reindex() also creates the indexes, views and triggers again.
"""

import os
import time
import uuid
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass

import apsw

from objstore.core.object_row import ObjectRow
from objstore.runtime.concurrency.background_steps import MachineLoad
from objstore.runtime.disk.sql import Connection, result_code
from objstore.storage.db.connection import connect, is_corrupt, pace, read_transaction, retry_while_busy
from objstore.storage.db.container import current, imported_ids
from objstore.storage.db.file_copy import has_room_for_copy, snapshot
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.live_copy import is_large
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.maintenance import damaged_rows, validation
from objstore.storage.db.maintenance.check import problem_in
from objstore.storage.db.maintenance.expected_schema import create_derived, drop_derived, is_old, schema_problem
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.sync_points import INCOMING, OUTGOING

Usage = dict[int, tuple[int, ...]]

READING_SHARE = 0.25
"""The largest fraction of time that an auditor spends on reading databases."""

_COUNTED = {
    True: (
        ("container", "sum(1 - deleted), sum(object_count), sum(bytes_used)"),
        "SELECT storage_policy_index, container_count, object_count, bytes_used FROM policy_stat",
        "INSERT INTO policy_stat (storage_policy_index, container_count, object_count, bytes_used) VALUES (?, ?, ?, ?)",
    ),
    False: (
        ("object", "sum(1 - deleted), sum(size)"),
        "SELECT storage_policy_index, object_count, bytes_used FROM policy_stat",
        "INSERT INTO policy_stat (storage_policy_index, object_count, bytes_used) VALUES (?, ?, ?)",
    ),
}
_TOTALS = "SELECT container_count, object_count, bytes_used FROM account_stat"
_FAILED_STATEMENT = frozenset({apsw.SQLITE_ERROR, apsw.SQLITE_CONSTRAINT, apsw.SQLITE_MISMATCH, apsw.SQLITE_TOOBIG})
_DUPLICATES = (
    "SELECT {columns} FROM {table} AS one NOT INDEXED WHERE EXISTS (SELECT 1 FROM {table} AS other "
    "WHERE other.deleted IN (0, 1) AND other.name = one.name AND other.ROWID != one.ROWID) ORDER BY ROWID"
)


@dataclass(frozen=True, slots=True)
class DatabaseAuditResult:
    """The result of an audit. Both fields are empty if the database is healthy.

    damage: The reason why the file has to be rebuilt or taken out of service.
    miscount: A description of the counts that are wrong.
    """

    damage: str = ""
    miscount: str = ""

    @property
    def problem(self) -> str:
        """It is "" only if the file has passed every check."""
        return self.damage or self.miscount


def audit(path: str, datadir: str) -> DatabaseAuditResult:
    """Reads and checks a whole database file.

    Raises apsw.Error or Busy for failures that do not indicate damage: the file is locked, or cannot be opened at
    the moment.
    """
    if has_healthy_copy(path, datadir):
        return DatabaseAuditResult()
    return audit_in_place(path, datadir)


def has_healthy_copy(path: str, datadir: str) -> bool:
    """Audits a copy of a large database, so that its writers do not wait. Only the original can show damage."""
    copy = f"{os.path.dirname(path)}/{uuid.uuid4().hex}.tmp"
    try:
        if not is_large(path) or not has_room_for_copy(path):
            return False
        snapshot(path, copy)
        with closing(connect(copy)) as connection:
            os.unlink(copy)  # A process that is stopped during the long check leaves no file.
            load = MachineLoad()
            pace(connection, lambda: READING_SHARE * load.working_share())
            return not verify(connection, datadir).problem
    except OSError, apsw.Error:
        return False
    finally:
        with suppress(OSError):
            os.unlink(copy)


def audit_in_place(path: str, datadir: str) -> DatabaseAuditResult:
    """Works like audit(), but makes the writers wait."""
    try:
        with closing(retry_while_busy(lambda: connect(path), time.sleep)) as connection:
            return verify(connection, datadir)
    except apsw.Error as error:
        if shows_damage(error):
            return DatabaseAuditResult(damage=str(error))
        raise


def verify(connection: Connection, datadir: str) -> DatabaseAuditResult:
    """Works like audit() on an open connection, but also raises the errors for which shows_damage() is true.

    Writers have to wait for each check, so the checks run in separate transactions unless the caller has begun one.
    """

    def result_of(check: Callable[[Connection, str], object]) -> str:
        def attempt() -> object:
            with read_transaction(connection):
                return check(connection, datadir)

        return str(retry_while_busy(attempt, time.sleep) or "")

    if (damage := retry_while_busy(lambda: problem_in(connection), time.sleep)) or result_of(is_old):
        return DatabaseAuditResult(damage=damage)
    for check in (schema_problem, validation.settings_problem, validation.rows_problem, validation.bookkeeping_problem):
        if damage := result_of(check):
            return DatabaseAuditResult(damage=damage)
    return DatabaseAuditResult(miscount=result_of(miscount))


def shows_damage(error: apsw.Error) -> bool:
    """Returns whether one of our statements has failed because of what the file contains."""
    return is_corrupt(error) or result_code(error) & 0xFF in _FAILED_STATEMENT


def miscount(connection: Connection, datadir: str) -> str:
    """Describes the first count or current row that differs from the rows. Returns "" if all are correct."""
    return _wrong_count(connection, datadir) or (current.mismatch(connection) if current.is_derived(connection) else "")


def _wrong_count(connection: Connection, datadir: str) -> str:
    is_account = datadir == ACCOUNTS
    rows, stats, _ = _COUNTED[is_account]
    counted, stored = _counted(connection, *rows), _usage(connection, stats)
    for index in sorted(counted.keys() | stored.keys(), key=str):
        zeros = (0,) * (3 if is_account else 2)
        if counted.get(index, zeros) != stored.get(index, zeros):
            return f"policy {index}: {stored.get(index)} kept, {counted.get(index)} counted"
    if is_account:
        kept = tuple(value or 0 for value in connection.execute(_TOTALS).fetchone() or ())
        if kept != _total(counted):
            return f"account: {kept} kept, {_total(counted)} counted"
    return ""


def recount(connection: Connection, datadir: str) -> None:
    """Recomputes the counts from the rows, inside a transaction. A policy without rows keeps an entry of zeros."""
    is_account = datadir == ACCOUNTS
    rows, stats, insert = _COUNTED[is_account]
    counted = _counted(connection, *rows)
    zeros = (0,) * (3 if is_account else 2)
    kept = {index: zeros for index in _usage(connection, stats)} | counted
    connection.execute("DELETE FROM policy_stat")
    connection.executemany(insert, [(index, *usage) for index, usage in kept.items()])
    if is_account:
        connection.execute(
            "UPDATE account_stat SET container_count = ?, object_count = ?, bytes_used = ?", _total(counted)
        )
    if current.is_derived(connection):
        current.derive(connection)


def reindex(connection: Connection, kind: DatabaseKind, give_up: Callable[[bytes], None] | None = None) -> str:
    """Rebuilds all that is derived in a damaged file, inside a transaction. Returns the remaining problem, or "".

    Nothing is changed if a problem remains.

    give_up: With it, damaged rows are no obstacle. Those that can be found are removed, and it is called with them.
    """
    datadir = kind.datadir
    if problem := schema_problem(connection, datadir, of_tables=True) or validation.settings_problem(
        connection, datadir
    ):
        return problem
    # A damaged index is read only if that is necessary, because SQLite refuses all changes after such an error.
    is_confirmed = not _doubt_about_rows(connection, datadir)
    entries = [] if is_confirmed else damaged_rows.differing_entries(connection, datadir)
    connection.execute("SAVEPOINT rebuild")
    connection.execute("REINDEX")
    drop_derived(connection)
    removed = None
    if (problem := _restore_rows(connection, datadir, entries)) and give_up is not None:
        row_ids = [*validation.invalid_rows(connection, datadir), *(each.row_id for each in entries)]
        problem, removed = "", damaged_rows.remove_rows(connection, datadir, row_ids)
    if not problem:
        _derive(connection, kind)
        problem = verify(connection, datadir).problem
    if problem:
        connection.execute("ROLLBACK TO rebuild")
    elif give_up is not None and removed is not None:
        give_up(removed)
    return problem


def _restore_rows(connection: Connection, datadir: str, entries: list[damaged_rows.IndexEntry]) -> str:
    """Returns "" if the rows are confirmed, either as they are or with the values that the index has for them."""
    if not entries:  # Wrong counts alone do not refute the rows.
        return validation.rows_problem(connection, datadir, is_exact=False)
    connection.execute("SAVEPOINT restore")
    damaged_rows.adopt_entries(connection, datadir, entries)
    if problem := _doubt_about_rows(connection, datadir):
        connection.execute("ROLLBACK TO restore")
    return problem


def _doubt_about_rows(connection: Connection, datadir: str) -> str:
    """Only the counts show which of two deletion flags is right."""
    problem = validation.rows_problem(connection, datadir, is_exact=False)
    return problem or _wrong_count(connection, datadir)


def _derive(connection: Connection, kind: DatabaseKind) -> None:
    """Completes a database that has only its tables."""
    datadir, table = kind.datadir, validation.ROW_TABLES[kind.datadir]
    connection.execute(f"UPDATE {kind.stat_table} SET hash = ?", (validation.hash_of_rows(connection, datadir),))
    if not validation.has_valid_sync_points(connection):
        for points in (INCOMING, OUTGOING):
            connection.execute(f"DELETE FROM {points}")
    if validation.sequence_problem(connection, datadir):
        connection.execute("DELETE FROM sqlite_sequence WHERE name = ? OR typeof(seq) != 'integer'", (table,))
        connection.execute(f"INSERT INTO sqlite_sequence SELECT ?, max(ROWID) FROM {table} HAVING count(*)", (table,))
    create_derived(connection, datadir)
    if datadir != ACCOUNTS:
        imported_ids.restore(connection)
    recount(connection, datadir)
    _merge_duplicates(connection, kind)
    if current.is_derived(connection):
        current.derive(connection)  # The duplicates have misled the triggers.


def _merge_duplicates(connection: Connection, kind: DatabaseKind) -> None:
    """Merges rows with the same name. A duplicate is inserted when a damaged index hides the older row."""
    table, row_type = ("container", ContainerRow) if kind.datadir == ACCOUNTS else ("object", ObjectRow)
    query = _DUPLICATES.format(table=table, columns=", ".join(row_type._fields))
    rows = [row_type(*row) for row in connection.execute(query)]
    connection.executemany(f"DELETE FROM {table} WHERE deleted IN (0, 1) AND name = ?", [(row.name,) for row in rows])
    kind.merge_rows(connection, rows)


def _counted(connection: Connection, table: str, sums: str) -> Usage:
    """Reads the table once for each policy, because GROUP BY would sort all rows in memory."""
    found: Usage = {}
    for (index,) in connection.execute(f"SELECT DISTINCT storage_policy_index FROM {table}").fetchall():
        (usage,) = connection.execute(f"SELECT {sums} FROM {table} WHERE storage_policy_index IS ?", (index,))
        found[index] = tuple(value or 0 for value in usage)
    return found


def _usage(connection: Connection, query: str) -> Usage:
    return {index: tuple(value or 0 for value in usage) for index, *usage in connection.execute(query)}


def _total(usage: Usage) -> tuple[int, ...]:
    return tuple(sum(part) for part in zip(*usage.values(), strict=True)) or (0, 0, 0)
