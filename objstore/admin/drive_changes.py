"""Drive changes that an administrator requests, with the data needed to plan them and the preparation they require.

A ChangeRequest holds the administrator's input. resolve_change() converts it to a ResolvedChange on a node that has the
cluster's files.
"""

import shlex
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields
from functools import partial
from typing import Any

from objstore.admin import journal, node_removal
from objstore.admin.rings import DriveUnreachable, RingAdmin
from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.rebalance.changes import (
    AddDrives,
    Change,
    Continue,
    DrainDrive,
    DrainNode,
    NewDrive,
    NodeAddress,
    RaisePower,
    RaiseReplicas,
    RemoveDrive,
    RemoveNode,
    ReplaceDrive,
)
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.local_drives import DriveInspection
from objstore.cluster.rebalance.node_addresses import devices_of, name_of
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage
from objstore.cluster.setup.drives import DriveError
from objstore.cluster.setup.new_rings import WEIGHT
from objstore.core.errors import DomainError
from objstore.ring.groups import group_of
from objstore.ring.model import Device
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.net.listen import format_address

ACTIONS = ("add", "drain", "replace", "remove", "drain-node", "remove-node", "replicas", "power", "continue")
WEIGHT_MAX = 1e12


@dataclass(frozen=True, slots=True)
class ResolvedChange:
    """A change that is ready to be planned.

    prepare: Prepares the new drive, after which the rings may include it. It is None if no drive is added.
    new: The inspection of the new drive, or None.
    """

    change: Change
    usage: DriveUsage
    prepare: Callable[[], None] | None = None
    new: DriveInspection | None = None

    @property
    def words(self) -> list[str]:
        """The words of the equivalent command, without `objstore` and DIR."""
        return command_words(self.change, self.new.linked_path if self.new else "")

    @property
    def notes(self) -> list[str]:
        """What a plan says about the new drive's place."""
        if self.new is None or not self.new.linked_path:
            return []
        shared = ", on the file system of another drive, so one disk's failure loses both" * (self.new.weight is None)
        return [f"{self.new.name} keeps its data in {self.new.linked_path}{shared}"]


class WrongZone(DomainError):
    """The zone is missing or differs from the zone that all drives of the node share."""


@dataclass(frozen=True, slots=True)
class ChangeRequest:
    """A change as the administrator specified it.

    action: One of ACTIONS.
    drive: A drive's name, or its full path on the node.
    by: For replace, the new drive, in the same form.
    is_lost: For replace, remove and remove-node, the old data is permanently lost.
    may_have_data: For add and replace, the new drive may already contain data.
    weight, zone: For add. None means the same as the node's other drives.
    replicas, policy: For replicas, the fields of RaiseReplicas. For add, `policy` is the field of AddDrives.
    power, policy: For power, the fields of RaisePower.
    second_copy: For add, the field of AddDrives.
    reduce_tolerance: For drain and drain-node, the field of DrainDrive.
    """

    action: str
    node: str = ""
    drive: str = ""
    by: str = ""
    is_lost: bool = False
    may_have_data: bool = False
    weight: float | None = None
    zone: int | None = None
    replicas: int = 0
    policy: str = ""
    power: int = 0
    second_copy: bool = False
    reduce_tolerance: bool = False

    def to_json(self) -> dict[str, Any]:
        """Returns the fields as JSON values, omitting those that have their default."""
        return {field.name: value for field in fields(self) if (value := getattr(self, field.name)) != field.default}


@dataclass(frozen=True, slots=True)
class PlannedDrive:
    """The partition replicas that a drive (NODE/DRIVE) gains and loses across all rings, and their size in bytes."""

    name: str
    gains: int
    gives: int
    bytes: int


