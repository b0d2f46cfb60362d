"""Interprets what a read of a key's null entry has found. The module does no I/O.

After the upgrade, the name may have the tombstone of a link, which is not the deletion of a null version.
"""

from objstore.core.replicas import deletion_time, is_own_deletion
from objstore.core.timestamp import ZERO, Timestamp
from objstore.proxy.adapter.store import NameState, written_time


def null_time_of(found: NameState) -> Timestamp | None:
    """Returns the original time of the null version, or None if there is none."""
    return written_time(found.headers) if found.is_there else None


def null_deletion_of(found: NameState) -> Timestamp:
    """Returns the time up to which null versions have been deleted, or ZERO."""
    return deletion_time(found.changed) if not found.is_there and is_own_deletion(found.changed) else ZERO
