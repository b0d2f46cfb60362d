"""The container-lifecycle daemon against real servers: what it removes, and what it must keep."""

import json
import random
import time

import pytest

from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.timestamp import Timestamp
from objstore.jobs.lifecycle import daemon, scan
from objstore.jobs.lifecycle.removal import LifecycleRemover
from objstore.proxy.authz.removal import RULES
from objstore.proxy.server.consistency.promises import PromiseRound
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from tests.integration.proxy.server.test_removal import KEEP, KeepMarked
from tests.support.encryption import encrypting
from tests.support.lifecycle import (
    LIFECYCLE,
    LONE_MARKERS,
    LifecycleWorld,
    abort,
    expire,
    expire_on,
    noncurrent,
    prefix,
    rule,
    tag,
)
from tests.support.object_filters import FilteredClient
from tests.support.packed import LARGE
from tests.support.s3_uploads import ACCOUNT, Upload, behind
from tests.support.storage_nodes import Away, StorageNodes

long = pytest.mark.long
STATES = [None, pytest.param("Enabled", marks=long), pytest.param("Suspended", marks=long)]


@pytest.fixture(scope="module", params=["strong", pytest.param("available", marks=long)])
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("lifecycle"), consistency=request.param) as running:
        yield running


@pytest.fixture
def world(nodes):
    yield LifecycleWorld(nodes)
    nodes.refuses = lambda kind, node, environ: False


def object_requests(world):
    """Leaves out the request with which a proxy opens its shared connection in the background."""
    return [seen for seen in world.nodes.seen if seen[0] == "object" and seen[2:4] != ("TIMES", "/")]


# What is removed


@pytest.mark.long
def test_a_rule_without_days_keeps_only_the_newest_noncurrent_versions(world):
    bucket = world.bucket(rule(noncurrent(None, kept=2)), versioning="Enabled")
    versions = [world.put(bucket, "k") for _ in range(5)]
    assert b"NoncurrentDays" not in world.s3("GET", bucket, query=LIFECYCLE).body
    world.run(bucket, days=0)
    assert world.versions(bucket) == versions[:1:-1]
    world.run(bucket, days=1000)
    assert world.versions(bucket) == versions[:1:-1]


@pytest.mark.long
def test_objects_of_both_apis_expire_by_age_prefix_size_and_tag(world):
    bucket = world.bucket(
        rule(expire(2), prefix("logs/")),
        rule(expire(2), "<And><Prefix>big/</Prefix><ObjectSizeGreaterThan>3</ObjectSizeGreaterThan></And>"),
        rule(expire(2), tag("temporary", "yes")),
        rule(expire(1), prefix("other"), status="Disabled"),
    )
    world.put(bucket, "logs/é %00?")
    assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/logs/swift", body=b"x").status == 201
    world.put(bucket, "big/3", b"xxx")
    world.put(bucket, "big/4", b"xxxx")
    world.put(bucket, "tagged", tags="temporary=yes&a=b")
    world.put(bucket, "other", tags="temporary=no")
    world.nodes.seen.clear()
    assert world.run(bucket, days=1) == {"buckets": 1, "scanned": 6}
    assert object_requests(world) == []
    assert world.run(bucket, days=3) == {"buckets": 1, "scanned": 6, "expired": 4, "other_tags": 2}
    assert world.keys(bucket) == ["big/3", "other"]


@long
def test_a_date_expires_objects_only_once_it_has_passed(world):
    bucket = world.bucket(rule(expire_on("2020-01-01"), prefix("a")), rule(expire_on("2200-01-01"), prefix("b")))
    world.put(bucket, "a")
    world.put(bucket, "b")
    assert world.run(bucket, days=0) == {"buckets": 1, "scanned": 1, "expired": 1}
    assert world.keys(bucket) == ["b"]
    world.put(bucket, "a", b"again")
    assert world.s3("GET", bucket, "a").body == b"again"


@long
def test_a_versioned_object_gets_a_marker_then_loses_its_versions_then_the_marker(world):
    bucket = world.bucket()
    world.put(bucket, "old", b"before versioning")
    world.set_versioning(bucket, "Enabled")
    version = world.put(bucket, "k")
    world.set_rules(bucket, rule(expire(1)), rule(noncurrent(5)), rule(LONE_MARKERS))
    assert world.run(bucket, days=2)["expired"] == 2
    assert (world.keys(bucket), world.versions(bucket)) == ([], ["marker", version, "marker", "null"])
    assert world.s3("GET", bucket, "old", query={"versionId": "null"}).body == b"before versioning"
    assert world.run(bucket, days=4) == {"buckets": 1, "scanned": 2}
    assert world.run(bucket, days=6)["versions_removed"] == 2
    assert world.run(bucket, days=6)["markers_removed"] == 2
    assert world.s3("DELETE", bucket).status == 204


