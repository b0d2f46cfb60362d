"""Completions that race one another with different lists, or race the replacement of a part.

Whatever the order of their steps, every stored object is readable and reports its own parts.
"""

import os
from dataclasses import replace
from functools import partial
from itertools import count

import pytest

from objstore.core.uploads import PARTS_PREFIX, hidden_container, swift_upload_container
from objstore.http.wsgi.environ import BEFORE_COMMIT, CONDITION
from objstore.http.wsgi.hooks import OverwriteCondition
from objstore.http.wsgi.response import page
from objstore.migrate.upgrade.uploads import convert_uploads
from objstore.proxy.adapter.store import Applied
from objstore.proxy.object_layer import upload_marks
from objstore.proxy.server.policy_types.replicated_writer import ReplicatedWriter
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from tests.integration.proxy.s3.operations.multipart.test_endings import Steps, site_of
from tests.integration.proxy.s3.operations.multipart.test_multipart import crc32, etag_of, md5
from tests.support.object_filters import fails
from tests.support.object_lock import WITH_LOCK, versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, behind, wanted

BODIES = {1: b"a", 2: b"bb", 3: b"ccc", 4: b"dddd"}
NEW = b"other"
ONE, OTHER = (1, 2, 4), (1, 3, 4)
SWIFTS = "Mzg4ZjM5YzYtZTM1Zi00M2E1LWE5N2MtNTI1YmQ2ZjM2N2Iz"
_names = count()


@pytest.fixture
def nested(monkeypatch):
    monkeypatch.setattr("objstore.proxy.s3.operations.multipart.completion.PARTS_PER_MANIFEST", 2)


class Race:
    """An upload with four parts, and two proxies. Each request takes the proxy to which it is sent."""

    def __init__(self, first, second, kind="plain", is_swifts=False):
        self.first, self.second, self.bucket = first, second, f"race-{next(_names)}"
        self.path = f"/{self.bucket}/k"
        assert second("PUT", self.bucket, headers=WITH_LOCK if kind == "locked" else {}).status == 200
        if kind == "versioned":
            assert second.request("PUT", f"/{self.bucket}", "versioning", body=versioning("Enabled")).status == 200
        if is_swifts:
            self.id, segments = SWIFTS, f"{ACCOUNT}/{swift_upload_container(self.bucket)}"
            second.swift.put(segments)
            second.swift.put(f"{segments}/k/{SWIFTS}", {"content-type": "a/b"})
            assert convert_uploads(second.swift.app, "AUTH_a", self.bucket, lambda *_: None) == []
        else:
            self.id = Upload(second, self.bucket, headers={"x-amz-checksum-algorithm": "CRC32"}).id
        assert [self.put(first, *part).status for part in BODIES.items()] == [200] * 4
        self.contents = {}

    def put(self, s3, number=2, body=NEW):
        return s3.request("PUT", self.path, f"partNumber={number}&uploadId={self.id}", body=body)

    def copy(self, s3):
        assert self.second("PUT", self.bucket, "source", body=NEW).status == 200
        source = {"x-amz-copy-source": f"/{self.bucket}/source"}
        return s3.request("PUT", self.path, f"partNumber=2&uploadId={self.id}", source)

    def complete(self, s3, numbers=ONE, bodies=BODIES):
        parts = {number: bodies[number] for number in numbers}
        etag = f'"{etag_of(*parts.values())}"'
        self.contents[etag] = parts
        body = wanted({number: md5(each) for number, each in parts.items()})
        reply = s3.request("POST", self.path, f"uploadId={self.id}", body=body)
        assert reply.status != 200 or reply.text("ETag") == etag
        return reply

    def complete_other(self, s3):
        return self.complete(s3, OTHER)

    def versions(self):
        return self.second("GET", self.bucket, query={"versions": "", "prefix": "k"}).texts("VersionId")

    def queued(self):
        for s3 in (self.first, self.second):
            yield from (name for container, name in s3.deleted_later if container == hidden_container(self.bucket))

    def numbers(self):
        """Returns the numbers of the parts that are stored."""
        names = [name for name in behind(self.second, self.bucket) if name.startswith(PARTS_PREFIX)]
        return tuple(int(last) for name in names if (last := name.replace("\0", "/").rpartition("/")[2]).isdigit())

    def check(self):
        """Checks every version of the key, and returns how many there are."""
        versions = self.versions()
        assert not (versions and list(self.queued()))
        for version in versions:
            read = partial(self.second, "GET", self.bucket, "k")
            got = read(query={"versionId": version})
            assert got.status == 200
            parts = self.contents[got.headers["etag"]]
            assert got.body == b"".join(parts.values())
            listed = read(
                query={"versionId": version, "attributes": ""}, headers={"x-amz-object-attributes": "ObjectParts"}
            )
            assert listed.texts("PartNumber") == list(map(str, parts))
            second = read(query={"versionId": version, "partNumber": "2"}, headers={"x-amz-checksum-mode": "ENABLED"})
            assert second.body == list(parts.values())[1]
            assert self.id == SWIFTS or second.headers["x-amz-checksum-crc32"] == crc32(second.body)
        return len(versions)


