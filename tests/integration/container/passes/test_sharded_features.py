"""The daemons and tools that work on a container's rows, after Swift or the container-sharder has split it."""

import json
from contextlib import closing

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.queue_rows import direct_client
from objstore.container.passes.reconcile.daemon import ContainerPolicies
from objstore.core.names import RESERVED
from objstore.core.snapshots import snapshots_container
from objstore.core.uploads import hidden_container
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.lifecycle.discovery import BucketDiscovery
from objstore.jobs.reap.uploads import AccountUploadReaper
from objstore.object.passes.dark_data import DarkData
from objstore.object.passes.watchers import DELETE, KEEP, SeenObject, WatcherContext
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.storage.address import ObjectAddress
from tests.integration.cli.tools.test_account_audit import audit
from tests.integration.container.passes.test_reconcile import WRONG, Misplacement
from tests.integration.jobs.expire.test_expire import Expiry
from tests.integration.jobs.reap import test_reap
from tests.support.database_replicas import Replicas, run_pass
from tests.support.identities import KEYED
from tests.support.moves import MoveWorld
from tests.support.sharder import ShardWorld
from tests.support.sharding import Sharding
from tests.support.storage_nodes import StorageNodes, eventually
from tests.support.sync_world import SyncWorld, write_realms

ROOT = "AUTH_a/c"
PATH = f"/v1/{ROOT}"
BY_BOTH = pytest.mark.parametrize("split", ["objstore", pytest.param("swift", marks=pytest.mark.long)], indirect=True)


@pytest.fixture
def nodes(tmp_path):
    write_realms(tmp_path)
    with StorageNodes(tmp_path, nodes=3) as found:
        yield found


@pytest.fixture
def databases(nodes):
    with closing(Replicas(nodes, "container")) as found:
        yield found


@pytest.fixture
def sharder(nodes):
    with closing(ShardWorld(nodes)) as found:
        yield found


@pytest.fixture
def split(request, databases, sharder):
    """Splits a root at some names."""
    if request.param == "swift":
        return lambda root, bounds: Sharding(databases, root, bounds).begin().finish()
    return sharder.split


@pytest.fixture
def mover(nodes):
    with closing(MoveWorld(nodes)) as found:
        yield found


def fill(proxy, names, path=PATH):
    assert proxy.put(path).status in (201, 202)
    for name in names:
        assert proxy.put(f"{path}/{name}", body=b"xy").status == 201


def listed(proxy, path=PATH):
    return [row["name"] for row in json.loads(proxy.get(path, query="format=json").body or b"[]")]


def await_count(proxy, count, path=PATH):
    eventually(lambda: proxy.head(path).headers["x-container-object-count"] == str(count), "the root has the counts")


@BY_BOTH
def test_a_sharded_bucket_is_moved_and_reports_what_is_left(mover, split):
    fill(mover.proxy, "anz")
    split(ROOT, ["m"])
    mover.start("c", "silver")
    mover.advance("c")
    mover.convert("c", "n")
    fill(mover.proxy, "ab")
    assert listed(mover.proxy) == [*"abnz"]
    report = mover.report("c")
    assert (report["objects"], report["move"]["objects_left"]) == (4, 1)
    mover.finish("c")
    assert mover.stored("c") == {("c", name): ["silver"] for name in "abnz"}
    await_count(mover.proxy, 4)


@pytest.mark.long
@pytest.mark.parametrize("step_count", range(5))
def test_a_bucket_is_split_and_merged_during_its_move(mover, sharder, step_count):
    fill(mover.proxy, "abnz")
    mover.start("c", "silver")
    mover.advance("c")
    mover.convert("c", "a")
    sharder.begin(ROOT, ["m"])
    for _ in range(step_count):
        sharder.step(ROOT)
    mover.convert("c", "n")
    fill(mover.proxy, "b")
    assert listed(mover.proxy) == [*"abnz"]
    sharder.finish(ROOT)
    assert listed(mover.proxy) == [*"abnz"] and mover.report("c")["move"]["objects_left"] == 1
    sharder.begin_merge(ROOT, 0, 2)
    for _ in range(step_count):
        sharder.step(ROOT)
    mover.finish("c")
    sharder.finish(ROOT)
    assert mover.stored("c") == {("c", name): ["silver"] for name in "abnz"}
    assert listed(mover.proxy) == [*"abnz"]
    await_count(mover.proxy, 4)


