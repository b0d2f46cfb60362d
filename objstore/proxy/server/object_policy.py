"""Determines the storage policy of an object request."""

from objstore.core.info import ContainerInfo
from objstore.http.wsgi.environ import Environ

_POLICY_FLAG = "HTTP_X_BACKEND_STORAGE_POLICY_INDEX"


def names_policy(environ: Environ) -> bool:
    """Returns whether an internal client has set the policy of a request."""
    return bool(environ.get(_POLICY_FLAG))


def object_policy(environ: Environ, info: ContainerInfo) -> int | None:
    """Returns the policy index that an internal client has set, or else the container's; None without a container."""
    named = environ.get(_POLICY_FLAG)
    if named and named.isascii() and named.isdigit():
        return int(named)
    return info.policy_index if info.exists else None
