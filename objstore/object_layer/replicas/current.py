"""The link of a key whose versions arrive in any order. It ends at the newest one.

A version that follows the last change of the link is committed like a client's. Otherwise the link is compared with the
versions until they agree, as after a promotion. The functions raise OperationRefused.
"""

from objstore.consistency.conflicts import (
    REREADS,
)
from objstore.core.timestamp import Timestamp
from objstore.object_access.contents import StoredVersion, VersionLink
from objstore.object_access.errors import StoreUnavailable, contended
from objstore.object_access.order import REPLICA_BACKDATE_S, Committing, Correcting
from objstore.object_access.store import Applied, Overtaken, Refused
from objstore.object_layer.versions import promotion
from objstore.object_layer.versions.key import CurrentObject, KeyVersions
from objstore.object_layer.versions.replicated import note_unversioned_past


def settle_link(key: KeyVersions, version: StoredVersion, *, is_suspended: bool) -> None:
    """Makes a stored version or delete marker current, unless the key has a newer one."""
    at = version.at
    for _ in range(REREADS):
        current = key.current()
        if not current.is_there:
            note_unversioned_past(key, current)
        if current.is_plain:
            if not version_plain(key, current, at):
                return
        elif _is_next(key, current, at):
            if _commit(key, version, is_suspended):
                return
        elif current.version == at and (version.is_marker or current.etag != version.etag):
            # Another write with the same id has lost, and the link still describes it.
            if (stored := key.stored(at)) is None or stored.is_marker:
                key.unlink(current.stamp)
            else:
                key.relink(stored, current.stamp)
            version = stored or version
        else:
            if current.version is None or current.version < at:
                promotion.after_removal(key, at, has_moved=True)
            return
    raise contended()


def version_plain(key: KeyVersions, current: CurrentObject, until: Timestamp) -> bool:
    """Turns the current object into the null version, if it is unversioned and was not written after `until`."""
    if not current.is_plain or current.written > until:
        return False
    key.keep_current(as_written=True)
    version = key.stored(current.written)
    if version is not None:
        key.relink(version, current.stamp)
    elif key.is_removed(current.written):
        key.unlink(current.stamp)
    return True


def _is_next(key: KeyVersions, current: CurrentObject, at: Timestamp) -> bool:
    if current.stamp.is_set() or at.seconds > key.store.clock.now().seconds - REPLICA_BACKDATE_S:
        return at.ticks > current.stamp.ticks
    # The key may have a newer delete marker whose tombstone has been reclaimed.
    return (newest := key.newest()) is None or newest.at <= at


def _commit(key: KeyVersions, version: StoredVersion, is_suspended: bool) -> bool:
    """Returns False if the link has changed in the meantime."""
    store, at = key.store, version.at
    if version.is_marker:
        result = store.delete(key.environ, key.path, Correcting(at, REPLICA_BACKDATE_S))
    else:
        keep = key.keep_current if is_suspended else None
        result = store.write(key.environ, key.path, VersionLink(version), Committing(at), before_commit=keep)
    if isinstance(result, Overtaken):
        return False
    if isinstance(result, Refused):
        raise result.as_error()
    if not isinstance(result, Applied):
        raise StoreUnavailable("The version could not be made current.")
    # The tombstone may have passed the link to a newer version, and the version may have been deleted meanwhile.
    if version.is_marker or key.is_removed(at):
        promotion.after_removal(key, at, has_moved=True)
    return True
