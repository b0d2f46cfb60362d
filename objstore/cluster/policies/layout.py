"""How a ring spreads the replica slots of its partitions over drives and nodes. This module does no I/O.

A layout is either measured in a ring's table, or predicted from the drives alone. A prediction uses the shares that the
ring builder meets exactly (ring/builder/plan.py), so it needs no table and is fast for any ring.
"""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from objstore.backend.consistency.fault_tolerance import fewest_available, slots_per_node
from objstore.ring.builder.plan import TierPlan
from objstore.ring.model import Device, Ring

_NODE_LEVEL = 3
_OVERLOAD_GRAIN = 1000
"""Overloads are rounded up to a tenth of a percent, because they are shown to users."""
_EPSILON = 1e-6


@dataclass(frozen=True, slots=True)
class RingLayout:
    """The spread of one ring.

    slot_count: The fewest different drives that a partition has.
    slots_per_node: The most slots of one partition that are on one node.
    shares: The fraction of all partitions that each drive holds, by device ID.
    slots_per_disk: The most slots of one partition that are on one disk, which several drives may share.
    """

    slot_count: int
    slots_per_node: int
    node_count: int
    shares: Mapping[int, float]
    slots_per_disk: int = 1

    def with_shared_disks(self, drives_per_disk: int) -> RingLayout:
        """Returns a predicted layout for the worst case, because the ring builder does not know about disks."""
        return replace(self, slots_per_disk=min(self.slot_count, drives_per_disk))

    def usable_bytes(self, sizes: Mapping[int, float], data_fragments: int = 1) -> int | None:
        """Returns the size of the objects at which the first drive is full, or None if a drive's size is unknown.

        sizes: The size of each drive, by device ID.
        """
        if not self.shares.keys() <= sizes.keys():
            return None
        return round(data_fragments * min(sizes[device] / share for device, share in self.shares.items()))


def measured_layout(ring: Ring) -> RingLayout:
    counts: Counter[int] = Counter()
    for row in ring.rows:
        counts.update(row)
    nodes = {device.machine for device in ring.devices if device is not None and counts[device.id]}
    shares = {device: count / ring.partition_count for device, count in counts.items()}
    return RingLayout(fewest_available(ring, ()), slots_per_node(ring.rows, ring.devices), len(nodes), shares)


def predicted_layout(devices: Iterable[Device], replicas: float, overload: float | None = None) -> RingLayout:
    """Returns the layout that a ring of these drives converges on. Raises ValueError if no drive has a weight.

    overload: The builder's overload, or None for the result of spreading_overload().
    """
    weighted = [device for device in devices if device.weight > 0]
    plan = TierPlan(weighted, replicas, spreading_overload(weighted, replicas) if overload is None else overload)
    nodes = [share for share, level in zip(plan.share, plan.levels, strict=True) if level == _NODE_LEVEL]
    shares = {device: plan.share[path[-1]] for device, path in plan.paths.items() if plan.share[path[-1]] > 0}
    return RingLayout(min(int(replicas), len(weighted)), math.ceil(max(nodes) - _EPSILON), len(nodes), shares)


def spreading_overload(devices: Sequence[Device], replicas: float, current: float = 0.0) -> float:
    """Returns the overload with which a node holds the fewest slots of a partition.

    That is usually the overload which spreads the slots evenly over regions, zones and nodes. But a zone with a single
    node would then get as many slots as a zone with many, so the `current` overload, or none, is chosen if it is
    better.
    """
    needed = math.ceil(TierPlan(devices, replicas).required_overload * _OVERLOAD_GRAIN - _EPSILON) / _OVERLOAD_GRAIN
    candidates = max(needed, current), current, 0.0
    return min(candidates, key=lambda overload: predicted_layout(devices, replicas, overload).slots_per_node)
