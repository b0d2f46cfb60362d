"""Replication of a bucket whose databases are split and merged. The destination records every change it is offered."""

import logging
import time
from contextlib import closing

import pytest

from objstore.core.bucket_replication.status import COMPLETED, PENDING
from objstore.core.timestamp import Timestamp
from objstore.core.wire.row_feed import RowQuery
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.database import Databases
from objstore.storage.db.maintenance.reclaim import reclaim
from tests.integration.jobs.copier.test_following import WEEK_S, objects, version_status
from tests.support.copier import ACCOUNT
from tests.support.sharder import ShardWorld


@pytest.fixture
def sharder(world):
    with closing(ShardWorld(world.nodes)) as found:
        yield found


def reclaimed_in_shards(world, sharder, root):
    """Reclaims in all replicas of the shards as if two weeks had passed, and returns the number of removed rows."""
    hashes = [world.replication.feed.secrets.hash_path(*each.name.split("/")) for each in sharder.map(root).listed]
    files = [path for each in hashes for path in world.nodes.directory.glob(f"node*/sd*/containers/*/*/*/{each}.db")]
    with closing(Databases(KIND, logging.getLogger("test"))) as shared:
        found = [shared.at(str(path.parents[4]), path.parents[2].name, path.stem) for path in files]
        return sum(reclaim(each, Timestamp.from_seconds(time.time() + 2 * WEEK_S), WEEK_S) for each in found)


def test_splits_and_merges_offer_no_row_again_and_none_that_precedes_the_rule(world, sharder):
    root = f"{ACCOUNT}/{world.name}"
    world.write("b old", "y old", "y deleted")
    world.delete("y deleted")
    world.replicate(world.rule())
    world.write("a", "z")
    assert world.copy() == objects("a", "z")
    changes = (
        lambda: sharder.split(root, ["m"]),
        lambda: sharder.split(root, ["x"]),
        lambda: sharder.merge(root, 0, 3),
    )
    for number, change in enumerate(changes):
        keys = f"c{number}", f"n{number}", f"z{number}"
        world.write(*keys)
        change()
        assert world.status().pending_count == 3
        assert (version_status(world, "a"), version_status(world, keys[0])) == (COMPLETED, PENDING)
        assert world.copy() == objects(*keys) and world.copy(after_s=61) == []


@pytest.mark.long
def test_a_deletion_survives_several_changes_while_the_destination_is_down(world, sharder):
    root = f"{ACCOUNT}/{world.name}"
    world.replicate(world.rule())
    world.write("a", "k", "n", "z")
    world.copy()
    world.target.is_down = True
    world.delete("k")
    sharder.split(root, ["m"])
    world.delete("z")
    sharder.split(root, ["f"])
    assert reclaimed_in_shards(world, sharder, root) == 0
    sharder.merge(root, 1, 3)
    assert world.copy(after_s=61) == [] and reclaimed_in_shards(world, sharder, root) == 0
    world.target.is_down = False
    assert world.copy() == [("k", "marker"), ("z", "marker")]
    world.copy(after_s=61)
    assert reclaimed_in_shards(world, sharder, root) == 6


@pytest.mark.long
def test_every_write_is_offered_at_each_step_of_a_change(world, sharder):
    root, keys = f"{ACCOUNT}/{world.name}", (f"{letter}{number}" for number in range(99) for letter in "az")
    world.replicate(world.rule())
    for begin in (lambda: sharder.begin(root, ["m"]), lambda: sharder.begin_merge(root, 0, 2)):
        begin()
        while sharder.step(root):
            started_s, written = time.time(), (next(keys), next(keys))
            world.write(*written)
            assert set(world.copy()) >= set(objects(*written)) and world.status().recovery_point_s > started_s


@pytest.mark.long
def test_a_shard_that_is_retired_while_it_is_read_is_followed_by_its_successors(world, sharder):
    root = f"{ACCOUNT}/{world.name}"
    world.replicate(world.rule())
    sharder.split(root, ["m"])
    world.write("a", "z")
    replies = world.replication.feed.ask([root], RowQuery(limit=10))
    retired = next(replies).replies[0].shards[-1]
    sharder.split(root, ["x"])
    assert world.client.request("HEAD", f"/v1/{retired}").status == 404
    assert {row.name for each in replies for reply in each.replies for row in reply.rows} == {"a", "z"}
