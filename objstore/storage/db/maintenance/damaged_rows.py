"""Finds the damaged rows of a database, and restores or removes them.

The index has a second copy of each row's name and deletion flag. The functions run inside a transaction.
"""

from collections.abc import Iterable
from typing import NamedTuple

from objstore.runtime.disk.sql import Connection
from objstore.storage.db.maintenance.validation import ROW_TABLES

_DIFFERENCES_MAX = 1000
"""More differences than this are not the work of one damaged block."""


class IndexEntry(NamedTuple):
    """The name is in bytes, because it may not be UTF-8."""

    row_id: int
    deleted: object
    name: bytes


def differing_entries(connection: Connection, datadir: str) -> list[IndexEntry]:
    """Returns the entries of the index that their rows contradict."""
    table = ROW_TABLES[datadir]
    index = f"ix_{table}_deleted_name"
    if connection.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (index,)).fetchone() is None:
        return []
    query = f"""SELECT entry.ROWID, entry.deleted, CAST(entry.name AS BLOB) FROM {table} AS entry INDEXED BY {index}
        CROSS JOIN {table} AS stored NOT INDEXED ON stored.ROWID = entry.ROWID
        WHERE +stored.deleted IS NOT +entry.deleted OR +stored.name IS NOT +entry.name LIMIT {_DIFFERENCES_MAX}"""
    return [IndexEntry._make(row) for row in connection.execute(query)]


def adopt_entries(connection: Connection, datadir: str, entries: Iterable[IndexEntry]) -> None:
    """Gives rows the values of their entries. The table must have no index or trigger."""
    statement = f"UPDATE {ROW_TABLES[datadir]} SET deleted = ?, name = CAST(? AS TEXT) WHERE ROWID = ?"
    connection.executemany(statement, [(each.deleted, each.name, each.row_id) for each in entries])


def remove_rows(connection: Connection, datadir: str, row_ids: Iterable[int]) -> bytes:
    """Deletes rows from a table without indexes or triggers. Returns them, one on each line, with values in hex."""
    table, lines = ROW_TABLES[datadir], []
    names = [row[1] for row in connection.execute(f"PRAGMA table_info({table})").fetchall()]
    values = " || ' ' || ".join(f"'{name}=' || hex({name})" for name in names)
    for row_id in sorted(set(row_ids)):
        lines += [
            f"{line}\n" for (line,) in connection.execute(f"SELECT {values} FROM {table} WHERE ROWID = ?", (row_id,))
        ]
        connection.execute(f"DELETE FROM {table} WHERE ROWID = ?", (row_id,))
    return "".join(lines).encode()
