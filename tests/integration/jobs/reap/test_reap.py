"""The reaper against real servers, four nodes in this process."""

import contextlib
import json
import logging

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES, PassScope
from objstore.backend.peers.direct_client import DirectClient
from objstore.core.bucket_move import MOVE_HEADER, BucketMove, MovePhase
from objstore.core.names import wsgi_of
from objstore.core.object_lock import BUCKET_LOCK
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import version_name, versions_container
from objstore.http.client.api import request
from objstore.jobs.reap import accounts as reap
from objstore.jobs.reap.account_plan import SHARED_FOR_S
from objstore.jobs.reap.accounts import AccountReaper
from objstore.migrate.upgrade.versions import convert_versions
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.merge import ContainerRow
from tests.support.damaged_nodes import lose_object
from tests.support.database_replicas import Replicas
from tests.support.drive_objects import DriveObjects
from tests.support.identities import KEYED
from tests.support.late_daemons import LateClock
from tests.support.linked_buckets import LinkWriter, refusing_copies
from tests.support.object_filters import FilteredClient
from tests.support.storage_nodes import StorageNodes

ACCOUNT = "AUTH_v"


class World:
    def __init__(self, nodes):
        self.nodes = nodes
        self.accounts = Replicas(nodes, "account")
        self.containers = Replicas(nodes, "container")
        self.proxy = nodes.proxy()
        self.clients = []

    def close(self):
        for each in (self.accounts, self.containers, *self.clients):
            each.close()

    def fill(self, container, objects, policy="gold"):
        assert self.proxy.put(f"/v1/{ACCOUNT}/{container}", {"X-Storage-Policy": policy}).status == 201
        for name in objects:
            assert self.proxy.put(wsgi_of(f"/v1/{ACCOUNT}/{container}/{name}"), body=b"x").status == 201

    def delete_account(self, positions=range(3)):
        for position in positions:
            broker = self.accounts.broker(position)
            broker.database.flush()
            broker.delete(Timestamp(SystemClock().now().ticks))

    def reaper(self, position, delay_s=0.0, ahead_s=0.0, warn_after_s=1e9, timeout_s=20.0):
        clock = LateClock(ahead_s)
        node = self.accounts.order()[0][position].id
        directory = self.nodes.directory
        self.clients.append(DirectClient(KEYED, conn_timeout_s=2, node_timeout_s=timeout_s, monotonic=clock.monotonic))
        return AccountReaper(
            Devices(self.nodes.device_root(node), False),
            lambda name: load(directory / f"{name}.ring.gz"),
            frozenset({"127.0.0.1"}),
            self.nodes.port(node, "account"),
            self.accounts.cluster.secrets,
            self.accounts.cluster.policies,
            self.clients[-1],
            clock,
            delay_s,
            warn_after_s,
        )

    def reap(self, positions=range(3), **options):
        counts = []
        for position in positions:
            reaper = self.reaper(position, **options)
            counts += [reaper.run(job) for job in reaper.jobs(EVERYTHING)]
        return {name: sum(each.get(name, 0) for each in counts) for name in set().union(*counts)} if counts else {}

    def listings(self, container):
        """What each replica lists, asked directly."""
        order, partition = self.containers.order(container)
        found = []
        for node in order[:3]:
            target = f"/{node.name}/{partition}/{ACCOUNT}/{container}?format=json"
            head, body = request(
                self.containers.pool, *node.address, "GET", target,
                [("Host", "x")], connect_timeout_s=2, timeout_s=5, max_body_bytes=1 << 20,
            )  # fmt: skip
            found.append([item["name"] for item in json.loads(body)] if head.status == 200 else head.status)
        return found

    def bodies(self):
        """Returns the body of every live replica."""
        roots = map(self.nodes.device_root, range(self.nodes.node_count))
        drives = [DriveObjects(drive, policy) for root in roots for drive in root.glob("sd*") for policy in (0, 2)]
        return [body for drive in drives for place in drive.all() if (body := drive.body(*place)) is not None]


@pytest.fixture
def world(tmp_path):
    """row_timeout: on a busy machine, too, rows and counts are there when an answer is."""
    with StorageNodes(tmp_path) as nodes, contextlib.closing(World(nodes)) as world:
        yield world


@pytest.fixture
def failing_world(tmp_path):
    """A cluster with short timeouts, for tests in which servers do not respond."""
    with StorageNodes(tmp_path) as nodes, contextlib.closing(World(nodes)) as world:
        yield world


@pytest.mark.long
def test_a_container_that_is_being_moved_is_reaped_in_both_policies(world):
    world.fill("c", ["in gold"])
    moving = BucketMove(MovePhase.MOVING, 0, 2, 2).dump()
    assert world.proxy.post(f"/v1/{ACCOUNT}/c", {MOVE_HEADER: moving}).status == 204
    assert world.proxy.put(f"/v1/{ACCOUNT}/c/in silver", body=b"x").status == 201
    assert len(world.bodies()) == 3 + 2
    world.delete_account()
    assert world.reap()["containers_deleted"] == 1 and world.bodies() == []


