"""Writes and container deletions while objstore splits and merges a container, over real storage servers."""

import json
from contextlib import closing
from functools import partial

import pytest

from objstore.backend.peers.shards import ShardingFailed
from objstore.container.passes.shard.shard_map import StepKind
from objstore.core.policy import ErasureScheme
from objstore.core.wire.container_info import SHARD_GENERATION
from objstore.core.wire.shard_range import ShardState
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.proxy.server import info_cache
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.shards import routing
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.runtime import green
from tests.integration.proxy.server.write.test_batched_write import connect, http_writes
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes, eventually

ROOT = "AUTH_a/c"
PATH = f"/v1/{ROOT}"
POLICIES = pytest.mark.parametrize(
    "site", [{}, {"scheme": ErasureScheme(2, 1)}], ids=["copies", "coded"], indirect=True
)


class Site:
    def __init__(self, nodes, world, proxy):
        self.nodes, self.world, self.proxy = nodes, world, proxy

    def put(self, *names, headers=()):
        for name in names:
            assert self.proxy.put(f"{PATH}/{name}", headers, body=b"xy").status == 201

    def delete(self, *names):
        for name in names:
            assert self.proxy.delete(f"{PATH}/{name}").status == 204

    def names(self):
        response = self.proxy.get(PATH, query="format=json")
        assert response.status == 200
        return [item["name"] for item in json.loads(response.body)]

    def rows(self, database):
        """Returns the names and content types that all replicas of a database list."""
        replies = self.world.peers.request(database, "GET", [("Accept", "application/json")])
        found = [{item["name"]: item["content_type"] for item in json.loads(each.body)} for each in replies]
        assert found[0] == found[1] == found[2]
        return found[0]

    def copy(self, bounds):
        """Takes a split up to its activation, and returns the destinations."""
        self.world.begin(ROOT, bounds)
        while self.world.step(ROOT) is not StepKind.COPY:
            pass
        return [each.name for each in self.world.peers.table(ROOT).ranges if each.state == ShardState.FOUND]


@pytest.fixture
def site(request, tmp_path):
    with StorageNodes(tmp_path, consistency="strong", **getattr(request, "param", {})) as nodes:
        proxy = nodes.proxy()
        assert proxy.put(PATH).status == 201
        with closing(ShardWorld(nodes, proxies=[proxy])) as world:
            site = Site(nodes, world, proxy)
            site.put("a", "m", "z")
            yield site


@pytest.mark.long
@POLICIES
def test_every_kind_of_write_reaches_the_second_database(site):
    site.world.split(ROOT, ["n"])
    source = site.world.map(ROOT).listed[0].name
    first, second = site.copy(["f"])
    site.put("b", "g")
    site.put("c", headers={"x-delete-after": "1000"})
    site.put("d", headers={"if-none-match": "*"})
    site.delete("a")
    assert site.proxy.post(f"{PATH}/m", {"content-type": "new/type"}).status == 202
    assert ([*site.rows(first)], [*site.rows(second)]) == (["b", "c", "d"], ["g", "m"])
    assert site.rows(first) | site.rows(second) == site.rows(source)
    assert site.rows(second)["m"] == "new/type"


def test_a_write_during_a_split_needs_only_records_and_no_map(site, monkeypatch):
    site.world.split(ROOT, ["n"])
    first, _ = site.copy(["f"])
    site.put("b")
    monkeypatch.setattr(routing, "_fetch", lambda *_: pytest.fail("the routes are fetched again"))
    pool = connect(site.nodes, site.proxy).app._services.caller.pool
    for kind in ("object", "container"):
        eventually(partial(pool.write_channel, ("127.0.0.1", site.nodes.port(3, kind)), 10), "the channel is open")
    site.put("c")
    site.delete("b")
    assert http_writes(site.nodes) == []
    assert [*site.rows(first)] == ["a", "c"]


@pytest.mark.long_except("root")
@pytest.mark.parametrize("splits", [[["f"]], [["f"], ["c"]]], ids=["root", "root and shard"])
def test_a_write_that_outlasts_whole_splits_is_listed_when_it_is_acknowledged(site, monkeypatch, splits):
    """The row is withheld from the sources, because they would otherwise forward it."""
    connect(site.nodes, site.proxy)

    def split_instead(self, channels, fields):
        monkeypatch.undo()
        for bounds in splits:
            site.world.split(ROOT, bounds)
        return {name: list(place.members) for name, place in self._plan.databases.items()}

    monkeypatch.setattr(BatchedWrite, "send_row", split_instead)
    site.put("b")
    assert (site.names(), len(site.world.map(ROOT).listed)) == (["a", "b", "m", "z"], len(splits) + 1)


