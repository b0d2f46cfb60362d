"""Listings, counts and shards of a bucket with entries, through a proxy. The rows are sent directly to the servers."""

import json
from contextlib import closing
from urllib.parse import urlencode

import pytest

from objstore.backend.peers.direct_client import DirectClient
from objstore.core.entries import key_of
from objstore.core.listing import Selection
from objstore.core.wire import container_info
from objstore.core.wire.consistency.times import SPREAD
from objstore.core.wire.shard_range import WANTS_ROWS
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.runtime import green
from tests.support.database_replicas import Replicas
from tests.support.databases import NOW, row
from tests.support.entry_rows import expected_page, live_rows, marker, removal, shown_rows, version
from tests.support.identities import KEYED
from tests.support.sharder import ShardWorld
from tests.support.sharding import Sharding
from tests.support.storage_nodes import StorageNodes, eventually

ROOT, PATH = "AUTH_a/c", "/v1/AUTH_a/c"
HISTORIES = [
    *(row("a", 1), version("a", 2)),
    *(version("d/1", 1), marker("d/1", 2)),
    *(row("f", 1), version("f", 2), version("f", 3)),
    *(version("g/1", 1), row("g/1", 2)),
    *(version("m", 1), marker("m", 2)),
    row("z", 1),
]
QUERIES = [{}, {"delimiter": "/"}, {"marker": "f"}, {"marker": "f\0:"}, {"limit": 2, "reverse": True, "marker": "g"}]


class Bucket:
    def __init__(self, nodes):
        self.proxy, self.rows = nodes.proxy(), []
        self.world = ShardWorld(nodes, proxies=[self.proxy])
        assert self.proxy.put(PATH).status == 201

    def close(self):
        self.world.close()

    def store(self, rows, path=ROOT, replicas=(0, 1, 2)):
        peers, body = self.world.peers, json.dumps([each._asdict() for each in rows]).encode()
        nodes = [peers.place(path)[1][each] for each in replicas]
        replies = peers.request(path, "UPDATE", [("X-Timestamp", NOW.internal)], body, nodes=nodes)
        assert {each.status for each in replies} == {202}
        self.rows += rows

    def route(self, rows):
        routes = ShardRoutes.of(ROOT, "", self.world.map(ROOT).ranges)
        for each in rows:
            self.store([each], routes.listed_for(each.name))

    def page(self, headers=(), **query):
        response = self.proxy.get(PATH, headers, query=urlencode(query))
        assert response.status in (200, 204)
        return json.loads(response.body or b"[]")

    def check_listings(self):
        for query in QUERIES:
            for of_versions in (False, True):
                expected = expected_page(self.rows, Selection(**{"limit": 99, **query}, is_of_versions=of_versions))
                assert self.page(**query, of_versions=of_versions) == expected, query

    def await_counts(self):
        live = live_rows(self.rows)
        shown, size = len(shown_rows(self.rows)), sum(each.size for each in live)

        def is_counted():
            infos = [container_info.decode(0, each.headers) for each in self.world.peers.request(ROOT, "HEAD")]
            (in_account,) = json.loads(self.proxy.get("/v1/AUTH_a").body)
            counts = {(info.object_count, info.entry_count, info.bytes_used) for info in infos}
            return counts == {(shown, len(live), size)} and (in_account["count"], in_account["bytes"]) == (shown, size)

        eventually(is_counted, "the root and the account have the counts")


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path) as started:
        yield started


@pytest.fixture
def bucket(nodes):
    with closing(Bucket(nodes)) as made:
        yield made


def test_clients_see_the_current_rows_and_daemons_all_of_them(bucket):
    bucket.store(HISTORIES)
    bucket.check_listings()
    bucket.await_counts()
    partition, members = bucket.world.peers.place(ROOT)
    with closing(DirectClient(KEYED, conn_timeout_s=9, node_timeout_s=9, monotonic=green.monotonic)) as client:
        assert list(client.page(members[0], partition, "AUTH_a", "c", "").names) == sorted(r.name for r in HISTORIES)


@pytest.mark.parametrize("is_sharded", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_bucket_with_only_a_marker_cannot_be_deleted(bucket, is_sharded):
    if is_sharded:
        bucket.world.split(ROOT, ["k"])
    bucket.route([marker("k", 1)])
    assert (bucket.page(), bucket.proxy.delete(PATH).status) == ([], 409)
    bucket.route([removal(marker("k", 1))])
    assert bucket.proxy.delete(PATH).status == 204


@pytest.mark.parametrize("can_repair", [True, False])
def test_a_key_is_listed_although_a_majority_omits_it(bucket, nodes, monkeypatch, can_repair):
    """One replica has missed the marker's removal, and the other one the version."""
    monkeypatch.setattr("objstore.container.handlers.read.EXACT_COUNT_MAX", 0)
    bucket.store([row("a")])
    bucket.store([version("k", 1), marker("k", 2)], replicas=(0, 2))
    bucket.store([removal(marker("k", 2))], replicas=(1, 2))
    nodes.unplug(bucket.world.peers.place(ROOT)[1][2].id)
    nodes.refuses = lambda kind, node, environ: not can_repair and environ["REQUEST_METHOD"] == SPREAD
    assert [item["name"] for item in bucket.page()] == ["a", "k"]
    bucket.check_listings()


def test_entries_follow_bounds_that_were_chosen_before_versioning(bucket):
    bucket.store([each for each in HISTORIES if "\0" not in each.name])
    bucket.world.split(ROOT, ["f", "m"])
    bucket.route([each for each in HISTORIES if "\0" in each.name])
    bucket.check_listings()
    bucket.await_counts()
    bucket.route([removal(marker("m", 2)), marker("f", 4), marker("a", 4)])
    bucket.await_counts()
    assert [item["name"] for item in bucket.page([WANTS_ROWS])] == sorted({each.name for each in bucket.rows})


@pytest.mark.long
def test_a_retired_root_forwards_an_entry_to_the_shard_of_its_key(bucket):
    bucket.store(HISTORIES)
    bucket.world.split(ROOT, ["f"])
    bucket.store([version("f", 9)])
    eventually(lambda: bucket.page(prefix="f") == expected_page(bucket.rows, Selection(9, prefix="f")), "it is listed")
    bucket.world.merge(ROOT, 0, 2)
    bucket.check_listings()
    bucket.await_counts()


@pytest.mark.long
def test_a_bucket_with_few_keys_and_many_rows_is_split_between_its_keys(bucket):
    bucket.store([marker(key, at) for key, count in (("a", 4), ("b", 25), ("c", 8)) for at in range(1, count + 1)])
    bucket.await_counts()
    bucket.world.settle()
    shards = bucket.world.map(ROOT).listed
    assert len(shards) > 1 and all(each.upper == key_of(each.upper) for each in shards)
    bucket.check_listings()
    bucket.await_counts()


@pytest.mark.long
def test_a_history_is_listed_while_it_is_divided_between_a_root_and_a_shard_of_swift(bucket, nodes):
    bucket.store(HISTORIES)
    with closing(Replicas(nodes, "container")) as databases:
        sharding = Sharding(databases, ROOT, ["f", "m"]).begin()
        assert databases.broker(0, names=ROOT.split("/")).shard_for_update(HISTORIES[5].name).upper == "f"
        bucket.store([removal(version("f", 3))], sharding.shards[0].name)
        bucket.store([removal(marker("m", 2))], sharding.shards[1].name)
        bucket.check_listings()
        sharding.finish()
        bucket.check_listings()
