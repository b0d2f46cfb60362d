"""The caller's side of the handshake on a new connection to a storage server (core/wire/handshake.py).

The handshake never makes a caller wait for one server. The first request is held back while the hello is on its way,
and is sent when the caller, polling for the response, finds the server's proof. The handshakes with the replicas of a
request therefore overlap, and a frozen server fails at the caller's own deadline, as on any other connection.
"""

import time

from objstore.core.traffic import TrafficMode, TrafficPolicy
from objstore.core.wire.handshake import CHALLENGE, Hello, accept_challenge, new_nonce, time_in
from objstore.core.wire.identity import REFUSED, other_protocol
from objstore.core.wire.protocol import OWN_PROTOCOL
from objstore.http.client.errors import AuthenticationFailed
from objstore.http.client.refusals import PeerRefusals
from objstore.http.protocol.head import HeadError, HeadLimits, HeadScanner, ResponseHead, head_bytes, parse_response
from objstore.http.status import HTTPStatus
from objstore.http.transport.stream import PeerStream, PlainStream
from objstore.http.transport.tls import TlsStream
from objstore.http.transport.traffic import TrafficSource
from objstore.runtime import pauses
from objstore.runtime.green import monotonic
from objstore.runtime.net.listen import Address, format_address

_HELD_BYTES_MAX = 1 << 17
"""The most bytes of a request that are held back. The sender of a larger one waits for the handshake."""
_RESPONSE = HeadLimits(first_line_bytes=256, line_bytes=2048, header_count=32, total_bytes=4096)
_NO_PROOF = "the server does not prove the cluster key; copy cluster.key and the setting cluster_traffic to its node"


class PeerAuthenticator:
    """Starts the handshakes of one connection pool."""

    def __init__(self, source: TrafficSource, refusals: PeerRefusals) -> None:
        self.source = source
        self.refusals = refusals

    def handshake(self, address: Address, stream: PlainStream) -> CallerHandshake | None:
        """Returns the handshake for a new connection, or None if it needs none. Nothing is sent yet."""
        policy = self.source.current()
        return None if policy.mode is TrafficMode.OPEN else CallerHandshake(self, policy, address, stream)


class CallerHandshake:
    """The handshake of one connection. Its methods raise AuthenticationFailed, OSError or TimedOut."""

    def __init__(self, owner: PeerAuthenticator, policy: TrafficPolicy, address: Address, stream: PlainStream) -> None:
        self._owner = owner
        self._policy = policy
        self._address = address
        self._plain = stream
        self._tls: TlsStream | None = None
        self._hello = Hello(format_address(address), policy.encrypts, new_nonce(time.time()))
        self._scanner = HeadScanner(_RESPONSE)
        self._held = bytearray()
        self._timeout_s: float | None = None

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float) -> PeerStream | None:
        """Holds data back until the server has proved the key. The result is that of advance()."""
        if self._timeout_s is None:
            headers = [("Host", self._hello.address), ("Content-Length", "0"), OWN_PROTOCOL]
            headers.append(self._hello.header(self._policy.keys))
            self._plain.send(head_bytes("OPTIONS / HTTP/1.1", headers), timeout_s)
        self._timeout_s = timeout_s
        if len(self._held) + len(data) <= _HELD_BYTES_MAX:
            self._held += data
            return None
        deadline = monotonic() + timeout_s
        while (stream := self.advance()) is None:
            self._plain.wait_readable(deadline)
        stream.send(data, timeout_s)
        return stream

    def advance(self) -> PeerStream | None:
        """Processes what the server has sent. Returns None while more is needed, and the finished stream otherwise."""
        if self._timeout_s is None:
            return None
        if self._tls is None:
            head = self._try_read_head()
            if head is None:
                return None
            proof = self._respond(head)
            if self._tls is None:
                self._plain.send(proof + self._held, self._timeout_s)
                return self._plain
            self._plain.send(proof, self._timeout_s)
        if not self._tls.try_handshake(monotonic() + self._timeout_s):
            return None
        self._tls.send(self._held, self._timeout_s)
        return self._tls

    def _try_read_head(self) -> ResponseHead | None:
        while (data := self._plain.try_recv(_RESPONSE.total_bytes)) is not None:
            if not data:
                raise ConnectionResetError("closed during the handshake")
            try:
                found = self._scanner.feed(data)
                if found is not None:
                    return parse_response(found[0], "OPTIONS")
            except HeadError as error:
                raise self._failure(f"the response to the handshake is invalid: {error.reason}") from None
        return None

    def _respond(self, head: ResponseHead) -> bytes:
        """Checks the server's response and returns the caller's proof, or b"" if the connection goes on without one."""
        if reason := other_protocol(head.headers):
            raise self._failure(reason)
        if CHALLENGE not in head.headers:
            if REFUSED in head.headers:
                raise self._failure(head.headers[REFUSED])
            is_usable = head.status >= HTTPStatus.OK and head.length == 0 and head.keeps_alive
            if self._policy.mode.requires_key or not is_usable:
                raise self._failure(_NO_PROOF)
            return b""
        agreement = accept_challenge(head.headers[CHALLENGE], self._hello, self._policy.keys)
        if agreement is None:
            raise self._failure("the server's proof of the cluster key is wrong")
        pauses.meet(self._address[0], time_in(agreement.nonce))
        if agreement.uses_tls:
            self._tls = TlsStream(
                self._plain, self._owner.source.tls_context(agreement.key, is_server=False), "objstore"
            )
        return agreement.caller_proof()

    def _failure(self, reason: str) -> AuthenticationFailed:
        return self._owner.refusals.note(format_address(self._address), reason)
