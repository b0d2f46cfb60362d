"""The effect of a change on one ring: its devices, the steps in which partitions move, and any refusals.

coordinator.py calls this module, which does no I/O, for every ring that a change affects. The rules, by priority, are:

1. A replica that might be the last one is never given up. A drive leaves only when it is empty or known to be dead.
2. The replicas of a partition are in different failure domains if there are enough domains. To achieve that, drives
   take more than their weight (overload) while they have free space. A plan that would still put two replicas into one
   domain is refused.
3. Each step moves at most one replica of a partition, and the next step waits for min_part_hours
   (ring/builder/rebalance.py).

ring_rules.py has stricter rules for clusters with erasure coding, and for rings that are gaining replicas.
"""

import copy
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, repeat

from objstore.cluster.rebalance import device_changes
from objstore.cluster.rebalance.changes import AddDrives, Continue, DrainDrive, DrainNode, DriveChange
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.full_drives import shorten_step
from objstore.cluster.rebalance.plan import DriveMoves, DriveUsage, Place, RebalanceStep, RingMoves
from objstore.cluster.rebalance.ring_rules import RingRules
from objstore.core.sizes import describe_size
from objstore.ring.builder.state import BuilderError, RingBuilder
from objstore.ring.model import Move
from objstore.runtime.net.listen import format_address

STEPS_SHOWN = 6
"""Maximum number of steps in a plan. A drain needs one for each replica that a partition has on the drained drives,
which is usually three at most."""
_OVERLOAD_GRAIN = 1000
"""Overloads are rounded up to a tenth of a percent, because they are shown to users."""
_REPLICATED = RingRules()


@dataclass(frozen=True, slots=True)
class RingPlacement:
    """A planned change of one ring.

    builder: The builder after the first step.
    notes: Messages that the operator should read before confirming.
    loss: The tolerance that a drain gives up and that the operator must accept, or "".
    frees_space: The first step is a short one that relieves nearly full drives (full_drives.py).
    """

    builder: RingBuilder
    moves: RingMoves
    notes: tuple[str, ...]
    loss: str = ""
    frees_space: bool = False


def place(
    ring: str,
    builder: RingBuilder,
    change: DriveChange,
    now_s: int,
    usage: DriveUsage,
    rules: RingRules = _REPLICATED,
    *,
    unfinished: Mapping[int, Move] | None = None,
) -> RingPlacement:
    """Plans a change of one ring without modifying `builder`. The result is deterministic. Raises ChangeRefused.

    unfinished: The ring's earlier moves that continue, or None if the change is a step that ends them.
    """
    changed = copy.deepcopy(builder)
    try:
        notes = device_changes.apply_to_builder(changed, ring, change, now_s)
        is_drain = isinstance(change, DrainDrive | DrainNode)
        if not rules.is_strict:
            placed = _Trial(ring, builder, changed, notes, now_s, usage).best(is_growing=isinstance(change, AddDrives))
            loss = rules.lost_tolerance(builder, placed.builder) if is_drain else ""
            return replace(placed, notes=(*placed.notes, f"{ring} ring: {loss}")) if loss else placed
        notes += [f"{ring} ring: {note}" for note in rules.prepare_step(changed, may_grow=unfinished is None)]
        loss = _check_strict_rules(ring, builder, changed, change, rules)
        notes += [loss if is_drain else f"{loss}, until a node is added"] if loss else []
        placed = _placed(ring, builder, changed, now_s, usage, notes, rules, unfinished)
        if loss and is_drain and (full := next(_overfilled(placed.moves, usage), None)):
            raise ChangeRefused(f"{ring} ring: {full}; add a drive to its node first, or delete data")
        return replace(placed, loss=loss if is_drain else "")
    except BuilderError as error:
        raise ChangeRefused(f"{ring} ring: {error}") from None


def later_moves(ring: str, builder: RingBuilder, now_s: int, usage: DriveUsage, rules: RingRules) -> RingMoves:
    """Plans the automatic steps of a change that moves nothing at once. Raises BuilderError."""
    last = copy.deepcopy(builder)
    steps, is_more = _following(last, RebalanceStep(0, 0), now_s, f"{ring} {builder.version}", rules)
    return RingMoves(ring, steps, is_more, usage.partition_bytes.get(ring), _drive_moves(builder, last))


