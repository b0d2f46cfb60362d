"""A restore adds a version that shares the body of an old one, and neither depends on the other's existence."""

import hashlib
import json
from base64 import b64encode
from contextlib import nullcontext

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import http_date
from tests.integration.proxy.s3.test_earlier_states import body_at, listed, now, set_versioning
from tests.support.encryption import encrypting
from tests.support.object_filters import fails
from tests.support.object_lock import LockedBucket, hold, retained
from tests.support.packed import lower_threshold
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes

BODY = b"0123456789" * 100
TAGS = b"<Tagging><TagSet><Tag><Key>later</Key><Value>tag</Value></Tag></TagSet></Tagging>"
METADATA = {
    "x-amz-meta-colour": "red",
    "content-type": "text/x-old",
    "cache-control": "no-cache",
    "x-amz-tagging": "a=b",
}
SECRET = bytes(range(32))
CUSTOMER_KEY = {
    "x-amz-server-side-encryption-customer-algorithm": "AES256",
    "x-amz-server-side-encryption-customer-key": b64encode(SECRET).decode(),
    "x-amz-server-side-encryption-customer-key-md5": b64encode(hashlib.md5(SECRET).digest()).decode(),
}


class History:
    """The key `k` of a versioned bucket."""

    def __init__(self, s3, bucket=None):
        self.s3, self.bucket = s3, bucket or s3.bucket()
        self.path = f"/v1/AUTH_a/{self.bucket}"
        set_versioning(s3, self.bucket)

    def put(self, body=BODY, headers=(), key="k"):
        reply = self.s3("PUT", self.bucket, key, body=body, headers=headers)
        assert reply.status == 200, reply.body
        return reply.headers["x-amz-version-id"]

    def get(self, version=None, headers=(), method="GET"):
        return self.s3(method, self.bucket, "k", query={"versionId": version} if version else {}, headers=headers)

    def delete(self, version=None):
        return self.s3("DELETE", self.bucket, "k", query={"versionId": version} if version else {}).status

    def restore(self, version, query=""):
        answer = self.s3.swift.put(f"{self.path}/k", query=f"version-id={version}&restore{query}")
        return answer.headers["x-object-version-id"] if answer.status == 201 else answer.status

    def changes(self, at, kind=""):
        return json.loads(self.s3.swift.get(self.path, query=f"format=json&at={at}&changes={kind}").body)

    def versions(self):
        return self.s3("GET", self.bucket, query={"versions": ""}).texts("VersionId")

    def stored_bytes(self):
        return int(self.s3.swift.head(self.path).headers["x-container-bytes-used"])

    def before(self, method, mark, action):
        """Runs `action` once, before the next such request reaches the proxy."""

        def fault(environ):
            if environ["REQUEST_METHOD"] == method and mark in environ["PATH_INFO"]:
                self.s3.swift.faults.remove(fault)
                action()

        self.s3.swift.faults.append(fault)


@pytest.fixture
def key(s3):
    return History(s3)


def described(reply):
    assert reply.status == 200, reply.body
    return reply.body, {
        name: value for name, value in reply.headers.items() if name not in ("last-modified", "x-amz-version-id")
    }


@pytest.fixture
def nodes_of_kind(nodes, tmp_path, monkeypatch, kind):
    if kind == "files":
        lower_threshold(monkeypatch)
    other = {"erasure coding": {"scheme": ErasureScheme(2, 2)}}.get(kind)
    with StorageNodes(tmp_path, **other) if other else nullcontext(nodes) as running:
        yield running


@pytest.mark.long
@pytest.mark.parametrize("kind", ["plain", "encrypted", "customer key", "erasure coding", "files"])
def test_a_restored_version_equals_the_old_one_before_and_after_that_is_deleted(nodes_of_kind, kind):
    inside = encrypting if kind in ("encrypted", "customer key") else lambda app: app
    key = History(S3Site(nodes_of_kind.proxy(), inside=inside, allow_sse_c_over_http="true"))
    reading = {"x-amz-checksum-mode": "ENABLED", **(CUSTOMER_KEY if kind == "customer key" else {})}
    body = BODY * (100 if kind == "files" else 1)
    old = key.put(body, headers=METADATA | reading)
    before, swift_before = described(key.get(headers=reading)), key.s3.swift.head(f"{key.path}/k").headers
    assert "x-amz-checksum-crc64nvme" in before[1]
    damage = key.put(b"damage")

    new = key.restore(old)
    assert (key.versions(), key.stored_bytes()) == ([new, damage, old], len(body) + 6)
    assert described(key.get(old, reading)) == described(key.get(headers=reading)) == before
    assert (
        key.s3.swift.head(f"{key.path}/k", query=f"version-id={old}").headers["x-timestamp"]
        == swift_before["x-timestamp"]
    )
    modified = key.get(headers=reading).headers["last-modified"]
    for _ in ("shared", "own"):
        assert described(key.get(new, reading)) == before
        assert key.get(headers=reading | {"range": "bytes=12-14"}).body == b"234"
        assert key.get(headers=reading, method="HEAD").headers["last-modified"] == modified
        for query in ({}, {"versions": ""}):
            page = key.s3("GET", key.bucket, query=query)
            assert (page.texts("Size")[0], page.texts("ETag")[0]) == (str(len(body)), before[1]["etag"])
        assert key.delete(old) == 204
    assert (key.versions(), key.stored_bytes()) == ([new, damage], len(body) + 6)
    assert (key.delete(new), key.stored_bytes()) == (204, 6)


