"""The members file, DIR/etc/cluster.json, which lists a cluster's nodes and names the ring coordinator ("holder").

Every node has the same file. Only the coordinator changes it, and its agent distributes it
(cluster/agent/distribution.py). A node finds its own entry by its certificate. Drives are recorded only in the rings.
An address is the exception, which each node changes for itself while it is stopped (cluster/formation/readdressing.py).

    {"cluster": 32 hex, "term": 1, "version": 4, "holder": node id, "rsync_port": 6203, "weights_by_size": true,
     "key_generation": 0, "removed": [node id], "removed_s": 0, "departed": [{"node": as below, "obstacle": text}],
     "nodes": [
        {"id": 16 hex, "name": "n1", "zone": "z1", "zone_number": 1, "ip": "10.0.0.1", "agent_port": 6199,
         "fingerprint": SHA-256 of the certificate, "ports": {"object": 6200, "container": 6201, "account": 6202}}]}

Members files are ordered by (term, version). Each term has one coordinator. A takeover increments the term, so that a
former coordinator learns that it was replaced when it returns. Two files of the same term with different coordinators
indicate a split brain and are refused. So is a file that lacks a removal, whatever its term.
"""

import ipaddress
import json
import re
from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from objstore.cluster.directory import MEMBERS_FILE, STORAGE_KINDS
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address, format_address

NODES_MAX = 1000
HOST_MAX = 253
BYTES_MAX = 1 << 20
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,31}\Z")
_HOST_NAME = re.compile(r"(?=.{1,253}\Z)(?:(?!-)[a-z0-9_-]{1,63}\.)*(?![0-9]+\Z|0x|-)[a-z0-9_-]{1,63}\Z")
"""A name in lower case. Its last label is not a number, which the resolver would read as part of an address."""
_OBSTACLE_MAX = 1000
_ZONE_NUMBER_MAX = (1 << 31) - 1

MembersVersion = tuple[int, int]
"""The (term, version) of a members file. A newer file compares greater."""


class MembersError(DomainError):
    """A members file cannot be used, or a change to it is invalid. The message is one line for the user."""


@dataclass(frozen=True, slots=True)
class ClusterMember:
    """A node of the cluster.

    zone: The zone name that the operator gave.
    zone_number: The number of that zone in the rings.
    ip: The node's IP address or host name.
    ports: The ports of the node's storage servers, by kind.
    """

    id: str
    name: str
    zone: str
    zone_number: int
    ip: str
    agent_port: int
    fingerprint: str
    ports: dict[str, int]

    @property
    def server_addresses(self) -> frozenset[Address]:
        """The addresses of its storage servers, as they appear in the rings."""
        return frozenset((self.ip, self.ports[kind]) for kind in STORAGE_KINDS)


@dataclass(frozen=True, slots=True)
class DepartedNode:
    """A removed node whose drives are still in the rings. `obstacle` says why, and what would let them leave."""

    node: ClusterMember
    obstacle: str


