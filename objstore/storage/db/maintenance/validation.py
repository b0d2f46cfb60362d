"""Finds damage in the values of a database, which SQLite's integrity check does not examine.

Each function returns the first problem or "", runs inside a transaction, and may raise apsw.Error. A value is
rejected only if no release of objstore or Swift stores it, because a false alarm would hit all replicas at once.
"""

from collections.abc import Iterator
from typing import Any

from objstore.core.errors import BadRequest
from objstore.core.timestamp import Timestamp
from objstore.core.wire.shard_range import shard_range_of
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.account.broker import DELETED
from objstore.storage.db.account.schema import NO_HASH
from objstore.storage.db.connection import chexor_all
from objstore.storage.db.container import seals, shards
from objstore.storage.db.container.origins import read_origins
from objstore.storage.db.container.schema import INFO_COLUMNS
from objstore.storage.db.location import ACCOUNTS, CONTAINERS
from objstore.storage.db.stat_times import NEVER, valid_time
from objstore.storage.db.sync_points import INCOMING, OUTGOING, max_row

STAT_TABLES = {ACCOUNTS: "account_stat", CONTAINERS: "container_info"}
ROW_TABLES = {ACCOUNTS: "container", CONTAINERS: "object"}

_STAT_COLUMNS = {
    ACCOUNTS: (
        "account", "created_at", "put_timestamp", "delete_timestamp", "id", "status", "status_changed_at", "metadata",
    ),
    CONTAINERS: tuple(name for name in INFO_COLUMNS if name != "hash"),
}  # fmt: skip
_TEXTS = ("account", "container", "id")
_INTEGERS = ("storage_policy_index", "reconciler_sync_point", "x_container_sync_point1", "x_container_sync_point2")
_HASHED = {
    ACCOUNTS: "SELECT name, put_timestamp || '-' || delete_timestamp || '-' || object_count || '-' || bytes_used "
    "FROM container NOT INDEXED",
    CONTAINERS: "SELECT name, created_at FROM object NOT INDEXED",
}
_IS_ROW = "typeof(name) = 'text' AND deleted IN (0, 1) AND typeof(storage_policy_index) IN ('integer', 'null')"
_IS_TYPED = {
    ACCOUNTS: _IS_ROW,
    CONTAINERS: f"{_IS_ROW} AND typeof(created_at) = 'text' AND typeof(size) IN ('integer', 'null') "
    "AND 'blob' NOT IN (typeof(content_type), typeof(etag))",
}
_TEXT_COLUMNS = {
    ACCOUNTS: ("name", "put_timestamp", "delete_timestamp"),
    CONTAINERS: ("name", "created_at", "content_type", "etag"),
}


def settings_problem(connection: Connection, datadir: str) -> str:
    """Examines what cannot be derived from the objects: the stat row with its metadata, shard ranges and seals."""
    names = _STAT_COLUMNS[datadir]
    rows = connection.execute(f"SELECT {', '.join(names)} FROM {STAT_TABLES[datadir]} LIMIT 2").fetchall()
    if len(rows) != 1:
        return f"{STAT_TABLES[datadir]} does not have exactly one row"
    for name, value in zip(names, rows[0], strict=True):
        if not _is_valid(name, value):
            return f"the stat row has an invalid {name}"
    return _ranges_problem(connection) if datadir == CONTAINERS else ""


def rows_problem(connection: Connection, datadir: str, *, is_exact: bool = True) -> str:
    """Examines the table of rows, without its index.

    is_exact: Whether it is also a problem that the stored hash has one wrong digit, which still confirms the rows.
    """
    if (row_id := next(invalid_rows(connection, datadir), None)) is not None:
        return f"row {row_id} is malformed"
    (stored,) = connection.execute(f"SELECT CAST(hash AS BLOB) FROM {STAT_TABLES[datadir]}").fetchone()
    kept, computed = (stored or b"").decode("latin-1"), hash_of_rows(connection, datadir)
    is_close = len(kept) == len(computed) and sum(map(str.__ne__, kept, computed, strict=False)) == 1
    return "" if kept == computed or (is_close and not is_exact) else "the rows do not match their hash"


def bookkeeping_problem(connection: Connection, datadir: str) -> str:
    """Examines the values that can be reset without a loss."""
    return sequence_problem(connection, datadir) if has_valid_sync_points(connection) else "a sync point is malformed"


def sequence_problem(connection: Connection, datadir: str) -> str:
    """Replication would never send the rows beyond the recorded ROWID."""
    table = ROW_TABLES[datadir]
    if connection.execute("SELECT 1 FROM sqlite_sequence WHERE typeof(seq) != 'integer'").fetchone():
        return "a sequence of ROWIDs is not a number"
    (last,) = connection.execute(f"SELECT coalesce(max(ROWID), -1) FROM {table}").fetchone()
    return "the sequence of ROWIDs is behind the rows" if max_row(connection, table) < last else ""


def has_valid_sync_points(connection: Connection) -> bool:
    query = "SELECT CAST(remote_id AS BLOB), typeof(remote_id) = 'text' AND typeof(sync_point) = 'integer' FROM {}"
    points = (point for table in (INCOMING, OUTGOING) for point in connection.execute(query.format(table)))
    return all(is_typed and _is_utf8(remote_id) for remote_id, is_typed in points)


def invalid_rows(connection: Connection, datadir: str) -> Iterator[int]:
    """Yields the ROWIDs of the rows with a value of the wrong type, or with text that is not UTF-8."""
    text = " || '/' || ".join(f"coalesce({name}, '')" for name in _TEXT_COLUMNS[datadir])
    query = f"SELECT ROWID, {_IS_TYPED[datadir]}, CAST({text} AS BLOB) FROM {ROW_TABLES[datadir]} NOT INDEXED"
    return (row_id for row_id, is_typed, raw in connection.execute(query) if not (is_typed and _is_utf8(raw)))


def hash_of_rows(connection: Connection, datadir: str) -> str:
    """Computes the replication hash that the triggers would have produced for the existing rows."""
    return chexor_all(NO_HASH, connection.execute(_HASHED[datadir]))


def _is_valid(column: str, value: Any) -> bool:
    try:
        if column in ("put_timestamp", "delete_timestamp"):
            return bool(value == valid_time(value))
        if column in ("created_at", "status_changed_at") and value not in (None, "", NEVER):
            Timestamp.parse(value)
        elif column == "metadata":
            for _, timestamp in meta.parse(value).values():
                Timestamp.parse(timestamp)
    except ValueError, TypeError, AttributeError:
        return False
    if column == "status":
        return value in (None, "", DELETED)
    return isinstance(value, str if column in _TEXTS else int if column in _INTEGERS else object)


def _ranges_problem(connection: Connection) -> str:
    try:
        for item in shards.read_ranges(connection, with_deleted=True, with_own=True):
            if shard_range_of(item._asdict())[2:4] != item[2:4] or item.deleted not in (0, 1):
                return f"the shard range {item.name!r} is malformed"
        types = [tuple(map(type, each)) for each in (*seals.read_ranges(connection), *read_origins(connection))]
    except (BadRequest, TypeError) as error:
        return f"a shard range is malformed: {error}"
    return "" if set(types) <= {(str, str, int, int, str), (str, int, int, int)} else "a seal or an origin is malformed"


def _is_utf8(raw: bytes | None) -> bool:
    try:
        (raw or b"").decode()
    except UnicodeDecodeError:
        return False
    return True
