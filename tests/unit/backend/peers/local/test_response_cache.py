"""A cached local response is reused until the object's directory changes."""

import os

import pytest

from objstore.backend.peers.exchange import BackendRequest, LocalResponse
from objstore.backend.peers.local.objects import LocalObjects, ServerDrives
from objstore.backend.peers.local.response_cache import BODY_BYTES_AT_MOST, BYTES_AT_MOST, LocalResponseCache
from objstore.http.protocol.head import ResponseHead
from objstore.runtime.disk.cached_fs import CachedFs
from objstore.runtime.disk.devices import Devices
from tests.support.cluster import until
from tests.support.object_server import SECRETS, ObjectNode
from tests.unit.backend.peers.local.test_objects import NODE, not_in_memory

SECOND_NS = 1_000_000_000
STAMP = (7, 5 * SECOND_NS, 5 * SECOND_NS)


def answer(body=b"body"):
    return LocalResponse(ResponseHead(200, "", {"etag": '"e"'}, len(body), False, True), body)


@pytest.fixture
def recent():
    return LocalResponseCache(lambda: 6 * SECOND_NS)


def test_an_answer_is_given_again_and_cannot_be_spoilt(recent):
    recent.keep("/d", "GET", STAMP, answer())
    recent.find("/d", "GET", STAMP).head.headers.clear()
    assert recent.find("/d", "GET", STAMP) == answer()
    assert recent.find("/d", "HEAD", STAMP) is None
    assert recent.find("/other", "GET", STAMP) is None


@pytest.mark.parametrize("changed", [0, 1, 2], ids=["another directory", "a name in it", "moved"])
def test_not_of_a_directory_that_has_changed(recent, changed):
    recent.keep("/d", "GET", STAMP, answer())
    now = tuple(each + (place == changed) for place, each in enumerate(STAMP))
    assert recent.find("/d", "GET", now) is None
    assert recent.find("/d", "GET", STAMP) is None


@pytest.mark.parametrize("ago_ns", [0, 10_000_000, -SECOND_NS], ids=["now", "a tick ago", "by a clock that was wrong"])
def test_what_has_just_changed_is_not_kept(recent, ago_ns):
    """Its next change might leave the same time."""
    assert not recent.is_stable((7, STAMP[1], 6 * SECOND_NS - ago_ns))
    assert recent.is_stable(STAMP)


def test_the_oldest_go_when_there_are_too_many(recent):
    count = BYTES_AT_MOST // BODY_BYTES_AT_MOST + 1
    for number in range(count):
        recent.keep(f"/{number}", "GET", STAMP, answer(b"x" * BODY_BYTES_AT_MOST))
        assert recent.find("/0", "GET", STAMP)
    found = [number for number in range(count) if recent.find(f"/{number}", "GET", STAMP)]
    assert found[0] == 0 and found[1:] == list(range(count - len(found) + 1, count))
    assert len(found) > count * 0.8
    recent.keep("/large", "GET", STAMP, answer(b"x" * (BODY_BYTES_AT_MOST + 1)))
    assert recent.find("/large", "GET", STAMP) is None


def _put(server, _):
    assert server.put("/sdb1/5/a/c/o", b"after", X_Timestamp="1895238401.00000").status == 201


def _post(server, _):
    change = {"X-Timestamp": "1895238401.00000", "X-Object-Meta-New": "after"}
    assert server.call("POST", "/sdb1/5/a/c/o", change).status == 202


def _delete(server, _):
    assert server.call("DELETE", "/sdb1/5/a/c/o", {"X-Timestamp": "1895238401.00000"}).status == 204


def _lose(_, directory):
    next(directory.iterdir()).unlink()


def _replace(_, directory):
    directory.rename(directory.with_name("aside"))
    directory.mkdir()


needs_cached_fs = pytest.mark.skipif(
    not CachedFs.is_possible(), reason="Linux 5.12 or later, without a filter for openat2"
)


@needs_cached_fs
def test_a_change_while_a_slow_reader_reads_is_not_missed(tmp_path, monkeypatch):
    """Both changes lie in one tick, and the reader goes on long after it."""
    server = ObjectNode(tmp_path, part_power=None)
    assert server.put("/sdb1/5/a/c/o", b"before").status == 201
    status = os.stat(server.directory("/sdb1/5/a/c/o"))
    now_ns = [status.st_ctime_ns]
    monkeypatch.setattr(CachedFs, "directory_status", lambda *_: status)
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    monkeypatch.setattr(local, "_recent", LocalResponseCache(lambda: now_ns[0]))
    read = local._response

    def slowly(*names):
        found = read(*names)
        now_ns[0] += SECOND_NS
        return found

    monkeypatch.setattr(local, "_response", slowly)
    request = BackendRequest("GET", "/5/a/c/o", [])
    assert local.respond(NODE, request).body == b"before"
    assert server.put("/sdb1/5/a/c/o", b"after", X_Timestamp="1895238401.00000").status == 201
    assert local.respond(NODE, request).body == b"after"


@needs_cached_fs
@pytest.mark.parametrize("change", [_put, _post, _delete, _lose, _replace])
@pytest.mark.parametrize("method", ["GET", "TIMES"])
def test_whatever_happens_to_an_object_is_seen_at_once(tmp_path, monkeypatch, change, method):
    server = ObjectNode(tmp_path, part_power=None)
    assert server.put("/sdb1/5/a/c/o", b"before").status == 201
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    request = BackendRequest(method, "/5/a/c/o", [])

    def is_kept():
        assert local.respond(NODE, request) is not None
        with monkeypatch.context() as patch:
            patch.setattr(CachedFs, "names", not_in_memory)
            return local.respond(NODE, request) is not None

    until(is_kept, "it is some time since the directory has changed")
    before = local.respond(NODE, request)
    change(server, server.directory("/sdb1/5/a/c/o"))
    after = local.respond(NODE, request)
    if change in (_put, _post):
        asked = server.call(method, "/sdb1/5/a/c/o", {})
        assert (after.head.headers["x-backend-timestamp"], after.body) == (
            asked.headers["x-backend-timestamp"],
            asked.body,
        )
        assert after != before
    else:
        assert after is None
