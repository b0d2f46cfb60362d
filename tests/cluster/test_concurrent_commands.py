"""A command keeps another client's change that arrives between its read and its write."""

import itertools
import json

import pytest

from objstore.client.session import Session
from objstore.core.unchanged import IF_SETTING, digest_of
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore
from tests.support.iam import deny, policy
from tests.support.importing import KEY, LIFECYCLE, ok, put_setting

pytestmark = pytest.mark.cluster
USER, MINIMUM = "ann:user", "x-amz-transition-default-minimum-object-size"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("concurrent") / "cluster", nodes=1, replicas=1)
    cluster.add_user(USER, KEY, ".admin")
    with cluster:
        yield cluster


@pytest.fixture
def s3(cluster):
    return Client(cluster.address, Signer(USER, KEY))


@pytest.fixture
def bucket(s3):
    ok(s3.put(f"/{(name := f'raced-{next(_numbers)}')}"))
    return name


@pytest.fixture
def raced(cluster, monkeypatch):
    """raced(other, *arguments) runs a command, and calls other() just before its write with the number `at`.

    to: Counts only the writes whose paths end with this text.
    """

    def run(other, *arguments, at=1, to="", code=0):
        send, writes = Session._send_with_retries, itertools.count(1)

        def sending(session, request, *more, **options):
            if request.method not in ("GET", "HEAD") and request.path.endswith(to) and next(writes) == at:
                other()
            return send(session, request, *more, **options)

        with monkeypatch.context() as patch:
            patch.setattr(Session, "_send_with_retries", sending)
            found = objstore(*arguments, environ={"ST_AUTH": cluster.auth_url, "ST_USER": USER, "ST_KEY": KEY})
        assert found[0] == code and next(writes) > at, found
        return found[1] + found[2]

    return run


@pytest.mark.parametrize("change", ["PUT", "POST"])
def test_expire(cluster, bucket, raced, change):
    def colour(method, value):
        assert cluster.request(method, f"/{bucket}/o", headers={"X-Object-Meta-Colour": value}, user=USER)[0] < 300

    colour("PUT", "old")
    raced(lambda: colour(change, "new"), "expire", f"{bucket}/o", "2100-01-01")
    headers = cluster.request("HEAD", f"/{bucket}/o", user=USER)[1]
    assert (headers["x-object-meta-colour"], headers["x-delete-at"]) == ("new", "4102444800")


@pytest.mark.parametrize("key", ["", "/o"])
def test_tag(s3, bucket, raced, key):
    ok(s3.put(f"/{bucket}/o", b"x"))
    other = "<Tagging><TagSet><Tag><Key>other</Key><Value>1</Value></Tag></TagSet></Tagging>"
    raced(lambda: put_setting(s3, f"/{bucket}{key}?tagging", other), "tag", bucket + key, "own=1")
    assert sorted(s3.get(f"/{bucket}{key}?tagging").texts("TagSet/Tag/Key")) == ["other", "own"]


def test_tag_gives_a_successor_no_old_tags(s3, bucket, raced):
    ok(s3.put(f"/{bucket}/o", b"old", {"x-amz-tagging": "public=yes"}))
    raced(lambda: ok(s3.put(f"/{bucket}/o", b"new")), "tag", f"{bucket}/o", "own=1")
    assert s3.get(f"/{bucket}/o?tagging").texts("TagSet/Tag/Key") == ["own"]


def test_lifecycle_rules(s3, bucket, raced):
    def other():
        put_setting(s3, f"/{bucket}?lifecycle", LIFECYCLE, {MINIMUM: "varies_by_storage_class"})

    raced(other, "bucket", "lifecycle", "set", bucket, "--id", "own", "--expire-days", "3")
    found = s3.get(f"/{bucket}?lifecycle")
    assert (found.texts("Rule/ID"), found.headers[MINIMUM]) == (["old", "own"], "varies_by_storage_class")


def test_the_public_level_keeps_a_deny(s3, bucket, raced):
    denial = deny("s3:GetObject", f"arn:aws:s3:::{bucket}/secret", Principal="*")
    arguments = ("bucket", "set", bucket, "--public", "read", "--yes")
    assert "since it was read" in raced(
        lambda: put_setting(s3, f"/{bucket}?policy", policy(denial)), *arguments, code=1
    )
    assert json.loads(s3.get(f"/{bucket}?policy").body)["Statement"] == [denial]


def test_share_restores_no_revoked_user(cluster, bucket, raced):
    def readers(value):
        assert cluster.request("POST", f"/{bucket}", headers={"X-Container-Read": value}, user=USER)[0] == 204

    readers("a:revoked")
    raced(lambda: readers("a:grün".encode().decode("latin-1")), "share", "add", bucket, "--to", "a:new")
    shown = cluster.request("HEAD", f"/{bucket}", user=USER)[1]["x-container-read"]
    assert shown.encode("latin-1").decode() == "a:grün,a:new"


def test_lock_changes_one_version(s3, bucket, raced):
    ok(s3.put(f"/{bucket}-locked", headers={"x-amz-bucket-object-lock-enabled": "true"}))
    path = f"{bucket}-locked/o"
    first = ok(s3.put(f"/{path}", b"1")).headers["x-amz-version-id"]
    raced(lambda: ok(s3.put(f"/{path}", b"2")), "lock", path, "--governance", "1d", "--hold", "on", at=2)
    assert b"ON" in s3.get(f"/{path}?legal-hold&versionId={first}").body
    assert s3.get(f"/{path}?legal-hold").status == 404


def test_a_write_needs_the_digest_of_the_stored_setting(s3, bucket):
    body = "<WebsiteConfiguration><IndexDocument><Suffix>ü</Suffix></IndexDocument></WebsiteConfiguration>"
    target, absent = f"/{bucket}?website", {IF_SETTING: digest_of(None)}
    put_setting(s3, target, body, absent)
    assert s3.delete(target, headers=absent).status == 412
    assert s3.put(f"/{bucket}/o", b"", absent).status == 501
    ok(s3.delete(target, headers={IF_SETTING: digest_of(ok(s3.get(target)).body)}))


@pytest.mark.long
def test_a_copy_gives_a_successor_no_expiry(cluster, s3, bucket, raced, tmp_path):
    (file := tmp_path / "large").write_bytes(bytes(6 << 20))
    raced(lambda: None, "cp", file, f"s3://{bucket}/source", "--segment-size", "5M")
    raced(lambda: None, "expire", f"{bucket}/source", "1d")
    places = (f"s3://{bucket}/{name}" for name in ("source", "copy"))
    raced(lambda: ok(s3.put(f"/{bucket}/copy", b"new")), "cp", *places, to="/copy")
    _, headers, body = cluster.request("GET", f"/{bucket}/copy", user=USER)
    assert body == b"new" and "x-delete-at" not in headers
