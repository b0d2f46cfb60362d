"""The container-sharders of in-process nodes, with shards of ten names."""

import json
from contextlib import closing

import pytest

from objstore.backend.daemon.sharding_reports import sharding_reports
from objstore.cluster.health.rules import sharding_problem
from objstore.container.passes.shard import planning
from objstore.container.passes.shard.steps import MapChanged
from objstore.core.errors import DomainError
from objstore.core.names import VERSIONS_PREFIX, wsgi_of
from objstore.core.stubs import BODIES_ACCOUNT
from objstore.storage import promises
from tests.support.damaged_nodes import damage_database
from tests.support.database_replicas import Replicas
from tests.support.sharder import ShardWorld
from tests.support.sharding import Sharding
from tests.support.storage_nodes import StorageNodes, eventually

ROOT = "AUTH_a/c"
SYSTEM = {"x-backend-allow-reserved-names": "true"}


def numbered(*bounds):
    return [f"o{number:03}" for number in range(*bounds)]


class Bucket:
    def __init__(self, nodes, root=ROOT):
        self.nodes, self.root, self.proxy, self.names = nodes, root, nodes.proxy(), set()
        self.world = ShardWorld(nodes, proxies=[self.proxy])
        assert self.request("PUT").status == 201

    def close(self):
        self.world.close()

    def request(self, method, name=""):
        return self.proxy.request(method, wsgi_of(f"/v1/{self.root}/{name}".rstrip("/")), SYSTEM)

    def put(self, names):
        assert {self.request("PUT", name).status for name in names} == {201}
        self.names.update(names)
        self.await_counts()

    def delete(self, names):
        assert {self.request("DELETE", name).status for name in names} == {204}
        self.names.difference_update(names)
        self.await_counts()

    def await_counts(self):
        def is_counted():
            heads = self.world.peers.request(self.root, "HEAD")
            return {each.headers.get("x-container-object-count") for each in heads} == {str(len(self.names))}

        eventually(is_counted, "every replica of the root has the count")

    def settled_sizes(self):
        """Runs the sharders, checks the listing, and returns the number of names in each shard."""
        self.world.settle()
        assert [row["name"] for row in json.loads(self.request("GET").body or b"[]")] == sorted(self.names)
        return [sum(map(each.covers, self.names)) for each in self.world.map(self.root).listed]

    def primaries(self):
        return [node.id for node in self.world.peers.place(self.root)[1]]

    def has_register(self):
        return bool(self.world.registers.read(self.root)[1])

    def lose_register(self):
        assert self.world.registers.remove(self.root, self.world.registers.read(self.root)[1])


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path) as started:
        yield started


@pytest.fixture
def bucket(nodes):
    with closing(Bucket(nodes)) as made:
        yield made


def test_a_bucket_splits_as_it_grows_and_merges_as_it_empties_and_costs_nothing_at_rest(bucket, nodes):
    bucket.put(numbered(10))
    assert not bucket.world.run() and not bucket.has_register()
    bucket.put(numbered(10, 20))
    assert bucket.settled_sizes() == [9, 9, 2]
    full = bucket.world.map(ROOT).listed[:2]
    bucket.put(numbered(20, 29))
    assert bucket.settled_sizes() == [9, 9, 9, 2]
    assert [each.name for each in bucket.world.map(ROOT).listed[:2]] == [each.name for each in full]
    bucket.delete(numbered(2, 28))
    assert bucket.settled_sizes() == [3]
    nodes.seen.clear()
    assert not bucket.world.run()
    assert not [seen for seen in nodes.seen if seen[0] == "object" or "sharder" in seen[4].get("HTTP_USER_AGENT", "")]
    assert list(bucket.world.reports.values()) == [{}] * 4


@pytest.mark.long
@pytest.mark.parametrize(
    ("root", "prefix", "expected"),
    [
        pytest.param(f"AUTH_a/{VERSIONS_PREFIX}c", "\0", [9, 2], id="versions"),
        pytest.param(f"{BODIES_ACCOUNT}/0", "", [9, 2], id="bodies"),
        pytest.param(".expiring_objects/1700000000", "", [11], id="queue"),
    ],
)
def test_hidden_containers_are_sharded_and_queues_are_not(nodes, root, prefix, expected):
    with closing(Bucket(nodes, root)) as bucket:
        bucket.put([f"{prefix}é {name}" for name in numbered(11)])
        assert bucket.settled_sizes() == expected


