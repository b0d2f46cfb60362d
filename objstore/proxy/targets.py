"""Which server sends which rows: the update targets that a write gives to each replica's server. Pure.
See doc/formats/servers.md and doc/formats/objects.md.

An object server that stores an object sends its row to container servers (and, for an object that expires, to those of
the expiry queue); a container server sends its own to account servers. The proxy deals the targets over those of its
requests that have a server in sight, so that every target gets the row, and enough of them even when only a quorum of
the requests succeeds. A target on the machine of one of the servers is given to that one: a machine that dies in the
middle then leaves no other target without its row. The request of a slot without a server names a target as well:
whichever takes it in the end may be the only one to store the object, perhaps long after the client got 503, and a copy
without a row would be in no listing for ever.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from objstore.peers.exchange import BackendRequest
from objstore.proxy.quorum import quorum_size
from objstore.ring.model import Node
from objstore.wire.update_targets import encode, targets_of

Headers = list[tuple[str, str]]
Servers = Sequence[Node | None]
"""The node that is to serve each slot of a write; None: nobody is in sight."""
RequestPlan = Callable[[Servers], Sequence[BackendRequest]]
"""The request of every slot, made once it is known who serves them."""


def same_for_all(request: BackendRequest) -> RequestPlan:
    """The plan of a write without update targets."""
    return lambda servers: [request] * len(servers)


def serving(servers: Servers) -> list[int]:
    """The slots that have a server; all of them when none has, because somebody may yet be found."""
    found = [slot for slot, node in enumerate(servers) if node is not None]
    return found or list(range(len(servers)))


def deal(nodes: Sequence[Node], servers: Servers) -> list[list[Node]]:
    """Update targets for each slot: every node once, to a server beside it or else to the one with fewest; then again
    from the first node, as many as are needed when only a quorum of the slots succeeds. One for each slot without a
    server, besides. The source of a moving replica, if it is among the nodes, goes wherever its destination does."""
    if nodes and (source := nodes[-1]).shares is not None:
        return [[*each, source] if nodes[source.shares] in each else each for each in deal(nodes[:-1], servers)]
    slots = serving(servers)
    count = max(quorum_size(len(nodes)) + len(slots) - quorum_size(len(slots)), len(nodes))
    dealt: list[list[Node]] = [[] for _ in servers]
    away = []
    for node in nodes:
        beside = next((slot for slot in slots if not dealt[slot] and _is_beside(servers[slot], node)), None)
        if beside is None:
            away.append(node)
        else:
            dealt[beside].append(node)
    again = [nodes[position % len(nodes)] for position in range(count - len(nodes))]
    for node in (*away, *again):
        dealt[min(slots, key=lambda slot: (node in dealt[slot], len(dealt[slot])))].append(node)
    for slot in set(range(len(servers))).difference(slots):
        dealt[slot].append(nodes[slot % len(nodes)])
    return dealt


def deal_backwards(nodes: Sequence[Node], servers: Servers) -> list[list[Node]]:
    """Expiry queue targets: from the last server backwards, so that one server does not get two rows of one object. One
    for each slot without a server, besides."""
    slots = serving(servers)
    dealt: list[list[Node]] = [[] for _ in servers]
    for position, node in enumerate(nodes):
        dealt[slots[-1 - position % len(slots)]].append(node)
    for slot in set(range(len(servers))).difference(slots):
        dealt[slot].append(nodes[-1 - slot % len(nodes)])
    return dealt


def _is_beside(server: Node | None, node: Node) -> bool:
    """Whether both are of one machine."""
    return server is not None and server.device.machine == node.device.machine


def target_headers(kind: str, partition: int, nodes: Sequence[Node], *, use_replication: bool = False) -> Headers:
    """kind: as of wire/update_targets.py."""
    return encode(kind, targets_of(nodes, partition, use_replication=use_replication))
