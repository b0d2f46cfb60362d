"""The rows of a retired root or shard: which of them the shards may lack, and the removal of the others.

Deleting millions of rows would take minutes and free no space. The file is therefore replaced by one that has the same
id, the same tables, and only the rows that have not been forwarded. See doc/formats/databases.md.
"""

import os
import time
from contextlib import closing

from objstore.core.object_row import ObjectRow
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import page_checksums
from objstore.storage.db.account.schema import NO_HASH, columns
from objstore.storage.db.connection import connect, read_transaction, retry_while_busy
from objstore.storage.db.container import current, schema, seals, shards
from objstore.storage.db.container.generations import COPIED
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location
from objstore.storage.db.sync_points import OUTGOING, raise_sync_points, sync_point

KEPT_MAX = 1000
"""The most rows that a replacement takes over. Writers wait meanwhile."""
_FORWARDED = "shards-of-"
"""Followed by the replica's id, this names the outgoing sync point of the forwarded rows."""
_COLUMNS = ", ".join(("ROWID", *ObjectRow._fields))


def unforwarded(connection: Connection, count: int) -> tuple[str, list[tuple[int, ObjectRow]]]:
    """Returns the replica's id, and its first rows that neither a copy has covered nor a shard has confirmed."""
    with read_transaction(connection):
        replica_id = read_info(connection).id
        query = f"SELECT {_COLUMNS} FROM object WHERE ROWID > ? ORDER BY ROWID LIMIT ?"
        found = connection.execute(query, (_passed(connection, replica_id), count)).fetchall()
    return replica_id, [(row[0], ObjectRow._make(row[1:])) for row in found]


def note_forwarded(connection: Connection, replica_id: str, row_id: int) -> None:
    raise_sync_points(connection, [(_FORWARDED + replica_id, row_id)], OUTGOING)


def drop_rows(database: Database) -> None:
    """Unlinks the rows that the shards have, unless too many others remain. Raises the errors of Database.locked()."""
    location, shared = database.location, database.shared
    if database.read(lambda connection: _successor(connection, location), fresh=False) is None:
        return

    def replace() -> None:
        files = location.files()
        with closing(retry_while_busy(lambda: connect(files[-1]), time.sleep)) as old, read_transaction(old):
            target = retry_while_busy(lambda: _successor(old, location), time.sleep)
            if target is None:
                return
            _write_successor(shared.fs, old, target)
        for path in files:
            shared.handles.forget(path)
            if path != target:
                shared.fs.unlink(path)
        shared.fs.sync_directory(location.directory)

    database.locked(lambda: replace() if location.files() else None)


def _passed(connection: Connection, replica_id: str) -> int:
    copied = shards.range_named(connection, COPIED + replica_id)
    return max(sync_point(connection, _FORWARDED + replica_id, OUTGOING), copied.object_count if copied else -1)


def _successor(connection: Connection, location: Location) -> str | None:
    """Returns the path of the file that should replace the current one, or None if it has to stay."""
    files, own, info = location.files(), shards.own_range(connection), read_info(connection)
    if not files or own is None or not shards.map_state(connection).is_retired:
        return None
    has_epoch = own.epoch is not None and shards.is_root(info)
    # The file whose name sorts last is the current one.
    target = max(files[-1], f"{location.directory}/{location.hash}_{own.epoch}.db" if has_epoch else "")
    (first,) = connection.execute("SELECT min(ROWID) FROM object").fetchone()
    has_passed_rows = first is not None and first <= _passed(connection, info.id)
    is_due = has_passed_rows or files != [target]
    return target if is_due and len(unforwarded(connection, KEPT_MAX + 1)[1]) <= KEPT_MAX else None


def _write_successor(fs: Fs, old: Connection, target: str) -> None:
    fd, temporary = fs.open_temporary(os.path.dirname(target), suffix=".db.tmp")
    try:
        try:
            with closing(connect(temporary)) as new:
                new.execute("PRAGMA synchronous = OFF")
                new.execute("PRAGMA journal_mode = MEMORY")
                page_checksums.inherit(old, new)
                new.execute("BEGIN")
                _copy_tables(old, new)
                new.execute("COMMIT")
            fs.sync(fd)
        finally:
            os.close(fd)  # After the rename, this would release the locks of every connection to the file.
        fs.rename_durable(temporary, target)
    finally:
        fs.unlink(temporary)


def _copy_tables(old: Connection, new: Connection) -> None:
    schema.create_tables(new)
    others = "type = 'table' AND name NOT IN ('object', 'policy_stat') AND name NOT LIKE 'sqlite%'"
    for table, statement in old.execute(f"SELECT name, sql FROM sqlite_master WHERE {others}").fetchall():
        if table in (*current.TABLES, seals.TABLE):  # They describe the rows that are dropped.
            continue
        if not columns(new, table):
            new.execute(statement)
        names = ", ".join(f'"{name}"' for name in columns(old, table) & columns(new, table))
        _insert(new, table, names, old.execute(f"SELECT {names} FROM {table}").fetchall())
    new.execute("UPDATE container_info SET hash = ?", (NO_HASH,))
    new.execute("INSERT INTO policy_stat (storage_policy_index) SELECT storage_policy_index FROM container_info")
    _insert(new, "object", _COLUMNS, [(row_id, *row) for row_id, row in unforwarded(old, KEPT_MAX)[1]])
    if current.is_derived(old):
        current.derive(new)
    new.execute("DELETE FROM sqlite_sequence")
    _insert(new, "sqlite_sequence", "name, seq", old.execute("SELECT name, seq FROM sqlite_sequence").fetchall())


def _insert(connection: Connection, table: str, names: str, rows: list[tuple[object, ...]]) -> None:
    if rows:
        connection.executemany(f"INSERT INTO {table} ({names}) VALUES ({', '.join('?' * len(rows[0]))})", rows)
