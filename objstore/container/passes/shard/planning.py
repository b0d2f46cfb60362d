"""The pure rules that select the shards to split or to merge, and the bounds of a split.

Both rules use one measure, the weight of a database. A database splits above shard_size, and neighbours merge if they
weigh less than half of it together. Any two neighbours that a split creates weigh more than that, so changes cannot
alternate.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from objstore.container.passes.shard.shard_map import RANGES_MAX, ShardMap
from objstore.wire.shard_range import ShardRange

TOMBSTONES_PER_NAME = 4
"""Tombstones make a file large, so they count. They count less than names, so that emptied shards merge before their
tombstones are reclaimed."""
CHANGES_MAX = 8
"""The most changes of one root at a time. Each write in the range of a change stores its row twice."""
SOURCES_MAX = 16
_STEPS_PER_SHARD = 10
_FULL_STEPS = 9
"""The size of a shard that is not expected to grow. The rest is room for names that arrive out of order."""


def weight(name_count: int, tombstone_count: int) -> int:
    """Returns the weight of a database. A negative number of tombstones means that it is unknown."""
    return name_count + max(tombstone_count, 0) // TOMBSTONES_PER_NAME


def is_due(weights: Sequence[int], shard_size: int) -> bool:
    """Returns whether one database of this weight needs a split, or several need a merge."""
    return weights[0] > shard_size if len(weights) == 1 else 2 * sum(weights) < shard_size


def candidates(shard_map: ShardMap, weights: Mapping[str, int], shard_size: int) -> list[tuple[ShardRange, ...]]:
    """Returns the sources of the changes that may begin: the merges, and then the splits of the largest shards.

    weights: The weights by name. A listed range that has none is left alone.
    """
    changes = shard_map.changes
    if not shard_size or shard_map.own.deleted or len(changes) >= CHANGES_MAX or room(shard_map) < 1:
        return []
    busy = {source.name for change in changes for source in change.sources}
    idle = {name: value for name, value in weights.items() if name not in busy}
    large = [each for each in shard_map.listed if each.name in idle and is_due([idle[each.name]], shard_size)]
    large.sort(key=lambda each: -idle[each.name])
    merges = [run for run in _small_runs(shard_map.listed, idle, shard_size) if len(run) > 1]
    return merges + [(each,) for each in large if pieces_max(shard_map) > 1]


def room(shard_map: ShardMap) -> int:
    return RANGES_MAX - len(shard_map.shards)


def pieces_max(shard_map: ShardMap) -> int:
    """Returns the most destinations of a split. Even a full map keeps room for a merge."""
    return room(shard_map) - 1


def survey_step(shard_size: int) -> int:
    """Returns the weight between two of the points from which split_bounds() selects."""
    return max(1, shard_size // _STEPS_PER_SHARD)


def split_bounds(points: Sequence[str], newest: Sequence[str], shard_size: int, count_max: int) -> list[str]:
    """Returns the inner bounds of at most count_max pieces.

    A database that grows at one end is cut into full pieces from the other end, so that only one small piece grows
    further. Any other database is cut into pieces that are half full.

    points: The names at each survey_step() of weight, in order, without the source's upper bound.
    newest: The names that were written last, the latest first.
    """
    if not points:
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


def _small_runs(
    listed: Sequence[ShardRange], weights: Mapping[str, int], shard_size: int
) -> Iterator[tuple[ShardRange, ...]]:
    run: list[ShardRange] = []
    for each in listed:
        fits = each.name in weights and len(run) < SOURCES_MAX
        if run and not (fits and is_due([weights[item.name] for item in (*run, each)], shard_size)):
            yield tuple(run)
            run = []
        if each.name in weights:
            run.append(each)
    yield tuple(run)
