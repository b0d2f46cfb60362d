"""Reads a database file without modifying it, for objstore-container-info and objstore-account-info.

Nothing is merged, migrated or quarantined, and columns that an older release lacked are absent from the result. Rows in
the row journal are counted but not applied, so the figures are those of the database file. See
doc/formats/databases.md.
"""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import apsw

from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container import acknowledged
from objstore.storage.db.location import Location
from objstore.storage.db.pending import journal, records

READ_TIMEOUT_S = 25.0
Row = Mapping[str, object]
_STAT = {"container": "container_stat", "account": "account_stat"}
_REPORTED = ("reported_put_timestamp", "reported_delete_timestamp", "reported_object_count", "reported_bytes_used")


class NotADatabase(Exception):
    """The file cannot be read as an account or container database. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The contents of a database file, without its object or container rows.

    kind: "container" or "account".
    stat: The columns of the stat row.
    policies: The rows of policy_stat.
    metadata: Maps each name to [value, timestamp], including removed items, whose value is ''.
    shard_ranges: All shard ranges, including deleted ones.
    incoming, outgoing: The sync points.
    pending: The number of rows that wait to be merged.
    shown_count: The number of keys that a database with entries lists, or None for any other database.
    """

    kind: str
    stat: Row
    policies: tuple[Row, ...]
    metadata: Mapping[str, list[str]]
    shard_ranges: tuple[Row, ...]
    incoming: tuple[Row, ...]
    outgoing: tuple[Row, ...]
    pending: int
    shown_count: int | None = None

    @property
    def names(self) -> tuple[str, ...]:
        """The account's name, followed by the container's if there is one."""
        return tuple(str(self.stat[name]) for name in ("account", "container") if name in self.stat)


def read_snapshot(path: Path) -> Snapshot:
    """Reads a database file. Raises NotADatabase, or OSError if the file cannot be opened."""
    with open(path, "rb"):
        pass  # SQLite would report that it cannot open the file, but not why.
    try:
        with closing(Connection(path, "ro", READ_TIMEOUT_S)) as connection:
            return _read(connection, path)
    except (apsw.Error, ValueError) as error:
        raise NotADatabase(f"not readable as an account's or container's .db file: {error}") from None


def _read(connection: Connection, path: Path) -> Snapshot:
    """Reads all tables. Raises NotADatabase, apsw.Error, or ValueError for malformed metadata."""
    connection.execute("BEGIN")  # All tables are read from one snapshot.
    tables = {row["name"] for row in _rows(connection, "sqlite_master")}
    kind = next((kind for kind, table in _STAT.items() if table in tables), None)
    if kind is None:
        raise NotADatabase("it has neither a table of containers nor one of objects")

    def rows(table: str) -> tuple[Row, ...]:
        return _rows(connection, table) if table in tables else ()

    stat = rows(_STAT[kind])
    if not stat:
        raise NotADatabase(f"{_STAT[kind]} has no row")
    text = stat[0].get("metadata")
    return Snapshot(
        kind,
        _with_last_report(stat[0], path),
        rows("policy_stat"),
        meta.parse(str(text) if text else None),
        rows("shard_range"),
        rows("incoming_sync"),
        rows("outgoing_sync"),
        _pending_count(path),
        next((int(str(row["shown_count"])) for row in rows("objstore_entries")), None),
    )


def _rows(connection: Connection, table: str) -> tuple[Row, ...]:
    """Reads text as bytes, so that an operator also sees what is not UTF-8."""
    names = [name for (name,) in connection.execute("SELECT name FROM pragma_table_info(?)", (table,))]
    values = ", ".join(f"""iif(typeof("{name}") = 'text', CAST("{name}" AS BLOB), "{name}")""" for name in names)
    return tuple(
        {
            name: value.decode("utf-8", "surrogateescape") if isinstance(value, bytes) else value
            for name, value in zip(names, row, strict=True)
        }
        for row in connection.execute(f"SELECT {values} FROM {table}")
    )


def _with_last_report(stat: Row, path: Path) -> Row:
    """Fills in the reported_* columns of a container if an attribute stands for them."""
    policy_index = stat.get("storage_policy_index")
    if tuple(map(stat.get, _REPORTED)) != acknowledged.NEVER or not isinstance(policy_index, int):
        return stat
    report = acknowledged.read(str(path), str(stat.get("id")), policy_index)
    return {**stat, **dict(zip(_REPORTED, report or acknowledged.NEVER, strict=True))}


def _pending_count(path: Path) -> int:
    """Counts the pending records, for a database of any epoch. Does not take a lock or wait for writers."""
    if len(parents := path.resolve().parents) <= 4:
        return 0
    location = Location(str(parents[4]), parents[3].name, parents[2].name, path.stem.partition("_")[0])
    return journal.journal_of(location).read_unrepaired(location).count(records.SEPARATOR)
