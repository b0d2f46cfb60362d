"""The short first step with which a new drive relieves nearly full ones. This module does no I/O.

The source of a move receives every write and keeps its data until the whole step has been copied (ring/moves.py). On
full drives, uploads would thus fail for the hours that a large step takes. The first step therefore moves only a few
partitions of each drive, and their space is freed before the others follow (steps.py).
"""

import copy
import math
from collections import Counter

from objstore.cluster.rebalance.plan import DriveUsage
from objstore.ring.builder.state import RingBuilder

NEARLY_FULL = 0.1
"""A drive is nearly full if its free space is less than this share of its data."""
FREED_SHARE = 0.02
"""The share of each drive's data that the first step moves. It is twice the default reserve."""
FREED_BYTES_MIN = 1 << 30
"""Copying this much takes less time than the waits of an additional step."""
_SHORTENED_SHARE_MAX = 0.5
"""A first step that would keep more of the moves than this is not worth an additional step."""


def shorten_step(ring: str, before: RingBuilder, after: RingBuilder, usage: DriveUsage, now_s: int) -> int:
    """Takes back most moves of the rebalance that led to `after`, if a drive is nearly full and the step is long.

    Returns the bytes that the remaining moves free, or 0 if `after` is unchanged. Drives fill evenly, so those that
    `usage` has measured stand for all.
    """
    partition_bytes = usage.partition_bytes.get(ring)
    if not partition_bytes or before.rows is None or after.rows is None or before.removed:
        return 0
    held = before.part_counts()
    if list(map(len, before.rows)) != list(map(len, after.rows)) or not any(
        usage.room.get((each.ip, each.port, each.device), math.inf) < NEARLY_FULL * held[each.id] * partition_bytes
        for each in before.live_devices()
    ):
        return 0
    moves = [
        (partition, source)
        for old, new in zip(before.rows, after.rows, strict=True)
        for partition, (source, destination) in enumerate(zip(old, new, strict=True))
        if source != destination
    ]
    kept, given = set[int](), Counter[int]()
    for partition, source in moves:
        if given[source] < max(FREED_SHARE * held[source], FREED_BYTES_MIN / partition_bytes):
            kept.add(partition)
            given[source] += 1
    if given.total() > _SHORTENED_SHARE_MAX * len(moves):
        return 0
    postponed = {partition for partition, _ in moves} - kept
    for old, new in zip(before.rows, after.rows, strict=True):
        for partition in (each for each in postponed if each < len(old)):
            new[partition] = old[partition]
    after.last_moves, after.last_moves_epoch_s = copy.copy(before.last_moves), before.last_moves_epoch_s
    after.hold(kept, now_s)
    after.keep_assignments()
    return given.total() * partition_bytes
