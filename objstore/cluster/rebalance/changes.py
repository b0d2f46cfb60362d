"""The changes that can be made to a cluster's drives, and their JSON encoding. This module does no I/O.

A command creates a Change, and the ring coordinator (cluster/rebalance/coordinator.py) plans and applies it. Changes
cross the network, so from_json() validates every field. A removal carries its own evidence: the number of partitions
that the drive's node found on it.

    {"change": "drain-drive", "node": {"name": "n2", "ip": "10.0.0.2", "ports": {"object": 6200, "container": 6201,
     "account": 6202}}, "drive": "d1"}
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from objstore.cluster.directory import STORAGE_KINDS

DRIVES_MAX = 1000
"""Maximum number of drives in one change. It exceeds what a node has, and bounds the memory that a peer can use."""
REPLICAS_MAX = 100
"""Maximum replica count of a change, as for a new cluster."""
POWER_MAX = 24
"""Maximum partition power of a change, as for a new cluster."""
_TEXT_MAX = 255
_NUMBER_MAX = (1 << 31) - 1
_PORT_MAX = 65535


class InvalidChange(ValueError):
    """The JSON value is not a valid change. The message names the field, its value and what was expected."""


@dataclass(frozen=True, slots=True)
class NodeAddress:
    """The addresses of a node's servers, which identify the node in the rings. `name` is used only in messages."""

    name: str
    ip: str
    object_port: int
    container_port: int
    account_port: int

    def port(self, kind: str) -> int:
        """Returns the port of the server of this kind, which is one of STORAGE_KINDS."""
        return {"object": self.object_port, "container": self.container_port, "account": self.account_port}[kind]


@dataclass(frozen=True, slots=True)
class NewDrive:
    """A drive to add.

    name: The name of its directory under the node's `devices`.
    weight: Its share of the partitions, relative to other drives.
    """

    name: str
    weight: float


@dataclass(frozen=True, slots=True)
class AddDrives:
    """The addition of drives. The node may be new.

    zone: The failure domain of all the node's drives.
    policy: A policy whose group the drives join (drive_groups.py), or "" for the common drives.
    second_copy: Rings with one replica gain a second one, instead of spreading the only one over more drives.
    """

    node: NodeAddress
    zone: int
    drives: tuple[NewDrive, ...]
    region: int = 1
    policy: str = ""
    second_copy: bool = False


@dataclass(frozen=True, slots=True)
class DrainDrive:
    """The move of a drive's partitions to other drives, one replica of each at a time. The drive keeps serving its
    data.

    reduce_tolerance: The operator accepts that the rings tolerate fewer failed nodes afterwards (ring_rules.py).
    """

    node: NodeAddress
    drive: str
    reduce_tolerance: bool = False


@dataclass(frozen=True, slots=True)
class ReplaceDrive:
    """The transfer of all partitions of `drive` to the drive `by` on the same node.

    `drive` leaves the rings in the same step, unless it still works and the cluster has an erasure-coded policy.
    `is_lost` has the same meaning as in RemoveDrive.
    """

    node: NodeAddress
    drive: str
    by: str
    is_lost: bool = False


@dataclass(frozen=True, slots=True)
class RemoveDrive:
    """The removal of a drive from the rings.

    left: The number of partitions just counted on the drive, or None if the drive could not be inspected.
    is_lost: True if the drive is dead and its data will never be read again.
    """

    node: NodeAddress
    drive: str
    left: int | None = None
    is_lost: bool = False


@dataclass(frozen=True, slots=True)
class DrainNode:
    """The equivalent of DrainDrive for every drive of a node."""

    node: NodeAddress
    reduce_tolerance: bool = False


@dataclass(frozen=True, slots=True)
class RemoveNode:
    """The equivalent of RemoveDrive for every drive of a node. `left` is the total over all its drives."""

    node: NodeAddress
    left: int | None = None
    is_lost: bool = False


@dataclass(frozen=True, slots=True)
class Continue:
    """The next step of earlier changes that could not move everything at once."""


@dataclass(frozen=True, slots=True)
class RaiseReplicas:
    """The growth of the database rings and of replicated policies to `count` replicas.

    policy: The name of the only policy that grows, or "" for all replicated policies.
    """

    count: int
    policy: str = ""


@dataclass(frozen=True, slots=True)
class RaisePower:
    """The growth of the database rings and of object rings to 2^`power` partitions.

    policy: The name of the only policy that grows, or "" for all policies.
    """

    power: int
    policy: str = ""


DriveChange = AddDrives | DrainDrive | ReplaceDrive | RemoveDrive | DrainNode | RemoveNode | Continue
Change = DriveChange | RaiseReplicas | RaisePower
_NAMES: dict[type[Change], str] = {
    AddDrives: "add-drives",
    DrainDrive: "drain-drive",
    ReplaceDrive: "replace-drive",
    RemoveDrive: "remove-drive",
    DrainNode: "drain-node",
    RemoveNode: "remove-node",
    Continue: "continue",
    RaiseReplicas: "raise-replicas",
    RaisePower: "raise-power",
}
_CLASSES = {name: kind for kind, name in _NAMES.items()}


