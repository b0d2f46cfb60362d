"""The data that a replica sends to the others: its state, its rows in order of ROWID, and its sync points.

This is the counterpart of inbound.py, which merges that data. All functions run inside Database.read. See
doc/formats/databases.md.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from objstore.core.object_row import ObjectRow
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.account import broker
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import shards
from objstore.storage.db.container import stat as container_stat
from objstore.storage.db.container.generations import MapState
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.sync_points import OUTGOING, max_row, sync_point, sync_points

_TABLES = {True: ("container", ContainerRow._fields), False: ("object", ObjectRow._fields)}


@dataclass(frozen=True, slots=True)
class LocalState:
    """A consistent view of a database. Timestamps and metadata are in their stored form.

    container: None for an account.
    policy_index: 0 for an account.
    is_deleted: The database has no live rows, and its deletion is newer than its last PUT.
    status: The status of an account.
    followed: The argument of merge_syncs. A replica that has all of our rows also has those that we merged from others.
    shard_max_row: -1 for an account, and for a container that has never had a shard range.
    layout: The result of shards.layout().
    managed: The result of shards.map_state().
    """

    account: str
    container: str | None
    id: str
    hash: str
    max_row: int
    created_at: str
    put_timestamp: str
    delete_timestamp: str
    status_changed_at: str
    metadata: str
    count: int
    policy_index: int
    is_deleted: bool
    status: str
    followed: tuple[tuple[str, int], ...]
    shard_max_row: int
    layout: str
    managed: MapState

    @property
    def names(self) -> tuple[str, str | None]:
        return self.account, self.container

    @property
    def fingerprint(self) -> tuple[object, ...]:
        """A value that changes whenever there is something new to replicate."""
        stat = (self.put_timestamp, self.delete_timestamp, self.metadata, self.policy_index, self.status)
        return self.id, self.hash, self.max_row, self.shard_max_row, stat

    def sync_arguments(self, with_policy: bool) -> list[Any]:
        """Returns the arguments of the `sync` operation. `with_policy` is for containers if there are several
        policies."""
        arguments: list[Any] = [
            self.max_row,
            self.hash,
            self.id,
            self.created_at,
            self.put_timestamp,
            self.delete_timestamp,
            self.metadata,
        ]
        return [*arguments, self.status_changed_at, self.count, self.policy_index] if with_policy else arguments


def local_state(connection: Connection, datadir: str) -> LocalState:
    """Reads the state of a database in one transaction. Raises database.MissingStat."""
    with read_transaction(connection):
        return _state(connection, datadir == ACCOUNTS)


def _state(connection: Connection, is_account: bool) -> LocalState:
    info: Any = broker.read_info(connection) if is_account else container_stat.read_totals(connection)
    shard_max_row = -1 if is_account else max_row(connection, "shard_range")
    return LocalState(
        account=info.account,
        container=None if is_account else info.container,
        id=info.id,
        hash=info.hash,
        max_row=max_row(connection, _TABLES[is_account][0]),
        created_at=info.created_at,
        put_timestamp=info.put_timestamp,
        delete_timestamp=info.delete_timestamp,
        status_changed_at=info.status_changed_at,
        metadata=info.metadata or "",
        count=(info.container_count if is_account else info.object_count) or 0,
        policy_index=0 if is_account else info.storage_policy_index,
        is_deleted=info.is_deleted,
        status=info.status or "",
        followed=tuple((str(remote_id), int(point)) for remote_id, point in sync_points(connection)),
        shard_max_row=shard_max_row,
        layout=shards.layout(connection) if shard_max_row >= 0 else "",
        managed=shards.map_state(connection) if shard_max_row >= 0 else MapState(),
    )


def rows_after(connection: Connection, datadir: str, row_id: int, count: int) -> list[dict[str, Any]]:
    """Returns up to `count` rows above `row_id` in order of ROWID, in the form that merge_items carries."""
    table, columns = _TABLES[datadir == ACCOUNTS]
    names = ("ROWID", *columns)
    found = connection.execute(
        f"SELECT {', '.join(names)} FROM {table} WHERE ROWID > ? ORDER BY ROWID LIMIT ?", (row_id, count)
    )
    return [dict(zip(names, row, strict=True)) for row in found]


def row_keys(connection: Connection, first: int, last: int) -> list[tuple[str, str, int]]:
    """Returns the name, timestamps and policy of a container's rows in a range of ROWIDs, in order of ROWID.

    Merging a row changes nothing in a replica that has a row with the same three values.
    """
    query = "SELECT name, created_at, storage_policy_index FROM object WHERE ROWID BETWEEN ? AND ? ORDER BY ROWID"
    return connection.execute(query, (first, last)).fetchall()


def row_ids_and_keys(connection: Connection, after: int, count: int) -> tuple[list[int], list[tuple[str, str, int]]]:
    """Returns the ROWIDs and the row_keys() of up to `count` rows above a ROWID."""
    with read_transaction(connection):
        found = connection.execute("SELECT ROWID FROM object WHERE ROWID > ? ORDER BY ROWID LIMIT ?", (after, count))
        row_ids = [row_id for (row_id,) in found.fetchall()]
        return row_ids, row_keys(connection, row_ids[0], row_ids[-1]) if row_ids else []


def rows_among(connection: Connection, row_ids: Sequence[int]) -> list[dict[str, Any]]:
    """Works like rows_after(), for those of a container's rows with these ROWIDs that still exist."""
    names = ("ROWID", *ObjectRow._fields)
    listed = ",".join(f"{row_id:d}" for row_id in row_ids)
    found = connection.execute(f"SELECT {', '.join(names)} FROM object WHERE ROWID IN ({listed}) ORDER BY ROWID")
    return [dict(zip(names, row, strict=True)) for row in found]


def has_rows(connection: Connection, datadir: str) -> bool:
    """Returns whether the database has any row, including tombstones."""
    table, _ = _TABLES[datadir == ACCOUNTS]
    return connection.execute(f"SELECT 1 FROM {table} LIMIT 1").fetchone() is not None


def last_pushed_row_id(connection: Connection, remote_id: str) -> int:
    """Returns the highest ROWID that is known to have been pushed to a replica, or -1."""
    return sync_point(connection, remote_id, OUTGOING)
