"""The requests that end an upload or its object, when they are interrupted at any step or overtaken by one another.

Whatever happens, an object that exists has all its parts, and no part remains once the object is gone.
"""

import hashlib
from base64 import b64encode
from functools import partial
from itertools import count, product

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.uploads import part_name, release_name
from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import page
from objstore.jobs.reap.uploads import AccountUploadReaper, ReapUploads
from objstore.runtime import green
from tests.integration.jobs.reap.test_uploads import DAY_S, LateClock
from tests.support.encryption import RECORDED_SECRET, encrypting
from tests.support.object_filters import fails
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, behind, to_go
from tests.support.storage_nodes import StorageNodes

BODY = b"aaaabb"
SCHEMES = [None, pytest.param(ErasureScheme(2, 2), marks=pytest.mark.long, id="2+2")]


@pytest.fixture(scope="module")
def nodes(request, tmp_path_factory):
    scheme = getattr(request, "param", None)
    with StorageNodes(tmp_path_factory.mktemp("nodes"), scheme=scheme) as running:
        yield running


def site_of(nodes, **more):
    return S3Site(nodes.proxy(), min_segment_size="1", **more)


def new_bucket(s3, is_versioned):
    bucket = s3.bucket()
    assert not is_versioned or s3.request("PUT", f"/{bucket}", "versioning", body=versioning("Enabled")).status == 200
    return bucket


def with_parts(s3, bucket, key="k", headers=(), of_parts=()):
    upload = Upload(s3, bucket, key, headers)
    assert [upload.put(1, BODY[:4], of_parts).status, upload.put(2, BODY[4:], of_parts).status] == [200, 200]
    return upload


class Steps:
    """A proxy that calls `action` before one of the requests from its filters, or after its commit check.

    If the action returns True, the proxy is killed: that request and all later ones have no effect.
    """

    def __init__(self, nodes):
        self.s3 = site_of(nodes, inside=lambda app: partial(self._handle, app))
        self.at(0, None)

    def at(self, step, action):
        self._left, self._action, self.has_acted, self._is_dead = step, action, False, False

    def _step(self):
        self._left -= 1
        if self._left == 0:
            self.has_acted, self._is_dead = True, self._action() is True
        return page(503) if self._is_dead else None

    def _handle(self, app, environ, start_response):
        if check := environ.get(BEFORE_COMMIT):
            environ[BEFORE_COMMIT] = lambda: check() or self._step()
        return (self._step() or app)(environ, start_response)


class Scene:
    """An upload in a bucket, a proxy whose steps are counted, and another proxy."""

    def __init__(self, steps, other, bucket, key):
        self.steps, self.other, self.bucket, self.key = steps, other, bucket, key
        self.upload = with_parts(steps.s3, bucket, key)

    def complete(self, s3):
        self.upload.s3 = s3
        return self.upload.complete()

    def abort(self, s3):
        self.upload.s3 = s3
        return self.upload.abort()

    def delete(self, s3):
        for version in self.versions():
            s3("DELETE", self.bucket, self.key, query={"versionId": version})

    def versions(self):
        return self.other("GET", self.bucket, query={"versions": "", "prefix": self.key}).texts("VersionId")

    def queued_parts(self):
        names = {part_name(self.upload.id, number) for number in (1, 2)}
        return names & {*to_go(self.steps.s3, self.bucket), *to_go(self.other, self.bucket)}

    def check(self):
        """Checks that the parts of an object are kept, and returns whether there is one."""
        exists = self.other("HEAD", self.bucket, self.key).status == 200
        assert not (exists and self.queued_parts())
        assert not exists or self.other("GET", self.bucket, self.key).body == BODY
        return exists

    def check_nothing_leaks(self):
        self.abort(self.other)
        self.check()
        self.delete(self.other)
        if len(self.queued_parts()) < 2:
            client = InternalClient(self.other.swift.app, "reaper under test")
            reaper = AccountUploadReaper(None, None, frozenset(), 0, client, LateClock(2 * DAY_S))
            reaper.run(ReapUploads("", "", "AUTH_a", self.bucket))
        assert len(self.queued_parts()) == 2


