"""The effect of a change on the devices of one ring, before any partition moves, and the rules that refuse a change.

This module does no I/O.
"""

import math
from collections.abc import Iterable, Mapping

from objstore.cluster.rebalance.changes import (
    AddDrives,
    Continue,
    DrainDrive,
    DrainNode,
    DriveChange,
    NodeAddress,
    RemoveDrive,
    RemoveNode,
    ReplaceDrive,
)
from objstore.cluster.rebalance.drive_groups import drives_in_use, receiving_rings
from objstore.core.policy import Policies
from objstore.ring.builder.new_device import NewDevice, normal_host
from objstore.ring.builder.state import RingBuilder
from objstore.ring.groups import group_of, meta_of
from objstore.ring.heirs import as_heir, as_heirs
from objstore.ring.model import Device, Move


class ChangeRefused(Exception):
    """A change must not be applied. Each reason is a message that says what to do instead."""

    def __init__(self, *reasons: str) -> None:
        super().__init__("; ".join(reasons))
        self.reasons = reasons


def kind_of(ring: str) -> str:
    """Returns the kind of server that a ring refers to: account, container or object."""
    return ring.partition("-")[0]


def is_affected(ring: str, builder: RingBuilder, change: DriveChange) -> bool:
    """Returns whether a change affects this ring. A drive need not be in every ring."""
    return isinstance(change, AddDrives | Continue) or bool(affected_devices(ring, builder, change))


def affected_rings(change: DriveChange, builders: Mapping[str, RingBuilder], policies: Policies) -> list[str]:
    """Returns the names of the rings that a change affects. Raises ChangeRefused."""
    if not builders or not isinstance(change, AddDrives):
        return [name for name, builder in builders.items() if is_affected(name, builder, change)]
    rings = {name: builder.devices for name, builder in builders.items()}
    try:
        names = receiving_rings(change, rings, policies)
    except ValueError as error:
        raise ChangeRefused(str(error)) from None
    if used := drives_in_use(change, {name: rings[name] for name in rings if name not in names}):
        raise ChangeRefused(f"{used[0]} is already in the ring of another policy; see: objstore policy list")
    return names


def unknown_target_message(change: DriveChange, builders: Mapping[str, RingBuilder]) -> str:
    """Returns the refusal for a change that affects no ring. `builders` is keyed by ring name."""
    if isinstance(change, AddDrives | Continue):
        return "there are no ring builders here, because this node is not the ring coordinator"
    node = change.node
    names = {device.device for ring, builder in builders.items() for device in devices_of(ring, builder, node)}
    if not names:
        return f"{node.name} ({node.ip}) has no drive in the rings; see objstore ring status"
    assert not isinstance(change, DrainNode | RemoveNode)
    return f"{node.name}/{change.drive} is not in the rings; {node.name} has {', '.join(sorted(names))}"


def affected_devices(ring: str, builder: RingBuilder, change: DriveChange) -> list[Device]:
    """Returns the existing devices of this ring that a change affects."""
    match change:
        case DrainDrive(node, drive) | RemoveDrive(node, drive) | ReplaceDrive(node, drive):
            return [device for device in devices_of(ring, builder, node) if device.device == drive]
        case DrainNode(node) | RemoveNode(node):
            return devices_of(ring, builder, node)
        case AddDrives() | Continue():
            return []


def devices_of(ring: str, builder: RingBuilder, node: NodeAddress) -> list[Device]:
    """Returns a node's devices, except those that are marked for removal."""
    address = normal_host(node.ip), node.port(kind_of(ring))
    return [
        device
        for device in builder.live_devices()
        if (device.ip, device.port) == address and device.id not in builder.removed
    ]


