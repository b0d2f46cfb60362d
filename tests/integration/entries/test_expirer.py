"""X-Delete-At and deferred deletions in buckets with entries."""

import io
import json

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.cli.tools import container_deleter
from objstore.runtime.clock import SystemClock
from tests.integration.jobs.expire.test_expire import Expiry
from tests.support.s3_uploads import ACCOUNT
from tests.support.storage_nodes import StorageNodes

long = pytest.mark.long


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path) as running:
        yield running


@pytest.fixture
def expiry(nodes, world):
    made = Expiry(nodes)
    made.proxy = world.proxy
    return made


def put_expiring(world, expiry, key):
    reply = world.s3.swift.put(f"{ACCOUNT}/c/{key}", {"x-delete-at": str(expiry.at)}, body=b"old")
    assert reply.status == 201
    return reply.headers.get("x-object-version-id")


def keys_of_one_queue(expiry, count):
    """The expirer would delete these plain objects in one batch."""
    return [path.rpartition("/")[2] for path in expiry.paths_of_one_queue(count)]


def listed(world):
    rows = json.loads(world.s3.swift.get(f"{ACCOUNT}/c", query="versions&format=json").body)
    return sorted((row["bytes"], row["is_latest"]) for row in rows)


def test_only_current_objects_expire_and_only_null_entries_are_removed(world, expiry):
    current, replaced = keys_of_one_queue(expiry, 2)
    for key in (current, replaced):
        put_expiring(world, expiry, key)
    world.set_versioning("c", "Enabled")
    assert world.s3.swift.put(f"{ACCOUNT}/c/{replaced}", body=b"x").status == 201
    older, version = world.put("c", "k", b"xx"), put_expiring(world, expiry, "k")
    expiry.wait_for_queue(3)
    events, expirer = [], expiry.expirer()
    expirer._publish = lambda task: events.append(task.obj.partition("\0")[0]) or True
    assert expiry.run(expirer) == {"success": 3}
    assert sorted(events) == ["k", current.encode("latin-1").decode()]
    assert listed(world) == [(1, True), (2, False), (3, False), (3, False)]
    assert world.s3("GET", "c", "k").status == 404
    assert [world.s3("GET", "c", "k", query={"versionId": each}).body for each in (older, version)] == [b"xx", b"old"]


@long
def test_an_event_that_was_not_queued_is_repeated(world, expiry):
    world.set_versioning("c", "Enabled")
    put_expiring(world, expiry, "k")
    expiry.wait_for_queue()
    results, expirer = [True, False], expiry.expirer()
    expirer._publish = lambda task: results.pop()
    assert [expiry.run(expirer), expiry.run(expirer), results] == [{"failures": 1}, {"success": 1}, []]


@long
def test_a_bucket_that_gets_versioning_during_a_pass_keeps_its_replaced_objects(world, expiry):
    keys = keys_of_one_queue(expiry, 4)
    for number, key in enumerate(keys):
        expiry.put(f"{ACCOUNT}/c/{key}", at=expiry.at + 10 * (number >= 2))
    expiry.wait_for_queue(4)
    expirer = expiry.expirer()
    jobs = list(expirer.jobs(EVERYTHING))
    assert sum(expirer.run(job)["success"] for job in jobs) == 2
    world.set_versioning("c", "Enabled")
    for key in keys[2:]:
        assert world.s3.swift.put(f"{ACCOUNT}/c/{key}", body=b"x").status == 201
    expiry.clock.advance(10)
    assert sum(expirer.run(job)["success"] for job in jobs) == 2
    assert listed(world) == [(1, True), (1, True), (5, False), (5, False)]


def test_the_container_deleter_destroys_no_version_with_an_id(world, expiry):
    world.put("c", "null")
    world.set_versioning("c", "Enabled")
    versions = [world.put("c", key) for key in ("k", "k", "rewritten")]
    words = ["AUTH_a", "c", "--swift-dir", str(expiry.nodes.directory)]
    assert container_deleter.main(words, stdout=io.StringIO(), stderr=io.StringIO(), environ={}) == 0
    later = world.put("c", "rewritten")
    expiry.wait_for_queue(3)
    assert expiry.run() == {"success": 3}
    assert (world.keys("c"), world.versions("c")) == (["rewritten"], [*versions[1::-1], later, versions[2]])


@long
def test_a_version_whose_expiry_time_has_passed_is_removed_like_any_other(world, expiry, monkeypatch):
    world.set_versioning("c", "Enabled")
    version, _ = put_expiring(world, expiry, "k"), world.put("c", "k")
    monkeypatch.setattr(SystemClock, "now", lambda _: expiry.clock.now())
    assert world.s3.swift.delete(f"{ACCOUNT}/c/k", query=f"version-id={version}").status == 204


@long
def test_a_client_with_x_if_delete_at_adds_a_marker(world, expiry):
    put_expiring(world, expiry, "k")
    world.set_versioning("c", "Enabled")
    deletions = [world.s3.swift.delete(f"{ACCOUNT}/c/k", {"x-if-delete-at": str(at)}) for at in (1, expiry.at)]
    assert ([each.status for each in deletions], world.versions("c")) == ([412, 204], ["marker", "null"])


def test_the_history_of_a_key_ends_when_its_version_expires_or_is_hidden(world, expiry, monkeypatch):
    def keys_at(at):
        return world.s3("GET", "c", query={"list-type": "2", "x-amz-objstore-at": str(at)}).texts("Key")

    world.set_versioning("c", "Enabled")
    put_expiring(world, expiry, "expired")
    world.put("c", "hidden")
    before = SystemClock().now().normal
    assert world.s3.swift.delete(f"{ACCOUNT}/c/hidden", query="version-id=null").status == 204
    expiry.wait_for_queue()
    assert expiry.run() == {"success": 1}

    monkeypatch.setattr(SystemClock, "now", lambda _: expiry.clock.now())
    assert [keys_at(at) for at in (before, expiry.at - 1, expiry.at)] == [["expired", "hidden"], ["expired"], []]
    assert world.s3("GET", "c", "expired", headers={"x-amz-objstore-at": "now"}).status == 404
    assert json.loads(world.s3.swift.get(f"{ACCOUNT}/c", query="format=json&at=now&changes").body) == []
