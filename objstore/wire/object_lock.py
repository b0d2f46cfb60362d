"""The headers with which object servers back up the removal check for locked versions. Pure.

A proxy of an earlier release does not know locks, and neither does a request that read the container's info before
lock was enabled. An object server therefore refuses, with 403, a DELETE, POST or PUT of an object that has a lock,
unless it comes from replication or has this header:

    X-Backend-Objstore-Removal: checked

A server that does so announces it in its response to OPTIONS:

    X-Objstore-Object-Lock: yes
"""

from collections.abc import Callable, Mapping

from objstore.core.object_lock import LOCK
from objstore.wire.object_change import is_replicated

ENFORCES_LOCKS = "x-objstore-object-lock"
KEEPS_SNAPSHOTS = "x-objstore-snapshots"
"""Shows in the same way that the node's proxy and daemons respect snapshots."""
CHECKED = ("X-Backend-Objstore-Removal", "checked")
UNCHECKED = "The object has a lock, and the sender of this request has not checked it."
_CHECKED_NAME = CHECKED[0].lower()


def is_unchecked(header: Callable[[str], str | None], stored: Mapping[str, str]) -> bool:
    """Returns whether a write with these headers must not change an object with these stored headers."""
    return LOCK in stored and header(_CHECKED_NAME) is None and not is_replicated(header)
