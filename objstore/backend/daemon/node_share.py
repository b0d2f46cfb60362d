"""Division of work that belongs to no drive among the nodes, without communication between them.

Every node reads the same list of nodes from the ring, and orders it for each work item by a hash of the item and the
node (rendezvous hashing). The first node handles the item at once, as does any node that cannot reach any of its
predecessors. If the first node is reachable but does not handle the item, the second node takes over after TAKEOVER_S,
and the third after twice that time. Handling an item twice is harmless. A node that joins or leaves does not change the
relative order of the others.
"""

import hashlib
from collections.abc import Callable, Collection, Iterable
from functools import partial

from objstore.http.client.errors import PeerError
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.ring.model import Ring
from objstore.runtime.net.interfaces import local_addresses

TAKEOVER_S = 300.0
REACHABILITY_CACHE_S = 10.0
"""The time for which a node's reachability is cached."""
CONNECT_TIMEOUT_S = 1.0

Address = tuple[str, int]


def predecessors(key: str, me: str, members: Collection[str]) -> list[str]:
    """Returns the members that precede `me` for a work item, in order.

    A node that is not a member has no predecessors. It was started outside the cluster on purpose, and does all the
    work.
    """
    if me not in members:
        return []
    order = rendezvous_order(key, members)
    return order[: order.index(me)]


def rendezvous_order(key: str, members: Iterable[str]) -> list[str]:
    return sorted(set(members), key=lambda member: _weight(key, member), reverse=True)


def belongs_to_process(container: str, entry: str, process: int, processes: int) -> bool:
    """Returns whether an entry belongs to daemon number `process`, counted from 0, out of `processes`.

    This is Swift's scheme, for operators who number their daemons. If `processes` is 0, the work is not split. See
    doc/formats/objects.md.
    """
    if not processes:
        return True
    digest = hashlib.md5(f"{container}/{entry}".encode("utf-8", "surrogateescape"), usedforsecurity=False).hexdigest()
    return int(digest, 16) % processes == process


def members_of(ring: Ring) -> list[str]:
    """Returns the replication addresses of a ring's servers."""
    return sorted({member(device.replication_ip, device.replication_port) for device in ring.devices if device})


def member(ip: str, port: int) -> str:
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


def own_member(members: Iterable[str], addresses: Collection[str], port: int) -> str:
    """Returns the member that is this node, or "" if that cannot be determined.

    That is the member with one of the node's addresses and its port, or else the only member at the node's addresses.
    """
    here = [each for each in sorted(members) if each.rpartition(":")[0].strip("[]") in addresses]
    mine = [each for each in here if each.endswith(f":{port}")]
    return mine[0] if mine else here[0] if len(here) == 1 else ""


class NodeShares:
    """The position of the server at `address` among the ring's current nodes, for each work item.

    rank() returns the number of nodes that precede this one, or 0 if none of them is reachable.

    can_reach: Called as can_reach(ip, port). The default is can_connect().
    """

    def __init__(
        self,
        ring: Callable[[], Ring],
        address: Address,
        monotonic: Callable[[], float],
        can_reach: Callable[[str, int], bool] | None = None,
    ) -> None:
        ip, port = address
        self._ring = ring
        # Nodes that share a host may use the same port, each on its own address.
        self._addresses = local_addresses(ip), local_addresses()
        self._port = port
        self._monotonic = monotonic
        self._can_reach = can_reach or partial(can_connect, pool=ConnectionPool(current_identity()))
        self._seen: dict[str, tuple[float, bool]] = {}

    def rank(self, key: str) -> int:
        members = members_of(self._ring())
        own, others = self._addresses
        me = own_member(members, own, self._port) or own_member(members, others, self._port)
        before = predecessors(key, me, members)
        return len(before) if any(map(self._is_reachable, before)) else 0

    def _is_reachable(self, name: str) -> bool:
        now = self._monotonic()
        at, is_reachable = self._seen.get(name, (float("-inf"), False))
        if now - at > REACHABILITY_CACHE_S:
            ip, _, port = name.rpartition(":")
            is_reachable = self._can_reach(ip.strip("[]"), int(port))
            self._seen[name] = now, is_reachable
        return is_reachable


def can_connect(ip: str, port: int, pool: ConnectionPool) -> bool:
    """Returns whether a server listens at the address. A server of another cluster does not count."""
    try:
        pool.connect_new(ip, port, CONNECT_TIMEOUT_S).close()
    except PeerError:
        return False
    return True


def _weight(key: str, name: str) -> bytes:
    return hashlib.md5(f"{key}\0{name}".encode("utf-8", "surrogateescape"), usedforsecurity=False).digest()