def test_conditions_apply_to_the_restored_version(key):
    old = key.put()
    etag = key.get().headers["etag"]
    key.delete()
    new_s = int(float(key.restore(old)))
    cases = [
        ({"if-match": etag}, 200), ({"if-match": '"other"'}, 412), ({"if-none-match": etag}, 304),
        ({"if-none-match": f'"{hashlib.md5().hexdigest()}"'}, 200),
        ({"if-modified-since": http_date(new_s)}, 304), ({"if-modified-since": http_date(new_s - 1)}, 200),
        ({"if-unmodified-since": http_date(new_s)}, 200), ({"if-unmodified-since": http_date(new_s - 1)}, 412),
        ({"range": "bytes=1-2", "if-range": etag}, 206), ({"range": "bytes=1-2", "if-range": http_date(new_s)}, 206),
        ({"range": "bytes=1-2", "if-range": http_date(new_s - 1)}, 200), ({"range": "bytes=1000-"}, 416),
    ]  # fmt: skip
    assert [(headers, key.get(headers=headers).status) for headers, _ in cases] == cases
    ranges = key.s3.swift.get(f"{key.path}/k", {"range": "bytes=1-2,15-17"})
    assert ranges.headers["content-type"].startswith("multipart/byteranges") and b"\r\n567\r\n" in ranges.body
    assert key.s3("PUT", key.bucket, "copy", headers={"x-amz-copy-source": f"{key.bucket}/k"}).status == 200
    assert key.s3("GET", key.bucket, "copy").body == BODY


@pytest.mark.long
def test_the_versions_have_their_own_tags_and_either_can_be_deleted_first(key):
    old = key.put(headers=METADATA)
    first, second = key.restore(old), key.restore(old)
    third = key.restore(second)
    assert key.s3("PUT", key.bucket, "k", query={"tagging": ""}, body=TAGS).status == 200
    modified = key.get().headers["last-modified"]
    assert (key.delete(second), key.stored_bytes(), key.get(old).body) == (204, len(BODY), BODY)

    assert key.s3.swift.delete(f"{key.path}/k", query=f"version-id={old}").status == 204
    assert [key.get(version).body for version in (first, third)] == [BODY, BODY]
    tags = [key.s3("GET", key.bucket, "k", query={"tagging": "", "versionId": each}) for each in (first, third)]
    assert [each.text("Key") for each in tags] == ["a", "later"]
    assert (key.get().headers["last-modified"], key.get().headers["x-amz-meta-colour"]) == (modified, "red")


@pytest.mark.long
def test_a_restored_multipart_object_shares_its_parts(key):
    upload = Upload(key.s3, key.bucket)
    upload.put(1, BODY)
    old = upload.complete().headers["x-amz-version-id"]
    before = described(key.get())
    key.delete()
    new = key.restore(old)

    assert (key.delete(old), key.s3.deleted_later, described(key.get())) == (204, [], before)
    assert key.delete(new) == 204 and key.s3.deleted_later


def test_a_null_version_is_restored_and_then_replaced(s3, bucket):
    s3("PUT", bucket, "k", body=BODY)
    at, key = now(), History(s3, bucket)
    key.delete()
    new = key.restore(key.changes(at)[0]["version_id"])
    assert key.versions()[::2] == [new, "null"]
    set_versioning(s3, bucket, "Suspended")
    assert key.restore(new) == 400
    s3("PUT", bucket, "k", body=b"null again")
    assert (key.get(new).body, key.get("null").body) == (BODY, b"null again")


