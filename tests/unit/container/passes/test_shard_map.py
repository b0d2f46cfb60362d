"""The map of a root and the rules that plan its changes, with sorted lists of names in place of databases."""

import random
from bisect import bisect_right
from dataclasses import replace

import pytest

from objstore.container.passes.shard import planning
from objstore.container.passes.shard.settings import ContainerSharderSettings
from objstore.container.passes.shard.shard_map import RANGES_MAX, ShardMap, StepKind, is_cover
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.shard_range import ShardState

ROOT = "AUTH_a/c"
NOW = Timestamp.from_seconds(1000)
"""The clock stands still, so only the map itself can order its generations."""
UNSHARDED = ShardMap.of_table(ROOT, [])


def after(shard_map, step):
    match step.kind:
        case StepKind.PUBLISH:
            return replace(shard_map, published=shard_map.generation)
        case StepKind.COPY:
            return shard_map.with_copy({each.name: (0, 0) for each in step.change.destinations})
        case StepKind.ACTIVATE:
            return shard_map.activated(step.change, NOW)
        case StepKind.RETIRE:
            return shard_map.without_retired(NOW)
    return shard_map.dissolved(NOW)


def finished(shard_map):
    while step := next(shard_map.steps(), None):
        shard_map = after(shard_map, step)
    return shard_map


def split_at(*bounds):
    return finished(UNSHARDED.begun(UNSHARDED.listed, bounds, NOW))


class Bucket:
    """`names` has the live names in the order of their writes, and `copied_count` the rows that changes have copied."""

    def __init__(self, shard_size):
        self.shard_size, self.map, self.names, self.copied_count = shard_size, UNSHARDED, [], 0

    def counts(self):
        names = sorted(self.names)
        ends = [bisect_right(names, each.upper) if each.upper else len(names) for each in self.map.listed]
        return {each.name: end - start for each, start, end in zip(self.map.listed, [0, *ends], ends, strict=False)}

    def plan(self):
        """Begins one change, and returns its sources or None."""
        for sources in planning.candidates(self.map.counted(self.counts()), self.shard_size, {}):
            rows = [name for name in self.names if any(each.covers(name) for each in sources)]
            step = planning.survey_step(self.shard_size)
            points = sorted(rows)[step - 1 : -1 : step]
            bounds = planning.split_bounds(points, rows[::-1], self.shard_size, planning.pieces_max(self.map))
            assert bounds or len(sources) > 1
            self.map = self.map.begun(sources, bounds if len(sources) == 1 else [], NOW)
            self.copied_count += len(rows)
            return sources
        return None

    def settle(self):
        """Returns the number of sources of each change."""
        self.map, made = finished(self.map), []
        while sources := self.plan():
            made.append(len(sources))
            self.map = finished(self.map)
            assert len(made) < 1000, "the changes do not end"
        return made


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(20))
def test_each_name_has_one_listed_range_and_at_most_one_destination_at_every_step(seed):
    chance = random.Random(seed)
    bucket = Bucket(chance.choice([1, 2, 10, 25]))
    for _ in range(150):
        before, action = bucket.map, chance.random()
        if action < 0.08:
            bucket.names = list(dict.fromkeys([*bucket.names, *(f"{chance.randrange(999):03}" for _ in range(20))]))
        elif action < 0.11:
            low, high = sorted(f"{chance.randrange(999):03}" for _ in range(2))
            bucket.names = [name for name in bucket.names if not low <= name <= high]
        elif action < 0.12:  # The register is lost.
            bucket.map = ShardMap.of_table(ROOT, reversed(before.ranges), before.generation)
        elif action < 0.3:
            bucket.plan()
        elif steps := list(before.steps()):
            bucket.map = after(before, chance.choice(steps))
        found = bucket.map
        assert is_cover(found.listed)
        assert found.generation > before.generation or found.ranges == before.ranges
        assert len({each.name for each in found.ranges}) == len(found.ranges)
        sources = [each for change in found.changes for each in change.sources]
        assert len(set(sources)) == len(sources)
        assert sum(len(each.destinations) for each in found.changes) == sum(
            each.state == ShardState.FOUND for each in found.shards
        )
        for old, new in found.changes:
            assert (old[0].lower, old[-1].upper) == (new[0].lower, new[-1].upper)
            assert [each.upper for each in new[:-1]] == [each.lower for each in new[1:]]
    bucket.settle()
    assert ShardMap.parse(bucket.map.dump()) == bucket.map
    assert bucket.map.is_settled and not bucket.map.copied
    assert max(bucket.counts().values()) <= bucket.shard_size


@pytest.mark.parametrize("shard_size", [2, 10, 37, 100])
@pytest.mark.parametrize("order", [sorted, lambda names: sorted(names, reverse=True), list])
def test_the_pieces_of_a_split_need_no_further_change(shard_size, order):
    chance = random.Random(shard_size)
    for count in (shard_size + 1, 2 * shard_size - 1, 2 * shard_size, chance.randrange(shard_size + 1, 9 * shard_size)):
        bucket = Bucket(shard_size)
        bucket.names = order(f"{number:05}" for number in chance.sample(range(10**5), count))
        assert bucket.settle() == [1]


