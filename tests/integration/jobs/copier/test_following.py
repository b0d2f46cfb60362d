"""Which changes reach the destination, how often, and what the status says meanwhile."""

import logging
import random
import shutil
import time
from contextlib import closing
from dataclasses import replace

import pytest

from objstore.backend.peers.node_client import NodeClient
from objstore.core.bucket_replication.rules import BucketChange, ChangeKind
from objstore.core.bucket_replication.status import COMPLETED, FAILED, FIRST_COPY, PENDING, RESYNC
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.times import STALE_HEADERS
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.row_feed import ALL_LANES, FEED, LARGE_BYTES
from objstore.jobs.copier import flow, node
from objstore.proxy.bucket_replication.state import ACCOUNT as STATE_ACCOUNT
from objstore.proxy.bucket_replication.state import REGISTRY_PATH, ReplicationState
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.database import Databases
from objstore.storage.db.maintenance.reclaim import reclaim
from tests.support.copier import ACCOUNT
from tests.support.database_replicas import Replicas
from tests.support.lifecycle import expire, rule, tag
from tests.support.live_databases import when_unlocked
from tests.support.sharding import Sharding
from tests.support.storage_nodes import forget_settings

WEEK_S = 7 * 86400


def objects(*keys):
    return [(key, "object") for key in sorted(keys)]


def without_container_server(world, *numbers):
    world.nodes.refuses = lambda kind, number, environ: kind == "container" and number in numbers


def database_files(world):
    digest = world.replication.feed.secrets.hash_path(ACCOUNT, world.name)
    return sorted(world.nodes.directory.glob(f"node*/sd*/containers/*/*/{digest}/{digest}.db"))


def reclaimed_rows(world):
    """Reclaims in each replica of the bucket as if two weeks had passed."""
    with closing(Databases(KIND, logging.getLogger("test"))) as shared:
        found = [shared.at(str(path.parents[4]), path.parents[2].name, path.stem) for path in database_files(world)]
        return [reclaim(each, Timestamp.from_seconds(time.time() + 2 * WEEK_S), WEEK_S) for each in found]


def add_row(world, key, *, op="PUT", age_s=0.0):
    """Stores a row whose object the object servers do not have."""
    row = ContainerUpdate(op, ACCOUNT, world.name, key, 0, Timestamp.from_seconds(time.time() - age_s))
    assert world.replication.state.store([row])


def version_status(world, key, version_id="null", at_s=None):
    world.clock.passed_s += 1  # The status is cached briefly.
    change = BucketChange(ChangeKind.VERSION, key, at_s or time.time())
    return world.replication.version_status(ACCOUNT, world.name, world.rules, change, version_id, ZERO)


def state_rows(world):
    paths = [f"/v1/{STATE_ACCOUNT}/state-{digit:x}" for digit in range(16)]
    return [row["name"] for path in paths for page in world.client.pages(path) for row in page.rows]


@pytest.mark.long
def test_each_kind_of_change_is_sent_once_and_a_restart_repeats_nothing(versioned):
    world = versioned
    world.replicate(world.rule())
    first = world.write("a")
    world.write("a", "b")
    assert world.copy() == objects("a", "a", "b")
    world.set_tags(world.name, "b", tag("k", "v"))
    world.delete("a")
    world.delete("a", versionId=first)
    assert world.copy() == [("a", "marker"), ("a", "removal"), ("b", "object")]
    assert world.copy(world.new_daemon("n0")) == []
    assert (world.status().sent_count, world.status().pending_count) == (6, 0)


@pytest.mark.long
def test_rules_select_by_prefix_tags_and_kind(world):
    world.replicate(world.rule("p", prefix="p/", copies_deletions=False), world.rule("t", tags=(("k", "v"),)))
    world.write("p/1", "other", "later")
    world.write("tagged", tags="k=v")
    assert world.copy() == objects("p/1", "tagged")
    world.set_tags(world.name, "later", tag("k", "v"))
    world.delete("p/1")
    assert world.copy() == objects("later")


@pytest.mark.long
def test_old_timestamps_are_new_changes_and_existing_objects_are_not(world):
    world.write("existing", "deleted")
    world.delete("deleted")
    world.replicate(world.rule())
    old = {"x-timestamp": Timestamp.from_seconds(time.time() - WEEK_S).internal}
    assert world.proxy.put(f"/v1/{ACCOUNT}/{world.name}/imported", old, body=b"x").status == 201
    assert world.copy() == objects("imported")
    assert version_status(world, "existing") is None
    assert version_status(world, "imported", at_s=time.time() - WEEK_S) == COMPLETED


