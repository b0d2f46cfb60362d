"""The stat row of a container, which has its names, timestamps, metadata and counts, and the reading of it."""

from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.wire.container_change import CLOSED_ITEM, is_confirmed
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import acknowledged, current, schema, shards
from objstore.storage.db.container.moved import spans_policies
from objstore.storage.db.errors import MissingStat
from objstore.storage.db.stat_times import NEVER, valid_deletion

_INFO = (
    f"SELECT {', '.join(schema.INFO_COLUMNS)}, object_count, bytes_used, 0, {current.IS_DERIVED} FROM container_stat"
)
_ALL_POLICIES = "SELECT coalesce(sum(object_count), 0), coalesce(sum(bytes_used), 0) FROM policy_stat"
_UNLISTED_SHIFT = 32


class ContainerStat(NamedTuple):
    """The row of the container_stat view: the columns of container_info, and the counts of the container's policy.

    object_count: All live rows. They decide whether the container is empty, and whether it is sharded.
    unlisted_count: Those among them that are noncurrent entries, or current ones that are not shown (current.py).
    has_entries: Whether this database derives current rows.
    """

    account: str
    container: str
    created_at: str
    put_timestamp: str
    delete_timestamp: str
    reported_put_timestamp: str
    reported_delete_timestamp: str
    reported_object_count: int
    reported_bytes_used: int
    hash: str
    id: str
    status: str
    status_changed_at: str
    metadata: str
    x_container_sync_point1: int
    x_container_sync_point2: int
    storage_policy_index: int
    reconciler_sync_point: int
    object_count: int
    bytes_used: int
    unlisted_count: int = 0
    has_entries: bool = False

    @property
    def listed_count(self) -> int:
        """The number of objects that clients see."""
        return max(self.object_count - self.unlisted_count, 0)

    @property
    def count_to_report(self) -> int:
        """The value for reported_object_count, which differs whenever a report is due.

        A shard reports both of its counts to its root. An account takes a deleted container without objects for gone,
        so a deleted container with rows counts at least one.
        """
        if self.unlisted_count and not shards.is_root(self):
            return self.object_count + (self.unlisted_count << _UNLISTED_SHIFT)
        return self.listed_count or int(self.object_count > 0 and self.was_deleted)

    def with_counts(self, object_count: int, bytes_used: int, unlisted_count: int) -> ContainerStat:
        return self._replace(object_count=object_count, bytes_used=bytes_used, unlisted_count=unlisted_count)

    @property
    def was_deleted(self) -> bool:
        """Whether a DELETE has followed the last PUT."""
        return NEVER != self.delete_timestamp > self.put_timestamp

    @property
    def is_deleted(self) -> bool:
        is_empty_for_good = not self.object_count or is_confirmed(self.delete_timestamp)
        return is_empty_for_good and self.was_deleted

    @property
    def is_revived(self) -> bool:
        """Whether the container was deleted, and exists only because it has object rows."""
        return self.was_deleted and not self.is_deleted

    @property
    def path(self) -> str:
        """The path account/container, which is also the name of the container's own shard range."""
        return f"{self.account}/{self.container}"

    @property
    def last_report(self) -> acknowledged.Report:
        put, delete = self.reported_put_timestamp, self.reported_delete_timestamp
        return put, delete, self.reported_object_count, self.reported_bytes_used


@dataclass(frozen=True, slots=True)
class ContainerPolicyUsage:
    object_count: int
    bytes_used: int


def read_info(connection: Connection) -> ContainerStat:
    """Returns the stat row. Raises MissingStat."""
    row = connection.execute(_INFO).fetchone()
    if row is None:
        raise MissingStat
    info = ContainerStat._make(row)
    if info.delete_timestamp != NEVER:
        info = info._replace(delete_timestamp=valid_deletion(info.put_timestamp, info.delete_timestamp))
    if info.has_entries:
        if not connection.in_transaction:  # Both counts must be those of one moment.
            with read_transaction(connection):
                return read_info(connection)
        info = info._replace(unlisted_count=current.unlisted_count(connection), has_entries=True)
    if not spans_policies(info.account, info.metadata):
        return info
    object_count, bytes_used = connection.execute(_ALL_POLICIES).fetchone()
    return info._replace(object_count=object_count, bytes_used=bytes_used)


def read_totals(connection: Connection) -> ContainerStat:
    """Returns the stat row like read_info(), but with the counts of the shards for a sharded root."""
    info = read_info(connection)
    if not shards.has_ranges(connection):
        return info
    if (managed := shards.map_state(connection)).generation:
        counted = info.with_counts(managed.object_count, managed.bytes_used, managed.unlisted_count)
        return counted if managed.is_retired and shards.is_root(info) else info
    if not (shards.is_finished(connection) and shards.is_root(info)):
        return info
    return info.with_counts(*shards.usage(connection), shards.unlisted_count(connection))


def read_policies(connection: Connection) -> dict[int, ContainerPolicyUsage]:
    return {
        index: ContainerPolicyUsage(*usage)
        for index, *usage in connection.execute(
            "SELECT storage_policy_index, object_count, bytes_used FROM policy_stat ORDER BY 1"
        )
    }


def is_empty(connection: Connection) -> bool:
    """Returns whether no policy has objects. Misplaced objects count, or they would be lost with the container."""
    query = "SELECT 1 FROM policy_stat WHERE object_count > 0 LIMIT 1"
    return connection.execute(query).fetchone() is None


def has_objects(connection: Connection, info: ContainerStat) -> bool:
    return not is_empty(connection) or (shards.is_root(info) and shards.any_shard_has_objects(connection))


def closed_at(info: ContainerStat) -> str:
    """Returns the timestamp with which a container has been closed for its deletion, or "" if it is open."""
    value, timestamp = meta.parse(info.metadata).get(CLOSED_ITEM, ("", ""))
    return timestamp if value else ""


def reopened_at(info: ContainerStat) -> str:
    value, timestamp = meta.parse(info.metadata).get(CLOSED_ITEM, ("", ""))
    return "" if value else timestamp


def with_last_report(info: ContainerStat, path: str | None) -> ContainerStat:
    """Completes the stat row of the file at `path` with the report that acknowledge() has recorded. Blocks."""
    if path is None or info.last_report != acknowledged.NEVER:
        return info
    put, delete, count, size = acknowledged.read(path, info.id, info.storage_policy_index) or acknowledged.NEVER
    return info._replace(
        reported_put_timestamp=put,
        reported_delete_timestamp=delete,
        reported_object_count=count,
        reported_bytes_used=size,
    )