@long
def test_a_write_follows_the_marker_of_a_daemon_whose_clock_was_fast(world, monkeypatch):
    bucket = world.bucket(rule(expire(1)), versioning="Enabled")
    first, real_ns = world.put(bucket, "k"), time.time_ns
    with monkeypatch.context() as patch:
        patch.setattr(time, "time_ns", lambda: real_ns() + 600 * 10**9)
        assert world.run(bucket, days=2)["expired"] == 1
    second = world.put(bucket, "k")
    is_strong = world.nodes.proxy_settings["consistency"] == "strong"
    # Without strong consistency, the clocks order the listing. The write is current nevertheless, and stays.
    assert world.versions(bucket) == ([second, "marker", first] if is_strong else ["marker", second, first])
    world.set_rules(bucket, rule(noncurrent(1)), rule(LONE_MARKERS))
    world.run(bucket, days=3)
    assert world.s3("HEAD", bucket, "k").headers["x-amz-version-id"] == second


@pytest.mark.long
def test_deleting_the_marker_restores_an_expired_object(world):
    bucket = world.bucket(rule(expire(1)), versioning="Enabled")
    world.put(bucket, "k", b"body")
    world.run(bucket, days=2)
    marker = world.s3("HEAD", bucket, "k").headers["x-amz-version-id"]
    assert world.s3("DELETE", bucket, "k", query={"versionId": marker}).status == 204
    assert world.s3("GET", bucket, "k").body == b"body"


@long
def test_expiry_in_a_suspended_bucket_replaces_only_the_null_version(world):
    bucket = world.bucket(rule(expire(1)), versioning="Enabled")
    first, other = world.put(bucket, "a"), world.put(bucket, "b")
    world.set_versioning(bucket, "Suspended")
    world.put(bucket, "a")
    assert world.run(bucket, days=2)["expired"] == 2
    assert world.versions(bucket) == ["marker", first, "marker", other]


@long
def test_the_newest_noncurrent_versions_are_kept(world):
    bucket = world.bucket(rule(noncurrent(1, kept=2)), versioning="Enabled")
    ids = [world.put(bucket, "k", b"%d" % number) for number in range(5)]
    assert world.run(bucket, days=2)["versions_removed"] == 2
    assert world.versions(bucket) == ids[:1:-1]
    assert world.s3("GET", bucket, "k").body == b"4"


@long
def test_each_noncurrent_version_is_judged_by_its_own_tags(world):
    bucket = world.bucket(rule(noncurrent(1), tag("a", "b")), versioning="Enabled")
    ids = [world.put(bucket, "k", tags=tags) for tags in ("a=b", "", "", "a=b")]
    world.set_tags(bucket, "k", tag("a", "b"), versionId=ids[1])
    assert world.run(bucket, days=2)["versions_removed"] == 2
    assert world.versions(bucket) == [ids[3], ids[2]]


@pytest.mark.long
def test_tags_do_not_postpone_the_expiry(world, monkeypatch):
    bucket = world.bucket(rule(expire(2), tag("a", "b")))
    with monkeypatch.context() as patch:
        patch.setattr(SystemClock, "now", lambda _: Timestamp.from_seconds(time.time() - 5 * 86400))
        world.put(bucket, "k")
    world.set_tags(bucket, "k", tag("a", "b"))
    assert world.run(bucket, days=0).get("expired") == 1


@long
def test_a_retagged_current_version_expires(world):
    bucket = world.bucket(rule(expire(1), tag("a", "b")), versioning="Enabled")
    world.put(bucket, "k")
    world.set_tags(bucket, "k", tag("a", "b"))
    assert world.run(bucket, days=2)["expired"] == 1


@long
def test_a_version_that_the_swift_api_restored_is_not_noncurrent(world):
    bucket = world.bucket(rule(noncurrent(1)), versioning="Enabled")
    first, _ = world.put(bucket, "k", b"first"), world.put(bucket, "k")
    restored = world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", query=f"version-id={first}").headers["x-object-version-id"]
    world.run(bucket, days=2)
    assert (world.versions(bucket), world.s3("GET", bucket, "k").body) == ([restored], b"first")