def test_a_name_that_comes_and_goes_causes_no_further_change():
    bucket = Bucket(10)
    bucket.names = list("abcdefghijk")
    assert bucket.settle() == [1]
    for names in ("abcdefghij", "abcdefghijk") * 2:
        bucket.names = list(names)
        assert bucket.settle() == []


@pytest.mark.parametrize("direction", [1, -1], ids=["ascending", "descending"])
def test_names_in_order_leave_full_shards_that_never_change_again(direction):
    bucket, seen = Bucket(100), set()
    for number in range(0, 2000, 5):
        bucket.names += [f"{5000 + direction * each:05}" for each in range(number, number + 5)]
        bucket.settle()
        seen.update(each.name for each in bucket.map.listed[::direction][:-1])
    counts = bucket.counts()
    assert seen <= set(counts) and min(counts[name] for name in seen) >= 80
    assert bucket.copied_count < 1.25 * len(bucket.names)


def test_thirty_million_names_split_in_one_change():
    points = [f"{number:04}" for number in range(30_000_000 // planning.survey_step(500_000))]
    bounds = planning.split_bounds(points, ["0300", "0007", "0599"], 500_000, planning.pieces_max(UNSHARDED))
    assert bounds == points[4:-1:5]


def test_an_emptied_bucket_ends_with_one_shard():
    bucket = Bucket(10)
    bucket.names = [f"{number:03}" for number in range(400)]
    bucket.settle()
    bucket.names = []
    assert min(bucket.settle()) > 1
    assert [(each.lower, each.upper) for each in bucket.map.shards] == [("", "")]


@pytest.mark.parametrize(
    ("sizes", "expected"),
    [
        pytest.param(
            [(0, 500_000), (0, 500_000)], [2], id="emptied shards merge before their tombstones are reclaimed"
        ),
        pytest.param([(0, 500_001), (0, 500_000)], [], id="many tombstones postpone a merge"),
        pytest.param([(100, 10**8), (60, 0)], [], id="tombstones cause no split"),
        pytest.param([(25, 0), (25, 0)], [], id="half of the size is not small"),
    ],
)
def test_names_and_tombstones(sizes, expected):
    found = split_at("m")
    counts, tombstones = ({each.name: size[i] for each, size in zip(found.listed, sizes, strict=True)} for i in (0, 1))
    assert list(map(len, planning.candidates(found.counted(counts), 100, tombstones))) == expected


def test_a_map_stays_within_its_limit():
    points = [f"{number:05}" for number in range(50_000)]
    for newest in (points[::-1], []):
        assert len(planning.split_bounds(points, newest, 10, planning.pieces_max(UNSHARDED))) == RANGES_MAX - 2
    table = UNSHARDED.begun(UNSHARDED.listed, points[: RANGES_MAX - 2], NOW)
    full = table.activated(*table.changes, NOW)
    assert planning.pieces_max(full) == 0
    assert planning.split_bounds(points, [], 10, planning.pieces_max(full)) == []


def test_a_size_of_zero_begins_nothing():
    assert planning.candidates(UNSHARDED.counted({ROOT: 10**9}), 0, {}) == []


def test_a_dissolved_root_holds_its_own_rows_and_is_sharded_again_under_a_new_epoch():
    sharded = split_at("m")
    found = finished(sharded.closed(NOW))
    assert found.ranges == found.listed == (found.own,) and found.is_settled
    assert (found.own.state, found.own.deleted) == (ShardState.ACTIVE, 0)
    assert found.begun(found.listed, ["m"], NOW).own.epoch > sharded.own.epoch


def test_only_a_table_that_swift_has_finished_is_adopted():
    own, first, second = split_at("m").ranges
    retired = first._replace(name=f"{first.name}0", deleted=1, state=ShardState.SHARDED)
    assert ShardMap.of_table(ROOT, [own, first, second, retired]) == ShardMap(own, (first, second), ZERO)
    for ranges in (
        [own._replace(state=ShardState.SHARDING)],
        [own._replace(state=ShardState.SHARDING), first, second],
        [own._replace(state=ShardState.ACTIVE), first._replace(state=ShardState.FOUND)],
        [own, first, second._replace(state=ShardState.CLEAVED)],
        [own, first._replace(state=ShardState.SHRINKING), second],
        [own, first],
        [own, first, second._replace(lower="k")],
    ):
        assert ShardMap.of_table(ROOT, ranges) is None


def test_a_map_gives_way_to_later_changes_of_swifts_sharder_but_not_to_an_empty_table():
    ours, swifts = split_at("m"), ShardMap.of_table(ROOT, split_at("f", "m").ranges)
    found = ours.reconciled(swifts)
    assert found.listed == swifts.listed and not any(found.steps())
    pending = found.begun(found.listed[:1], ["c"], ZERO)
    assert pending.generation > ours.generation and pending.reconciled(swifts).changes == pending.changes
    assert [step.kind for step in ours.reconciled(UNSHARDED).steps()] == [StepKind.PUBLISH]


def test_the_section_accepts_the_keys_of_swifts_sharder_and_no_misspelt_one():
    pairs = {"auto_shard": "true", "shard_container_threshold": "100", "cleave_batch_size": "2", "shard_sise": "9"}
    assert [problem.key for problem in ContainerSharderSettings.from_pairs(pairs)[1]] == ["shard_sise"]
