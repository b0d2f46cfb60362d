"""Two proxies choose the same timestamp for different writes of one object."""

from functools import partial
from hashlib import md5

import pytest

from objstore.core.imported_ids import GIVEN_ID
from objstore.core.policy import ErasureScheme
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import plain
from objstore.object.handlers.put import PutHandler
from objstore.proxy.authz.original_time import ORIGINAL_TIME
from objstore.proxy.server.handlers.entry_additions import EntryAddition
from objstore.runtime.clock import SystemClock
from objstore.storage.resolve import committed_name
from tests.integration.proxy.server.erasure.conftest import LARGE, SMALL, body_of
from tests.support.clock import SimClock
from tests.support.object_server import FakeBody
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

OLD, ONE, OTHER = (body_of(SMALL, seed) for seed in range(3))
ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.mark.parametrize(("holders", "expected"), [({0, 1}, OLD), ({1, 2, 3}, ONE)], ids=["split", "quorum"])
def test_fragments_of_two_writes_do_not_add_up_to_a_quorum(site, holders, expected):
    site.put(OLD)
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(ONE, prepared=holders, headers=stamp)
    site.interrupted_put(OTHER, prepared={0, 1, 2, 3} - holders, headers=stamp)
    for _ in range(2):
        response = site.get()
        assert (response.status, response.body == expected) == (200, True)


@pytest.mark.long
@pytest.mark.parametrize("loser", [OTHER, b""], ids=["other", "empty"])
def test_a_fragment_of_the_losing_write_does_not_hide_the_object(site, loser):
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(loser, prepared={0}, headers=stamp)
    assert site.put(ONE, stamp).status == 201
    commit_stray(site, 0)
    assert {site.get().body for _ in range(8)} == {ONE}
    assert {site.get({"if-match": md5(ONE).hexdigest()}).status for _ in range(8)} == {200}


DESCRIPTIONS = pytest.mark.parametrize("name", ["x-object-meta-a", "x-object-sysmeta-a", "content-type"])


def commit_stray(site, index):
    (stray,) = site.files(index)
    stray.rename(stray.with_name(committed_name(stray.name)))  # The reconstructor would commit it.


@pytest.mark.long
@DESCRIPTIONS
def test_equal_bodies_with_different_metadata_do_not_add_up_to_a_quorum(site, name):
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(ONE, prepared={0, 1}, headers=stamp | {name: "a/one"})
    site.interrupted_put(ONE, prepared={2, 3}, headers=stamp | {name: "a/other"})
    assert site.get().status == 404


@pytest.mark.long
@DESCRIPTIONS
def test_a_get_returns_the_metadata_of_the_winning_write(site, monkeypatch, name):
    monkeypatch.setattr(
        "objstore.proxy.server.read.fragment_quorum_read.fragment_order", lambda _, place: [*place.primaries]
    )
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(ONE, prepared={0}, headers=stamp | {name: "a/loser"})
    assert site.put(ONE, stamp | {name: "a/winner"}).status == 201
    commit_stray(site, 0)
    assert site.get().headers[name] == "a/winner"
    assert site.get(without=(2, 3)).status == 503


@pytest.mark.long
def test_equal_bodies_that_were_committed_as_one_write_stay_readable(site):
    stamp = {"x-timestamp": SystemClock().now().internal}
    for index in range(4):
        site.interrupted_put(ONE, prepared={index}, headers=stamp | {"x-object-meta-a": str(index)})
    for index in range(4):
        commit_stray(site, index)
    assert site.get().body == ONE


def test_a_post_on_some_drives_does_not_divide_a_prepared_write(site):
    site.put(OLD)
    stamp = {"x-timestamp": SystemClock().now().internal}
    with site.away(2, 3):
        assert site.proxy.post(site.path, {"x-object-meta-a": "b", "content-type": "a/b"}).status == 503
    site.interrupted_put(ONE, prepared={0, 1, 2, 3}, headers=stamp)
    assert site.get().body == ONE


def test_a_read_that_lacks_fragments_does_not_fall_back_to_the_losing_write(site):
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(b"", prepared={3}, headers=stamp)
    assert site.put(ONE, stamp).status == 201
    assert site.get(without=(1, 2)).status == 503