@long
def test_incomplete_uploads_are_aborted(world):
    bucket = world.bucket(rule(abort(3), prefix("tmp/")))
    old, other = Upload(world.s3, bucket, "tmp/k"), Upload(world.s3, bucket, "k")
    assert old.put(1, b"x").status == other.put(1, b"x").status == 200
    assert "uploads_aborted" not in world.run(bucket, days=2)
    assert world.run(bucket, days=4)["uploads_aborted"] == 1
    assert (old.complete().code, other.complete().status) == ("NoSuchUpload", 200)


@long
@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_a_multipart_object_is_matched_by_its_whole_size_and_releases_its_parts(world, versioning):
    size = "<ObjectSizeGreaterThan>9999</ObjectSizeGreaterThan>"
    bucket = world.bucket(rule(expire(1) + noncurrent(1), size), versioning=versioning)
    upload = Upload(world.s3, bucket)
    upload.put(1, b"x" * 10_000)
    assert upload.complete().status == 200
    assert world.run(bucket, days=2)["expired"] == 1
    world.run(bucket, days=3)
    assert not any(name.startswith("\0done") for name in behind(world.s3, bucket))


@long
def test_a_symlink_expires_without_its_target(world):
    bucket = world.bucket(rule(expire(1), prefix("link")))
    world.put(bucket, "target")
    assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/link", {"x-symlink-target": f"{bucket}/target"}).status == 201
    world.run(bucket, days=2)
    assert world.keys(bucket) == ["target"]


@long
def test_an_encrypted_object_becomes_a_version_without_the_keys(nodes, world):
    bucket, client = world.bucket(rule(expire(1))), FilteredClient(nodes.proxy(), inside=encrypting)
    assert client.put(f"{ACCOUNT}/{bucket}/k", body=b"secret").status == 201
    world.set_versioning(bucket, "Enabled")
    assert world.run(bucket, days=2)["expired"] == 1
    _, kept = json.loads(client.get(f"{ACCOUNT}/{bucket}", query="versions&format=json").body)
    assert client.get(f"{ACCOUNT}/{bucket}/k", query=f"version-id={kept['version_id']}").body == b"secret"


# When a bucket is scanned


@pytest.mark.long
def test_one_node_scans_once_a_day_and_when_the_rules_change(world):
    bucket = world.bucket(rule(expire(30)))
    world.put(bucket, "k")
    scans = [world.run(bucket, days)["buckets"] for days in (0, 0, 1, 1)]
    world.set_rules(bucket, rule(expire(31)))
    assert [*scans, world.run(bucket, 1)["buckets"]] == [1, 0, 1, 0, 1]


@long
def test_tags_that_matched_no_rule_are_not_read_every_day(world):
    bucket = world.bucket(rule(expire(1), tag("a", "b")))
    world.put(bucket, "k")
    assert [world.run(bucket, days)["other_tags"] for days in (5, 6, 7, 40)] == [1, 0, 0, 1]


@long
def test_a_large_bucket_is_scanned_in_several_jobs(world, monkeypatch):
    monkeypatch.setattr(daemon, "JOB_S", 0)
    monkeypatch.setattr(scan, "_BATCH_KEYS", 2)
    bucket = world.bucket(rule(expire(1)))
    for number in range(5):
        world.put(bucket, f"k{number}")
    assert world.run(bucket, days=2) == {"buckets": 1, "scanned": 5, "expired": 5}


@long
@pytest.mark.parametrize("down", range(4))
def test_rules_are_applied_once_while_a_node_is_down(nodes, world, down):
    bucket = world.bucket(rule(expire(1)))
    world.put(bucket, "k")
    nodes.refuses = lambda kind, node, environ: node == down
    assert world.run(bucket, days=2, without=[down]) == {"buckets": 1, "scanned": 1, "expired": 1}
    assert world.s3("GET", bucket, "k").status == 404


# What is kept


@pytest.mark.parametrize("versioning", STATES)
@pytest.mark.parametrize("change", ["overwrite", "retag", "delete the rules"])
def test_a_change_after_the_scan_keeps_the_object(world, versioning, change):
    bucket = world.bucket(rule(expire(1), tag("a", "b")), versioning=versioning)
    world.put(bucket, "k", b"same", tags="a=b")
    changes = {
        "overwrite": lambda: world.put(bucket, "k", b"same", tags="a=b"),
        "retag": lambda: world.set_tags(bucket, "k", tag("a", "keep")),
        "delete the rules": lambda: world.s3("DELETE", bucket, query=LIFECYCLE),
    }
    world.before_delete(changes[change])
    assert world.run(bucket, days=2) == {"buckets": 1, "scanned": 1, "changed": 1}
    assert world.s3("GET", bucket, "k").body == b"same"
    assert "marker" not in world.versions(bucket)


