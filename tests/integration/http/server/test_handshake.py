"""The handshake between a real server and callers that lack the cluster key or break the protocol, and vice versa."""

import contextlib
import os
import re
import time
from dataclasses import replace
from functools import partial

import pytest

from objstore.admin.node.admission import is_public
from objstore.cluster.trust.traffic_tls import tls_context
from objstore.core.http.headers import environ_key
from objstore.core.traffic import TrafficMode
from objstore.core.wire.handshake import CHALLENGE, HELLO, NONCE_BYTES, Hello, accept_challenge, accept_hello
from objstore.core.wire.identity import CLUSTER, TARGET
from objstore.core.wire.protocol import OWN_PROTOCOL, PROTOCOL, PROTOCOL_HEADER
from objstore.http.client.api import request
from objstore.http.client.errors import AuthenticationFailed, PeerError, PeerTimedOut, WrongServer
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.client.refusals import PeerRefusals
from objstore.http.protocol.head import head_bytes
from objstore.http.server.handshake import ConnectionAdmission
from objstore.http.server.limits import ServerLimits
from objstore.runtime import green, pauses
from tests.support.http import PATIENCE_S, RawClient, running_server
from tests.support.identities import KEY, OPEN, FixedTraffic

OTHER_KEY = b"o" * 32
TOKEN = "Bearer token"
PRIVATE = b"GET /d1/1/a/c/o HTTP/1.1\r\nHost: h\r\n\r\n"
END = b"\r\n\r\n"
AUTHENTICATED, ENCRYPTED = TrafficMode.AUTHENTICATED, TrafficMode.ENCRYPTED
both_modes = pytest.mark.parametrize("mode", [AUTHENTICATED, ENCRYPTED])


class RecordingApp:
    """Responds with 200 and the headers that `headers_for` returns, and records each request."""

    def __init__(self, headers_for=lambda environ: [], stated=(OWN_PROTOCOL,)):
        self._stated = stated
        self.paths, self.client_ports, self._headers_for = [], set(), headers_for

    def __call__(self, environ, start_response):
        self.paths.append(environ["PATH_INFO"])
        self.client_ports.add(environ["REMOTE_PORT"])
        start_response("200 OK", [("Content-Length", "0"), *self._stated, *self._headers_for(environ)])
        return []


@contextlib.contextmanager
def storage_server(mode=AUTHENTICATED, limits=None, **rules):
    """Yields the address of a server that would admit any address if its mode allowed that, and its application."""
    app = RecordingApp()
    admission = ConnectionAdmission(FixedTraffic(mode), is_public=partial(is_public, TOKEN.encode()), **rules)
    with running_server(app, limits, admission=admission) as running:
        yield (running.host, running.port), app


def hello_bytes(hello, key=KEY):
    return head_bytes("OPTIONS / HTTP/1.1", [("Host", "h"), OWN_PROTOCOL, hello.header([key])])


def new_hello():
    return Hello("127.0.0.1:1", False, os.urandom(NONCE_BYTES))


def challenged(client, hello):
    """Sends a valid hello, and returns the agreement that follows from the server's response."""
    client.send(hello_bytes(hello))
    challenge = re.search(rf"{CHALLENGE}: (.*)\r", client.read_until(END).decode())
    return accept_challenge(challenge[1], hello, [KEY])


def call(address, traffic, count=1, timeout_s=PATIENCE_S):
    """Sends requests through one pool, as a proxy does, and returns the last status."""
    with contextlib.closing(ConnectionPool(replace(OPEN, traffic=traffic, refusals=PeerRefusals()))) as pool:
        for _ in range(count):
            head, _ = request(
                pool, *address, "PUT", "/private", [("Host", "h"), ("Content-Length", "4")], b"data",
                connect_timeout_s=PATIENCE_S, timeout_s=timeout_s, max_body_bytes=1000,
            )  # fmt: skip
        return head.status


