"""What object lock needs from the object servers: their time, and strong consistency."""

from collections.abc import Mapping, Sequence

from objstore.backend.peers.clocks import agreed_time
from objstore.backend.peers.exchange import BackendRequest, wait_for_completed
from objstore.core.object_lock import LockRefused
from objstore.http.status import is_success
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

_TIMEOUT_S = 5.0
_OPTIONS = BackendRequest("OPTIONS", "/0", [("Host", "localhost")])


def replica_time(services: Services, place: RingLocation, use_replication: bool) -> float:
    """Returns the time that a majority of an object's replicas has reached. Raises ClocksUnavailable."""
    primaries = place.primaries
    return agreed_time(primaries, _options(services, primaries, use_replication))


def check_support(services: Services, policy_index: int | None, *, for_snapshots: bool = False) -> None:
    """Raises LockRefused unless a storage policy can keep locks, or snapshots. None is the default policy."""
    feature = "Snapshot support" if for_snapshots else "Object lock"
    index = services.cluster.policies.default.index if policy_index is None else policy_index
    if index not in services.strong_policies:
        why = f"{feature} needs strong consistency. Set consistency = strong for the cluster and the storage policy."
        raise LockRefused("NotImplemented", why)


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
