"""The trash keeps deleted and overwritten objects for its period, whatever lifecycle rules the bucket has."""

import json
import time

import pytest

from objstore.proxy.authz.original_time import ORIGINAL_TIME
from tests.support.copier import CopierWorld
from tests.support.lifecycle import LifecycleWorld, expire, noncurrent, prefix, rule, tag
from tests.support.object_lock import versioning


@pytest.fixture(scope="module")
def world(nodes):
    return LifecycleWorld(nodes)


def set_trash(world, bucket, days):
    return world.s3.swift.post(f"/v1/AUTH_a/{bucket}", {"x-versions-trash-days": str(days)}).status


def shown(world, bucket):
    headers = world.s3.swift.head(f"/v1/AUTH_a/{bucket}").headers
    return headers.get("x-versions-trash-days"), headers["x-versions-enabled"]


def count_after(world, bucket, days):
    """Returns the number of versions and markers after the daemons' scans of that day."""
    for _ in ("versions", "markers"):
        assert not world.run(bucket, days)["failures"]
    return len(world.versions(bucket))


@pytest.mark.long
def test_deleted_and_overwritten_objects_stay_for_the_period_and_then_free_their_space(world):
    bucket = world.bucket()
    for key in ("deleted", "overwritten"):
        world.put(bucket, key, b"12345")
    assert (set_trash(world, bucket, 7), shown(world, bucket)) == (204, ("7", "True"))
    world.s3("DELETE", bucket, "deleted")
    world.put(bucket, "overwritten")

    assert [count_after(world, bucket, days) for days in (6.99, 8)] == [4, 1]
    assert world.s3.swift.head(f"/v1/AUTH_a/{bucket}").headers["x-container-bytes-used"] == "1"
    assert world.s3("GET", bucket, query={"lifecycle": ""}).code == "NoSuchLifecycleConfiguration"


def read_at(world, bucket, at, key="", query=""):
    """Returns the body of a key at a time, the names of the listing, or the status of a refusal."""
    reply = world.s3.swift.get(f"/v1/AUTH_a/{bucket}/{key}", query=f"format=json&at={at:.5f}{query}")
    if reply.status != 200:
        return reply.status
    return reply.body if key else [row["name"] for row in json.loads(reply.body)]


@pytest.mark.parametrize("cause", ["rule", pytest.param("trash", marks=pytest.mark.long)])
def test_a_state_whose_versions_have_expired_is_neither_read_nor_restored(world, cause):
    bucket = world.bucket(*([rule(noncurrent(1))] if cause == "rule" else []), versioning="Enabled")
    assert cause == "rule" or set_trash(world, bucket, 1) == 204
    world.put(bucket, "k", b"old")
    before = time.time()
    world.put(bucket, "k", b"later")
    after = time.time()
    world.put(bucket, "new")
    assert read_at(world, bucket, before, query="&changes") == ["k", "new"]
    assert count_after(world, bucket, 3) == 2
    world.set_rules(bucket, rule(noncurrent(100)))
    assert [read_at(world, bucket, before, *each) for each in (["k"], [], ["", "&changes"])] == [400] * 3
    assert read_at(world, bucket, after, query="&changes") == ["new"]


@pytest.mark.parametrize("lost", ["version", "marker"])
def test_a_version_from_before_the_trash_does_not_stand_in_for_an_expired_one(world, lost):
    bucket = world.bucket(versioning="Enabled")
    world.put(bucket, "k", b"first")
    first = time.time()
    assert set_trash(world, bucket, 1) == 204
    world.put(bucket, "k", b"second") if lost == "version" else world.s3("DELETE", bucket, "k")
    second = time.time()
    world.put(bucket, "k", b"third")
    assert count_after(world, bucket, 3) == 2
    assert (read_at(world, bucket, first, "k"), read_at(world, bucket, second, "k")) == (b"first", 400)
    refusal = world.s3("GET", bucket, "k", headers={"x-amz-objstore-at": f"{second:.5f}"})
    assert refusal.status == 400 and b"may have expired" in refusal.body


def test_a_rule_that_counts_versions_leaves_the_states_of_those_that_it_keeps(world):
    newest = "<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"
    bucket = world.bucket(
        rule(f"<NoncurrentVersionExpiration>{newest}</NoncurrentVersionExpiration>"), versioning="Enabled"
    )
    for body, at in ((b"1", 1000), (b"2", 2000), (b"3", time.time() - 10)):
        assert world.s3("PUT", bucket, "k", headers={ORIGINAL_TIME: f"{at:.0f}"}, body=body).status == 200
    assert count_after(world, bucket, 1) == 2
    assert [read_at(world, bucket, at, "k") for at in (1500, time.time() - 60)] == [400, b"2"]


def test_a_gap_is_recorded_in_a_bucket_whose_predecessor_had_one(world):
    bucket = world.bucket()
    for _ in ("first", "second"):
        assert world.s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled")).status == 200
        world.set_rules(bucket, rule(noncurrent(1)))
        key = f"k{time.time()}"
        ids = [world.s3("PUT", bucket, key, headers={ORIGINAL_TIME: at}, body=b"x") for at in ("1000", "2000")]
        assert count_after(world, bucket, 1) == 1
        world.set_rules(bucket, rule(expire(1)))
        assert read_at(world, bucket, 1500, key) == 400
        assert world.s3("DELETE", bucket, key, query={"versionId": ids[1].headers["x-amz-version-id"]}).status == 204
        assert (world.s3("DELETE", bucket).status, world.s3("PUT", bucket).status) == (204, 200)


