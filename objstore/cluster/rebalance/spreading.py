"""The addition of a node to a cluster that began on one machine. This module does no I/O.

Such a cluster may have a single replica, or all replicas on one machine. If partitions moved at once, their quorums
would depend on nodes that have not started yet. The drives therefore enter the rings without partitions. The automatic
steps (steps.py), which wait for every node, then move or add one replica of each partition at a time.
"""

import copy
from collections.abc import Mapping

from objstore.cluster.policies.layout import spreading_overload
from objstore.cluster.rebalance.changes import AddDrives
from objstore.cluster.rebalance.device_changes import affected_rings, apply_to_builder
from objstore.cluster.rebalance.replica_growth import DATABASES
from objstore.core.policy import Policies
from objstore.ring.builder.state import RingBuilder

REPLICAS = 3
"""The replica count that grows with the machines, because requests then continue without any one of them."""


def plan_spreading(
    change: AddDrives, builders: Mapping[str, RingBuilder], policies: Policies, now_s: int
) -> tuple[dict[str, RingBuilder], dict[str, int]]:
    """Returns the builders with the new drives, and the replica counts that the steps must reach, by ring name.

    Only the databases and the default policy gain replicas, because another policy may have few on purpose.
    Raises ChangeRefused or BuilderError.
    """
    growing = [*DATABASES, *([] if policies.default.erasure else [policies.default.ring_name])]
    changed, wanted = {}, {}
    for name in affected_rings(change, builders, policies):
        builder = changed[name] = copy.deepcopy(builders[name])
        apply_to_builder(builder, name, change, now_s)
        devices = [device for device in builder.live_devices() if device.weight > 0]
        builder.set_overload(spreading_overload(devices, builder.replicas, builder.overload))
        builder.keep_assignments()
        machines = len({device.ip for device in devices})
        if name in growing and builder.replicas < machines <= REPLICAS:
            wanted[name] = machines
    return changed, wanted
