"""Containers that Swift has sharded, through the proxy and over real storage servers."""

import json
import random
import shutil
from contextlib import closing
from urllib.parse import quote, urlencode

import pytest

from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.container.passes.replicate import ContainerReplicationHooks
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.core.wire.shard_range import ShardState
from objstore.proxy.server.shards import merged_rows
from objstore.storage.db.maintenance.reclaim import reclaim
from tests.support.database_replicas import Replicas
from tests.support.sharding import Sharding
from tests.support.storage_nodes import StorageNodes, eventually

ROOT = "AUTH_a/c"
PATH = f"/v1/{ROOT}"
NAMES = ["a", "b/1", "b/2", "m", "n ü", "z"]
BOUNDS = ["b/1", "m"]
BOTH = pytest.mark.parametrize("site", ["strong", "available"], indirect=True)


class Site:
    def __init__(self, nodes, databases):
        self.nodes, self.databases, self.proxy = nodes, databases, nodes.proxy()
        assert self.proxy.put(PATH).status == 201

    def sharding(self, bounds=BOUNDS, path=ROOT, root=None):
        return Sharding(self.databases, path, bounds, root)

    def restart_proxy(self):
        """The new proxy has not cached the state from before the sharder's last step."""
        self.proxy = self.nodes.proxy()

    def put(self, *names):
        for name in names:
            assert self.proxy.put(f"{PATH}/{name}".encode().decode("latin-1"), body=b"xy").status == 201

    def delete(self, *names):
        for name in names:
            assert self.proxy.delete(f"{PATH}/{name}".encode().decode("latin-1")).status == 204

    def items(self, path=PATH, /, **query):
        response = self.proxy.get(path, query=urlencode(query, quote_via=quote))
        assert response.status == 200
        return json.loads(response.body)

    def names(self):
        return [item["name"] for item in self.items()]

    def counts(self, path=PATH, kind="container"):
        headers = self.proxy.head(path).headers
        return int(headers[f"x-{kind}-object-count"]), int(headers[f"x-{kind}-bytes-used"])

    def row(self, name, deleted=0):
        return ObjectRow(name, self.databases.clock.now().internal, 2 - 2 * deleted, "a/b", "etag", deleted, 0)


@pytest.fixture
def site(request, tmp_path):
    with StorageNodes(tmp_path, consistency=getattr(request, "param", "strong")) as nodes:
        with closing(Replicas(nodes, "container")) as databases:
            yield Site(nodes, databases)


@pytest.fixture
def upkeep(site):
    databases = site.databases
    calls = NodeClient("test", Timeouts(10, 10), pool=databases.pool)
    return ShardUpkeep(calls, lambda: databases.ring, databases.cluster.secrets, databases.clock)


def sharded(site):
    site.put(*NAMES)
    sharding = site.sharding().begin().finish()
    site.restart_proxy()
    return sharding


def live_names(sharding, path, replica=0):
    return [row.name for row in sharding.rows(path, replica) if not row.deleted]


# Listings


def random_name(rng, most=4):
    return "".join(rng.choices("ab/é", weights=(3, 3, 3, 1), k=rng.randint(1, most)))


def random_query(rng, bounds):
    query = {key: rng.choice([random_name(rng, 3), *bounds]) for key in ("marker", "end_marker") if rng.random() < 0.3}
    choices = {
        "prefix": (0.3, random_name(rng, 2)),
        "delimiter": (0.5, rng.choice(["/", "/", "b", "a/"])),
        "path": (0.15, rng.choice(["", "a", "b/"])),
        "reverse": (0.4, "true"),
        "limit": (0.5, rng.choice([0, 1, 2, 3, 7])),
    }
    return query | {key: value for key, (chance, value) in choices.items() if rng.random() < chance}


@pytest.mark.long
@pytest.mark.parametrize(
    ("site", "seed"),
    [
        ("strong", 0),
        ("available", 1),
        *(pytest.param(("strong", "available")[seed % 2], seed, marks=pytest.mark.long) for seed in range(2, 12)),
    ],
    indirect=["site"],
)
def test_every_listing_equals_that_of_an_unsharded_container(site, seed, monkeypatch):
    monkeypatch.setattr(merged_rows, "_WINDOW_ROWS_MIN", 3)
    rng = random.Random(seed)
    assert site.proxy.put("/v1/AUTH_a/plain").status == 201
    bounds = sorted({"a/", "b", random_name(rng), random_name(rng)})
    sharding = site.sharding(bounds)

    def change(targets, count=15):
        """Each row goes to the plain container, and to one of the databases that may get it."""
        for name in [random_name(rng) for _ in range(count)] + bounds:
            row = site.row(name, deleted=int(rng.random() < 0.35))
            target = rng.choice([ROOT] if not targets else [each.name for each in targets if each.covers(name)])
            for broker in (*sharding.brokers("AUTH_a/plain"), *sharding.brokers(target)):
                broker.add(row)

    def check(stage):
        for query in ({}, {"delimiter": "/"}, *(random_query(rng, bounds) for _ in range(14))):
            assert site.items(**query) == site.items("/v1/AUTH_a/plain", **query), (stage, query)

    change([], 40)
    sharding.begin().cleave(2)
    change([sharding.own, *sharding.shards])
    check("sharding")
    sharding.finish()
    for broker in sharding.brokers(ROOT):
        broker.database.write(lambda connection: connection.execute("DELETE FROM object"))
    change(sharding.shards)
    check("sharded")
    *others, last = sharding.shards
    inner = site.sharding([last.lower + "a", last.lower + "é"], last.name, sharding).begin().cleave(1)
    change([*others, *inner.shards])
    check("a shard is being sharded")
    inner.finish(tells_root=False)
    check("the root has not heard of the new shards")