@dataclass(frozen=True, slots=True)
class Members:
    """The content of a members file.

    rsync_port: The port on which every node's rsync daemon listens, at the node's own address.
    weights_by_size: If true, new drives get a weight of 1 per gigabyte. In older clusters all drives weigh the same.
    began_on_one_machine: If true, the cluster was opened (cluster/formation/opening.py). Its nodes replicate without
    rsync, and a new node receives its data only in automatic steps (cluster/rebalance/spreading.py).
    key_generation: The first generation of the cluster key that no removed node has, or 0 if none has been removed.
    removed_s: When a node was last removed, in seconds since 1970, or 0.
    removed: The ids of all removed nodes. A machine that joins again gets a new id.
    departed: Those of them whose drives could not leave the rings yet (cluster/rebalance/member_changes.py).
    """

    cluster: str
    term: int
    version: int
    holder: str
    rsync_port: int
    nodes: tuple[ClusterMember, ...]
    weights_by_size: bool = False
    began_on_one_machine: bool = False
    key_generation: int = 0
    removed_s: int = 0
    removed: tuple[str, ...] = ()
    departed: tuple[DepartedNode, ...] = ()

    @property
    def term_and_version(self) -> MembersVersion:
        return self.term, self.version

    @property
    def holding(self) -> ClusterMember:
        """The ring coordinator."""
        found = self.by_id(self.holder)
        assert found is not None, "parse() and the changes below keep the holder among the nodes"
        return found

    @property
    def has_host_names(self) -> bool:
        return any(is_host_name(node.ip) for node in self.nodes)

    def by_id(self, node_id: str) -> ClusterMember | None:
        return next((node for node in self.nodes if node.id == node_id), None)

    def by_fingerprint(self, fingerprint: str) -> ClusterMember | None:
        return next((node for node in self.nodes if node.fingerprint == fingerprint), None)

    def named(self, name: str) -> ClusterMember:
        """Returns the node with this name or address. Raises MembersError."""
        for node in self.nodes:
            if name in (node.name, node.ip):
                return node
        raise MembersError(f"no node {name!r}; the nodes are: {', '.join(node.name for node in self.nodes)}")

    def addresses(self) -> frozenset[str]:
        return frozenset(node.ip for node in self.nodes)

    def server_addresses(self) -> frozenset[Address]:
        """Returns the addresses of all members' storage servers, as they appear in the rings."""
        return frozenset(address for node in self.nodes for address in node.server_addresses)

    def missed_removals(self, theirs: Members) -> list[str]:
        """Returns the ids of the nodes whose removal only the other members file records."""
        return sorted(set(theirs.removed) - set(self.removed))

    def require_same_addresses(self, theirs: Members, whose: str) -> None:
        """Raises MembersError if another node's members file has a node at a different address. `whose` names it.

        The rings of that node must not be mixed with ours. A node would not find its drives in them, or another's.
        """
        hosts = {node.id: node.ip for node in theirs.nodes}
        for node in self.nodes:
            if hosts.get(node.id, node.ip) != node.ip:
                raise MembersError(
                    f"{whose} has the address {hosts[node.id]} for {node.name}, instead of {node.ip}; stop the node "
                    f"that has the outdated one, and run there: objstore node address --cluster DIR {node.name}=ADDRESS"
                )

    # Changes. Each returns a copy with the next version.

    def with_node(self, node: ClusterMember) -> Members:
        """Adds a node, or replaces the entry that has its id. Raises MembersError.

        At the address of a departed node, it takes over that node's drives in the rings.
        """
        if node.id in self.removed:
            raise MembersError("this node has been removed from the cluster; delete its directory, and join again")
        others = [each for each in self.nodes if each.id != node.id]
        for other in others:
            if other.name == node.name:
                raise MembersError(f"a node named {node.name} already exists")
            if (other.ip, other.agent_port) == (node.ip, node.agent_port):
                raise MembersError(
                    f"{format_address((node.ip, node.agent_port))} is the address of node {other.name}; "
                    "join with another --ip or --agent-port and --node-port, and if that node is permanently lost, "
                    f"remove it afterwards: objstore node remove --cluster DIR {other.name} --lost"
                )
            if other.ip == node.ip and set(other.ports.values()) & set(node.ports.values()):
                raise MembersError(f"node {other.name} has the same address and storage ports ({node.ip})")
        departed = tuple(each for each in self.departed if (each.node.ip, each.node.ports) != (node.ip, node.ports))
        if taken := [each.node.name for each in departed if each.node.server_addresses & node.server_addresses]:
            raise MembersError(
                f"the removed node {taken[0]} has some of these ports; use the same --node-port, or another --ip"
            )
        if len(others) >= NODES_MAX:
            raise MembersError(f"a cluster has at most {NODES_MAX} nodes")
        position = next((i for i, each in enumerate(self.nodes) if each.id == node.id), len(others))
        nodes = (*others[:position], node, *others[position:])
        return replace(self, version=self.version + 1, nodes=nodes, departed=departed)

    def without_node(self, node_id: str, key_generation: int = 1, now_s: float = 0.0) -> Members:
        """Removes a node, which has no key of this generation. Raises MembersError if it is the coordinator."""
        if node_id == self.holder:
            raise MembersError(
                f"{self.holding.name} is the ring coordinator; first run this on another node: "
                "objstore node holder --cluster DIR"
            )
        nodes = tuple(node for node in self.nodes if node.id != node_id)
        later = replace(self, version=self.version + 1, nodes=nodes, key_generation=key_generation)
        return replace(later, removed=(*self.removed, node_id), removed_s=int(now_s))

    def with_obstacle(self, node: ClusterMember, obstacle: str) -> Members:
        """Records why a removed node's drives stay in the rings. "" means that they have left."""
        departed = [each for each in self.departed if each.node.id != node.id]
        if obstacle:
            departed.append(DepartedNode(node, "".join(filter(str.isprintable, obstacle))[:_OBSTACLE_MAX]))
        return replace(self, version=self.version + 1, departed=tuple(departed))

    def with_coordinator(self, node_id: str) -> Members:
        """Makes a node the coordinator of the next term. Raises MembersError."""
        if self.by_id(node_id) is None:
            raise MembersError(f"no node with id {node_id}")
        return replace(self, term=self.term + 1, version=self.version + 1, holder=node_id)

    # Encoding

    def to_json(self) -> bytes:
        return json.dumps(asdict(self), indent=1).encode() + b"\n"