def resolve_change(rings: RingAdmin, request: ChangeRequest) -> ResolvedChange:
    """Resolves a request against the cluster's rings. Raises UnknownNode, WrongZone, DriveError or DriveUnreachable."""
    if request.action == "continue":
        return ResolvedChange(Continue(), rings.usage())
    if request.action == "replicas":
        return raise_replicas(rings, request.replicas, request.policy)
    if request.action == "power":
        return raise_power(rings, request.power, request.policy)
    if request.action == "add":
        return resolve_additions(rings, [request])[0]
    node, is_lost = rings.node(request.node), request.is_lost
    drive = rings.drive_name(node, request.drive)
    match request.action:
        case "drain":
            return drain(rings, node, drive, reduce_tolerance=request.reduce_tolerance)
        case "replace":
            return replace(rings, node, drive, request.by, is_lost=is_lost, may_have_data=request.may_have_data)
        case "remove":
            return remove(rings, node, drive, is_lost=is_lost)
        case "drain-node":
            return drain_node(rings, node, reduce_tolerance=request.reduce_tolerance)
        case "remove-node":
            return remove_node(rings, node, is_lost=is_lost)
    raise AssertionError(f"{request.action} is none of ACTIONS")


def resolve_additions(rings: RingAdmin, requests: Sequence[ChangeRequest]) -> list[ResolvedChange]:
    """Resolves the additions of drives that join the rings together. Raises as resolve_change() does."""
    found: list[tuple[ChangeRequest, NodeAddress, tuple[int, int], DriveInspection]] = []
    for request in requests:
        node = rings.node(request.node)
        zone, earlier = _zone(rings, node, request.zone), [look for _, each, _, look in found if each == node]
        look = _inspect_new(rings, node, request.drive, reserved=[each.name for each in earlier])
        if all((each.linked_path or each.name) != (look.linked_path or look.name) for each in earlier):
            found.append((request, node, zone, look))
    # Weights by size cannot be compared with the default weight.
    is_by_size = all(look.weight is not None for *_, look in found if look.linked_path)
    usage, changes = rings.usage(), []
    for request, node, (region, zone_number), look in found:
        weight = request.weight or _weight(rings, node, look, request.policy, is_by_size=is_by_size)
        change = AddDrives(
            node, zone_number, (NewDrive(look.name, weight),), region, request.policy, request.second_copy
        )
        prepare = partial(rings.prepare, node, look.name, may_have_data=request.may_have_data, path=look.linked_path)
        changes.append(ResolvedChange(change, look.usage.merged_with(usage), prepare, look))
    return changes


def _inspect_new(
    rings: RingAdmin, node: NodeAddress, drive: str, held: Sequence[str] = (), reserved: Sequence[str] = ()
) -> DriveInspection:
    if not drive:
        raise DriveError("expected the name or the path of the new drive")
    return rings.inspect_drives(node, held, drive, reserved)


def _zone(rings: RingAdmin, node: NodeAddress, requested: int | None) -> tuple[int, int]:
    """Returns (region, zone) for a new drive. Raises WrongZone."""
    found = zone_of(rings, node)
    if found is None:
        if requested is None:
            raise WrongZone(
                f"{node.name} has no drives yet: specify its failure domain with objstore drive add … --zone NUMBER"
            )
        return 1, requested
    if requested not in (None, found[1]):
        raise WrongZone(f"{node.name} is in zone {found[1]}: all drives of a node share its zone")
    return found


def zone_of(rings: RingAdmin, node: NodeAddress) -> tuple[int, int] | None:
    """Returns the (region, zone) that a node's drives share, or None if the node has no drives."""
    return min(((device.region, device.zone) for device in _devices(rings, node)), default=None)


def drain(rings: RingAdmin, node: NodeAddress, drive: str, *, reduce_tolerance: bool = False) -> ResolvedChange:
    return ResolvedChange(DrainDrive(node, drive, reduce_tolerance), _drain_usage(rings))


