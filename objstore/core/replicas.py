"""How a replica from another cluster and the times of its changes are stored. Pure. See doc/formats/replicas.md.

Two clusters order writes by their original times. A stored timestamp usually is that time. It is later if the name
already had a later timestamp, or if an old tombstone would be reclaimed before it has reached every drive. The original
time is then kept beside it: in a header of an object, and in the offset of a tombstone.
"""

from objstore.core.format_conversion import CONVERTED_OFFSET
from objstore.core.timestamp import TICKS_PER_SECOND, ZERO, Timestamp

REPLICA = "x-object-sysmeta-objstore-replica"
"""Marks an object or delete marker that another cluster has sent."""
FROM_PAIR = "site"
"""The value of REPLICA if a client has written the version to the paired site. Users' rules treat it as an original."""
SENDER = "x-object-sysmeta-objstore-sender"
"""Stored on a replica: the percent-encoded user who has sent it. Releases before 0.5 and the paired site set none."""
TAGS_CHANGED, ACL_CHANGED, RETENTION_CHANGED, HOLD_CHANGED = (
    f"x-object-transient-sysmeta-s3-changed-{name}" for name in ("tags", "acl", "retention", "hold")
)
"""The time at which an attribute was last changed. Object servers preserve these headers in every POST."""
HOLD_RECEIVED = "x-object-transient-sysmeta-s3-received-hold"
"""The value of HOLD_CHANGED, a colon and the SENDER, if that change of the legal hold has come from another cluster."""
METADATA_CHANGED = "x-object-transient-sysmeta-objstore-changed-metadata"
"""The same for all other metadata. A client's POST drops this header, and its own timestamp then applies."""
NULL_DELETION = ZERO
"""The version id whose tombstone has the time of the newest null version that was permanently deleted."""
SITE_PEER = "objstore.site_peer"
"""The environ key of a request that comes from the paired site, which needs no permissions."""
SHARED_BEFORE = "objstore.site_shared_before"
"""The environ key, in such a request, of SitePairing.shared_before_s."""

JITTER_OFFSETS = 1 << 24
"""The offsets below this one distinguish concurrent writes with the same time."""
REPLACED_OFFSET = 1 << 29
"""The offset of the tombstone of a null version that a later one has replaced before the upgrade."""
EXPIRY_OFFSET = 1 << 30
"""The offset of a tombstone that a lifecycle rule has left in a replicated bucket is at least this."""
_POSTPONED = 1 << 31
_OWN_OFFSETS = 1 << 32
"""The upper half of an offset belongs to moves (backend/consistency/object_forms.py)."""


def postponed_tombstone(time: Timestamp, earliest: Timestamp) -> Timestamp:
    """Returns a timestamp that is not before `earliest`, and from which deletion_time() recovers `time`."""
    seconds = -((time.ticks - earliest.ticks) // TICKS_PER_SECOND)
    if seconds <= 0:
        return Timestamp(time.ticks)
    return Timestamp(time.ticks + seconds * TICKS_PER_SECOND, _POSTPONED + min(seconds, _POSTPONED - 1))


def deletion_time(tombstone: Timestamp) -> Timestamp:
    """Returns the time of the deletion that a tombstone records."""
    seconds = max(tombstone.offset % _OWN_OFFSETS - _POSTPONED, 0)
    return Timestamp(max(tombstone.ticks - seconds * TICKS_PER_SECOND, 0))


def void_tombstone(stored: Timestamp) -> Timestamp:
    """Returns the tombstone that undoes a write to a deleted container. A write with the same time can follow it."""
    return Timestamp(stored.ticks, (stored.offset // _OWN_OFFSETS | 1) * _OWN_OFFSETS)


def is_void(tombstone: Timestamp) -> bool:
    """Returns whether a tombstone deletes no version: it is a void_tombstone(), or its object has left the policy."""
    return tombstone.offset // _OWN_OFFSETS % 2 == 1


def is_rollback(tombstone: Timestamp) -> bool:
    """Returns whether the tombstone of a version is from the write that had stored it."""
    return 0 < tombstone.offset % _OWN_OFFSETS < JITTER_OFFSETS


def is_replacement(tombstone: Timestamp) -> bool:
    return tombstone.offset % _OWN_OFFSETS == REPLACED_OFFSET


def is_converted(tombstone: Timestamp) -> bool:
    """Returns whether a tombstone only records that the upgrade has converted its version."""
    return tombstone.offset % _OWN_OFFSETS == CONVERTED_OFFSET


def is_expiry(tombstone: Timestamp) -> bool:
    return EXPIRY_OFFSET <= tombstone.offset % _OWN_OFFSETS < _POSTPONED


def is_follow_up(tombstone: Timestamp) -> bool:
    """Returns whether a tombstone is a step of another operation, and not a deletion that was requested."""
    return 0 < tombstone.offset % _OWN_OFFSETS < _POSTPONED


def is_own_deletion(tombstone: Timestamp) -> bool:
    """Returns whether a client or a lifecycle rule has deleted the name itself, so that no version records that."""
    return tombstone.is_set() and not is_void(tombstone) and (is_expiry(tombstone) or not is_follow_up(tombstone))