def free_name(members: Members) -> str:
    """Returns the name that follows the highest one in use in the sequence n1, n2, …"""
    nodes = (*members.nodes, *(each.node for each in members.departed))
    numbers = [int(node.name[1:]) for node in nodes if re.fullmatch(r"n[0-9]{1,9}", node.name)]
    return f"n{max(numbers, default=0) + 1}"


def free_zone(members: Members) -> str:
    """Returns the first zone in the sequence z1, z2, … that has no node."""
    taken = {node.zone for node in members.nodes}
    return next(zone for number in range(1, len(taken) + 2) if (zone := f"z{number}") not in taken)


def zone_number(zone: str, nodes: Iterable[ClusterMember]) -> int:
    """Returns the number of a zone. A new zone named like z7 gets 7 if that is free, and otherwise the lowest free
    number."""
    known = {node.zone: node.zone_number for node in nodes}
    if zone in known:
        return known[zone]
    taken = set(known.values())
    matched = re.fullmatch(r"z([1-9][0-9]{0,8})", zone)
    if matched is not None and int(matched[1]) not in taken:
        return int(matched[1])
    return next(number for number in range(1, len(taken) + 2) if number not in taken)


def checked_zone(zone: str) -> str:
    """Raises MembersError."""
    if not _NAME.match(zone):
        raise MembersError(f"zone {zone!r}: expected 1 to 32 letters, digits and any of ._-, as in z1")
    return zone


def checked_name(name: str) -> str:
    """Returns a valid node name unchanged. Raises MembersError."""
    if not _NAME.match(name):
        raise MembersError(f"name {name!r}: expected 1 to 32 letters, digits and any of ._-, as in n1")
    return name


def parse(data: bytes, what: str = "members") -> Members:
    """Parses the output of to_json(). Raises MembersError if the data is too long, malformed or inconsistent."""
    if len(data) > BYTES_MAX:
        raise MembersError(f"{what}: expected at most {BYTES_MAX} bytes, got {len(data)}")
    try:
        return _members(Fields.parse(data, what))
    except BadFields as error:
        raise MembersError(str(error)) from None


def read(etc: Path) -> Members | None:
    """Reads a directory's members file, or returns None if it has none and so runs no agent. Raises MembersError."""
    path = etc / MEMBERS_FILE
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise MembersError(f"{path}: cannot be read ({error.strerror})") from None
    return parse(data, str(path))