@pytest.mark.long
def test_a_restore_leaves_history_as_it_was_and_needs_no_repetition(key):
    old = key.put()
    key.put(key="same")
    good = now()
    key.put(b"damage")
    key.put(b"new", key="new")
    damaged = now()
    plan = key.changes(good)
    assert [(row["name"], row["action"]) for row in plan] == [("k", "revert"), ("new", "delete")]

    key.restore(old, f"&if-latest={plan[0]['latest']}")
    assert key.s3.swift.delete(f"{key.path}/new", query=f"if-latest={plan[1]['latest']}").status == 204
    assert key.changes(good) == []
    assert [body_at(key.s3, key.bucket, "k", at) for at in (good, damaged, "now")] == [BODY, b"damage", BODY]
    assert listed(key.s3, key.bucket, damaged)[0] == ["k", "new", "same"]
    assert [(row["name"], row["action"]) for row in key.changes(damaged)] == [("k", "revert"), ("new", "undelete")]
    rows = json.loads(key.s3.swift.get(key.path, query="format=json&versions").body)
    assert {len(row["hash"]) for row in rows} == {32}


@pytest.mark.long
@pytest.mark.parametrize("when", ["before the request", "before the write"])
def test_a_stale_plan_does_not_replace_a_clients_write(key, when):
    old = key.put()
    key.delete()
    (row,) = key.changes("now", "trash")
    if when == "before the write":
        key.before("PUT", "/k", lambda: key.put(b"client"))
    else:
        key.put(b"client")

    assert key.restore(old, f"&if-latest={row['latest']}") == 412
    assert key.s3.swift.delete(f"{key.path}/k", query=f"if-latest={row['latest']}").status == 412
    assert (key.get().body, len(key.versions())) == (b"client", 3)


@pytest.mark.long
def test_a_restore_after_the_deletion_has_listed_the_versions_keeps_its_body(key):
    key.restore(key.put(b"flags the bucket"))
    old, restored = key.put(), []
    key.put(b"damage")
    app = key.s3.swift.faults

    def after_condition(environ):
        check = environ.get("objstore.condition")
        if environ["REQUEST_METHOD"] == "DELETE" and check is not None:
            app.remove(after_condition)
            environ["objstore.condition"] = lambda: check() or (restored or restored.append(key.restore(old))) and None

    app.append(after_condition)
    assert key.delete(old) == 204
    assert (key.get(restored[0]).body, old in key.versions()) == (BODY, False)


@pytest.mark.long
def test_a_write_that_would_ignore_the_parameters_of_a_restore_is_refused(key, bucket):
    old, swift = key.put(), key.s3.swift
    swift.put(f"/v1/AUTH_a/{bucket}/k", body=b"unversioned")
    refused = [
        swift.put(f"{key.path}/k", query="restore"),
        swift.put(f"{key.path}/k", query="if-latest=none"),
        swift.delete(f"{key.path}/k", query=f"version-id={old}&if-latest=none"),
        swift.delete(f"/v1/AUTH_a/{bucket}/k", query="if-latest=none"),
    ]
    assert ({each.status for each in refused}, key.versions()) == ({400}, [old])


@pytest.mark.long
def test_a_pipeline_without_keys_does_not_delete_an_encrypted_body_that_is_shared(nodes, s3):
    key = History(S3Site(nodes.proxy(), inside=encrypting))
    old = key.put()
    key.restore(old)
    assert (s3("DELETE", key.bucket, "k", query={"versionId": old}).status, key.get().body) == (503, BODY)


def test_the_old_version_stays_if_its_body_cannot_be_copied(key):
    old = key.put()
    key.restore(old)
    key.s3.swift.faults.append(fails("PUT", "/k"))
    assert (key.delete(old), key.get().body, key.get(old).body) == (503, BODY, BODY)


def test_a_restored_version_has_the_default_lock_and_keeps_it_with_its_own_body(s3):
    key = History(s3, (locked := LockedBucket(s3)).name)
    old, kept = key.put(), key.put(headers=retained())
    locked.configure("<Mode>COMPLIANCE</Mode><Days>1</Days>")
    new = key.restore(old)
    assert locked.set(hold()).status == 200

    assert (key.delete(old), key.delete(new)) == (204, 403)
    reply = key.get()
    assert (reply.body, reply.headers["x-amz-object-lock-mode"], reply.headers["x-amz-object-lock-legal-hold"]) == (
        BODY, "COMPLIANCE", "ON",
    )  # fmt: skip
    assert key.get(key.restore(kept)).body == BODY


def test_without_strong_consistency_the_body_is_copied(nodes):
    key = History(S3Site(nodes.proxy(consistency="available")))
    old = key.put()
    key.restore(old)
    assert (key.delete(old), key.get().body) == (204, BODY)
    assert not key.s3.swift.methods("POST")[1:]