@pytest.mark.long
def test_buckets_are_sharded_without_strong_consistency(tmp_path):
    with StorageNodes(tmp_path, consistency="available") as nodes, closing(Bucket(nodes)) as bucket:
        bucket.put(numbered(11))
        stale = bucket.world.steps.load(ROOT)
        assert bucket.settled_sizes() == [9, 2]
        with pytest.raises(MapChanged):
            bucket.world.steps.begin(stale, stale.map.listed, ["m"])


def test_status_says_why_a_split_is_refused(bucket, monkeypatch):
    bucket.put(numbered(11))
    with monkeypatch.context() as limited:
        limited.setattr("objstore.container.passes.shard.planning.pieces_max", lambda shard_map: 0)
        assert bucket.world.run()["deferred"] == 1 and not bucket.world.map(ROOT).shards
    recon = bucket.world.reports[bucket.primaries()[0]]
    assert recon["sharding_stats"] == {"attempted": 1, "success": 0, "deferred": 1, "failure": 0}
    (report,) = sharding_reports(json.loads(json.dumps(recon)), 0)
    assert sharding_problem("n1", report) is None
    assert "it has reached the limit" in sharding_problem("n1", report._replace(stalled_s=1000)).text
    assert bucket.settled_sizes() == [9, 2]
    assert not sharding_reports(bucket.world.reports[bucket.primaries()[0]], 0)


def test_status_says_that_the_map_is_unavailable(bucket, nodes):
    bucket.put(numbered(11))
    nodes.refuses = lambda kind, node, environ: kind == "object"
    assert bucket.world.run()["failures"] == 1
    (report,) = sharding_reports(bucket.world.reports[bucket.primaries()[0]], 0)
    assert report.problem == "the object that stores its map of shards is unavailable: status 503"


@pytest.mark.long
def test_a_full_map_is_reported_and_its_shards_grow(bucket, monkeypatch):
    monkeypatch.setattr(planning, "RANGES_MAX", 3)
    bucket.put(numbered(30))
    assert bucket.world.run()["splits"] == 1
    assert len(bucket.world.map(ROOT).shards) == 2
    assert "raise shard_size" in bucket.world.reports[bucket.primaries()[0]]["shard_changes"][0]["problem"]


def test_a_later_primary_takes_over_only_after_a_time_without_progress(bucket):
    bucket.put(numbered(11))
    first = bucket.primaries()[:1]
    assert not bucket.world.run(without=first)
    bucket.world.restart(takeover_time=0)
    assert bucket.world.run(without=first)["splits"] == 1


@pytest.mark.long
def test_a_change_that_cannot_advance_does_not_hold_up_another(bucket, nodes):
    bucket.put(numbered(20))
    bucket.world.split(ROOT, ["o009"])
    stuck, _ = bucket.world.map(ROOT).listed
    bucket.world.begin(ROOT, ["o004"])
    bucket.world.begin(ROOT, ["o014"])
    bucket.world.step(ROOT)
    nodes.refuses = lambda kind, node, environ: environ["PATH_INFO"].endswith(stuck.name)
    counts = bucket.world.run()
    assert (counts["splits"], counts["failures"]) == (1, 1)
    nodes.refuses = lambda *_: False
    assert bucket.settled_sizes() == [5, 5, 5, 5]


@pytest.mark.long
@pytest.mark.parametrize("step_count", range(7))
def test_a_lost_register_is_rebuilt_from_the_root(bucket, step_count):
    bucket.put(numbered(16))
    bucket.world.split(ROOT, ["o004"])
    bucket.world.begin(ROOT, ["o009"])
    for _ in range(step_count):
        assert bucket.world.step(ROOT)
    bucket.lose_register()
    assert bucket.settled_sizes() == ([5, 5, 6] if step_count else [5, 9, 2])


