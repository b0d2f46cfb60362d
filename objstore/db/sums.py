"""Sums over the columns that the replication hash does not cover, for files without page checksums.

The table objstore_sums has one row. Like the hash, each sum is an XOR of digests that triggers maintain with chexor(),
so every program that can write the file also keeps the sums. A trigger removes the digest of the old value and adds
that of the new one. A sum that damage has made wrong therefore stays wrong, whatever is written later.

    stat       the columns of the stat row that replicas exchange
    ranges     a container's shard ranges
    rows       the contents of a container's rows with ROWID <= through

Only the auditor creates the sums and raises `through`, after the file has passed. An insert therefore costs nothing.
See doc/formats/databases.md.
"""

from __future__ import annotations

import sqlite3

from objstore.db.account.schema import NO_HASH
from objstore.db.connection import chexor, chexor_all, read_transaction
from objstore.db.container.schema import SHARD_COLUMNS
from objstore.db.location import ACCOUNTS, CONTAINERS
from objstore.db.sql import Connection, error_with

EXIST = "EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'objstore_sum_stat')"
"""A file that replaces a retired database gets the table without its triggers, and so has no sums."""
STEP_ROWS = 20_000
"""The number of rows that one transaction adds to the sum. Writers wait for it."""

_SHARED_COLUMNS = ("account", "created_at", "put_timestamp", "delete_timestamp", "status", "metadata")
_STAT = {
    ACCOUNTS: ("account_stat", _SHARED_COLUMNS),
    CONTAINERS: ("container_info", (*_SHARED_COLUMNS, "container", "storage_policy_index")),
}
_ROW_COLUMNS = ("size", "content_type", "etag", "deleted", "storage_policy_index")
_TRIGGERS = ("stat", "row", "range_insert", "range_delete")


def _text(row: str, columns: tuple[str, ...]) -> str:
    return " || '/' || ".join(f"coalesce({row}.{column}, '')" for column in columns)


_STAT_TEXT = {
    datadir: f"SELECT 'stat', {_text(table, columns)} FROM {table}" for datadir, (table, columns) in _STAT.items()
}
_COMPARE_STAT = {
    datadir: f"SELECT stat, own.* FROM objstore_sums, ({text}) own" for datadir, text in _STAT_TEXT.items()
}
"""One statement needs no transaction. It does not call chexor(), which the connection of a reader may lack."""
_RANGES = f"SELECT 'range', {_text('shard_range', SHARD_COLUMNS)} FROM shard_range"
_ROWS = f"SELECT name, {_text('object', _ROW_COLUMNS)} FROM object WHERE ROWID > ? AND ROWID <= ?"


def exist(connection: Connection) -> bool:
    return bool(connection.execute(f"SELECT {EXIST}").fetchone()[0])


def agree(stored: object, computed: str) -> bool:
    """Returns whether a sum confirms its data. If only one digit differs, the sum itself is what is damaged."""
    return stored == computed or (
        isinstance(stored, str) and len(stored) == len(computed) and sum(map(str.__ne__, stored, computed)) == 1
    )


def check_stat(connection: Connection, datadir: str) -> None:
    """Raises SQLite's error for a corrupt file if the stat row does not match. The sums must exist."""
    if not agree(*stat_sums(connection, datadir)):
        raise error_with(sqlite3.SQLITE_CORRUPT, "the stat row does not match its sum")


def check_ranges(connection: Connection) -> None:
    """Works like check_stat() for the shard ranges."""
    with read_transaction(connection):
        if not agree(*range_sums(connection)):
            raise error_with(sqlite3.SQLITE_CORRUPT, "the shard ranges do not match their sum")


def stat_sums(connection: Connection, datadir: str) -> tuple[object, str]:
    """Returns the stored sum and the computed one."""
    row = connection.execute(_COMPARE_STAT[datadir]).fetchone()
    return (None, "") if row is None else (row[0], chexor(NO_HASH, row[1], row[2]))


