"""Applies the merge rules (merge.py) to the stored rows, inside the caller's transaction.

Rows are deleted and inserted, never updated. In a container, a row is not touched unless the incoming one wins, so
merging the same rows again changes nothing. In an account, a merged row always gets a new ROWID.
"""

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any

from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import InvalidTimestamp
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.connection import chexor_all
from objstore.storage.db.container import current, imported_ids, seals
from objstore.storage.db.container.moved import read_spans_policies
from objstore.storage.db.merge import ContainerRow, merge_container, merge_object, merge_objects

MANY = 100
"""The number of new rows from which they are counted in bulk. The trigger takes three times as long as the insert."""

_QUERY_SIZES = (1, 16, 128)
"""The numbers of names that a query can have. A connection keeps each distinct statement in memory."""
_COUNTING = "object_insert_policy_stat"

_SELECT_OBJECTS = (
    "SELECT name, created_at, size, content_type, etag, deleted, storage_policy_index, ROWID FROM object "
    "WHERE deleted IN (0, 1) AND name IN ({})"
)
_OBJECT_INTO = "INSERT INTO object (name, created_at, size, content_type, etag, deleted, storage_policy_index) VALUES "
_OBJECT_VALUES = "(?, ?, ?, ?, ?, ?, ?)"
_INSERT_OBJECT = _OBJECT_INTO + _OBJECT_VALUES
_ROWS_PER_STATEMENT = 50
"""The number of rows in one statement. Each statement contends for the GIL once, and larger ones gain little more."""

_INSERT_OBJECTS = _OBJECT_INTO + ", ".join([_OBJECT_VALUES] * _ROWS_PER_STATEMENT)
_SELECT_CONTAINERS = (
    "SELECT name, put_timestamp, delete_timestamp, object_count, bytes_used, deleted, storage_policy_index, ROWID "
    "FROM container WHERE deleted IN (0, 1) AND name IN ({})"
)
_INSERT_CONTAINER = (
    "INSERT INTO container (name, put_timestamp, delete_timestamp, object_count, bytes_used, deleted, "
    "storage_policy_index) VALUES (?, ?, ?, ?, ?, ?, ?)"
)


def merge_object_rows(connection: Connection, rows: Sequence[ObjectRow]) -> None:
    """Merges object rows, given in order of arrival, into a container's table."""
    current.prepare_for(connection, rows)
    imported_ids.prepare_for(connection, rows)
    incoming = merge_objects(rows)
    stored: dict[tuple[str, int], ObjectRow] = {}
    row_ids: dict[tuple[str, int], list[tuple[int]]] = {}
    for *fields, row_id in _stored(connection, _SELECT_OBJECTS, [name for name, _ in incoming]):
        row = ObjectRow(*fields)
        key = (row.name, row.storage_policy_index)
        stored[key] = row
        row_ids.setdefault(key, []).append((row_id,))
    if marked := seals.with_marks(connection, rows, {name for name, _ in stored}):
        rows = [*rows, *marked]
        incoming = merge_objects(rows)
    if len({index for _, index in chain(incoming, stored)}) > 1 and read_spans_policies(connection):
        _merge_by_name(connection, rows)
        return
    replaced: list[tuple[int]] = []
    new: list[ObjectRow] = []
    for key, row in incoming.items():
        winner = _winner(stored.get(key), row)
        if winner is not None:
            replaced += row_ids.get(key, ())
            new.append(winner)
    connection.executemany("DELETE FROM object WHERE ROWID = ?", replaced)
    if len(new) < MANY:
        connection.executemany(_INSERT_OBJECT, new)
    else:
        _insert_many(connection, new)


def merge_policies(connection: Connection, policy_index: int) -> None:
    """Leaves one row for each name, when a container with misplaced rows is first moved out of this policy."""
    query = f"SELECT {', '.join(ObjectRow._fields)} FROM object WHERE storage_policy_index != ?"
    _merge_by_name(connection, [ObjectRow._make(row) for row in connection.execute(query, (policy_index,))])