def test_a_current_version_that_is_retagged_after_its_tags_were_verified_is_kept(world, monkeypatch):
    bucket = world.bucket(rule(expire(1), tag("a", "b")), versioning="Enabled")
    version, acquire = world.put(bucket, "k", tags="a=b"), PromiseRound.acquire

    def after_new_tags(*arguments, **options):
        monkeypatch.undo()
        world.set_tags(bucket, "k", tag("a", "keep"))
        return acquire(*arguments, **options)

    monkeypatch.setattr(PromiseRound, "acquire", after_new_tags)
    assert world.run(bucket, days=2).get("changed") == 1
    assert world.versions(bucket) == [version]


@pytest.mark.long
@pytest.mark.parametrize("versioning", STATES)
def test_an_upload_that_began_before_the_removal_and_ends_after_it_is_kept(world, versioning):
    bucket = world.bucket(rule(expire(1)), versioning=versioning)
    world.put(bucket, "k")
    piece, has_begun, may_end = LARGE, green.Future(), green.Future()

    class SlowBody:
        sent = 0

        def readinto(self, buffer):
            if self.sent >= len(piece) and not has_begun.is_set:
                has_begun.set()
                may_end.wait(60)
            count = min(len(buffer), len(piece), 2 * len(piece) - self.sent)
            buffer[:count] = piece[:count]
            self.sent += count
            return count

        def read(self, size):
            buffer = memoryview(bytearray(size))
            return bytes(buffer[: self.readinto(buffer)])

    environ = {"wsgi.input": SlowBody(), "CONTENT_LENGTH": str(2 * len(piece))}
    upload = green.spawn(lambda: world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", environ=environ))
    has_begun.wait(60)
    assert world.run(bucket, days=2)["expired"] == 1
    may_end.set()
    assert upload.join().status == 201
    assert world.s3("GET", bucket, "k").body == piece * 2


def test_an_overwrite_that_needed_a_handoff_for_its_quorum_is_kept(tmp_path, monkeypatch):
    with StorageNodes(tmp_path, consistency="available") as nodes:
        nodes.decline_write_channels()  # The writes of a batch cannot be refused one by one.
        world = LifecycleWorld(nodes)
        bucket = world.bucket(rule(expire(1)))
        world.put(bucket, "k", b"old")
        writes = [seen for seen in object_requests(world) if seen[2] == "PUT" and seen[3].endswith(f"/{bucket}/k")]
        two_primaries = set(sorted({seen[1] for seen in writes})[:2])

        def refuse(away):
            nodes.refuses = lambda kind, node, environ: (
                kind == "object" and node in away and environ["PATH_INFO"].endswith(f"/{bucket}/k")
            )

        def after_an_overwrite(*args, remove=LifecycleRemover.remove):
            refuse(two_primaries)
            world.put(bucket, "k", b"new")
            refuse({0, 1, 2, 3} - two_primaries)
            return remove(*args)

        monkeypatch.setattr(LifecycleRemover, "remove", after_an_overwrite)
        assert world.run(bucket, days=2)["expired"] == 1
        refuse(())
        newest = world.s3.swift.get(f"{ACCOUNT}/{bucket}/k", {"x-newest": "true"})
        assert (newest.status, newest.body) == (200, b"new")


@pytest.mark.long
@pytest.mark.parametrize("kept", [None, pytest.param(1, marks=long)])
def test_a_version_is_kept_if_a_newer_one_is_deleted_after_the_scan(world, kept):
    bucket = world.bucket(rule(noncurrent(1, kept)), versioning="Enabled")
    ids = [world.put(bucket, "k") for _ in range(2 + (kept or 0))]
    world.before_delete(lambda: world.s3("DELETE", bucket, "k", query={"versionId": ids[-1]}))
    assert world.run(bucket, days=2)["changed"] == 1
    assert world.versions(bucket) == ids[-2::-1]
    assert world.s3("HEAD", bucket, "k").headers["x-amz-version-id"] == ids[-2]


@long
def test_a_stale_listing_removes_nothing(nodes, world):
    bucket = world.bucket(rule(expire(1)))
    world.put(bucket, "k", b"old")
    with Away(nodes, 0, "containers"), Away(nodes, 1, "containers"), Away(nodes, 2, "containers"):
        with Away(nodes, 3, "containers"):
            world.put(bucket, "k", b"new")
    assert world.run(bucket, days=2)["changed"] == 1
    assert world.s3("GET", bucket, "k").body == b"new"


@long
@pytest.mark.parametrize("stale", range(4))
def test_a_replica_that_missed_the_deletion_of_the_rules_removes_nothing(nodes, world, stale):
    bucket = world.bucket(rule(expire(1)))
    world.put(bucket, "k")
    nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", stale)
    assert world.s3("DELETE", bucket, query=LIFECYCLE).status == 204
    # The stale replica is now the only one that responds.
    nodes.refuses = lambda kind, node, environ: kind == "container" and node != stale
    assert "expired" not in world.run(bucket, days=2)
    nodes.refuses = lambda kind, node, environ: False
    assert world.run(bucket, days=2) == {}
    assert world.s3("HEAD", bucket, "k").status == 200


@long
def test_nothing_is_removed_without_a_majority_of_the_object_and_the_next_pass_retries(nodes, world):
    bucket = world.bucket(rule(expire(1)))
    world.put(bucket, "k")
    nodes.refuses = lambda kind, node, environ: kind == "object" and node != 0
    assert world.run(bucket, days=2)[FAILURES] == 1
    nodes.refuses = lambda kind, node, environ: False
    assert world.keys(bucket) == ["k"]
    assert world.run(bucket, days=2)["expired"] == 1


@long
@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_the_removal_check_protects_objects_and_versions(world, versioning):
    bucket = world.bucket(rule(noncurrent(1) if versioning else expire(1)), versioning=versioning)
    for _ in range(2):
        assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", KEEP, body=b"x").status == 201
    before = world.versions(bucket)
    RULES.append(KeepMarked())
    try:
        assert world.run(bucket, days=2) == {"buckets": 1, "scanned": 1, "protected": 1}
    finally:
        RULES.pop()
    assert world.versions(bucket) == before
    world.run(bucket, days=3)
    assert world.versions(bucket) == before[:-1]


@long
def test_rules_are_neither_accepted_nor_applied_with_legacy_versioning(world):
    bucket, archive = world.bucket(rule(expire(1))), world.bucket()
    world.put(bucket, "k")
    assert world.s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-location": archive}).status == 204
    assert world.run(bucket, days=2) == {FAILURES: 1}
    body = world.s3("GET", bucket, query=LIFECYCLE).body
    assert world.s3("PUT", bucket, query=LIFECYCLE, body=body).code == "InvalidBucketState"


# Crashes


class Killed(BaseException):
    """The end of the daemon's process."""


@long
@pytest.mark.parametrize("versioning", [None, "Enabled", "Suspended"])
def test_a_daemon_that_is_killed_before_any_of_its_writes_loses_nothing_and_finishes_later(world, versioning):
    for survived in range(20):
        bucket = world.bucket()
        world.put(bucket, "k", b"body")
        if versioning:
            world.set_versioning(bucket, versioning)
        world.set_rules(bucket, rule(expire(1)), rule(noncurrent(10)))
        remaining = iter(range(survived))

        def kill(environ, remaining=remaining):
            if environ["REQUEST_METHOD"] in ("PUT", "DELETE") and next(remaining, None) is None:
                raise Killed

        world.pipeline.faults.append(kill)
        try:
            world.run(bucket, days=2)
            break
        except Killed:
            assert world.s3("GET", bucket, "k").body == b"body"
        finally:
            world.pipeline.faults.remove(kill)
        world.restart()
        assert world.run(bucket, days=2)["expired"] == 1
        if versioning == "Enabled":
            assert world.s3("GET", bucket, "k", query={"versionId": "null"}).body == b"body"
        for _ in range(2):
            world.run(bucket, days=20)
        assert world.versions(bucket) == []
    assert survived == 1


@long
@pytest.mark.parametrize("seed", range(4))
def test_every_overwrite_that_races_with_a_scan_survives(world, seed):
    """The scan has listed the old objects, and clients replace some of them at random moments of their removal."""
    chance = random.Random(seed)
    bucket = world.bucket(rule(expire(1)), versioning="Enabled" if seed % 2 else None)
    names = [f"k{number}" for number in range(8)]
    for name in names:
        world.put(bucket, name, b"old")
    replaced, writers = sorted(chance.sample(names, 6)), []

    def overwrite(name, step_count):
        until_count = len(world.nodes.seen) + step_count
        while len(world.nodes.seen) < until_count and not is_done:
            green.sleep(0.001)
        world.put(bucket, name, b"new")

    is_done = False
    world.before_delete(
        lambda: writers.extend(green.spawn(overwrite, name, chance.randrange(150)) for name in replaced)
    )
    world.run(bucket, days=2)
    is_done = True
    for writer in writers:
        writer.join()
    assert world.keys(bucket) == replaced
    assert {world.s3("GET", bucket, name).body for name in replaced} == {b"new"}
