"""How many failures the data of a ring tolerates, in drives and in nodes. Pure.

A partition has `count` replica slots on different drives. With erasure coding, each slot holds one fragment.

    slots needed         to restore    to read     to write
    replicas             1             majority    majority      without strong consistency: 1, 1 and half
    k+m fragments        k             k           k+1
    databases            1             majority    majority      with an erasure-coded policy, half suffice to read

The figures apply to data that has reached all its slots. A write that was acknowledged while a drive was down tolerates
one failure fewer until it has been repaired. Drives that share a disk count as one.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from itertools import filterfalse
from typing import NamedTuple

from objstore.backend.consistency.quorum import (
    fragment_read_quorum,
    fragment_write_quorum,
    quorum_size,
    required_replicas,
)
from objstore.core.disks import DriveDisks, disk_groups
from objstore.core.policy import ErasureScheme
from objstore.ring.lookup import placements, primary_ids
from objstore.ring.model import Device, Ring, Row

_PARTITIONS_EXAMINED = 1 << 16
"""In a ring with more partitions, only every n-th is examined for the layout, so that the result takes well under a
second."""


class FailureCounts(NamedTuple):
    """The numbers of failures after which data still exists, can be read, and can be written.

    A negative number means that more than the tolerated failures have already happened.
    """

    data: int
    reads: int
    writes: int

    def after(self, failures: int) -> FailureCounts:
        return FailureCounts(*(count - failures for count in self))

    def in_nodes(self, slots_per_node: int) -> FailureCounts:
        """Converts drives to nodes, each of which holds at most this many slots of a partition."""
        return FailureCounts(*(count // slots_per_node for count in self))

    def in_disks(self, slots_per_disk: int) -> FailureCounts:
        """The same for disks that several drives share. Failures that have already happened stay as they are."""
        return weakest([self, self.in_nodes(slots_per_disk)])


def weakest(counts: Iterable[FailureCounts]) -> FailureCounts:
    """Returns the tolerance of requests that depend on several rings."""
    return FailureCounts(*map(min, zip(*counts, strict=True)))


def object_tolerance(slot_count: int, scheme: ErasureScheme | None, *, is_strong: bool = True) -> FailureCounts:
    """Returns the failed drives that the objects of a partition tolerate."""
    if scheme is not None:
        needed = scheme.data_fragments, fragment_read_quorum(scheme), fragment_write_quorum(scheme)
        return FailureCounts(*(slot_count - count for count in needed))
    writes = slot_count - required_replicas(slot_count, is_strong=is_strong)
    return FailureCounts(slot_count - 1, writes if is_strong else slot_count - 1, writes)


def database_tolerance(slot_count: int, *, has_erasure_coding: bool, is_strong: bool = True) -> FailureCounts:
    """Returns the failed drives that an account or a container tolerates."""
    found = object_tolerance(slot_count, None, is_strong=is_strong)
    return found._replace(reads=slot_count - quorum_size(slot_count)) if has_erasure_coding and is_strong else found


def database_replicas_for(schemes: Iterable[ErasureScheme | None]) -> int:
    """Returns the fewest database replicas that tolerate as many failures as these schemes, or 0 without a scheme.

    Of 2m replicas, half are left after m failures and a majority after m-1. A scheme with m above k itself needs half
    of its k+m drives, so that number suffices for it.
    """
    return max((min(2 * each.parity_fragments, each.fragment_count) for each in schemes if each is not None), default=0)


def slots_per_node(rows: Sequence[Row[int]], devices: Sequence[Device | None]) -> int:
    """Returns the largest number of replica slots of one partition that are on one node."""
    nodes: dict[object, int] = {}
    node_of = {device.id: nodes.setdefault(device.machine, len(nodes)) for device in filter(None, devices)}
    return _most_with_one_label(rows, node_of)


def slots_depending_on_node(ring: Ring, devices: Sequence[Device | None]) -> int:
    """The same as slots_per_node(), but a moving replica may still be only on its source. `devices` are the ring's."""
    node_of = {device.id: device.machine for device in filter(None, devices)}
    return max(slots_per_node(ring.rows, devices), _most_before_moves(ring, node_of))


def slots_per_disk(ring: Ring, disks: Mapping[int, DriveDisks], unavailable: Collection[int] = ()) -> int:
    """Returns the largest number of available replicas of one partition that the failure of one disk would take.

    disks: The hardware of the drives that have reported it, by ID.
    """
    devices = [device for device in ring.devices if device is not None]
    groups = disk_groups({device.id: device.ip for device in devices if device.id not in unavailable}, disks)
    if not groups:
        return 1
    labels = {device.id: device.id for device in devices}
    for group in groups:
        labels |= dict.fromkeys(group, min(group))
    most = max(_most_with_one_label(ring.rows, labels), _most_before_moves(ring, labels))
    return min(most, max(map(len, groups)))  # A ring with too few drives names some of them twice.


def _most_with_one_label(rows: Sequence[Row[int]], labels: Mapping[int, int]) -> int:
    most = 1
    for placement in set(placements(_sample(rows), labels)):
        if len(set(placement)) < len(placement):
            most = max(most, *Counter(placement).values())
    return most


def _most_before_moves(ring: Ring, labels: Mapping[int, object]) -> int:
    most = 1
    for partition, move in ring.moves.items():
        before = (move.source if each == move.destination else each for each in primary_ids(ring.rows, partition))
        most = max(most, *Counter(labels.get(each, each) for each in before).values())
    return most


def fewest_available(ring: Ring, unavailable: Collection[int], stale: Mapping[int, Set[int]] | None = None) -> int:
    """Returns the fewest drives that any partition has left without the drives that have these IDs.

    stale: The IDs of further drives that do not count, by partition.
    The slot of a moving replica needs both its source and its destination (joint_quorum.py).
    """
    gone, stale = frozenset(unavailable), stale or {}
    fewest = min(map(len, map(set, placements(_sample(ring.rows)))))
    # A sample would miss the few partitions of a large ring that several unavailable drives have in common.
    for ids in set(filterfalse(gone.isdisjoint, placements(ring.rows))) if gone else ():
        fewest = min(fewest, len(set(ids) - gone))
    for partition in {*stale, *(each for each, move in ring.moves.items() if move.source in gone)}:
        if 0 <= partition < ring.partition_count:
            drives = set(primary_ids(ring.rows, partition)) - gone - stale.get(partition, frozenset())
            if (move := ring.moves.get(partition)) is not None and move.source in gone:
                drives.discard(move.destination)
            fewest = min(fewest, len(drives))
    return fewest


def _sample(rows: Sequence[Row[int]]) -> list[Row[int]]:
    step = max(1, len(rows[0]) // _PARTITIONS_EXAMINED)
    return [row[::step] for row in rows]
