"""A listing recovers from a row that was lost with a drive, and a late row does not revive a deleted container."""

import json
from collections import Counter
from contextlib import closing

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.exchange import BackendRequest
from objstore.container.passes.update import daemon as container_updater
from objstore.container.passes.update.settings import ContainerUpdaterSettings
from objstore.core.entries import entry_name
from objstore.core.info import ADMITTED
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_change import ABANDONED_S
from objstore.core.wire.entries import KEYED
from objstore.core.wire.request import RESERVED_TOO
from objstore.object.passes.update import daemon as object_updater
from objstore.object.passes.update.resend import TURNS, is_due
from objstore.object.passes.update.settings import ObjectUpdaterSettings
from objstore.proxy.server.consistency import row_quorum
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.proxy.server.write.update_targets import plan_without_targets
from objstore.runtime.clock import SystemClock
from tests.support.damaged_nodes import damage_database
from tests.support.packed import write_only_files
from tests.support.reconstruction import CodedDrives, daemon_context
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes, eventually

CONTAINER = "/v1/AUTH_a/c"
DAY_S = 86_400


class AheadClock(SystemClock):
    ahead_s = 0.0

    def now(self):
        return Timestamp.from_seconds(super().now().seconds + self.ahead_s)


class World:
    def __init__(self, nodes):
        self.nodes, self.clock, self.proxy = nodes, AheadClock(), nodes.proxy()
        self.services = self.proxy.app._services
        assert self.proxy.put(CONTAINER).status == 201
        assert self.resend(0) == 0

    def run(self, module, name, settings_class, later_s):
        """Advances the clock, and runs one pass of a new daemon on each node. Returns the counts of each."""
        self.clock.ahead_s += later_s
        counts = []
        for node in range(self.nodes.node_count):
            daemon = module.factory(daemon_context(self.nodes, node, name, settings_class, self.clock))
            with closing(daemon.peers._calls):
                counts.append(sum((Counter(daemon.run(job)) for job in list(daemon.jobs(EVERYTHING))), Counter()))
        return counts

    def resend(self, later_s=DAY_S):
        counts = self.run(object_updater, "object-updater", ObjectUpdaterSettings, later_s)
        return sum(each.get("resent", 0) for each in counts)

    def roll_back(self, later_s=2 * ABANDONED_S):
        counts = self.run(container_updater, "container-updater", ContainerUpdaterSettings, later_s)
        return sum(each.get("rolled_back", 0) for each in counts)

    def change_without_row(self, method, name, stamp=None, more=()):
        headers = [*more, ("Host", "x"), ("X-Timestamp", (stamp or self.services.clock.now()).internal)]
        body = b"body" if method == "PUT" else b""
        headers += [("Content-Type", "a/b"), ("Content-Length", str(len(body)))]
        place = self.services.object_place(0, "AUTH_a", "c", name)
        write = self.services.write(place, plan_without_targets(BackendRequest(method, place.path, headers, body)))
        assert write.status in (201, 204)

    def listed(self):
        return [(row["name"], row["bytes"]) for row in json.loads(self.proxy.get(CONTAINER).body)]

    def object_status(self, name):
        place = self.services.object_place(0, "AUTH_a", "c", name)
        head = BackendRequest("HEAD", place.path, [("Host", "x")])
        return self.services.write(place, plan_without_targets(head)).status


@pytest.fixture
def world(request, tmp_path, monkeypatch):
    if getattr(request, "param", None) == "files":
        write_only_files(monkeypatch)
    with StorageNodes(tmp_path) as nodes:
        yield World(nodes)


@pytest.mark.long
@pytest.mark.parametrize("world", ["packed", "files"], indirect=True)
def test_changes_whose_rows_were_lost_are_listed_within_a_day(world):
    for name in ("deleted", "replaced", "unchanged"):
        assert world.proxy.put(f"{CONTAINER}/{name}", body=b"a").status == 201
    for method, name in (("DELETE", "deleted"), ("PUT", "replaced"), ("PUT", "new")):
        world.change_without_row(method, name)
    assert world.listed() == [("deleted", 1), ("replaced", 1), ("unchanged", 1)]
    assert world.resend(DAY_S / 2) + world.resend(DAY_S / 2 + 10) >= 4
    assert world.listed() == [("new", 4), ("replaced", 4), ("unchanged", 1)]
    world.resend()
    assert world.resend() == 0


def test_each_partition_is_due_once_in_an_interval():
    times = [1_700_000_123.5 + turn * DAY_S / TURNS for turn in range(TURNS + 1)]
    for partition in range(64):
        assert sum(is_due(partition, 64, *period, DAY_S) for period in zip(times, times[1:], strict=False)) == 1


def test_rows_that_no_majority_accepts_are_sent_in_a_later_turn(world):
    world.change_without_row("PUT", "o")
    world.nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "UPDATE"
    assert world.resend() == 0
    world.nodes.refuses = lambda kind, node, environ: False
    assert (world.resend(3 * DAY_S), world.listed()) == (1, [("o", 4)])