def test_rows_on_different_majorities_are_all_sent_once(world):
    world.replicate(world.rule())
    for number in range(3):
        without_container_server(world, number)
        world.write(f"k{number}")
    assert world.copy() == objects("k0", "k1", "k2")
    without_container_server(world)
    assert world.copy() == []


def test_a_minority_of_the_replicas_advances_nothing(world):
    world.replicate(world.rule())
    world.copy()
    without_container_server(world, 0)
    started_s = time.time()
    world.write("k")
    world.nodes.refuses = lambda kind, number, environ: number > 0 and environ["REQUEST_METHOD"] == "FEED"
    assert world.copy(after_s=2) == []
    without_container_server(world)
    status = world.status()
    assert status.recovery_point_s < started_s and "1 of 3 replicas" in status.error
    assert world.copy() == objects("k")


@pytest.mark.long
def test_stale_replicas_are_sent_but_prove_no_recovery_point(world, monkeypatch):
    world.replicate(world.rule())
    world.copy()
    started_s, ask = time.time(), NodeClient.request_all
    world.write("k")

    def as_stale(*arguments, **options):
        return [replace(each, headers=each.headers | STALE_HEADERS) for each in ask(*arguments, **options)]

    monkeypatch.setattr(NodeClient, "request_all", as_stale)
    assert world.copy() == objects("k") and world.status().recovery_point_s < started_s


def test_the_shards_of_a_bucket_are_followed(world):
    world.replicate(world.rule())
    with closing(Replicas(world.nodes, "container")) as databases:
        Sharding(databases, f"{ACCOUNT}/{world.name}", ["m"]).begin().finish()
    world.write("a", "z")
    assert world.status().pending_count == 2
    assert world.copy() == objects("a", "z") and version_status(world, "z") == COMPLETED


@pytest.mark.long
@pytest.mark.parametrize("body", [b"", b"[]", b'{"cursors": {"a": "b"}}', b"[" * 100_000], ids=range(4))
def test_a_container_server_refuses_a_malformed_query(world, body):
    feed = world.replication.feed
    path, members = feed._place(f"{ACCOUNT}/{world.name}")
    assert feed.peers.request(members[0], FEED, path, (), body).status == 400


@pytest.mark.long
def test_a_replica_with_a_new_id_causes_no_second_copy(world):
    world.write("existing")
    world.replicate(world.rule())
    world.write("a", "b")
    world.copy()
    for path in database_files(world):
        with closing(Connection(path)) as connection:
            when_unlocked(connection.execute, "UPDATE container_info SET id = id || 'x'")
        assert world.copy() == []


@pytest.mark.long
@pytest.mark.parametrize("later_count", [1, 5], ids=["below the cursor", "beyond the cursor"])
def test_restored_databases_that_assign_the_same_rowids_again_are_noticed(world, tmp_path, later_count):
    world.replicate(world.rule())
    for number, path in enumerate(database_files(world)):
        shutil.copy(path, tmp_path / str(number))
    world.write("a", "b", "c")
    world.copy()
    for number, path in enumerate(database_files(world)):
        shutil.move(shutil.copy(tmp_path / str(number), f"{path}.new"), path)
        forget_settings(path.parents[4], "containers")  # A backup of the whole drive has older copies too.
    later = [f"later-{number}" for number in range(later_count)]
    world.write(*later)
    assert world.copy() == objects(*later)


@pytest.mark.long
def test_an_outage_writes_no_backlog_and_keeps_the_rows_of_deletions(world):
    world.replicate(world.rule())
    world.write("old", "k")
    world.delete("old")
    world.copy()
    world.copy(after_s=61)
    started_s, world.target.is_down = time.time(), True
    world.delete("k")
    world.write("new", body=b"12345")
    assert world.copy(after_s=61) == []
    status = world.status()
    assert (status.pending_count, status.pending_bytes, status.failed_count) == (2, 5, 0)
    assert status.error == "connection refused" and status.recovery_point_s < started_s
    assert version_status(world, "new") == PENDING
    assert reclaimed_rows(world) == [1, 1, 1]
    world.target.is_down = False
    assert world.copy() == [("k", "marker"), ("new", "object")]
    world.copy(after_s=61)
    assert reclaimed_rows(world) == [1, 1, 1]


