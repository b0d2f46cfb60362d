"""A bucket is converted between the formats of versions, and its clients notice nothing."""

import json
from itertools import count
from urllib.parse import urlencode

import eventlet
import pytest

from objstore.core.format_conversion import CONVERTS, FormatConversion
from objstore.object_layer.conversion import requests, steps
from objstore.proxy.handlers import object_write
from tests.support.encryption import encrypting
from tests.support.entries import VersionedBucket
from tests.support.object_lock import hold, lock_configuration, retained
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes

TAGS = b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
DIRECTIONS = pytest.mark.parametrize("wanted", ["native", "swift"])


@pytest.fixture(autouse=True)
def small_windows(monkeypatch):
    monkeypatch.setattr(steps, "WINDOW_VERSIONS", 3)
    monkeypatch.setattr(steps, "DRAIN_S", 0.0)
    monkeypatch.setattr(requests, "STALLED_S", 0.05)


class Killed(Exception):
    pass


class Faults:
    """A filter below the object layer. It calls before(environ) for each write, which may return a status."""

    def __init__(self):
        self.before = lambda environ: None

    def __call__(self, app):
        def filtered(environ, start_response):
            if environ["REQUEST_METHOD"] not in ("GET", "HEAD") and (status := self.before(environ)):
                start_response(status, [("Content-Length", "0")])
                return []
            return app(environ, start_response)

        return filtered

    def kill_at(self, number):
        """The process ends before this write, and so makes no later one either."""
        numbers = count()

        def before(environ):
            if next(numbers) >= number:
                raise Killed

        self.before = before

    def end(self):
        self.before = lambda environ: None


def with_few_versions(s3, *, is_native):
    bucket = VersionedBucket(s3)
    bucket.put("a", b"from before")
    bucket.set_versioning(is_native=is_native)
    bucket.put("a", b"a1")
    bucket.put("b", b"b1")
    bucket.delete("b")
    return bucket


class BucketWithHiddenKey(VersionedBucket):
    def versions(self, query=""):
        """Only Swift's format lists a version of the key `hidden` as the latest (doc/s3-versions.md)."""
        return [
            (key, id_, "" if key == "hidden" else latest, *rest) for key, id_, latest, *rest in super().versions(query)
        ]


def with_every_kind_of_version(s3, *, is_native):
    bucket = BucketWithHiddenKey(s3)
    for key in ("plain", "replaced", "deleted", "promoted", "suspended", "d/null-marker"):
        bucket.put(key, key.encode(), {"x-amz-meta-age": "old"})
    assert bucket("PUT", "replaced", "tagging", body=TAGS).status == 200
    bucket.set_versioning(is_native=is_native)
    for key in ("replaced", "suspended", "d/null-marker", "d/é&", "d/é&", "hidden"):
        key = key.encode().decode("latin-1")
        bucket.put(key, b"version of " + key.encode("latin-1"), {"x-amz-meta-age": "new"})
    bucket.delete("deleted")
    bucket.delete("promoted", bucket.put("promoted", b"removed again"))
    assert bucket.swift("DELETE", "hidden", "version-id=null").status == 204
    first = bucket.put("restored", b"x" * 70_000)
    assert bucket("PUT", "restored", f"tagging&versionId={first}", body=TAGS).status == 200
    bucket.put("restored", b"second")
    assert bucket.swift("PUT", "restored", f"version-id={first}&restore").status == 201
    upload = Upload(s3, bucket.name, "parts")
    assert upload.put(1, b"part").status == 200
    assert upload.complete().status == 200
    bucket.set_versioning("Suspended")
    bucket.put("suspended", b"null again")
    bucket.delete("d/null-marker")
    return bucket.set_versioning()


def stored_names(bucket):
    """Returns the names of the rows in the bucket, and the status of its hidden container."""
    internal = {"x-backend-allow-reserved-names": "true"}
    rows = json.loads(bucket.swift("GET", query="format=json&of_versions=true", headers=internal).body)
    hidden = bucket.s3.swift.request("HEAD", f"/v1/AUTH_a/\0versions\0{bucket.name}", internal)
    return [row["name"] for row in rows], hidden.status


