"""The change of members' addresses in the files of one stopped node, for `objstore node address`.

No other node is needed, so every node makes the same change on its own. Drives keep their ids and partitions, and no
data moves. Until all nodes have the change, those that disagree about an address do not use it for each other: the
storage servers refuse their requests (core/wire/identity.py), and the agents exchange neither members nor rings.

DIR/etc/addresses.json commits the change, and is removed when all files have it. It names nodes and drives by their
ids, so every step can be repeated even if two nodes swap their addresses. No server or daemon starts while it exists.

    {"nodes": {node id: host}, "servers": {role: host}, "rings": {ring: {device id: {field of the device: host}}}}

See doc/decisions/0013-membership.md.
"""

import io
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from itertools import combinations

from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.formation.opening import stop_using_rsync
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, scan_servers
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.ring_store import RingStore, ring_bytes
from objstore.cluster.setup.ini_defaults import set_entries
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import HOST_MAX, NODES_MAX, ClusterMember, Members
from objstore.cluster.state.node_ids import ADDRESSES_FILE
from objstore.cluster.state.ring_install import InstalledRings
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.cluster.strict_json import BadFields, Fields
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import read as read_ring
from objstore.ring.model import Device, Ring
from objstore.runtime.config.inifile import DEFAULT
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address, format_address

_DEVICES_MAX = 1 << 20
_WILDCARDS = ("0.0.0.0", "::")
DeviceHosts = dict[str, dict[str, str]]
"""The new `ip` and `replication_ip` of one ring's drives, by their ids in decimal."""


@dataclass(frozen=True, slots=True)
class Readdressing:
    """The plan of a change. It is empty if the node has all the addresses already.

    nodes: The new address or host name of each member that moves, by its id.
    servers: The new bind_ip of this node's servers, by role.
    rings: The drives that move, by the name of their ring.
    """

    nodes: dict[str, str]
    servers: dict[str, str]
    rings: dict[str, DeviceHosts]


def plan_readdressing(directory: ClusterDirectory, hosts: Mapping[str, str]) -> Readdressing:
    """Plans a change, and changes nothing. `hosts` has results of normal_host(), by node id.

    Raises ChangeRefused, ConfigError, DomainError or OSError.
    """
    membership, _ = own_membership(directory.etc, Fs())
    before, me = membership.members, membership.me
    assert me is not None, "found by its certificate"
    moving = {node.id: hosts[node.id] for node in before.nodes if hosts.get(node.id, node.ip) != node.ip}
    _check_distinct(_with_hosts(before, moving))
    if membership.is_coordinator:
        RingCoordinator(directory.etc).edit_devices(lambda builders: None, is_trial=True)
    store = RingStore(directory.etc, Fs())
    devices = {name: list(filter(None, store.ring(name).devices)) for name in store.ring_names()}
    rings = {name: found for name in devices if (found := _device_hosts(devices[name], before, moving))}
    in_rings = {(device.ip, device.port) for each in devices.values() for device in each}
    following = [server for server in scan_servers(directory) if me.id in moving and _follows(server, me, in_rings)]
    return Readdressing(moving, {server.role: moving[me.id] for server in following}, rings)


def commit_readdressing(directory: ClusterDirectory, plan: Readdressing, fs: Fs) -> None:
    """Records a change, which finish_readdressing() then carries out. Raises OSError."""
    fs.replace_file(str(directory.etc / ADDRESSES_FILE), json.dumps(asdict(plan), indent=1).encode() + b"\n")


def finish_readdressing(directory: ClusterDirectory, fs: Fs) -> None:
    """Carries out the committed change, if there is one. Raises ChangeRefused, ConfigError, DomainError or OSError."""
    path = directory.etc / ADDRESSES_FILE
    if not presence.exists(path):
        return
    plan = _plan_of(Fields.parse(path.read_bytes(), str(path)))
    membership, _ = own_membership(directory.etc, fs)
    # The version stays, because only the coordinator counts versions, and it may have a later one than this node.
    members = _with_hosts(membership.members, plan.nodes)
    members_file.write(directory.etc, members, fs)
    for server in scan_servers(directory):
        if server.role in plan.servers:
            set_entries(server.ini.path, DEFAULT, {"bind_ip": plan.servers[server.role]}, fs)
    if any(map(members_file.is_host_name, plan.nodes.values())):
        for node in directory.node_names():
            stop_using_rsync(directory, node, fs)
    if membership.is_coordinator:
        RingCoordinator(directory.etc, fs).edit_devices(partial(_edit_builders, plan))
    else:
        InstalledRings(directory.etc, fs).rewrite(partial(_edited_ring, plan))
    fs.unlink(str(path))
    fs.sync_directory(str(directory.etc))