@pytest.mark.long
def test_no_row_is_sent_to_a_container_that_it_would_revive(world):
    world.change_without_row("PUT", "o")
    assert world.proxy.delete(CONTAINER, {"X-Timestamp": world.services.clock.now().internal}).status == 204
    assert (world.resend(), world.proxy.head(CONTAINER).status) == (0, 404)


@pytest.mark.long
def test_no_row_is_sent_to_a_container_of_another_policy(world):
    assert world.proxy.delete(CONTAINER).status == 204
    assert world.proxy.put(CONTAINER, {"X-Storage-Policy": "silver"}).status == 201
    world.change_without_row("PUT", "o")
    assert world.resend() == 0


def test_a_late_object_is_rolled_back_and_never_revives_its_container(world):
    world.change_without_row("PUT", "o")
    assert world.proxy.delete(CONTAINER).status == 204
    assert world.resend() == 1
    world.clock.ahead_s = 0
    assert (world.proxy.head(CONTAINER).status, world.roll_back(0), world.object_status("o")) == (404, 0, 200)
    assert world.roll_back() and world.object_status("o") == 404
    world.roll_back()
    assert json.loads(world.proxy.get("/v1/AUTH_a").body) == []
    assert (world.proxy.put(CONTAINER).status, world.listed()) == (201, [])


def fail_put_and_replace_container(world, monkeypatch, headers=()):
    with monkeypatch.context() as patch:
        patch.setattr(world.nodes, "refuses", lambda kind, _, sent: kind == "container" and "/o" in sent["PATH_INFO"])
        patch.setattr(BatchedWrite, "row_channels", lambda _: {})
        patch.setattr(row_quorum, "_PAUSES_S", ())
        assert world.proxy.put(f"{CONTAINER}/o", headers, body=b"late").status == 503
    assert (world.proxy.delete(CONTAINER).status, world.proxy.put(CONTAINER).status) == (204, 201)


def test_the_row_of_a_failed_put_is_not_resent_to_the_next_container_of_its_name(world):
    admitted = world.proxy.app.infos.container_now({}, "AUTH_a", "c").last_put
    world.change_without_row("PUT", "o", more=[(ADMITTED, admitted)])
    assert (world.proxy.delete(CONTAINER).status, world.proxy.put(CONTAINER).status) == (204, 201)
    world.change_without_row("PUT", "new")
    assert (world.resend(), world.listed()) == (1, [("new", 4)])


def test_the_pending_row_of_a_failed_import_does_not_delete_the_repeated_one(world, monkeypatch):
    original = {"X-Timestamp": "1000000000.00000"}
    fail_put_and_replace_container(world, monkeypatch, original)
    assert world.proxy.put(f"{CONTAINER}/o", original, body=b"late").status in (201, 202)
    world.resend()
    assert (world.proxy.get(f"{CONTAINER}/o").body, world.listed()) == (b"late", [("o", 4)])


def test_a_replica_with_an_object_of_the_deleted_container_does_not_decide_a_post(world):
    assert world.proxy.put(f"{CONTAINER}/o", body=b"old").status == 201
    behind = world.services.object_place(0, "AUTH_a", "c", "o").primaries[0].id
    world.nodes.stop(behind, ["object"])
    assert [world.proxy.delete(path).status for path in (f"{CONTAINER}/o", CONTAINER)] == [204, 204]
    assert (world.proxy.put(CONTAINER).status, world.proxy.put(f"{CONTAINER}/o", body=b"new").status) == (201, 201)
    world.nodes.start(behind)
    assert world.nodes.proxy().post(f"{CONTAINER}/o").status == 202


@pytest.mark.parametrize("first", ["updater", "POST"])
def test_a_failed_put_stays_out_of_the_next_container_of_its_name(world, monkeypatch, first):
    fail_put_and_replace_container(world, monkeypatch)
    assert world.proxy.put(f"{CONTAINER}/imported", {"X-Timestamp": "1000000000.00000"}).status == 201
    assert (world.proxy.get(f"{CONTAINER}/o").status, world.object_status("o")) == (404, 200)
    if first == "POST":
        assert world.proxy.post(f"{CONTAINER}/o").status == 404
    world.resend()
    assert (world.object_status("o"), world.listed()) == (404, [("imported", 0)])
    assert world.proxy.get(f"{CONTAINER}/imported").status == 200


@pytest.mark.parametrize(
    "damage",
    ["delete_timestamp = '3' || substr(delete_timestamp, 2)", "put_timestamp = '0' || substr(put_timestamp, 2)"],
    ids=["later deletion", "earlier creation"],
)
def test_a_damaged_time_does_not_roll_back_the_objects_of_a_container_that_was_created_again(world, damage):
    """Replication gives every replica the greatest time of deletion, and a container may have only one replica."""
    assert world.proxy.delete(CONTAINER).status == 204
    assert world.proxy.put(CONTAINER, {"X-Container-Meta-Color": "red"} if "put" in damage else {}).status == 201
    assert world.proxy.put(f"{CONTAINER}/o").status == 201
    damage_database(world.nodes, "AUTH_a/c", f"UPDATE container_info SET {damage}")
    assert (world.roll_back(), world.object_status("o")) == (0, 200)


