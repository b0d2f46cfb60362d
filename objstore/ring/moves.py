"""Replicas that are moving from one drive to another, and how a ring file lists them. Pure.

A ring's table names the destination of a moving replica. The list of moves names its source, which stays in the
partition's quorum until the destination is in sync (doc/decisions/0027-joint-quorums.md). A partition has at most one
move. The list is an additional key in the JSON header of a ring file:

    "objstore_moves": [{"from": 2, "to": 4, "partitions": [7, 19, 23]}, …]
"""

from collections.abc import Mapping, Sequence
from itertools import zip_longest
from typing import Any

from objstore.ring.lookup import primary_ids
from objstore.ring.model import Device, InvalidRing, Move, Ring, Row

KEY = "objstore_moves"


def moves_between(before: Ring, after: Ring, unfinished: Mapping[int, Move]) -> dict[int, Move]:
    """Returns the moves that are in progress once `after` has replaced `before`, by partition.

    unfinished: The moves of `before` whose destination may not be in sync yet. Such a move keeps its source, even if
    the replica has been given another destination.

    A drive that is not in `after` is never a source.
    """
    if after.partition_count == 2 * before.partition_count:
        # Both halves of a partition stay on its drives, so they inherit its move.
        halves = {2 * partition + half: move for partition, move in unfinished.items() for half in (0, 1)}
        return {each: move for each, move in halves.items() if move.destination in primary_ids(after.rows, each)}
    if before.partition_count != after.partition_count:
        return {}
    found: dict[int, Move] = {}
    shared: dict[Move, Move] = {}
    for partition in sorted({*unfinished, *_changed(before, after)}):
        old, new = primary_ids(before.rows, partition), primary_ids(after.rows, partition)
        if len(old) != len(new):
            continue  # The number of replicas changes, so the quorums have no common shape.
        destinations = _destinations(old, new)
        candidates = [Move(*pair) for pair in destinations.items()]
        if (earlier := unfinished.get(partition)) is not None:
            candidates.insert(0, Move(earlier.source, destinations.get(earlier.destination, earlier.destination)))
        for move in candidates:
            if move.source not in new and _is_kept(before, after, move.source):
                found[partition] = shared.setdefault(move, move)
                break
    return found


def leaving_partitions(ring: Ring, device_id: int) -> list[int]:
    """Returns the partitions that are moving away from a drive, which is still one of their members."""
    return [partition for partition, move in ring.moves.items() if move.source == device_id]


def moves_fields(moves: Mapping[int, Move]) -> dict[str, object]:
    """Returns the header fields that list these moves. A ring without moves has none."""
    grouped: dict[Move, list[int]] = {}
    for partition, move in sorted(moves.items()):
        grouped.setdefault(move, []).append(partition)
    entries = [{"from": move.source, "to": move.destination, "partitions": each} for move, each in grouped.items()]
    return {KEY: entries} if entries else {}


def moves_of(fields: Mapping[str, Any], rows: Sequence[Row[int]], devices: Sequence[Device | None]) -> dict[int, Move]:
    """Parses the fields of moves_fields() and checks them against the table. Raises InvalidRing.

    The values are typed Any because they come unchecked from the file.
    """
    entries = fields.get(KEY, [])
    if not isinstance(entries, list):
        raise InvalidRing(f"{KEY} is not a list")
    found: dict[int, Move] = {}
    for entry in entries:
        if not isinstance(entry, dict) or not isinstance(entry.get("partitions"), list):
            raise InvalidRing(f"{KEY} has the entry {entry!r:.80}: expected from, to and a list of partitions")
        move = Move(_device_id(entry.get("from"), devices), _device_id(entry.get("to"), devices))
        for partition in entry["partitions"]:
            primaries = primary_ids(rows, partition) if type(partition) is int and partition >= 0 else []
            if move.destination not in primaries or move.source in primaries or partition in found:
                raise InvalidRing(
                    f"{KEY} moves partition {partition!r:.20} from device {move.source} to {move.destination}: "
                    "expected one move, from a device that is not a primary of the partition to one that is"
                )
            found[partition] = move
    return found


def _changed(before: Ring, after: Ring) -> set[int]:
    return {
        partition
        for old, new in zip(before.rows, after.rows, strict=False)
        if old != new
        for partition, (one, other) in enumerate(zip_longest(old, new))
        if one != other
    }


def _destinations(old: Sequence[int], new: Sequence[int]) -> dict[int, int]:
    """Maps each drive that loses its replica of a partition to the drive that receives it."""
    removed, added = [each for each in old if each not in new], [each for each in new if each not in old]
    return dict(zip(removed, added, strict=True))


def _is_kept(before: Ring, after: Ring, device_id: int) -> bool:
    """Returns whether the id refers to the same drive in both rings."""
    old, new = before.devices[device_id], after.devices[device_id] if device_id < len(after.devices) else None
    return old is not None and new is not None and old.device == new.device


def _device_id(value: object, devices: Sequence[Device | None]) -> int:
    if type(value) is not int or not 0 <= value < len(devices) or devices[value] is None:
        raise InvalidRing(f"{KEY} names device {value!r:.20}, which the ring does not have")
    return value
