"""The uploads of earlier releases and of Swift, before and after the upgrade has converted them."""

import json
from contextlib import suppress
from functools import partial
from itertools import count

import pytest

from objstore.core.entries import HAS_LINKS
from objstore.core.uploads import (
    CONVERTED,
    UploadState,
    commit_marker_name,
    hidden_container,
    parse_upload,
    replaced_marker_name,
    upload_name,
)
from objstore.core.wire.object_read import WRITTEN
from objstore.http.wsgi.environ import AUTHORIZE, OBJECT_CALL
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import page
from objstore.migrate.upgrade.uploads import convert_uploads, upload_containers
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.object_layer.service import ObjectService, uploads_for_daemon
from objstore.proxy.object_layer.unused_parts import Unused
from tests.integration.proxy.s3.operations.multipart.test_endings import Steps, site_of
from tests.integration.proxy.s3.operations.multipart.test_multipart import md5
from tests.integration.proxy.s3.operations.multipart.test_races import Stalled
from tests.support.encryption import encrypting
from tests.support.object_filters import fails
from tests.support.object_lock import versioning
from tests.support.old_uploads import RESERVED_NAMES, KnownUpload, OldUpload
from tests.support.s3_uploads import ACCOUNT, Upload, behind, have_listed

BODIES = {1: b"aaaa", 2: b"bb", 10: b"c"}
each_origin = pytest.mark.parametrize("origin", ["release", "swift"])


class Scene:
    """A bucket, and three proxies: for planting old uploads, for clients, and for the upgrade."""

    def __init__(self, nodes, **more):
        self.old, self.new, self.upgrade = (site_of(nodes, **more) for _ in range(3))
        self.bucket, self.progress = self.old.bucket(), []
        self.segments = f"{ACCOUNT}/{self.bucket}+segments"

    def begin(self, origin, key="k"):
        """Returns an upload with BODIES, whose requests go to the proxy for clients."""
        upload = OldUpload(self.old, self.bucket, key, BODIES, is_swifts=origin == "swift")
        upload.s3 = self.new
        return upload

    def convert(self, *, through=None):
        app = (through or self.upgrade).swift.app
        return convert_uploads(app, "AUTH_a", self.bucket, lambda *done: self.progress.append(done))

    def listed(self):
        return self.new("GET", self.bucket, query={"uploads": ""}).texts("UploadId")

    def read(self, **query):
        return self.new("GET", self.bucket, "k", query=query)

    def visible(self):
        found = self.new.swift.get(self.segments, query="format=json")
        return [row["name"] for row in json.loads(found.body)] if found.status == 200 else []

    def remaining(self):
        """Returns the names of uploads that are stored and not queued for deletion."""
        queued = {name for _, name in self.new.deleted_later}
        return [name for name in (*behind(self.new, self.bucket), *self.visible()) if name not in queued]

    def hidden(self, name):
        return f"{ACCOUNT}/{hidden_container(self.bucket)}/{name}"


@pytest.fixture
def scene(nodes):
    return Scene(nodes)


def is_refused(reply):
    return reply.status == 503 and b"`objstore upgrade` has not converted it" in reply.body


# Open uploads


@each_origin
def test_an_open_upload_is_continued_under_its_id(scene, origin):
    upload = scene.begin(origin)
    assert scene.convert() == []
    assert sorted(scene.progress) == ([(1, 1), (1, 2), (1, 4)] if origin == "swift" else [])
    assert scene.listed() == [upload.id] and scene.visible() == []
    assert upload.list_parts().texts("Size") == ["4", "2", "1"]
    assert [upload.put(2, b"BB").status, upload.put(3, b"d").status] == [200, 200]
    assert [upload.complete().status, upload.complete().status] == [200, 200]
    assert upload.complete({1: md5(b"aaaa")}).code == upload.put(1, b"x").code == "NoSuchUpload"
    got = scene.read()
    assert (got.body, got.headers["content-type"], got.headers["x-amz-meta-who"]) == (b"aaaaBBdc", "a/b", "me")
    assert CONVERTED not in scene.new.swift.head(f"{ACCOUNT}/{scene.bucket}/k").headers
    assert scene.listed() == [] and scene.new.deleted_later == []
    assert scene.new("DELETE", scene.bucket, "k").status == 204
    assert scene.remaining() == []


@each_origin
def test_an_open_upload_is_aborted(scene, origin):
    upload = scene.begin(origin)
    assert scene.convert() == []
    assert (upload.abort().status, upload.abort().code) == (204, "NoSuchUpload")
    assert upload.complete().code == upload.list_parts().code == "NoSuchUpload"
    assert scene.listed() == scene.remaining() == []


