"""Creation of a cluster's first builders and ring files."""

from __future__ import annotations

import math
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from objstore.cluster.directory import STORAGE_KINDS
from objstore.ring.builder.file import save_builder
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import save

WEIGHT = 100.0
"""The weight of a drive for which no other weight is given."""
_MIN_PART_HOURS = 1


@dataclass(frozen=True, slots=True)
class NewNode:
    """A node that is being created.

    first_port: Its servers listen on consecutive ports from this one, in the order of STORAGE_KINDS.
    weights: The weights of the devices whose weight is not WEIGHT.
    """

    name: str
    zone: int
    ip: str
    first_port: int
    devices: tuple[str, ...]
    weights: Mapping[str, float] = field(default_factory=dict)

    def port(self, kind: str) -> int:
        return self.first_port + STORAGE_KINDS.index(kind)


@dataclass(frozen=True, slots=True)
class RingPlan:
    replicas: float
    part_power: int


def write(directory: Path, name: str, kind: str, plan: RingPlan, nodes: Sequence[NewNode]) -> None:
    """Writes <name>.builder and <name>.ring.gz, with the ports of the servers of this `kind`.

    Raises BuilderError if the ring cannot be built.
    """
    builder = RingBuilder.create(plan.part_power, plan.replicas, _MIN_PART_HOURS)
    for node in nodes:
        for device in node.devices:
            weight = node.weights.get(device, WEIGHT)
            builder.add_device(NewDevice(node.zone, node.ip, node.port(kind), device, weight, region=1))
    if len(nodes) > 1:
        # Replicas stay on different nodes even if the nodes differ in size.
        builder.set_overload(math.ceil(builder.plan().required_overload * 1000 - 1e-6) / 1000)
    builder.rebalance(now_s=int(time.time()), seed=name)
    # No data has moved yet, so the first change need not wait.
    builder.pretend_min_part_hours_passed()
    save_builder(builder, directory / f"{name}.builder")
    save(builder.to_ring(), directory / f"{name}.ring.gz")
