"""Creation of a cluster's first builders and ring files."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.policies.layout import spreading_overload
from objstore.ring.builder.file import save_builder
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import save
from objstore.ring.model import Device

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
    builder = first_builder(name, plan, devices_of(nodes, kind))
    save_builder(builder, directory / f"{name}.builder")
    save(builder.to_ring(), directory / f"{name}.ring.gz")


def devices_of(nodes: Sequence[NewNode], kind: str) -> list[Device]:
    """Returns the drives of the nodes, with the ports of the servers of this `kind`."""
    drives = [
        NewDevice(node.zone, node.ip, node.port(kind), device, node.weights.get(device, WEIGHT), region=1)
        for node in nodes
        for device in node.devices
    ]
    return [drive.with_id(number) for number, drive in enumerate(drives)]


def first_builder(name: str, plan: RingPlan, devices: Sequence[Device]) -> RingBuilder:
    """Returns the rebalanced builder of a ring that holds no data yet. Raises BuilderError."""
    builder = RingBuilder.create(plan.part_power, plan.replicas, _MIN_PART_HOURS)
    builder.add_devices(NewDevice(**asdict(device)) for device in devices)
    if len({device.machine for device in devices}) > 1:
        # Replicas stay on different nodes even if the nodes differ in size.
        builder.set_overload(spreading_overload(devices, plan.replicas))
    builder.rebalance(now_s=int(time.time()), seed=name)
    # No data has moved yet, so the first change need not wait.
    builder.pretend_min_part_hours_passed()
    return builder
