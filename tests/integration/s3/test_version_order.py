"""The order of writes in a versioned bucket, with wrong clocks and with requests that overtake each other."""

import json
import time
from base64 import b64encode
from contextlib import contextmanager
from hashlib import md5

import pytest

from objstore.proxy.consistency.promises import PromiseRound
from tests.support.encryption import encrypting
from tests.support.object_filters import fails
from tests.support.object_lock import HELD, WITH_LOCK
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

pytestmark = [pytest.mark.usefixtures("low_threshold"), pytest.mark.both_formats]

HIDDEN = "\0versions\0"
LARGE = "x" * 70_000


@pytest.fixture(scope="module", params=["strong", pytest.param("available", marks=pytest.mark.long)])
def nodes(request, tmp_path_factory, stored_format):
    with StorageNodes(
        tmp_path_factory.mktemp("nodes"), consistency=request.param, stored_format=stored_format
    ) as running:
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

    def during_upload(self, action):
        self.before("PUT", HIDDEN, action)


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


@pytest.mark.swift_format
@pytest.mark.long
@pytest.mark.parametrize("body", ["slow", LARGE], ids=["small", "large"])
def test_an_upload_follows_a_conditional_write_that_did_not_see_it(key, body):
    key.write("a")
    key.during_upload(lambda: key.write("b", matching("a")))
    version = key.write(body, {"x-amz-meta-colour": "red"})
    assert key.history() == [body, "b", "a"]
    assert key("HEAD").headers.items() >= {"x-amz-version-id": version, "x-amz-meta-colour": "red"}.items()


@pytest.mark.swift_format
@pytest.mark.long
def test_an_upload_may_precede_a_concurrent_unconditional_one(key):
    key.during_upload(lambda: key.write("quick"))
    key.write("slow")
    assert key.history() == ["quick", "slow"]


@pytest.mark.swift_format
@pytest.mark.long
@pytest.mark.parametrize("headers", [{}, matching("a")], ids=["unconditional", "if-match"])
def test_an_upload_is_current_although_a_marker_came_and_went(key, headers):
    key.write("a")
    key.during_upload(lambda: key.remove(key.write("-")))
    key.write("b", headers)
    assert key.history() == ["b", "a"]


@pytest.mark.swift_format
@pytest.mark.long
def test_an_overtaken_multipart_upload_keeps_its_parts_and_its_etag(s3, key):
    complete = key.upload_in_parts("parts")
    key.during_upload(lambda: key.write("-"))
    etag = complete().text("ETag")
    assert key.history() == ["parts", "-"]
    assert (key.entries()[0].findtext("ETag"), key.entries()[0].findtext("Size"), s3.deleted_later) == (etag, "5", [])


@pytest.mark.swift_format
@pytest.mark.long
@pytest.mark.parametrize("nodes", ["strong"], indirect=True)
def test_an_overtaken_upload_keeps_its_lock(s3):
    assert s3("PUT", "locked", headers=WITH_LOCK).status == 200
    key = Key(s3, "locked")
    key.during_upload(lambda: key.write("-"))
    version = key.write("held", HELD)
    assert key.history() == ["held", "-"]
    assert key("DELETE", versionId=version).status == 403


@pytest.mark.swift_format
def test_an_overtaken_upload_keeps_the_key_of_its_client(nodes):
    s3, secret = S3Site(nodes.proxy(), inside=encrypting), bytes(range(32))
    key, prefix = Key(s3, s3.bucket()).switch("Enabled"), "x-amz-server-side-encryption-customer-"
    headers = {f"{prefix}algorithm": "AES256", f"{prefix}key": b64encode(secret).decode()}
    headers[f"{prefix}key-md5"] = b64encode(md5(secret).digest()).decode()
    key.during_upload(lambda: key.write("-"))
    etag = key("PUT", "secret", headers).headers["etag"]
    read = key("GET", headers=headers)
    assert (read.body, read.headers["etag"], key.entries()[0].findtext("ETag")) == (b"secret", etag, etag)
    assert key("GET").status == 400


@pytest.mark.swift_format
def test_an_overtaken_delete_is_current(key):
    key.write("a")
    key.before("DELETE", key.path, lambda: key.write("b", matching("a")))
    key.write("-")
    assert key.history() == ["-", "b", "a"]


@pytest.mark.long
@pytest.mark.parametrize(("other", "status", "history"), [("-", 204, "- - a"), ("b", 412, "b a")])
def test_a_conditional_delete_that_is_overtaken_after_its_promises_leaves_a_marker_only_if_it_succeeds(
    nodes, monkeypatch, key, other, status, history
):
    if nodes.has_native_format and other == "-":  # The DELETE is decided again, after the other one.
        status, history = 404, "- a"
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