@pytest.mark.long
def test_a_move_waits_for_the_sharder_of_swift(mover, databases):
    fill(mover.proxy, "a")
    Sharding(databases, ROOT, ["m"]).begin()
    assert mover.report("c", "silver")["plan"]["refusals"] == [
        "Swift's sharder has begun to shard the bucket; let it finish first"
    ]


@BY_BOTH
@pytest.mark.long
def test_a_misplaced_row_in_a_shard_is_reconciled_under_the_name_of_the_root(nodes, databases, split):
    world = Misplacement(nodes)
    fill(world.proxy, "az")
    split(ROOT, ["m"])
    world.proxy = nodes.proxy()
    assert world.proxy.put(f"{PATH}/o", WRONG, body=b"stray").status == 201
    roots = ContainerPolicies(direct_client(KEYED), lambda: world.ring, world.secrets, world.clock)
    for node in [*range(nodes.node_count)] * 2:
        run_pass(databases.replicator(node, roots=roots))
    assert world.run() == {"moved": 1}
    assert world.right().body == b"stray" and listed(world.proxy) == [*"aoz"]
    await_count(world.proxy, 3)


@BY_BOTH
@pytest.mark.long
def test_the_shards_of_a_container_are_synced_while_the_root_says_so(nodes, split):
    with closing(SyncWorld(nodes)) as world:
        fill(world.here, "ab", world.near)
        world.passes()
        fill(world.here, "z", world.near)
        assert world.here.delete(f"{world.near}/b").status == 204
        split(world.near.removeprefix("/v1/"), ["m"])
        fill(world.here, "n", world.near)
        assert world.passes(3)["puts"] == 2 and listed(world.there, world.far) == [*"anz"]
        assert world.here.post(world.near, {"X-Container-Sync-To": ""}).status == 204
        fill(world.here, "c", world.near)
        assert set(world.passes()) <= {"not_synced"} and world.passes() == {}
        assert listed(world.there, world.far) == [*"anz"]


@BY_BOTH
@pytest.mark.long
def test_the_reaper_empties_and_deletes_a_sharded_container(nodes, split):
    with closing(test_reap.World(nodes)) as world:
        path = f"/v1/{test_reap.ACCOUNT}/c"
        world.fill("c", "anz", "silver")
        split(path.removeprefix("/v1/"), ["m"])
        world.delete_account()
        assert world.reap()["objects_deleted"] == 3

        def is_deleted():
            world.reap()
            # One replica may accept the deletion before the others know that the shards are empty. Its report to the
            # account ends the reaper's work, and replication does the rest.
            for position in range(3):
                world.containers.replicate(position)
            return world.listings("c") == [404] * 3

        eventually(is_deleted, "the container is deleted")
        assert {each["HTTP_X_BACKEND_STORAGE_POLICY_INDEX"] for each in nodes.asked("object", "DELETE")} == {"2"}