@pytest.mark.long
@pytest.mark.parametrize(("method", "size", "status"), [("PUT", SMALL, 200), ("PUT", LARGE, 503), ("DELETE", 0, 204)])
def test_a_version_whose_id_is_taken_gets_another_or_fails(site, monkeypatch, method, size, status):
    stopped = SimClock(SystemClock().now().seconds)
    monkeypatch.setattr("objstore.proxy.middleware.objects.versioning.filter.SystemClock", lambda: stopped)
    s3 = S3Site(site.proxy)
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    statuses = []

    def write_before_the_link(environ):
        if (environ["REQUEST_METHOD"], environ["PATH_INFO"]) == ("PUT", f"/v1/AUTH_a/{bucket}/key"):
            s3.swift.faults.clear()
            statuses.append(s3(method, bucket, "key", body=body_of(size, 9)).status)

    s3.swift.faults.append(write_before_the_link)
    version = s3("PUT", bucket, "key", body=b"").headers["x-amz-version-id"]
    assert statuses == [status]
    assert s3("GET", bucket, "key", query={"versionId": version}).headers["content-length"] == "0"
    assert s3(method, bucket, "key", body=body_of(size, 9)).headers["x-amz-version-id"] != version


@pytest.mark.long
@pytest.mark.parametrize(
    ("method", "body", "refusal"), [("PUT", ONE, 412), ("DELETE", b"", 404)], ids=["put", "delete"]
)
def test_a_refused_write_does_not_remove_an_equal_version_of_another_request(site, monkeypatch, method, body, refusal):
    stopped = SimClock(SystemClock().now().seconds)
    monkeypatch.setattr("objstore.proxy.middleware.objects.versioning.filter.SystemClock", lambda: stopped)
    s3 = S3Site(site.proxy)
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    old = s3("PUT", bucket, "key", body=OLD).headers
    stopped.advance(1)
    condition, winners = {"if-match": old["etag"]}, []

    def write_before_the_link(environ):
        if (environ["REQUEST_METHOD"], environ["PATH_INFO"]) == (method, f"/v1/AUTH_a/{bucket}/key"):
            s3.swift.faults.clear()
            winners.append(s3(method, bucket, "key", headers=condition, body=body).headers["x-amz-version-id"])

    s3.swift.faults.append(write_before_the_link)
    assert s3(method, bucket, "key", headers=condition, body=body).status == refusal
    assert s3("GET", bucket, query={"versions": ""}).texts("VersionId") == [*winners, old["x-amz-version-id"]]
    current = s3("GET", bucket, "key")
    assert current.body == ONE if body else current.code == "NoSuchKey"


def before_next_entry(monkeypatch, action):
    """Calls action() when the next addition of an entry has its promises, but has not sent the entry yet."""
    execute, actions = EntryAddition.execute, [action]

    def delayed(write, attempt):
        if actions:
            actions.pop()()
        return write(attempt)

    monkeypatch.setattr(EntryAddition, "execute", lambda addition, write: execute(addition, partial(delayed, write)))


@pytest.mark.long  # The other import waits until the promises of the first have expired.
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_refused_import_does_not_remove_the_version_that_an_equal_one_has_stored(site, monkeypatch, method):
    s3 = S3Site(site.proxy)
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    old = s3("PUT", bucket, "key", headers={ORIGINAL_TIME: "1600000000.00000"}, body=OLD).headers
    headers, winners = {ORIGINAL_TIME: "1700000000.00000", "if-match": old["etag"]}, []
    body = ONE if method == "PUT" else b""
    before_next_entry(monkeypatch, lambda: winners.append(s3(method, bucket, "key", headers=headers, body=body)))
    assert s3(method, bucket, "key", headers=headers, body=body).status >= 400
    assert [each.headers["x-amz-version-id"] for each in winners] == [headers[ORIGINAL_TIME]]
    versions = s3("GET", bucket, query={"versions": ""}).texts("VersionId")
    assert versions == [headers[ORIGINAL_TIME], old["x-amz-version-id"]]