@pytest.mark.long
@pytest.mark.parametrize("caller_mode", [TrafficMode.OPTIONAL, AUTHENTICATED, ENCRYPTED])
@both_modes
def test_one_handshake_serves_many_requests(mode, caller_mode):
    with storage_server(mode) as (address, app):
        assert call(address, FixedTraffic(caller_mode), count=5) == 200
    assert app.paths == ["/private"] * 5 and len(app.client_ports) == 1


@pytest.mark.parametrize("failing", [0, 1], ids=["caller", "server"])
def test_both_sides_compare_their_clocks_before_the_first_request(failing, monkeypatch):
    times_s = []

    def meet(host, time_s):
        times_s.append(time_s)
        if len(times_s) > failing:
            raise ConnectionAbortedError("unchecked")

    monkeypatch.setattr(pauses, "meet", meet)
    before_s = int(time.time())
    with storage_server() as (address, app), pytest.raises(PeerError):
        call(address, FixedTraffic(AUTHENTICATED))
    assert len(times_s) == failing + 1 and all(before_s <= each <= time.time() for each in times_s)
    assert not app.paths


@both_modes
def test_a_request_without_a_proof_is_refused(mode):
    with storage_server(mode) as (address, app), RawClient(*address) as client:
        client.send(PRIVATE + PRIVATE)
        response = client.read_to_end()
    assert response.startswith(b"HTTP/1.1 401") and response.count(b"HTTP/1.1") == 1
    assert not app.paths


@pytest.mark.parametrize("traffic", [OPEN.traffic, FixedTraffic(AUTHENTICATED, OTHER_KEY)], ids=["no key", "other key"])
def test_a_caller_logs_and_counts_each_refusal(traffic, caplog):
    identity = ClusterIdentity("a" * 16, traffic)
    with storage_server() as (address, _), contextlib.closing(ConnectionPool(identity)) as pool:
        with pytest.raises(AuthenticationFailed):
            request(
                pool, *address, "GET", "/private", [("Host", "h")],
                connect_timeout_s=PATIENCE_S, timeout_s=PATIENCE_S, max_body_bytes=1000,
            )  # fmt: skip
    assert identity.refusals.count == 1 and "this server is not used" in caplog.text


@both_modes
def test_a_caller_with_another_key_learns_the_cause_but_no_proof(mode, caplog):
    with storage_server(mode) as (address, app), RawClient(*address) as client:
        client.send(hello_bytes(new_hello(), OTHER_KEY))
        response = client.read_to_end()
        with pytest.raises(AuthenticationFailed, match="cluster key differs.*copy cluster.key"):
            call(address, FixedTraffic(mode, OTHER_KEY))
    assert response.startswith(b"HTTP/1.1 401") and CHALLENGE.encode() not in response
    assert not app.paths
    assert "cluster key differs" in caplog.text
    assert not any(text in caplog.text for key in (KEY, OTHER_KEY) for text in (key.hex(), key.decode()))


@pytest.mark.parametrize(
    "proof_of",
    [
        pytest.param(lambda agreement: b"", id="omitted"),
        pytest.param(lambda agreement: bytes(32), id="zeros"),
        pytest.param(lambda agreement: agreement.caller_proof()[:-1] + b"\0\0", id="too long"),
        pytest.param(lambda agreement: agreement.server_proof(), id="the server's own"),
        pytest.param(lambda agreement: bytes.fromhex(agreement.hello.header([KEY])[1][-64:]), id="the hello's tag"),
    ],
)
def test_a_wrong_proof_closes_the_connection(proof_of):
    hello = new_hello()
    with storage_server() as (address, app), RawClient(*address) as client:
        client.send(proof_of(challenged(client, hello)) + PRIVATE)
        assert not client.read_to_end().startswith(b"HTTP/1.1 200")
    assert not app.paths