@pytest.mark.long
@BOTH
def test_writes_are_listed_while_no_range_has_been_cleaved(site):
    site.put(*NAMES)
    sharding = site.sharding().begin()
    site.restart_proxy()
    site.put("new")
    site.delete("a", "z")
    assert live_names(sharding, sharding.shards[2].name) == ["new"]
    assert site.names() == ["b/1", "b/2", "m", "n ü", "new"]


@pytest.mark.long
def test_replicas_in_different_states_agree(site):
    """One is sharded, one is sharding and one has not begun; each of them has missed a write."""
    sharding = site.sharding()
    for missing, name in enumerate(["a", "c", "z"]):
        row = site.row(name)
        for broker in sharding.brokers(ROOT, {0, 1, 2} - {missing}):
            broker.add(row)
    sharding.begin([0, 1]).finish([0])
    assert {tuple(site.names()) for _ in range(8)} == {("a", "c", "z")}
    site.nodes.unplug(site.databases.order(names=("AUTH_a", "c"))[0][1].id)
    assert {tuple(site.names()) for _ in range(4)} == {("a", "c", "z")}


def test_a_shard_that_is_being_shrunk_is_listed_with_its_acceptor(site):
    sharding = sharded(site)
    donor, acceptor, _ = sharding.shards
    sharding.set_state([donor], ShardState.SHRINKING)
    sharding.set_state([acceptor._replace(lower="", timestamp=site.databases.clock.now().normal)], ShardState.ACTIVE)
    site.put("a2")
    site.delete("a")
    assert live_names(sharding, acceptor.name) == ["a2", "b/2", "m"]
    assert site.names() == ["a2", *NAMES[1:]]


@pytest.mark.long_except("strong")
@BOTH
def test_a_listing_that_needs_a_lost_shard_is_503_and_the_container_is_not_deleted(site):
    sharding = sharded(site)
    for broker in sharding.brokers(sharding.shards[0].name):
        shutil.rmtree(broker.database.location.directory)
    assert site.proxy.get(PATH).status == site.proxy.delete(PATH).status == 503
    assert [item["name"] for item in site.items(marker="b/1")] == NAMES[2:]


@pytest.mark.long
def test_a_range_that_names_a_container_of_another_account_is_not_followed(site):
    sharding = sharded(site)
    assert site.proxy.put("/v1/AUTH_other/c").status == 201
    sharding.set_state([sharding.shards[0]._replace(name="AUTH_other/c", upper="a")], ShardState.ACTIVE)
    site.put("0")
    assert site.proxy.get(PATH).status == 503
    assert live_names(sharding, "AUTH_other/c") == []


# Updates and counts


@pytest.mark.long
@BOTH
def test_rows_go_to_their_shards_and_the_counts_follow(site):
    sharding = sharded(site)
    site.put("b/0", "c", "zz")
    site.delete("m")
    for replica in range(3):
        found = [live_names(sharding, shard.name, replica) for shard in sharding.shards]
        assert found == [["a", "b/0", "b/1"], ["b/2", "c"], ["n ü", "z", "zz"]]
        assert sharding.rows(ROOT, replica) == []
    eventually(lambda: site.counts() == (8, 16), "the root has the counts of its shards")
    eventually(lambda: site.counts("/v1/AUTH_a", "account") == (8, 16), "the account has the counts of the root")


@pytest.mark.long
def test_a_row_that_a_shard_refused_at_first_is_sent_to_it_again(site):
    sharding = sharded(site)
    refusals = iter([True] * 3)
    site.nodes.refuses = lambda kind, node, environ: environ["PATH_INFO"].endswith("-2/new") and next(refusals, False)
    site.put("new")
    assert "new" in live_names(sharding, sharding.shards[2].name)
    assert sharding.rows(ROOT) == []