def _merge_by_name(connection: Connection, rows: Sequence[ObjectRow]) -> None:
    """Merges rows whatever their policies (container/moved.py). A row gets the policy of its newest data."""
    stored: dict[str, list[tuple[ObjectRow, int]]] = {}
    for *fields, row_id in _stored(connection, _SELECT_OBJECTS, [row.name for row in rows]):
        stored.setdefault(fields[0], []).append((ObjectRow(*fields), row_id))
    merged: dict[str, ObjectRow] = {}
    for row in chain((row for found in stored.values() for row, _ in found), rows):
        merged[row.name] = _winner(merged.get(row.name), row) or merged[row.name]
    changed = [row for name, row in merged.items() if [each for each, _ in stored.get(name, ())] != [row]]
    replaced = [(row_id,) for row in changed for _, row_id in stored.get(row.name, ())]
    connection.executemany("DELETE FROM object WHERE ROWID = ?", replaced)
    connection.executemany(_INSERT_OBJECT, changed)


def merge_container_rows(connection: Connection, rows: Sequence[ContainerRow]) -> None:
    """Merges container rows, given in order of arrival, into an account's table."""
    merged: dict[str, ContainerRow] = {}
    replaced: list[tuple[int]] = []
    for *fields, row_id in _stored(connection, _SELECT_CONTAINERS, [row.name for row in rows]):
        row = ContainerRow(*fields)
        merged[row.name] = row
        replaced.append((row_id,))
    new: dict[str, ContainerRow] = {}
    for row in rows:
        new[row.name] = merged[row.name] = merge_container(merged.get(row.name), row)
    connection.executemany("DELETE FROM container WHERE ROWID = ?", replaced)
    connection.executemany(_INSERT_CONTAINER, list(new.values()))


def _insert_many(connection: Connection, rows: Sequence[ObjectRow]) -> None:
    """Inserts rows without the counting trigger, and updates the counts and the hash once.

    The trigger is dropped and restored unchanged within the caller's transaction, so no other connection sees the table
    without it.

    The Python work for each batch is done next to its statement, not after all statements. While SQLite works, it
    releases the GIL, so the thread that serves clients gets the GIL within a fraction of a millisecond.
    """
    (trigger,) = connection.execute("SELECT sql FROM sqlite_master WHERE name = ?", (_COUNTING,)).fetchone()
    connection.execute(f"DROP TRIGGER {_COUNTING}")
    (total,) = connection.execute("SELECT hash FROM container_info").fetchone()
    usage: dict[int, tuple[int, int]] = {}
    for start in range(0, len(rows), _ROWS_PER_STATEMENT):
        batch = rows[start : start + _ROWS_PER_STATEMENT]
        if len(batch) == _ROWS_PER_STATEMENT:
            connection.execute(_INSERT_OBJECTS, list(chain.from_iterable(batch)))
        else:
            connection.executemany(_INSERT_OBJECT, batch)
        total = chexor_all(total, [(row.name, row.created_at) for row in batch])
        for row in batch:
            count, size = usage.get(row.storage_policy_index, (0, 0))
            usage[row.storage_policy_index] = count + 1 - row.deleted, size + row.size
    connection.execute(trigger)
    connection.execute("UPDATE container_info SET hash = ?", (total,))
    for index, (count, size) in usage.items():
        connection.execute("INSERT OR IGNORE INTO policy_stat VALUES (?, 0, 0)", (index,))
        connection.execute(
            "UPDATE policy_stat SET object_count = object_count + ?, bytes_used = bytes_used + ? "
            "WHERE storage_policy_index = ?",
            (count, size, index),
        )


def _winner(stored: ObjectRow | None, incoming: ObjectRow) -> ObjectRow | None:
    try:
        return merge_object(stored, incoming)
    except InvalidTimestamp:
        # Incoming rows have been validated. A malformed stored timestamp must not block the whole database.
        return incoming


def _stored(connection: Connection, query: str, names: Sequence[str]) -> Iterator[tuple[Any, ...]]:
    distinct = list(dict.fromkeys(names))
    size = next((each for each in _QUERY_SIZES if each >= len(distinct)), _QUERY_SIZES[-1])
    for start in range(0, len(distinct), size):
        chunk = distinct[start : start + size]
        chunk += chunk[-1:] * (size - len(chunk))
        yield from connection.execute(query.format(",".join("?" * size)), chunk)