def test_a_row_proves_a_deletion_whose_tombstone_is_gone_unless_the_object_exists(world):
    world.replicate(world.rule())
    add_row(world, "gone", op="DELETE", age_s=2 * WEEK_S)
    world.write("kept")
    assert world.copy() == [("gone", "marker"), ("kept", "object")]
    add_row(world, "kept", op="DELETE", age_s=-1)
    assert world.copy() == [] and world.target.keys == ["kept"]


def test_a_row_that_precedes_its_object_waits_for_it_and_then_stands_for_the_row_before(world):
    world.replicate(world.rule())
    world.write("never")
    add_row(world, "never", age_s=-1)
    world.write("other")
    assert world.copy() == objects("other")
    assert (world.status().pending_count, world.status().failed_count) == (1, 0)
    for _ in range(flow.UNSEEN_ATTEMPTS):
        world.copy(after_s=flow.RETRY_MAX_S)
    assert world.status().pending_count == 0 and world.target.keys == ["never", "other"]


@pytest.mark.long
def test_a_failed_object_blocks_no_other_and_holds_the_recovery_point(world):
    world.replicate(world.rule())
    world.copy()
    started_s, world.target.refused = time.time(), {"bad"}
    world.write("bad", "good")
    assert world.copy() == objects("good")
    status = world.status()
    assert status.failures == (("bad", "null", "not now"),)
    assert status.recovery_point_s < started_s < status.others_point_s
    assert [version_status(world, key) for key in ("bad", "good")] == [FAILED, COMPLETED]
    for _ in range(6):
        world.copy(after_s=flow.RETRY_MAX_S)
    world.target.refused = set()
    assert world.copy() == []
    assert world.copy(world.new_daemon("n0"), after_s=flow.RETRY_MAX_S) == objects("bad")
    assert world.status().recovery_point_s > started_s and version_status(world, "bad") == COMPLETED


def test_a_version_that_provokes_a_bug_fails_alone_and_counts_once(world):
    world.replicate(world.rule(copies_existing=True))
    world.write("provokes a bug", "other")
    assert world.copy() == objects("other")
    assert [each.key for each in world.status().failures] == ["provokes a bug"] and world.status().failed_count == 1


@pytest.mark.long
def test_a_large_object_is_sent_beside_the_others(world):
    world.replicate(world.rule())
    world.copy()
    world.write("large", body=bytes(LARGE_BYTES + 1))
    world.write("small")
    (worker,) = world.daemon.workers.values()
    worker.copier.wake()
    worker.follow()
    assert world.target.keys == ["small"] and version_status(world, "large") == PENDING
    worker.look_after()
    assert len(world.target.bodies["large"]) == LARGE_BYTES + 1


@pytest.mark.long
def test_the_recovery_point_needs_no_daemon_while_idle_and_ignores_a_clock_that_is_ahead(world):
    world.replicate(world.rule())
    world.clock.lead_s = 3600
    started_s = time.time()
    assert started_s <= world.status().recovery_point_s <= time.time()
    world.copy()
    started_s = time.time()
    world.write("k")
    assert world.status().recovery_point_s <= started_s
    world.clock.passed_s += 600
    assert not world.status().has_daemon


@pytest.mark.sampled
@pytest.mark.parametrize("has_other_rule", [False, True])
def test_changes_of_a_disabled_rule_are_sent_when_it_is_enabled(world, has_other_rule):
    own, others = world.rule("own", prefix="own/"), [world.rule("other", prefix="other/")] * has_other_rule
    world.replicate(own, *others)
    world.write("own/deleted")
    world.copy()
    world.replicate(replace(own, is_enabled=False), *others)
    started_s = time.time()
    world.delete("own/deleted")
    world.write("own/new")
    assert world.copy() == world.copy(after_s=61) == []
    assert reclaimed_rows(world) == [0, 0, 0]
    world.replicate(own, *others)
    assert world.status().recovery_point_s < started_s
    assert world.copy(world.new_daemon("n0")) == [("own/deleted", "marker"), ("own/new", "object")]


