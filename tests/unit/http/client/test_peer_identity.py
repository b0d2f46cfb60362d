"""How a caller identifies the server behind a new connection."""

import re
from contextvars import Context

import pytest

from objstore.core.hashing import HashSecrets
from objstore.core.wire.consistency.times import CONSISTENCY
from objstore.core.wire.identity import CLUSTER, REFUSED, cluster_id
from objstore.core.wire.protocol import PROTOCOL, PROTOCOL_HEADER
from objstore.http.client.errors import PeerTimedOut, WrongServer
from objstore.http.client.peer_identity import (
    RECHECK_S,
    ClusterIdentity,
    PeerVerifier,
    ProbeResponse,
    calling_as,
    current_identity,
)
from tests.support.identities import OPEN

CURRENT = {CLUSTER: "a" * 16, PROTOCOL_HEADER: PROTOCOL}
FOREIGN = {REFUSED: "the server belongs to another cluster"}


class Server:
    def __init__(self, headers):
        self.headers = headers
        self.requests, self.is_frozen, self.now_s = 0, False, 0.0

    def send(self, method, path):
        self.requests += 1
        if self.is_frozen:
            raise PeerTimedOut("frozen")
        return ProbeResponse(200, self.headers, b"")


@pytest.fixture
def identity():
    return ClusterIdentity("a" * 16, OPEN.traffic)


def peer_of(identity, server):
    return PeerVerifier(identity, ("10.0.0.2", 6200), lambda timeout_s: server.send, lambda: server.now_s)


def test_the_cluster_id_is_the_same_in_every_release_and_depends_on_both_secrets():
    assert cluster_id(HashSecrets(b"prefix", b"suffix")) == "7d465bf4d18beb06"
    assert cluster_id(HashSecrets(b"prefixs", b"uffix")) != cluster_id(HashSecrets(b"prefix", b"suffix"))


@pytest.mark.parametrize(
    "headers, expected",
    [
        pytest.param(CURRENT, "^$", id="confirms"),
        pytest.param(FOREIGN, "another cluster; stop that server", id="refuses"),
        pytest.param({}, "^$", id="Swift"),
        pytest.param({CONSISTENCY: "strong"}, "the server has no protocol number", id="0.2"),
        pytest.param({CLUSTER: "a" * 16}, "the server has no protocol number", id="0.6"),
        pytest.param(CURRENT | {PROTOCOL_HEADER: "99"}, "the server has protocol 99,", id="another number"),
        pytest.param(
            CURRENT | {PROTOCOL_HEADER: "\x1b[2J"}, "the server has an invalid protocol number,", id="no number"
        ),
    ],
)
def test_a_server_is_refused_only_on_evidence(identity, headers, expected):
    assert re.search(expected, identity.probe(Server(headers).send))


def test_new_connections_share_a_probe_and_a_later_one_notices_another_server(identity):
    server = Server(CURRENT)
    peer = peer_of(identity, server)
    assert all(peer.check_before_request() for _ in range(50)) and server.requests == 1
    server.headers, server.now_s = FOREIGN, RECHECK_S
    with pytest.raises(WrongServer, match="10.0.0.2:6200: the server belongs to another cluster"):
        peer.check_before_request()
    server.headers, server.now_s = CURRENT, 2 * RECHECK_S
    assert peer.check_before_request()


def test_a_frozen_server_delays_one_request_and_is_identified_when_it_responds(identity):
    server = Server(FOREIGN)
    server.is_frozen = True
    peer = peer_of(identity, server)
    assert not any(peer.check_before_request() for _ in range(50)) and server.requests == 1
    server.is_frozen = False
    with pytest.raises(WrongServer):
        peer.check_after_response()


def test_a_client_that_is_built_outside_its_factory_gets_no_identity(identity):
    with calling_as(identity):
        assert current_identity() is identity
    with pytest.raises(LookupError):
        Context().run(current_identity)
