"""What objstore states about a policy: its usable capacity and the failures that it tolerates. This module does no I/O.

A request needs the account and the container as well as the object, so a statement is the weakest of the three rings.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.backend.consistency.fault_tolerance import (
    FailureCounts,
    database_replicas_for,
    database_tolerance,
    object_tolerance,
    weakest,
)
from objstore.cluster.policies.layout import RingLayout, predicted_layout
from objstore.core.policy import ErasureScheme
from objstore.core.sizes import describe_size
from objstore.ring.model import Device

Scheme = ErasureScheme | float
"""The redundancy of a policy: an erasure coding scheme, or a number of replicas."""


@dataclass(frozen=True, slots=True)
class PolicyGuarantees:
    """The statement about one policy.

    drives, nodes: The failures of either kind that it tolerates.
    usable_bytes: The size of the objects that would fill the drives, or None if the size of a drive is unknown.
    """

    scheme: Scheme
    layout: RingLayout
    drives: FailureCounts
    nodes: FailureCounts
    usable_bytes: int | None
    raw_bytes: int | None

    def to_json(self) -> dict[str, Any]:
        return {
            "scheme": scheme_text(self.scheme),
            "is_erasure_coded": isinstance(self.scheme, ErasureScheme),
            "usable_bytes": self.usable_bytes,
            "raw_bytes": self.raw_bytes,
            "drive_failures": self.drives._asdict(),
            "node_failures": self.nodes._asdict(),
        }

    def lines(self) -> Iterator[str]:
        """Yields the statement for an operator, below a heading of the caller's."""
        if self.usable_bytes is not None and self.raw_bytes:
            usable, raw = describe_size(self.usable_bytes), describe_size(self.raw_bytes)
            yield f"  Usable capacity: {usable} of {raw} ({self.usable_bytes / self.raw_bytes:.0%})"
        else:
            yield "  Usable capacity: unknown, because not every drive has reported its size"
        for subject, field in (("Writes tolerate", "writes"), ("Reads tolerate", "reads"), ("Data survives", "data")):
            drives, nodes = getattr(self.drives, field), getattr(self.nodes, field)
            yield f"  {subject + ':':16} {failures_text(drives, nodes if self.layout.node_count > 1 else None)}"
        if (count := self.layout.slots_per_disk) > 1:
            noun = "fragments" if isinstance(self.scheme, ErasureScheme) else "replicas"
            yield f"  Up to {count} {noun} of an object count as one, because their drives are not on separate disks."


def guarantees_of(
    scheme: Scheme,
    layout: RingLayout,
    databases: Sequence[RingLayout],
    sizes: Mapping[int, float],
    *,
    has_erasure_coding: bool,
    is_strong: bool = True,
) -> PolicyGuarantees:
    """Returns the statement about a policy whose ring has `layout`.

    databases: The layouts of the account ring and the container ring.
    sizes: The size of each drive of the policy's ring, by device ID.
    has_erasure_coding: Whether any policy of the cluster is erasure-coded.
    """
    erasure = erasure_of(scheme)
    rings = [(object_tolerance(layout.slot_count, erasure, is_strong=is_strong), layout)]
    for each in databases:
        counts = database_tolerance(each.slot_count, has_erasure_coding=has_erasure_coding, is_strong=is_strong)
        rings.append((counts, each))
    usable = layout.usable_bytes(sizes, erasure.data_fragments if erasure else 1)
    drives = weakest(counts.in_disks(each.slots_per_disk) for counts, each in rings)
    return PolicyGuarantees(
        scheme,
        layout,
        drives,
        weakest([drives, *(counts.in_nodes(each.slots_per_node) for counts, each in rings)]),
        usable,
        None if usable is None else round(sum(sizes[device] for device in layout.shares)),
    )


def predicted_guarantees(
    scheme: Scheme, devices: Sequence[Device], sizes: Mapping[int, float], drives_per_disk: int = 1
) -> PolicyGuarantees:
    """Returns the statement about a policy that a new cluster with these drives would have."""
    erasure = erasure_of(scheme)
    databases = predicted_layout(devices, max(3, database_replicas_for([erasure]))).with_shared_disks(drives_per_disk)
    layout = predicted_layout(devices, ring_replicas(scheme)).with_shared_disks(drives_per_disk)
    return guarantees_of(scheme, layout, [databases], sizes, has_erasure_coding=erasure is not None)


def placement_refusal(scheme: ErasureScheme, devices: Sequence[Device]) -> str:
    """Returns why a new policy must not have this scheme on these drives, or "" if it may."""
    if scheme.parity_fragments > scheme.data_fragments:
        return f"{scheme} has more parity fragments than data fragments; replicas serve that purpose better"
    drives = sum(device.weight > 0 for device in devices)
    if drives < scheme.fragment_count:
        return f"{scheme} needs {scheme.fragment_count} drives, one for each fragment, but the cluster has {drives}"
    layout = predicted_layout(devices, scheme.fragment_count)
    if layout.node_count > 1 and layout.slots_per_node > scheme.parity_fragments:
        return (
            f"{scheme} would put {layout.slots_per_node} fragments of an object on one node, so the loss of that node "
            f"would lose data; it tolerates the loss of {scheme.parity_fragments}"
        )
    return ""


def erasure_of(scheme: Scheme) -> ErasureScheme | None:
    return scheme if isinstance(scheme, ErasureScheme) else None


def ring_replicas(scheme: Scheme) -> float:
    """Returns the replica count of a policy's ring."""
    return scheme.fragment_count if isinstance(scheme, ErasureScheme) else scheme


def scheme_text(scheme: Scheme) -> str:
    """Returns a scheme as commands take it: "4+2" or "3"."""
    return str(scheme) if isinstance(scheme, ErasureScheme) else f"{scheme:g}"


def describe_scheme(scheme: Scheme) -> str:
    if isinstance(scheme, ErasureScheme):
        return f"erasure coding {scheme}"
    return f"{scheme:g} replica{'' if scheme == 1 else 's'}"


def failures_text(drives: int, nodes: int | None, *, more: bool = False) -> str:
    """Returns a text such as "2 failed drives or 1 failed node". `nodes` is None in a cluster of one node.

    more: The failures are in addition to present ones.
    """
    if drives <= 0:
        return "no further failure" if more else "no failure"
    text = f"{drives} {'more ' * more}failed drive{'' if drives == 1 else 's'}"
    if nodes is None:
        return text
    return f"{text} or {nodes} failed node{'' if nodes == 1 else 's'}" if nodes > 0 else f"{text}, but no failed node"