@pytest.mark.long
def test_the_first_copy_has_no_recovery_point_and_sends_no_old_deletion(versioned):
    world = versioned
    world.delete("gone", versionId=world.write("gone"))
    version = world.write("hidden")
    world.delete("hidden")
    world.replicate(world.rule(copies_existing=True))
    assert (world.status().copying, world.status().recovery_point_s) == (FIRST_COPY, None)
    assert version_status(world, "hidden", version) == PENDING
    assert world.copy() == [("hidden", "marker"), ("hidden", "object")]
    assert world.status().recovery_point_s and version_status(world, "hidden", version) == COMPLETED


@pytest.mark.long
def test_a_wider_rule_copies_only_what_is_missing(world):
    world.write("a/1", "b/1")
    world.replicate(world.rule(prefix="a/", copies_existing=True))
    assert world.copy() == objects("a/1")
    world.replicate(world.rule(copies_existing=True))
    assert world.status().recovery_point_s is None
    assert world.copy() == objects("b/1")


@pytest.mark.long
def test_comparisons_report_and_repair_but_delete_and_revive_nothing(world, monkeypatch):
    monkeypatch.setattr("objstore.jobs.copier.comparison.PAGE_KEYS", 2)
    world.write("existing")
    world.replicate(world.rule())
    world.write("lost", "kept", "deleted")
    world.copy()
    world.delete("deleted")
    world.copy()
    held, destination = world.target.held, world.rules.destinations[0]
    held["foreign", "null"] = replace(held.pop(("lost", "null")), key="foreign")
    wanted = world.replication.verify(ACCOUNT, world.name, destination)
    assert world.copy() == []
    found = world.status().verification
    assert (found.id, found.checked_count, found.missing, found.extra_count) == (wanted, 3, (("lost", "null"),), 1)
    assert world.copy(after_s=86400) == objects("lost")
    wanted = world.replication.resync(ACCOUNT, world.name, destination)
    assert (world.status().copying, world.status().recovery_point_s) == (RESYNC, None)
    assert world.copy() == objects("existing")
    assert world.status().repair.id == wanted and world.target.keys == ["existing", "foreign", "kept", "lost"]


@pytest.mark.sampled
@pytest.mark.parametrize("removed", ["rule", "target", "bucket"])
def test_a_removal_leaves_no_state_and_keeps_no_rows(world, removed):
    world.replicate(world.rule())
    world.target.refused = {"bad"}
    world.write("bad")
    world.copy()
    world.target.is_down = True
    world.delete("bad")
    (old,) = world.replication.state.flows()
    if removed == "bucket":
        assert world.s3("DELETE", world.name).status == 204 and world.s3("PUT", world.name).status == 200
    else:
        world.replicate() if removed == "rule" else world.define(None)
    for _ in range(5):
        world.copy(after_s=61)
    left = [each.id for each in world.replication.state.flows()]
    assert old.id not in left and len(left) == (removed == "target")
    assert not [name for name in state_rows(world) if name.startswith((old.id, *left))]
    assert reclaimed_rows(world) == [1, 1, 1]


def test_a_target_with_another_endpoint_gets_everything_again(world):
    world.replicate(world.rule())
    world.write("k")
    world.copy()
    world.define(replace(world.defined, endpoint="http://b"))
    assert world.status().recovery_point_s is None and version_status(world, "k") == PENDING
    assert world.copy() + world.copy() == objects("k")


@pytest.mark.long
@pytest.mark.parametrize("is_site", [False, True])
@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_lifecycle_waits_for_a_version_and_only_a_site_gets_its_removals(world, versioning, is_site):
    if versioning:
        world.set_versioning(world.name, versioning)
    noncurrent = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
    world.set_rules(world.name, rule(expire(1) + noncurrent))
    world.replicate(world.rule(is_site=is_site))
    world.write("k")
    world.run(world.name, days=3)
    assert world.keys(world.name) == ["k"]
    assert world.copy() == objects("k")
    for days in (4, 8):
        world.clock.passed_s += 1
        world.run(world.name, days)
    assert [each for each in world.versions(world.name) if each != "marker"] == []
    world.replication.resync(ACCOUNT, world.name, world.rules.destinations[0])
    assert set(world.copy()) == {("k", kind) for kind in ["marker", "removal"][: is_site * (2 if versioning else 1)]}