def apply_to_builder(builder: RingBuilder, ring: str, change: DriveChange, now_s: int) -> list[str]:
    """Applies a change to a builder's devices without moving any partition, and returns notes for the operator.

    Raises ChangeRefused or BuilderError, after which the builder must be discarded.
    """
    drives, hosts = _domains(builder)
    found = affected_devices(ring, builder, change)
    match change:
        case AddDrives():
            return _add(builder, ring, change)
        case Continue():
            return []
        case ReplaceDrive():
            return _replace(builder, ring, change, found, now_s)
        case DrainDrive() | DrainNode():
            notes = _drain(builder, found)
        case RemoveDrive() | RemoveNode():
            notes = _remove(builder, ring, change, found, now_s)
    drives_left, hosts_left = _domains(builder)
    if drives >= builder.replicas > drives_left:
        needed = math.ceil(builder.replicas)
        more = "a drive" if needed - drives_left == 1 else f"{needed - drives_left} drives"
        is_node = isinstance(change, DrainNode | RemoveNode)
        instead = "elsewhere first" if is_node else "first, or replace the drive"
        raise ChangeRefused(
            f"{ring} ring: {builder.replicas:g} replicas need {needed} drives, and {drives_left} would be left; add "
            f"{more} {instead}"
        )
    if hosts >= builder.replicas > hosts_left:
        notes.append(
            f"{ring} ring: only {hosts_left} nodes will be left, so some replicas of a partition will share a node"
        )
    return notes


def _add(builder: RingBuilder, ring: str, change: AddDrives) -> list[str]:
    node = change.node
    known = {device.device for device in devices_of(ring, builder, node)}
    before = [device.weight for device in builder.live_devices() if device.weight > 0]
    for drive in change.drives:
        if drive.name in known:
            raise ChangeRefused(
                f"{node.name}/{drive.name} is already in the rings or was given twice; if a new drive is at its place, "
                f"run: objstore drive replace --cluster DIR {node.name} {drive.name}"
            )
        known.add(drive.name)
        port, meta = node.port(kind_of(ring)), meta_of(group_of(builder.devices))
        builder.add_device(NewDevice(change.zone, node.ip, port, drive.name, drive.weight, change.region, meta=meta))
    return [f"{node.name}/{drive.name} gets weight {drive.weight:g}{_beside(before)}" for drive in change.drives]


def _beside(weights: list[float]) -> str:
    if not weights:
        return ""
    least, most = min(weights), max(weights)
    return f"; existing drives have {least:g}" + (f" to {most:g}" if most > least else "")


def _drain(builder: RingBuilder, found: Iterable[Device]) -> list[str]:
    drained = [device.device for device in found if device.weight == 0]
    for device in found:
        if device.weight > 0:
            builder.change_device(device.id, weight=0.0)
    return [f"{name} is already drained; its remaining data continues to move" for name in drained]


def _replace(builder: RingBuilder, ring: str, change: ReplaceDrive, found: list[Device], now_s: int) -> list[str]:
    """A working drive stays in the ring without weight, as the source of its partitions' moves (ring/moves.py)."""
    name = change.node.name
    if change.drive == change.by:
        raise ChangeRefused(
            f"{name}/{change.drive}: a new drive under the same name needs no ring change; mount it there, and run on "
            f"that node: objstore drive replace --cluster DIR {name} {change.drive}"
        )
    if any(device.device == change.by for device in devices_of(ring, builder, change.node)):
        raise ChangeRefused(f"{name}/{change.by} is already in the rings; drain {change.drive} instead")
    if change.is_lost:
        _refuse_last_copies(builder, ring, found, f"drain {change.drive} instead: objstore drive drain")
        for device in found:
            builder.devices[device.id] = as_heir(builder.replace_device(device.id, change.by, now_s=now_s))
        return [f"{name}/{change.drive} is treated as lost: it leaves the rings, and other drives fill {change.by}"]
    if waiting := builder.waiting_count(now_s, {device.id for device in found}):
        raise ChangeRefused(
            f"{ring} ring: {waiting} of the drive's partitions have moved within min_part_hours; wait "
            f"{math.ceil(builder.seconds_until_moves(now_s) / 60)} min, add {change.by} and drain {change.drive} "
            "instead, or use --lost if the drive is dead"
        )
    for device in found:
        builder.transfer_device(device.id, change.by, now_s=now_s)
    return [
        f"{name}/{change.drive} keeps serving until its data has been copied to {change.by}; when it is empty, "
        f"run: objstore drive remove --cluster DIR {name} {change.drive}"
    ]