def scenes(nodes, is_versioned, record_property):
    """Yields (scene, step) until the request has had no such step."""
    steps, other = Steps(nodes), site_of(nodes)
    for step in count(1):
        steps.at(0, None)
        yield Scene(steps, other, new_bucket(other, is_versioned), "k"), step
        if not steps.has_acted:
            assert step > 1
            return record_property("crash states", step)


def end_steps(scene):
    has_acted = scene.steps.has_acted
    scene.steps.at(0, None)
    scene.steps.has_acted = has_acted


@pytest.mark.long
@pytest.mark.parametrize("nodes", SCHEMES, indirect=True)
@pytest.mark.parametrize("is_versioned", [False, True], ids=["plain", "versioned"])
class TestEachStep:
    @pytest.mark.parametrize("then", ["complete", "abort", "overwrite"])
    def test_a_completion_is_killed(self, nodes, is_versioned, then, record_property):
        for scene, step in scenes(nodes, is_versioned, record_property):
            scene.steps.at(step, lambda: True)
            is_acknowledged = scene.complete(scene.steps.s3).status == 200
            end_steps(scene)
            assert scene.check() or not is_acknowledged
            if then == "overwrite":
                scene.delete(scene.other)
                is_freed = bool(scene.queued_parts())
                assert scene.complete(scene.other).code in (["NoSuchUpload"] if is_freed else ["", "NoSuchUpload"])
                scene.check()
            elif then == "complete":
                assert scene.complete(scene.other).status == 200 and scene.check()
                assert not scene.other("GET", scene.bucket, query={"uploads": ""}).texts("UploadId")
            scene.check_nothing_leaks()

    def test_an_abort_is_killed(self, nodes, is_versioned, record_property):
        for scene, step in scenes(nodes, is_versioned, record_property):
            scene.steps.at(step, lambda: True)
            is_acknowledged = scene.abort(scene.steps.s3).status == 204
            end_steps(scene)
            is_completed = scene.complete(scene.other).status == 200
            assert scene.check() == is_completed and not (is_acknowledged and is_completed)
            scene.check_nothing_leaks()

    def test_a_deletion_and_its_release_are_killed(self, nodes, is_versioned, record_property):
        for scene, step in scenes(nodes, is_versioned, record_property):
            assert scene.complete(scene.other).status == 200
            scene.steps.at(step, lambda: True)
            scene.delete(scene.steps.s3)
            to_go(scene.steps.s3, scene.bucket)
            end_steps(scene)
            scene.check()
            scene.check_nothing_leaks()

    @pytest.mark.parametrize(("first", "second"), [*product(["complete", "abort"], repeat=2)])
    def test_a_request_is_overtaken(self, nodes, is_versioned, first, second, record_property):
        for scene, step in scenes(nodes, is_versioned, record_property):
            replies = []

            def overtake(scene=scene, replies=replies):
                replies.append(getattr(scene, second)(scene.other))
                to_go(scene.other, scene.bucket)

            scene.steps.at(step, overtake)
            replies.append(getattr(scene, first)(scene.steps.s3))
            end_steps(scene)
            statuses = [reply.status for reply in replies]
            assert set(statuses) <= {200, 204, 404} and set(statuses) != {404}
            assert scene.check() == (200 in statuses)
            assert "abort" in (first, second) or set(statuses) == {200}
            scene.check_nothing_leaks()


