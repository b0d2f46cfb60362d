"""Promotion: when the version that readers see is removed, the previous one becomes current.

The link is changed before the version is removed, so readers see one step. Afterwards the link is compared with the
remaining versions until they agree. Every request that removes a version or moves the link makes that comparison after
its own change, so the last of several concurrent requests leaves the link right.

A promotion's timestamp directly follows that of the link that it replaces, so an upload that finishes in the meantime
wins. If no version becomes current, the link's tombstone is backdated for the same reason, but only so far that it
still reaches every replica.

In both steps, `at` is the timestamp of the version or delete marker that is removed, and `revives` says whether an
object that does not exist comes back if that is its newest version.
"""

from objstore.consistency.conflicts import (
    REREADS,
)
from objstore.core.timestamp import Timestamp
from objstore.object_access.contents import StoredVersion
from objstore.object_access.errors import contended
from objstore.object_layer.versions.key import CurrentObject, KeyVersions


def before_removal(key: KeyVersions, at: Timestamp, *, revives: bool, is_plain: bool = False) -> bool:
    """Moves the link away from a version, and returns whether that was necessary.

    is_plain: The version is an unversioned object, and `at` is the id that a copy of it would have.
    """
    for _ in range(REREADS):
        current = key.current()
        if not (current.version == at or (is_plain if current.is_plain else revives and not current.is_there)):
            return False
        previous = _newest(key, current, without=at)
        if not current.is_there and (previous is None or previous.is_marker or previous.at > at):
            return False
        if _move(key, previous, max(current.stamp, at)):
            return True
    raise contended()


def after_removal(key: KeyVersions, at: Timestamp, *, revives: bool = False, has_moved: bool = False) -> None:
    """Corrects the link for the changes of concurrent requests. `has_moved` says whether this one has changed it."""
    for _ in range(REREADS):
        current = key.current()
        if current.is_plain or not (has_moved or current.version == at or (revives and not current.is_there)):
            return
        newest = _newest(key, current)
        if current.version is None:
            if newest is None or newest.is_marker or (newest.at > at and not has_moved):
                return
        elif newest is not None and newest.at == current.version:
            return
        elif (newest is None or newest.at < current.version) and not (
            current.version == at or key.is_removed(current.version)
        ):
            return  # The listing lacks the current version, which is possible without strong consistency.
        _move(key, newest, max(current.stamp, at))
        has_moved = True
    raise contended()


def _newest(key: KeyVersions, current: CurrentObject, without: Timestamp | None = None) -> StoredVersion | None:
    """Returns the newest version or delete marker that still exists. A listing row can briefly outlive its version.

    A version that is later than the last change of the link is left out, because its write may still be refused.
    """
    for row in key.listed(is_brief=True):
        # Tombstones are reclaimed, and the lifecycle daemon of earlier releases gave them a time before the marker.
        is_known = current.is_there or (current.stamp.is_set() and not row.is_marker)
        if row.at != without and not (is_known and row.at > current.stamp):
            found = key.stored(row.at)
            if found is not None:
                return found
    return None


def _move(key: KeyVersions, version: StoredVersion | None, after: Timestamp) -> bool:
    """Makes a version current, or none. Returns False if the object has changed since `after`."""
    return key.unlink(after) if version is None or version.is_marker else key.relink(version, after)