def test_a_rule_ends_only_the_earlier_states_of_its_prefix(world):
    bucket = world.bucket(rule(noncurrent(1), prefix("tmp/")), versioning="Enabled")
    for key in ("tmp/a", "docs/a"):
        world.put(bucket, key, b"old")
    before = time.time()
    for key in ("tmp/a", "docs/a"):
        world.put(bucket, key, b"later")
    assert count_after(world, bucket, 3) == 3
    assert [read_at(world, bucket, before, key) for key in ("tmp/a", "docs/a", "")] == [400, b"old", 400]
    assert read_at(world, bucket, before, query="&prefix=docs/") == ["docs/a"]


@pytest.mark.long
def test_a_restored_object_outlives_the_version_whose_body_it_shared(world):
    bucket = world.bucket()
    set_trash(world, bucket, 7)
    old = world.put(bucket, "k", b"12345")
    world.s3("DELETE", bucket, "k")
    assert world.s3.swift.put(f"/v1/AUTH_a/{bucket}/k", query=f"version-id={old}&restore").status == 201
    assert (count_after(world, bucket, 8), world.s3("GET", bucket, "k").body) == (1, b"12345")


@pytest.mark.long
@pytest.mark.parametrize(
    ("rules", "counts"),
    [
        ([rule(noncurrent(1))], [2, 1, 1]),
        ([rule(noncurrent(30))], [2, 2, 1]),
        ([rule(noncurrent(30), prefix("other/"))], [2, 1, 1]),
        ([rule(noncurrent(1), tag("a", "b"))], [2, 1, 1]),
        ([rule(noncurrent(1, kept=1))], [2, 2, 2]),
        ([], [2, 1, 1]),
    ],
    ids=["shorter", "longer", "elsewhere", "other tags", "count", "deleted"],
)
def test_the_longer_of_the_trash_and_a_rule_applies(world, rules, counts):
    bucket = world.bucket()
    set_trash(world, bucket, 7)
    world.set_rules(bucket, *rules) if rules else world.s3("DELETE", bucket, query={"lifecycle": ""})
    world.put(bucket, "k"), world.put(bucket, "k")
    assert [count_after(world, bucket, days) for days in (3, 8, 31)] == counts


@pytest.mark.long
def test_versions_from_before_and_after_the_trash_stay(world):
    bucket = world.bucket(versioning="Enabled")
    before = world.put(bucket, "k")
    set_trash(world, bucket, 7)
    _, after = world.put(bucket, "k"), world.put(bucket, "k")
    set_trash(world, bucket, 0)
    current = world.put(bucket, "k")

    count_after(world, bucket, 8)
    assert (world.versions(bucket), shown(world, bucket)) == ([current, after, before], (None, "True"))


def test_turning_it_off_suspends_the_versioning_that_it_has_enabled_and_leaves_nothing(world):
    bucket = world.bucket()
    set_trash(world, bucket, 7)
    world.put(bucket, "k")
    refused = world.s3("PUT", bucket, query={"versioning": ""}, body=versioning("Suspended"))
    assert (refused.code, b"--trash off" in refused.body) == ("InvalidBucketState", True)

    assert (set_trash(world, bucket, 0), shown(world, bucket)) == (204, (None, "False"))
    world.s3("DELETE", bucket, "k")
    assert [count_after(world, bucket, days) for days in (3, 8)] == [2, 0]


def test_turning_it_off_keeps_the_versioning_of_a_bucket_that_has_been_replicated_meanwhile(nodes):
    world = CopierWorld(nodes)
    set_trash(world, world.name, 7)
    world.replicate(world.rule())

    assert (set_trash(world, world.name, 0), shown(world, world.name)) == (204, (None, "True"))


def test_an_object_that_has_gone_without_a_marker_gets_one_and_expires(world):
    bucket = world.bucket()
    set_trash(world, bucket, 7)
    old = world.put(bucket, "k")
    world.s3.swift.delete(f"/v1/AUTH_a/{bucket}/k", query="version-id=null")  # This is what X-Delete-At does.

    count_after(world, bucket, 2)
    assert (world.versions(bucket), count_after(world, bucket, 10)) == (["marker", old], 0)


def test_a_bucket_is_not_deleted_with_its_trash_and_the_error_says_why(world):
    bucket = world.bucket()
    set_trash(world, bucket, 7)
    world.put(bucket, "k")
    world.s3("DELETE", bucket, "k")
    s3, swift = world.s3("DELETE", bucket), world.s3.swift.delete(f"/v1/AUTH_a/{bucket}")
    assert (s3.code, swift.status) == ("BucketNotEmpty", 409)
    assert b"objstore trash empty" in s3.body and b"objstore trash empty" in swift.body


@pytest.mark.long
@pytest.mark.parametrize("days", ["-1", "7d", "36501", "9" * 5000])
def test_an_invalid_period_is_refused(world, days):
    assert set_trash(world, world.bucket(), days) == 400
