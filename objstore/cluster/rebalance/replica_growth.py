"""The plan for raising replica counts, and its refusals. This module does no I/O.

The change itself moves nothing. The coordinator records the wanted counts in its manifest, and each automatic step then
adds one replica to every partition (ring_rules.py). Even the first replica is thus added only when every node has
converged. doc/decisions/0027-joint-quorums.md explains why reads and writes stay consistent.
"""

import copy
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from objstore.cluster.policies.layout import predicted_layout, spreading_overload
from objstore.cluster.rebalance.changes import RaiseReplicas
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.placement import later_moves
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage, Place, RingMoves
from objstore.cluster.rebalance.ring_rules import RingRules
from objstore.cluster.state.ring_manifest import RingManifest
from objstore.core.policy import Policies
from objstore.core.sizes import describe_size
from objstore.ring.builder.state import BuilderError, RingBuilder
from objstore.runtime.net.listen import format_address

DATABASES = ("account", "container")


def plan_growth(
    change: RaiseReplicas,
    builders: Mapping[str, RingBuilder],
    policies: Policies,
    manifest: RingManifest,
    usage: DriveUsage,
    now_s: int,
) -> tuple[ChangePlan, dict[str, int]]:
    """Returns the plan, and the replica counts that the manifest must record, by ring name. Raises ChangeRefused.

    The change replaces the counts that were wanted for its rings, so it also ends an earlier change at a lower count.
    """
    names = _chosen_rings(change, builders, policies)
    return plan_replicas(names, change.count, builders, policies, manifest, usage, now_s)


def plan_replicas(
    names: Sequence[str],
    count: int,
    builders: Mapping[str, RingBuilder],
    policies: Policies,
    manifest: RingManifest,
    usage: DriveUsage,
    now_s: int,
) -> tuple[ChangePlan, dict[str, int]]:
    """Does the same as plan_growth() for the rings with these names."""
    growing = [name for name in names if builders[name].replicas < count]
    rings, notes = [], []
    for name in growing:
        builder, rules = builders[name], replace(RingRules.of(name, policies), wanted_replicas=count)
        try:
            notes += _check_placement(name, builder, rules)
            rings.append(later_moves(name, builder, now_s, usage, rules))
        except BuilderError as error:
            raise ChangeRefused(f"{name} ring: {error}") from None
    if full := list(_overfilled(rings, usage)):
        raise ChangeRefused(*full)
    counts = [f"{name} ring: {builders[name].replicas:g} to {count} replicas" for name in growing]
    if any(builders[name].replicas < 2 for name in growing):
        notes.append("while a partition has two replicas, its requests need both; keep all nodes running")
    if growing and manifest.is_paused:
        notes.append("steps are paused; the first replica is added after: objstore ring resume --cluster DIR")
    if not growing:
        notes.append(f"the replica count is at least {count} already, and does not rise further")
    wanted = {name: each for name, each in manifest.replicas.items() if name not in names}
    plan = ChangePlan(manifest.version, tuple(rings), notes=tuple(dict.fromkeys([*counts, *notes])))
    return plan, wanted | dict.fromkeys(growing, count)


def _chosen_rings(change: RaiseReplicas, builders: Mapping[str, RingBuilder], policies: Policies) -> list[str]:
    """Returns the database rings, and the rings of the named policy or of all replicated ones."""
    chosen = [policy for policy in policies if policy.erasure is None]
    if change.policy:
        policy = policies.by_name(change.policy)
        if policy not in chosen:
            known = ", ".join(each.name for each in chosen) or "the cluster has none"
            raise ChangeRefused(f"{change.policy}: expected the name of a replicated policy ({known})")
        chosen = [policy]
    objects = [policy.ring_name for policy in chosen]
    if missing := [name for name in (*DATABASES, *objects) if name not in builders]:
        raise ChangeRefused(
            f"there is no builder for the {missing[0]} ring here; run: objstore ring rebuild --cluster DIR"
        )
    fewest = min(builders[name].replicas for name in (objects if change.policy else (*DATABASES, *objects)))
    if change.count < fewest:
        raise ChangeRefused(f"the data has {fewest:g} replicas, and this command does not lower the count")
    return [*DATABASES, *objects]


def _check_placement(ring: str, builder: RingBuilder, rules: RingRules) -> list[str]:
    """Raises ChangeRefused if the drives cannot hold the wanted replicas apart. Returns notes for the operator."""
    count, drives = rules.wanted_replicas, [device for device in builder.live_devices() if device.weight > 0]
    if len(drives) < count:
        raise ChangeRefused(
            f"{ring} ring: {count} replicas need {count} drives, and it has {len(drives)}; add a node or a drive first"
        )
    final = copy.deepcopy(builder)
    final.set_replicas(count)
    final.set_overload(spreading_overload(drives, count, builder.overload))
    if loss := rules.lost_tolerance(builder, final):
        raise ChangeRefused(f"{ring} ring: {loss}; add a node first")
    layout = predicted_layout(drives, count, final.overload)
    if layout.node_count == 1 or layout.slots_per_node == 1:
        return []
    return [f"a node will hold {layout.slots_per_node} replicas of a partition, until there are {count} nodes"]


def _overfilled(rings: Iterable[RingMoves], usage: DriveUsage) -> Iterator[str]:
    """Yields a refusal for each drive whose free space does not suffice for all rings of one of its servers."""
    incoming = Counter[Place]()
    for ring in rings:
        for drive in ring.drives:
            incoming[drive.ip, drive.port, drive.device] += (drive.gains - drive.gives) * (ring.partition_bytes or 0)
    for (ip, port, device), size in sorted(incoming.items()):
        if size > (free := usage.room.get((ip, port, device), size)):
            yield (
                f"{format_address((ip, port))}/{device} would receive {describe_size(size)} but has only "
                f"{describe_size(free)} free; add a drive to its node first"
            )