def test_a_recorded_handshake_cannot_be_replayed():
    hello = new_hello()
    with storage_server() as (address, app), RawClient(*address) as first, RawClient(*address) as second:
        recorded = challenged(first, hello).caller_proof() + PRIVATE
        first.send(recorded)
        assert first.read_until(END).startswith(b"HTTP/1.1 200")
        challenged(second, hello)
        second.send(recorded)
        assert second.read_to_end() == b""
    assert len(app.paths) == 1


def test_a_request_that_is_pipelined_behind_the_hello_is_not_served():
    with storage_server() as (address, app), RawClient(*address) as client:
        client.send(hello_bytes(new_hello()) + PRIVATE)
        client.read_to_end()
    assert not app.paths


def test_a_handshake_for_another_server_is_refused():
    with storage_server(is_other_server=lambda dialled, local: dialled != local) as (address, app):
        with RawClient(*address) as client:
            client.send(hello_bytes(new_hello()))
            response = client.read_to_end()
        assert response.startswith(b"HTTP/1.1 401") and b"is meant for 127.0.0.1:1," in response
        assert not app.paths
        assert call(address, FixedTraffic(AUTHENTICATED)) == 200


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda value: "", id="empty"),
        pytest.param(lambda value: "2" + value[1:], id="another version"),
        pytest.param(lambda value: value.replace(":1 ", ":2 "), id="another address"),
        pytest.param(lambda value: value.replace("plain", "tls"), id="another transport"),
        pytest.param(lambda value: value + f",{value[-64:]}" * 2, id="three tags"),
        pytest.param(lambda value: value + "\xff", id="not ASCII"),
        pytest.param(lambda value: value + "0" * 100_000, id="oversized"),
    ],
)
def test_an_altered_hello_gets_no_challenge(change):
    value = change(new_hello().header([KEY])[1])
    with storage_server() as (address, app), RawClient(*address) as client:
        client.send(f"OPTIONS / HTTP/1.1\r\nHost: h\r\n{PROTOCOL_HEADER}: {PROTOCOL}\r\n".encode())
        client.send(f"{HELLO}: {value}\r\n\r\n".encode("latin-1") + PRIVATE)
        response = client.read_to_end()
    assert response.startswith(b"HTTP/1.1 4") and CHALLENGE.encode() not in response
    assert not app.paths


@pytest.mark.parametrize("proof_bytes", [0, 31, 32])
@both_modes
def test_a_stalled_handshake_is_closed_at_the_deadline(mode, proof_bytes):
    with storage_server(mode, ServerLimits(head_timeout_s=0.05)) as (address, app), RawClient(*address) as client:
        client.send(challenged(client, new_hello()).caller_proof()[:proof_bytes])
        assert client.read_to_end() == b""
    assert not app.paths


def test_a_stalled_handshake_does_not_delay_other_callers():
    with storage_server() as (address, _), RawClient(*address) as client:
        challenged(client, new_hello())
        assert call(address, FixedTraffic(AUTHENTICATED)) == 200


def test_an_encrypted_server_refuses_plain_text_after_a_valid_proof():
    with storage_server(ENCRYPTED) as (address, app), RawClient(*address) as client:
        agreement = challenged(client, new_hello())
        assert agreement.uses_tls
        client.send(agreement.caller_proof() + PRIVATE)
        assert b"HTTP" not in client.read_to_end()
    assert not app.paths


def test_an_encrypted_server_refuses_the_certificate_of_another_key():
    traffic = FixedTraffic(ENCRYPTED)
    traffic.tls_context = lambda key, is_server: tls_context(OTHER_KEY, is_server=is_server)
    with storage_server(ENCRYPTED) as (address, app), pytest.raises(PeerError):
        call(address, traffic)
    assert not app.paths


