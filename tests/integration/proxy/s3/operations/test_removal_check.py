"""A recursive deletion that would be refused removes nothing, and its message names the cause."""

import json

import pytest

from objstore.proxy.s3.minio_extensions import purge
from objstore.proxy.s3.operations import removal_check
from tests.integration.proxy.s3.test_minio_extensions import FORCE, arn, stored, user
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.both_apis import Site
from tests.support.iam import OWNER, allow, deny, policy

WHOLE = {"bucket": True, "versions": True, "prefix": ""}
LOCK = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy(), max_bucket_listing="2")


@pytest.fixture
def bucket(site):
    bucket = Bucket(site)
    for key in ("a", "x/b", "x/z"):
        bucket.put(key, b"1")
    return bucket


def check(bucket, wanted=WHOLE, **headers):
    """Returns the status and the body of the check, which must change nothing."""
    before, body = stored(bucket), json.dumps(wanted).encode()
    reply = bucket.site.swift(OWNER, "POST", f"/{bucket.name}", body, "s3=removalCheck&method=PUT", **headers)
    assert stored(bucket) == before
    return reply.status, reply.body.decode()


def forbid(bucket, action, keys):
    statement = deny(action, arn(bucket, keys)) | {"Principal": "*"}
    assert bucket("PUT", "?policy", policy(statement).encode()).status == 204


def take_snapshot(bucket):
    bucket.snapshot()
    bucket.put("0", b"later")


def schedule_snapshots(bucket):
    assert bucket("PUT", "?snapshot-schedule&every=86400&keep=7").status < 300


CAUSES = [
    pytest.param(take_snapshot, "the snapshot 's'", id="snapshot"),
    pytest.param(schedule_snapshots, "schedule for snapshots", id="schedule", marks=pytest.mark.long),
    pytest.param(lambda it: forbid(it, "s3:DeleteObjectVersion", "x/z"), "s3:DeleteObjectVersion", id="last key"),
    pytest.param(lambda it: forbid(it, "s3:DeleteBucket", ""), "s3:DeleteBucket", id="bucket", marks=pytest.mark.long),
]


@pytest.mark.parametrize(("protect", "cause"), CAUSES)
def test_a_protected_bucket_loses_nothing(bucket, protect, cause):
    assert check(bucket) == (200, '{"marker": ""}')
    protect(bucket)
    before, (status, body) = stored(bucket), check(bucket)
    assert status in (403, 409) and cause in body and "Nothing was deleted" in body
    assert cause in bucket("DELETE", **FORCE).body.decode()
    assert stored(bucket) == before


@pytest.mark.long
def test_a_purge_of_a_folder_removes_nothing_beside_a_version_in_a_snapshot(bucket):
    bucket.snapshot()
    bucket.put("x", b"later"), bucket.put("x/a", b"later")
    before = stored(bucket)
    assert "snapshot 's' contains" in bucket("DELETE", "/x", **FORCE).text("Message")
    assert stored(bucket) == before
    assert check(bucket, {"prefix": "x/"})[0] == 200, "delete markers take nothing from a snapshot"


@pytest.mark.long
def test_a_purge_removes_nothing_without_the_right_to_one_key(bucket):
    who = user(bucket, allow(["s3:ListBucketVersions", "s3:DeleteBucket"]), allow("s3:*", arn(bucket, "a")))
    assert "s3:DeleteObjectVersion" in bucket("DELETE", who=who, **FORCE).body.decode()
    assert stored(bucket) == ["a", "x/b", "x/z"]


@pytest.mark.long
def test_locks_are_found_and_governance_can_be_bypassed(bucket):
    assert bucket("PUT", "?object-lock", LOCK).status == 200
    until = {"x_amz_object_lock_mode": "GOVERNANCE", "x_amz_object_lock_retain_until_date": "2100-01-01T00:00:00Z"}
    empty = {"content_md5": "1B2M2Y8AsgTpgAmY7PhCfg=="}
    assert check(bucket)[0] == 200
    assert bucket("PUT", "/y", **until, **empty).status == 200
    assert "governance" in check(bucket)[1].lower()
    assert check(bucket, x_amz_bypass_governance_retention="true")[0] == 200
    assert bucket("PUT", "/z", x_amz_object_lock_legal_hold="ON", **empty).status == 200
    assert "legal hold" in check(bucket, x_amz_bypass_governance_retention="true")[1]


@pytest.mark.long
def test_a_deletion_of_current_objects_cannot_remove_a_bucket_that_keeps_them(bucket):
    assert "versioning would keep" in check(bucket, WHOLE | {"versions": False})[1]
    assert bucket.site.swift(OWNER, "POST", f"/{bucket.name}", x_versions_trash_days="7").status == 204
    assert "its trash would keep" in check(bucket, WHOLE | {"versions": False})[1]


@pytest.mark.long
def test_a_long_check_continues_after_its_marker_and_a_long_purge_does_not_begin(bucket, monkeypatch):
    monkeypatch.setattr(removal_check, "DURATION_S_MAX", 0)
    monkeypatch.setattr(purge, "CHECK_S_MAX", 0)
    assert check(bucket, WHOLE | {"segments": False}) == (200, '{"marker": ""}'), (
        "without rules, the first key stands for all"
    )
    forbid(bucket, "s3:DeleteObjectVersion", "x/z")
    found = [check(bucket, WHOLE | {"marker": marker}) for marker in ("", "a", "x/b")]
    assert found[:2] == [(200, '{"marker": "a"}'), (200, '{"marker": "x/b"}')] and found[2][0] == 403
    assert (bucket("DELETE", **FORCE).code, len(stored(bucket))) == ("InvalidRequest", 3)


@pytest.mark.long
def test_an_invalid_check_is_refused(bucket):
    for wanted in ([], {"keys": [""]}, {"keys": [1]}, {"keys": ["a\0b"]}, {"prefix": "\ud800"}, {"other": 1}):
        assert check(bucket, wanted)[0] == 400


def test_a_key_without_a_current_object_has_no_latest_version(bucket):
    newest = bucket.put("a", b"2")
    assert bucket.swift("DELETE", "a", f"version-id={newest}").status == 204
    assert bucket("GET", "/a").code == "NoSuchKey"
    assert bucket("GET", "?versions&prefix=a").texts("IsLatest") == ["false"]