@pytest.mark.long
@pytest.mark.parametrize("nodes", SCHEMES, indirect=True)
def test_an_abort_and_a_completion_that_run_at_once_leave_a_whole_object_or_none(nodes, record_property):
    steps, other, outcomes = Steps(nodes), site_of(nodes), set()
    bucket = other.bucket()

    def after_turns(turns, request, s3):
        for _ in range(turns):
            other("HEAD", bucket)
        return request(s3)

    for seed in range(60):
        scene = Scene(steps, other, bucket, f"k{seed:02}")
        completion = green.spawn(after_turns, max(0, seed % 12 - 8), scene.complete, steps.s3)
        abort = green.spawn(after_turns, seed % 12 * (seed % 12 < 9), scene.abort, other)
        statuses = completion.join().status, abort.join().status
        assert scene.check() or statuses[0] != 200
        outcomes.add(statuses)
    assert {200, 404} <= {completed for completed, _ in outcomes}
    record_property("seeds", 60)


def test_a_mark_that_counts_as_overwritten_does_not_let_the_completion_pass(nodes):
    """The proxy can report success for a POST that a concurrent deletion has superseded without seeing it."""

    def overwritten(environ):
        if environ["REQUEST_METHOD"] == "POST":
            assert upload.abort().status == 204
            return 202

    s3 = site_of(nodes)
    bucket = s3.bucket()
    upload = with_parts(s3, bucket)
    s3.swift.faults.append(overwritten)
    assert (upload.complete().code, s3("GET", bucket, "k").status) == ("NoSuchUpload", 404)


def test_an_upload_that_stays_open_after_its_object_is_stored_keeps_its_parts(nodes):
    s3 = site_of(nodes)
    bucket = s3.bucket()
    upload = with_parts(s3, bucket)
    s3.swift.faults.append(fails("DELETE", "\0open\0"))
    assert upload.complete().status == 503
    s3.swift.faults.clear()
    assert (s3("DELETE", bucket, "k").status, to_go(s3, bucket)) == (204, [])
    assert (upload.complete().status, s3("GET", bucket, "k").body) == (200, BODY)


def test_a_deletion_only_queues_the_release_even_for_the_longest_key(nodes):
    s3, key = site_of(nodes), "a/" * 512
    bucket = new_bucket(s3, is_versioned=True)
    upload = with_parts(s3, bucket, key)
    version = upload.complete().headers["x-amz-version-id"]
    s3.swift.seen.clear()
    assert s3("DELETE", bucket, key, query={"versionId": version}).status == 204
    assert [method for method, _, _ in s3.swift.seen] == ["DELETE"]
    assert [name for _, name in s3.queued] == [release_name(key, upload.id)]
    assert to_go(s3, bucket) == behind(s3, bucket) == [part_name(upload.id, number) for number in (1, 2)]


def test_the_releases_of_a_delete_objects_request_are_queued_together(nodes):
    s3, keys = site_of(nodes), [f"k{number}" for number in range(6)]
    bucket = s3.bucket()
    assert all(with_parts(s3, bucket, key).complete().status == 200 for key in keys)
    before = len(nodes.asked("container", "UPDATE"))
    assert s3.delete_many(bucket, [(key, "") for key in keys]).texts("Key") == keys
    assert 0 < len(nodes.asked("container", "UPDATE")) - before <= 3 * nodes.replicas
    days = {environ["PATH_INFO"].rpartition("/")[2] for environ in nodes.asked("container", "UPDATE")[before:]}
    listed = b"".join(nodes.proxy().get(f"/v1/.expiring_objects/{day}", query="format=json").body for day in days)
    assert listed.count(f"{bucket}/\\u0000release".encode()) == len(keys)


SECRET = bytes(range(32))
CUSTOMER_KEY = {
    "x-amz-server-side-encryption-customer-algorithm": "AES256",
    "x-amz-server-side-encryption-customer-key": b64encode(SECRET).decode(),
    "x-amz-server-side-encryption-customer-key-md5": b64encode(hashlib.md5(SECRET).digest()).decode(),
}
METADATA = {
    "x-amz-meta-colour": "scarlet" * 200, "content-type": "text/x-own", "cache-control": "no-cache",
    "content-encoding": "br", "content-language": "fi", "content-disposition": "inline", "x-amz-tagging": "a=b",
    "expires": "Thu, 01 Jan 2099 00:00:00 GMT", "x-amz-website-redirect-location": "/other", "x-amz-acl": "public-read",
}  # fmt: skip
ENCRYPTIONS = {"none": {}, "SSE-S3": {"x-amz-server-side-encryption": "AES256"}, "SSE-C": CUSTOMER_KEY}


