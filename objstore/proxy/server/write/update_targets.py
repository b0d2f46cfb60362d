"""Assigns the update targets of a write to the servers of its replicas. Pure.

An object server sends the row of a stored object to container servers, and for an expiring object also to those of the
expiry queue. A container server sends its row to account servers. The proxy distributes these targets over the requests
whose servers are reachable, so that every target gets the row, and enough targets get it even if only a quorum of the
requests succeeds.

A target on the same node as one of the servers is assigned to that server, so that the failure of a node deprives no
other target of its row. A slot without a reachable server gets a target as well. The server that eventually takes that
slot may be the only one to store the object, perhaps long after the client got 503, and a copy without a row would
never be listed.

See doc/formats/servers.md and doc/formats/objects.md.
"""

from collections.abc import Callable, Sequence

from objstore.backend.consistency.quorum import quorum_size
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.wire.update_targets import encode, targets_of
from objstore.ring.model import ReplicaLocation

Headers = list[tuple[str, str]]
Servers = Sequence[ReplicaLocation | None]
"""The replica that is to fill each slot of a write; None if no server is reachable."""
RequestPlan = Callable[[Servers], Sequence[BackendRequest]]
"""Builds the request of every slot, once the servers are known."""


def plan_without_targets(request: BackendRequest) -> RequestPlan:
    """Returns the plan of a write without update targets."""
    return lambda servers: [request] * len(servers)


def slots_with_server(servers: Servers) -> list[int]:
    """Returns the slots that have a server, or all slots if none has, because a server may still be found."""
    found = [slot for slot, node in enumerate(servers) if node is not None]
    return found or list(range(len(servers)))


def assign_targets(nodes: Sequence[ReplicaLocation], servers: Servers) -> list[list[ReplicaLocation]]:
    """Returns the update targets of each slot.

    Every target is assigned once, to a server on its own node or else to the server with the fewest targets. Targets
    are then assigned again, from the first, until enough are reached even if only a quorum of the slots succeeds. Each
    slot without a server also gets one. The source of a moving replica goes wherever its destination does.
    """
    if nodes and (source := nodes[-1]).shares is not None:
        return [
            [*each, source] if nodes[source.shares] in each else each for each in assign_targets(nodes[:-1], servers)
        ]
    slots = slots_with_server(servers)
    count = max(quorum_size(len(nodes)) + len(slots) - quorum_size(len(slots)), len(nodes))
    assigned: list[list[ReplicaLocation]] = [[] for _ in servers]
    remote = []
    for node in nodes:
        local_slot = next((slot for slot in slots if not assigned[slot] and _is_colocated(servers[slot], node)), None)
        if local_slot is None:
            remote.append(node)
        else:
            assigned[local_slot].append(node)
    again = [nodes[position % len(nodes)] for position in range(count - len(nodes))]
    for node in (*remote, *again):
        assigned[min(slots, key=lambda slot: (node in assigned[slot], len(assigned[slot])))].append(node)
    for slot in set(range(len(servers))).difference(slots):
        assigned[slot].append(nodes[slot % len(nodes)])
    return assigned


def assign_targets_backwards(nodes: Sequence[ReplicaLocation], servers: Servers) -> list[list[ReplicaLocation]]:
    """Returns the expiry queue targets of each slot.

    They are assigned from the last server backwards, so that one server does not get both rows of an object. Each slot
    without a server also gets one.
    """
    slots = slots_with_server(servers)
    assigned: list[list[ReplicaLocation]] = [[] for _ in servers]
    for position, node in enumerate(nodes):
        assigned[slots[-1 - position % len(slots)]].append(node)
    for slot in set(range(len(servers))).difference(slots):
        assigned[slot].append(nodes[-1 - slot % len(nodes)])
    return assigned


def for_every_slot(
    assigned: list[list[ReplicaLocation]], nodes: Sequence[ReplicaLocation]
) -> list[list[ReplicaLocation]]:
    """Gives a target to each slot that has none.

    An erasure-coded object has more members than its container has replicas. A write that only one of them completes
    spreads to the others without rows, so each must send one.
    """
    return [targets or [nodes[slot % len(nodes)]] for slot, targets in enumerate(assigned)]


def _is_colocated(server: ReplicaLocation | None, node: ReplicaLocation) -> bool:
    """Returns whether both are on the same node."""
    return server is not None and server.device.machine == node.device.machine


def target_headers(kind: str, partition: int, nodes: Sequence[ReplicaLocation], *, use_replication: bool) -> Headers:
    """Returns the headers that name these update targets. kind is as in core/wire/update_targets.py."""
    return encode(kind, targets_of(nodes, partition, use_replication=use_replication))
