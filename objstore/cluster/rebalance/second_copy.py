"""The addition of a drive to rings that keep a single copy. This module does no I/O.

Spreading that copy gives more space, but the loss of any one drive then loses data. The alternative is a second copy:
the drive enters the rings without partitions, and the automatic steps add a replica to each (replica_growth.py).
"""

import copy
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from objstore.cluster.policies.layout import predicted_layout
from objstore.cluster.rebalance.changes import AddDrives
from objstore.cluster.rebalance.device_changes import ChangeRefused, affected_rings, apply_to_builder
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage
from objstore.cluster.rebalance.replica_growth import plan_replicas
from objstore.cluster.state.ring_manifest import RingManifest
from objstore.core.policy import Policies
from objstore.ring.builder.state import BuilderError, RingBuilder

COPIES = 2


@dataclass(frozen=True, slots=True)
class SecondCopy:
    """The choice of a second copy for one addition of drives. `builders` are the ones before it, by ring name."""

    change: AddDrives
    builders: Mapping[str, RingBuilder]
    policies: Policies
    manifest: RingManifest
    usage: DriveUsage
    now_s: int

    def plan(self) -> tuple[ChangePlan, dict[str, RingBuilder], dict[str, int]]:
        """Returns the plan, the builders with the new drives, and the replica counts that the manifest must record.

        Raises ChangeRefused.
        """
        changed, notes = {}, []
        for name in affected_rings(self.change, self.builders, self.policies):
            builder = changed[name] = copy.deepcopy(self.builders[name])
            try:
                notes += apply_to_builder(builder, name, self.change, self.now_s)
            except BuilderError as error:
                raise ChangeRefused(f"{name} ring: {error}") from None
        if not (single := self._single(changed)):
            raise ChangeRefused("the data has a second copy already, or is gaining one; leave out --second-copy")
        for builder in changed.values():
            builder.keep_assignments()
        plan, wanted = plan_replicas(single, COPIES, changed, self.policies, self.manifest, self.usage, self.now_s)
        return replace(plan, notes=(*dict.fromkeys(notes), *plan.notes)), changed, wanted

    def advice(self, spread: Mapping[str, RingBuilder]) -> list[str]:
        """Returns the notes of a plan that does not add a copy. `spread` has its builders."""
        single, notes = self._single(spread), []
        for policy in (each for each in self.policies if each.ring_name in single):
            builder = spread[policy.ring_name]
            shares = predicted_layout(builder.live_devices(), builder.replicas, builder.overload).shares
            notes.append(
                f"the policy {policy.name} keeps one copy, which is spread over {len(shares)} drives: the loss of any "
                f"one of them loses up to {max(shares.values()):.0%} of the objects"
            )
        if not notes:
            return []
        try:
            self.plan()
        except ChangeRefused as error:
            return [*notes, f"a second copy is not possible now: {error.reasons[0]}"]
        return [*notes, "to keep a second copy instead of gaining space, run objstore drive add with --second-copy"]

    def _single(self, names: Iterable[str]) -> list[str]:
        """Returns the rings that have one replica, and are not gaining another."""
        wanted = self.manifest.replicas
        return [name for name in names if max(self.builders[name].replicas, wanted.get(name, 0)) < COPIES]