def _remove(
    builder: RingBuilder, ring: str, change: RemoveDrive | RemoveNode, found: list[Device], now_s: int
) -> list[str]:
    notes = []
    if change.is_lost:
        tool = f"objstore-ring-builder {ring}.builder remove"
        _refuse_last_copies(
            builder, ring, found, f"removing them loses that data, and is only possible by hand: {tool}"
        )
        waiting = builder.waiting_count(now_s, {device.id for device in found})
        if waiting:
            notes.append(f"{ring} ring: {waiting} of the affected partitions have a replica that may still be moving")
        builder.devices[:] = as_heirs(builder.devices)
    else:
        what = f"{change.node.name}/{change.drive}" if isinstance(change, RemoveDrive) else change.node.name
        _refuse_not_empty(builder, ring, change, found, what)
    for device in found:
        builder.remove_device(device.id)
    return notes


def _refuse_not_empty(
    builder: RingBuilder, ring: str, change: RemoveDrive | RemoveNode, found: list[Device], what: str
) -> None:
    counts = builder.part_counts()
    held = sum(counts[device.id] for device in found)
    drain = f"objstore {'drive' if isinstance(change, RemoveDrive) else 'node'} drain"
    if held:
        raise ChangeRefused(
            f"{what} still holds {held} partitions of the {ring} ring; drain it first ({drain}), or use --lost if it "
            "is dead"
        )
    if change.left is None:
        raise ChangeRefused(
            f"cannot verify that {what} is empty; run this command on its node, or use --lost if it is dead"
        )
    if change.left:
        raise ChangeRefused(
            f"{what} still has {change.left} partitions on disk that the replicators have not moved yet; wait until "
            "it is empty, or use --lost if it is dead"
        )


def check_moving_only_replicas(
    builder: RingBuilder, ring: str, change: DriveChange, moves: Iterable[Move]
) -> list[str]:
    """Returns a note if a change removes the lost source of a move that has the only replica.

    Raises ChangeRefused if the drive is not declared lost. It may look empty because it has lost its data, and its move
    then waits until that is accepted.
    """
    if not isinstance(change, RemoveDrive | RemoveNode) or builder.replicas > 1:
        return []
    sources = {move.source for move in moves}
    moving = [device.device for device in affected_devices(ring, builder, change) if device.id in sources]
    if not moving:
        return []
    fact = f"{change.node.name}/{moving[0]} has the only replicas of data that is still moving"
    if change.is_lost:
        return [f"{fact}; what has not arrived is lost, and gets 503 until you run: objstore check --accept-loss"]
    raise ChangeRefused(
        f"{fact}; keep the store running until the move has ended; if objstore status reports a loss, that must be "
        "accepted first"
    )


def partitions_below(builder: RingBuilder, needed: int, without: Iterable[Device]) -> int:
    """Counts the partitions that have fewer than `needed` replicas on other drives than these."""
    leaving = {device.id for device in without}
    rows = builder.rows or []
    return sum(
        sum(row[partition] not in leaving for row in rows if partition < len(row)) < needed
        for partition in range(builder.partition_count if rows else 0)
    )


def _refuse_last_copies(builder: RingBuilder, ring: str, found: Iterable[Device], instead: str) -> None:
    """Raises ChangeRefused if these devices hold all replicas of any partition."""
    if last := partitions_below(builder, 1, found):
        raise ChangeRefused(f"{ring} ring: {last} partitions have no replicas on any other drive; {instead}")


def _domains(builder: RingBuilder) -> tuple[int, int]:
    """Returns the number of drives and the number of hosts that have a positive weight."""
    weighted = [device for device in builder.live_devices() if device.weight > 0]
    return len(weighted), len({device.machine for device in weighted})
