"""Decides whether a set of usable drives gives every partition of a ring its quorum."""

from collections.abc import Callable, Set

from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import required_replicas
from objstore.ring.lookup import placements
from objstore.ring.model import Ring

_PARTITIONS_PER_TURN = 512


def is_covered(
    ring: Ring, usable: Set[int], *, is_strong: bool, is_write: bool, pause: Callable[[], None] = lambda: None
) -> bool:
    """Returns whether a read or a write would find enough drives, whatever its partition.

    usable: The IDs of the drives that can serve the request.
    is_strong: A majority of the primaries is required. Otherwise a write may use handoffs, and a read needs one
    primary.
    pause: Called regularly during the scan of a large ring, so that other green threads can run.
    """
    if len(usable) == ring.device_count:
        return True
    if is_write and not is_strong:
        # A drained drive is no handoff.
        count = sum(device is not None and device.id in usable and device.weight > 0 for device in ring.devices)
        return count >= required_replicas(min(len(ring.rows), ring.device_count), is_strong=False)
    failed = {device.id for device in filter(None, ring.devices)} - usable
    for partition, ids in enumerate(placements(ring.rows)):
        if partition % _PARTITIONS_PER_TURN == 0:
            pause()
        # Most partitions of a large ring are not affected by the failed drives.
        if failed.isdisjoint(ids) and partition not in ring.moves:
            continue
        members = ring.members(partition)
        present = [member.index or 0 for member in members if member.id in usable]
        if not (replica_slots_of(members).is_majority(present) if is_strong else present):
            return False
    return True
