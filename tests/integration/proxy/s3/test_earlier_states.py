"""A versioned bucket is listed and read as it was at a time, through both APIs."""

import json
import random
import time
from urllib.parse import quote, unquote

import pytest

from objstore.proxy.object_layer import page_reads
from objstore.proxy.object_layer.entries import history
from tests.support.both_apis import Site
from tests.support.object_lock import versioning
from tests.support.s3_uploads import Upload

KEYS = ["a", "a.b", "a/", "a/b", "a/c/d", "a/c/e", "a0", "b/0.1", "b/0.2", "c d&e<é", "c/d/e", "z"]


def now():
    time.sleep(0.0001)
    at = f"{time.time():.5f}"
    time.sleep(0.0001)
    return at


def set_versioning(s3, bucket, status="Enabled"):
    assert s3("PUT", bucket, query={"versioning": ""}, body=versioning(status)).status == 200


def listed(s3, bucket, at, **query):
    """Returns the names and folders of all pages, and the number of pages."""
    found, token = [], {}
    for count in range(1, 200):
        page = s3("GET", bucket, query={"list-type": "2", "x-amz-objstore-at": at, **query, **token})
        assert page.status == 200, page.body
        found += sorted(page.texts("Key") + page.texts("Prefix")[1:])
        if page.text("IsTruncated") == "false":
            return found, count
        token = {"continuation-token": page.text("NextContinuationToken")}
    raise AssertionError("the listing does not end")


def body_at(s3, bucket, key, at):
    reply = s3("GET", bucket, key, headers={"x-amz-objstore-at": at})
    assert reply.status in (200, 404), reply.body
    return reply.body if reply.status == 200 else None


@pytest.fixture
def small_reads(monkeypatch):
    for name, value in (("_FEW_ROWS", 2), ("_MANY_ROWS", 5)):
        monkeypatch.setattr(history, name, value)
    for name, value in (("_PAGE_COST", 10), ("_READ_COST", 0)):
        monkeypatch.setattr(page_reads, name, value)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 9))
def test_each_time_shows_the_state_that_clients_saw_then(s3, bucket, small_reads, seed):
    chance, state, states = random.Random(seed), {}, {now(): {}}
    for key in chance.sample(KEYS, 4):
        state[key] = b"before versioning"
        s3("PUT", bucket, key, body=state[key])
    set_versioning(s3, bucket)
    for step in range(48):
        if step % 12 == 0:
            states[now()] = dict(state)
        key = chance.choice(KEYS)
        if chance.random() < 0.45:
            state.pop(key, None)
            s3("DELETE", bucket, key)
        else:
            state[key] = b"%d" % step
            s3("PUT", bucket, key, body=state[key])
    states["now"] = state

    for at, then in states.items():
        assert {key: body for key in KEYS if (body := body_at(s3, bucket, key, at))} == then
        for prefix, delimiter in (("", ""), ("", "/"), ("a/", "/"), ("", "0")):
            ends = {key: key.find(delimiter, len(prefix)) + 1 if delimiter else 0 for key in then}
            names = sorted({key[: ends[key] or None] for key in then if key.startswith(prefix)})
            query = {"prefix": prefix, "delimiter": delimiter, "max-keys": chance.choice(["1", "3", "1000"])}
            assert listed(s3, bucket, at, **query)[0] == names


@pytest.mark.long
def test_a_page_ends_after_bounded_work_and_continues_inside_a_folder(s3, bucket, small_reads):
    set_versioning(s3, bucket)
    s3("PUT", bucket, "folder/z", body=b"old")
    at = now()
    for number in range(15):
        s3("PUT", bucket, f"folder/{number}", body=b"new")

    names, page_count = listed(s3, bucket, at, delimiter="/")
    assert (names, page_count > 1) == (["folder/"], True)
    first = s3.swift.get(f"/v1/AUTH_a/{bucket}", query=f"format=json&at={at}&delimiter=/")
    assert (json.loads(first.body), first.headers["x-objstore-at"]) == ([], at)
    assert unquote(first.headers["x-objstore-next-marker"]).startswith("folder/")
    assert s3("GET", bucket, query={"x-amz-objstore-at": at}).text("NextMarker").startswith("folder/")


