"""TIMES gives the same result over HTTP and over the line protocol (core/wire/consistency/times.py)."""

import logging

import pytest

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.core.wire.consistency.times import PROTOCOL, STALE, parse_response, request_line
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.engine import PackedEngine
from tests.support.object_server import ObjectNode

KEPT, CHANGED, GONE = "/sdb1/5/a/c/kept", "/sdb1/5/a/c/changed", "/sdb1/5/a/c/gone"
NAMED = "/sdb1/5/a/%C3%A4%20c/100%25%0A"
POLICY = "X-Backend-Storage-Policy-Index"
ASKED = {
    "an object": (KEPT, "0", 200),
    "one changed since": (CHANGED, "0", 200),
    "one deleted": (GONE, "0", 404),
    "one never heard of": ("/sdb1/5/a/c/other", "0", 404),
    "a name of any bytes": (NAMED, "0", 200),
    "another policy": (KEPT, "2", 404),
    "a policy that is none": (KEPT, "9", 503),
    "a device that is away": ("/sdc1/5/a/c/kept", "0", 507),
    "a device that leaves the root": ("/../5/a/c/kept", "0", 400),
    "no object": ("/sdb1/5/a/c", "0", 400),
    "no UTF-8": ("/sdb1/5/a/c/%FF", "0", 412),
}


@pytest.fixture
def node(tmp_path):
    node = ObjectNode(tmp_path)
    for path in (KEPT, CHANGED, GONE, NAMED):
        assert node.put(path, b"body").status == 201
    node.call("POST", CHANGED, {"X-Timestamp": "1795238401.00000"})
    node.call("DELETE", GONE, {"X-Timestamp": "1795238402.00000"})
    return node


def lines_of(node):
    """As the server has them once a connection has changed over."""
    bodies = []
    environ = {"REQUEST_METHOD": "TIMES", "PATH_INFO": "/", "HTTP_UPGRADE": PROTOCOL}
    bodies.append(node.app(environ, lambda status, headers: bodies.append((status, headers))))
    (status, headers), lines = bodies
    assert status.startswith("101 ") and dict(headers)["Upgrade"] == PROTOCOL
    return lines


@pytest.mark.parametrize("path, policy, status", ASKED.values(), ids=ASKED)
def test_a_line_says_what_a_request_does(node, path, policy, status):
    by_http = node.call("TIMES", path, {POLICY: policy})
    assert by_http.status == status
    answer = lines_of(node).respond(f"{request_line(path, [(POLICY, policy)])}\n".encode())
    expected = {name: value for name, value in by_http.headers.items() if name.startswith("x-backend-")}
    assert parse_response(answer.decode().removesuffix("\n")) == (status, expected)


@pytest.mark.parametrize("path, status", [(KEPT, 200), (GONE, 404), ("/sdb1/5/a/c/other", 404)])
def test_a_stale_replica_reports_that_in_both_protocols(node, path, status):
    mark_stale(Fs(), node.root / "sdb1")
    by_http = node.call("TIMES", path)
    answer = lines_of(node).respond(f"0 {path}\n".encode()).decode().strip()
    told, headers = parse_response(answer)
    assert told == by_http.status == node.call("HEAD", path).status == status
    assert headers[STALE] == by_http.headers[STALE] == node.call("HEAD", path).headers[STALE] == "no"
    assert answer.startswith({200: "203", 404: "410"}[status])


def test_a_query_that_fails_unexpectedly_is_logged_and_the_next_is_served(node, monkeypatch, caplog):
    lines = lines_of(node)
    with monkeypatch.context() as patched, caplog.at_level(logging.ERROR):
        patched.setattr(PackedEngine, "live", None)
        assert lines.respond(f"0 {KEPT}\n".encode()) == b"500 -\n"
    assert KEPT in caplog.text
    assert lines.respond(f"0 {GONE}\n".encode()) == b"404 - 1795238402.00000\n"


@pytest.mark.parametrize("line", ["", "what", "200", "200 - 1 2 3", "2000 -", "20x -"])
def test_what_is_no_answer(line):
    with pytest.raises(ValueError):
        parse_response(line)


@pytest.mark.parametrize("is_stale_first", [False, True], ids=["becomes stale", "becomes in sync"])
@pytest.mark.parametrize("method", ["GET", "HEAD", "TIMES", "DELETE", "POST"])
def test_a_replica_whose_sync_state_changes_during_a_read_does_not_count(node, monkeypatch, method, is_stale_first):
    reads = []

    def noting(read):
        return lambda *arguments: reads.append(read) or read(*arguments)

    monkeypatch.setattr(PackedEngine, "open", noting(PackedEngine.open))
    monkeypatch.setattr(PackedEngine, "live", noting(PackedEngine.live))
    assert STALE not in node.call(method, KEPT, {"X-Timestamp": "1795238403.00000"}).headers
    reads.clear()
    monkeypatch.setattr(SyncStateStore, "covers", lambda *_: bool(reads) == is_stale_first)
    assert node.call(method, CHANGED, {"X-Timestamp": "1795238403.00000"}).headers[STALE] == "no"
