"""One non-blocking request to one server, so that a single green thread can drive requests to many servers.

BackendCaller.start() connects and sends. An idle connection makes that immediate, whereas a new one can take up to the
connect timeout. BackendCaller.connect() and send() do the same in two steps, for callers that first need to know which
servers are reachable. poll() checks for a response, and wait_for_completed() waits for one of several exchanges.

An exchange completes once, with either `head` or `failure`. The head is the final one, or the 100 Continue if an
interim response was requested. A peer's failure raises no exception. The proxy's reads and writes are built on this.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple, Protocol, cast
from urllib.parse import quote

from objstore.core.wire.consistency.times import TIMES
from objstore.core.wire.entries import path_of_latest
from objstore.http.client.connection import PeerConnection
from objstore.http.client.errors import BadResponse, PeerBroken, PeerError
from objstore.http.client.times_line import TimesCall
from objstore.http.client.write_channels import RecordCall, RecordConnection, WriteChannel
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import LOST
from objstore.runtime.concurrency.watch import SWEEP_S

_FINAL = HTTPStatus.OK
"""The lowest status that ends an exchange."""
INTERIM_AT_MOST = 8
"""The most interim responses that one poll skips. A peer that sends them endlessly must not hold the proxy."""
DRAIN_BYTES = 4096
"""The most bytes that are drained from an unwanted response."""
SMALL_BODY_BYTES = 65536
"""The largest body that is read whole, such as an error message."""


class Pool(Protocol):
    """The part of http.client.ConnectionPool that an exchange uses. Tests script it (tests.support.peers)."""

    def connect(self, host: str, port: int, timeout_s: float) -> PeerConnection: ...

    def connect_new(self, host: str, port: int, timeout_s: float) -> PeerConnection: ...

    def times_call(self, host: str, port: int, timeout_s: float) -> TimesCall | None: ...

    def write_channel(self, address: tuple[str, int], timeout_s: float) -> WriteChannel | None: ...

    def is_unreachable(self, address: tuple[str, int]) -> bool: ...


class BackendRequest(NamedTuple):
    """A request without its drive. `path` is /partition/account…, percent-encoded, with the query.

    subject: The partition, name and name hash of the object in `path`, if the caller has them at hand.
    """

    method: str
    path: str
    headers: Sequence[tuple[str, str]]
    body: bytes = b""
    subject: tuple[str, str, str] | None = None

    def of_latest(self, headers: Mapping[str, str]) -> BackendRequest:
        """Returns the request for the entry that a response describes, if this one names a whole key."""
        path = path_of_latest(self.path, headers)
        return self if path is self.path else self._replace(path=path, subject=None)

    def target(self, node: ReplicaLocation) -> str:
        return _device_prefix(node.name) + self.path


@lru_cache(maxsize=4096)
def _device_prefix(device: str) -> str:
    return f"/{quote(device)}"


class CachedFile(Protocol):
    """An open file on this node (backend/peers/local/open_archive.py)."""

    @property
    def fd(self) -> int: ...

    def read_cached(self, buffer: memoryview, offset: int) -> bool:
        """Fills the buffer. Returns False if that fails or would wait for the drive."""

    def close(self) -> None: ...


@dataclass(slots=True)
class LocalResponse:
    """A complete response from a local read. It has the methods of a Connection that are used after the head.

    file: Takes the place of the body in the response of LocalReader.archives() for a large archive.
    """

    head: ResponseHead
    body: bytes
    file: CachedFile | None = None

    def read_all(self, limit_bytes: int, timeout_s: float) -> bytes:
        return self.body

    def release(self) -> None: ...

    def close(self) -> None:
        if self.file is not None:
            self.file.close()

    def abort(self) -> None: ...


class LocalReader(Protocol):
    """A reader that can produce a response without a request to the server (backend/peers/local/objects.py)."""

    def has(self, node: ReplicaLocation) -> bool:
        """Returns whether the reader may be able to respond for this replica."""

    def respond(self, node: ReplicaLocation, request: BackendRequest) -> LocalResponse | None: ...

    def agreed(
        self, nodes: Sequence[ReplicaLocation], count: int, request: BackendRequest
    ) -> tuple[ReplicaLocation, LocalResponse] | None:
        """Returns one replica's response, if `count` of these replicas are known to have the same version."""

    def archives(
        self, nodes: Sequence[ReplicaLocation], count: int, request: BackendRequest
    ) -> list[LocalResponse] | None:
        """Returns the responses of the first `count` drives to the request, and of the others to TIMES, or None."""