def test_clients_see_the_same_after_every_window_in_both_directions(nodes):
    bucket = with_every_kind_of_version(S3Site(nodes.proxy(), inside=encrypting), is_native=False)
    before, listed_times, window_count = bucket.observed(), bucket("GET").texts("LastModified"), 0
    for wanted in ("native", "swift", "native"):
        while json.loads(bucket.convert_window(wanted).body)["converting_to"]:
            window_count += 1
            assert bucket.versions() == before[0]
            assert bucket.objects() == before[1]
            if window_count % 4 == 2:
                assert bucket.observed() == before
        assert bucket.observed() == before
        assert bucket("GET").texts("LastModified") == listed_times, wanted
        names, hidden_status = stored_names(bucket)
        assert (any("\0" in name for name in names), hidden_status == 404) == (wanted == "native",) * 2
    assert window_count > 9


@pytest.mark.parametrize("reverse", ["false", pytest.param("true", marks=pytest.mark.long)])
def test_pages_of_versions_cross_the_last_converted_key(s3, reverse):
    bucket = with_every_kind_of_version(s3, is_native=False)

    def pages(query):
        rows, marker = [], ""
        while page := json.loads(bucket.swift("GET", query=f"versions&format=json&limit=3&{query}{marker}").body):
            rows += [(row.get("subdir") or row["name"], row.get("hash")) for row in page]
            marker = "&" + urlencode({"marker": rows[-1][0], "version_marker": page[-1].get("version_id", "")})
        return rows

    queries = [f"reverse={reverse}", f"reverse={reverse}&delimiter=/"]
    bucket.convert("native")
    before = [pages(each) for each in queries]
    assert len(before[0]) == len(bucket.versions())
    bucket.convert("swift")
    while json.loads(bucket.convert_window("native").body)["converting_to"]:
        assert [pages(each) for each in queries] == before


@DIRECTIONS
@pytest.mark.long_except("versions-native", "at=now-swift")
@pytest.mark.parametrize("listing", ["versions", "versions&reverse=true", "at=now"])
def test_a_page_is_full_although_its_marker_is_a_half_converted_folder(s3, wanted, listing):
    bucket = VersionedBucket(s3).set_versioning(is_native=wanted == "swift")
    for key in ("a", "d/1", "d/2", "d/3", "e", "f", "g/1"):
        bucket.put(key, b"x")
    assert json.loads(bucket.convert_window(wanted).body)["converted_until"] == "d/2"
    names = sorted(["a", "d/", "e", "f", "g/"], reverse="reverse" in listing)
    for limit in (1, 2, 3):
        for start, marker in enumerate(["", *names]):
            query = f"{listing}&format=json&delimiter=/&limit={limit}&marker={marker}"
            page = json.loads(bucket.swift("GET", query=query).body)
            assert [row.get("subdir") or row["name"] for row in page] == names[start : start + limit], query


