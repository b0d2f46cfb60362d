"""The order of writes in a versioned bucket, with wrong clocks and with requests that overtake each other."""

import json
import time
from contextlib import contextmanager
from hashlib import md5

import pytest

from objstore.proxy.server.consistency.promises import PromiseRound
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.usefixtures("low_threshold")

LARGE = "x" * 70_000


@pytest.fixture(scope="module", params=["strong", pytest.param("available", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), consistency=request.param) as running:
        yield running


@pytest.fixture
def fast_clock(monkeypatch):
    @contextmanager
    def ten_minutes_fast():
        real_ns = time.time_ns
        with monkeypatch.context() as patch:
            patch.setattr(time, "time_ns", lambda: real_ns() + 600 * 10**9)
            yield

    return ten_minutes_fast


@pytest.fixture
def key(s3, bucket):
    return Key(s3, bucket).switch("Enabled")


class Key:
    """One key, as an S3 client uses it."""

    def __init__(self, s3, bucket):
        self.s3, self.bucket = s3, bucket
        self.path = f"/v1/AUTH_a/{bucket}/k"

    def __call__(self, method, body="", headers=(), **query):
        return self.s3(method, self.bucket, "k", query=query, headers=headers, body=body.encode())

    def switch(self, state):
        body = f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>".encode()
        assert self.s3("PUT", self.bucket, query={"versioning": ""}, body=body).status == 200
        return self

    def write(self, step, headers=()):
        """Stores a body, or deletes the key if the step is "-". Returns the version id."""
        reply = self("DELETE", headers=headers) if step == "-" else self("PUT", step, headers)
        assert reply.status in (200, 204), reply.code
        return reply.headers.get("x-amz-version-id", "null")

    def remove(self, version):
        assert self("DELETE", versionId=version).status == 204

    def upload_in_parts(self, body):
        upload = self("POST", uploads="").text("UploadId")
        etag = self("PUT", body, uploadId=upload, partNumber="1").headers["etag"]
        part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
        return lambda: self("POST", f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>", uploadId=upload)

    def entries(self, **query):
        reply = self.s3("GET", self.bucket, query={"versions": "", **query})
        return [each for each in reply.xml if each.tag in ("Version", "DeleteMarker")]

    def history(self):
        """Returns the bodies of the versions, newest first, after checking that all reads agree on the current one."""
        entries = self.entries()
        assert [each.findtext("IsLatest") == "true" for each in entries] == [n == 0 for n in range(len(entries))]
        bodies = [
            "-" if each.tag == "DeleteMarker" else self("GET", versionId=each.findtext("VersionId")).body.decode()
            for each in entries
        ]
        exists = bodies[:1] not in ([], ["-"])
        assert self.s3("GET", self.bucket).texts("Key") == ["k"] * exists
        current = self("GET")
        assert (current.body.decode() if exists else current.code) == (bodies[0] if exists else "NoSuchKey")
        return bodies

    def before(self, method, mark, action):
        """Runs `action` once, before the proxy gets the next request with this method and `mark` in its path."""
        faults = self.s3.swift.faults

        def fault(environ):
            if environ["REQUEST_METHOD"] == method and mark in environ["PATH_INFO"]:
                faults.remove(fault)
                action()

        faults.append(fault)


def matching(body):
    return {"if-match": md5(body.encode()).hexdigest()}


# Wrong clocks


@pytest.mark.long
@pytest.mark.parametrize(
    ("fast", "correct", "history"),
    [
        ("a", "b - c", "c - b a"),
        ("a -", "b", "b - a"),
        ("a", LARGE, f"{LARGE} a"),
        ("Suspended a", "- b", "b"),
        ("Suspended a Enabled", "b", "b a"),
        ("Suspended a Enabled", "-", "- a"),
        ("a Suspended", "b Enabled c", "c b a"),
        ("a Suspended -", "b", "b a"),
    ],
    ids=["version", "marker", "large", "null", "put-over-null", "marker-over-null", "null-between", "null-marker"],
)
def test_writes_are_current_after_the_clock_was_fast(key, fast_clock, fast, correct, history):
    def play(steps):
        for step in steps.split():
            key.switch(step) if step in ("Enabled", "Suspended") else key.write(step)

    with fast_clock():
        play(fast)
    play(correct)
    assert key.history() == history.split()


@pytest.mark.long
def test_correct_conditions_succeed_after_the_clock_was_fast(key, fast_clock):
    with fast_clock():
        key.write("a")
    key.write("b", matching("a"))
    key.write("-", matching("b"))
    key.write("c", {"if-none-match": "*"})
    assert key.history() == ["c", "-", "b", "a"]


@pytest.mark.long
def test_copies_and_multipart_uploads_are_current_after_the_clock_was_fast(key, fast_clock):
    with fast_clock():
        first = key.write("a")
        key.write("b")
    assert key("PUT", headers={"x-amz-copy-source": f"{key.bucket}/k?versionId={first}"}).status == 200
    assert key.upload_in_parts("c")().status == 200
    assert key.history() == ["c", "a", "b", "a"]


@pytest.mark.long
def test_writes_follow_a_promotion_and_new_tags_from_a_fast_clock(key, fast_clock):
    key.write("a")
    with fast_clock():
        newest = key.write("b")
    key.remove(newest)
    assert key.history() == ["a"]
    with fast_clock():
        assert key("PUT", "<Tagging><TagSet/></Tagging>", tagging="").status == 200
    key.write("c", matching("a"))
    assert key.history() == ["c", "a"]


@pytest.mark.long
def test_swift_writes_are_current_after_the_clock_was_fast(site, key, fast_clock):
    with fast_clock():
        first = key.write("a")
        key.write("b")
    assert site.put(key.path, query=f"version-id={first}").status == 201
    assert site.get(key.path).body == b"a"
    assert site.delete(key.path).status == 204
    assert site.put(key.path, {"x-delete-after": "300"}, body=b"c").status == 201
    assert key.history() == ["c", "-", "a", "b", "a"]


@pytest.mark.long
def test_a_legacy_delete_marker_follows_an_object_from_a_fast_clock(site, fast_clock):
    archive = site.new_container()
    path = site.new_container({"x-history-location": archive.rpartition("/")[2]}) + "/k"
    with fast_clock():
        site.put(path, body=b"a")
    assert [site.delete(path).status, site.put(path, body=b"bb").status, site.delete(path).status] == [204, 201, 204]
    assert [row["bytes"] for row in json.loads(site.get(archive).body)] == [1, 0, 2, 0]


# Writes that are overtaken


@pytest.mark.long
@pytest.mark.parametrize(("other", "status", "history"), [("-", 404, "- a"), ("b", 412, "b a")])
def test_a_conditional_delete_that_is_overtaken_after_its_promises_leaves_a_marker_only_if_it_succeeds(
    monkeypatch, key, other, status, history
):
    key.write("a")
    accept, others, rounds = PromiseRound.accept, [other], []

    def then_overtake(*arguments, **options):
        rounds.append(outcome := accept(*arguments, **options))
        if others:
            key.write(others.pop())
        return outcome

    monkeypatch.setattr(PromiseRound, "accept", then_overtake)
    assert key("DELETE", headers=matching("a")).status == status
    assert key.history() == history.split()
    rounds.clear()
    key.write("c", {"if-none-match": "*"} if other == "-" else matching("b"))
    assert len(rounds) == 1  # No promise was left in the way.


# Refused writes


@pytest.mark.long
def test_a_refused_legacy_delete_leaves_no_marker(s3, site):
    archive = site.new_container()
    key = Key(s3, site.new_container({"x-history-location": archive.rpartition("/")[2]}).rpartition("/")[2])
    site.put(key.path, body=b"a")
    key.before("DELETE", key.path, lambda: site.put(key.path, body=b"b"))
    assert site.delete(key.path, matching("a")).status == 412
    assert [row["bytes"] for row in json.loads(site.get(archive).body)] == [1]
