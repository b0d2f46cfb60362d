"""The client with which daemons call storage servers, one at a time or many at once.

All typed daemon clients in this package are built on it. It uses pooled connections to replication addresses, has one
timeout for heads and one for bodies, and bounds the size of responses. Every request yields a complete response or a
NodeFailure; a peer's failure raises no exception.

request_all() queries every replica of a partition in one call. A daemon that acts on the absence of a row, or removes
the last trace of a task, must know which replicas responded. A server that has timed out can be skipped for a while,
because a daemon with a hundred thousand requests cannot wait for each. An abandoned request is aborted so that it
cannot arrive later: the daemon will resend it, and late counts would be mistaken for new ones.

See doc/formats/rings.md and doc/formats/servers.md.
"""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Protocol

from objstore.backend.peers.exchange import BackendCaller, BackendExchange, BackendRequest, wait_for_completed
from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.http.client.errors import ConnectFailed, PeerBroken, PeerError, PeerTimedOut
from objstore.http.client.pool import ConnectionPool
from objstore.http.client.write_channels import WriteChannel
from objstore.http.status import HTTPStatus, is_success
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

RESPONSE_BYTES_MAX = 1 << 20
BODY_TIMEOUT_FACTOR = 6
"""The time for a whole body, as a multiple of answer_s. A peer that trickles data must not hold a daemon forever."""
REFUSAL_S = 0.1
"""A connection that fails sooner than this was refused by a node that is up."""
_LAST_BYTE = b"\n"
_BODILESS = frozenset({"GET", "HEAD"})