@pytest.mark.long
def test_a_report_does_not_revive_a_range_that_the_root_has_forgotten(site, upkeep):
    sharding = sharded(site)
    name = sharding.shards[0].name
    for broker in sharding.brokers(ROOT):
        broker.database.write(lambda connection: connection.execute("DELETE FROM shard_range WHERE name = ?", (name,)))
    shard = sharding.brokers(name)[0]
    assert upkeep.report_counts(shard, shard.info())
    assert name not in [item.name for item in sharding.brokers(ROOT)[0].shard_ranges()[0]]


def test_rows_in_the_root_are_listed_and_leave_it_once_a_majority_of_the_shard_has_them(site, upkeep):
    sharding = sharded(site)
    accepting = site.databases.order(names=tuple(sharding.shards[2].name.split("/")))[0][0].id
    # The refusal comes first, because the root's servers may forward the rows at any time.
    site.nodes.refuses = lambda kind, node, environ: (
        environ["REQUEST_METHOD"] == "UPDATE" and environ["PATH_INFO"].endswith("-2") and node != accepting
    )
    rows = [site.row("a", deleted=1), site.row("new")]
    for root in sharding.brokers(ROOT):
        root.add_many(rows)
    expected = [*NAMES[1:-1], "new", "z"]
    assert site.names() == expected
    upkeep.forward_rows(root)
    assert [row.name for row in sharding.rows(ROOT, 2)] == ["new"]
    site.nodes.refuses = lambda kind, node, environ: False
    kindred = ContainerReplicationHooks(upkeep.secrets, upkeep.ring, upkeep.clock, upkeep)
    for root in sharding.brokers(ROOT):
        kindred.after_exchange(root.database)
    assert [sharding.rows(ROOT, replica) for replica in range(3)] == [[], [], []]
    assert site.names() == expected


# Deletion


@pytest.mark.long
@BOTH
def test_a_container_is_deleted_only_when_its_shards_are_empty_whatever_the_root_has_counted(site):
    sharding = site.sharding().begin().finish()
    site.restart_proxy()
    # The root receives changes only from the proxy.
    site.nodes.refuses = lambda kind, node, environ: environ.get("HTTP_USER_AGENT", "").startswith("container-server")
    site.put("z")
    assert site.counts() == (0, 0)
    assert site.proxy.delete(PATH).status == 409
    sharding.set_state(sharding.shards, ShardState.ACTIVE)
    site.delete("z")
    assert site.counts() == (1, 2)
    site.nodes.refuses = lambda kind, node, environ: False
    assert site.proxy.delete(PATH).status == 204
    assert site.proxy.get(PATH).status == 404
    assert site.proxy.put(PATH, {"x-storage-policy": "silver"}).status == 201
    site.put("a")
    assert site.names() == live_names(sharding, sharding.shards[0].name) == ["a"]


@pytest.mark.long
@pytest.mark.parametrize("is_finished", [False, True])
def test_a_container_server_refuses_to_delete_a_root_with_objects(site, is_finished):
    site.put(*NAMES)
    sharding = site.sharding().begin()
    if is_finished:
        sharding.finish()
    assert not sharding.brokers(ROOT)[0].delete(site.databases.clock.now()).is_empty


# Replication


def replicate_everything(site, **options):
    for position in range(4):
        site.databases.replicate(position, **options)


@pytest.mark.long
def test_the_replicator_keeps_a_deleted_root_that_has_shards(site):
    sharding = site.sharding().begin().finish()
    for root in sharding.brokers(ROOT):
        info = root.delete(site.databases.clock.now()).info
        root.reported(info.put_timestamp, info.delete_timestamp, 0, 0)
    replicate_everything(site, reclaim_age_s=0)
    assert all(root.exists for root in sharding.brokers(ROOT))


@pytest.mark.long
def test_a_lost_replica_of_a_root_comes_back_sharded(site):
    sharding = sharded(site)
    lost = sharding.brokers(ROOT)[1]
    shutil.rmtree(lost.database.location.directory)
    replicate_everything(site)
    assert (lost.state().sharding, lost.info().object_count) == ("sharded", len(NAMES))


@pytest.mark.long
def test_a_tombstone_is_kept_while_the_retiring_database_has_the_row(site):
    site.put(*NAMES)
    sharding = site.sharding().begin()
    site.restart_proxy()
    site.delete("a")
    later = Timestamp.from_seconds(site.databases.clock.now().seconds + 100)
    shards = sharding.brokers(sharding.shards[0].name)
    assert [reclaim(shard.database, later, 1) for shard in shards] == [0, 0, 0]
    assert site.names() == NAMES[1:]
    sharding.finish()
    assert [reclaim(shard.database, later, 1) for shard in shards] == [1, 1, 1]
