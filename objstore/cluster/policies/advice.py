"""The scheme that objstore recommends for some drives. This module does no I/O.

It is the one with the largest usable capacity among those that are as safe as three replicas on the same drives: reads
and writes continue after the same failures, and data survives two failed drives and, given two nodes, one failed node.
"""

from collections.abc import Mapping, Sequence

from objstore.cluster.policies.guarantees import (
    PolicyGuarantees,
    Scheme,
    describe_scheme,
    placement_refusal,
    predicted_guarantees,
)
from objstore.core.policy import ErasureScheme
from objstore.ring.model import Device

REPLICAS = 3.0
_FRAGMENTS_MAX = 8
"""Wider schemes save little more space, but every request and every repair involves more drives."""
_PARITY_MIN = 2
"""With one parity fragment, every write needs all drives of its partition."""


def refusal_with_advice(scheme: ErasureScheme, devices: Sequence[Device]) -> str:
    """Returns why a new policy must not have a scheme, followed by the recommended one, or "" if it may."""
    refusal = placement_refusal(scheme, devices)
    return (
        refusal and f"{refusal}; the recommendation for these drives is {describe_scheme(recommended_scheme(devices))}"
    )


def recommended_scheme(devices: Sequence[Device]) -> Scheme:
    """Returns the best scheme for these drives."""
    return suitable_schemes(devices, {})[0].scheme


def suitable_schemes(devices: Sequence[Device], sizes: Mapping[int, float]) -> list[PolicyGuarantees]:
    """Returns the recommended scheme first, followed by the best for each other number of tolerated failures, and by
    replication.

    sizes: The size of each drive, by device ID, for the statements. The order depends only on the weights.
    """
    weights = {device.id: device.weight * 1e9 for device in devices}
    replicated = predicted_guarantees(min(REPLICAS, sum(device.weight > 0 for device in devices)), devices, sizes)

    def capacity(found: PolicyGuarantees) -> int:
        data_fragments = found.scheme.data_fragments if isinstance(found.scheme, ErasureScheme) else 1
        return found.layout.usable_bytes(weights, data_fragments) or 0

    best = [replicated]
    for parity in range(_PARITY_MIN, _FRAGMENTS_MAX - _PARITY_MIN + 1):
        schemes = [ErasureScheme(data, parity) for data in range(parity, _FRAGMENTS_MAX - parity + 1)]
        placed = [
            predicted_guarantees(each, devices, sizes) for each in schemes if not placement_refusal(each, devices)
        ]
        safe = [each for each in placed if each.nodes.writes >= replicated.nodes.writes]
        best += [max(safe, key=capacity)] if safe else []
    return sorted(best, key=capacity, reverse=True)


def uniform_devices(node_count: int, drives_per_node: int) -> list[Device]:
    """Returns equal drives on nodes that do not exist yet, each in its own zone."""
    return [
        Device(node * drives_per_node + drive, 1, node, "", 0, "", 0, f"d{drive}", 1.0)
        for node in range(node_count)
        for drive in range(drives_per_node)
    ]