def replace(
    rings: RingAdmin, node: NodeAddress, drive: str, by: str, *, is_lost: bool = False, may_have_data: bool = False
) -> ResolvedChange:
    """Returns the change that replaces a drive.

    is_lost means that the old drive has failed and will never be read again. A drive that its node cannot read counts
    as lost too, because a move would wait for it forever.
    """
    look = _inspect_new(rings, node, by, () if is_lost else [drive])
    return ResolvedChange(
        ReplaceDrive(node, drive, look.name, is_lost or look.left is None),
        look.usage.merged_with(rings.usage()),
        partial(rings.prepare, node, look.name, may_have_data=may_have_data, path=look.linked_path),
        look,
    )


def remove(rings: RingAdmin, node: NodeAddress, drive: str, *, is_lost: bool = False) -> ResolvedChange:
    """Returns the change that removes a drive. Raises DriveUnreachable, unless is_lost is set."""
    left = None if is_lost else rings.left_on(node, [drive])
    return ResolvedChange(RemoveDrive(node, drive, left, is_lost), rings.usage())


def drain_node(rings: RingAdmin, node: NodeAddress, *, reduce_tolerance: bool) -> ResolvedChange:
    return ResolvedChange(DrainNode(node, reduce_tolerance), _drain_usage(rings))


def _drain_usage(rings: RingAdmin) -> DriveUsage:
    """Returns the usage of this machine. If a drain can leave fewer nodes than a ring has replicas, the others take
    much more data each, so the usage includes all nodes that respond."""
    usage = rings.usage()
    if any(len(rings.nodes) <= ring.replica_count for ring in rings.rings.values()):
        for node in (node for node in rings.nodes.values() if rings.server(node) is None):
            with suppress(DomainError, OSError):
                usage = usage.merged_with(rings.inspect_drives(node).usage)
    return usage


def remove_node(rings: RingAdmin, node: NodeAddress, *, is_lost: bool) -> ResolvedChange:
    """Returns the change that removes a node. Raises DriveUnreachable, unless is_lost is set.

    Raises ChangeRefused for a lost ring coordinator, which could not plan its own removal.
    """
    client = rings.client
    if is_lost and client is not None and not client.is_coordinator and node.name == client.members.holding.name:
        raise ChangeRefused(
            f"{node.name} is the ring coordinator; if it is gone for good, first make this node the coordinator, and "
            f"then repeat the command: objstore node holder --cluster {shlex.quote(str(rings.directory.root))} --lost"
        )
    drives = {device.device for device in _devices(rings, node)}
    left = None if is_lost else rings.left_on(node, sorted(drives))
    return ResolvedChange(RemoveNode(node, left, is_lost), rings.usage())


def raise_replicas(rings: RingAdmin, count: int, policy: str) -> ResolvedChange:
    """Returns the change that raises the replica count, with the free space of all nodes. Raises DriveUnreachable."""
    usage = rings.usage()
    if any(ring.replica_count < count for ring in rings.rings.values()):
        for node in (node for node in rings.nodes.values() if rings.server(node) is None):
            try:
                usage = usage.merged_with(rings.inspect_drives(node).usage)
            except (DomainError, OSError) as error:
                raise DriveUnreachable(
                    f"{error}; cannot measure the free space of {node.name}; new replicas need all nodes, so start it "
                    "first"
                ) from None
    return ResolvedChange(RaiseReplicas(count, policy), usage)


def raise_power(rings: RingAdmin, power: int, policy: str) -> ResolvedChange:
    """Returns the change that raises the partition power. Raises ChangeRefused if a server reports no progress."""
    known = {(node.ip, node.port(kind)) for node in rings.nodes.values() for kind in STORAGE_KINDS}
    servers = {(each.ip, each.port) for ring in rings.rings.values() for each in ring.devices if each is not None}
    if foreign := sorted(servers - known):
        raise ChangeRefused(
            f"{format_address(foreign[0])} is in the rings but belongs to no node of the cluster, so its progress is "
            "unknown; raise the power by hand, beginning with: objstore-ring-builder object.builder "
            "prepare_increase_partition_power"
        )
    return ResolvedChange(RaisePower(power, policy), DriveUsage())


