"""Changes of drives as an administrator asks for them: with what has to be known for the plan, and done before it.

A ChangeRequest is what somebody typed or sent; wanted() makes a Wanted of it where the cluster's files are.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from typing import Any

from objstore.admin import journal, node_removal
from objstore.admin.rings import Rings
from objstore.cluster.change_plan import ChangePlan, Usage
from objstore.cluster.changes import (
    AddDrives,
    Change,
    Continue,
    DrainDrive,
    DrainNode,
    NewDrive,
    NodeAddress,
    RemoveDrive,
    RemoveNode,
    ReplaceDrive,
)
from objstore.cluster.local_drives import Look
from objstore.cluster.new_rings import WEIGHT
from objstore.cluster.node_addresses import devices_of, name_of
from objstore.core.errors import DomainError
from objstore.ring.model import Device

ACTIONS = ("add", "drain", "replace", "remove", "drain-node", "remove-node", "continue")
WEIGHT_MAX = 1e12


@dataclass(frozen=True, slots=True)
class Wanted:
    """prepare(): makes the drive ready that is to join; the rings may name it afterwards. None: none joins."""

    change: Change
    usage: Usage
    prepare: Callable[[], None] | None = None


class WrongZone(DomainError):
    """A node's drives share a zone, and the one that was said, or that none was, does not fit."""


@dataclass(frozen=True, slots=True)
class ChangeRequest:
    """action: of ACTIONS. by: replace: the new drive. is_lost: replace, remove, remove-node: what was there is gone.
    may_have_data: add, replace: the new drive. weight, zone: add; None: as the node's other drives."""

    action: str
    node: str = ""
    drive: str = ""
    by: str = ""
    is_lost: bool = False
    may_have_data: bool = False
    weight: float | None = None
    zone: int | None = None

    def to_json(self) -> dict[str, Any]:
        """Any: what JSON has. What is as usual is left out."""
        return {field.name: value for field in fields(self) if (value := getattr(self, field.name)) != field.default}


@dataclass(frozen=True, slots=True)
class PlannedDrive:
    """What a drive, NODE/DRIVE, gets and gives away: partition replicas of all rings together, and their bytes."""

    name: str
    gains: int
    gives: int
    bytes: int


def wanted(rings: Rings, request: ChangeRequest) -> Wanted:
    """Raises UnknownNode, WrongZone, Unseen."""
    if request.action == "continue":
        return Wanted(Continue(), rings.usage())
    node, drive, is_lost = rings.node(request.node), request.drive, request.is_lost
    match request.action:
        case "add":
            zone = _zone(rings, node, request.zone)
            return add(rings, node, drive, zone, request.weight, may_have_data=request.may_have_data)
        case "drain":
            return drain(rings, node, drive)
        case "replace":
            return replace(rings, node, drive, request.by, is_lost=is_lost, may_have_data=request.may_have_data)
        case "remove":
            return remove(rings, node, drive, is_lost=is_lost)
        case "drain-node":
            return drain_node(rings, node)
        case "remove-node":
            return remove_node(rings, node, is_lost=is_lost)
    raise AssertionError(f"{request.action} is none of ACTIONS")


def _zone(rings: Rings, node: NodeAddress, said: int | None) -> tuple[int, int]:
    """(region, zone)."""
    found = zone_of(rings, node)
    if found is None:
        if said is None:
            raise WrongZone(
                f"{node.name} has no drives yet: specify its failure domain with objstore drive add … --zone NUMBER"
            )
        return 1, said
    if said not in (None, found[1]):
        raise WrongZone(f"{node.name} is in zone {found[1]}: all drives of a node share its zone")
    return found


def zone_of(rings: Rings, node: NodeAddress) -> tuple[int, int] | None:
    """(region, zone) of a node's drives, which all share them; None when it has none."""
    return min(((device.region, device.zone) for device in _devices(rings, node)), default=None)


def add(
    rings: Rings,
    node: NodeAddress,
    drive: str,
    zone: tuple[int, int],
    weight: float | None = None,
    *,
    may_have_data: bool = False,
) -> Wanted:
    """zone: zone_of(), or that of the first drive. weight: its share, relative to others; None: as is usual here."""
    look = rings.look(node, new=drive)
    new = NewDrive(drive, weight or _weight(rings, node, look))
    return Wanted(
        AddDrives(node, zone[1], (new,), zone[0]),
        look.usage.and_of(rings.usage()),
        lambda: rings.prepare(node, drive, may_have_data=may_have_data),
    )