@pytest.mark.long
def test_a_write_fails_if_the_second_database_has_no_quorum(site):
    first, _ = site.copy(["f"])
    for number in range(site.nodes.node_count):
        site.nodes.cut(number, "container", restart=True)
    site.nodes.refuses = lambda kind, node, environ: (
        environ["REQUEST_METHOD"] == "WRITES" or first in environ["PATH_INFO"]
    )
    assert [site.proxy.put(f"{PATH}/{name}", body=b"x").status for name in ("b", "g")] == [503, 201]


@pytest.mark.long
def test_routes_are_used_only_when_a_quorum_has_their_generation(site):
    site.copy(["f"])
    assert site.world.step(ROOT) is StepKind.ACTIVATE
    holder = site.world.peers.place(ROOT)[1][0]
    site.nodes.refuses = lambda kind, node, environ: (
        environ["REQUEST_METHOD"] == "SHARD" and site.nodes.port(node, kind) != holder.address[1]
    )
    with pytest.raises(ShardingFailed):
        site.world.step(ROOT)

    def generations():
        return sorted(each.headers[SHARD_GENERATION] for each in site.world.peers.request(ROOT, "HEAD"))

    newest, services = generations()[-1], site.proxy.app._services
    assert generations().count(newest) == 1
    routes = ShardRoutes(newest, [])
    assert routing._is_established(services, services.container_place("AUTH_a", "c"), routes, holder, False)
    assert generations().count(newest) >= 2


@pytest.mark.long
@pytest.mark.parametrize("is_sharded", [False, True], ids=["root", "shard"])
@pytest.mark.parametrize("steps", range(1, 5))
def test_a_container_is_deleted_and_recreated_at_once_at_any_step_of_a_split(site, is_sharded, steps):
    if is_sharded:
        site.world.split(ROOT, ["n"])
    site.world.begin(ROOT, ["f"])
    for _ in range(steps):
        site.world.step(ROOT)
    site.delete("a", "z")
    assert site.proxy.delete(PATH).status == 409
    site.delete("m")
    assert [site.proxy.request(method, PATH).status for method in ("DELETE", "HEAD", "GET")] == [204, 404, 404]
    assert site.proxy.put(PATH, {"x-storage-policy": "silver"}).status == 201
    site.put("b", "x")
    assert site.names() == ["b", "x"]
    site.world.finish(ROOT)
    assert site.names() == ["b", "x"]
    assert site.proxy.get(f"{PATH}/b").body == b"xy"


@pytest.mark.long
def test_a_delete_with_its_own_timestamp_goes_by_the_shards_too(site):
    def delete():
        return site.proxy.delete(PATH, {"x-timestamp": site.proxy.app._services.clock.now().internal}).status

    site.world.split(ROOT, ["f"])
    site.delete("a", "z")
    assert delete() == 409
    site.delete("m")
    assert (delete(), site.proxy.head(PATH).status) == (204, 404)


@pytest.mark.long
def test_an_object_survives_a_deletion_that_has_missed_it(site, monkeypatch):
    """The proxy stalls after its check, so that the container is reopened, and fails right after its DELETE."""
    site.world.split(ROOT, ["f"])
    site.delete("a", "m", "z")
    close = ContainerDeletions._close

    def close_and_stall(self, request, *names):
        closed = close(self, request, *names)
        self._open(request, *names)
        site.put("late")
        monkeypatch.setattr(InfoCache, "container_with_rows", fail)
        return closed._replace(latest="")  # The replicas would otherwise refuse the DELETE.

    def fail(*_):
        raise green.GreenletExit

    monkeypatch.setattr(ContainerDeletions, "_close", close_and_stall)
    with pytest.raises(green.GreenletExit):
        site.proxy.delete(PATH)
    info = site.proxy.app.infos.container_now({}, "AUTH_a", "c")
    assert info.exists and info.was_deleted
    eventually(lambda: all(each.is_success for each in site.world.peers.request(ROOT, "HEAD")), "the shard reports")
    monkeypatch.setattr(info_cache, "ABANDONED_S", 0)
    monkeypatch.setattr(info_cache, "_UNDECIDED_S", 0)
    assert site.names() == ["late"]
