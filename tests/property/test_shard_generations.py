"""However publications, reports and exchanges are ordered, a replica's table is exactly one generation."""

import random
from contextlib import ExitStack, closing
from itertools import permutations

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.wire.shard_range import ShardState
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container import generations, shards
from objstore.storage.db.container.stat_changes import initialize

ROOT = "a/c"


def stamp(number):
    return Timestamp(number).normal


def live(name, state):
    return generations.note(name, stamp(1), 0)._replace(deleted=0, state=int(state))


def random_maps(rng):
    """Returns the ranges of successive generations. A name that has left the map never returns."""
    maps, names = {}, []
    for number in range(1, 8):
        names = [name for name in names if rng.random() < 0.7] + [f".shards_a/{number}"]
        states = [ShardState.FOUND, ShardState.ACTIVE]
        maps[stamp(number)] = [live(ROOT, ShardState.SHARDED), *(live(name, rng.choice(states)) for name in names)]
    return maps


def exchange(sender, receiver):
    shards.merge_ranges(receiver, shards.read_ranges(sender, with_deleted=True, with_own=True))


@pytest.mark.parametrize("seed", range(20))
def test_each_table_is_one_generation_and_replicas_converge(seed):
    rng = random.Random(seed)
    maps = random_maps(rng)
    with ExitStack() as stack:
        replicas = [stack.enter_context(closing(Connection(":memory:"))) for _ in range(3)]
        for replica in replicas:
            initialize(replica, "a", "c", Timestamp(1), Timestamp(1), 0, "id", {})
        for _ in range(40):
            replica, other = rng.sample(replicas, 2)
            before, generation = shards.map_state(replica).generation, rng.choice(list(maps))
            match rng.randrange(3):
                case 0:
                    shards.merge_ranges(replica, generations.published(generation, maps[generation]))
                case 1:
                    exchange(other, replica)
                case 2:
                    counts = {"object_count": rng.randrange(9), "meta_timestamp": stamp(rng.randrange(1, 9))}
                    report = rng.choice(maps[generation][1:])._replace(timestamp=generation, **counts)
                    is_removed = generation <= before and report.name not in {each.name for each in maps[before]}
                    assert bool(shards.merge_counts(replica, [report]).removed) == is_removed
            state, ranges = shards.map_state(replica), shards.read_ranges(replica, with_own=True)
            assert state.generation >= before
            assert {(i.name, i.state) for i in ranges} == {(i.name, i.state) for i in maps.get(state.generation, ())}
            assert (state.object_count, state.bytes_used) == shards.usage(replica)
        for _ in range(2):
            for sender, receiver in permutations(replicas, 2):
                exchange(sender, receiver)
        assert len({tuple(shards.read_ranges(replica, with_own=True)) for replica in replicas}) == 1
        for sender, receiver in permutations(replicas, 2):
            assert not shards.range_changes(receiver, shards.read_ranges(sender, with_deleted=True, with_own=True))