@pytest.mark.long
def test_a_null_version_counts_from_its_upload_although_it_was_tagged_later(s3, bucket, small_reads):
    s3("PUT", bucket, "k", body=b"null")
    at = now()
    tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=tags).status == 200
    set_versioning(s3, bucket)
    for _ in range(5):
        reply = s3("GET", bucket, "k", query={"x-amz-objstore-at": at})
        assert (reply.body, reply.headers["x-amz-version-id"]) == (b"null", "null")
        assert listed(s3, bucket, at)[0] == ["k"]
        s3("PUT", bucket, "k", body=b"later")


@pytest.mark.long
def test_an_object_that_the_swift_api_has_replaced_also_counts_from_its_upload(s3, bucket):
    path = f"/v1/AUTH_a/{bucket}/k"
    s3.swift.put(path, body=b"old")
    at = now()
    s3.swift.post(path, {"x-object-meta-a": "b"})
    set_versioning(s3, bucket)
    s3.swift.delete(path)
    assert body_at(s3, bucket, "k", at) == b"old"


@pytest.mark.long
def test_writes_and_deletions_while_versioning_is_suspended_count(s3, bucket):
    set_versioning(s3, bucket)
    s3("PUT", bucket, "k", body=b"version")
    s3("PUT", bucket, "gone", body=b"version")
    first = now()
    set_versioning(s3, bucket, "Suspended")
    s3("PUT", bucket, "k", body=b"null")
    s3("DELETE", bucket, "gone")
    second = now()
    set_versioning(s3, bucket)
    s3("DELETE", bucket, "k")

    assert [body_at(s3, bucket, "k", at) for at in (first, second, "now")] == [b"version", b"null", None]
    assert [listed(s3, bucket, at)[0] for at in (first, second, "now")] == [["gone", "k"], ["k"], []]


@pytest.mark.long
def test_a_multipart_object_has_its_size_etag_and_ranges(s3, bucket):
    set_versioning(s3, bucket)
    upload = Upload(s3, bucket)
    upload.put(1, b"0123456789")
    etag = upload.complete().text("ETag")
    at = now()
    s3("DELETE", bucket, "k")

    page = s3("GET", bucket, query={"x-amz-objstore-at": at})
    assert (page.text("Size"), page.text("ETag")) == ("10", etag)
    reply = s3("GET", bucket, "k", query={"x-amz-objstore-at": at}, headers={"range": "bytes=2-4"})
    assert (reply.status, reply.body, reply.headers["etag"]) == (206, b"234", etag)
    assert s3.swift.get(f"/v1/AUTH_a/{bucket}/k", query=f"at={at}").body == b"0123456789"


@pytest.mark.parametrize(
    "query", ["at=yesterday", "at=2027-01-01T00:00:00", "at=", "at=now&reverse=on", "at=now&versions"]
)
def test_an_unsupported_listing_is_refused(s3, bucket, query):
    set_versioning(s3, bucket)
    assert s3.swift.get(f"/v1/AUTH_a/{bucket}", query=f"format=json&{query}").status == 400


def test_a_bucket_without_versions_has_no_earlier_state(s3, bucket):
    s3("PUT", bucket, "k", body=b"x")
    for key in (None, "k"):
        reply = s3("GET", bucket, key, query={"x-amz-objstore-at": "now"})
        assert reply.status == 400


def test_earlier_states_need_the_permissions_for_versions(nodes):
    site = Site(nodes.proxy())
    bucket = "with-policy"
    site.s3("main:owner", "PUT", f"/{bucket}")
    site.s3("main:owner", "PUT", f"/{bucket}?versioning", versioning("Enabled"))
    site.s3("main:owner", "PUT", f"/{bucket}/k", b"x")
    at = quote(time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() + 5)))

    def statuses(*actions):
        resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
        statement = {"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
        site.s3("main:owner", "DELETE", f"/{bucket}?publicAccessBlock")
        assert site.s3("main:owner", "PUT", f"/{bucket}?policy", policy).status == 204
        paths = (f"/{bucket}", f"/{bucket}/k", f"/{bucket}/missing")
        return [site.s3("alt:guest", "GET", f"{path}?x-amz-objstore-at={at}").status for path in paths] + [
            site.swift("alt:guest", "GET", path, query=f"at={at}").status for path in paths
        ]

    assert statuses("s3:GetObject", "s3:ListBucket") == [403] * 6
    assert statuses("s3:GetObjectVersion", "s3:ListBucketVersions", "s3:ListBucket") == [200, 200, 404] * 2
    assert site.s3("main:owner", "DELETE", f"/{bucket}/k", x_amz_objstore_at="now").status == 501
