"""The additional rules for erasure coding, and for rings that are gaining replicas. This module does no I/O.

They apply to the ring of an erasure-coded policy, to the account and container rings of its cluster, which must
tolerate as much, and to any ring until it has the replica count that an operator has requested (replica_growth.py):

- The slots of a partition are spread over as many nodes as possible, whatever the weights.
- A planned change lowers the number of failed nodes that the ring tolerates only if it is a drain, and the operator
  accepts that.
- Only one slot of a partition moves at a time, without the exception for replicas that share a node.
- A drive that has a fragment of a partition is not given another index while it is the source of a move.
- A ring gains one replica in each automatic step until it has enough. A quorum of r+1 replicas then intersects every
  quorum of the previous ring, and from r = 2 on, it needs no more than the r that are in sync.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from objstore.backend.consistency.fault_tolerance import (
    FailureCounts,
    database_replicas_for,
    database_tolerance,
    object_tolerance,
    slots_per_node,
)
from objstore.cluster.policies.layout import predicted_layout, spreading_overload
from objstore.cluster.rebalance.device_changes import kind_of
from objstore.core.policy import ErasureScheme, Policies
from objstore.ring.builder.state import RingBuilder
from objstore.ring.model import Move

_REQUESTS = {"writes": "writes would continue", "reads": "reads would continue", "data": "data would survive"}


@dataclass(frozen=True, slots=True)
class RingRules:
    """The rules of one ring. The defaults are those of a cluster without erasure coding.

    scheme: The scheme, if this is the ring of an erasure-coded policy.
    database_replicas: The replicas that the ring needs, if it is the account or container ring of such a cluster.
    has_erasure_coding: Whether the cluster has an erasure-coded policy.
    wanted_replicas: The replica count that an operator has requested, or 0.
    """

    scheme: ErasureScheme | None = None
    database_replicas: int = 0
    has_erasure_coding: bool = False
    wanted_replicas: int = 0

    @classmethod
    def of(cls, ring: str, policies: Policies) -> RingRules:
        needed = database_replicas_for(policy.erasure for policy in policies)
        if kind_of(ring) != "object":
            return cls(None, needed, bool(needed))
        return cls(next((policy.erasure for policy in policies if policy.ring_name == ring), None), 0, bool(needed))

    @property
    def is_strict(self) -> bool:
        """Whether the rules of this module apply to the ring."""
        return self.scheme is not None or self.database_replicas > 0 or self.wanted_replicas > 0

    def lacks_replica(self, builder: RingBuilder) -> bool:
        """Returns whether the ring needs another replica and has the drives for it."""
        drives = sum(device.weight > 0 for device in builder.live_devices())
        return builder.replicas < max(self.database_replicas, self.wanted_replicas) and int(builder.replicas) < drives

    def prepare_step(self, builder: RingBuilder, *, may_grow: bool) -> list[str]:
        """Changes a builder's settings for its next rebalance, and returns notes for the operator.

        may_grow: Whether all earlier moves are complete, so that a replica may be added.
        """
        if not self.is_strict:
            return []
        notes = []
        if may_grow and self.lacks_replica(builder):
            builder.set_replicas(int(builder.replicas) + 1)
            reason = "" if builder.replicas <= self.wanted_replicas else ", to tolerate as much as erasure coding"
            notes.append(f"the replica count becomes {builder.replicas:g}{reason}")
        if not builder.min_part_hours:
            builder.set_min_part_hours(1)
        devices = [device for device in builder.live_devices() if device.weight > 0]
        overload = spreading_overload(devices, builder.replicas, builder.overload) if devices else builder.overload
        if overload != builder.overload:
            builder.set_overload(overload)
            notes.append(f"overload becomes {overload:.1%}, to spread each partition over as many nodes as possible")
        return notes

    def cancel_crossed_moves(self, builder: RingBuilder, moves: Mapping[int, Move]) -> None:
        """Returns a move's source to its slot if a rebalance has given it the slot of a lost drive.

        The move's destination takes that slot instead. The partition has the same drives either way, but only one
        fragment is then out of place.
        """
        if self.scheme is None or builder.rows is None:
            return
        for partition, move in moves.items():
            row_of = {row[partition]: row for row in builder.rows}
            if move.source in row_of and move.destination in row_of:
                row_of[move.destination][partition], row_of[move.source][partition] = move

    def lost_tolerance(self, before: RingBuilder, changed: RingBuilder) -> str:
        """Describes how the placement on which `changed` converges tolerates fewer failed nodes, or returns ""."""
        if before.rows is None:
            return ""
        most, earlier = _final_slots_per_node(changed), slots_per_node(before.rows, before.devices)
        if not before.is_changed:
            earlier = max(earlier, _final_slots_per_node(before))  # An accepted drain may not have moved anything yet.
        old, new = (
            self._tolerance(before).in_nodes(earlier)._asdict(),
            self._tolerance(changed).in_nodes(most)._asdict(),
        )
        effects: list[str] = []
        for field in (field for field in _REQUESTS if new[field] < old[field]):
            unit = "" if effects else f" failed node{'s' * (new[field] != 1)}"
            effects.append(f"{_REQUESTS[field]} with {new[field]}{unit} instead of {old[field]}")
        replicated = "a database" if self.database_replicas else "a partition"
        slots = "fragments of an object" if self.scheme else f"replicas of {replicated}"
        return f"a node would hold {most} {slots}, so {_listed(effects)}" if effects else ""

    def _tolerance(self, builder: RingBuilder) -> FailureCounts:
        if self.scheme is not None:
            return object_tolerance(int(builder.replicas), self.scheme)
        return database_tolerance(int(builder.replicas), has_erasure_coding=self.database_replicas > 0)


def _final_slots_per_node(builder: RingBuilder) -> int:
    return predicted_layout(builder.live_devices(), builder.replicas, builder.overload).slots_per_node


def _listed(clauses: list[str]) -> str:
    return ", and ".join(filter(None, [", ".join(clauses[:-1]), clauses[-1]]))
