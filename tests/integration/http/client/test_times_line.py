"""http/client/times_line.py: many queries on one connection, and their results when the server fails."""

import contextlib

import pytest

from objstore.backend.peers.exchange import BackendCaller, BackendRequest, wait_for_completed
from objstore.http.client import times_line
from objstore.http.client.errors import PeerTimedOut
from objstore.http.client.pool import ConnectionPool
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from tests.support.http import wait_until
from tests.support.http_script import scripted_server
from tests.support.identities import OPEN
from tests.support.rings import make_device

CHANGED = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: objstore-times/2\r\n\r\n"
BY_HTTP = b"HTTP/1.1 404 Not Found\r\nX-Backend-Timestamp: 0000000007.00000\r\nContent-Length: 0\r\n\r\n"


@contextlib.contextmanager
def asked(play, *, is_refused=False):
    """(a server that knows lines, a function that asks it). play(peer): the rest of that connection. Whatever else
    comes is answered by HTTP."""

    def serve(peer, index):
        while head := peer.read_head():
            if b"Upgrade" not in head or is_refused:
                peer.send(BY_HTTP)
                continue
            peer.send(CHANGED)
            play(peer)
            return

    pool = ConnectionPool(OPEN)
    with scripted_server(serve) as server:
        node = ReplicaLocation(make_device(0, ip=server.host, port=server.port, device="sda"))
        caller = BackendCaller(pool, 5, 5)

        def ask(name="o"):
            headers = [("Host", "localhost"), ("X-Backend-Storage-Policy-Index", "2")]
            return caller.start(node, BackendRequest("TIMES", f"/7/a/c/{name}", headers))

        first = ask()
        assert answers(first) == [(404, "0000000007.00000")]
        if not is_refused:
            wait_until(lambda: pool.times_call(server.host, server.port, 5) is not None)
        try:
            yield server, ask
        finally:
            pool.close()


def answers(*exchanges, patience_s=5):
    deadline_s = green.monotonic() + patience_s
    waiting = list(exchanges)
    while waiting:
        settled = wait_for_completed(waiting, deadline_s)
        assert settled, "no answer"
        waiting = [each for each in waiting if each not in settled]
    found = [(each.head.status, each.head.headers.get("x-backend-timestamp")) for each in exchanges]
    for each in exchanges:
        each.let_go(patience_s)
    return found


def test_many_ask_at_once_and_each_has_its_own_answer():
    heard = []

    def play(peer):
        while len(heard) < 3:
            heard.extend(peer.read_until(b"\n").splitlines())
        peer.send(b"200 - 0000000001.00000 0000000001.00000\n404 - 0000000002.00000\n404 -\n")
        peer.read()

    with asked(play) as (server, ask):
        assert answers(*map(ask, "abc")) == [(200, "0000000001.00000"), (404, "0000000002.00000"), (404, None)]
        assert server.connection_count == 2
    assert heard == [b"2 /sda/7/a/c/a", b"2 /sda/7/a/c/b", b"2 /sda/7/a/c/c"]


def test_what_is_too_long_for_a_line_goes_by_http_and_harms_nobody():
    with asked(lambda peer: peer.read_until(b"\n") and peer.send(b"404 -\n")) as (_, ask):
        waits = ask()
        assert answers(ask("x" * 20_000), waits) == [(404, "0000000007.00000"), (404, None)]


BREAKS = {
    "closes": b"",
    "says what is no line": b"\xff\n",
    "says more than it was asked": b"404 -\n404 -\n404 -\n",
}


@pytest.mark.parametrize("said", BREAKS.values(), ids=BREAKS)
def test_who_breaks_off_is_asked_again_by_http(said):
    def play(peer):
        peer.read_until(b"\n")
        peer.send(said)

    with asked(play) as (_, ask):
        one, other = ask(), ask()
        assert {status for status, _ in answers(one, other)} == {404}
        assert answers(ask())[0][0] == 404


def test_what_is_no_answer_is_the_servers_fault():
    def play(peer):
        peer.read_until(b"\n")
        peer.send(b"what?\n")
        peer.read()

    with asked(play) as (_, ask):
        exchange = ask()
        assert wait_for_completed([exchange], green.monotonic() + 5)
        assert "what?" in str(exchange.failure)


def test_who_has_waited_in_vain_waits_again():
    with asked(lambda peer: peer.read_to_end()) as (_, ask):
        exchange = ask()
        for _ in range(2):
            assert not wait_for_completed([exchange], green.monotonic() + 0.01)
            assert exchange.connection.is_quiet


def test_an_answer_that_comes_late_is_nobody_elses():
    def play(peer):
        peer.read_until(b"a/c/next\n")
        peer.send(b"404 - 0000000001.00000\n404 - 0000000002.00000\n")
        peer.read()

    with asked(play) as (_, ask):
        ask("late").discard()
        assert answers(ask("next")) == [(404, "0000000002.00000")]


def test_who_was_silent_is_asked_on_another_connection(monkeypatch):
    monkeypatch.setattr(times_line, "_UNRESPONSIVE_S", 0.0)
    is_over = green.Future()

    def play(peer):
        peer.read_until(b"a/c/waits\n")
        is_over.wait()
        peer.send(b"404 -\n404 - 0000000003.00000\n")
        assert peer.read() == b""

    with asked(play) as (_, ask):
        silent, waits = ask(), ask("waits")
        silent.fail(PeerTimedOut("given up"))
        assert answers(ask()) == [(404, "0000000007.00000")]
        is_over.set()
        assert answers(waits) == [(404, "0000000003.00000")]


def test_a_server_that_does_not_know_lines_is_asked_by_http():
    with asked(None, is_refused=True) as (server, ask):
        for _ in range(5):
            assert answers(ask()) == [(404, "0000000007.00000")]
        assert server.connection_count == 2
