"""The databases of a name at one generation."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.core.wire.shard_routes import ShardRoutes

ROOT, ACTIVE, FOUND = "a/c", ShardState.ACTIVE, ShardState.FOUND


def shard(lower, upper, state=ACTIVE, name=None):
    return ShardRange(name or f".shards_a/{lower}-{upper}", "1", lower, upper, 0, 0, "1", 0, state, "1", None, 0, -1)


SPLITTING = [shard("m", ""), shard("f", "m"), shard("", "f"), shard("f", "h", FOUND), shard("h", "m", FOUND)]


@pytest.mark.parametrize(
    ("name", "expected"),
    [("a", ["-f"]), ("f", ["-f"]), ("f0", ["f-m", "f-h"]), ("h", ["f-m", "f-h"]), ("m", ["f-m", "h-m"]), ("n", ["m-"])],
)
def test_a_name_has_one_listed_database_and_at_most_a_second_one(name, expected):
    assert ShardRoutes.of(ROOT, "1", SPLITTING).databases_for(name) == tuple(f".shards_a/{each}" for each in expected)


def test_the_root_is_listed_until_a_shard_is_active():
    routes = ShardRoutes.of(ROOT, "1", [shard("", "f", FOUND), shard("f", "", FOUND), shard("", "", name=ROOT)])
    assert routes.databases_for("g") == (ROOT, ".shards_a/f-")


@pytest.mark.parametrize(
    "ranges",
    [
        [shard("", "f")],
        [shard("f", "")],
        [shard("", "f"), shard("g", "")],
        [shard("", "g"), shard("f", "")],
        [shard("", ""), shard("", "", name=".shards_a/twin")],
        [shard("", "", name="other/c")],
        [shard("", "", FOUND, name=".shards_other/c")],
    ],
    ids=["no end", "no start", "gap", "overlap", "twins", "another account", "another account's shard"],
)
def test_invalid_ranges_are_refused(ranges):
    with pytest.raises(BadRequest):
        ShardRoutes.of(ROOT, "1", ranges)
