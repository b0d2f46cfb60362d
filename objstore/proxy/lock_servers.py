"""What object lock and restores need to know about the object servers: their time, and what their release supports."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from objstore.core.object_lock import LockRefused
from objstore.http.status import is_success
from objstore.peers.clocks import agreed_time
from objstore.peers.exchange import BackendRequest, wait_for_completed
from objstore.proxy.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.wire.object_lock import ENFORCES_LOCKS, KEEPS_SHARED_BODIES

_TIMEOUT_S = 5.0
_OPTIONS = BackendRequest("OPTIONS", "/0", [("Host", "localhost")])


def replica_time(services: Services, place: RingLocation, use_replication: bool) -> float:
    """Returns the time that a majority of an object's replicas has reached. Raises ClocksUnavailable."""
    primaries = place.primaries
    return agreed_time(primaries, _options(services, primaries, use_replication))


def check_support(services: Services, policy_index: int | None) -> None:
    """Raises LockRefused unless the cluster can keep locks in this storage policy. None is the default policy.

    Servers that do not respond are ignored, so that a node that is down does not prevent new buckets.
    """
    index = services.cluster.policies.default.index if policy_index is None else policy_index
    place = services.object_place(index, "account", "container", "object")
    if not (services.settings.is_strong and place.settings.is_strong):
        why = "Object lock needs strong consistency. Set consistency = strong for the cluster and the storage policy."
        raise LockRefused("NotImplemented", why)
    servers = _servers(place)
    outdated = [headers for headers in _options(services, servers, False).values() if ENFORCES_LOCKS not in headers]
    if outdated:
        why = f"{len(outdated)} of {len(servers)} object servers run a release without object lock. Upgrade them first."
        raise LockRefused("NotImplemented", why)


def keeps_shared_bodies(services: Services, policy_index: int, *, asks_servers: bool) -> bool:
    """Implements InfoService. An object server stands for its node, whose proxy and daemons delete versions."""
    place = services.object_place(policy_index, "account", "container", "object")
    if not (services.settings.is_strong and place.settings.is_strong):
        return False
    responses = _options(services, _servers(place), False).values() if asks_servers else ()
    return all(KEEPS_SHARED_BODIES in headers for headers in responses)


def _servers(place: RingLocation) -> list[ReplicaLocation]:
    nodes = [ReplicaLocation(device) for device in place.ring.devices if device is not None]
    return list({node.address: node for node in nodes}.values())


def _options(
    services: Services, nodes: Sequence[ReplicaLocation], use_replication: bool
) -> dict[int, Mapping[str, str]]:
    """Sends OPTIONS to the nodes, and returns the headers of the successful responses by drive ID."""
    pending = [services.caller.start(node, _OPTIONS, use_replication=use_replication) for node in nodes]
    deadline_s = green.monotonic() + _TIMEOUT_S
    found: dict[int, Mapping[str, str]] = {}
    while pending and (completed := wait_for_completed(pending, deadline_s)):
        for exchange in completed:
            pending.remove(exchange)
            if exchange.head is not None and is_success(exchange.head.status):
                found[exchange.node.id] = exchange.head.headers
            exchange.discard()
        if len(found) > len(pending):
            deadline_s = min(deadline_s, green.monotonic() + services.settings.post_quorum_timeout)
    for exchange in pending:
        exchange.discard()
    return found