def apply(rings: RingAdmin, wanted: ResolvedChange, version: int, author: str) -> int:
    """Applies a change that was planned for this ring version, records it in the journal, and returns the new version.

    The caller must have called prepare(). Raises VersionConflict or ChangeRefused. After any other error the change may
    have been applied, so the caller must check the rings.
    """
    with node_removal.updating_node_processes(rings.directory, wanted.change):
        installed = rings.planner().apply(wanted.change, version, wanted.usage)
        journal.note(rings.directory, author, *wanted.words)
    return installed.version


def drives_of(plan: ChangePlan, nodes: Mapping[str, NodeAddress]) -> list[PlannedDrive]:
    """Returns the drives that a plan affects, sorted by name. `nodes` maps node names to addresses."""
    gains, gives, sizes = Counter[str](), Counter[str](), Counter[str]()
    for ring in plan.rings:
        for drive in ring.drives:
            name = f"{name_of((drive.ip, drive.port), nodes)}/{drive.device}"
            gains[name] += drive.gains
            gives[name] += drive.gives
            sizes[name] += (drive.gains + drive.gives) * (ring.partition_bytes or 0)
    return [PlannedDrive(name, gains[name], gives[name], sizes[name]) for name in sorted({*gains, *gives})]


def command_words(change: Change, path: str) -> list[str]:
    """Returns the words of the equivalent command. `path` stands for the new drive, unless it is ""."""
    match change:
        case AddDrives(node=node, drives=drives, policy=policy):
            options = [*_policy(policy), *_flag("--second-copy", change.second_copy)]
            return ["drive", "add", node.name, *(path or drive.name for drive in drives), *options]
        case DrainDrive(node=node, drive=drive):
            return ["drive", "drain", node.name, drive, *_flag("--reduce-tolerance", change.reduce_tolerance)]
        case ReplaceDrive(node=node, drive=drive, by=by, is_lost=is_lost):
            return ["drive", "replace", node.name, drive, path or by, *_flag("--lost", is_lost)]
        case RemoveDrive(node=node, drive=drive, is_lost=is_lost):
            return ["drive", "remove", node.name, drive, *_flag("--lost", is_lost)]
        case DrainNode(node=node):
            return ["node", "drain", node.name, *_flag("--reduce-tolerance", change.reduce_tolerance)]
        case RemoveNode(node=node, is_lost=is_lost):
            return ["node", "remove", node.name, *_flag("--lost", is_lost)]
        case RaiseReplicas(count=count, policy=policy):
            return ["ring", "replicas", str(count), *_policy(policy)]
        case RaisePower(power=power, policy=policy):
            return ["ring", "power", str(power), *_policy(policy)]
        case _:
            return ["ring", "continue"]


def _flag(name: str, is_set: bool) -> list[str]:
    return [name] if is_set else []


def _policy(name: str) -> list[str]:
    return ["--policy", name] if name else []


def _devices(rings: RingAdmin, node: NodeAddress) -> list[Device]:
    return [device for name, ring in rings.rings.items() for device in devices_of(ring, name.partition("-")[0], node)]


def _weight(rings: RingAdmin, node: NodeAddress, look: DriveInspection, policy: str, *, is_by_size: bool) -> float:
    """Returns the default weight of a new drive.

    The weight follows the drive's size if the cluster weights by size and the drive has its own file system. Otherwise
    it is the average of the node's other drives in the same group, or of the whole group if the node has none.
    """
    weighs_by_size = look.linked_path or (rings.client is not None and rings.client.members.weights_by_size)
    if look.weight is not None and is_by_size and weighs_by_size:
        return float(look.weight)
    named = load_cluster(rings.directory.etc).policies.by_name(policy) if policy else None
    ring = None if named is None else rings.rings.get(named.ring_name)
    group = "" if ring is None else group_of(ring.devices)
    peers = [device for device in _devices(rings, node) if group_of([device]) == group]
    if ring is not None and not peers:
        peers = [device for device in ring.devices if device is not None]
    weights = [device.weight for device in peers if device.weight > 0]
    return sum(weights) / len(weights) if weights else WEIGHT
