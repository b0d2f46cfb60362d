"""Computes the primaries and handoffs of a partition, in the same order as Swift.

These are pure functions over the rows of a ring. Each row is one replica, and entry p of a row is a drive's id. The
last row may be shorter, for a fractional replica count.

Swift has placed existing objects in this order, so it must match exactly. Erasure coding derives the fragment
number from the position, and data on a handoff is found only if all nodes look in the same place. See
doc/formats/rings.md.
"""

import hashlib
from array import array
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, islice

TIERS = 4
_SPREAD_PARTITIONS = 65536  # A walk visits at most about this many partitions.


@dataclass(frozen=True, slots=True)
class TierIndex:
    """The failure domains that the search for handoffs compares.

    keys: For each drive in use, (region, (region, zone), (region, zone, ip), id).
    totals: The number of distinct keys in each tier.
    """

    keys: Mapping[int, tuple[Hashable, ...]]
    totals: tuple[int, ...]

    @classmethod
    def of(cls, keys: Mapping[int, tuple[Hashable, ...]]) -> TierIndex:
        """Builds the index. `keys` has only drives that hold a partition, because a walk never reaches the others."""
        return cls(keys, tuple(len({device[tier] for device in keys.values()}) for tier in range(TIERS)))


def primary_ids(rows: Sequence[Sequence[int]], partition: int) -> list[int]:
    """Returns the ids of the drives that a partition is assigned to, in row order and without duplicates."""
    ids: list[int] = []
    for row in rows:
        if partition < len(row) and row[partition] not in ids:
            ids.append(row[partition])
    return ids


def partitions_of(rows: Sequence[array[int]], device: int) -> Iterator[int]:
    """Yields the partitions that are assigned to a drive, in row order and with duplicates."""
    for row in rows:
        # A search for bytes is many times faster than row.index(). It also finds matches that straddle two entries.
        data, size = row.tobytes(), row.itemsize
        if device >> 8 * size:
            continue
        wanted, position = array(row.typecode, [device]).tobytes(), -1
        while (position := data.find(wanted, position + 1)) >= 0:
            if not position % size:
                yield position // size


def placements(rows: Sequence[Sequence[int]], labels: Mapping[int, int] | None = None) -> Iterator[tuple[int, ...]]:
    """Yields the drive ids of each partition in order, or their labels. It is the fastest way to walk a table."""
    entries = [iter(row) if labels is None else map(labels.__getitem__, row) for row in rows]
    whole = zip(*(islice(each, len(rows[-1])) for each in entries), strict=True)  # The last row may be short.
    return chain(whole, zip(*entries[:-1], strict=True))


def handoff_ids(rows: Sequence[Sequence[int]], part_shift: int, partition: int, tiers: TierIndex) -> Iterator[int]:
    """Yields every other drive in use, starting with the most distant failure domains. Callers usually stop early.

    There are four walks over the partitions, each from a start that depends on the partition. They find drives in new
    regions, in new zones, on new hosts, and then all remaining drives. A walk may skip partitions, typically the first
    one of a small ring. Drives that were missed for that reason come last, after the point where other implementations
    stop.
    """
    used = set(primary_ids(rows, partition))
    seen = [{tiers.keys[device][tier] for device in used} for tier in range(TIERS)]
    for tier in range(TIERS):
        if len(seen[tier]) >= tiers.totals[tier]:
            continue
        for candidate in _walk(len(rows[0]), part_shift, partition):
            for row in rows:
                if candidate >= len(row):
                    continue
                device = row[candidate]
                if device in used or tiers.keys[device][tier] in seen[tier]:
                    continue
                yield device
                used.add(device)
                for level in range(TIERS):
                    seen[level].add(tiers.keys[device][level])
                if len(seen[tier]) >= tiers.totals[tier]:
                    break
            if len(seen[tier]) >= tiers.totals[tier]:
                break
    yield from sorted(tiers.keys.keys() - used)


def _walk(partition_count: int, part_shift: int, partition: int) -> Iterator[int]:
    """Yields the partitions whose drives are handoff candidates, in order."""
    digest = hashlib.md5(str(partition).encode("ascii"), usedforsecurity=False).digest()
    start = int.from_bytes(digest[:4], "big") >> part_shift
    step = max(1, partition_count // _SPREAD_PARTITIONS)
    wrapped = step - ((partition_count - start) % step)
    return chain(range(start, partition_count, step), range(wrapped, start, step))