@pytest.mark.parametrize(
    "opening",
    [
        "OPTIONS / HTTP/1.1",
        "GET /healthcheck HTTP/1.1",
        "GET /healthcheck HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: anything",
        f"GET /metrics HTTP/1.1\r\nAuthorization: {TOKEN}",
    ],
)
@both_modes
def test_a_public_request_does_not_admit_its_connection(mode, opening):
    with storage_server(mode) as (address, app), RawClient(*address) as client:
        client.send(f"{opening}\r\nHost: h\r\n\r\n".encode())
        assert client.read_until(END).startswith(b"HTTP/1.1 200")
        client.send(PRIVATE)
        assert client.read_to_end().startswith(b"HTTP/1.1 401")
    assert app.paths == [opening.split()[1]]


@pytest.mark.parametrize(
    "opening",
    [
        "GET / HTTP/1.1",
        "TIMES / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: anything",
        "OPTIONS /d1/1/a HTTP/1.1",
        "PUT /healthcheck HTTP/1.1",
        "GET /healthcheck/ HTTP/1.1",
        "GET /healthcheck/../d1/1/a HTTP/1.1",
        "GET /healthcheck%2f1%2fa HTTP/1.1",
        "GET /d1/1/a?/healthcheck HTTP/1.1",
        f"GET /healthcheck HTTP/1.1\r\nContent-Length: {len(PRIVATE)}",
        "GET /healthcheck HTTP/1.1\r\nTransfer-Encoding: chunked",
        "GET /metrics HTTP/1.1",
        "GET /metrics HTTP/1.1\r\nAuthorization: Bearer other",
        f"GET /recon/time HTTP/1.1\r\nAuthorization: {TOKEN}",
    ],
)
def test_a_request_that_resembles_a_public_one_is_refused(opening):
    with storage_server() as (address, app), RawClient(*address) as client:
        client.send(f"{opening}\r\nHost: h\r\n\r\n".encode() + PRIVATE)
        assert client.read_to_end().startswith(b"HTTP/1.1 401")
    assert not app.paths


def _agreement(environ):
    return accept_hello(environ[environ_key(HELLO.lower())], [KEY], bytes(NONCE_BYTES), requires_tls=False)


def _with_proof(environ, proof):
    return [(CHALLENGE, _agreement(environ).header()[1][:-64] + proof)]


def _for_an_earlier_hello(environ):
    hello = Hello(_agreement(environ).hello.address, _agreement(environ).hello.wants_tls, bytes(NONCE_BYTES))
    return [accept_hello(hello.header([KEY])[1], [KEY], bytes(NONCE_BYTES), requires_tls=False).header()]


@pytest.mark.parametrize(
    ("headers_for", "message"),
    [
        pytest.param(lambda environ: [], "does not prove the cluster key", id="no challenge"),
        pytest.param(lambda environ: _with_proof(environ, "0" * 64), "is wrong", id="wrong proof"),
        pytest.param(
            lambda environ: _with_proof(environ, environ[environ_key(HELLO.lower())][-64:]), "is wrong", id="reflected"
        ),
        pytest.param(_for_an_earlier_hello, "is wrong", id="replayed"),
        pytest.param(lambda environ: [(CHALLENGE, "0" * 100_000)], "is invalid", id="oversized"),
    ],
)
@both_modes
def test_a_caller_sends_nothing_to_a_server_that_does_not_prove_the_key(mode, headers_for, message):
    app = RecordingApp(headers_for)
    with running_server(app) as running, pytest.raises(AuthenticationFailed, match=message):
        call((running.host, running.port), FixedTraffic(mode))
    assert app.paths == ["/"]


def test_an_encrypting_caller_refuses_a_server_that_chooses_plain_text():
    def headers_for(environ):
        agreement = _agreement(environ)
        return [type(agreement)(KEY, agreement.hello, False, agreement.nonce).header()]

    with running_server(RecordingApp(headers_for)) as running, pytest.raises(AuthenticationFailed):
        call((running.host, running.port), FixedTraffic(ENCRYPTED))


