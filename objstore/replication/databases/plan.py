"""The decisions of database replication: what to send to a replica, and when a local database may be removed. Pure.

Every row has a ROWID, and ROWIDs only grow. For each other replica, a replica records the highest ROWID that it has
merged, which is called the sync point. The hash covers all rows, so replicas with equal hashes hold the same rows. See
doc/formats/databases.md.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from objstore.core.wire.replication.database_summaries import DatabaseSummary
from objstore.core.wire.shard_range import MOVING_OUT, ShardRange

PER_DIFF = 1000
"""The default number of rows in one merge_items request."""
MAX_DIFFS = 100
"""The default number of merge_items requests to one peer in one pass. Remaining rows wait for the next pass."""


@dataclass(frozen=True, slots=True)
class RowState:
    """A summary of one replica's rows.

    max_row: The highest ROWID that the replica has ever assigned, or -1.
    """

    max_row: int
    hash: str


@dataclass(frozen=True, slots=True)
class InSync:
    """The peer has every local row."""


@dataclass(frozen=True, slots=True)
class SendRows:
    """The plan to send at most `count_max` rows with ROWIDs above `after`."""

    after: int
    count_max: int


@dataclass(frozen=True, slots=True)
class SendFile:
    """The plan to send the whole file, into which the peer merges its own rows (rsync_then_merge)."""


Plan = InSync | SendRows | SendFile


def plan(
    local: RowState,
    remote: RowState,
    point: int,
    outgoing: int,
    *,
    per_diff: int = PER_DIFF,
    max_diffs: int = MAX_DIFFS,
) -> Plan:
    """Returns the plan that gives the peer all local rows.

    point: The peer's sync point for this replica, or -1.
    outgoing: The highest ROWID that this replica has recorded as pushed to the peer, or -1.

    A value above the last local row is invalid: the local file was restored from an older copy, or the peer is wrong.
    All rows are sent in that case.
    """
    if local.hash == remote.hash:
        return InSync()
    after = max(point, outgoing)
    if after > local.max_row:
        after = -1
    if after >= local.max_row:
        return InSync()
    if remote.max_row < local.max_row / 2 and local.max_row - remote.max_row > per_diff:
        return SendFile()
    # A file is copied twenty times as fast as its rows are merged.
    if is_far_behind(local, remote, after, max(per_diff * max_diffs, PER_DIFF * MAX_DIFFS, local.max_row // 20)):
        return SendFile()
    return SendRows(after, per_diff * max_diffs)


def is_far_behind(local: RowState, remote: RowState, after: int, rows: int) -> bool:
    """Returns whether a peer that has confirmed the ROWIDs up to `after` lacks more than this number of rows.

    The sync point alone does not show that, because the peer receives most rows directly from the object servers.
    """
    return local.max_row - max(after, remote.max_row) > rows


def needs_exchange(
    local: DatabaseSummary, points: Mapping[int, int], remote: DatabaseSummary | None, lag_max: int
) -> bool:
    """Returns whether the summaries of two replicas call for a full exchange.

    points: The local replica's incoming sync points, by DatabaseSummary.replica.
    remote: None if the peer has given no summary.
    lag_max: The number of rows by which a sync point may lag although the replicas are equal. An exchange raises the
    points of both replicas, which bounds the rows that a later repair has to send.
    """
    if remote is None or remote.digest != local.digest:
        return True
    return sync_lag(points, remote) > lag_max


def sync_lag(points: Mapping[int, int], remote: DatabaseSummary) -> int:
    """Returns the number of a peer's ROWIDs that follow the local sync point for it."""
    return remote.max_row - max(points.get(remote.replica, 0), 0)


def may_send_rows(own: ShardRange | None, has_other_ranges: bool) -> bool:
    """Returns whether a container's rows may be sent to its replicas.

    The rows of a container that is being sharded or shrunk go to its shards instead. Sending them to replicas would
    resurrect them there.
    """
    return own is None or not has_other_ranges or own.state not in MOVING_OUT


class PeerStatus(Enum):
    """The state of a peer's replica at the end of an exchange."""

    CONFIRMED = auto()
    """The peer has confirmed that it has all local rows."""
    BEHIND = auto()
    """The peer has accepted some rows, and receives more in the next pass."""
    POSTPONED = auto()
    """The peer was sent nothing, because that would take too long, or because it is already receiving the file."""
    ABSENT = auto()
    """The peer has no such database, and was not sent one."""
    UNMOUNTED = auto()
    """The peer's drive is unavailable, so a handoff is used instead."""
    FAILED = auto()
    """The peer did not respond, or its response was invalid."""


def may_remove_handoff(fates: Sequence[PeerStatus], primary_count: int, handoff_delete: int = 0) -> bool:
    """Returns whether a database may be removed from a drive that is not one of its primaries.

    fates: The states of the primaries only, excluding handoffs.
    handoff_delete: The number of confirmations required, or 0 for all. An operator may lower it for a drive that is
    filling up.
    """
    confirmed = sum(fate is PeerStatus.CONFIRMED for fate in fates)
    needed = min(handoff_delete, primary_count) or primary_count
    return primary_count > 0 and confirmed >= needed


def may_reclaim(fates: Iterable[PeerStatus], primary_count: int) -> bool:
    """Returns whether a database that was deleted more than reclaim_age ago may be removed.

    Every other primary must have reported that it has the same rows or no longer has the database. `primary_count`
    excludes this drive.
    """
    converged = [fate for fate in fates if fate in (PeerStatus.CONFIRMED, PeerStatus.ABSENT)]
    return len(converged) >= primary_count
