"""The rules of entries that the reference model does not cover."""

import json
import random
import traceback
from urllib.parse import urlencode

import pytest

from objstore.core.entries import BODY_OF, SHARERS
from objstore.core.http.headers import environ_key
from objstore.core.policy import ErasureScheme
from objstore.http.wsgi.environ import BEFORE_COMMIT, CONDITION, client_path_of
from objstore.http.wsgi.response import Response
from objstore.proxy.server.app import ProxyApp
from tests.support import both_apis
from tests.support.entries import VersionedBucket
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import STRONG, StorageNodes

LARGE = b"x" * 70_000


@pytest.fixture
def bucket(s3):
    return VersionedBucket(s3).set_versioning()


def test_neither_versioning_nor_the_first_overwrite_copies_an_object(nodes, s3):
    bucket = VersionedBucket(s3)
    bucket.put("k", LARGE)
    del nodes.seen[:]
    bucket.set_versioning()
    bucket.put("k", b"new")
    assert not nodes.asked("object", "GET")
    assert (bucket.read("k", "null"), bucket.read("k")) == (LARGE, b"new")


@pytest.mark.parametrize("scheme", [None, ErasureScheme(2, 2)], ids=["3x", "2+2"])
def test_drives_that_have_each_missed_a_change_agree_on_the_current_version(tmp_path, scheme):
    with StorageNodes(tmp_path, nodes=3 + bool(scheme), scheme=scheme, **STRONG) as nodes:
        bucket = VersionedBucket(S3Site(nodes.proxy())).set_versioning()
        ids = [bucket.put("k", str(number).encode()) for number in range(4)]
        for node, version in enumerate(reversed(ids[1:])):
            nodes.stop(node, ["object"])
            bucket.delete("k", version)
            nodes.start(node)
            assert bucket.read("k") == str(2 - node).encode()
        nodes.stop(0, ["object"])
        assert bucket.read("k") == b"0"
        assert bucket("PUT", "k", headers={"if-none-match": "*"}).status == 412


@pytest.mark.parametrize("seed", range(3))
def test_pages_of_versions_add_up_wherever_the_null_entry_is(s3, seed):
    chance, bucket = random.Random(seed), VersionedBucket(s3)
    for status in ("Enabled", "Suspended", "Enabled"):
        bucket.set_versioning(status)
        for key in chance.choices(["a", "a/b", "a0", "b"], k=5):
            bucket.put(key, b"x") if chance.random() < 0.7 else bucket.delete(key)
    whole = bucket.versions()
    assert sorted(each[0] for each in whole if each[2] == "true") == sorted({each[0] for each in whole})

    def swift_pages(limit, reverse):
        rows, query = [], {"versions": "", "format": "json", "limit": limit, "reverse": reverse}
        while page := json.loads(bucket.swift("GET", query=urlencode(query)).body):
            rows += [(row["name"], row["version_id"], row["is_latest"]) for row in page]
            query |= {"marker": rows[-1][0], "version_marker": rows[-1][1]}
        return rows

    forward = swift_pages(100, False)
    assert [(name, str(is_latest).lower()) for name, _, is_latest in forward] == [(each[0], each[2]) for each in whole]
    for limit in (1, 2):
        assert swift_pages(limit, False) == forward == swift_pages(limit, True)[::-1]
        listed, markers = [], ""
        while len(listed) < len(whole):
            listed += bucket.versions(f"max-keys={limit}{markers}")
            reply = bucket("GET", None, f"versions&max-keys={limit}{markers}")
            following = {"key-marker": "NextKeyMarker", "version-id-marker": "NextVersionIdMarker"}
            markers = "&" + urlencode({name: "".join(reply.texts(tag)) for name, tag in following.items()})
        assert listed == whole


def test_the_acls_of_a_container_do_not_open_its_versions(nodes):
    site = both_apis.Site(nodes.proxy())
    name = "shared"
    assert site.s3("main:owner", "PUT", f"/{name}").status == 200
    grants = {"x-container-read": "main:member", "x-container-write": "main:member"}
    assert site.swift("main:owner", "PUT", f"/{name}/k", b"before").status == 201
    assert site.swift("main:owner", "POST", f"/{name}", **{"x-versions-enabled": "true"}, **grants).status == 204
    assert site.s3("main:member", "GET", f"/{name}/k?versionId=null").status == 200
    version = site.swift("main:member", "PUT", f"/{name}/k", b"after").headers["x-object-version-id"]
    assert site.swift("main:member", "GET", f"/{name}/k").body == b"after"
    for method in ("GET", "DELETE"):
        assert site.swift("main:member", method, f"/{name}/k", query=f"version-id={version}").status == 403
        assert site.s3("main:member", method, f"/{name}/k?versionId=null").status == 403
    assert site.s3("main:owner", "GET", f"/{name}/k?versionId=null").body == b"before"