# Planning


def _with_hosts(members: Members, hosts: Mapping[str, str]) -> Members:
    return replace(members, nodes=tuple(replace(node, ip=hosts.get(node.id, node.ip)) for node in members.nodes))


def _check_distinct(members: Members) -> None:
    """Raises ChangeRefused if two nodes would listen on the same address and port."""
    for one, other in combinations(members.nodes, 2):
        if one.ip == other.ip and {one.agent_port, *one.ports.values()} & {other.agent_port, *other.ports.values()}:
            raise ChangeRefused(
                f"{one.name} and {other.name} would both have the address {one.ip}; name every node that has moved in "
                "one command, and give a node that is lost any unused address"
            )


def _device_hosts(devices: Sequence[Device], members: Members, moving: Mapping[str, str]) -> DeviceHosts:
    """Raises ChangeRefused if a node would take the address of drives that belong to no member."""
    hosts = {
        (node.ip, node.ports[kind]): moving[node.id]
        for node in members.nodes
        for kind in STORAGE_KINDS
        if node.id in moving
    }
    moved = [device for device in devices if (device.ip, device.port) in hosts]
    foreign = {(device.ip, device.port) for device in devices} - members.server_addresses()
    if taken := foreign & {(hosts[device.ip, device.port], device.port) for device in moved}:
        raise ChangeRefused(
            f"the rings have drives at {format_address(min(taken))}, which belong to no node of this cluster; choose "
            "another address"
        )
    return {str(device.id): dict.fromkeys(_host_fields(device), hosts[device.ip, device.port]) for device in moved}


def _host_fields(device: Device) -> Iterator[str]:
    yield "ip"
    if device.replication_ip == device.ip:  # A separate replication network keeps its addresses.
        yield "replication_ip"


def _follows(server: ServerFile, me: ClusterMember, in_rings: set[Address]) -> bool:
    """Returns whether a server moves with its node. So does a storage server that was moved away from its drives."""
    is_astray = server.node != PROXY_NODE and server.address[0] not in _WILDCARDS and server.address not in in_rings
    return server.address[0] == me.ip or is_astray


def _plan_of(fields: Fields) -> Readdressing:
    """Raises BadFields."""

    def hosts(own: Fields) -> dict[str, str]:
        try:
            return {name: members_file.normal_host(own.text(name, HOST_MAX)) for name in own.names(NODES_MAX)}
        except ValueError as error:
            raise BadFields(f"{ADDRESSES_FILE}: {error}") from None

    def device_hosts(ring: Fields) -> DeviceHosts:
        return {device_id: hosts(ring.object(device_id)) for device_id in ring.names(_DEVICES_MAX)}

    rings = fields.object("rings")
    by_ring = {name: device_hosts(rings.object(name)) for name in rings.names(NODES_MAX)}
    return Readdressing(hosts(fields.object("nodes")), hosts(fields.object("servers")), by_ring)


# The rings


def _edited(devices: Sequence[Device | None], hosts: DeviceHosts) -> list[Device | None]:
    def edited(device: Device) -> Device:
        own = hosts.get(str(device.id), {})
        return replace(
            device, ip=own.get("ip", device.ip), replication_ip=own.get("replication_ip", device.replication_ip)
        )

    return [device and edited(device) for device in devices]


def _edit_builders(plan: Readdressing, builders: Mapping[str, RingBuilder]) -> None:
    """All drives of a builder change at once, because one of them may take the place of another."""
    for name, builder in builders.items():
        devices = _edited(builder.devices, plan.rings.get(name, {}))
        if devices != builder.devices:
            builder.devices, builder.version = devices, builder.version + 1


def _edited_ring(plan: Readdressing, file_name: str, data: bytes) -> bytes:
    """Returns the ring that the coordinator writes. Its version exceeds that of any builder that this node has kept
    from a term as the coordinator, so a takeover cannot bring the old addresses back."""
    ring = read_ring(io.BytesIO(data))
    devices = _edited(ring.devices, plan.rings.get(file_name.removesuffix(RING_SUFFIX), {}))
    if devices == list(ring.devices):
        return data
    header = ring.header._replace(version=(ring.version or 0) + 1)
    return ring_bytes(Ring(header, ring.rows, devices, ring.moves), file_name)