def test_a_caller_gives_up_on_a_server_that_stalls_the_handshake():
    app = RecordingApp(lambda environ: released.wait(PATIENCE_S) or [])
    released = green.Future()
    with running_server(app) as running:
        with pytest.raises(PeerTimedOut):
            call((running.host, running.port), FixedTraffic(AUTHENTICATED), timeout_s=0.05)
        released.set()
    assert "/private" not in app.paths


# The protocol number

OTHER_RELEASES = pytest.mark.parametrize(
    ("stated", "shown"),
    [([(PROTOCOL_HEADER, "99")], "protocol 99"), ([], "no protocol number (release 0.6 or earlier)")],
    ids=["another number", "none"],
)


@pytest.mark.parametrize("mode", TrafficMode)
@pytest.mark.parametrize("has_hello", [True, False])
@OTHER_RELEASES
def test_a_server_refuses_a_caller_of_another_release(mode, has_hello, stated, shown, caplog):
    first_line = "OPTIONS / HTTP/1.1" if has_hello else "GET /d1/1/a HTTP/1.1"
    own = new_hello().header([KEY]) if has_hello else (TARGET, f"{'a' * 16} 127.0.0.1:1")
    with storage_server(mode) as (address, app), RawClient(*address) as client:
        client.send(head_bytes(first_line, [("Host", "h"), own, *stated]))
        response = client.read_to_end().decode()
    reason = f"the server has protocol {PROTOCOL}, but the caller has {shown}; stop the nodes"
    assert response.startswith("HTTP/1.1 401") and reason in response and CHALLENGE not in response
    assert reason in caplog.text and "address=127.0.0.1" in caplog.text and "key" not in caplog.text
    assert not app.paths


@pytest.mark.parametrize("mode", [TrafficMode.OPTIONAL, AUTHENTICATED, ENCRYPTED])
@OTHER_RELEASES
def test_a_caller_sends_nothing_to_a_server_of_another_release_that_proves_the_key(mode, stated, shown, caplog):
    app = RecordingApp(lambda environ: [_agreement(environ).header()], stated)
    with running_server(app) as running, pytest.raises(AuthenticationFailed):
        call((running.host, running.port), FixedTraffic(mode))
    reason = f"the server has {shown}, but the caller has protocol {PROTOCOL}; stop the nodes"
    assert f"peer={running.host}:{running.port} reason='{reason}" in caplog.text and app.paths == ["/"]


def call_openly(address, paths):
    with contextlib.closing(ConnectionPool(ClusterIdentity("a" * 16, OPEN.traffic))) as pool:
        for method, path in paths:
            limits = {"connect_timeout_s": PATIENCE_S, "timeout_s": PATIENCE_S, "max_body_bytes": 1000}
            assert request(pool, *address, method, path, [("Host", "h")], **limits)[0].status == 200


@OTHER_RELEASES
def test_a_caller_without_a_key_uses_no_server_of_another_release(stated, shown):
    with running_server(RecordingApp(lambda _: [(CLUSTER, "a" * 16)], stated)) as running:
        with pytest.raises(WrongServer, match=re.escape(f"the server has {shown}")):
            call_openly((running.host, running.port), [("GET", "/private")])


def test_a_connection_without_a_key_states_the_number_once_even_if_it_begins_with_a_public_request():
    stated = []
    app = RecordingApp(
        lambda environ: stated.append((environ["PATH_INFO"], environ_key(PROTOCOL_HEADER) in environ)) or []
    )
    admission = ConnectionAdmission(OPEN.traffic, is_public=partial(is_public, b""))
    with running_server(app, admission=admission) as running:
        call_openly((running.host, running.port), [("GET", "/healthcheck"), ("GET", "/private")])
    assert [each for each in stated if each[0] != "/"] == [("/healthcheck", True), ("/private", False)]


def test_an_open_server_admits_a_caller_that_states_no_release():
    with storage_server(TrafficMode.OPEN) as (address, _), RawClient(*address) as client:
        client.send(PRIVATE)
        assert client.read_until(END).startswith(b"HTTP/1.1 200")
