"""A move changes nothing that a client can see, apart from the name of the bucket's policy."""

import base64
import hashlib
import json
import time

import pytest

from objstore.runtime import green
from tests.support.encryption import encrypting
from tests.support.moves import ACCOUNT, MoveWorld
from tests.support.object_lock import HELD, WITH_LOCK, hold, retained
from tests.support.s3_uploads import Upload

LARGE = bytes(range(256)) * 5000
_VARYING = {"date", "x-amz-request-id", "x-amz-id-2", "x-trans-id", "x-storage-policy"}
_TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


def visible(answer):
    hidden = ("x-backend-", "x-object-sysmeta-", "x-object-transient-", "x-container-sysmeta-", "x-objstore-")
    headers = {name: value for name, value in answer.headers.items() if name not in _VARYING}
    return answer.status, {name: value for name, value in headers.items() if not name.startswith(hidden)}, answer.body


def everything(s3, bucket, headers=()):
    """Returns what both APIs show of a bucket, of its objects and of their versions."""
    path, versions = f"/v1/{ACCOUNT}/{bucket}", s3("GET", bucket, query={"versions": ""})
    found = {"versions": visible(versions), "uploads": visible(s3("GET", bucket, query={"uploads": ""}))}
    found["listing"] = visible(s3.swift.get(path, query="format=json"))
    del found["listing"][1]["x-timestamp"]  # Each replica has its own time of creation until they are replicated.
    found["tree"] = visible(s3("GET", bucket, query={"delimiter": "/"}))
    for entry in versions.xml:
        if entry.tag in ("Version", "DeleteMarker"):
            key, version = entry.findtext("Key"), {"versionId": entry.findtext("VersionId")}
            found[key, "s3", *version.values()] = visible(s3("GET", bucket, key, query=version, headers=headers))
            found[key, "swift"] = visible(s3.swift.head(f"{path}/{key.encode().decode('latin-1')}"))
    return found


def moved_there_and_back(world, bucket, look):
    """Checks that look() is the same in every phase, and that each object ends in one policy only."""
    before, count = look(), len(world.stored(bucket))
    for policy in ("silver", "gold"):
        world.start(bucket, policy)
        world.advance(bucket)
        assert look() == before
        assert "failures" not in world.finish(bucket)
        assert look() == before
        assert list(world.stored(bucket).values()) == [[policy]] * count
    return before


def test_objects_keep_their_bodies_times_and_metadata(world):
    s3, bucket = world.s3, world.s3.bucket()
    path, swift = f"/v1/{ACCOUNT}/{bucket}", world.s3.swift
    own = {"x-amz-meta-a_b": "c", "cache-control": "no-cache", "content-type": "text/x", "x-amz-tagging": "k=v"}
    assert s3("PUT", bucket, "dir/é ?%", body=b"small", headers=own).status == 200
    assert s3("PUT", bucket, "empty").status == 200
    assert s3("PUT", bucket, "large", body=LARGE).status == 200
    assert s3("PUT", bucket, "large", query={"tagging": ""}, body=_TAGS).status == 200
    assert swift.put(f"{path}/expiring", {"x-delete-at": str(int(time.time()) + 999)}, body=b"x").status == 201
    assert swift.put(f"{path}/link", {"x-symlink-target": f"{bucket}/large"}).status == 201
    assert swift.put(f"{path}/dynamic", {"x-object-manifest": f"{bucket}/la"}).status == 201
    manifest = json.dumps([{"path": f"/{bucket}/large"}] * 2).encode()
    assert swift.put(f"{path}/static", body=manifest, query="multipart-manifest=put").status == 201
    assert swift.post(f"{path}/static", {"content-type": "text/posted", "x-object-meta-m": "1"}).status == 202
    assert swift.put(f"{path}/deleted", body=b"x").status == 201
    assert swift.delete(f"{path}/deleted").status == 204
    seen = moved_there_and_back(world, bucket, lambda: everything(s3, bucket))
    assert seen["static", "s3", "null"][2] == LARGE * 2


@pytest.mark.long
def test_versions_markers_locks_and_uploads_move_with_their_bucket(world):
    s3, bucket = world.s3, "locked"
    assert s3("PUT", bucket, headers=WITH_LOCK).status == 200
    first = s3("PUT", bucket, "k", body=b"one", headers=retained()).headers["x-amz-version-id"]
    second = s3("PUT", bucket, "k", body=b"two").headers["x-amz-version-id"]
    assert s3("PUT", bucket, "k", query={"legal-hold": "", "versionId": second}, body=hold()).status == 200
    assert s3("DELETE", bucket, "k").status == 204
    done, unfinished = Upload(s3, bucket, "parts", HELD), Upload(s3, bucket, "open")
    assert [done.put(1, b"a").status, done.put(2, b"b").status, done.complete().status] == [200] * 3
    assert unfinished.put(1, b"c").status == 200

    def look():
        world.proxy.app.infos._entries.clear()  # A bucket's size includes the cached sizes of its hidden containers.
        refused = [s3("DELETE", bucket, "k", query={"versionId": each}).status for each in (first, second)]
        parts = s3("GET", bucket, "open", query={"uploadId": unfinished.id})
        return {**everything(s3, bucket), "parts": visible(parts), "refused": refused}

    assert moved_there_and_back(world, bucket, look)["refused"] == [403, 403]
    assert unfinished.put(2, b"d").status == unfinished.complete().status == 200
    assert s3("GET", bucket, "open").body == b"cd"


@pytest.mark.long
def test_encrypted_objects_move_without_any_key(nodes):
    world, key = MoveWorld(nodes, inside=encrypting), b"k" * 32
    names = "algorithm", "key", "key-md5"
    values = "AES256", base64.b64encode(key).decode(), base64.b64encode(hashlib.md5(key).digest()).decode()
    customer = {f"x-amz-server-side-encryption-customer-{name}": each for name, each in zip(names, values, strict=True)}
    s3, bucket, secure = world.s3, world.s3.bucket(), {"wsgi.url_scheme": "https"}
    plain_request = s3.swift.request
    s3.swift.request = lambda *given, environ=(), **more: plain_request(*given, environ=secure | dict(environ), **more)
    assert s3("PUT", bucket, "ours", body=LARGE, headers={"x-amz-meta-a": "b"}).status == 200
    assert s3("PUT", bucket, "theirs", body=LARGE, headers=customer).status == 200
    seen = moved_there_and_back(world, bucket, lambda: (everything(s3, bucket), everything(s3, bucket, customer)))
    assert seen[0]["ours", "s3", "null"][2] == seen[1]["theirs", "s3", "null"][2] == LARGE
    world.close()


def test_the_account_books_the_bucket_under_its_new_policy(world):
    account = "/v1/AUTH_totals"
    assert world.proxy.put(f"{account}/c").status == world.proxy.put(f"{account}/c/o", body=b"12345").status == 201
    assert (
        world.proxy.post(f"{account}/c", query="bucket-move=silver", environ={"objstore.reseller": True}).status == 202
    )
    world.run()

    def totals():
        headers = world.proxy.head(account).headers
        return [
            headers.get(f"x-account-{each}bytes-used", "0")
            for each in ("", "storage-policy-gold-", "storage-policy-silver-")
        ]

    deadline = time.monotonic() + 20
    while totals() != ["5", "0", "5"]:
        assert time.monotonic() < deadline, totals()
        green.sleep(0.02)
    assert world.proxy.head(f"{account}/c").headers["x-storage-policy"] == "silver"