@pytest.mark.sampled
@pytest.mark.parametrize("encryption", ENCRYPTIONS)
def test_a_failed_completion_leaves_the_upload_as_it_was(nodes, encryption):
    inside = partial(encrypting, secrets={None: RECORDED_SECRET}, only_requested=True)
    s3, other = site_of(nodes, inside=inside), site_of(nodes, inside=inside)
    bucket, key = s3.bucket(), CUSTOMER_KEY if encryption == "SSE-C" else {}
    plain, failed = (with_parts(s3, bucket, name, METADATA | ENCRYPTIONS[encryption], key) for name in "ab")
    assert plain.complete().status == 200
    listed = s3("GET", bucket, query={"uploads": ""}).body
    s3.swift.faults.append(fails("DELETE", "\0open\0"))
    assert failed.complete().status == 503
    assert s3("GET", bucket, query={"uploads": ""}).body == listed
    record = next(name for name in behind(s3, bucket) if name.startswith("\0open"))
    stored = nodes.proxy().head(f"{ACCOUNT}/\0uploads\0{bucket}/{record}", {"x-backend-allow-reserved-names": "true"})
    assert ("scarlet" in str(stored.headers)) == (encryption == "none")
    failed.s3 = other
    assert failed.complete().status == 200

    def described(name):
        found = other("GET", bucket, name, headers=key)
        attributes = [other("GET", bucket, name, query={each: ""}).body for each in ("tagging", "acl")]
        return found.body, {**found.headers, "last-modified": ""}, attributes

    assert described("a") == described("b") and described("b")[1]["x-amz-meta-colour"] == "scarlet" * 200


@pytest.mark.long
@pytest.mark.parametrize("encryption", ["SSE-S3", "SSE-C"])
def test_an_encrypted_part_stays_readable_after_its_mark_was_withdrawn(nodes, encryption):
    inside = partial(encrypting, secrets={None: RECORDED_SECRET}, only_requested=True)
    s3, key = site_of(nodes, inside=inside), CUSTOMER_KEY if encryption == "SSE-C" else {}
    bucket = s3.bucket()
    upload = with_parts(s3, bucket, headers=METADATA | ENCRYPTIONS[encryption], of_parts=key)
    s3.swift.faults.append(fails("POST", "\0open\0"))
    assert upload.put(1, b"refused", key).status == 503
    s3.swift.faults.clear()
    assert (upload.put(2, b"new", key).status, upload.complete().status) == (200, 200)
    found = s3("GET", bucket, "k", headers=key)
    assert (found.body, found.headers["x-amz-meta-colour"]) == (BODY[:4] + b"new", "scarlet" * 200)
    assert s3("GET", bucket, "k", query={"tagging": ""}).texts("Value") == ["b"]


def test_a_repeated_completion_names_its_own_version(nodes):
    s3, other = site_of(nodes), site_of(nodes)
    bucket = new_bucket(s3, is_versioned=True)
    upload = with_parts(s3, bucket, headers={"x-amz-checksum-algorithm": "SHA256"})
    upload.s3 = other
    first = upload.complete(headers={"if-none-match": "*"})
    version = first.headers["x-amz-version-id"]
    assert s3("PUT", bucket, "k", body=b"later").status == 200
    assert s3.swift.put(f"{ACCOUNT}/{bucket}/k", query=f"version-id={version}&restore").status == 201
    upload.s3 = s3  # This proxy remembers the record.
    again = upload.complete(headers={"if-none-match": "*"})
    assert (again.status, again.headers, again.body) == (200, first.headers, first.body)