class Stalled:
    """A request that has passed its last check, and writes only when finish() is called.

    is_checked: With False, it stalls just before that check instead.
    """

    def __init__(self, s3, request, is_checked=True):
        self._is_checked = is_checked
        self._s3, self._checked, self._resumed = s3, green.Future(), green.Future()
        s3.swift.faults.append(self._stall)
        self._task = green.spawn(request, s3)
        with green.deadline(60):
            self._checked.wait()

    def _stall(self, environ):
        is_nested = environ["PATH_INFO"].replace("\0", "/").rpartition("/")[2].startswith("m0")
        if isinstance(condition := environ.get(CONDITION), OverwriteCondition):
            environ[CONDITION] = replace(condition, check=self._stalling(condition.check))
        elif (check := environ.get(BEFORE_COMMIT)) and not is_nested:
            environ[BEFORE_COMMIT] = self._stalling(check)

    def _stalling(self, check):
        self._s3.swift.faults.remove(self._stall)
        unused = [self._checked]

        def stalling():
            if not unused:
                return check()
            refused = check() if self._is_checked else None
            unused.pop().set(None)
            return self._resumed.wait() or (refused if self._is_checked else check())

        return stalling

    def finish(self, failure=None):
        self._resumed.set(failure and page(failure))
        return self._task.join()


@pytest.fixture
def new_race(nodes):
    return partial(Race, site_of(nodes), site_of(nodes))


def each_upload(test):
    """Runs a test in each kind of bucket, and for an adopted upload of Swift's too."""
    cases = [pytest.param("versioned", False, id="versioned")] + [
        pytest.param(kind, is_swifts, id=f"{kind}{'-swift' * is_swifts}", marks=pytest.mark.long)
        for kind, is_swifts in [("plain", False), ("locked", False), ("plain", True), ("versioned", True)]
    ]
    return pytest.mark.parametrize(("kind", "is_swifts"), cases)(test)


# Two completions