@DIRECTIONS
@pytest.mark.parametrize("stride", [9, pytest.param(1, marks=pytest.mark.long)])
def test_a_conversion_can_be_killed_before_each_of_its_writes(nodes, wanted, stride):
    faults = Faults()
    s3 = S3Site(nodes.proxy(), inside=faults)
    for number in count(stride // 2, stride):
        bucket = with_few_versions(s3, is_native=wanted == "swift")
        before = bucket.observed()
        faults.kill_at(number)
        try:
            bucket.convert(wanted)
        except Killed, AssertionError:
            faults.end()
        else:
            faults.end()
            break
        assert [bucket.read("a"), bucket.read("b"), bucket.objects()] == [b"a1", 404, before[1]]
        if number % 2:  # A client's write ends a window that nobody works on.
            bucket.delete("a", bucket.put("a", b"a2"))
            assert bucket.observed() == before
        assert bucket.convert(wanted)["format"] == wanted
        assert bucket.observed() == before
    assert number > 15


@DIRECTIONS
def test_full_drives_stop_a_conversion_and_leave_the_keys_writable(nodes, wanted):
    faults = Faults()
    bucket = with_few_versions(S3Site(nodes.proxy(), inside=faults), is_native=wanted == "swift")
    before, copies = bucket.observed(), count()
    is_copy = lambda environ: CONVERTS in environ and environ["REQUEST_METHOD"] == "PUT"  # noqa: E731
    faults.before = lambda environ: is_copy(environ) and next(copies) >= 1 and "507 Insufficient Storage"
    refused = bucket.convert_window(wanted)
    assert (refused.status, b"could not be stored (status 507)" in refused.body) == (503, True)
    faults.end()
    assert bucket.observed() == before
    bucket.delete("b", before[0][-1][1])
    after = bucket.observed()
    bucket.convert(wanted)
    assert bucket.observed() == after


@DIRECTIONS
def test_a_drive_can_be_lost_during_a_conversion(tmp_path, wanted):
    with StorageNodes(tmp_path, stored_format=5) as nodes:
        faults = Faults()
        bucket = with_few_versions(S3Site(nodes.proxy(), inside=faults), is_native=wanted == "swift")
        before, writes = bucket.observed(), count()
        faults.before = lambda environ: CONVERTS in environ and next(writes) == 2 and nodes.unplug(1) and None
        bucket.convert(wanted)
        assert bucket.observed() == before


@DIRECTIONS
def test_no_acknowledged_write_is_lost_during_a_conversion(s3, wanted):
    bucket = VersionedBucket(s3).set_versioning(is_native=wanted == "swift")
    kept = {key: [bucket.put(key, b"0")] for key in "abcd"}
    gone, is_done = set(), False

    def write(key):
        for number in count(1):
            reply = bucket("PUT", key, body=str(number).encode())
            if reply.status == 200:
                kept[key].append(reply.headers["x-amz-version-id"])
                assert bucket.read(key) == str(number).encode()
            if number % 3 == 0 and bucket("DELETE", key, f"versionId={(old := kept[key].pop(0))}").status == 204:
                gone.add((key, old))
            if is_done:
                return

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(requests, "STALLED_S", 60.0)
        writers = [eventlet.spawn(write, key) for key in kept]
        try:
            bucket.convert(wanted)
        finally:
            is_done = True
            for each in writers:
                each.wait()
    listed = {each[:2] for each in bucket.versions()}
    assert listed >= {(key, version) for key, versions in kept.items() for version in versions}
    assert not listed & gone


def test_locks_stay_in_force(s3):
    bucket = VersionedBucket(s3)
    bucket.put("null", b"from before")
    bucket.set_versioning(is_native=False)
    assert bucket("PUT", None, "object-lock", body=lock_configuration()).status == 200
    assert bucket("PUT", "null", "legal-hold", body=hold()).status == 200
    version = bucket.put("k", b"locked", retained())
    before = bucket.observed()
    for wanted in ("native", "swift"):
        bucket.convert(wanted)
        assert [bucket("DELETE", key, f"versionId={id}").status for key, id in (("k", version), ("null", "null"))] == [
            403,
            403,
        ]
        assert bucket.observed() == before


def test_an_upload_that_outlasts_the_conversion_of_its_key_is_refused(nodes):
    faults = Faults()
    bucket = with_few_versions(S3Site(nodes.proxy(), inside=faults), is_native=False)
    before = bucket.observed()

    def convert_first(environ):
        faults.end()
        bucket.convert("native")

    faults.before = convert_first
    assert bucket("DELETE", "a").status == 503
    assert bucket.observed() == before


def test_a_conversion_is_refused_with_its_reason(s3):
    bucket = with_few_versions(s3, is_native=False)
    assert bucket.convert_window("other").status == 400
    assert json.loads(bucket.convert_window("state").body)["format"] == "swift"
    assert json.loads(bucket.convert_window("native").body)["converting_to"] == "native"
    for answer in (bucket.convert_window("swift"), bucket.swift("DELETE")):
        assert (answer.status, b"being converted" in answer.body) == (409, True)
    assert VersionedBucket(s3).convert("native")["format"] is None


@DIRECTIONS
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_write_that_arrives_after_its_key_was_copied_does_not_stop_the_conversion(s3, monkeypatch, wanted, method):
    bucket = with_few_versions(s3, is_native=wanted == "swift")
    end_window, kept = steps.BucketConverter._end_window, {each[:2] for each in bucket.versions()}

    def after_late_write(converter, record):
        """The write has passed every check long before."""
        with monkeypatch.context() as patch:
            patch.setattr(object_write, "conversion_refusal", lambda *_: None)
            patch.setattr(FormatConversion, "holds", lambda *_: False)
            assert bucket(method, "a").status < 300
        monkeypatch.setattr(steps.BucketConverter, "_end_window", end_window)
        end_window(converter, record)

    monkeypatch.setattr(steps.BucketConverter, "_end_window", after_late_write)
    assert bucket.convert(wanted)["format"] == wanted
    assert bucket.read("a") in (b"a1", b"" if method == "PUT" else 404)
    assert {each[:2] for each in bucket.versions()} >= kept
    assert all(bucket.read(*each[:2]) in (b"a1", b"b1", b"from before", b"", 405) for each in bucket.versions())
