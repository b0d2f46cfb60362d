"""The worker's cache of the routes of sharded containers."""

from objstore.core.wire.shard_routes import ShardRoutes, Span
from objstore.proxy.server.shards.route_cache import RouteCache


def is_fetched(cache, root, wanted="1", found="1", size=1):
    fetches = []
    routes = ShardRoutes(found, [Span("", "", "")] * size)
    cache.get(root, wanted, lambda: fetches.append(root) or routes)
    return bool(fetches)


def test_routes_are_fetched_only_for_a_later_generation():
    cache = RouteCache()
    assert [is_fetched(cache, "a/c", each, each) for each in "22132"] == [True, False, False, True, False]


def test_the_least_recently_used_routes_make_room():
    cache = RouteCache(spans_max=4)
    assert [is_fetched(cache, root, size=2) for root in "abacab"] == [True, True, False, True, False, True]


def test_routes_above_the_limit_are_cached_alone():
    cache = RouteCache(spans_max=4)
    assert [is_fetched(cache, root, size=5) for root in "aaba"] == [True, False, True, True]