@each_upload
@pytest.mark.parametrize("is_overtaken", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_completion_keeps_the_parts_that_another_has_chosen(new_race, kind, is_swifts, is_overtaken):
    race = new_race(kind, is_swifts)
    stalled = [Stalled(race.first, race.complete), Stalled(race.second, race.complete_other)]
    for each, status in zip(reversed(stalled) if is_overtaken else stalled, (200, 404), strict=True):
        assert each.finish().status == status
        assert race.check() == 1


@pytest.mark.parametrize("is_overtaken", [True, pytest.param(False, marks=pytest.mark.long)])
def test_the_loser_of_two_equal_completions_gets_the_result_of_the_winner(new_race, is_overtaken):
    race = new_race("versioned")
    stalled = [Stalled(s3, race.complete) for s3 in (race.first, race.second)]
    replies = [each.finish() for each in (reversed(stalled) if is_overtaken else stalled)]
    assert [each.headers["x-amz-version-id"] for each in replies] == race.versions() * 2
    assert (replies[0].body, race.check()) == (replies[1].body, 1)


@pytest.mark.parametrize("headers", [{}, pytest.param({"if-none-match": "*"}, marks=pytest.mark.long)])
def test_a_retry_lists_and_reports_the_object_of_an_interrupted_completion(new_race, headers):
    race = new_race("versioned")
    race.first.swift.faults.append(fails("DELETE", "\0open\0"))
    assert race.complete(race.first).status == 503
    body = wanted({number: md5(BODIES[number]) for number in ONE})
    retry = race.second.request("POST", race.path, f"uploadId={race.id}", headers, body)
    assert ([retry.headers["x-amz-version-id"]], race.check()) == (race.versions(), 1)
    assert race.second("GET", race.bucket, query={"uploads": ""}).texts("UploadId") == []


@pytest.mark.parametrize("is_swifts", [False, pytest.param(True, marks=pytest.mark.long)])
@pytest.mark.usefixtures("nested")
def test_completions_do_not_overwrite_the_nested_manifests_of_one_another(new_race, is_swifts):
    race = new_race("versioned", is_swifts)
    stalled = Stalled(race.first, race.complete)
    assert (race.complete_other(race.second).status, stalled.finish().status) == (200, 404)
    assert race.check() == 1


@pytest.mark.long
@pytest.mark.parametrize(("kind", "is_swifts"), [("plain", False), ("plain", True), ("locked", False)])
def test_a_completion_without_a_race_deletes_the_unused_parts_at_once(new_race, kind, is_swifts):
    race = new_race(kind, is_swifts)
    assert race.complete(race.second, (1, 2, 4), BODIES | {2: NEW}).code == "InvalidPart"
    assert race.put(race.first).status == 200
    assert race.complete(race.second, ONE, BODIES | {2: NEW}).status == 200
    assert (race.numbers(), race.check()) == (ONE, 1)
    assert race.second("DELETE", race.bucket, "k", query={"versionId": race.versions()[0]}).status == 204
    assert list(race.queued())


@pytest.mark.long
@pytest.mark.parametrize("slow", [0, 1], ids=["the first", "the retry"])
def test_a_stalled_completion_stores_no_broken_object_after_that_of_another_is_deleted(new_race, slow):
    race = new_race()
    stalled = [Stalled(s3, race.complete) for s3 in (race.first, race.second)]
    assert stalled[1 - slow].finish().status == 200
    assert race.second("DELETE", race.bucket, "k").status == 204
    list(race.queued())
    assert (stalled[slow].finish().status, race.check()) == (404, 0)


def test_a_repeated_completion_with_another_list_is_refused(new_race):
    race = new_race()
    first = race.complete(race.second)
    assert race.complete(race.first, (1, 2)).code == race.complete_other(race.first).code == "NoSuchUpload"
    invalid = race.first.request("POST", race.path, f"uploadId={race.id}", body=wanted({1: "no digest"}))
    assert invalid.code == "NoSuchUpload"
    assert (race.complete(race.first).body, race.check()) == (first.body, 1)
    assert race.second("DELETE", race.bucket, "k").status == 204
    assert len(list(race.queued())) == len(ONE)


@pytest.mark.long
def test_a_refused_completion_does_not_hinder_a_corrected_one(new_race):
    race = new_race()
    assert Stalled(race.first, race.complete).finish(412).code == "PreconditionFailed"
    assert race.put(race.second, 3).status == 200
    assert race.complete(race.second, OTHER, BODIES | {3: NEW}).status == 200
    assert (race.numbers(), race.check()) == (OTHER, 1)


@pytest.mark.long
def test_a_refused_completion_leaves_the_mark_of_another(new_race):
    race = new_race()
    refused, other = Stalled(race.first, race.complete), Stalled(race.second, race.complete_other)
    assert refused.finish(412).code == "PreconditionFailed"
    assert race.put(race.first, 3).code == "OperationAborted"
    assert (race.complete(race.first).status, other.finish().status, race.check()) == (200, 404, 1)


@pytest.mark.long
def test_a_completion_that_is_in_doubt_keeps_its_parts_and_admits_another_list(new_race, monkeypatch):
    race = new_race()
    assert Stalled(race.first, race.complete).finish(503).status == 503
    assert race.put(race.second, 3).code == "OperationAborted"
    monkeypatch.setattr(upload_marks, "COMMIT_S_MAX", 0)
    assert race.put(race.second, 3).status == 200
    assert race.complete(race.second, OTHER, BODIES | {3: NEW}).status == 200
    assert (race.numbers(), race.check()) == (tuple(BODIES), 1)


@pytest.mark.long
@pytest.mark.usefixtures("nested")
def test_an_object_with_the_manifests_of_a_refused_completion_is_whole(new_race):
    race = new_race()
    assert Stalled(race.first, race.complete).finish(412).code == "PreconditionFailed"
    assert (race.complete_other(race.second).status, race.numbers(), race.check()) == (200, OTHER, 1)


@pytest.mark.long
def test_an_abort_keeps_the_parts_of_an_upload_of_swifts_that_is_being_completed(new_race):
    race = new_race(is_swifts=True)
    stalled = Stalled(race.first, race.complete)
    assert race.second.request("DELETE", race.path, f"uploadId={race.id}").status == 204
    assert (stalled.finish().status, race.check()) == (200, 1)


@pytest.mark.long
def test_the_attributes_omit_unused_parts_on_every_page(new_race):
    race, bodies = new_race(), BODIES | {5: b""}
    assert race.put(race.first, 5, b"").status == 200
    assert Stalled(race.second, race.complete).finish(503).status == 503  # Its mark keeps the unused parts.
    assert (race.complete(race.first, (2, 4, 5), bodies).status, race.check()) == (200, 1)
    assert race.numbers() == tuple(bodies)
    headers = {"x-amz-object-attributes": "ObjectParts", "x-amz-max-parts": "1"}
    pages = [
        race.first.request("GET", race.path, "attributes", headers | {"x-amz-part-number-marker": marker})
        for marker in "024"
    ]
    found = [(*each.texts("PartNumber"), each.text("IsTruncated")) for each in pages]
    assert found == [("2", "true"), ("4", "true"), ("5", "false")]


# A completion and a replacement


@each_upload
def test_a_part_that_a_completion_has_chosen_is_not_replaced(new_race, kind, is_swifts):
    race = new_race(kind, is_swifts)
    stalled = Stalled(race.first, race.complete)
    assert race.put(race.second).code == race.copy(race.second).code == "OperationAborted"
    assert (stalled.finish().status, race.check()) == (200, 1)


@each_upload
def test_a_part_that_is_being_replaced_is_not_chosen(new_race, kind, is_swifts):
    race = new_race(kind, is_swifts)
    stalled = Stalled(race.second, race.put)
    assert race.complete(race.first).code == "InvalidPart"
    assert stalled.finish().status == 200
    assert (race.complete(race.first, ONE, BODIES | {2: NEW}).status, race.check()) == (200, 1)


@pytest.mark.long
def test_a_part_whose_replacement_has_failed_can_be_uploaded_again_or_left_out(new_race):
    for is_left_out in (False, True):
        race = new_race()
        assert Stalled(race.second, race.put).finish(503).status == 503
        assert race.complete(race.first).code == "InvalidPart"
        assert is_left_out or race.put(race.second, 2, BODIES[2]).status == 200
        assert (race.complete(race.first, OTHER if is_left_out else ONE).status, race.check()) == (200, 1)


def test_a_replacement_that_another_has_overtaken_succeeds(new_race):
    race, others = new_race(), [b"other's"]

    def overtake(environ):
        if others and environ["REQUEST_METHOD"] == "POST" and "\0open\0" in environ["PATH_INFO"]:
            assert race.put(race.first, body=others.pop()).status == 200

    race.second.swift.faults.append(overtake)
    assert (race.put(race.second).status, others) == (200, [])
    assert (race.complete(race.first, ONE, BODIES | {2: NEW}).status, race.check()) == (200, 1)


def test_concurrent_replacements_of_one_worker_share_their_announcements(new_race, monkeypatch):
    race, posts, queued, all_queued = new_race(), [], [], green.Future()
    turn = upload_marks.ReplacementQueues.turn

    def counted(queues, name, own):
        queued.append(own)
        if len(queued) == len(BODIES):
            all_queued.set(None)
        return turn(queues, name, own)

    def hold_first_post(environ):
        if environ["REQUEST_METHOD"] == "POST":
            posts.append(environ)
            if len(queued) < len(BODIES):
                all_queued.wait()

    monkeypatch.setattr(upload_marks.ReplacementQueues, "turn", counted)
    race.first.swift.faults.append(hold_first_post)
    puts = [green.spawn(race.put, race.first, number) for number in BODIES]
    assert [each.join().status for each in puts] == [200] * 4 and len(posts) in (1, 2)
    assert (race.complete(race.second, ONE, dict.fromkeys(BODIES, NEW)).status, race.check()) == (200, 1)


def test_announcements_that_are_finished_make_room_for_others(new_race, monkeypatch):
    monkeypatch.setattr(upload_marks, "REPLACED_MAX", 2)
    race = new_race()
    stalled = Stalled(race.first, race.complete, is_checked=False)
    assert Stalled(race.second, partial(race.put, number=3)).finish(503).status == 503
    assert race.put(race.second, 2).status == 200
    assert Stalled(race.second, partial(race.put, number=4)).finish(503).status == 503
    assert race.put(race.second, 1).status == 503
    assert race.put(race.second, 4, BODIES[4]).status == 200
    assert b"Part 2 cannot be used" in stalled.finish().body
    assert b"Part 3 cannot be used" in race.complete_other(race.first).body
    assert (race.complete(race.first, ONE, BODIES | {2: NEW}).status, race.check()) == (200, 1)


@pytest.mark.long
def test_a_retry_of_a_part_does_not_hinder_the_completion(new_race):
    race = new_race()
    retry = Stalled(race.second, partial(race.put, body=BODIES[2]))
    assert (race.complete(race.first).status, retry.finish().status, race.check()) == (200, 200, 1)


@pytest.mark.long
def test_no_request_goes_on_without_its_mark_even_with_eventual_consistency(nodes):
    s3 = S3Site(nodes.proxy(consistency="available"), min_segment_size="1")
    race = Race(s3, s3)
    s3.swift.faults.append(fails("POST", "\0uploads\0"))
    assert (race.put(s3).status, race.complete(s3).status) == (503, 503)


def test_marks_are_confirmed_by_a_read_while_the_replicas_are_not_in_sync(new_race, monkeypatch):
    """After a crash of all nodes, a POST succeeds on every replica, but none of them counts towards a quorum."""
    monkeypatch.setattr(Applied, "is_on_quorum", False)
    alone, race = new_race(), new_race()
    assert alone.put(alone.second, 3).status == alone.complete(alone.first).status == 200
    assert (alone.numbers(), alone.check()) == (ONE, 1)
    stalled = Stalled(race.first, race.complete)
    assert race.complete_other(race.second).status == 200
    assert (stalled.finish().status, race.check()) == (404, 1)


# Two uploads of one part


def test_a_replacement_does_not_overwrite_another_that_a_completion_has_chosen(new_race):
    race, bodies = new_race("versioned"), BODIES | {2: b"chosen"}
    late = Stalled(race.second, race.put)
    assert race.put(race.first, 2, bodies[2]).status == race.complete(race.first, ONE, bodies).status == 200
    assert (late.finish().code, race.check()) == ("NoSuchUpload", 1)


@pytest.mark.long
@pytest.mark.parametrize("size", [5, 2 << 20], ids=["record", "staged"])
def test_a_new_part_does_not_overwrite_another_that_a_completion_has_chosen(new_race, monkeypatch, size):
    race, bodies, stalled, resumed = new_race("versioned"), BODIES | {5: b"chosen"}, green.Future(), green.Future()
    put, late_body = ReplicatedWriter.put, b"x" * size

    def put_late(writer, plan, headers, body, etag, *more):
        if etag == md5(late_body):
            monkeypatch.setattr(ReplicatedWriter, "put", put)
            stalled.set(None)
            resumed.wait()
        return put(writer, plan, headers, body, etag, *more)

    monkeypatch.setattr(ReplicatedWriter, "put", put_late)
    late = green.spawn(race.put, race.second, 5, late_body)
    with green.deadline(60):
        stalled.wait()
    assert race.put(race.first, 5, bodies[5]).status == race.complete(race.first, (1, 5), bodies).status == 200
    resumed.set(None)
    assert (late.join().code, race.check()) == ("NoSuchUpload", 1)


def test_a_new_part_takes_one_sync_on_each_of_its_drives(new_race, monkeypatch):
    race, synced = new_race("versioned"), []
    for name in ("sync", "sync_data", "sync_directory", "sync_with_directory"):
        monkeypatch.setattr(Fs, name, lambda fs, target, *_: synced.append(path_of(target)))
    assert race.put(race.first, 5).status == 200
    assert 0 < sum("/containers" not in path and "/accounts" not in path for path in synced) <= 3


def path_of(target):
    return target if isinstance(target, str) else os.readlink(f"/proc/self/fd/{target}")


# Every step


@pytest.mark.long
@pytest.mark.parametrize("is_swifts", [False, True], ids=["own", "swift"])
@pytest.mark.parametrize(
    ("first", "second"), [("complete", "complete_other"), ("complete", "put"), ("put", "complete")]
)
def test_a_request_is_overtaken_at_each_step(nodes, is_swifts, first, second, record_property):
    steps, other = Steps(nodes), site_of(nodes)
    for step in count(1):
        steps.at(0, None)
        race, replies = Race(steps.s3, other, "versioned", is_swifts), {}

        def overtake(race=race, replies=replies):
            replies[second] = getattr(race, second)(other)

        steps.at(step, overtake)
        replies[first] = getattr(race, first)(steps.s3)
        if not steps.has_acted:
            break
        steps.at(0, None)
        assert {each.code for each in replies.values()} <= {"", "NoSuchUpload", "InvalidPart", "OperationAborted"}
        assert race.check() == sum(each.status == 200 for name, each in replies.items() if name != "put")
        if not race.versions():
            bodies = BODIES | ({2: NEW} if replies["put"].status == 200 else {})
            assert (race.complete(other, ONE, bodies).status, race.numbers(), race.check()) == (200, ONE, 1)
    assert step > 5
    record_property("crash states", step)
