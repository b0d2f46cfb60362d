"""The opening of a single-machine cluster, which makes its directory the first node of a multi-node cluster.

The storage servers leave loopback for an address of the machine, and the directory gets a certificate and a members
file. If the directory has several nodes, the first one takes over the drives of the others through links, because a
machine is one failure domain. The drives keep their ids and partitions, so no data moves.

DIR/etc/opening.json commits an opening, and is removed when all files have changed. Every step can be repeated, so the
next start completes an opening that a crash has interrupted. Running processes are affected only by the last step,
which changes the rings. See doc/decisions/0079-opening-a-cluster.md.
"""

import json
import os
import secrets
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass
from functools import partial
from itertools import count
from pathlib import Path

from objstore.backend.consistency.sync_state import share_records
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.local.identity import drive_paths, places_of
from objstore.cluster.local.peer_allowlist import foreign_hosts
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, recon_directories, scan_server, scan_servers
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused, kind_of
from objstore.cluster.setup import drive_weights
from objstore.cluster.setup.first_node import new_id
from objstore.cluster.setup.ini_defaults import set_entries
from objstore.cluster.state import members
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust import certificate
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import load
from objstore.ring.local import devices_of_server
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.inifile import DEFAULT
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address

FILE_NAME = "opening.json"
MERGED = "merged"
"""The folder in DIR/etc/<node> that keeps the files of a node which has given up its drives."""
_ZONE = 1
_CLUSTER_ID_BYTES = 16
_DRIVES_MAX = 10_000
_PATH_MAX = 4096


@dataclass(frozen=True, slots=True)
class MergedDrive:
    """A drive that the first node takes over.

    node, name, ports: Its place in the rings before the opening.
    path, cache: Its directory, and the recon cache of its node. Those in DIR are relative to DIR.
    """

    node: str
    name: str
    new_name: str
    ports: dict[str, int]
    path: str
    cache: str


@dataclass(frozen=True, slots=True)
class Opening:
    """The plan of an opening.

    node, ports: The node that remains, and the ports of its storage servers.
    ip: The IP address or the host name at which other nodes reach it.
    weight: The total weight of the account ring, with 1 for each gigabyte as on the nodes that join.
    """

    node: str
    ip: str
    agent_port: int
    ports: dict[str, int]
    weight: int
    merged: tuple[MergedDrive, ...]

    @property
    def addresses(self) -> list[Address]:
        """The addresses on which the agent and the storage servers will listen."""
        return [(self.ip, port) for port in (self.agent_port, *self.ports.values())]


def plan_opening(directory: ClusterDirectory, ip: str, agent_port: int, weight: int) -> Opening:
    """Plans the opening of a directory, without changing it or accessing its drives.

    weight: The result of weight_by_size().
    Raises ChangeRefused, ConfigError, DomainError or OSError.
    """
    servers = _storage_servers(directory)
    if foreign := foreign_hosts(directory.etc, [server.address for server in servers]):
        raise ChangeRefused(
            f"the rings have drives on servers that this directory does not run ({', '.join(sorted(foreign))}), and "
            "those would not learn the new address; remove them first"
        )
    if len({server.settings.mount_check for server in servers}) != 1:
        raise ChangeRefused("the storage servers differ in mount_check; give all of them the same value")
    node = servers[0].node
    opening = Opening(node, ip, agent_port, _ports(servers, node), weight, tuple(_merged_drives(directory, servers)))
    if agent_port in opening.ports.values():
        raise ChangeRefused(f"a storage server has the port {agent_port}; choose another with --agent-port")
    coordinator = RingCoordinator(directory.etc)
    manifest = coordinator.following()
    # A ring forgets the moves of a drive that is renamed (ring/moves.py).
    if opening.merged and (manifest.has_more or manifest.is_moving):
        raise ChangeRefused(
            f"data is moving; wait until this shows no step: objstore ring status --cluster {directory.root}"
        )
    coordinator.edit_devices(partial(_readdress, opening), is_trial=True)
    return opening


