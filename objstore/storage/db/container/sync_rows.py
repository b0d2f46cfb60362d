"""The rows that container sync still has to send to another cluster, and the two points that record its progress.

    x_container_sync_point1    this replica has tried its own share of the rows up to here
    x_container_sync_point2    the other cluster is known to have all rows up to here; never above point 1

Both points are ROWIDs. A changed row gets a new, higher ROWID, so nothing new can appear below a point. A change of
X-Container-Sync-To resets both points to -1, possibly during a pass, so points are raised only for the same target in
the same database file. See doc/formats/databases.md and doc/formats/servers.md. Source: Swift admin guide, "Container
to container synchronization".
"""

from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.entry_bounds import after_entries
from objstore.core.timestamp import ZERO, Timestamp, decode
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.moved import read_spans_policies
from objstore.storage.db.container.shards import is_root
from objstore.storage.db.container.stat import ContainerStat, read_info
from objstore.storage.db.container.sync_links import SYNCED_SHARD

SYNC_TO = "x-container-sync-to"
SYNC_KEY = "x-container-sync-key"


class SyncRow(NamedTuple):
    """An object's row, as far as container sync needs it.

    created_at: Three timestamps in one text (core/timestamp.py).
    is_manifest: The content type carries the size of a large object.
    """

    row_id: int
    name: str
    created_at: str
    is_deleted: bool
    is_manifest: bool


@dataclass(frozen=True, slots=True)
class ContainerSyncState:
    """The state of a synced container.

    target, key: The values of X-Container-Sync-To and X-Container-Sync-Key. A shard uses those of its root instead.
    since: The timestamp at which the target was set.
    tried, done: Sync points 1 and 2.
    """

    info: ContainerStat
    target: str
    since: str
    key: str
    tried: int
    done: int


def sync_state(info: ContainerStat) -> ContainerSyncState | None:
    """Returns the container's sync state, or None if it is not synced."""
    entries = {name.lower(): entry for name, entry in meta.parse(info.metadata).items()}
    target, since = entries.get(SYNC_TO, ("", ""))
    key, _ = entries.get(SYNC_KEY, ("", ""))
    mark = "" if is_root(info) else entries.get(SYNCED_SHARD.lower(), ("", ""))[0]
    if not (mark or (target and key)) or info.is_deleted:
        return None
    tried = info.x_container_sync_point1
    return ContainerSyncState(info, target, mark or since, key, tried, min(info.x_container_sync_point2, tried))


def rows_after(connection: Connection, after: int, through: int | None, limit: int) -> list[SyncRow]:
    """Returns up to `limit` rows of the container's policy with after < ROWID <= through. None means no upper bound.

    Rows of other policies are left to the reconciler. An object that it moves gets a new row. In a container that
    has been moved to another policy, and in a shard, all rows count (moved.py).
    """
    found = connection.execute(
        "SELECT ROWID, name, created_at, deleted, instr(content_type, 'swift_bytes=') FROM object "
        "WHERE ROWID > ? AND ROWID <= ? "
        "AND (? OR storage_policy_index = (SELECT storage_policy_index FROM container_info)) ORDER BY ROWID LIMIT ?",
        (after, _LAST if through is None else through, read_spans_policies(connection), limit),
    )
    return [SyncRow(row, name, created_at, bool(deleted), bool(size)) for row, name, created_at, deleted, size in found]


def removal_before(connection: Connection, key: str, row_id: int) -> Timestamp:
    """Returns the latest timestamp among the deleted rows of a key's entries that precede a row, or ZERO."""
    (found,) = connection.execute(
        "SELECT max(created_at) FROM object WHERE deleted = 1 AND name >= ? AND name < ? AND +ROWID < ?",
        (key, after_entries(key), row_id),
    ).fetchone()
    return ZERO if found is None else decode(found)[0]


def raise_points(connection: Connection, state: ContainerSyncState, tried: int, done: int) -> bool:
    """Records the progress for the target that `state` names.

    Returns False and records nothing if the target has changed, or the database has been replaced by another copy.
    """
    info = read_info(connection)
    now = sync_state(info)
    if now is None or info.id != state.info.id or (now.target, now.since) != (state.target, state.since):
        return False
    assert done <= tried
    connection.execute(
        "UPDATE container_info SET x_container_sync_point1 = max(x_container_sync_point1, ?), "
        "x_container_sync_point2 = max(x_container_sync_point2, ?)",
        (tried, done),
    )
    return True


_LAST = (1 << 63) - 1