@dataclass(frozen=True, slots=True)
class BackendCaller:
    """Starts exchanges with servers, over the replication network if use_replication is passed."""

    pool: Pool
    connect_timeout_s: float
    send_timeout_s: float
    finder: LocalReader | None = None

    def start(
        self,
        node: ReplicaLocation,
        request: BackendRequest,
        *,
        slot: int = 0,
        interim: bool = False,
        use_replication: bool = False,
    ) -> BackendExchange:
        exchange = BackendExchange(node, slot=slot, interim=interim)
        if (
            self.finder is not None
            and not use_replication
            and (found := self.finder.respond(node, request)) is not None
        ):
            exchange.complete_locally(request, found)
            return exchange
        address = node.replication_address if use_replication else node.address
        exchange.connect(self, address, is_times=request.method == TIMES)
        exchange.send(request)
        return exchange

    def connect(
        self, node: ReplicaLocation, *, slot: int = 0, interim: bool = False, use_replication: bool = False
    ) -> BackendExchange:
        """Returns an exchange that has connected or failed, and has not sent anything yet."""
        exchange = BackendExchange(node, slot=slot, interim=interim)
        exchange.connect(self, node.replication_address if use_replication else node.address)
        return exchange

    def adopt(self, node: ReplicaLocation, call: RecordCall, *, slot: int, use_replication: bool) -> BackendExchange:
        """Works like connect(), for a request that is under way as a record. It is sent only if that is declined."""
        exchange = BackendExchange(node, slot=slot, interim=False)
        exchange.adopt(self, node.replication_address if use_replication else node.address, call)
        return exchange


class BackendExchange:
    """One request and its response. `slot` is the caller's number for it.

    After the exchange has completed with a head, read the body and release() the connection.
    """

    __slots__ = (
        "node",
        "slot",
        "head",
        "failure",
        "started_s",
        "_lost_at_start_s",
        "_deadline_s",
        "_lost_at_deadline_s",
        "_request",
        "_connection",
        "_caller",
        "_address",
        "_wants_interim",
    )

    def __init__(self, node: ReplicaLocation, *, slot: int, interim: bool) -> None:
        self.node = node
        self.slot = slot
        self.head: ResponseHead | None = None
        self.failure: PeerError | None = None
        self.started_s = green.monotonic()
        self._lost_at_start_s = self._deadline_s = self._lost_at_deadline_s = 0.0
        self._request: BackendRequest | None = None
        self._connection: PeerConnection | TimesCall | None = None
        self._caller: BackendCaller | None = None
        self._address = ("", 0)
        self._wants_interim = interim

    def connect(self, caller: BackendCaller, address: tuple[str, int], *, is_times: bool = False) -> None:
        """Opens the connection. With is_times, the connection may carry only a TIMES request."""
        self._caller = caller
        self._address = address
        self._lost_at_start_s = LOST.total_s()
        try:
            if is_times:
                self._connection = caller.pool.times_call(*address, caller.connect_timeout_s)
            if self._connection is None:
                self._connection = caller.pool.connect(*address, caller.connect_timeout_s)
        except PeerError as error:
            self._failed(error)

    def adopt(self, caller: BackendCaller, address: tuple[str, int], call: RecordCall) -> None:
        """Takes a record in place of a connection."""
        self._caller, self._address, self._connection = caller, address, cast(PeerConnection, RecordConnection(call))
        self._lost_at_start_s = LOST.total_s()

    def send(self, request: BackendRequest) -> None:
        """Sends the request, once, after connect(). Sends nothing if the connection failed."""
        self._request = request
        if self.failure is not None:
            return
        try:
            assert self._connection is not None, "connect() first"
            self._send(self._connection)
        except PeerError as error:
            self._failed(error)

    def complete_locally(self, request: BackendRequest, found: LocalResponse) -> None:
        """Completes the exchange with a local response, instead of connect() and send()."""
        self._request, self._connection, self.head = request, cast(PeerConnection, found), found.head

    @property
    def request(self) -> BackendRequest:
        assert self._request is not None, "nothing was sent yet"
        return self._request

    @property
    def connection(self) -> PeerConnection:
        assert self._connection is not None, "the exchange has failed"
        return cast(PeerConnection, self._connection)

    @property
    def is_complete(self) -> bool:
        return self.head is not None or self.failure is not None

    def deadline_s(self, timeout_s: float) -> float:
        """Returns the monotonic time at which the exchange has had this much running time, unless more is lost."""
        return self.started_s + timeout_s + (LOST.total_s() - self._lost_at_start_s)

    def poll(self) -> bool:
        """Reads the response head if the hub has reported data. Returns True once the exchange has completed."""
        if self.head is not None or self.failure is not None:
            return True
        connection = self._connection
        assert connection is not None, "an exchange without a failure has a connection"
        if connection.is_quiet:
            return False
        try:
            head = connection.try_read_head()
            skipped = 0
            while head is not None and head.status < _FINAL and not self._wants_interim:
                skipped += 1
                if skipped > INTERIM_AT_MOST:
                    raise BadResponse(f"more than {INTERIM_AT_MOST} interim responses in a row")
                head = connection.try_read_head()
            self.head = head
        except PeerError as error:
            self._failed(error)
        return self.head is not None or self.failure is not None

    def expect_final(self) -> None:
        """Reopens the exchange after a 100 Continue, so that it completes again with the final response."""
        self.head = None
        self._wants_interim = False

    def read_body(self, timeout_s: float, limit_bytes: int = SMALL_BODY_BYTES) -> bytes | None:
        """Returns the whole body and releases the connection to the pool. Returns None if the connection fails."""
        try:
            body = self.connection.read_all(limit_bytes, timeout_s)
        except PeerError as error:
            self._failed(error)
            return None
        self.connection.release()
        return body

    def discard(self) -> None:
        """Discards an unwanted response. The connection is reused if nothing is left to read, and closed otherwise."""
        if self._connection is None:
            return
        head = self.head
        if head is not None and head.length == 0 and head.status >= HTTPStatus.OK:
            self.read_body(0)
        else:
            self._connection.close()

    def let_go(self, timeout_s: float) -> None:
        """Discards a response whose head has arrived. A short body is drained, so that the connection can be reused."""
        assert self.head is not None
        if self.head.length is not None and self.head.length <= DRAIN_BYTES:
            self.read_body(timeout_s)
        else:
            self.discard()

    def fail(self, error: PeerError) -> None:
        """Fails the exchange. The request may still arrive, which is harmless or even useful for a timestamped
        write."""
        self._failed(error)

    def abort(self, error: PeerError) -> None:
        """Fails the exchange and ensures that no part of the request arrives later (Connection.abort)."""
        if self._connection is not None:
            self._connection.abort()
        self.head, self.failure = None, error

    def _send(self, connection: PeerConnection | TimesCall) -> None:
        assert self._caller is not None
        self._connection = connection
        request = self.request
        method, target, timeout_s = request.method, request.target(self.node), self._caller.send_timeout_s
        if len(request.body) > SMALL_BODY_BYTES and method == "PUT" and isinstance(connection, PeerConnection):
            # The body may not fit into the socket's buffer, and a frozen server must not delay the other replicas.
            connection.send_request(method, target, request.headers, timeout_s=timeout_s)
            connection.send_in_background(request.body, timeout_s)
        else:
            connection.send_request(method, target, request.headers, request.body, timeout_s=timeout_s)

    def _failed(self, error: PeerError) -> None:
        connection = self._connection
        if connection is not None:
            connection.close()
            # An idle connection can die unnoticed. The server has not seen the request, so it is sent once more.
            if isinstance(error, PeerBroken) and connection.is_reused and not connection.has_answer_begun:
                assert self._caller is not None
                self._connection = None
                try:
                    self._send(self._caller.pool.connect_new(*self._address, self._caller.connect_timeout_s))
                    return
                except PeerError as again:
                    error = again
                    if self._connection is not None:
                        self._connection.close()
        self.head = None
        self.failure = error


