"""Finds the rows of objects that are stored with another policy than their container's, for the reconciler.

Such rows arise when replicas of one container were created with different policies. The container replicator adds each
one to a queue, once. The queue is a container of the account .misplaced_objects that is named after the hour of the
row. The reconciler reads it and moves each object to the right policy. See doc/formats/databases.md.
"""

from dataclasses import dataclass

from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import decode
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container.shards import root_of
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.sync_points import max_row

QUEUE_ACCOUNT = ".misplaced_objects"
QUEUE_POLICY = 0
BATCH_ROWS = 1000
SCAN_ROWS = 100_000
"""The number of ROWIDs that one read covers. A read that exceeds `drive_timeout` takes its drive out of service."""
_HOUR_S = 3600
_COLUMNS = "name, created_at, size, content_type, etag, deleted, storage_policy_index"


@dataclass(frozen=True, slots=True)
class MisplacedRows:
    """A batch of misplaced rows.

    rows: At most BATCH_ROWS rows, in order of ROWID.
    through: The ROWID up to which no other row is misplaced.
    """

    account: str
    container: str
    rows: tuple[ObjectRow, ...]
    through: int


def misplaced(connection: Connection, policy_index: int | None = None) -> MisplacedRows | None:
    """Returns the next batch of rows that are not queued yet, or None if all rows have been checked.

    policy_index: For a shard, the policy of its root, under whose name the objects are stored.
    """
    info = read_info(connection)
    start, last = info.reconciler_sync_point, max_row(connection, "object")
    if start >= last:
        return None
    # Rows that were replaced leave gaps among the ROWIDs, so the scan starts at the first row that exists.
    (first,) = connection.execute("SELECT min(ROWID) FROM object WHERE ROWID > ?", (start,)).fetchone()
    if first is not None:
        last = min(last, first + SCAN_ROWS - 1)
    found = connection.execute(
        f"SELECT ROWID, {_COLUMNS} FROM object WHERE ROWID > ? AND ROWID <= ? AND storage_policy_index != ? "
        "ORDER BY ROWID LIMIT ?",
        (start, last, info.storage_policy_index if policy_index is None else policy_index, BATCH_ROWS),
    ).fetchall()
    through = found[-1][0] if len(found) == BATCH_ROWS else last
    account, _, container = root_of(info).partition("/")
    return MisplacedRows(account, container, tuple(ObjectRow._make(row[1:]) for row in found), through)


def has_other_policies(connection: Connection) -> bool:
    """Returns whether there may be misplaced rows. This check is cheap, so callers make it first."""
    query = "SELECT 1 FROM policy_stat WHERE storage_policy_index != (SELECT storage_policy_index FROM container_info)"
    return connection.execute(f"{query} LIMIT 1").fetchone() is not None


def queue_entry(account: str, container: str, row: ObjectRow) -> tuple[str, ObjectRow]:
    """Returns the name of the queue container and the row to add to it. Raises InvalidTimestamp."""
    at = max(decode(row.created_at))
    entry = ObjectRow(
        name=f"{row.storage_policy_index}:/{account}/{container}/{row.name}",
        created_at=at.internal,
        size=0,
        content_type="application/x-delete" if row.deleted else "application/x-put",
        etag=row.created_at,
        deleted=0,
        storage_policy_index=QUEUE_POLICY,
    )
    return str(int(at.seconds) // _HOUR_S * _HOUR_S), entry


def queued(connection: Connection, through: int) -> None:
    """Records that all misplaced rows up to a ROWID are durable in the queue."""
    connection.execute(
        "UPDATE container_info SET reconciler_sync_point = ? WHERE reconciler_sync_point < ?", (through, through)
    )
