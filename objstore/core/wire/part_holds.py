"""The rows with which proxies keep the parts of a multipart object from the expirer while they send it to a client.

A hold is a row without an object, in one container of a system account:

    .part_holds / readers / <random name>     with the key of the upload as its ETag

A proxy writes the row once a download has lasted FIRST_S, rewrites it every RENEWAL_S, and removes it at the end. It
reuses its names, so the number of removed rows stays small. The expirer waits GRACE_S before it deletes a part, which
protects the downloads that have no hold yet. See doc/formats/objects.md.
"""

import hashlib

from objstore.core.timestamp import Timestamp
from objstore.core.uploads import bucket_of, is_swift_upload_container
from objstore.core.wire.container_update import ContainerUpdate, OriginatingRequest

ACCOUNT, CONTAINER = ".part_holds", "readers"
FIRST_S = 2.0
GRACE_S = 15.0
RENEWAL_S = 15.0
LIFE_S = 90.0
"""A hold that has not been renewed for this long was left by a proxy that has stopped."""
_POLICY = 0
_USES_RESERVE = OriginatingRequest(uses_reserve=True)
"""A full store still queues deletions, so it must accept holds too."""


def upload_key(account: str, container: str, obj: str) -> str | None:
    """Returns the key that all parts of an upload share, given one of them, or None for any other object."""
    if bucket_of(container) is None and not is_swift_upload_container(container):
        return None
    end = max(obj.rfind("/"), obj.rfind("\0")) + 1
    prefix = f"{account}/{container}/{obj[:end]}"
    return hashlib.sha256(prefix.encode("utf-8", "surrogateescape")).hexdigest()[:32]


def hold(name: str, key: str, at: Timestamp) -> ContainerUpdate:
    return ContainerUpdate("PUT", ACCOUNT, CONTAINER, name, _POLICY, at, 0, "text/plain", key, cause=_USES_RESERVE)


def release(name: str, at: Timestamp) -> ContainerUpdate:
    return ContainerUpdate("DELETE", ACCOUNT, CONTAINER, name, _POLICY, at)
