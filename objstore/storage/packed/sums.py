"""The number of objects in each partition and the sum of their fingerprints, from which replicas' digests are made.

The index stores the sums as of its checkpoint, and each process adds the effect of its tail. The work therefore grows
with the number of writes, and not with the number of objects.
"""

from collections import Counter
from collections.abc import Iterable

from objstore.storage.packed.rows import fingerprint

Sums = tuple[int, int]
"""A number of objects, and the sum of their fingerprints."""
EMPTY: Sums = (0, 0)


class SumChanges:
    """The differences that changed rows make to the sums of their partitions."""

    __slots__ = ("_shift", "_counts", "_totals")

    def __init__(self, power: int) -> None:
        self._shift = 32 - power
        self._counts = Counter[int]()
        self._totals = Counter[int]()

    @property
    def partitions(self) -> list[int]:
        return sorted(self._counts)

    def add(self, fingerprints: Iterable[tuple[bytes, int]], sign: int = 1) -> None:
        """Adds the fingerprints of keys, or subtracts them if `sign` is -1."""
        for key, value in fingerprints:
            partition = int.from_bytes(key[:4]) >> self._shift
            self._counts[partition] += sign
            self._totals[partition] += sign * value

    def add_rows(self, rows: Iterable[tuple[bytes, bytes]], sign: int = 1) -> None:
        """Works like add(), for keys with their rows. An empty row counts as no object."""
        self.add([(key, fingerprint(key, row)) for key, row in rows if row], sign)

    def applied(self, partition: int, sums: Sums) -> Sums:
        return sums[0] + self._counts.get(partition, 0), sums[1] + self._totals.get(partition, 0)
