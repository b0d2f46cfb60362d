"""Audit and repair of one database: checks that the file is intact and that its counts match its rows.

All functions block and are meant for native threads.

Triggers maintain the counts, so a difference indicates damage or a bug. The rows are authoritative, and recount()
derives the counts from them, and also a bucket's current rows (container/current.py). An index that does not match its
table hides objects from listings. If the replication hash, which covers every row, proves that the table is complete,
reindex() rebuilds the index.
"""

from __future__ import annotations

import os
import sqlite3
import time
import uuid
from contextlib import closing, suppress
from dataclasses import dataclass

from objstore.db.account.schema import NO_HASH
from objstore.db.connection import chexor, connect, is_corrupt, pace, read_transaction, retry_while_busy
from objstore.db.container import current
from objstore.db.file_copy import has_room_for_copy, snapshot
from objstore.db.kind import DatabaseKind
from objstore.db.live_copy import is_large
from objstore.db.location import ACCOUNTS
from objstore.db.maintenance.check import problem_in
from objstore.db.merge import ContainerRow, ObjectRow
from objstore.db.sql import Connection
from objstore.runtime.concurrency.background_steps import MachineLoad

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
_HASHED = {
    True: "SELECT name, put_timestamp || '-' || delete_timestamp || '-' || object_count || '-' || bytes_used "
    "FROM container NOT INDEXED",
    False: "SELECT name, created_at FROM object NOT INDEXED",
}
_DUPLICATES = (
    "SELECT {columns} FROM {table} AS one NOT INDEXED WHERE EXISTS (SELECT 1 FROM {table} AS other "
    "WHERE other.deleted IN (0, 1) AND other.name = one.name AND other.ROWID != one.ROWID) ORDER BY ROWID"
)


@dataclass(frozen=True, slots=True)
class DatabaseAuditResult:
    """The result of an audit. Both fields are empty if the database is healthy.

    damage: The reason why the file has to be taken out of service.
    miscount: A description of the counts that are wrong.
    """

    damage: str = ""
    miscount: str = ""


def audit(path: str, datadir: str) -> DatabaseAuditResult:
    """Reads and checks a whole database file.

    Raises sqlite3.Error or Busy for failures that do not indicate damage: the file is locked, or cannot be opened at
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
            return not problem_in(connection) and not miscount(connection, datadir)
    except (OSError, sqlite3.Error):
        return False
    finally:
        with suppress(OSError):
            os.unlink(copy)


def audit_in_place(path: str, datadir: str) -> DatabaseAuditResult:
    """Works like audit(), but makes the writers wait."""
    try:
        connection = retry_while_busy(lambda: connect(path), time.sleep)
        try:
            # Writers have to wait for each of these checks, so the checks run in separate transactions.
            damage = retry_while_busy(lambda: problem_in(connection), time.sleep)
            if damage:
                return DatabaseAuditResult(damage=damage)
            return DatabaseAuditResult(
                miscount=retry_while_busy(lambda: _miscount_now(connection, datadir), time.sleep)
            )
        finally:
            connection.close()
    except sqlite3.Error as error:
        if is_corrupt(error):
            return DatabaseAuditResult(damage=str(error))
        raise


def _miscount_now(connection: Connection, datadir: str) -> str:
    # Without one transaction, a row that arrives between the queries would look like a miscount.
    with read_transaction(connection):
        return miscount(connection, datadir)


def miscount(connection: Connection, datadir: str) -> str:
    """Describes the first count that differs from the rows. Returns "" if all counts are correct."""
    is_account = datadir == ACCOUNTS
    rows, stats, _ = _COUNTED[is_account]
    counted, stored = _counted(connection, *rows), _usage(connection, stats)
    for index in sorted(counted.keys() | stored.keys()):
        zeros = (0,) * (3 if is_account else 2)
        if counted.get(index, zeros) != stored.get(index, zeros):
            return f"policy {index}: {stored.get(index)} kept, {counted.get(index)} counted"
    if is_account:
        kept = tuple(value or 0 for value in connection.execute(_TOTALS).fetchone() or ())
        if kept != _total(counted):
            return f"account: {kept} kept, {_total(counted)} counted"
    return current.mismatch(connection) if current.is_derived(connection) else ""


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


def reindex(connection: Connection, kind: DatabaseKind) -> str:
    """Rebuilds the indexes of a damaged file, inside a transaction. Returns the remaining problem, or ""."""
    if _hash_of_rows(connection, kind) != connection.execute(f"SELECT hash FROM {kind.stat_table}").fetchone()[0]:
        return "rows are missing"
    connection.execute("REINDEX")
    _merge_duplicates(connection, kind)
    if current.is_derived(connection):
        current.derive(connection)  # The triggers have relied on the damaged index.
    return problem_in(connection)


def _hash_of_rows(connection: Connection, kind: DatabaseKind) -> str:
    """Computes the replication hash that the triggers would have produced for the existing rows."""
    found = NO_HASH
    for name, text in connection.execute(_HASHED[kind.datadir == ACCOUNTS]):
        found = chexor(found, name, text)
    return found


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