Address = tuple[str, int]
Headers = Sequence[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class Timeouts:
    """answer_s is the timeout for a response head. A body may take BODY_TIMEOUT_FACTOR times as long."""

    connect_s: float
    answer_s: float


@dataclass(frozen=True, slots=True)
class Reply:
    """A server's response, with any status. Header names are in lower case."""

    node: ReplicaLocation
    status: int
    headers: dict[str, str]
    body: bytes = b""

    @property
    def is_success(self) -> bool:
        return is_success(self.status)


class Unresponsive(Protocol):
    """Tracks the servers to skip. It is implemented by UnresponsiveServers and by RecentTimeouts."""

    def is_unresponsive(self, address: Address) -> bool: ...

    def note_timeout(self, address: Address) -> object: ...


class NodeClient:
    """The client of a daemon. One instance per process can serve many green threads.

    agent: The caller's name, for the servers' logs.
    pool: It has the identity with which the client proves the cluster key.
    headers: Headers for every request.
    unresponsive: The servers to skip; with None, every server is always tried.
    use_replication: Whether to use the replication network. A proxy may be unable to reach it.
    """

    def __init__(
        self,
        agent: str,
        timeouts: Timeouts,
        pool: ConnectionPool,
        *,
        headers: Headers = (),
        unresponsive: Unresponsive | None = None,
        use_replication: bool = True,
    ) -> None:
        self._use_replication = use_replication
        self._always = (*headers, ("User-Agent", f"{agent} {os.getpid()}"))
        self._timeouts = timeouts
        self._unresponsive = unresponsive
        self._pool = pool
        self._caller = BackendCaller(self._pool, timeouts.connect_s, timeouts.answer_s)

    def write_channel(self, node: ReplicaLocation) -> WriteChannel | None:
        """Returns the write channel to a replica's server, or None if writes must use HTTP."""
        return self._pool.write_channel(node.replication_address, self._timeouts.connect_s)

    def close(self) -> None:
        """Closes idle connections."""
        self._pool.close()

    def request(
        self,
        node: ReplicaLocation,
        method: str,
        path: str,
        headers: Headers = (),
        body: bytes = b"",
        *,
        answer_s: float | None = None,
        answer_bytes_max: int = RESPONSE_BYTES_MAX,
    ) -> Reply | NodeFailure:
        """Sends one request.

        path: The percent-encoded path after the drive, starting with the partition and including the query.
        answer_s: Overrides the response timeout for this request.
        """
        (result,) = self.request_all(
            (node,), method, path, headers, body, answer_s=answer_s, answer_bytes_max=answer_bytes_max
        )
        return result

    def request_all(
        self,
        nodes: Iterable[ReplicaLocation],
        method: str,
        path: str,
        headers: Headers = (),
        body: bytes = b"",
        *,
        answer_s: float | None = None,
        answer_bytes_max: int = RESPONSE_BYTES_MAX,
    ) -> list[Reply | NodeFailure]:
        """Sends the same request to many replicas at once. Returns one result per replica, in order."""
        answer_s = answer_s or self._timeouts.answer_s
        queried = list(nodes)
        results: list[Reply | NodeFailure | None] = [self._skipped(node) for node in queried]
        waiting = [
            self._started(slot, node, BackendRequest(method, path, self._lines(node, method, headers, body), body))
            for slot, node in enumerate(queried)
            if results[slot] is None
        ]
        try:
            deadline_s = green.monotonic() + answer_s
            while waiting:
                completed = wait_for_completed(waiting, deadline_s)
                for exchange in completed or waiting:
                    if not completed:
                        exchange.abort(PeerTimedOut(f"no response to {method} within {answer_s:g} s"))
                    results[exchange.slot] = self._result(exchange, answer_s, answer_bytes_max)
                waiting = [exchange for exchange in waiting if results[exchange.slot] is None]
        finally:
            for exchange in waiting:
                exchange.abort(PeerBroken(f"{method} was abandoned"))
        return [result for result in results if result is not None]

    @contextmanager
    def held_open(
        self, node: ReplicaLocation, method: str, path: str, headers: Headers, wait_s: float
    ) -> Iterator[bool]:
        """Sends a request whose body, one byte, follows only at the end of the block.

        The block begins with 100 Continue, any other response or a failure. It gets False if wait_s has passed first.
        """
        lines = [*self._lines(node, method, headers, _LAST_BYTE), ("Expect", "100-continue")]
        request = BackendRequest(method, path, lines)
        exchange = self._caller.start(node, request, interim=True, use_replication=self._use_replication)
        try:
            yield bool(wait_for_completed([exchange], green.monotonic() + wait_s))
            if exchange.head is not None and exchange.head.status == HTTPStatus.CONTINUE:
                with suppress(PeerError):
                    exchange.connection.send(_LAST_BYTE, self._timeouts.answer_s)
                    exchange.connection.read_head(self._timeouts.answer_s)
        finally:
            exchange.abort(PeerBroken(f"{method} has ended"))

    def _skipped(self, node: ReplicaLocation) -> NodeFailure | None:
        if self._unresponsive is not None and self._unresponsive.is_unresponsive(node.replication_address):
            return NodeFailure(f"{name_of(node)}: skipped after a recent timeout", is_timeout=True)
        return None

    def _lines(self, node: ReplicaLocation, method: str, headers: Headers, body: bytes) -> list[tuple[str, str]]:
        host, port = node.replication_address
        lines = [("Host", f"[{host}]:{port}" if ":" in host else f"{host}:{port}"), *headers, *self._always]
        if body or method not in _BODILESS:
            lines.append(("Content-Length", str(len(body))))
        return lines

    def _started(self, slot: int, node: ReplicaLocation, request: BackendRequest) -> BackendExchange:
        return self._caller.start(node, request, slot=slot, use_replication=self._use_replication)

    def _result(self, exchange: BackendExchange, answer_s: float, answer_bytes_max: int) -> Reply | NodeFailure:
        head = exchange.head
        if head is not None:
            body = b""
            if head.length == 0:
                exchange.discard()
            else:
                with green.deadline(answer_s * BODY_TIMEOUT_FACTOR):
                    body = exchange.read_body(answer_s, answer_bytes_max) or b""
            if exchange.failure is None:
                return Reply(exchange.node, head.status, head.headers, body)
        error = exchange.failure
        assert error is not None, "completed without a head"
        if self._unresponsive is not None and is_timeout(error, green.monotonic() - exchange.deadline_s(0)):
            self._unresponsive.note_timeout(exchange.node.replication_address)
        return NodeFailure.of_error(exchange.node, error)


def is_timeout(error: PeerError, elapsed_s: float) -> bool:
    """Returns whether a failure cost time. Only such failures cause a server to be skipped."""
    return isinstance(error, PeerTimedOut) or (isinstance(error, ConnectFailed) and elapsed_s >= REFUSAL_S)
