"""The use of rsync under the traffic policy (core/traffic.py): whether, and with which password.

rsync cannot encrypt, so it is not used while the traffic is encrypted. The replicators then send the same data over
HTTP. While it is authenticated, the daemons require a password that is derived from the cluster key
(cluster/trust/rsync_access.py).
"""

import os

from objstore.core.traffic import TrafficMode, TrafficPolicy
from objstore.core.wire.handshake import derived_secret
from objstore.http.transport.traffic import TrafficSource

USER_PREFIX = "objstore-"


def credentials(key: bytes) -> tuple[str, str]:
    """Returns the user and the password for a cluster key. Each key has its own user, so that two can be valid."""
    return USER_PREFIX + derived_secret(key, "rsync user")[:4].hex(), derived_secret(key, "rsync password").hex()


def requires_password(policy: TrafficPolicy) -> bool:
    return policy.mode is TrafficMode.AUTHENTICATED


def may_use_rsync(traffic: TrafficSource | None) -> bool:
    return traffic is None or not traffic.recent().encrypts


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