@pytest.mark.long_except("lost version-False")
@pytest.mark.parametrize("is_guarded", [False, True])
@pytest.mark.parametrize("cause", ["not begun", "lost version", "half copied"])
def test_the_links_that_the_upgrade_has_kept_are_reaped(world, cause, is_guarded):
    client = FilteredClient(world.proxy)
    world.fill("c", ["k"])
    links = LinkWriter(client.app, ACCOUNT, "c")
    old = links.add_version("k")
    assert client.put(f"/v1/{ACCOUNT}/c/k", body=b"new").status == 201
    links.add_version("k")
    links.finish({BUCKET_LOCK: "Enabled"} if is_guarded else {})
    if cause == "lost version":
        lose_object(world.nodes, f"{ACCOUNT}/{versions_container('c')}/{version_name('k', old)}")
    if cause != "not begun":
        upgrade = refusing_copies(world.nodes, "k", after=1) if cause == "half copied" else client
        assert [each.key for each in convert_versions(upgrade.app, ACCOUNT, "c", lambda *_: None)] == ["k"]
    world.nodes.merge_pending_rows()
    world.delete_account()
    counts = world.reap()
    assert (counts["containers_deleted"], counts.get(FAILURES, 0), world.bodies()) == (2, 0, [])


@pytest.mark.long
def test_objects_and_containers_of_a_deleted_account_go_everywhere(world):
    world.fill("c1", ["a", "dir/b ü", "c"])
    world.fill("c2", [])
    world.fill("silver", ["s"], "silver")
    world.delete_account()
    counts = world.reap()
    assert (counts["objects_deleted"], counts["containers_deleted"], counts.get(FAILURES, 0)) == (4, 3, 0)
    assert world.bodies() == []
    assert world.listings("c1") == world.listings("silver") == [404, 404, 404]
    for position in range(3):
        world.accounts.replicate(position)
    for position in range(3):
        info = world.accounts.broker(position).info()
        assert (info.container_count, info.object_count, info.bytes_used) == (0, 0, 0)
    assert world.reap() == {}


@pytest.mark.long
def test_an_account_that_lives_is_left_alone(world):
    world.fill("c1", ["a"])
    assert world.reap() == {}
    assert world.proxy.get(f"/v1/{ACCOUNT}/c1/a").status == 200


@pytest.mark.long
def test_an_account_waits_for_its_delay(world):
    world.fill("c1", ["a"])
    world.delete_account()
    assert world.reap(delay_s=3600) == {}
    assert world.reap(delay_s=3600, ahead_s=3700)["objects_deleted"] == 1


def test_a_container_that_a_node_away_still_has_goes_in_a_later_pass(failing_world):
    world = failing_world
    world.fill("c1", ["a"])
    world.delete_account()
    away = world.containers.order("c1")[0][2].id
    world.nodes.cut(away, "container")
    counts = world.reap(timeout_s=5.0)
    assert counts.get("containers_deleted", 0) == 0 and counts[FAILURES] == 1
    assert world.bodies() == []
    world.nodes.start(away)
    for position in (0, 2):
        world.containers.replicate(position, "c1")
    assert world.reap().get(FAILURES, 0) == 0
    assert world.listings("c1") == [404, 404, 404]


def test_objects_in_another_policy_than_their_containers_go_too(world):
    world.fill("c1", ["home", "stray"])
    for position in range(3):
        broker = world.containers.broker(position, "c1")
        broker.database.flush()
        broker.database.write(
            lambda connection: connection.execute("UPDATE container_info SET storage_policy_index = 2")
        )
    world.delete_account()
    assert world.reap()["objects_deleted"] == 2
    assert world.bodies() == []
    assert world.listings("c1") == [404, 404, 404]


@pytest.mark.long
def test_each_node_does_its_share_and_later_anybodys(world):
    names = [f"c{number}" for number in range(6)]
    for name in names:
        world.fill(name, [])
    world.delete_account()
    shares = [[job.container for job in world.reaper(position).jobs(EVERYTHING)] for position in range(3)]
    assert sorted(name for share in shares for name in share) == names
    late = [job.container for job in world.reaper(0, ahead_s=SHARED_FOR_S + 60).jobs(EVERYTHING)]
    assert sorted(late) == names