def test_the_rows_of_a_sharded_container_are_resent_to_its_shards_in_batches(world):
    with closing(ShardWorld(world.nodes, proxies=[world.proxy])) as sharders:
        sharders.split("AUTH_a/c", ["m"])
    for name in "abcxyz":
        world.change_without_row("PUT", name)
    world.nodes.seen.clear()
    assert world.resend() and world.listed() == [(name, 4) for name in "abcxyz"]
    accounts = {each["PATH_INFO"].split("/")[3] for each in world.nodes.asked("container", "UPDATE")}
    assert ".shards_AUTH_a" in accounts and "AUTH_a" not in accounts


@pytest.mark.long
def test_a_late_object_in_a_shard_is_rolled_back(world):
    with closing(ShardWorld(world.nodes, proxies=[world.proxy])) as sharders:
        sharders.split("AUTH_a/c", ["m"])
    world.change_without_row("PUT", "o")
    assert world.proxy.delete(CONTAINER).status == 204
    assert world.resend()
    eventually(lambda: world.roll_back() and world.object_status("o") == 404, "the object is rolled back")
    assert (world.proxy.head(CONTAINER).status, world.proxy.put(CONTAINER).status) == (404, 201)
    eventually(lambda: world.listed() == [], "the root has forwarded the tombstone")


def test_a_replica_that_has_missed_the_new_container_rolls_nothing_back(world):
    assert world.proxy.delete(CONTAINER).status == 204
    behind = world.services.container_place("AUTH_a", "c").primaries[0].id

    def misses_creation(kind, node, environ):
        is_row = environ["PATH_INFO"].endswith("/o") or environ["REQUEST_METHOD"] == "UPDATE"
        return (kind, node) == ("container", behind) and not is_row and environ["REQUEST_METHOD"] != "GET"

    world.nodes.refuses = misses_creation
    assert world.proxy.put(CONTAINER).status == 201
    world.change_without_row("PUT", "o")
    row = [("Host", "x"), ("X-Timestamp", world.services.clock.now().internal), ("Content-Length", "0")]
    row += [("X-Size", "4"), ("X-Content-Type", "a/b"), ("X-Etag", "e")]
    place = world.services.container_place("AUTH_a", "c")
    world.services.write(place, plan_without_targets(BackendRequest("PUT", f"{place.path}/o", row)))
    world.nodes.refuses = lambda kind, node, environ: False
    counts = world.run(container_updater, "container-updater", ContainerUpdaterSettings, 2 * ABANDONED_S)
    assert (counts[behind]["suppressed"], counts[behind]["rolled_back"], world.object_status("o")) == (1, 0, 200)


@pytest.mark.long
def test_a_read_that_completes_a_failed_put_does_not_revive_the_container(tmp_path):
    with StorageNodes(tmp_path, scheme=ErasureScheme(2, 2)) as nodes, closing(CodedDrives(nodes)) as drives:
        world, name = World(nodes), "/AUTH_a/c/o"
        drives.put(name, b"body", at=world.services.clock.now(), is_committed=False)
        deleted = []

        def delete_before_commit(kind, node, environ):
            if environ["REQUEST_METHOD"] == "COMMIT":
                if not deleted:
                    deleted.append(None)
                    deleted[0] = nodes.proxy().delete(CONTAINER).status
                eventually(lambda: deleted[0], "the container is deleted")
            return False

        nodes.refuses = delete_before_commit
        world.proxy.get(f"{CONTAINER}/o")
        assert deleted == [204] and world.proxy.head(CONTAINER).status == 404
        assert world.roll_back()
        assert {drives.versions(name, node).fragments for node in drives.primaries(name)} == {()}


def test_a_version_is_not_listed_while_its_stalled_proxy_can_withdraw_its_id(world):
    def store(nodes):
        world.nodes.refuses = lambda kind, node, environ: kind == "object" and node not in nodes
        world.services.write(place, plan_without_targets(BackendRequest("PUT", place.path, headers, b"body")))
        world.nodes.refuses = lambda kind, node, environ: False

    def sent():
        counts = world.run(object_updater, "object-updater", ObjectUpdaterSettings, 60)
        return sum(each["success"] for each in counts)

    stamp = world.services.clock.now()
    place = world.services.object_place(0, "AUTH_a", "c", entry_name("k", stamp))
    headers = [("Host", "x"), ("X-Timestamp", stamp.internal), (KEYED, "yes"), RESERVED_TOO]
    headers += [("Content-Type", "a/b"), ("Content-Length", "4")]
    store({place.primaries[0].id})
    assert sent() == 0
    store({place.primaries[1].id})
    assert sent() == 2


def test_the_row_of_a_version_is_resent_only_when_its_id_is_final(world):
    stamp = Timestamp.from_seconds(world.clock.now().seconds + DAY_S)
    world.change_without_row("PUT", entry_name("k", stamp), stamp, [RESERVED_TOO])
    assert (world.resend(DAY_S + 10), world.resend(DAY_S)) == (0, 1)