def to_json(change: Change) -> dict[str, Any]:
    """Returns a change as JSON values, such that from_json(to_json(change)) == change."""
    fields = {name: getattr(change, name) for name in change.__dataclass_fields__}
    if "node" in fields:
        fields["node"] = address_to_json(fields["node"])
    if "drives" in fields:
        fields["drives"] = [{"name": drive.name, "weight": drive.weight} for drive in fields["drives"]]
    return {"change": _NAMES[type(change)], **fields}


def from_json(value: object) -> Change:
    """Parses the output of to_json(). Raises InvalidChange for any other value."""
    fields = _Object(value, "a change")
    name = fields.text("change")
    if name not in _CLASSES:
        raise InvalidChange(f"change is {name!r}: expected one of {', '.join(sorted(_CLASSES))}")
    kind = _CLASSES[name]
    fields.only({"change", *kind.__dataclass_fields__})
    if kind is Continue:
        return Continue()
    if kind in (RaiseReplicas, RaisePower):
        policy = "" if fields.get("policy") == "" else fields.text("policy")
        if kind is RaisePower:
            return RaisePower(fields.integer("power", 1, POWER_MAX), policy)
        return RaiseReplicas(fields.integer("count", 1, REPLICAS_MAX), policy)
    node = address_from_json(fields.get("node"))
    if kind is AddDrives:
        drives = tuple(_new_drive(each) for each in fields.list_of("drives", DRIVES_MAX))
        zone, region = (fields.integer(name, 0, _NUMBER_MAX) for name in ("zone", "region"))
        policy = "" if fields.get("policy") in (None, "") else fields.text("policy")
        return AddDrives(node, zone, drives, region, policy, fields.option("second_copy"))
    if kind is DrainDrive:
        return DrainDrive(node, fields.text("drive"), fields.option("reduce_tolerance"))
    if kind is ReplaceDrive:
        return ReplaceDrive(node, fields.text("drive"), fields.text("by"), fields.boolean("is_lost"))
    if kind is DrainNode:
        return DrainNode(node, fields.option("reduce_tolerance"))
    left = None if fields.get("left") is None else fields.integer("left", 0, _NUMBER_MAX)
    if kind is RemoveDrive:
        return RemoveDrive(node, fields.text("drive"), left, fields.boolean("is_lost"))
    return RemoveNode(node, left, fields.boolean("is_lost"))


def address_to_json(node: NodeAddress) -> dict[str, Any]:
    return {"name": node.name, "ip": node.ip, "ports": {kind: node.port(kind) for kind in STORAGE_KINDS}}


def address_from_json(value: object) -> NodeAddress:
    """Raises InvalidChange."""
    fields = _Object(value, "node")
    fields.only({"name", "ip", "ports"})
    ports = _Object(fields.get("ports"), "node ports")
    ports.only(set(STORAGE_KINDS))
    return NodeAddress(
        fields.text("name"),
        fields.text("ip"),
        ports.integer("object", 1, _PORT_MAX),
        ports.integer("container", 1, _PORT_MAX),
        ports.integer("account", 1, _PORT_MAX),
    )


def _new_drive(value: object) -> NewDrive:
    fields = _Object(value, "a drive")
    fields.only({"name", "weight"})
    weight = fields.get("weight")
    if type(weight) not in (int, float) or not 0 < weight < 1e12:
        raise InvalidChange(f"weight is {_shown(weight)}: expected a number above 0")
    return NewDrive(fields.text("name"), float(weight))


class _Object:
    """Typed access to a JSON object from a peer."""

    def __init__(self, value: object, what: str) -> None:
        if not isinstance(value, Mapping):
            raise InvalidChange(f"{what} is {_shown(value)}: expected an object")
        self._value = value
        self._what = what

    def only(self, names: set[str]) -> None:
        unknown = sorted(str(name) for name in self._value if name not in names)
        if unknown:
            raise InvalidChange(f"{self._what} has {_shown(unknown[0])}: expected only {', '.join(sorted(names))}")

    def get(self, name: str) -> Any:
        """Returns the unvalidated value, or None if it is absent."""
        return self._value.get(name)

    def text(self, name: str) -> str:
        value = self._value.get(name)
        if not isinstance(value, str) or not 0 < len(value) <= _TEXT_MAX or not value.isprintable():
            raise InvalidChange(f"{name} is {_shown(value)}: expected a string of 1 to {_TEXT_MAX} characters")
        return value

    def integer(self, name: str, least: int, most: int) -> int:
        value = self._value.get(name)
        if type(value) is not int or not least <= value <= most:
            raise InvalidChange(f"{name} is {_shown(value)}: expected {least} to {most}")
        return value

    def boolean(self, name: str) -> bool:
        value = self._value.get(name)
        if type(value) is not bool:
            raise InvalidChange(f"{name} is {_shown(value)}: expected true or false")
        return value

    def option(self, name: str) -> bool:
        """Returns a boolean that is false if it is absent."""
        return name in self._value and self.boolean(name)

    def list_of(self, name: str, most: int) -> list[Any]:
        value = self._value.get(name)
        if not isinstance(value, list) or not 0 < len(value) <= most:
            raise InvalidChange(f"{name} is {_shown(value)}: expected a list of 1 to {most} items")
        return value


def _shown(value: object) -> str:
    return repr(value)[:60]