def _check_strict_rules(
    ring: str, before: RingBuilder, changed: RingBuilder, change: DriveChange, rules: RingRules
) -> str:
    """Raises ChangeRefused if a ring would not keep what its policy states. Returns the tolerance that it loses, or "".

    The removal of a dead drive is never refused for lost tolerance, because it only restores redundancy. For a drain,
    the coordinator decides once it has planned all rings.
    """
    if rules.scheme is not None and changed.replicas != rules.scheme.fragment_count:
        raise ChangeRefused(
            f"{ring} ring: it has {changed.replicas:g} replicas, but {rules.scheme} needs one for each of its "
            f"{rules.scheme.fragment_count} fragments; run: objstore-ring-builder {ring}.builder set_replicas"
        )
    is_lost = getattr(change, "is_lost", False)
    if rules.scheme is not None and is_lost:
        dead, needed = device_changes.affected_devices(ring, before, change), rules.scheme.data_fragments
        if count := device_changes.partitions_below(before, needed, dead):
            raise ChangeRefused(
                f"{ring} ring: {count} partitions have fewer than {needed} fragments on other drives; removing these "
                f"drives loses that data, and is only possible by hand: objstore-ring-builder {ring}.builder remove"
            )
    changed.plan()  # This refuses a ring without weights.
    loss = "" if isinstance(change, Continue) else rules.lost_tolerance(before, changed)
    if loss and not (is_lost or isinstance(change, DrainDrive | DrainNode)):
        instead = "use a lower weight or an existing zone" if isinstance(change, AddDrives) else "add a node first"
        raise ChangeRefused(f"{ring} ring: {loss}; {instead}")
    return loss and f"{ring} ring: {loss}"


@dataclass(frozen=True, slots=True)
class _Trial:
    """A change of one ring, which can be placed by weight alone or with overload to keep replicas apart.

    `changed` has the new devices and the old partition table. Neither it nor `before` is modified.
    """

    ring: str
    before: RingBuilder
    changed: RingBuilder
    notes: list[str]
    now_s: int
    usage: DriveUsage

    def best(self, *, is_growing: bool) -> RingPlacement:
        """Places by weight, unless that would put replicas into the same failure domain.

        Adding drives also separates replicas that share a domain already. Other changes move no more than they must.
        """
        if self._needed_overload() <= self.changed.overload:
            return self._by_weight()
        if is_growing:
            apart, full = self._apart()
            return apart if full is None else self._together(full)
        try:
            return self._by_weight()
        except ChangeRefused as error:
            apart, full = self._apart()
            if full is not None:
                raise ChangeRefused(*error.reasons, f"{self.ring} ring: {full}, so it cannot take them") from None
            return apart

    def _needed_overload(self) -> float:
        """Returns the overload at which no domain needs two replicas of a partition while another has none."""
        return math.ceil(self.changed.plan().required_overload * _OVERLOAD_GRAIN - 1e-6) / _OVERLOAD_GRAIN

    def _by_weight(self, *more: str) -> RingPlacement:
        return _placed(
            self.ring, self.before, copy.deepcopy(self.changed), self.now_s, self.usage, [*self.notes, *more]
        )

    def _apart(self) -> tuple[RingPlacement, str | None]:
        """Returns the placement with the overload that keeps replicas apart, and a message about a drive that lacks the
        space for it, if there is one."""
        builder, overload = copy.deepcopy(self.changed), self._needed_overload()
        builder.set_overload(overload)
        note = (
            f"{self.ring} ring: overload becomes {overload:.1%}, to keep the replicas of each partition in different "
            "failure domains"
        )
        placed = _placed(self.ring, self.before, builder, self.now_s, self.usage, [*self.notes, note])
        return placed, next(_overfilled(placed.moves, self.usage), None)

    def _together(self, full: str) -> RingPlacement:
        """Places by weight, because there is not enough free space to keep replicas apart."""
        return self._by_weight(
            f"{self.ring} ring: {full}, so the replicas of some partitions share a failure domain until space is added"
        )


def _placed(
    ring: str,
    before: RingBuilder,
    changed: RingBuilder,
    now_s: int,
    usage: DriveUsage,
    notes: list[str],
    rules: RingRules = _REPLICATED,
    unfinished: Mapping[int, Move] | None = None,
) -> RingPlacement:
    seed = f"{ring} {changed.version}"
    report = changed.rebalance(now_s=now_s, seed=seed, is_strict=rules.is_strict)
    rules.cancel_crossed_moves(changed, unfinished or {})
    has_new_drive = len(list(changed.live_devices())) > len(list(before.live_devices()))
    if freed_bytes := shorten_step(ring, before, changed, usage, now_s) if has_new_drive else 0:
        notes = [
            *notes,
            f"{ring} ring: the drives are nearly full, so the first step moves only {describe_size(freed_bytes)}, and "
            "frees that space for uploads before the rest follows",
        ]
    first = RebalanceStep(sum(drive.gains for drive in _drive_moves(before, changed)), 0)
    last = copy.deepcopy(changed)
    # Most changes of a large ring need one step, and each further rebalance would take as long as the first.
    is_done = not (rules.is_strict or freed_bytes or report.misplaced_count or report.surplus_count)
    found, is_more = ((first,), False) if is_done else _following(last, first, now_s, seed, rules)
    moves = RingMoves(ring, found, is_more, usage.partition_bytes.get(ring), _drive_moves(before, last))
    together = 0 if is_more or rules.is_strict else _newly_colocated(before, last)
    if together:
        raise ChangeRefused(
            f"{ring} ring: {together} replicas would share a failure domain with another replica of their partition, "
            "although other domains are available; add drives to the other domains first"
        )
    full = [f"{ring} ring: {text}, so it will refuse uploads" for text in _overfilled(moves, usage)]
    return RingPlacement(changed, moves, (*notes, *full), frees_space=freed_bytes > 0)


