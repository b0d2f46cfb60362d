"""The mutable state of a table during a rebalance: what each drive holds and lacks, and which replicas may move.

This module implements the placement rules, and rebalance.py makes the decisions. The rules determine where a replica
may go, given the other replicas of its partition, and that only one replica of a partition moves, apart from lost ones.
It uses no clock and no files.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from random import Random

from objstore.ring.builder.plan import ROOT, TierPlan, integer_targets
from objstore.ring.lookup import placements
from objstore.ring.model import Row

Counts = dict[int, int]  # The replicas of one partition, by tier number.
NO_FAULTS = (0, 0, 0, 0)
_HOST = 2  # An index into a drive's path: region, zone, host, drive.
_NOTHING: frozenset[int] = frozenset()


class Workspace:
    """The rows, which are changed in place, and these totals by the plan's tier numbers:

    have: The partition replicas that the tier holds.
    target: The partition replicas that the tier should hold.
    least, most: The replicas of one partition that the tier may hold, derived from its target.
    want: The replicas that the tier's drives still lack.
    """

    def __init__(
        self, rows: Sequence[Row[int]], plan: TierPlan, is_locked: Callable[[int], bool], random: Random
    ) -> None:
        """is_locked(partition) returns whether a partition has moved too recently to move again."""
        self.rows = rows
        self.plan = plan
        self.random = random
        self.partition_count = len(rows[0])
        self.unassigned = (1 << 8 * rows[0].itemsize) - 1
        self._is_locked = is_locked
        self._movable: dict[int, tuple[int, ...]] = {}
        slots = sum(len(row) for row in rows)
        self.have = self._holdings()
        self.target = integer_targets(plan, self.partition_count, slots, self.have.__getitem__)
        self.least = [target // self.partition_count for target in self.target]
        self.most = [-(-target // self.partition_count) for target in self.target]
        self._musts = [[child for child in children if self.least[child]] for children in plan.children]
        self._all_musts = [child for children in self._musts for child in children]
        self.want = self._wants()
        self._wanting: dict[int, list[int]] = {}

    def _holdings(self) -> list[int]:
        have = [0] * len(self.plan.parents)
        for device, count in Counter(chain(*self.rows)).items():
            if device != self.unassigned:
                have[self.plan.paths[device][-1]] = count
        return self._added_up(have)

    def _wants(self) -> list[int]:
        return self._added_up(
            [
                max(0, target - have) if device >= 0 else 0
                for target, have, device in zip(self.target, self.have, self.plan.devices, strict=True)
            ]
        )

    def _added_up(self, values: list[int]) -> list[int]:
        # Children have higher numbers than their parents.
        for number in range(len(values) - 1, ROOT, -1):
            values[self.plan.parents[number]] += values[number]
        return values

    # Partitions

    def counts(self, partition: int) -> Counts:
        counts: Counts = {ROOT: 0}
        for row in self.rows:
            if partition < len(row) and row[partition] != self.unassigned:
                self.counts_with(counts, row[partition])
        return counts

    def counts_without(self, partition: int, device: int) -> Counts:
        """Returns the counts of a partition without one of its replicas on this drive."""
        counts = self.counts(partition)
        _count(counts, (ROOT, *self.plan.paths[device]), -1)
        return counts

    def counts_with(self, counts: Counts, device: int) -> Counts:
        """Adds a replica on this drive to `counts` in place, and returns `counts`."""
        _count(counts, (ROOT, *self.plan.paths[device]), 1)
        return counts

    def replicas(self, partition: int) -> Iterator[tuple[int, int]]:
        """Yields the (row number, drive) of each replica that may move now."""
        movable: Sequence[int] | None = self._movable.get(partition)
        if movable is None:
            movable = () if self._is_locked(partition) else range(len(self.rows))
        return self._assigned(partition, movable)

    def is_held_back(self, partition: int) -> bool:
        """Returns whether only min_part_hours prevents the partition's replicas from moving."""
        return partition not in self._movable and self._is_locked(partition)

    def colocated(self, partition: int) -> Iterator[tuple[int, int]]:
        """Yields the (row number, drive) of each replica that shares its host or drive with another of the
        partition."""
        counts = self.counts(partition)
        for number, device in self._assigned(partition, range(len(self.rows))):
            if counts[self.plan.paths[device][_HOST]] > 1:
                yield number, device

    def is_host_free(self, counts: Counts, device: int) -> bool:
        """Returns whether a partition with these counts has no replica on a drive's host."""
        return not counts.get(self.plan.paths[device][_HOST])

    def _assigned(self, partition: int, numbers: Sequence[int]) -> Iterator[tuple[int, int]]:
        for number in numbers:
            row = self.rows[number]
            if partition < len(row) and row[partition] != self.unassigned:
                yield number, row[partition]

    def held(self) -> dict[int, list[tuple[int, int]]]:
        """Returns the current (partition, row number) of all replicas, by drive."""
        held: dict[int, list[tuple[int, int]]] = {device: [] for device in self.plan.paths}
        for number, row in enumerate(self.rows):
            for partition, device in enumerate(row):
                if device != self.unassigned:
                    held[device].append((partition, number))
        return held

    def is_movable(self, partition: int, row_number: int) -> bool:
        movable = self._movable.get(partition)
        return not self._is_locked(partition) if movable is None else row_number in movable

    def release(self, partition: int, row_number: int) -> None:
        """Records that a replica has lost its drive. It may go anywhere, and the partition's assigned replicas stay."""
        self._movable[partition] = (*self._movable.get(partition, ()), row_number)

    def put(self, partition: int, row_number: int, device: int) -> None:
        """Assigns a replica to a drive, and removes it from its previous drive if it had one."""
        row = self.rows[row_number]
        if row[partition] != self.unassigned:
            self._account(row[partition], -1)
            # After the first move, the partition's other replicas stay in place.
            self._movable.setdefault(partition, (row_number,))
        row[partition] = device
        self._account(device, 1)

    def _account(self, device: int, change: int) -> None:
        path = self.plan.paths[device]
        leaf = path[-1]
        lacked = max(0, self.target[leaf] - self.have[leaf])
        self.have[leaf] += change
        lack = max(0, self.target[leaf] - self.have[leaf]) - lacked
        self.want[leaf] += lack
        for number in (ROOT, *path[:-1]):
            self.have[number] += change
            self.want[number] += lack
        if lack and not (lacked and self.want[leaf]):
            for number in (ROOT, *path[:-1]):
                self._wanting.pop(number, None)

    # Rules

    def surplus(self, device: int) -> int:
        leaf = self.plan.paths[device][-1]
        return self.have[leaf] - self.target[leaf]

    def faults(self, counts: Counts) -> tuple[int, ...]:
        """Counts a partition's violations of its tiers' limits for each level, regions first. All are 0 at best."""
        faults = [0, 0, 0, 0]
        least, most, levels = self.least, self.most, self.plan.levels
        for number, count in counts.items():
            if count > most[number] and number != ROOT:
                faults[levels[number] - 1] += count - most[number]
            for must in self._musts[number]:
                if counts.get(must, 0) < least[must]:
                    faults[levels[must] - 1] += least[must] - counts.get(must, 0)
        return tuple(faults)

    def faulty(self) -> list[int]:
        """Returns the partitions that violate the limits of a tier. All replicas must be assigned.

        A drive's *unit* is its widest tier that may hold at most one replica of a partition. Units with the same parent
        and no minimum are interchangeable, so one verdict serves all partitions whose distinct units have the same
        parents. A large ring has few such combinations.
        """
        units, kinds = {}, {}
        for device, path in self.plan.paths.items():
            leaf = path[-1]
            unit = units[device] = next((each for each in path if self.most[leaf] and self.most[each] == 1), leaf)
            kinds[device] = unit if self.least[unit] or not self.most[unit] else self.plan.parents[unit]
        verdicts: dict[object, bool] = {}
        found = []
        pairs = zip(placements(self.rows, units), placements(self.rows, kinds), strict=True)
        for partition, (own, kind) in enumerate(pairs):
            key = kind if len(set(own)) == len(own) else (own,)
            if (is_faulty := verdicts.get(key)) is None:
                is_faulty = verdicts[key] = self.faults(self.counts(partition)) != NO_FAULTS
            if is_faulty:
                found.append(partition)
        return found

    def place_for(self, counts: Counts, wanting: bool) -> int | None:
        """Chooses a drive for one more replica of a partition with these counts, or returns None.

        Tiers that are below their minimum come first, and no tier exceeds its maximum.

        wanting: Choose only among underfull drives, at random and weighted by their deficit. Otherwise the largest
        deficit wins.
        """
        leaf = self._descend(ROOT, counts, self._lacking(counts), wanting)
        return None if leaf is None else self.plan.devices[leaf]

    def places_for(self, counts: Counts, among: Sequence[int]) -> Iterator[int]:
        """Yields all drives that may take one more replica of a partition with these counts.

        among: The number of candidate drives in each tier. Tiers with 0 are skipped. The caller may lower the numbers
        while it iterates.
        """
        lacking = self._lacking(counts)
        pending = [ROOT]
        while pending:
            number = pending.pop()
            if not among[number]:
                continue
            if not self.plan.children[number]:
                yield self.plan.devices[number]
            pending += self._options(number, counts, lacking, self.plan.children[number])

    def _lacking(self, counts: Counts) -> frozenset[int]:
        """Returns the tiers that are below their minimum, together with their ancestors."""
        lacking = _NOTHING
        for must in self._all_musts:
            if counts.get(must, 0) < self.least[must]:
                lacking = lacking | {must, *self._ancestors(must)}
        return lacking

    def _ancestors(self, number: int) -> Iterator[int]:
        while number != ROOT:
            number = self.plan.parents[number]
            yield number

    def _options(self, number: int, counts: Counts, lacking: frozenset[int], children: list[int]) -> list[int]:
        """Returns those of a tier's `children` that may take another replica.

        Any children below their minimum are returned instead, or else those that contain such a tier.
        """
        most = self.most
        if number in lacking:
            musts = [child for child in self._musts[number] if counts.get(child, 0) < self.least[child]]
            if not musts:
                musts = [c for c in self._musts[number] if c in lacking and counts.get(c, 0) < most[c]]
            if musts:
                return musts
        return [child for child in children if counts.get(child, 0) < most[child]]

    def _descend(self, number: int, counts: Counts, lacking: frozenset[int], wanting: bool) -> int | None:
        if not self.plan.children[number]:
            return number
        children = self._wanting_children(number) if wanting else self.plan.children[number]
        options = self._options(number, counts, lacking, children)
        if not wanting:
            if not options:
                return None
            choice = max(options, key=lambda child: (self.target[child] - self.have[child], self.random.random()))
            return self._descend(choice, counts, lacking, wanting)
        want = self.want
        options = [child for child in options if want[child] > 0]
        while options:
            choice = self._weighted_choice(options)
            found = self._descend(choice, counts, lacking, wanting)
            if found is not None:
                return found
            options.remove(choice)
        return None

    def _wanting_children(self, number: int) -> list[int]:
        """Returns the children that have an underfull drive. A tier may have hundreds of others."""
        found = self._wanting.get(number)
        if found is None:
            found = self._wanting[number] = [child for child in self.plan.children[number] if self.want[child]]
        return found

    def _weighted_choice(self, options: list[int]) -> int:
        if len(options) == 1:
            return options[0]
        point = self.random.random() * sum(self.want[option] for option in options)
        for option in options:
            point -= self.want[option]
            if point < 0:
                return option
        return options[-1]


def _count(counts: Counts, path: Sequence[int], change: int) -> None:
    for number in path:
        counts[number] = counts.get(number, 0) + change