def drain(rings: Rings, node: NodeAddress, drive: str) -> Wanted:
    return Wanted(DrainDrive(node, drive), rings.usage())


def replace(
    rings: Rings, node: NodeAddress, drive: str, by: str, *, is_lost: bool = False, may_have_data: bool = False
) -> Wanted:
    """is_lost: the old drive is dead, and nothing on it will ever be read again."""
    return Wanted(
        ReplaceDrive(node, drive, by, is_lost),
        rings.look(node, new=by).usage.and_of(rings.usage()),
        lambda: rings.prepare(node, by, may_have_data=may_have_data),
    )


def remove(rings: Rings, node: NodeAddress, drive: str, *, is_lost: bool = False) -> Wanted:
    """Raises Unseen, unless it is lost."""
    left = None if is_lost else rings.left_on(node, [drive])
    return Wanted(RemoveDrive(node, drive, left, is_lost), rings.usage())


def drain_node(rings: Rings, node: NodeAddress) -> Wanted:
    return Wanted(DrainNode(node), rings.usage())


def remove_node(rings: Rings, node: NodeAddress, *, is_lost: bool = False) -> Wanted:
    """Raises Unseen, unless it is lost."""
    drives = {device.device for device in _devices(rings, node)}
    left = None if is_lost else rings.left_on(node, sorted(drives))
    return Wanted(RemoveNode(node, left, is_lost), rings.usage())


def apply(rings: Rings, wanted: Wanted, version: int, author: str) -> int:
    """Do what was planned for that version of the rings, and note it; prepare() was called. Returns their version now.
    Raises VersionConflict, ChangeRefused; after any other error it may have been done: look."""
    with node_removal.following(rings.directory, wanted.change):
        installed = rings.planner().apply(wanted.change, version, wanted.usage)
        journal.note(rings.directory, author, *words_of(wanted.change))
    return installed.version


def drives_of(plan: ChangePlan, nodes: Mapping[str, NodeAddress]) -> list[PlannedDrive]:
    """Every drive that a plan concerns, by name. nodes: who has which address."""
    gains, gives, sizes = Counter[str](), Counter[str](), Counter[str]()
    for ring in plan.rings:
        for drive in ring.drives:
            name = f"{name_of((drive.ip, drive.port), nodes)}/{drive.device}"
            gains[name] += drive.gains
            gives[name] += drive.gives
            sizes[name] += (drive.gains + drive.gives) * (ring.partition_bytes or 0)
    return [PlannedDrive(name, gains[name], gives[name], sizes[name]) for name in sorted({*gains, *gives})]


def words_of(change: Change) -> list[str]:
    """The command that asks for a change, without `objstore` and DIR."""
    match change:
        case AddDrives(node=node, drives=drives):
            return ["drive", "add", node.name, *(drive.name for drive in drives)]
        case DrainDrive(node=node, drive=drive):
            return ["drive", "drain", node.name, drive]
        case ReplaceDrive(node=node, drive=drive, by=by, is_lost=is_lost):
            return ["drive", "replace", node.name, drive, by, *_lost(is_lost)]
        case RemoveDrive(node=node, drive=drive, is_lost=is_lost):
            return ["drive", "remove", node.name, drive, *_lost(is_lost)]
        case DrainNode(node=node):
            return ["node", "drain", node.name]
        case RemoveNode(node=node, is_lost=is_lost):
            return ["node", "remove", node.name, *_lost(is_lost)]
        case _:
            return ["ring", "continue"]


def _lost(is_lost: bool) -> list[str]:
    return ["--lost"] if is_lost else []


def _devices(rings: Rings, node: NodeAddress) -> list[Device]:
    return [device for name, ring in rings.rings.items() for device in devices_of(ring, name.partition("-")[0], node)]


def _weight(rings: Rings, node: NodeAddress, look: Look) -> float:
    """By size where the cluster weighs so and the drive has a file system of its own; else as the node's others."""
    if look.weight is not None and rings.client is not None and rings.client.members.weights_by_size:
        return float(look.weight)
    weights = [device.weight for device in _devices(rings, node) if device.weight > 0]
    return sum(weights) / len(weights) if weights else WEIGHT