@each_origin
@pytest.mark.long
def test_only_one_of_two_completions_stores_an_object(nodes, scene, origin, monkeypatch):
    monkeypatch.setattr("objstore.proxy.s3.operations.multipart.completion.PARTS_PER_MANIFEST", 2)
    upload, other = scene.begin(origin), site_of(nodes)
    assert scene.new.request("PUT", f"/{scene.bucket}", "versioning", body=versioning("Enabled")).status == 200
    assert scene.convert() == []
    stalled = Stalled(other, lambda s3: KnownUpload(s3, scene.bucket, "k", upload.id).complete({1: md5(b"aaaa")}))
    assert upload.put(1, b"other").status == 409
    assert upload.complete().status == 200
    assert stalled.finish().code == "NoSuchUpload"
    assert len(scene.new("GET", scene.bucket, query={"versions": ""}).texts("VersionId")) == 1
    assert scene.read().body == b"aaaabbc"
    assert scene.new("PUT", scene.bucket, "k", body=b"later").status == 200
    assert upload.complete().status == 200 and scene.read().body == b"later"


def test_only_the_open_uploads_with_old_ids_are_written_and_only_once(scene):
    scene.begin("release")
    assert scene.convert() == [] and len(scene.upgrade.swift.methods("POST")) == 1
    scene.upgrade.swift.seen.clear()
    (completed := scene.begin("release", "completed")).store_object()
    completed.end()
    Upload(scene.new, scene.bucket).put(1, b"new")
    assert scene.convert() == []
    assert {method for method, *_ in scene.upgrade.swift.seen} == {"GET", "HEAD"}
    assert not [path for _, path, _ in scene.upgrade.swift.seen if "completed" in path]
    assert upload_containers(scene.bucket) == (hidden_container(scene.bucket), f"{scene.bucket}+segments")


def test_a_part_that_was_replaced_before_is_not_taken_from_its_row(scene):
    upload = scene.begin("release")
    upload.plant_part(200, b"d")
    stale = json.loads(scene.old.swift.get(scene.hidden("")[:-1], RESERVED_NAMES, query="format=json").body)
    upload.plant(replaced_marker_name(upload.id))  # The first releases had no marker for each hundred.
    upload.plant_part(2, b"BBB")
    upload.plant_part(200, b"DD")
    assert is_refused(upload.complete({2: md5(b"bb")}))
    assert scene.convert() == []
    assert scene.hidden(replaced_marker_name(upload.id)) in scene.upgrade.swift.methods("PUT")  # It may have no row.
    have_listed(scene.new, scene.bucket, stale)
    assert upload.list_parts().texts("Size") == ["4", "3", "1", "2"]
    assert upload.complete({2: md5(b"bb")}).code == "InvalidPart"


# Completions that were cut off


@pytest.mark.parametrize("has_marker", [True, False], ids=["commit marker", "no marker"])
def test_the_object_of_an_unmarked_completion_keeps_its_parts(scene, has_marker):
    upload = scene.begin("release")
    if has_marker:
        upload.plant(commit_marker_name(upload.id))
    upload.store_object()
    stored = scene.old.swift.head(f"{ACCOUNT}/{scene.bucket}/k").headers[WRITTEN]
    assert scene.convert() == []
    assert upload.put(2, b"other").status == 409
    assert upload.complete({1: md5(b"aaaa")}).code == "NoSuchUpload"
    assert upload.complete().status == 200 and scene.listed() == []
    assert scene.new.swift.head(f"{ACCOUNT}/{scene.bucket}/k").headers[WRITTEN] == stored
    assert scene.read().body == b"aaaabbc" and scene.new.deleted_later == []


@pytest.mark.long
@pytest.mark.parametrize("step_count", range(1, 5))
def test_a_completion_that_was_killed_after_any_step_is_repeated(scene, step_count):
    upload = scene.begin("release")
    marker, done = commit_marker_name(upload.id), upload_name(UploadState.DONE, "k", upload.id)
    for step in (partial(upload.plant, marker), upload.store_object, partial(upload.plant, done), upload.end)[
        :step_count
    ]:
        step()
    assert scene.convert() == []
    assert upload.complete().status == 200
    assert scene.listed() == [] and scene.new.deleted_later == []
    assert scene.read().body == b"aaaabbc"


