"""Estimates whether the drives have room for a move. Pure.

An object's old form is removed as soon as the new one is verified, so a file system that serves both policies needs
room only for the difference, and for a margin. The margin covers the objects that exist twice, uneven placement, and
packed objects whose space is not compacted yet.
"""

from collections import Counter
from collections.abc import Mapping
from math import ceil
from typing import NamedTuple

from objstore.core.policy import Policy
from objstore.core.wire.probe import DriveSpace
from objstore.ring.model import Ring

MARGIN = 0.1
"""The margin, as a share of what a file system receives."""
_PARTITIONS_COUNTED = 4096


class PolicyDrives(NamedTuple):
    """A policy with its ring, and the space of the drives that have responded, by ID."""

    policy: Policy
    ring: Ring
    space: Mapping[int, DriveSpace]


class Shortage(NamedTuple):
    """A file system that is too small. `drive` names one of its drives."""

    drive: str
    needed_bytes: int
    free_bytes: int


class SpaceEstimate(NamedTuple):
    """The effect of a move on the drives.

    written_bytes, freed_bytes: The size of the objects in the target and in the source, with their redundancy.
    needed_bytes: The free space that the target's drives must have.
    free_bytes: The free space that they have, apart from their reserves.
    """

    written_bytes: int
    freed_bytes: int
    needed_bytes: int
    free_bytes: int
    shortages: list[Shortage]


def estimate_space(size_bytes: int, source: PolicyDrives, target: PolicyDrives) -> SpaceEstimate:
    """Returns the estimate for objects of `size_bytes` in all."""
    written, freed = _bytes_by_drive(size_bytes, target), _bytes_by_drive(size_bytes, source)
    gained, lost = _by_file_system(written, target), _by_file_system(freed, source)
    needed = {name: ceil(max(0.0, size - lost.get(name, 0.0)) + size * MARGIN) for name, size in gained.items()}
    free: dict[tuple[str, str], tuple[str, int]] = {}
    for device in filter(None, target.ring.devices):
        if (space := target.space.get(device.id)) is not None:
            free.setdefault(
                (device.ip, space.file_system), (f"{device.ip}:{device.port}/{device.device}", space.free_bytes)
            )
    shortages = [Shortage(free[name][0], size, free[name][1]) for name, size in needed.items() if size > free[name][1]]
    free_bytes = sum(free[name][1] for name in needed)
    return SpaceEstimate(
        round(sum(written.values())), round(sum(freed.values())), sum(needed.values()), free_bytes, shortages
    )


def _bytes_by_drive(size_bytes: int, placement: PolicyDrives) -> dict[int, float]:
    ring, scheme = placement.ring, placement.policy.erasure
    step = max(1, ring.partition_count // _PARTITIONS_COUNTED)
    slots = Counter(device_id for row in ring.rows for device_id in row[::step])
    slot_bytes = size_bytes / len(ring.rows[0][::step]) / (1 if scheme is None else scheme.data_fragments)
    return {device_id: count * slot_bytes for device_id, count in slots.items()}


def _by_file_system(by_drive: Mapping[int, float], placement: PolicyDrives) -> dict[tuple[str, str], float]:
    """Adds up the drives that are directories of one file system. Drives that have not responded are left out."""
    found: dict[tuple[str, str], float] = {}
    for device in filter(None, placement.ring.devices):
        if device.id in by_drive and device.id in placement.space:
            name = device.ip, placement.space[device.id].file_system
            found[name] = found.get(name, 0.0) + by_drive[device.id]
    return found