def weight_by_size(directory: ClusterDirectory) -> int:
    """Returns Opening.weight. A missing drive is estimated from its present weight. Blocks while a drive hangs.

    Raises ChangeRefused, ConfigError, DomainError or OSError.
    """
    ring = load(directory.etc / "account.ring.gz")
    weights = {
        server.devices / device.device: device.weight
        for server in _storage_servers(directory)
        for device in devices_of_server(ring, server.address)
        if device.weight > 0
    }
    present = [path for path in weights if presence.is_usable_dir(path)]
    if not present:
        raise ChangeRefused(f"no drive is available; see: objstore status --cluster {directory.root}")
    per_weight = sum(drive_weights.in_order(present)) / sum(weights[path] for path in present)
    return round(per_weight * sum(weights.values()))


def commit_opening(directory: ClusterDirectory, opening: Opening, fs: Fs) -> None:
    """Records an opening, which finish_opening() then carries out. Raises ChangeRefused, ConfigError or OSError."""
    if not load_cluster(directory.etc).traffic.requires_key:
        raise ChangeRefused("the storage servers must not leave loopback while they admit callers without the key")
    fs.replace_file(str(directory.etc / FILE_NAME), json.dumps(asdict(opening), indent=1).encode() + b"\n")


def finish_opening(directory: ClusterDirectory, fs: Fs) -> None:
    """Carries out the committed opening, if there is one. Raises ChangeRefused, ConfigError, DomainError or OSError."""
    path = directory.etc / FILE_NAME
    if not presence.exists(path):
        return
    opening = _opening_of(Fields.parse(path.read_bytes(), str(path)))
    _configure_servers(directory, opening, fs)
    _link_drives(directory, opening, fs)
    _retire_nodes(directory, opening, fs)
    _write_membership(directory, opening, fs)
    RingCoordinator(directory.etc, fs).edit_devices(partial(_readdress, opening))
    fs.unlink(str(path))
    fs.sync_directory(str(directory.etc))


def stop_using_rsync(directory: ClusterDirectory, node: str, fs: Fs) -> None:
    """Makes a node's replicators use HTTP only, so that no rsync daemon runs either. Raises ConfigError or OSError."""
    for kind in STORAGE_KINDS:
        transport = {"sync_method": "ssync", "rsync_module": None} if kind == "object" else {"rsync_module": ""}
        set_entries(directory.server_conf(node, kind), f"{kind}-replicator", transport, fs)


# Planning


def _storage_servers(directory: ClusterDirectory) -> list[ServerFile]:
    return [server for server in scan_servers(directory) if server.node != PROXY_NODE]


def _ports(servers: list[ServerFile], node: str) -> dict[str, int]:
    return {server.role.removesuffix("-server"): server.address[1] for server in servers if server.node == node}


def _merged_drives(directory: ClusterDirectory, servers: list[ServerFile]) -> Iterator[MergedDrive]:
    """Yields the drives of all nodes but the first, under the free names of the sequence d1, d2, …"""
    paths: dict[str, dict[str, Path]] = {}
    for server in servers:
        own = paths.setdefault(server.node, {})
        own |= {path.name: path for path in drive_paths(server)} if places_of(server).current.own_names else {}
    taken, caches = paths.pop(servers[0].node), recon_directories(directory)
    names = (f"d{number}" for number in count(1))
    free = (name for name in names if name not in taken and not presence.lexists(servers[0].devices / name))
    for node, drives in paths.items():
        for name, path in sorted(drives.items()):
            places = _within(directory, path), _within(directory, caches[node])
            yield MergedDrive(node, name, next(free), _ports(servers, node), *places)


def _within(directory: ClusterDirectory, path: Path) -> str:
    absolute = Path(os.path.abspath(path))
    return str(absolute.relative_to(directory.root) if absolute.is_relative_to(directory.root) else absolute)


