"""The differences between account and container databases, as one value that the shared code receives."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.runtime.disk.sql import Connection
from objstore.storage.db.second_copy import SavedSettings


@dataclass(frozen=True, slots=True)
class DatabaseKind:
    """One kind of database: account or container.

    datadir: location.ACCOUNTS or location.CONTAINERS.
    server: The name of the kind in logs.
    stat_table: The single-row table without which a database counts as corrupt.
    parse_row: Converts the tuple of a pending record to a row. Raises ValueError or TypeError.
    merge_rows: Merges rows inside an open transaction.
    needs_migration: Returns whether tables or columns of newer releases are missing.
    migrate: Adds those tables and columns inside an open transaction.
    is_costly: Returns whether a merge of these rows has to read the whole table.
    read_settings: Returns what the second copy should hold, given what it holds.
    create_tables: Creates the schema in an empty database.
    insert_creation: Inserts the stat row, given the parsed record of the creation (storage/db/unbuilt.py) and the
    replica's ID.
    """

    datadir: str
    server: str
    stat_table: str
    parse_row: Callable[[tuple[Any, ...]], Any]
    merge_rows: Callable[[Connection, Sequence[Any]], None]
    needs_migration: Callable[[Connection], bool]
    migrate: Callable[[Connection], None]
    is_costly: Callable[[Connection, Sequence[Any]], bool] = lambda connection, rows: False
    read_settings: Callable[[Connection, SavedSettings | None], SavedSettings | None] = lambda connection, known: None
    create_tables: Callable[[Connection], None] = lambda connection: None
    insert_creation: Callable[[Connection, Any, str], None] = lambda connection, creation, replica_id: None
