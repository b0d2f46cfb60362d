"""The server's side of the handshake (core/wire/handshake.py), and the admission of each request to a storage server.

A connection is admitted by its proof of the cluster key, from any address. Without a proof, the traffic policy decides
whether its address suffices. The policy is checked again before each request, so a connection does not outlive the key
or the mode under which it was admitted. Such a connection is closed without a response, which makes a current caller
repeat the request on a new one.

In every mode, a caller with another protocol number (core/wire/protocol.py) is refused before its connection is
admitted.
"""

import hmac
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, auto

from objstore.core.http.headers import environ_key
from objstore.core.traffic import TrafficMode, TrafficPolicy
from objstore.core.wire.handshake import HELLO, PROOF_BYTES, HandshakeAgreement, accept_hello, new_nonce, time_in
from objstore.core.wire.identity import REFUSED, TARGET
from objstore.core.wire.protocol import OWN_PROTOCOL, PROTOCOL_HEADER, refusal_of_caller
from objstore.http.protocol.head import RequestHead, head_bytes
from objstore.http.server.refusal_log import RefusalLog
from objstore.http.transport.stream import PlainStream, Stream
from objstore.http.transport.tls import TlsStream
from objstore.http.transport.traffic import TrafficSource
from objstore.runtime import pauses

_HELLO = environ_key(HELLO.lower())
_PROTOCOL = environ_key(PROTOCOL_HEADER)
_TARGET = environ_key(TARGET.lower())
_NO_POLICY = TrafficPolicy()
_NO_PROOF = "this storage server requires proof of the cluster key; send requests through a proxy"
_OTHER_KEY = "the caller's cluster key differs from this server's; copy cluster.key from a node of the cluster"
_log = logging.getLogger("objstore.peer_gate")


class GateVerdict(Enum):
    SERVE = auto()
    CHALLENGE = auto()
    """The server sends the gate's `response`, and the caller's proof follows."""
    REFUSE = auto()
    """The server sends the gate's `response` and closes the connection."""
    CLOSE = auto()


@dataclass(slots=True)
class ConnectionAdmission:
    """The rules of one storage server.

    admits_address: Returns whether a caller's address suffices while the policy requires no proof.
    is_public: Returns whether a request needs no admission at all.
    is_other_server: Takes the address that a caller dialled and the local address of its connection, and returns
    whether the caller meant another server. A process on that server's port must not be able to relay a handshake.
    """

    source: TrafficSource
    admits_address: Callable[[str], bool] = lambda peer: True
    is_public: Callable[[RequestHead], bool] = lambda head: False
    is_other_server: Callable[[str, str], bool] = lambda dialled, local: False
    refusals: RefusalLog = field(default_factory=lambda: RefusalLog(_log, "connection"))

    def may_connect(self, peer: str) -> bool:
        """Returns whether to read from a new connection. Unless the mode is open, any address may bring a proof."""
        return self.source.current().mode is not TrafficMode.OPEN or self.admits_address(peer)


