"""The rebalance algorithm, which makes the smallest change that fits a table to its drives.

It is pure, and deterministic for a given seed. RingBuilder calls it. Each step preserves the results of the earlier
ones:

  1. place      assigns lost and new replicas. An empty table is filled by sampling (sampling.py).
  2. disperse   moves one replica of each partition that has too many or too few replicas in a tier.
  3. balance    moves replicas from overfull to underfull drives, wherever that does not harm dispersion.
  4. chain      moves the remaining surplus through intermediate drives (chains.py).

A rebalance moves at most one replica of a partition, and none if the partition moved less than min_part_hours ago. Two
of three replicas are therefore always where every node expects them. Lost replicas are exempt from this rule. So is a
replica that shares its host or drive with another one and can move to a host without any, because one failure would
destroy both, and the other one stays in place. A strict rebalance does not make the second exception.

A replica always stays in its row. With erasure coding, the row is the index of the fragment.

See doc/decisions/0003-ring-rebalance.md.
"""

from array import array
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import compress
from operator import ne
from random import Random

from objstore.ring.builder.chains import move_along_chains
from objstore.ring.builder.plan import TierPlan
from objstore.ring.builder.sampling import Sampler
from objstore.ring.builder.workspace import Workspace
from objstore.ring.model import Row


@dataclass(frozen=True, slots=True)
class RebalanceOutcome:
    """A new table, with statistics of the rebalance.

    changed: For each partition, 1 if one of its replicas has a new drive.
    moved_count: The replicas that moved to another drive.
    placed_count: The replicas that had no drive before.
    misplaced_count: The partitions that another rebalance could disperse better.
    surplus_count: The replicas that still have to move to underfull drives.
    """

    rows: list[Row[int]]
    changed: bytes
    moved_count: int
    placed_count: int
    misplaced_count: int
    surplus_count: int


def rebalance(
    rows: Sequence[Row[int]],
    plan: TierPlan,
    is_locked: Callable[[int], bool],
    random: Random,
    *,
    is_strict: bool = False,
) -> RebalanceOutcome:
    """Returns the table after one rebalance.

    rows: The current table, which is not modified. Unassigned entries have all bits set. Every drive in it must be in
    the plan, and every row but the last must be full.
    is_locked(partition): Returns whether the partition has moved too recently to move again.
    is_strict: Of a locked partition, only lost replicas move.
    """
    space = Workspace([row[:] for row in rows], plan, is_locked, random)
    lost = _lost_replicas(space)
    if sum(map(len, lost.values())) == sum(map(len, rows)):
        _fill(space)
    else:
        _place(space, lost)
        _disperse(space, is_strict)
        _balance(space)
        move_along_chains(space)
    return _outcome(rows, space)


def _lost_replicas(space: Workspace) -> dict[int, list[int]]:
    """Releases the unassigned replicas, and returns their row numbers by partition."""
    lost: dict[int, list[int]] = {}
    for number, row in enumerate(space.rows):
        position = -1
        for _ in range(row.count(space.unassigned)):
            position = row.index(space.unassigned, position + 1)
            lost.setdefault(position, []).append(number)
            space.release(position, number)
    return lost


def _fill(space: Workspace) -> None:
    """Assigns all replicas of an empty table."""
    count = space.partition_count
    samples = list(Sampler(space.plan, space.target, space.random).samples(count))
    # Partitions beyond the end of a short last row have one replica fewer. The targets make as many samples short.
    samples.sort(key=len, reverse=True)
    split = len(space.rows[-1])
    head, tail = samples[:split], samples[split:]
    space.random.shuffle(head)
    space.random.shuffle(tail)
    for partition, devices in enumerate(head + tail):
        space.random.shuffle(devices)
        for row_number, device in enumerate(devices):
            space.put(partition, row_number, device)


def _place(space: Workspace, lost: dict[int, list[int]]) -> None:
    partitions = list(lost)
    space.random.shuffle(partitions)
    for partition in partitions:
        for row_number in lost[partition]:
            device = _best_place(space, space.counts(partition))
            assert device is not None, f"partition {partition}: every tier is full"
            space.put(partition, row_number, device)


def _best_place(space: Workspace, counts: dict[int, int]) -> int | None:
    device = space.place_for(counts, wanting=True)
    return space.place_for(counts, wanting=False) if device is None else device


def _disperse(space: Workspace, is_strict: bool) -> None:
    faulty = space.faulty()
    space.random.shuffle(faulty)
    for partition in faulty:
        best = space.faults(space.counts(partition))
        better: tuple[int, int] | None = None
        is_held_back = not is_strict and space.is_held_back(partition)
        replicas = space.colocated(partition) if is_held_back else space.replicas(partition)
        # The fullest drive's replica is tried first, so that of equally good moves the one that improves balance wins.
        for row_number, device in sorted(replicas, key=lambda it: -space.surplus(it[1])):
            counts = space.counts_without(partition, device)
            place = _best_place(space, counts)
            if place is None or (is_held_back and not space.is_host_free(counts, place)):
                continue
            faults = space.faults(space.counts_with(counts, place))
            if faults < best:
                best, better = faults, (row_number, place)
        if better is not None:
            space.put(partition, *better)


def _balance(space: Workspace) -> None:
    if not space.want[0]:
        return
    held = space.held()
    devices = [device for device in held if space.surplus(device) > 0]
    space.random.shuffle(devices)
    for device in devices:
        space.random.shuffle(held[device])
        for partition, row_number in held[device]:
            if space.surplus(device) <= 0:
                break
            if not space.is_movable(partition, row_number):
                continue
            place = space.place_for(space.counts_without(partition, device), wanting=True)
            if place is not None:
                space.put(partition, row_number, place)


def _outcome(before: Sequence[Row[int]], space: Workspace) -> RebalanceOutcome:
    changed = bytearray(space.partition_count)
    moved = placed = 0
    for old, new in zip(before, space.rows, strict=True):
        for partition in compress(range(len(new)), map(ne, old, new, strict=False)):
            changed[partition] = 1
            if old[partition] == space.unassigned:
                placed += 1
            else:
                moved += 1
    misplaced = len(space.faulty())
    return RebalanceOutcome(
        [array(row.typecode, row) for row in space.rows], bytes(changed), moved, placed, misplaced, space.want[0]
    )