def write(etc: Path, members: Members, fs: Fs) -> None:
    """Writes the members file atomically and durably."""
    fs.replace_file(str(etc / MEMBERS_FILE), members.to_json())


def member_of(fields: Fields) -> ClusterMember:
    """Parses one node. Raises BadFields."""
    name, zone = fields.text("name"), fields.text("zone")
    for key, value in (("name", name), ("zone", zone)):
        if not _NAME.match(value):
            raise BadFields(f"node: {key}: expected 1 to 32 letters, digits and any of ._-")
    return ClusterMember(
        id=fields.hexadecimal("id", 8),
        name=name,
        zone=zone,
        zone_number=fields.number("zone_number", 0, _ZONE_NUMBER_MAX),
        ip=ip_of(fields),
        agent_port=fields.number("agent_port", 1, 65535),
        fingerprint=fields.hexadecimal("fingerprint", 32),
        ports=ports_of(fields),
    )


def ip_of(fields: Fields) -> str:
    """Parses an IP address or a host name. Raises BadFields."""
    try:
        return normal_host(fields.text("ip", HOST_MAX))
    except ValueError as error:
        raise BadFields(f"ip: {error}") from None


def normal_host(text: str) -> str:
    """Validates a node's address or host name, which goes into rings, ini files and allowlists. Raises ValueError."""
    if is_host_name(text):
        return text
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        raise ValueError("expected an IPv4 or IPv6 address, or a host name in lower case") from None
    if address.is_unspecified or address.is_multicast:
        raise ValueError("expected a unicast address")
    return str(address)


def is_host_name(text: str) -> bool:
    return _HOST_NAME.match(text) is not None


def ports_of(fields: Fields) -> dict[str, int]:
    """Parses one distinct port for each kind of storage server. Raises BadFields."""
    ports = fields.object("ports")
    found = {kind: ports.number(kind, 1, 65535) for kind in STORAGE_KINDS}
    if len(set(found.values())) != len(found):
        raise BadFields("ports: expected a different port for each server")
    return found


def _removed_of(fields: Fields) -> tuple[str, ...]:
    ids = fields.plain().get("removed", [])
    if not isinstance(ids, list):
        raise BadFields("removed: expected a list of ids")
    return tuple(Fields({"id": each}, "removed").hexadecimal("id", 8) for each in ids)


def _members(fields: Fields) -> Members:
    members = Members(
        cluster=fields.hexadecimal("cluster", 16),
        term=fields.number("term", 1),
        version=fields.number("version", 1),
        holder=fields.hexadecimal("holder", 8),
        rsync_port=fields.number("rsync_port", 1, 65535),
        nodes=tuple(member_of(each) for each in fields.objects("nodes", NODES_MAX)),
        weights_by_size="weights_by_size" in fields and fields.truth("weights_by_size"),
        began_on_one_machine="began_on_one_machine" in fields and fields.truth("began_on_one_machine"),
        key_generation=fields.number("key_generation") if "key_generation" in fields else 0,
        removed_s=fields.number("removed_s") if "removed_s" in fields else 0,
        removed=_removed_of(fields),
        departed=tuple(
            DepartedNode(member_of(each.object("node")), each.text("obstacle", _OBSTACLE_MAX))
            for each in (fields.objects("departed", NODES_MAX) if "departed" in fields else ())
        ),
    )
    for what, values in (
        ("id", [node.id for node in members.nodes]),
        ("name", [node.name for node in members.nodes]),
        ("fingerprint", [node.fingerprint for node in members.nodes]),
        ("address", [(node.ip, node.agent_port) for node in members.nodes]),
    ):
        if len(set(values)) != len(values):
            raise BadFields(f"nodes: two have the same {what}")
    if members.by_id(members.holder) is None:
        raise BadFields("holder: expected the id of one of the nodes")
    return members
