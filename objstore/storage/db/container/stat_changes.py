"""The changes of a container's stat row (stat.py). Each function runs inside a transaction of the caller."""

from collections.abc import Callable

from objstore.core.bucket_move import MOVE_HEADER
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_change import OPEN, is_confirmed
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container import current, schema, sync_links
from objstore.storage.db.container.creation import ContainerCreation
from objstore.storage.db.container.moved import move_in
from objstore.storage.db.container.stat import ContainerStat, read_info, read_policies
from objstore.storage.db.rows import merge_policies
from objstore.storage.db.stat_times import raise_time

SYNC_TO = "X-Container-Sync-To"


def initialize(
    connection: Connection,
    account: str,
    container: str,
    put_timestamp: Timestamp,
    now: Timestamp,
    policy_index: int,
    new_id: str,
    items: meta.Metadata,
) -> None:
    """Creates the tables and the stat row of a new container."""
    schema.create_tables(connection)
    insert_stat(connection, account, container, put_timestamp, now, policy_index, new_id, items)


def insert_creation(connection: Connection, creation: ContainerCreation, replica_id: str) -> None:
    account, container, timestamp, policy_index, items = creation
    insert_stat(connection, account, container, timestamp, timestamp, policy_index, replica_id, items)


def insert_stat(
    connection: Connection,
    account: str,
    container: str,
    put_timestamp: Timestamp,
    now: Timestamp,
    policy_index: int,
    new_id: str,
    items: meta.Metadata,
) -> None:
    """Inserts the stat row of a new container into empty tables."""
    connection.execute(
        "INSERT INTO container_info (account, container, created_at, id, put_timestamp, status_changed_at, "
        "storage_policy_index, metadata) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        (
            account,
            container,
            now.internal,
            new_id,
            put_timestamp.internal,
            put_timestamp.internal,
            policy_index,
            meta.text_of(items) if items else "",
        ),
    )
    connection.execute("INSERT INTO policy_stat (storage_policy_index) VALUES (?)", (policy_index,))


def raise_timestamp(connection: Connection, column: str, timestamp: Timestamp) -> None:
    """Sets a timestamp column to `timestamp`, unless the column already holds a newer one."""
    raise_time(connection, "container_info", column, timestamp.internal)


def mark_deleted(connection: Connection, info: ContainerStat, timestamp: Timestamp) -> None:
    """Records a deletion. If the container's last PUT is older than the deletion, its metadata is removed too."""
    raise_timestamp(connection, "delete_timestamp", timestamp)
    if info.put_timestamp < timestamp.internal:
        connection.execute(
            "UPDATE container_info SET metadata = ?, status_changed_at = max(status_changed_at, ?)",
            (meta.text_of(cleared_metadata(info, timestamp)), timestamp.internal),
        )
        current.follow_policy(connection)


def delete_finally(connection: Connection, info: ContainerStat, timestamp: Timestamp) -> None:
    """Works like mark_deleted(), but a newer PUT counts as having created the container again.

    Until the deletion is confirmed, a late object can revive the container, which then needs its settings.
    """
    if info.put_timestamp > timestamp.internal:
        raise_timestamp(connection, "delete_timestamp", timestamp)
        update_metadata(connection, info, cleared_metadata(info, timestamp))
    elif is_confirmed(timestamp.internal):
        mark_deleted(connection, info, timestamp)
    else:
        raise_timestamp(connection, "delete_timestamp", timestamp)
        update_metadata(connection, info, meta.with_timestamp([OPEN], timestamp))
        connection.execute(
            "UPDATE container_info SET status_changed_at = max(status_changed_at, ?)", (timestamp.internal,)
        )


def cleared_metadata(info: ContainerStat, deleted_at: Timestamp) -> meta.Metadata:
    return meta.cleared_for_deletion(meta.parse(info.metadata), deleted_at, meta.KEPT_AT_DELETE)


def set_policy(connection: Connection, info: ContainerStat, index: int, changed_at: str) -> None:
    """Changes the container's storage policy. The rows of the previous policy become misplaced."""
    if index == info.storage_policy_index:
        return
    connection.execute(
        "UPDATE container_info SET storage_policy_index = ?, status_changed_at = ?, reconciler_sync_point = -1",
        (index, changed_at),
    )
    connection.execute("INSERT OR IGNORE INTO policy_stat (storage_policy_index) VALUES (?)", (index,))
    current.follow_policy(connection)


def update_metadata(
    connection: Connection,
    info: ContainerStat,
    items: meta.Metadata,
    check: Callable[[meta.Metadata], None] = lambda metadata: None,
) -> None:
    """Merges items into the metadata. `check` receives the merged metadata and may raise to reject it."""
    if not items:
        return
    before = meta.parse(info.metadata)
    result = meta.merged(before, items)
    check(result)
    connection.execute("UPDATE container_info SET metadata = ?", (meta.text_of(result),))
    restart_sync(connection, before, result)
    follow_move(connection, before, result)


def follow_move(connection: Connection, before: meta.Metadata, after: meta.Metadata) -> None:
    """Adopts the policy in a new record of a move, whether a request or replication has brought it (moved.py)."""
    if after.get(MOVE_HEADER) == before.get(MOVE_HEADER):
        return
    current.follow_policy(connection)
    info = read_info(connection)
    move = move_in(info.metadata)
    if move is None:
        return
    if not before.get(MOVE_HEADER, [""])[0] and len(read_policies(connection)) > 1:
        merge_policies(connection, info.storage_policy_index)
    if move.policy != info.storage_policy_index:
        set_policy(connection, info, move.policy, info.status_changed_at)
        # The counts are unchanged, but the account must book them under the new policy.
        connection.execute("UPDATE container_info SET reported_put_timestamp = '0'")


def restart_sync(connection: Connection, before: meta.Metadata, after: meta.Metadata) -> None:
    """Restarts container sync at the first row if the target has changed, whether by a request or by replication."""
    if any(after.get(name, [""])[0] != before.get(name, [""])[0] for name in (SYNC_TO, sync_links.SYNCED_SHARD)):
        connection.execute("UPDATE container_info SET x_container_sync_point1 = -1, x_container_sync_point2 = -1")
