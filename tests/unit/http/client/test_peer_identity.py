"""How a caller identifies the server behind a new connection."""

import hashlib
import json
from contextvars import Context

import pytest

from objstore.core.hashing import HashSecrets
from objstore.http.client.errors import PeerTimedOut, WrongServer
from objstore.http.client.peer_identity import (
    RECHECK_S,
    ClusterIdentity,
    PeerVerifier,
    ProbeResponse,
    calling_as,
    current_identity,
)
from objstore.wire.consistency.times import CONSISTENCY
from objstore.wire.identity import CLUSTER, REFUSED, cluster_id
from tests.support.identities import OPEN

PREVIOUS = {CONSISTENCY: "strong"}
FILES = {"swift.conf": b"conf", "account.ring.gz": b"account", "object.ring.gz": b"object"}


class Server:
    """different: the files whose content is not ours."""

    def __init__(self, headers, different=(), recon=None):
        self.headers, self.different, self.recon = headers, different, recon
        self.requests, self.is_frozen, self.now_s = 0, False, 0.0

    def send(self, method, path):
        self.requests += 1
        if self.is_frozen:
            raise PeerTimedOut("frozen")
        if method == "OPTIONS":
            return ProbeResponse(200, self.headers, b"")
        digests = {
            f"/etc/{name}": hashlib.md5(b"other" if name in self.different else data).hexdigest()
            for name, data in FILES.items()
            if name.endswith(".gz") == path.endswith("ringmd5")
        }
        return self.recon or ProbeResponse(200, {}, json.dumps(digests).encode())


@pytest.fixture
def identity(tmp_path):
    for name, data in FILES.items():
        (tmp_path / name).write_bytes(data)
    return ClusterIdentity("a" * 16, tmp_path, OPEN.traffic)


def peer_of(identity, server):
    return PeerVerifier(identity, ("10.0.0.2", 6200), lambda timeout_s: server.send, lambda: server.now_s)


def test_the_cluster_id_is_the_same_in_every_release_and_depends_on_both_secrets():
    assert cluster_id(HashSecrets(b"prefix", b"suffix")) == "7d465bf4d18beb06"
    assert cluster_id(HashSecrets(b"prefixs", b"uffix")) != cluster_id(HashSecrets(b"prefix", b"suffix"))


@pytest.mark.parametrize(
    "server, is_wrong",
    [
        pytest.param(Server({CLUSTER: "a" * 16, **PREVIOUS}, FILES), False, id="confirms"),
        pytest.param(Server({REFUSED: "another cluster"}), True, id="refuses"),
        pytest.param(Server({}, FILES), False, id="Swift"),
        pytest.param(Server(PREVIOUS), False, id="previous release"),
        pytest.param(Server(PREVIOUS, ["account.ring.gz", "object.ring.gz"]), False, id="with other rings"),
        pytest.param(Server(PREVIOUS, ["swift.conf", "object.ring.gz"]), False, id="with one ring in common"),
        pytest.param(Server(PREVIOUS, FILES), True, id="with nothing in common"),
        pytest.param(Server(PREVIOUS, FILES, ProbeResponse(400, {}, b"{}")), False, id="without recon"),
        pytest.param(Server(PREVIOUS, FILES, ProbeResponse(200, {}, b"[1")), False, id="with a broken report"),
    ],
)
def test_a_server_is_wrong_only_on_evidence(identity, server, is_wrong):
    assert bool(identity.probe(server.send)) == is_wrong


def test_new_connections_share_a_probe_and_a_later_one_notices_another_server(identity):
    server = Server({CLUSTER: "a" * 16})
    peer = peer_of(identity, server)
    assert all(peer.check_before_request() for _ in range(50)) and server.requests == 1
    server.headers, server.different, server.now_s = PREVIOUS, FILES, RECHECK_S
    with pytest.raises(WrongServer, match="10.0.0.2:6200: the server belongs to another cluster"):
        peer.check_before_request()
    server.different, server.now_s = (), 2 * RECHECK_S
    assert peer.check_before_request()


def test_a_frozen_server_delays_one_request_and_is_identified_when_it_responds(identity):
    server = Server(PREVIOUS, FILES)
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