@pytest.mark.parametrize("has_id", [pytest.param(True, marks=pytest.mark.long), False])
def test_the_object_of_a_completion_by_swift_keeps_its_segments(scene, has_id):
    upload = scene.begin("swift")
    upload.store_object(has_id=has_id)
    assert scene.convert() == []
    assert scene.listed() == [] and len(scene.visible()) == 3
    assert upload.put(2, b"other").code == upload.abort().code == "NoSuchUpload"
    assert upload.complete().status == (200 if has_id else 404)
    assert scene.read().body == b"aaaabbc"


# Completed uploads


@each_origin
@pytest.mark.parametrize("is_versioned", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_parts_of_a_completed_upload_stay_until_its_object_is_deleted(scene, origin, is_versioned):
    if is_versioned:
        assert scene.old.request("PUT", f"/{scene.bucket}", "versioning", body=versioning("Enabled")).status == 200
    upload = scene.begin(origin)
    upload.store_object()
    upload.end()
    assert scene.convert() == []
    version = {"versionId": scene.read().headers["x-amz-version-id"]} if is_versioned else {}
    assert not is_versioned or scene.new("PUT", scene.bucket, "k", body=b"later").status == 200
    assert scene.new.deleted_later == [] and scene.read(partNumber="2", **version).body == b"bb"
    wanted = {"x-amz-object-attributes": "ObjectParts"}
    attributes = scene.new("GET", scene.bucket, "k", query={"attributes": "", **version}, headers=wanted)
    assert attributes.texts("PartNumber") == ["1", "2", "10"]
    assert scene.new("DELETE", scene.bucket, "k", query=version).status == 204
    assert scene.remaining() == []


def test_the_swift_api_deletes_only_the_manifest_of_an_upload_of_swifts(scene):
    upload = scene.begin("swift")
    upload.store_object()
    assert scene.convert() == []
    assert scene.new.swift.delete(f"{ACCOUNT}/{scene.bucket}/k").status == 204
    assert len(scene.remaining()) == 3


def test_a_lifecycle_rule_releases_the_segments_of_an_upload_of_swifts(scene):
    upload = scene.begin("swift")
    upload.store_object()
    assert scene.convert() == []
    expiry = {OBJECT_CALL: partial(ObjectService.expire, order=None)}
    assert scene.new.swift.delete(f"{ACCOUNT}/{scene.bucket}/k", environ=expiry).status == 204
    assert scene.remaining() == []


def test_the_deleted_record_of_an_old_upload_does_not_count_as_an_abort(scene, monkeypatch):
    upload = scene.begin("release")
    assert scene.convert() == [] and upload.complete().status == 200
    monkeypatch.setattr(
        "objstore.proxy.object_layer.unused_parts._check_drives", lambda *_: []
    )  # The object has vanished.
    scene.new.swift.faults.append(fails("HEAD", f"/{scene.bucket}/k", 404))
    uploads, reasons = uploads_for_daemon(InternalClient(scene.new.swift.app, "test"), "AUTH_a", scene.bucket), []
    assert not uploads.upload("k", upload.id).release(reasons.append)
    assert reasons == [Unused.INFERRED]


# Adopted uploads


def test_an_adopted_upload_still_needs_permission_for_swifts_container(scene):
    upload, own = scene.begin("swift"), scene.begin("release")
    assert scene.convert() == []
    (stored,) = {found[2] for name in behind(scene.new, scene.bucket) if (found := parse_upload(name))} - {own.id}
    assert KnownUpload(scene.new, scene.bucket, "k", stored).list_parts().code == "NoSuchUpload"
    refused, send = {"GET", "HEAD", "PUT", "DELETE"}, scene.new.request

    def authorize(request):
        return page(403) if "+segments" in request.environ["PATH_INFO"] and request.method in refused else None

    scene.new.request = lambda *given: send(*given, environ={AUTHORIZE: authorize})
    assert scene.listed() == [own.id]
    assert upload.list_parts().status == 403
    refused -= {"GET", "HEAD"}
    assert scene.listed() == [upload.id, own.id] and upload.list_parts().status == 200
    assert [upload.put(3, b"x").status, upload.complete().status, upload.abort().status] == [403] * 3


@pytest.mark.long
def test_a_listing_continues_after_an_adopted_upload_even_if_that_has_ended(scene):
    uploads = {each.id: each for each in (scene.begin("swift"), scene.begin("release"), scene.begin("swift"))}
    assert scene.convert() == []
    first, second, third = uploads

    def after(upload):
        query = {"uploads": "", "key-marker": "k", "upload-id-marker": upload}
        return scene.new("GET", scene.bucket, query=query).texts("UploadId")

    assert [after(first), after(second), after(third)] == [[second, third], [third], []]
    assert uploads[first].abort().status == 204 and after(first) == [second, third]


@pytest.mark.long
def test_an_adopted_upload_stays_encrypted(nodes):
    scene = Scene(nodes, inside=encrypting)
    upload = scene.begin("swift")
    assert scene.convert() == [] and scene.listed() == [upload.id]
    assert upload.list_parts().status == upload.complete().status == 200
    assert (scene.read().body, scene.read().headers["x-amz-meta-who"]) == (b"aaaabbc", "me")
    stored = nodes.proxy().get(scene.hidden(behind(scene.new, scene.bucket)[0]), RESERVED_NAMES).body
    assert len(stored) == 4 and stored != b"aaaa"


# Failures


def breaks_off(environ):
    """A fault by which the body of the first part of the key `bad` ends early."""
    path = environ["PATH_INFO"]
    if environ["REQUEST_METHOD"] != "GET" or "+segments/bad/" not in path or not path.endswith("/1"):
        return None

    def respond(_, start_response):
        start_response("200 OK", [("Content-Length", "4"), ("Content-Type", "a/b"), ("Etag", md5(b"aaaa"))])
        return [b"aa"]

    return respond


@pytest.mark.long
def test_a_conversion_that_is_killed_at_any_step_is_resumed(nodes):
    steps = Steps(nodes)
    for step in count(1):
        scene = Scene(nodes)
        upload = scene.begin("swift")
        steps.at(step, lambda: True)
        with suppress(StoreUnavailable):
            scene.convert(through=steps.s3)
        assert upload.list_parts().status == 503 or len(upload.parts) == 3
        assert scene.convert() == [] and scene.visible() == []
        assert scene.listed() == [upload.id] and upload.complete().status == 200
        assert scene.read().body == b"aaaabbc"
        if not steps.has_acted:
            break


@pytest.mark.parametrize(
    "fault",
    [fails("GET", "+segments/bad/"), fails("DELETE", "+segments/bad/"), breaks_off],
    ids=["read", "deletion", "body"],
)
def test_an_upload_that_cannot_be_converted_is_kept_and_stops_nothing(scene, fault):
    bad, good = scene.begin("swift", "bad"), scene.begin("swift")
    scene.upgrade.swift.faults.append(fault)
    (kept,) = scene.convert()
    assert kept[:3] == ("AUTH_a", scene.bucket, "bad") and bad.id in kept.reason
    assert len(scene.visible()) == 4
    assert is_refused(bad.complete()) and is_refused(bad.abort()) and good.complete().status == 200
    scene.upgrade.swift.faults.clear()
    assert scene.convert() == [] and bad.complete().status == 200
    assert len(scene.progress) == 6


@pytest.mark.parametrize("has_object", [False, True])
def test_an_upload_of_an_earlier_release_that_is_not_converted_can_only_be_aborted(scene, has_object):
    upload = scene.begin("release")
    if has_object:
        upload.store_object()
    scene.upgrade.swift.faults.append(fails("POST", "\0open\0"))
    (kept,) = scene.convert()
    assert upload.id in kept.reason and scene.listed() == [upload.id]
    assert all(map(is_refused, [upload.put(2, b"other"), upload.list_parts(), upload.complete({1: md5(b"aaaa")})]))
    assert upload.abort().status == 204 and scene.listed() == []
    assert len(scene.remaining()) == 3 * has_object
    assert scene.read().body == b"aaaabbc" if has_object else scene.read().status == 404


def test_uploads_wait_for_the_conversion_of_their_buckets_versions(scene):
    upload = scene.begin("swift")
    upload.store_object()
    links = {f"x-container-sysmeta-{HAS_LINKS}": "%00versions%00" + scene.bucket}
    assert scene.old.swift.post(f"{ACCOUNT}/{scene.bucket}", links).status == 204
    with pytest.raises(StoreUnavailable, match="before its uploads"):
        scene.convert()
    assert len(scene.visible()) == 4


def test_a_part_that_refers_to_another_object_is_not_adopted(scene):
    upload = scene.begin("swift")
    assert scene.old.swift.put(f"{scene.segments}/k/{upload.id}/3", {"x-symlink-target": "private/o"}).status == 201
    (kept,) = scene.convert()
    assert "is a symlink or a manifest" in kept.reason and upload.list_parts().status == 503


def test_only_an_unavailable_bucket_raises(scene):
    assert convert_uploads(scene.upgrade.swift.app, "AUTH_a", "missing", print) == []
    scene.upgrade.swift.faults.append(fails("GET", "+segments"))
    with pytest.raises(StoreUnavailable):
        scene.convert()