def test_nodes_share_a_busy_bucket_and_take_over_from_a_silent_one(world, monkeypatch):
    monkeypatch.setattr(flow, "PAGE_ROWS", 2)
    world.replicate(world.rule())
    first, second = world.daemon, world.new_daemon("n1")
    world.copy(first, second)
    (worker,) = first.workers.values()
    assert (worker.copier.held_lanes, second.workers) == (ALL_LANES, {})
    keys = [f"k{number}" for number in range(16)]
    world.write(*keys)
    worker.copier.wake()
    worker.follow()
    world.clock.passed_s += node.SHARE_AFTER_S
    own, shared = world.copy(first), world.copy(first, second)
    assert own and shared and sorted(own + shared) == objects(*keys)
    world.write(*keys)
    shared = world.copy(second)
    assert world.status().pending_count == len(keys) - len(shared) > 0
    assert sorted({*shared, *world.copy(second, after_s=31)}) == objects(*keys)


def test_the_nodes_divide_a_bandwidth_limit(world, monkeypatch):
    waits = []
    world.replicate(world.rule())
    daemons = [world.daemon, world.new_daemon("n1")]
    world.copy(*daemons, *daemons)
    limited = replace(world.defined, bytes_per_s=1000)

    def seconds_for_100_kb(daemon):
        with monkeypatch.context() as patch:
            patch.setattr(node.green, "sleep", waits.append)
            daemon.context.meter(limited, 100_000)
        daemon.coordinate()
        return waits[-1]

    first = seconds_for_100_kb(daemons[0])
    assert first == pytest.approx(200, abs=5), "the other node might be sending"
    assert seconds_for_100_kb(daemons[0]) - first == pytest.approx(100, abs=20), "it is not"
    seconds_for_100_kb(daemons[1])
    daemons[0].coordinate()
    assert seconds_for_100_kb(daemons[0]) - first == pytest.approx(300, abs=20), "now it is"


def test_nodes_that_see_the_first_flow_at_the_same_time_do_not_both_send(world, monkeypatch):
    world.replicate(world.rule())
    first, second, beat = world.daemon, world.new_daemon("n1"), ReplicationState.beat

    def beat_after_the_other(state, name, heartbeat):
        if name == first.name and not second.workers:
            second.coordinate()
        beat(state, name, heartbeat)

    def lanes():
        return [sum(each.copier.sender.lanes for each in daemon.workers.values()) for daemon in (first, second)]

    with monkeypatch.context() as patch:
        patch.setattr(ReplicationState, "beat", beat_after_the_other)
        first.coordinate()
    assert lanes() == [0, ALL_LANES]
    world.copy(*[first, second] * 3)
    assert lanes() == [ALL_LANES, 0]


def test_a_routine_check_reads_one_replica_until_more_than_a_heartbeat_changes(world, monkeypatch):
    world.replicate(world.rule())
    first, second = world.daemon, world.new_daemon("n1")
    world.copy(first, second, first, second)
    assert first.coordinate(is_routine=True) and second.coordinate(is_routine=True)  # They learn the revision.
    quorum_reads, registry = [], ReplicationState.registry
    monkeypatch.setattr(ReplicationState, "registry", lambda state: quorum_reads.append(1) or registry(state))
    for _ in range(3):
        world.clock.passed_s += 4
        assert first.coordinate(is_routine=True) and second.coordinate(is_routine=True)
    (worker,) = first.workers.values()
    assert (worker.copier.held_lanes, second.workers, quorum_reads) == (ALL_LANES, {}, [])
    resync = world.replication.resync(ACCOUNT, world.name, worker.copier.flow.destination)
    first.coordinate(is_routine=True)
    assert worker.copier.flow.resync == resync


def test_routine_checks_take_over_from_a_silent_node_in_the_same_time(world):
    world.replicate(world.rule())
    first, second = world.daemon, world.new_daemon("n1")
    world.copy(first, second, first, second)
    for _ in range(16):
        world.clock.passed_s += 2
        second.coordinate(is_routine=True)
    assert [each.copier.sender.lanes for each in second.workers.values()] == [ALL_LANES]


def test_a_routine_check_turns_to_a_quorum_if_its_replica_fails(world, monkeypatch):
    world.replicate(world.rule())
    world.copy()
    monkeypatch.setattr(random, "choice", lambda members: members[0])
    without_container_server(world, world.replication.feed._place(REGISTRY_PATH)[1][0].id)
    (worker,) = world.daemon.workers.values()
    resync = world.replication.resync(ACCOUNT, world.name, worker.copier.flow.destination)
    world.daemon.coordinate(is_routine=True)
    assert worker.copier.flow.resync == resync
