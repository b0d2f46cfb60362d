"""The rules for raising the partition power: the plan, the steps, and the advice to do it. This module does no I/O.

The change records the wanted power in the rings themselves, so that any later coordinator continues it. Each automatic
step then takes every such ring to its next state (core/part_power.py). See doc/decisions/0069-growing-rings.md.
"""

import copy
import math
import shlex
from collections.abc import Mapping

from objstore.cluster.rebalance.changes import DriveChange, RaisePower, RemoveDrive, RemoveNode, ReplaceDrive
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.plan import ChangePlan
from objstore.cluster.rebalance.replica_growth import DATABASES
from objstore.cluster.state.ring_manifest import RingManifest
from objstore.core.policy import Policies
from objstore.ring.builder.state import BuilderError, RingBuilder
from objstore.ring.model import Ring

REPLICAS_PER_DRIVE_MIN = 100
"""A drive is assigned whole partition replicas, so with fewer than these it can be more than 1 % off its share."""


def plan_power(
    change: RaisePower, builders: Mapping[str, RingBuilder], policies: Policies, manifest: RingManifest
) -> tuple[ChangePlan, dict[str, RingBuilder]]:
    """Returns the plan, and the builders whose wanted power changes, by ring name. Raises ChangeRefused.

    The change replaces the power that was wanted for its rings, so it also ends an earlier change at a lower power.
    """
    names = _chosen_rings(change, builders, policies)
    lowest = min(builders[name].part_power for name in names)
    if change.power < lowest:
        raise ChangeRefused(f"the partition power is {lowest}, and it cannot be lowered")
    changed, notes = {}, []
    for name in names:
        builder = builders[name]
        wanted = max(change.power, builder.next_part_power or builder.part_power)
        is_growing = builder.power_state != (wanted, None)
        if is_growing:
            try:
                builder.check_part_power(wanted)
            except BuilderError as error:
                raise ChangeRefused(f"{name} ring: {error}") from None
            notes.append(f"{name} ring: partition power {builder.part_power} to {wanted}")
        if builder.wanted_part_power != (wanted if is_growing else None):
            changed[name] = copy.deepcopy(builder)
            changed[name].want_part_power(wanted)
    if not notes:
        notes.append(f"the partition power is at least {change.power} already, and does not rise further")
    else:
        notes.append("no data moves between drives; meanwhile, drives can only be removed, or replaced with --lost")
        if manifest.is_paused:
            notes.append("steps are paused; the power rises after: objstore ring resume --cluster DIR")
        elif manifest.has_more or manifest.is_moving:
            notes.append("the power rises when the change that is in progress has finished")
    return ChangePlan(manifest.version, (), notes=tuple(notes)), changed


def _chosen_rings(change: RaisePower, builders: Mapping[str, RingBuilder], policies: Policies) -> list[str]:
    """Returns the database rings, and the rings of the named policy or of all policies."""
    chosen = list(policies)
    if change.policy:
        if (policy := policies.by_name(change.policy)) is None:
            known = ", ".join(each.name for each in chosen)
            raise ChangeRefused(f"{change.policy}: expected the name of a policy ({known})")
        chosen = [policy]
    names = [*DATABASES, *(policy.ring_name for policy in chosen)]
    if missing := [name for name in names if name not in builders]:
        raise ChangeRefused(
            f"there is no builder for the {missing[0]} ring here; run: objstore ring rebuild --cluster DIR"
        )
    return names


def advanced(builders: Mapping[str, RingBuilder], *, may_begin: bool) -> dict[str, RingBuilder]:
    """Takes the growing builders to their next state, and returns them by ring name. Raises ChangeRefused.

    may_begin: Whether a ring may begin another doubling, because no other change is in progress.
    """
    found = {}
    for name, builder in builders.items():
        if builder.wanted_part_power is not None and (may_begin or builder.next_part_power is not None):
            try:
                builder.advance_part_power(builder.power_state.name)
            except BuilderError as error:
                raise ChangeRefused(f"{name} ring: {error}") from None
            found[name] = builder
    return found


def hold_replicas(builder: RingBuilder, change: DriveChange, now_s: int) -> None:
    """Keeps the replicas of a ring in place during a doubling, except those of a drive that leaves. Raises
    ChangeRefused for a change that is meant to move them."""
    if builder.next_part_power is None:
        return
    if not (isinstance(change, RemoveDrive | RemoveNode) or (isinstance(change, ReplaceDrive) and change.is_lost)):
        raise ChangeRefused(
            "the partition power is being raised, and no replica moves until that has finished; see: objstore ring "
            "status DIR"
        )
    builder.hold_all(now_s)


def power_advice(rings: Mapping[str, Ring | RingBuilder], directory: str = "DIR") -> list[str]:
    """Returns the advice to raise the partition power, if a ring has too few partitions for its drives."""
    wanted = 0
    for ring in rings.values():
        replicas = ring.replica_count if isinstance(ring, Ring) else ring.replicas
        drives = sum(device is not None and device.weight > 0 for device in ring.devices)
        # A drive that holds every partition has exactly its share.
        if drives > replicas:
            power = math.ceil(math.log2(REPLICAS_PER_DRIVE_MIN * drives / replicas))
            if power > (ring.wanted_part_power or ring.part_power):
                wanted = max(wanted, power)
    if not wanted:
        return []
    command = shlex.join(["objstore", "ring", "power", "--cluster", directory, str(wanted)])
    return [f"The data is divided too coarsely for so many drives, which fill unevenly. Divide it further: {command}"]
