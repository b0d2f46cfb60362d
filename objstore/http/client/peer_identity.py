"""The caller's side of cluster identity (core/wire/identity.py): a response from the wrong server never counts.

A server checks the target header of each request itself. Releases up to 0.6 compare no protocol number, and the first
of them ignore that header too, so the caller probes the server behind a new connection, at most once per RECHECK_S and
address. A pooled connection needs no further check, because it cannot move to another server.

The probe runs before the first request. If it times out, the request is sent and the probe is repeated when the
response arrives; a frozen server therefore does not delay requests to the other replicas for long.
"""

import logging
import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.core.hashing import HashSecrets
from objstore.core.wire.identity import REFUSED, cluster_id, other_protocol, target_header
from objstore.http.client.errors import PeerError, WrongServer
from objstore.http.client.refusals import PeerRefusals
from objstore.http.status import HTTPStatus
from objstore.http.transport.traffic import TrafficSource
from objstore.runtime.net.listen import Address, format_address

RECHECK_S = 2.0
"""How long the result of a probe applies to new connections."""
BEFORE_REQUEST_S = 0.25
"""Timeout of each request of a probe that delays a request."""
AFTER_RESPONSE_S = 2.0
"""Timeout of each request of a probe to a server that has just responded."""
BACK_OFF_S = 30.0
"""For how long requests are not delayed again after a probe of their server has failed."""
LOG_EVERY_S = 60.0
_NEXT_STEP = "stop that server or give it another address, then start the one that the rings expect there"

_log = logging.getLogger("objstore.peers")


class ProbeResponse(NamedTuple):
    """The response to a probe. headers has lower-case names."""

    status: int
    headers: Mapping[str, str]
    body: bytes


Send = Callable[[str, str], ProbeResponse]
"""Takes a method and a path, sends that request and returns the response. Raises PeerError."""


@dataclass(frozen=True, slots=True)
class ClusterIdentity:
    """The cluster of this process.

    cluster: Its ID, or "" for a tool that also asks the servers of other clusters.
    traffic: The rules by which connections prove the cluster key.
    node_at: Returns the id of the member that has a storage server at an address, or "".
    """

    cluster: str
    traffic: TrafficSource = field(compare=False)
    node_at: Callable[[Address], str] = field(default=lambda address: "", compare=False)
    refusals: PeerRefusals = field(default_factory=PeerRefusals, compare=False)

    @classmethod
    def of(cls, secrets: HashSecrets, traffic: TrafficSource) -> ClusterIdentity:
        return cls(cluster_id(secrets), traffic)

    def header(self, address: Address) -> tuple[str, str]:
        return target_header(self.cluster, format_address(address), self.node_at(address))

    def probe(self, send: Send) -> str:
        """Returns why a server must not be used and what to do, or "" if it is the right one or cannot be identified.

        send must add header() to its request. Raises PeerError.
        """
        headers = send("OPTIONS", "/").headers
        return f"{headers[REFUSED]}; {_NEXT_STEP}" if REFUSED in headers else other_protocol(headers)


_current: ContextVar[ClusterIdentity] = ContextVar("the identity of calling_as()")


def current_identity() -> ClusterIdentity:
    """Returns the identity for the clients that a factory builds. Raises LookupError outside calling_as().

    A new thread, green or native, is outside it. Code that builds a client later must keep the identity.
    """
    return _current.get()


@contextmanager
def calling_as(identity: ClusterIdentity) -> Iterator[None]:
    """Passes an identity to the factories of servers, filters and daemons, whose signatures have no place for it."""
    token = _current.set(identity)
    try:
        yield
    finally:
        _current.reset(token)


class PeerVerifier:
    """Verifies the identity of the server at one address, for one pool. Each request to it carries `header`."""

    def __init__(
        self,
        identity: ClusterIdentity,
        address: Address,
        sender: Callable[[float], Send],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """sender takes a timeout and returns the function that sends the requests of a probe."""
        self.header = identity.header(address)
        self._identity = identity
        self._address = address
        self._name = format_address(address)
        self._sender = sender
        self._clock = clock
        self._problem = ""
        self._probed_s = self._no_delay_until_s = self._logged_s = -math.inf

    def check_before_request(self) -> bool:
        """Checks a new connection. False means that check_after_response() must follow. Raises WrongServer."""
        # A new node may have joined at the address of one that was removed.
        self.header = self._identity.header(self._address)
        now_s = self._clock()
        if now_s - self._probed_s >= RECHECK_S and now_s >= self._no_delay_until_s:
            # Set first, so that concurrent connections do not start probes of their own.
            self._no_delay_until_s = now_s + BACK_OFF_S
            self._probe(BEFORE_REQUEST_S)
        self._raise_if_wrong()
        return self._clock() - self._probed_s < RECHECK_S

    def check_after_response(self) -> bool:
        """Completes the check. False means that the server is still unidentified and the connection must not be reused.

        Raises WrongServer.
        """
        is_known = self._clock() - self._probed_s < RECHECK_S or self._probe(AFTER_RESPONSE_S)
        self._raise_if_wrong()
        return is_known

    def check_response(self, status: int, headers: Mapping[str, str]) -> None:
        """Raises AuthenticationFailed or WrongServer if the server has refused the caller instead of the request."""
        if status == HTTPStatus.UNAUTHORIZED:
            raise self._identity.refusals.note(self._name, headers.get(REFUSED, "the server responded with 401"))
        if REFUSED in headers:
            raise self.refusal(f"{headers[REFUSED]}; {_NEXT_STEP}")

    def refusal(self, reason: str) -> WrongServer:
        """Returns the error for a wrong server, and logs it at most once per LOG_EVERY_S."""
        if self._clock() - self._logged_s >= LOG_EVERY_S:
            self._logged_s = self._clock()
            _log.error("peer=%s reason=%r: this server is not used", self._name, reason)
        return WrongServer(f"{self._name}: {reason}")

    def _probe(self, timeout_s: float) -> bool:
        """Returns whether the server responded. If it did not, a server that was wrong stays so until the next
        probe."""
        try:
            self._problem = self._identity.probe(self._sender(timeout_s))
        except PeerError:
            if self._problem:
                self._probed_s, self._no_delay_until_s = self._clock(), -math.inf
            return False
        self._probed_s, self._no_delay_until_s = self._clock(), -math.inf
        return True

    def _raise_if_wrong(self) -> None:
        if self._problem:
            raise self.refusal(self._problem)