def _opening_of(fields: Fields) -> Opening:
    """Raises BadFields."""
    merged = tuple(
        MergedDrive(
            each.text("node"),
            each.text("name"),
            each.text("new_name"),
            members.ports_of(each),
            each.text("path", _PATH_MAX),
            each.text("cache", _PATH_MAX),
        )
        for each in fields.objects("merged", _DRIVES_MAX)
    )
    port, weight = fields.number("agent_port", 1, 65535), fields.number("weight", 1)
    return Opening(fields.text("node"), members.ip_of(fields), port, members.ports_of(fields), weight, merged)


# The steps


def _configure_servers(directory: ClusterDirectory, opening: Opening, fs: Fs) -> None:
    """The replicators stop using rsync, whose daemon is on loopback and does not follow links."""
    for kind in STORAGE_KINDS:
        set_entries(directory.server_conf(opening.node, kind), DEFAULT, {"bind_ip": opening.ip, "admit": "rings"}, fs)
    stop_using_rsync(directory, opening.node, fs)


def _link_drives(directory: ClusterDirectory, opening: Opening, fs: Fs) -> None:
    """The drives stay in place, because the servers of their former nodes may still be finishing requests."""
    server = scan_server(directory.server_conf(opening.node, "object"), "object-server", opening.node)
    devices, cache = Path(os.path.realpath(server.devices)), recon_directories(directory)[opening.node]
    policies = load_cluster(directory.etc).policies
    datadirs = ["accounts", "containers", *(policy.directory("objects") for policy in policies)]
    for drive in opening.merged:
        # A relative link keeps working when DIR is moved.
        target = drive.path if os.path.isabs(drive.path) else os.path.relpath(directory.root / drive.path, devices)
        fs.make_directories(str(devices))
        fs.replace_symlink(target, str(devices / drive.new_name))
        fs.sync_directory(str(devices))
        share_records(fs, (directory.root / drive.cache, drive.name), (cache, drive.new_name), datadirs)


def _retire_nodes(directory: ClusterDirectory, opening: Opening, fs: Fs) -> None:
    """The folders stay in place, because the paths of running servers lead through them."""
    for node in set(directory.node_names()) - {opening.node}:
        folder = directory.etc / node
        fs.make_directories(str(folder / MERGED))
        for file in list(presence.matching(folder, "*-server.conf*")):
            fs.rename_durable(str(file), str(folder / MERGED / file.name))
        fs.sync_directory(str(folder))


def _write_membership(directory: ClusterDirectory, opening: Opening, fs: Fs) -> None:
    if presence.exists(directory.members_file):
        return
    identity = certificate.new()
    fs.replace_file(str(directory.etc / certificate.KEY_FILE), identity.key, 0o600)
    fs.replace_file(str(directory.etc / certificate.CERTIFICATE_FILE), identity.certificate)
    place = opening.node, f"z{_ZONE}", _ZONE, opening.ip, opening.agent_port
    me = ClusterMember(new_id(), *place, identity.fingerprint, opening.ports)
    # The members file requires this port, although the nodes that join replicate without rsync.
    rsync_port = min(max(opening.ports.values()) + 1, 65535)
    cluster = secrets.token_hex(_CLUSTER_ID_BYTES)
    first = Members(cluster, 1, 1, me.id, rsync_port, (me,), weights_by_size=True, began_on_one_machine=True)
    members.write(directory.etc, first, fs)


def _readdress(opening: Opening, builders: Mapping[str, RingBuilder]) -> None:
    """Gives all drives the node's address and zone. All weights change by one factor, so the shares stay the same."""
    factor = opening.weight / sum(device.weight for device in builders["account"].live_devices())
    for ring, builder in builders.items():
        kind = kind_of(ring)
        port, names = opening.ports[kind], {(each.ports[kind], each.name): each.new_name for each in opening.merged}
        for device in list(builder.live_devices()):
            builder.change_device(
                device.id,
                region=1,
                zone=_ZONE,
                ip=opening.ip,
                port=port,
                replication_ip=opening.ip,
                replication_port=port,
                device=names.get((device.port, device.device), device.device),
                weight=device.weight * factor,
            )