def range_sums(connection: Connection) -> tuple[object, str]:
    """Works like stat_sums(), inside a transaction."""
    return _stored(connection, "ranges"), chexor_all(NO_HASH, connection.execute(_RANGES))


def row_sums(connection: Connection) -> tuple[object, str]:
    """Works like range_sums(), and reads all rows that the sum covers."""
    rows = connection.execute(_ROWS, (0, _stored(connection, "through")))
    return _stored(connection, "rows"), chexor_all(NO_HASH, rows)


def covers_more(connection: Connection, row_id: int) -> bool:
    """Returns whether `through` is anything but a ROWID up to this one."""
    through = _stored(connection, "through")
    return not isinstance(through, int) or through > max(row_id, 0)


def is_behind(connection: Connection, datadir: str) -> bool:
    """Returns whether extend() has anything to do."""
    if not exist(connection):
        return True
    query = "SELECT 1 FROM object WHERE ROWID > (SELECT through FROM objstore_sums) LIMIT 1"
    return datadir == CONTAINERS and connection.execute(query).fetchone() is not None


def extend(connection: Connection, datadir: str) -> bool:
    """Creates the sums, and adds some new rows, inside a transaction. Returns whether more rows may follow."""
    if not exist(connection):
        create(connection, datadir)
    if datadir == ACCOUNTS:
        return False
    total, after = connection.execute("SELECT rows, through FROM objstore_sums").fetchone()
    query = "SELECT max(ROWID), count(*) FROM (SELECT ROWID FROM object WHERE ROWID > ? ORDER BY ROWID LIMIT ?)"
    through, count = connection.execute(query, (after, STEP_ROWS)).fetchone()
    if count:
        total = chexor_all(total, connection.execute(_ROWS, (after, through)))
        connection.execute("UPDATE objstore_sums SET rows = ?, through = ?", (total, through))
    return bool(count == STEP_ROWS)


def create(connection: Connection, datadir: str) -> None:
    """Creates or replaces the sums, inside a transaction. They certify the stat row and the ranges, but no row yet."""
    table, columns = _STAT[datadir]
    for name in _TRIGGERS:
        connection.execute(f"DROP TRIGGER IF EXISTS objstore_sum_{name}")
    connection.execute("DROP TABLE IF EXISTS objstore_sums")
    connection.execute("CREATE TABLE objstore_sums (stat TEXT, ranges TEXT, rows TEXT, through INTEGER)")
    ranges = chexor_all(NO_HASH, connection.execute(_RANGES) if datadir == CONTAINERS else ())
    stat = chexor_all(NO_HASH, connection.execute(_STAT_TEXT[datadir]))
    connection.execute("INSERT INTO objstore_sums VALUES (?, ?, ?, 0)", (stat, ranges, NO_HASH))
    change = f"stat = chexor(chexor(stat, 'stat', {_text('old', columns)}), 'stat', {_text('new', columns)})"
    _add_trigger(connection, "stat", f"UPDATE OF {', '.join(columns)} ON {table}", change)
    if datadir == CONTAINERS:
        change = f"rows = chexor(rows, old.name, {_text('old', _ROW_COLUMNS)}) WHERE old.ROWID <= through"
        _add_trigger(connection, "row", "DELETE ON object", change)
        for event, row in (("insert", "new"), ("delete", "old")):
            change = f"ranges = chexor(ranges, 'range', {_text(row, SHARD_COLUMNS)})"
            _add_trigger(connection, f"range_{event}", f"{event.upper()} ON shard_range", change)


def _add_trigger(connection: Connection, name: str, event: str, change: str) -> None:
    connection.execute(f"CREATE TRIGGER objstore_sum_{name} AFTER {event} BEGIN UPDATE objstore_sums SET {change}; END")


def _stored(connection: Connection, column: str) -> object:
    return connection.execute(f"SELECT (SELECT {column} FROM objstore_sums)").fetchone()[0]
