"""The progress of replication, stored in the tables incoming_sync and outgoing_sync of both kinds of database.

incoming_sync[remote id] is the highest ROWID of that remote database that has been merged here. outgoing_sync[remote
id] is the highest local ROWID that has been pushed to it. Both only increase. See doc/formats/databases.md.
"""

from collections.abc import Iterable

from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.sql import Connection

INCOMING = "incoming_sync"
OUTGOING = "outgoing_sync"
_TABLES = (INCOMING, OUTGOING)
_COPY_OF = "copy-of-"
"""Followed by the id of the database from which this file was copied, this names the last ROWID that both share."""
_COPIED_ROWS_MIN = 5000
"""A smaller copy has no such record, because its rows are compared quickly."""
_IS_IDLE = "CAST(updated_at AS INTEGER) < ?"


def create_tables(connection: Connection) -> None:
    for table in _TABLES:
        connection.execute(
            f"CREATE TABLE {table} (remote_id TEXT UNIQUE, sync_point INTEGER, updated_at TEXT DEFAULT 0)"
        )
        for event in ("INSERT", "UPDATE"):
            connection.execute(
                f"CREATE TRIGGER {table}_{event.lower()} AFTER {event} ON {table} BEGIN "
                f"UPDATE {table} SET updated_at = STRFTIME('%s', 'NOW') WHERE ROWID = new.ROWID; END"
            )


def sync_point(connection: Connection, remote_id: str, table: str = INCOMING) -> int:
    """Returns the sync point of a remote database, or -1 if it has never synced."""
    assert table in _TABLES
    row = connection.execute(f"SELECT sync_point FROM {table} WHERE remote_id = ?", (remote_id,)).fetchone()
    return -1 if row is None or row[0] is None else int(row[0])


def sync_points(connection: Connection, table: str = INCOMING) -> list[tuple[str, int]]:
    """Returns all (remote id, sync point) pairs."""
    assert table in _TABLES
    return list(connection.execute(f"SELECT remote_id, sync_point FROM {table} ORDER BY ROWID"))


def raise_sync_points(connection: Connection, points: Iterable[tuple[str, int]], table: str = INCOMING) -> None:
    """Stores the points that are higher than the known ones, and ignores the others."""
    assert table in _TABLES
    connection.executemany(
        f"INSERT INTO {table} (remote_id, sync_point) VALUES (?, ?) ON CONFLICT (remote_id) DO UPDATE "
        "SET sync_point = max(sync_point, excluded.sync_point)",
        list(points),
    )


def note_original(connection: Connection, original_id: str, row_id: int) -> None:
    """Records that this file is a copy of a database whose last ROWID was `row_id`."""
    connection.execute(f"DELETE FROM {OUTGOING} WHERE remote_id LIKE '{_COPY_OF}%'")
    if row_id >= _COPIED_ROWS_MIN:
        raise_sync_points(connection, [(_COPY_OF + original_id, row_id)], OUTGOING)


def original_of(connection: Connection) -> tuple[str, int] | None:
    """Returns what note_original() has recorded."""
    found = (each for each in sync_points(connection, OUTGOING) if str(each[0]).startswith(_COPY_OF))
    return next(((name.removeprefix(_COPY_OF), int(row_id)) for name, row_id in found), None)


def has_idle_sync_points(connection: Connection, cutoff: Timestamp) -> bool:
    """Returns whether remove_idle_sync_points() would remove a point."""
    return any(
        connection.execute(f"SELECT 1 FROM {table} WHERE {_IS_IDLE} LIMIT 1", (_seconds(cutoff),)).fetchone()
        for table in _TABLES
    )


def oldest_update_s(connection: Connection) -> int | None:
    """Returns the Unix time at which the least recently confirmed point was confirmed, or None if there is no point."""
    points = " UNION ALL ".join(f"SELECT updated_at FROM {table}" for table in _TABLES)
    found: int | None = connection.execute(f"SELECT min(CAST(updated_at AS INTEGER)) FROM ({points})").fetchone()[0]
    return found


def remove_idle_sync_points(connection: Connection, cutoff: Timestamp) -> None:
    """Removes the points that have not been confirmed since `cutoff`. A replica that returns starts at its first
    row."""
    for table in _TABLES:
        connection.execute(f"DELETE FROM {table} WHERE {_IS_IDLE}", (_seconds(cutoff),))


def max_row(connection: Connection, table: str) -> int:
    """Returns the highest ROWID that a table has ever assigned, or -1."""
    row = connection.execute("SELECT seq FROM sqlite_sequence WHERE name = ?", (table,)).fetchone()
    return -1 if row is None else int(row[0])


def _seconds(cutoff: Timestamp) -> int:
    return int(cutoff.seconds)
