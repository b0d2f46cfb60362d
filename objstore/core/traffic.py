"""The rules for connections to storage servers: which must prove the cluster key, and which are encrypted.

Two nodes work together if their modes are equal or one of them is OPTIONAL, and also if both require the key. A cluster
therefore changes its mode without downtime by passing through OPTIONAL. See doc/decisions/0031-cluster-traffic.md.
"""

import ipaddress
from dataclasses import dataclass, field
from enum import StrEnum

HostNetwork = ipaddress.IPv4Network | ipaddress.IPv6Network


class TrafficMode(StrEnum):
    OPEN = "open"
    """Callers prove nothing, and servers admit them by address."""
    OPTIONAL = "optional"
    """Callers prove the key to the servers that support it. Servers admit a caller by its proof or by its address."""
    AUTHENTICATED = "authenticated"
    """Both sides of a connection must prove the key."""
    ENCRYPTED = "encrypted"
    """Both sides must prove the key, and the connection uses TLS."""

    @property
    def requires_key(self) -> bool:
        return self in (TrafficMode.AUTHENTICATED, TrafficMode.ENCRYPTED)


@dataclass(frozen=True, slots=True)
class TrafficPolicy:
    """The rules of one node at one moment.

    keys: The cluster keys that the node accepts, newest first. There are two during a rotation.
    """

    mode: TrafficMode = TrafficMode.OPEN
    keys: tuple[bytes, ...] = field(default=(), repr=False)

    @property
    def encrypts(self) -> bool:
        return self.mode is TrafficMode.ENCRYPTED