def test_a_client_cannot_name_an_entry(bucket):
    bucket.put("k", b"x")
    assert [bucket("GET", name).status // 100 for name in ("k\0", "k\0null")] == [4, 4]


def test_a_hidden_version_returns_when_s3_removes_the_entry_above_it(bucket):
    old, new = bucket.put("k", b"old"), bucket.put("k", b"new")
    assert bucket.swift("DELETE", "k", f"version-id={new}").status == 204
    assert (bucket.read("k"), bucket.objects(), bucket.read("k", old)) == (404, [], b"old")
    bucket.delete("k", bucket.delete("k"))
    assert (bucket.read("k"), len(bucket.objects())) == (b"old", 1)


def restore(bucket, version):
    answer = bucket.swift("PUT", "k", f"version-id={version}&restore")
    return answer.headers["x-object-version-id"] if answer.status == 201 else answer.status


def test_restored_versions_keep_their_body_when_its_holder_is_removed(bucket):
    holder = bucket.put("k", LARGE)
    first = restore(bucket, holder)
    second = restore(bucket, first)
    bucket.delete("k", holder)
    assert [bucket.read("k", each) for each in (first, second, holder)] == [LARGE, LARGE, 404]


@pytest.mark.parametrize("header", [SHARERS, BODY_OF], ids=["before the holder is marked", "before the entry"])
def test_a_restore_that_meets_the_removal_of_its_source_leaves_no_version_without_a_body(nodes, header):
    pending = []

    def inside(app):
        def filtered(environ, start_response):
            if environ_key(header) in environ and pending:
                bucket.delete("k", pending.pop())
            return app(environ, start_response)

        return filtered

    bucket = VersionedBucket(S3Site(nodes.proxy(), inside=inside)).set_versioning()
    holder, _ = bucket.put("k", LARGE), bucket.put("k", b"newer")
    pending.append(holder)
    restore(bucket, holder)
    assert not pending
    assert {bucket.read("k", each[1]) for each in bucket.versions()} - {LARGE} == {b"newer"}


def test_the_current_version_is_found_below_a_long_run_of_removed_ones(bucket):
    chance, kept = random.Random(1), [bucket.put("k", b"x") for _ in range(45)]
    while kept:
        if chance.random() < 0.1:
            kept.append(bucket.put("k", b"x"))
        bucket.delete("k", kept.pop(chance.choice((-1, -1, -1, len(kept) // 2))))
        assert bucket("HEAD", "k").headers.get("x-amz-version-id") == (kept[-1] if kept else None)


def test_a_failed_put_of_the_swift_api_does_not_bring_back_the_null_version_that_it_would_keep(nodes):
    def inside(app):
        def filtered(environ, start_response):
            if "HTTP_X_FAILS" in environ:
                keep = environ[BEFORE_COMMIT]
                environ[BEFORE_COMMIT] = lambda: keep() or Response(503)
            return app(environ, start_response)

        return filtered

    bucket = VersionedBucket(S3Site(nodes.proxy(), inside=inside))
    bucket.put("k", b"old")
    version = bucket.set_versioning().put("k", b"new")
    assert bucket.set_versioning("Suspended").swift("DELETE", "k", f"version-id={version}").status == 204
    assert bucket.swift("PUT", "k", headers={"x-fails": "yes"}, body=b"x").status == 503
    assert (bucket.read("k"), bucket.objects()) == (404, [])


def test_a_request_passes_the_adapter_once_and_the_proxy_does_not_call_back(bucket, monkeypatch):
    passed, proxy = [], ProxyApp.__call__

    def noting(app, environ, start_response):
        if client_path_of(environ).obj:
            is_nested = any(frame.name == "noting" for frame in traceback.extract_stack()[:-1])
            passed.append((environ["REQUEST_METHOD"], CONDITION in environ or is_nested))
        return proxy(app, environ, start_response)

    monkeypatch.setattr(ProxyApp, "__call__", noting)
    version = bucket.put("k", b"body")
    assert bucket.read("k") == bucket.read("k", version) == b"body"
    assert bucket("PUT", "k", headers={"if-none-match": "*"}).status == 412
    bucket.delete("k")
    bucket.delete("k", version)
    assert passed == [(method, False) for method in ("PUT", "GET", "GET", "PUT", "DELETE", "DELETE")]


@pytest.mark.parametrize("absence", ["marker", "hidden"])
def test_a_post_does_not_hide_a_null_entry_on_a_drive_that_has_missed_its_put(tmp_path, absence):
    """A POST first reads a majority. There are several keys, so that this does not repair the drive for all of them."""
    keys = [f"k{number:02}" for number in range(20)]
    with StorageNodes(tmp_path, nodes=3) as nodes:
        bucket = VersionedBucket(S3Site(nodes.proxy(**STRONG))).set_versioning("Suspended")
        for key in keys:
            bucket.delete(key) if absence == "marker" else bucket.put(key, b"old")
        if absence == "hidden":  # Removing a later version leaves the null entry hidden.
            bucket.set_versioning()
            for key in keys:
                assert bucket.swift("DELETE", key, f"version-id={bucket.put(key, b'later')}").status == 204
            bucket.set_versioning("Suspended")
        nodes.stop(0, ["object"])
        for key in keys:
            bucket.put(key, b"new")
        nodes.start(0)
        bucket = VersionedBucket(S3Site(nodes.proxy()), bucket.name)
        assert {bucket.swift("POST", key, headers={"content-type": "text/posted"}).status for key in keys} == {202}
        nodes.refuses = lambda kind, node, _: (kind, node) == ("object", 1)
        assert {bucket.read(key) for key in keys * 3} == {b"new"}
        assert [key for key, *_ in bucket.objects()] == keys


def test_the_swift_api_promotes_the_previous_version_on_request(s3):
    bucket = VersionedBucket(s3).set_versioning()
    ids = [bucket.put("k", body) for body in (b"first", b"second", b"third")]
    deleted = bucket.swift("DELETE", "k", f"version-id={ids[2]}&promote")
    assert (deleted.headers["x-object-current-version-id"], bucket.read("k")) == (ids[1], b"second")
    assert (bucket.swift("DELETE", "k", f"version-id={ids[1]}").status, bucket.read("k")) == (204, 404)
