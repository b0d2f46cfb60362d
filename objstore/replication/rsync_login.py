"""The use of rsync under the traffic policy (core/traffic.py): with which peers, and with which password.

rsync cannot encrypt, and a module cannot require a password from some hosts only. Once the cluster key is required,
the daemons therefore either require a password that is derived from it, or serve only the exempt hosts
(cluster/trust/rsync_access.py). Where rsync is not used, the replicators send the same data over HTTP.
"""

import os

from objstore.core.traffic import TrafficMode, TrafficPolicy
from objstore.http.transport.traffic import TrafficSource
from objstore.wire.handshake import derived_secret

USER_PREFIX = "objstore-"


def credentials(key: bytes) -> tuple[str, str]:
    """Returns the user and the password for a cluster key. Each key has its own user, so that two can be valid."""
    return USER_PREFIX + derived_secret(key, "rsync user")[:4].hex(), derived_secret(key, "rsync password").hex()


def requires_password(policy: TrafficPolicy) -> bool:
    return policy.mode is TrafficMode.AUTHENTICATED and not policy.exempt


def may_use_rsync(traffic: TrafficSource | None, host: str) -> bool:
    if traffic is None:
        return True
    policy = traffic.recent()
    return not policy.requires_proof(host) or requires_password(policy)


def environment(traffic: TrafficSource | None) -> dict[str, str] | None:
    """Returns the environment of an rsync process, or None to inherit this one's.

    Unlike its arguments, the environment of a process is hidden from other users. A daemon that requires no password
    never asks for it.
    """
    policy = TrafficPolicy() if traffic is None else traffic.recent()
    if not policy.keys or (policy.mode is TrafficMode.OPEN and "RSYNC_PASSWORD" in os.environ):
        return None
    user, password = credentials(policy.keys[0])
    return {**os.environ, "USER": user, "RSYNC_PASSWORD": password}