class ConnectionGate:
    """The admission of one connection.

    response: The bytes to send after the verdicts CHALLENGE and REFUSE.
    awaits_proof: Whether the next bytes on the connection are the caller's proof.
    """

    __slots__ = (
        "response", "awaits_proof", "_rules", "_plain", "_peer", "_protocol", "_agreement", "_proof", "_admitted_under",
    )  # fmt: skip

    def __init__(self, rules: ConnectionAdmission, plain: PlainStream, peer: str) -> None:
        self.response = b""
        self.awaits_proof = False
        self._rules = rules
        self._plain = plain
        self._peer = peer
        self._protocol: str | None = None
        self._agreement: HandshakeAgreement | None = None
        self._proof = b""
        self._admitted_under: TrafficPolicy | None = None

    def examine(self, head: RequestHead) -> GateVerdict:
        if self._admitted_under is not None:
            return GateVerdict.SERVE if self.is_still_admitted() else GateVerdict.CLOSE
        if self._agreement is not None:
            # The first request after a proof is served even if the policy has just changed, because a caller repeats
            # only a request on a reused connection. The next one is checked against the current policy.
            assert not self.awaits_proof, "the proof precedes the first request"
            self._admitted_under = _NO_POLICY
            return GateVerdict.SERVE
        if reason := self._compare_protocols(head):
            self._rules.refusals.note(self._peer, reason)
            self.response = _refusal(reason, head.method)
            return GateVerdict.REFUSE
        policy, reason = self._rules.source.current(), _NO_PROOF
        if _HELLO in head.fields and head.method == "OPTIONS" and head.content_length == 0 and policy.keys:
            if not (reason := self._challenge(head.fields[_HELLO], policy)):
                return GateVerdict.CHALLENGE
            self._rules.refusals.note(self._peer, reason)
        elif self._rules.is_public(head):
            return GateVerdict.SERVE
        if self._is_admitted(policy):
            self._admitted_under = policy
            return GateVerdict.SERVE
        if reason is _NO_PROOF:
            self._rules.refusals.note(self._peer, reason)
        self.response = _refusal(reason, head.method)
        return GateVerdict.REFUSE

    def is_still_admitted(self) -> bool:
        policy = self._rules.source.recent()
        if policy is not self._admitted_under:
            if not self._is_admitted(policy):
                return False
            self._admitted_under = policy
        return True

    def read_proof(self) -> Stream | None:
        """Returns the stream for the requests once the proof has arrived, and None until then.

        Raises OSError if the proof is wrong or the caller has closed the connection.
        """
        assert self._agreement is not None, "a challenge was sent"
        while len(self._proof) < PROOF_BYTES:
            # No more than the proof is read, because the bytes after it may belong to TLS.
            data = self._plain.try_recv(PROOF_BYTES - len(self._proof))
            if data is None:
                return None
            if not data:
                raise ConnectionResetError("closed during the handshake")
            self._proof += data
        if not hmac.compare_digest(self._proof, self._agreement.caller_proof()):
            self._rules.refusals.note(self._peer, "the caller's proof of the cluster key is wrong")
            raise ConnectionAbortedError("wrong proof")
        pauses.meet(self._peer, time_in(self._agreement.hello.nonce))
        self.awaits_proof = False
        if not self._agreement.uses_tls:
            return self._plain
        return TlsStream(self._plain, self._rules.source.tls_context(self._agreement.key, is_server=True))

    def _compare_protocols(self, head: RequestHead) -> str:
        """Returns why the caller's release is refused, or "". An operator's requests state no release."""
        self._protocol = head.fields.get(_PROTOCOL, self._protocol)
        is_objstore = self._protocol is not None or _TARGET in head.fields
        if _HELLO in head.fields or (is_objstore and not self._rules.is_public(head)):
            return refusal_of_caller(self._protocol)
        return ""

    def _challenge(self, hello: str, policy: TrafficPolicy) -> str:
        """Prepares the response to a hello. Returns the reason if the hello is refused, and "" otherwise."""
        agreement = accept_hello(hello, policy.keys, new_nonce(time.time()), requires_tls=policy.encrypts)
        if agreement is None:
            return _OTHER_KEY
        dialled, local = agreement.hello.address, self._plain.local_address()
        if self._rules.is_other_server(dialled, local):
            return f"the connection is meant for {dialled}, but reached {local}"
        self._agreement, self.awaits_proof = agreement, True
        self.response = head_bytes("HTTP/1.1 200 OK", [agreement.header(), OWN_PROTOCOL, ("Content-Length", "0")])
        return ""

    def _is_admitted(self, policy: TrafficPolicy) -> bool:
        agreement = self._agreement
        if agreement is not None and agreement.key in policy.keys:
            return agreement.uses_tls or not policy.encrypts
        return not policy.mode.requires_key and self._rules.admits_address(self._peer)


def _refusal(reason: str, method: str) -> bytes:
    """Returns a 401. Its REFUSED header makes the caller use another replica, and log why."""
    body = f"{reason}\n".encode()
    headers = [(REFUSED, reason), ("WWW-Authenticate", "Objstore-Cluster-Key"), ("Connection", "close")]
    headers += [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))]
    return head_bytes("HTTP/1.1 401 Unauthorized", headers) + (b"" if method == "HEAD" else body)
