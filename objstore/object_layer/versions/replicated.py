"""The further rows that a change needs in a replicated bucket, whose copier sees only rows, and none of links.

The functions raise OperationRefused. See doc/decisions/0063-following-buckets.md.
"""

from objstore.consistency.object_forms import in_generation
from objstore.core.errors import DomainError
from objstore.core.replicas import NULL_DELETION, deletion_time, is_expiry, is_own_deletion
from objstore.core.row_etag import split
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import NULL_PARAMETER, WRITTEN_PARAMETER, is_plain_time
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.unsent_deletions import BUCKET_REPLICATION, UnsentDeletions
from objstore.object_access.errors import StoreUnavailable
from objstore.object_access.order import REPLICA_BACKDATE_S, Exactly, Expiring, Order, Replicating, timestamp_for
from objstore.object_access.request import version_of
from objstore.object_access.store import Applied, is_gone
from objstore.object_layer.versions.key import CurrentObject, KeyVersions

COMMIT_WATCH_S = 120.0
"""How long the copier waits for a stored version to become current. A write that takes more than half of that gives its
version a new row before it is acknowledged, so that the copier reads it again."""
_ATTEMPTS = 3


def renominate_if_slow(key: KeyVersions, at: Timestamp) -> None:
    """Gives a committed version a new row if the copier may have ceased to wait for its commit."""
    if key.store.clock.monotonic() - key.began_s < COMMIT_WATCH_S / 2 or not key.is_replicated():
        return
    name = version_of(key.path, at)
    for _ in range(_ATTEMPTS):
        found = key.store.head(key.environ, name)
        if not found.is_there or isinstance(key.store.touch(key.environ, name, found, renews_row=True), Applied):
            return
    raise StoreUnavailable("The version was stored, but could not be queued for replication.")


def note_unversioned_past(key: KeyVersions, current: CurrentObject) -> None:
    """Records the end of the null versions from before versioning. A key's first version overwrites the row of that."""
    stamp = current.stamp if current.is_there or current.stamp.is_set() else _reclaimed_tombstone(key)
    if current.is_plain and keys.S3_REQUEST not in key.environ:
        # Swift's copy of this object is no null version, so it replaces no earlier object at a destination.
        time = Timestamp(max(current.written.ticks - 1, 0))
    elif not current.is_there and is_own_deletion(stamp):
        time = deletion_time(stamp)
    else:
        return
    # After an earlier version, the tombstone may be that of a link, and the null version may still exist.
    if not key.is_replicated() or any(row.at <= time for row in key.listed()):
        return
    if is_expiry(stamp):
        last = key.store.head(key.environ, version_of(key.path, NULL_DELETION)).changed
        if deletion_time(last) < time:
            _leave_tombstone(key, NULL_DELETION, max(time, last), is_expired=True)
    else:
        key.note_null_deletion(time)


def keep_null_deletion(key: KeyVersions, tombstone: Timestamp) -> None:
    """Records the deletion of a null entry in Swift's format, before a conversion overwrites its tombstone and its row.

    Like the other forms of a conversion, the record has a generation, so rules compare its time with their age. A
    postponed tombstone has the time of a version instead, and was written for replication, so it counts as new.
    """
    if not (is_own_deletion(tombstone) and key.is_replicated()):
        return
    name, time, clock = version_of(key.path, NULL_DELETION), deletion_time(tombstone), key.store.clock
    last = key.store.head(key.environ, name).changed
    if deletion_time(last) < time:
        order: Order = (
            Expiring(max(time, last), REPLICA_BACKDATE_S, clock, True)
            if is_expiry(tombstone)
            else Replicating(time, last)
        )
        stamp = timestamp_for(order, clock, is_deletion=True)
        assert stamp is not None
        stamp = stamp if time.ticks < tombstone.ticks else in_generation(stamp, 2)
        if not is_gone(key.store.delete(key.environ, name, Exactly(stamp))):
            raise StoreUnavailable("The deletion could not be recorded for replication.")


def _reclaimed_tombstone(key: KeyVersions) -> Timestamp:
    """Returns the timestamp of a deletion of which only the row is left, or ZERO."""
    if not key.is_replicated():
        return ZERO
    deletions: UnsentDeletions = key.environ[BUCKET_REPLICATION](key.environ)
    try:
        return deletions.old_deletion(key.path.account or "", key.path.container or "", key.path.obj or "")
    except DomainError as error:
        raise StoreUnavailable(str(error)) from None


def id_at_destinations(key: KeyVersions, at: Timestamp | None) -> Timestamp | None:
    """Returns the id under which destinations have a version if that is not `at`, and otherwise None.

    An object from before versioning has the time of its last POST as its id, and its replica the time of its PUT.
    """
    if at is None or not key.is_replicated():
        return None
    name = version_of(key.path, at)
    row = next(key.store.rows(key.environ, name._replace(obj=None), name.obj or "", expected=1), {})
    marks = split(row.get("hash", ""))[1]
    times = (marks.get(mark, "") for mark in (NULL_PARAMETER, WRITTEN_PARAMETER))
    return next((Timestamp.parse(each) for each in times if is_plain_time(each) and each != at.normal), None)


def note_removal(key: KeyVersions, other_id: Timestamp, *, is_expired: bool) -> None:
    """Repeats the tombstone of a version under its id_at_destinations()."""
    if not key.store.head(key.environ, version_of(key.path, other_id)).changed.is_set():
        _leave_tombstone(key, other_id, key.store.first_time_after(other_id), is_expired=is_expired)


def _leave_tombstone(key: KeyVersions, at: Timestamp, after: Timestamp, *, is_expired: bool) -> None:
    """With `is_expired`, the tombstone has the mark of a lifecycle rule, and the earliest time that is safe."""
    order = Expiring(Timestamp(after.ticks + 1), REPLICA_BACKDATE_S, key.store.clock, True) if is_expired else None
    if not is_gone(key.store.delete(key.environ, version_of(key.path, at), order)):
        raise StoreUnavailable("The deletion could not be recorded for replication.")
