"""The first placement of all partitions, which achieves exact balance and exact dispersion in one pass. Pure.

The method is systematic sampling. All drives are laid out on a line, with each tier in one piece. A drive's length is
the number of replicas that it has yet to receive. A partition takes points at intervals of Q from a random start, where
Q is the number of partitions still to be placed. A tier of length 2.3 Q therefore gets 2 or 3 points, and after the
last partition every drive has exactly its planned number.

The order within each tier is shuffled continually, so that each drive shares partitions with many others. A lost drive
is then rebuilt from many sources.
"""

from collections.abc import Iterator
from random import Random

from objstore.ring.builder.plan import ROOT, TierPlan

_FULL_SHUFFLE = 16  # The most children that are fully shuffled. A larger tier gets half this many random swaps.


class Sampler:
    """Chooses the drives of each partition. `targets` has the replicas to place per tier (plan.integer_targets)."""

    def __init__(self, plan: TierPlan, targets: list[int], random: Random) -> None:
        self._plan = plan
        self._left = list(targets)
        self._random = random
        self._order = [[child for child in children if targets[child] > 0] for children in plan.children]
        for order in self._order:
            random.shuffle(order)

    def samples(self, partition_count: int) -> Iterator[list[int]]:
        """Yields `partition_count` lists of drive ids, which together use up the targets."""
        for unplaced in range(partition_count, 0, -1):
            yield self._sample(unplaced)

    def _sample(self, unplaced: int) -> list[int]:
        left, stirred = self._left, set[int]()
        leaves = []
        for point in range(int(self._random.random() * unplaced), left[ROOT], unplaced):
            number = ROOT
            while self._order[number]:
                if number not in stirred:
                    stirred.add(number)
                    self._stir(number, left[number] > unplaced)
                for child in self._order[number]:
                    if point < left[child]:
                        break
                    point -= left[child]
                number = child
            leaves.append(number)
        # The lengths shrink only now, because all points of one partition must be measured on the same line.
        for number in leaves:
            while number >= 0:
                left[number] -= 1
                number = self._plan.parents[number]
        return [self._plan.devices[number] for number in leaves]

    def _stir(self, number: int, has_several: bool) -> None:
        """Reorders a tier's children. With `has_several`, two points may fall in the tier, so adjacency matters."""
        order, random = self._order[number], self._random.random
        count = len(order)
        if count <= _FULL_SHUFFLE and has_several:
            self._random.shuffle(order)
            return
        for _ in range(_FULL_SHUFFLE // 2 if has_several else 1):
            one, other = int(random() * count), int(random() * count)
            order[one], order[other] = order[other], order[one]