@pytest.mark.long
def test_a_change_continues_while_a_write_of_the_map_is_in_doubt_and_a_node_is_down(tmp_path, monkeypatch):
    with StorageNodes(tmp_path, nodes=3, error_suppression_limit="1000") as nodes:
        nodes.decline_write_channels()
        with closing(Bucket(nodes)) as bucket:
            bucket.put(numbered(4))
            bucket.world.begin(ROOT, ["o001"])
            nodes.refuses = lambda kind, node, environ: (kind, environ["REQUEST_METHOD"]) == ("object", "PUT")
            with pytest.raises(DomainError):
                bucket.world.registers.replace(ROOT, *bucket.world.registers.read(ROOT))
            monkeypatch.setattr(promises, "HELD_S", 0.0)
            nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", 0)
            bucket.world.finish(ROOT)
            assert len(bucket.world.map(ROOT).listed) == 2


def test_the_shards_of_a_deleted_bucket_stay_until_its_deletion_may_be_reclaimed(bucket, nodes):
    bucket.put(numbered(2))
    bucket.world.split(ROOT, ["o000"])
    shards = bucket.world.map(ROOT).shards
    bucket.delete(numbered(2))
    assert bucket.request("DELETE").status == 204
    assert not bucket.world.run()
    bucket.world.restart(reclaim_age=0)
    bucket.world.settle()
    assert not bucket.has_register()
    assert [each.name for each in bucket.world.peers.table(ROOT).ranges] == [ROOT]
    assert {head.status for each in shards for head in bucket.world.peers.request(each.name, "HEAD")} == {404}
    assert bucket.request("PUT").status == 201
    bucket.put(numbered(3))
    assert bucket.settled_sizes() == [3]
    bucket.put(numbered(3, 11))
    assert bucket.settled_sizes() == [9, 2]


@pytest.mark.parametrize(("count", "names"), [(1, []), (3, numbered(2))], ids=["one replica", "all replicas"])
def test_a_damaged_root_that_looks_deleted_keeps_its_shards(bucket, nodes, count, names):
    """The bucket was deleted and created again, and the damage puts its creation before that deletion."""
    assert [bucket.request(method).status for method in ("DELETE", "PUT")] == [204, 201]
    bucket.world.split(ROOT, ["o000"])
    bucket.put(names) if names else bucket.await_counts()
    shards = bucket.world.map(ROOT).shards
    damage_database(
        nodes, ROOT, "UPDATE container_info SET put_timestamp = '0' || substr(put_timestamp, 2)", count=count
    )
    bucket.world.restart(reclaim_age=0)
    bucket.world.run()
    if count == 1:  # The replica gets its settings back, so the empty shards may have been merged.
        shards = bucket.world.map(ROOT).shards
    assert {head.status for each in shards for head in bucket.world.peers.request(each.name, "HEAD")} == {204}


@pytest.mark.long
def test_a_bucket_that_is_created_again_before_its_root_is_closed_keeps_its_shards(bucket):
    bucket.world.split(ROOT, ["o004"])
    assert bucket.request("DELETE").status == 204
    bucket.world.restart(reclaim_age=0)
    stalled = bucket.world.steps.load(ROOT)
    assert bucket.request("PUT").status == 201
    bucket.put(numbered(10))
    bucket.world.steps.close(stalled)
    bucket.world.finish(ROOT)
    assert bucket.settled_sizes() == [5, 5]


@pytest.mark.long
def test_a_closed_root_cannot_be_created_again(bucket):
    bucket.world.split(ROOT, ["m"])
    assert bucket.request("DELETE").status == 204
    bucket.world.steps.close(bucket.world.steps.load(ROOT))
    bucket.world.step(ROOT)
    assert bucket.request("PUT").status == 503


def test_a_container_of_swifts_sharder_is_adopted_only_when_that_has_finished(bucket, nodes):
    bucket.put(numbered(16))
    with closing(Replicas(nodes, "container")) as databases:
        swift = Sharding(databases, ROOT, ["o004"]).begin()
        assert not bucket.world.run() and not bucket.has_register()
        swift.finish()
    bucket.await_counts()
    assert bucket.settled_sizes() == [5, 9, 2]
    assert bucket.world.map(ROOT).listed[0].name == swift.shards[0].name