@pytest.mark.swift_format
@pytest.mark.sampled
@pytest.mark.parametrize(("other", "code"), [("-", "NoSuchKey"), ("b", "PreconditionFailed")])
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_refused_write_leaves_no_version(key, method, other, code):
    key.write("a")
    ids = []
    key.during_upload(lambda: ids.append(key.write(other)))
    reply = key(method, "refused" if method == "PUT" else "", matching("a"))
    assert (reply.code, reply.headers.get("x-amz-version-id")) == (code, None)
    assert key.history() == [other, "a"]
    key.remove(ids[0])
    assert key.history() == ["a"]


@pytest.mark.swift_format
def test_a_write_whose_version_cannot_be_removed_is_not_reported_as_refused(site, key):
    key.write("a")
    key.during_upload(lambda: (key.write("b"), site.faults.append(fails("DELETE", HIDDEN))))
    assert key("PUT", "refused", matching("a")).status == 503


@pytest.mark.swift_format
@pytest.mark.long
def test_a_version_that_may_still_be_refused_is_not_promoted(key):
    key.write("a")
    newest, seen = key.write("b"), []
    key.before("PUT", key.path, lambda: (key.remove(newest), seen.append(key("GET").body)))
    assert key("PUT", "refused", matching("b")).status == 412
    assert (seen, key.history()) == ([b"a"], ["a"])


@pytest.mark.swift_format
@pytest.mark.long
def test_a_refused_legacy_delete_leaves_no_marker(s3, site):
    archive = site.new_container()
    key = Key(s3, site.new_container({"x-history-location": archive.rpartition("/")[2]}).rpartition("/")[2])
    site.put(key.path, body=b"a")
    key.before("DELETE", key.path, lambda: site.put(key.path, body=b"b"))
    assert site.delete(key.path, matching("a")).status == 412
    assert [row["bytes"] for row in json.loads(site.get(archive).body)] == [1]


# Concurrent deletions


@pytest.mark.swift_format
@pytest.mark.long
@pytest.mark.parametrize("steps", ["a - -", "a - b", "a b -"])
@pytest.mark.parametrize("first", [1, 2])
def test_two_concurrent_deletions_of_versions_leave_the_oldest_current(key, steps, first):
    ids = [key.write(step) for step in steps.split()]
    key.before("DELETE", HIDDEN, lambda: key.remove(ids[3 - first]))
    key.remove(ids[first])
    assert key.history() == ["a"]


@pytest.mark.swift_format
@pytest.mark.long
@pytest.mark.parametrize("step", ["b", "-"])
def test_a_version_that_is_deleted_before_it_is_current_leaves_the_previous_one(key, step):
    key.write("a")
    key.before("DELETE" if step == "-" else "PUT", key.path, lambda: key.remove(key.entries()[0].findtext("VersionId")))
    key.write(step)
    assert key.history() == ["a"]


@pytest.mark.swift_format
def test_a_read_survives_the_deletion_of_the_version_that_it_has_found(key):
    key.write("a")
    newest = key.write("b")
    key.before("GET", HIDDEN, lambda: key.remove(newest))
    assert key("GET").body == b"a"


@pytest.mark.swift_format
@pytest.mark.long
def test_concurrent_deletes_leave_one_null_marker(key):
    key.write("a")
    key.switch("Suspended")
    key.before("DELETE", key.path, lambda: key.write("-"))
    key.write("-")
    assert key.history() == ["-", "a"]


@pytest.mark.swift_format
def test_a_null_version_that_is_deleted_while_it_is_replaced_stays_deleted(s3, bucket):
    key = Key(s3, bucket)
    key.write("null")
    key.switch("Enabled")
    key.before("DELETE", key.path, lambda: key.write("b"))
    key.remove("null")
    assert key.history() == ["b"]


# The latest version


@pytest.mark.swift_format
@pytest.mark.long
def test_a_key_has_one_latest_version_while_its_first_upload_commits(key):
    flags = []
    key.before("PUT", key.path, lambda: flags.extend(each.findtext("IsLatest") for each in key.entries()))
    key.write("a")
    assert flags == ["true"]


@pytest.mark.swift_format
@pytest.mark.long
@pytest.mark.parametrize(("current", "page_size"), [("a", "1000"), ("a", "1"), ("-", "1000")])
def test_the_version_of_a_failed_upload_is_not_the_latest(site, key, current, page_size):
    latest = key.write(current)
    site.faults.append(fails("PUT", key.path))
    assert key("PUT", "failed").status == 503
    site.faults.clear()
    listed, query = [], {"max-keys": page_size}
    while page := key.entries(**query):
        listed += [(each.findtext("VersionId") == latest, each.findtext("IsLatest")) for each in page]
        query |= {"key-marker": "k", "version-id-marker": page[-1].findtext("VersionId")}
    assert listed == [(False, "false"), (True, "true")]


@pytest.mark.swift_format
@pytest.mark.long
def test_a_delete_keeps_a_null_version_that_overtakes_it(key):
    key.write("a")

    def write_null_version():
        key.switch("Suspended").write("b")
        key.switch("Enabled")

    key.during_upload(write_null_version)
    key.write("-")
    assert key.history() == ["-", "b", "a"]
