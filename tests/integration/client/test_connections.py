"""The reuse of idle connections in client/connections.py."""

from contextlib import ExitStack, closing

import pytest

from objstore.client import connections
from objstore.client.connections import TlsTrust
from objstore.client.exchange import BytesBody
from objstore.client.login import PasswordV1
from objstore.client.session import RETRIES, Session
from tests.support.certificates import make_authority
from tests.support.cluster import until
from tests.support.scripted_swift import Answer, ScriptedSwift


@pytest.fixture(params=[False, True], ids=["plain", "tls"])
def proxy(request, tmp_path):
    with closing(ScriptedSwift(make_authority(tmp_path).issue("127.0.0.1") if request.param else None)) as it:
        yield it


@pytest.fixture
def session(proxy, pauses, monkeypatch):
    monkeypatch.setattr(connections, "RECENT_S", 0)
    with closing(Session(PasswordV1(proxy.url, "a:b", "k"), TlsTrust(is_insecure=True), sleep=pauses.append)) as it:
        yield it


def sockets_of(proxy, answer):
    """Returns a list that receives the server's socket of each request."""
    sockets = []
    proxy.script = [lambda handler: sockets.append(handler.connection) or answer]
    return sockets


@pytest.mark.parametrize("repeats", [True, False])
def test_connections_that_the_server_has_closed_use_up_no_attempts(proxy, session, pauses, repeats):
    sockets = sockets_of(proxy, Answer(200, b"x", cut=1))
    with ExitStack() as stack:
        for response in [stack.enter_context(session.reading("/c/o")) for _ in range(RETRIES + 2)]:
            assert list(response.pieces(10)) == [b"x"]
    until(lambda: all(each.fileno() < 0 for each in sockets), "the server has closed its sockets")
    assert session.request("POST", "/c", body=BytesBody(b"x"), repeats=repeats).status == 200
    assert pauses == []


@pytest.mark.parametrize(("idle_max_s", "socket_count"), [(3600, 1), (0, 3)])
def test_an_open_connection_is_reused_unless_it_has_been_idle_for_long(
    proxy, session, pauses, monkeypatch, idle_max_s, socket_count
):
    monkeypatch.setattr(connections, "IDLE_MAX_S", idle_max_s)
    sockets = sockets_of(proxy, Answer(200, b"x"))
    assert [session.request("GET", "/c/o").body for _ in range(3)] == [b"x"] * 3
    assert (len(set(sockets)), pauses) == (socket_count, [])
