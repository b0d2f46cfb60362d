"""The headers with which object servers back up the removal check for locked versions. Pure.

A request that read the container's info before lock was enabled does not know locks. An object server therefore
refuses, with 403, a DELETE, POST or PUT of an object that has a lock, unless it comes from replication or has this
header:

    X-Backend-Objstore-Removal: checked
"""

from collections.abc import Callable, Mapping

from objstore.core.object_lock import LOCK
from objstore.core.wire.object_change import is_replicated

CHECKED = ("X-Backend-Objstore-Removal", "checked")
UNCHECKED = "The object has a lock, and the sender of this request has not checked it."
_CHECKED_NAME = CHECKED[0].lower()


def is_unchecked(header: Callable[[str], str | None], stored: Mapping[str, str]) -> bool:
    """Returns whether a write with these headers must not change an object with these stored headers."""
    return LOCK in stored and header(_CHECKED_NAME) is None and not is_replicated(header)
