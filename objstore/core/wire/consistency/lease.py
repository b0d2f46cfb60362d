"""Leases, which bound how long a proxy may use cached account and container info.

Every request needs this info (ACLs, storage policy), so proxies cache it briefly. A HEAD or TIMES request with

    X-Backend-Objstore-Holder: <ID of the proxy's node>

takes a lease. The server records that this lessee may use the response for LEASE_S, or for ABSENT_S if it is a 404. A
response that shows a closed container (core/wire/container_change.py) is valid only for the request that received it.
If other lessees may still use the old info, the response to a PUT, POST or DELETE with the same header has

    X-Objstore-Leased: <seconds>

and the proxy acknowledges the change only after that time. The majority that granted a lease and the majority that
stored the change share a server, so no lease is missed.

A proxy with `consistency = available` keeps info for LONG_LEASE_S, and its HEAD of a container has

    X-Backend-Objstore-Long-Holder: <ID of the proxy's node>

Only the change that gives a bucket native versions waits for the whole of such a lease (proxy/server/majorities.py). A
server that has just started assumes that it has granted one if that change has

    X-Backend-Objstore-Awaits-Long-Leases: yes
"""

from collections.abc import Mapping
from math import ceil

LESSEE, LEASED = "x-backend-objstore-holder", "x-objstore-leased"
LONG_LESSEE, AWAITS_LONG_LEASES = "x-backend-objstore-long-holder", "x-backend-objstore-awaits-long-leases"
LEASE_S, ABSENT_S, LONG_LEASE_S = 1.0, 0.1, 5.0


def lessee_of(text: str | None) -> int | None:
    """Returns the lessee's ID, or None for a request without a lease."""
    return int(text) if text and text.isascii() and text.isdigit() and len(text) < 16 else None


def leased(seconds: float) -> dict[str, str]:
    """Returns the response header that reports the remaining time of the leases, rounded up."""
    return {LEASED: f"{ceil(seconds * 1000) / 1000:.3f}"} if seconds > 0 else {}


def seconds_leased(headers: Mapping[str, str]) -> float:
    """Returns how long other lessees may still use the old info, which is at most LONG_LEASE_S."""
    try:
        return min(max(0.0, float(headers.get(LEASED, "0"))), LONG_LEASE_S)
    except ValueError:
        return 0.0