@pytest.mark.long
def test_several_jobs_share_one_large_container(world, monkeypatch):
    monkeypatch.setattr(reap, "OBJECTS_PER_JOB", 2)
    world.fill("c1", [f"o{number}" for number in range(7)])
    for position in range(3):
        broker = world.accounts.broker(position)
        broker.database.flush()  # The server's report is in the journal, which is merged after a pending file.
        broker.report(ContainerRow("c1", None, None, 7, 7, 0, 0))
        broker.database.flush()
    world.delete_account()
    jobs = [job for position in range(3) for job in world.reaper(position).jobs(EVERYTHING)]
    assert len(jobs) == 4
    assert world.reap()["containers_deleted"] == 1
    assert world.bodies() == []


def test_an_overdue_account_is_warned_about(failing_world, caplog):
    world = failing_world
    world.fill("c1", ["a"])
    world.delete_account()
    for position in range(3):
        world.nodes.cut(world.containers.order("c1")[0][position].id, "container")
    with caplog.at_level(logging.WARNING):
        assert world.reap(warn_after_s=0, timeout_s=2.0)["containers_remaining"] == 1
    assert "still not empty" in caplog.text


def test_a_broken_account_database_is_a_failure_and_the_others_are_reaped(world):
    world.fill("c1", [])
    world.delete_account()
    broker = world.accounts.broker(0)
    with open(broker.database.location.current(), "r+b") as file:
        file.write(b"garbage" * 100)
    reaper = world.reaper(0)
    assert [reaper.run(job) for job in reaper.jobs(EVERYTHING)] == [{FAILURES: 1}]


@pytest.mark.long
def test_scope_narrows_the_jobs(world):
    world.fill("c1", [])
    world.delete_account()
    partition = world.accounts.order()[1]
    found = [
        job
        for position in range(3)
        for job in world.reaper(position).jobs(PassScope(partitions=frozenset({partition + 1})))
    ]
    assert found == []


def set_stat(replicas, position, assignments, name="c"):
    """Changes the stat row of one replica, as damage does."""
    table = "account_stat" if replicas.kind == "account" else "container_info"
    database = replicas.broker(position, name).database
    database.write(lambda connection: connection.execute(f"UPDATE {table} SET {assignments}"))


@pytest.mark.long_except("the 0 of never becomes a 2", "marked without a majority")
@pytest.mark.parametrize(
    "damage",
    [
        pytest.param("delete_timestamp = '2'", id="the 0 of never becomes a 2"),
        pytest.param("delete_timestamp = 'p'", id="it becomes a letter"),
        pytest.param("put_timestamp = '!' || substr(put_timestamp, 2)", id="the PUT sorts before never"),
        pytest.param("status = 'DELETED', delete_timestamp = '2'", id="marked by an earlier release"),
        pytest.param("status = 'DELETED', delete_timestamp = '9000000000.00000'", id="marked in the future"),
        pytest.param(
            "status = 'DELETED', delete_timestamp = created_at || '_0000000000000001'", id="marked without a majority"
        ),
    ],
)
def test_one_damaged_replica_deletes_nothing(world, damage):
    world.fill("c1", ["a"])
    set_stat(world.accounts, 0, damage)
    if "status" not in damage:
        world.fill("c2", ["b"])
        for position in (1, 0, 2):
            world.accounts.replicate(position)
        infos = [world.accounts.broker(position).info() for position in range(3)]
        assert {(each.is_deleted, each.put_timestamp[0], each.delete_timestamp) for each in infos} == {
            (False, "1", "0")
        }
    assert "objects_deleted" not in world.reap(ahead_s=2 * SHARED_FOR_S)
    assert world.listings("c1") == [["a"]] * 3


@pytest.mark.long
def test_a_real_deletion_replaces_a_damaged_time(world):
    world.fill("c1", ["a"])
    set_stat(world.accounts, 0, "delete_timestamp = '2'")
    world.delete_account(positions=(1, 2))
    world.accounts.replicate(1)
    assert world.reap(positions=[0], ahead_s=2 * SHARED_FOR_S)["objects_deleted"] == 1


@pytest.mark.long
def test_the_stat_row_of_another_account_does_not_spread(world):
    world.fill("c1", ["a"])
    deleted = SystemClock().now().internal
    set_stat(world.accounts, 0, f"account = 'AUTH_other', status = 'DELETED', delete_timestamp = '{deleted}'")
    world.accounts.replicate(0)
    world.proxy.head(f"/v1/{ACCOUNT}")  # The read repairs replicas that differ.
    assert [world.accounts.broker(position).info().is_deleted for position in range(3)] == [False] * 3
    assert list(world.nodes.directory.glob("*/*/quarantined/accounts/*"))


@pytest.mark.long
def test_a_damaged_time_does_not_delete_a_container(world):
    world.fill("c", [])
    set_stat(world.containers, 0, "delete_timestamp = '2'")
    for position in range(3):
        world.containers.replicate(position)
    assert world.listings("c") == [[]] * 3
    assert world.proxy.delete(f"/v1/{ACCOUNT}/c").status == 204
    assert world.listings("c") == [404] * 3