def wait_for_completed(
    exchanges: Sequence[BackendExchange], deadline_s: float, latest_s: float = math.inf
) -> list[BackendExchange]:
    """Waits for exchanges to complete and returns them. Returns [] if the deadline (green.monotonic) passes first.

    The deadline is postponed by the time that was lost (runtime/concurrency/running_time.py) since the first call with
    it, so a caller can collect all responses under one deadline. It must not compare that with the clock itself.

    latest_s: A deadline that is never postponed, for responses that must not use up a promise or a lease.
    """
    is_over = not exchanges
    while True:
        completed = [exchange for exchange in exchanges if exchange.poll()]
        # A response that arrives at the deadline still counts.
        if completed or is_over:
            return completed
        first, *others = [exchange.connection for exchange in exchanges]
        since_s = lost_s = LOST.total_s()
        for exchange in exchanges:
            if exchange._deadline_s != deadline_s:
                exchange._deadline_s, exchange._lost_at_deadline_s = deadline_s, lost_s
            elif exchange._lost_at_deadline_s < since_s:
                since_s = exchange._lost_at_deadline_s
        now_s, until_s = green.monotonic(), min(deadline_s + (lost_s - since_s), latest_s)
        if now_s >= until_s:
            is_over = True
        elif latest_s == math.inf:
            is_over = not first.wait_for_head(until_s, others)
        else:
            with green.deadline(latest_s - now_s + SWEEP_S):  # It ends the wait only if that has been postponed.
                is_over = not first.wait_for_head(until_s, others)
