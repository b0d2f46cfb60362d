"""The index that finds a row by its imported id (core/imported_ids.py), however long its key's history is.

A database gains the index with its first row that has such an id, and it holds only those rows. A query has the same
result without it.
"""

from collections.abc import Iterable

from objstore.core.imported_ids import ID_PARAMETER
from objstore.core.object_row import ObjectRow
from objstore.runtime.disk.sql import Connection

_INDEX = "objstore_imported_ids"
_MARK = f"; {ID_PARAMETER}="
_HAS_ID = f"instr(etag, '{_MARK}')"
_FROM_ID = f"substr(etag, {_HAS_ID} + {len(_MARK)})"
_ID = f"substr({_FROM_ID}, 1, instr({_FROM_ID} || ';', ';') - 1)"

WITH_ID = f" AND {_HAS_ID} AND {_ID} = ?"
"""The condition of a query that selects the rows with one imported id."""


def has_index(connection: Connection) -> bool:
    return connection.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (_INDEX,)).fetchone() is not None


def are_first(connection: Connection, rows: Iterable[ObjectRow]) -> bool:
    """Returns whether inserting these rows requires the index, which the database lacks."""
    return any(_MARK in row.etag for row in rows) and not has_index(connection)


def prepare_for(connection: Connection, rows: Iterable[ObjectRow]) -> None:
    """Creates the index if rows that are about to be inserted need it. That reads every row."""
    if are_first(connection, rows):
        _create(connection)


def restore(connection: Connection) -> None:
    """Creates the index if stored rows need it, after they were copied or the indexes dropped. This reads every row."""
    if not has_index(connection) and connection.execute(f"SELECT 1 FROM object WHERE {_HAS_ID} LIMIT 1").fetchone():
        _create(connection)


def _create(connection: Connection) -> None:
    connection.execute(f"CREATE INDEX {_INDEX} ON object (deleted, {_ID}, name) WHERE {_HAS_ID}")
