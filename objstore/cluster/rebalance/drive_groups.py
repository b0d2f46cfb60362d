"""Groups of drives, which let a storage policy have drives of its own. This module does no I/O.

The common drives are in the account and container rings, and in the ring of every policy without a group. A group is
named after the policy for which it was created. Its drives record that name in the field `meta` of the ring, so the
group survives the loss of the builders, and passes to a drive's replacement.
"""

from collections.abc import Iterable, Mapping, Sequence

from objstore.cluster.rebalance.changes import AddDrives
from objstore.core.policy import Policies
from objstore.ring.builder.new_device import NewDevice, normal_host
from objstore.ring.groups import group_of, meta_of
from objstore.ring.model import Device

RingDevices = Mapping[str, Sequence[Device | None]]
"""The devices of each ring, by the ring's name."""


def group_devices(group: str, drives: Iterable[AddDrives]) -> list[Device]:
    """Returns the devices for the first ring of a group."""
    new = [
        NewDevice(
            each.zone, each.node.ip, each.node.object_port, drive.name, drive.weight, each.region, meta=meta_of(group)
        )
        for each in drives
        for drive in each.drives
    ]
    return [device.with_id(number) for number, device in enumerate(new)]


def receiving_rings(change: AddDrives, rings: RingDevices, policies: Policies) -> list[str]:
    """Returns the rings that get the drives of a change. Raises ValueError if it names no policy of the cluster."""
    group = ""
    if change.policy:
        policy = policies.by_name(change.policy)
        if policy is None or policy.ring_name not in rings:
            known = ", ".join(each.name for each in policies)
            raise ValueError(f"there is no policy {change.policy}; the policies are {known}")
        group = group_of(rings[policy.ring_name])
    return [name for name, devices in rings.items() if group_of(devices) == group]


def drives_in_use(change: AddDrives, rings: RingDevices) -> list[str]:
    """Returns the drives of a change that are in any of these rings, as NODE/DRIVE."""
    node = change.node
    used = {
        device.device
        for name, devices in rings.items()
        for device in devices
        if device is not None and (device.ip, device.port) == (normal_host(node.ip), node.port(name.partition("-")[0]))
    }
    return [f"{node.name}/{drive.name}" for drive in change.drives if drive.name in used]