# Steps


def _following(
    builder: RingBuilder, first: RebalanceStep, now_s: int, seed: str, rules: RingRules
) -> tuple[tuple[RebalanceStep, ...], bool]:
    """Returns the first and the following steps, and whether there are more than STEPS_SHOWN. Rebalances `builder` as
    if the time had passed."""
    found = [first]
    while len(found) <= STEPS_SHOWN:
        wait_s, moved = _next_step(builder, now_s, seed, rules)
        if not moved:
            return tuple(found), False
        now_s += wait_s
        found.append(RebalanceStep(moved, wait_s))
    return tuple(found[:STEPS_SHOWN]), True


def _next_step(builder: RingBuilder, now_s: int, seed: str, rules: RingRules) -> tuple[int, int]:
    """Returns the seconds to wait and the number of replicas that move then.

    A replica that shares a host with another need not wait, so a rebalance without delay is tried first.
    """
    rules.prepare_step(builder, may_grow=True)
    due_s = builder.seconds_until_moves(now_s)
    for wait_s in [due_s] if rules.is_strict else sorted({0, due_s}):
        report = builder.rebalance(now_s=now_s + wait_s, seed=seed, is_strict=rules.is_strict)
        if report.changed_partitions:
            return wait_s, report.moved_count + report.placed_count
    return 0, 0


# Measurements


def _drive_moves(before: RingBuilder, after: RingBuilder) -> tuple[DriveMoves, ...]:
    gains, gives = Counter[Place](), Counter[Place]()
    old_places, new_places = _places(before), _places(after)
    for row_number, row in enumerate(after.rows or ()):
        old_row = before.rows[row_number] if before.rows and row_number < len(before.rows) else ()
        for (was, device), count in Counter(zip(chain(old_row, repeat(-1)), row, strict=False)).items():
            old, new = old_places.get(was), new_places[device]
            if old != new:
                gains[new] += count
                if old is not None:
                    gives[old] += count
    return tuple(DriveMoves(*place, gains[place], gives[place]) for place in sorted({*gains, *gives}))


def _overfilled(moves: RingMoves, usage: DriveUsage) -> Iterator[str]:
    """Yields a message for each drive that would receive more than its free space, where that is known."""
    for drive in moves.drives:
        free_bytes = usage.room.get((drive.ip, drive.port, drive.device))
        incoming_bytes = (drive.gains - drive.gives) * (moves.partition_bytes or 0)
        if free_bytes is not None and incoming_bytes > free_bytes:
            where = f"{format_address((drive.ip, drive.port))}/{drive.device}"
            yield f"{where} would receive {incoming_bytes} bytes but has only {free_bytes} free"


def _places(builder: RingBuilder) -> dict[int, Place]:
    return {device.id: (device.ip, device.port, device.device) for device in builder.live_devices()}


def _newly_colocated(before: RingBuilder, after: RingBuilder) -> int:
    """Counts the additional replicas that share a failure domain with another replica of their partition, although
    other domains could take them.

    Returns the highest count among regions, zones, hosts and drives.
    """
    together, still = _together(before), _together(after)
    plan, excess = after.plan(), Counter[int]()
    for number, tier in enumerate(plan.names):
        if plan.share[number] > 0:
            excess[len(tier)] += _beyond(after.graph.get(tier, ()), plan.spread[number])
    return max((min(still[level] - together[level], excess[level]) for level in excess), default=0)


def _together(builder: RingBuilder) -> Counter[int]:
    """Counts the replicas that share a domain with another replica of their partition, by level (1 region to 4
    drive)."""
    found = Counter[int]()
    if builder.rows is not None and any(device.weight > 0 for device in builder.live_devices()):
        builder.recalculate_dispersion()
        for tier, histogram in builder.graph.items():
            found[len(tier)] += _beyond(histogram, 1)
    return found


def _beyond(histogram: Sequence[int], most: int) -> int:
    """Counts the replicas above `most` per partition. histogram[n] is the number of partitions with n replicas."""
    return sum((n - most) * count for n, count in enumerate(histogram) if n > most)
