"""The mapping between node names and addresses in the rings.

A node's name is that of its directory, DIR/etc/<node>. Its addresses are those on which its ini files make its servers
listen.
"""

from collections.abc import Iterable, Mapping

from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.cluster.rebalance.changes import NodeAddress
from objstore.cluster.state.members import ClusterMember
from objstore.ring.model import Device, Ring
from objstore.runtime.net.listen import format_address


def of_servers(servers: Iterable[ServerFile]) -> dict[str, NodeAddress]:
    """Returns the addresses of the nodes that have all three storage servers, by node name."""
    found: dict[str, dict[str, tuple[str, int]]] = {}
    for server in servers:
        if server.node != PROXY_NODE:
            found.setdefault(server.node, {})[server.role.removesuffix("-server")] = server.address
    return {
        name: NodeAddress(name, kinds["object"][0], kinds["object"][1], kinds["container"][1], kinds["account"][1])
        for name, kinds in found.items()
        if len(kinds) == 3
    }


def address_of(node: ClusterMember) -> NodeAddress:
    """Returns the address by which changes refer to a member."""
    return NodeAddress(node.name, node.ip, *(node.ports[kind] for kind in STORAGE_KINDS))


def devices_of(ring: Ring, kind: str, node: NodeAddress) -> list[Device]:
    """Returns a node's devices in a ring of this kind."""
    address = node.ip, node.port(kind)
    return [device for device in ring.devices if device is not None and (device.ip, device.port) == address]


def name_of(address: tuple[str, int], nodes: Mapping[str, NodeAddress]) -> str:
    """Returns the name of the node that has a server at an address, or the address itself if the node is unknown."""
    ip, port = address
    for name, node in nodes.items():
        if node.ip == ip and port in (node.object_port, node.container_port, node.account_port):
            return name
    return format_address(address)