@pytest.mark.long  # The other import waits until the promises of the first have expired.
def test_two_imports_of_a_delete_marker_leave_one_marker(site, monkeypatch):
    s3, original = S3Site(site.proxy), {ORIGINAL_TIME: "1700000000.00000"}
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    assert s3("PUT", bucket, "key", headers={ORIGINAL_TIME: "1600000000.00000"}, body=OLD).status == 200
    winners = []
    before_next_entry(monkeypatch, lambda: winners.append(s3("DELETE", bucket, "key", headers=original)))
    assert s3("DELETE", bucket, "key", headers=original).status == 412  # As for any repetition of an import.
    assert [each.headers["x-amz-version-id"] for each in winners] == [original[ORIGINAL_TIME]]
    assert s3("GET", bucket, query={"versions": ""}).texts("VersionId") == [original[ORIGINAL_TIME], "1600000000.00000"]


def test_a_refused_deletion_in_history_mode_does_not_remove_the_marker_of_another(site, monkeypatch):
    stopped = SimClock(SystemClock().now().seconds)
    monkeypatch.setattr("objstore.proxy.middleware.objects.versioning.filter.SystemClock", lambda: stopped)
    s3 = S3Site(site.proxy)
    bucket, archive = s3.bucket(), s3.bucket()
    assert s3.swift.post(f"/v1/AUTH_a/{bucket}", {"x-history-location": archive}).status == 204
    condition, statuses = {"if-match": s3("PUT", bucket, "key", body=OLD).headers["etag"]}, []

    def delete_first(environ):
        if (environ["REQUEST_METHOD"], environ["PATH_INFO"]) == ("DELETE", f"/v1/AUTH_a/{bucket}/key"):
            s3.swift.faults.clear()
            statuses.append(s3("DELETE", bucket, "key", headers=condition).status)

    s3.swift.faults.append(delete_first)
    statuses.append(s3("DELETE", bucket, "key", headers=condition).status)
    assert (statuses, s3("GET", archive).texts("Size")) == ([204, 404], [str(len(OLD)), "0"])


@pytest.mark.long  # The retry waits until the promises of the first attempt have expired.
def test_the_retry_of_an_import_keeps_the_original_time_and_id(site, monkeypatch):
    """The own id of the failed attempt is withdrawn for good, so the version gets the next one."""
    s3, original = S3Site(site.proxy), {ORIGINAL_TIME: "1700000000.00000", GIVEN_ID: "of-the-source"}
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    handle, stores = PutHandler.__call__, [1]
    with monkeypatch.context() as patch:
        patch.setattr(PutHandler, "__call__", lambda *call: handle(*call) if stores and stores.pop() else plain(503))
        assert s3("PUT", bucket, "key", headers=original, body=ONE).status == 503
    assert s3("PUT", bucket, "key", headers=original, body=ONE).status == 200
    listed = s3("GET", bucket, query={"versions": ""})
    assert (listed.texts("VersionId"), listed.texts("LastModified")) == (
        ["of-the-source"],
        ["2023-11-14T22:13:20.000Z"],
    )
    assert s3("GET", bucket, "key", query={"versionId": "of-the-source"}).body == ONE


@pytest.mark.long
@pytest.mark.parametrize("scheme", [None, ErasureScheme(2, 2)], ids=["replicas", "fragments"])
def test_a_version_that_reaches_a_server_twice_is_acknowledged(tmp_path, monkeypatch, scheme):
    handle, repeats = PutHandler.__call__, [1]

    def twice(self, request):
        if "key" in request.environ["PATH_INFO"] and repeats and repeats.pop():
            body = request.body.read()
            handle(self, Request(request.environ | {"wsgi.input": FakeBody([body])}))
            request = Request(request.environ | {"wsgi.input": FakeBody([body])})
        return handle(self, request)

    monkeypatch.setattr(PutHandler, "__call__", twice)
    with StorageNodes(tmp_path, 4, consistency="strong", scheme=scheme) as nodes:
        s3 = S3Site(nodes.proxy())
        bucket = s3.bucket()
        assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
        assert s3("PUT", bucket, "key", headers={"x-amz-meta-a": "b"}, body=ONE).status == 200
        assert (s3("GET", bucket, "key").body, repeats) == (ONE, [])
