"""The pure rules that select the shards to split or to merge, and the bounds of a split.

A database splits above shard_size names, and neighbours merge if they have less than half of that together. Any two
neighbours that a split creates have more, so changes cannot alternate. Tombstones expire, so they cause no split. They
only postpone a merge that would copy too many of them.
"""

from collections.abc import Mapping, Sequence

from objstore.container.passes.shard.shard_map import RANGES_MAX, ShardMap
from objstore.core.wire.shard_range import ShardRange

TOMBSTONES_MAX = 1_000_000
"""The most tombstones that a merge copies."""
_MERGED_SHARE = 0.5
"""Neighbours merge if they have less than this share of shard_size."""
CHANGES_MAX = 4
"""The most changes of one root at a time. Each write in the range of a change stores its row twice."""
SOURCES_MAX = 16
_STEPS_PER_SHARD = 10
_FULL_STEPS = 9
"""The size of a shard that is not expected to grow. The rest is room for names that arrive out of order."""


def candidates(shard_map: ShardMap, shard_size: int, tombstones: Mapping[str, int]) -> list[tuple[ShardRange, ...]]:
    """Returns the sources of the changes that are due: the merges, and then the splits of the largest shards.

    shard_map: Its listed ranges must have current counts.
    tombstones: The numbers that are known, by the name of the shard.
    """
    changes = shard_map.changes
    if not shard_size or shard_map.own.deleted or len(changes) >= CHANGES_MAX:
        return []
    busy = {source.name for change in changes for source in change.sources}
    runs: list[list[ShardRange]] = []
    for each in (each for each in shard_map.listed if each.name not in busy):
        if runs and runs[-1][-1].upper == each.lower and is_due([*runs[-1], each], shard_size, tombstones):
            runs[-1].append(each)
        else:
            runs.append([each])
    due = [tuple(run) for run in runs if is_due(run, shard_size, tombstones)]
    return sorted(due, key=lambda run: (len(run) == 1, -run[0].object_count))


def is_due(sources: Sequence[ShardRange], shard_size: int, tombstones: Mapping[str, int]) -> bool:
    """Returns whether one source needs a split, or several need a merge."""
    name_count = sum(each.object_count for each in sources)
    if len(sources) == 1:
        return name_count > shard_size
    is_cheap = len(sources) <= SOURCES_MAX and sum(tombstones.get(each.name, 0) for each in sources) <= TOMBSTONES_MAX
    return is_cheap and name_count < _MERGED_SHARE * shard_size


def pieces_max(shard_map: ShardMap) -> int:
    """Returns the most destinations of a split. A merge may begin unless this is negative, so a full map can shrink."""
    return RANGES_MAX - len(shard_map.shards) - 1


def survey_step(shard_size: int) -> int:
    """Returns the number of names between two of the points from which split_bounds() selects."""
    return max(1, shard_size // _STEPS_PER_SHARD)


def split_bounds(points: Sequence[str], newest: Sequence[str], shard_size: int, count_max: int) -> list[str]:
    """Returns the inner bounds of at most count_max pieces.

    A database that grows at one end is cut into full pieces from the other end, so that only one small piece grows
    further. Any other database is cut into pieces that are half full.

    points: Every survey_step()-th name in order, without the greatest name.
    newest: The names that were written last, the latest first.
    """
    if not points or count_max < 2:
        return []
    step = survey_step(shard_size)
    full = max(1, shard_size * _FULL_STEPS // (_STEPS_PER_SHARD * step))
    sample = newest[: max(2, step)]
    edge = min(max(2, len(points) // _STEPS_PER_SHARD), len(points) - 1)
    if _are_most([name > points[-1 - edge] for name in sample]):
        bounds = points[full - 1 :: full]
    elif _are_most([name <= points[edge] for name in sample]):
        bounds = points[-full::-full][::-1]
    else:
        bounds = []
    if 0 < len(bounds) < count_max:
        return list(bounds)
    count = min(max(2, 2 * len(points) * step // shard_size), count_max, len(points) + 1)
    return [points[max(index * len(points) // count, index) - 1] for index in range(1, count)]


def _are_most(facts: Sequence[bool]) -> bool:
    return 4 * sum(facts) >= 3 * len(facts) > 0