@BY_BOTH
@pytest.mark.long
def test_only_an_object_without_a_row_in_its_shard_is_dark(nodes, databases, sharder, split, tmp_path):
    fill(nodes.proxy(), "az")
    split(ROOT, ["m"])
    watcher = DarkData(
        {"action": "delete", "grace_age": "0"},
        WatcherContext(tmp_path, str(tmp_path), databases.cluster.secrets, SystemClock()),
    )

    def verdicts(names):
        addresses = (ObjectAddress("sd0", "0", 0, f"/{ROOT}/{name}", "0" * 32) for name in names)
        return [watcher.see(SeenObject(each, SystemClock().now(), 2, {}, "")) for each in addresses]

    assert verdicts("abyz") == [KEEP, DELETE, DELETE, KEEP]
    nodes.refuses = lambda kind, node, environ: node == 0 and ".shards_" in environ["PATH_INFO"]
    assert verdicts("b") == [KEEP]
    nodes.refuses = lambda kind, node, environ: False
    if split == sharder.split:
        sharder.begin(ROOT, ["x"])
        sharder.step(ROOT)
        assert verdicts("byz") == [DELETE, KEEP, KEEP]


@pytest.mark.long
def test_objects_expire_in_batches_and_leave_the_listed_shard_and_its_successor(nodes, sharder):
    world = Expiry(nodes)
    paths = world.paths_of_one_queue(4)
    for path in paths:
        world.put(path)
    sharder.split(ROOT, [listed(world.proxy)[1]])
    sharder.begin_merge(ROOT, 0, 2)
    sharder.step(ROOT)
    sharder.step(ROOT)
    world.wait_for_queue(4)
    assert world.run() == {"success": 4} and listed(world.proxy) == []
    assert not any("HTTP_X_CONTAINER_PARTITION" in each for each in nodes.asked("object", "DELETE"))
    sharder.step(ROOT)
    sharder.step(ROOT)
    assert listed(world.proxy) == []


@BY_BOTH
@pytest.mark.long
def test_the_audit_of_an_account_finds_the_objects_of_shards(nodes, split):
    fill(nodes.proxy(), "anz")
    split(ROOT, ["m"])
    code, found = audit(nodes, "AUTH_a")
    assert (code, found["containers"], found["objects"], found["problems"]) == (0, 1, 3, [])


def test_a_bucket_with_versions_is_kept_although_its_root_still_counts_a_deleted_object(mover, nodes, sharder):
    swift = mover.s3.swift
    assert swift.put(PATH, {"X-Versions-Enabled": "true"}).status == 201
    fill(swift, "az")
    sharder.split(ROOT, ["m"])
    await_count(swift, 2)
    nodes.refuses = lambda kind, node, environ: environ.get("HTTP_USER_AGENT", "").startswith("container-server")
    assert [swift.delete(f"{PATH}/{name}").status for name in "az"] == [204, 204]
    assert swift.delete(PATH).status == 409
    assert len(mover.stored("c")) == 4 and {name for name, _ in mover.stored("c")} == {"c"}


@pytest.mark.long
def test_the_shards_of_hidden_containers_are_not_taken_for_hidden_containers(nodes, databases, sharder):
    client = InternalClient(nodes.proxy().app, "test")
    fill(nodes.proxy(), "")
    for name in (hidden_container("c"), snapshots_container("c")):
        assert client.request("PUT", f"/v1/AUTH_a/{name}").status == 201
        sharder.split(f"AUTH_a/{name}", [f"{RESERVED}m"])
    accounts, clock = load(nodes.directory / "account.ring.gz"), SystemClock()
    shard = sharder.map(f"AUTH_a/{hidden_container('c')}").listed[0].name
    assert client.request("PUT", f"/v1/{shard}").status == 202  # This lists it in its account at once.
    client.request("GET", f"/v1/{shard.partition('/')[0]}").discard()
    client.request("GET", "/v1/AUTH_a").discard()
    found = set()
    for node in range(nodes.node_count):
        devices, here = Devices(nodes.device_root(node), False), frozenset({"127.0.0.1"})
        reaper = AccountUploadReaper(devices, lambda: accounts, here, nodes.port(node, "account"), client, clock)
        discovery = BucketDiscovery(devices, lambda: databases.ring, here, nodes.port(node, "container"), clock)
        found |= {job.account for each in (reaper, discovery) for job in each.jobs(EVERYTHING)}
    assert found == {"AUTH_a"}
