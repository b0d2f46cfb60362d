"""The ObjectReader of a replicated policy, which takes the whole object from one replica.

With strong consistency, that replica is chosen by a quorum read (read/object_quorum.py), which needs no request if a
majority of the replicas is on this node. Otherwise the first usable response wins (read/first_response.py).
"""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import filterfalse

from objstore.backend.consistency.quorum import majority
from objstore.backend.peers.exchange import (
    SMALL_BODY_BYTES,
    BackendExchange,
    BackendRequest,
    LocalResponse,
    wait_for_completed,
)
from objstore.core.wire.consistency.times import STALE, ReplicaTimes, timestamp_in
from objstore.core.wire.object_read import CHANGED, VERIFIED, WRITTEN
from objstore.core.wire.request import DAMAGED
from objstore.http.client.errors import PeerError
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.listing_witness import witnessed
from objstore.proxy.server.read.first_response import FirstResponseRead
from objstore.proxy.server.read.object_body import CHUNK_BYTES, Extent, ObjectBody
from objstore.proxy.server.read.object_quorum import LocalQuorumRead, ObjectQuorumRead, may_be_in_flight
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

ReplicaChoice = FirstResponseRead | ObjectQuorumRead | LocalQuorumRead
"""A finished read. It has a `winner` whose body is unread, or else a `status` and `heads`."""
_CONDITIONS = frozenset({"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "range"})
"""The headers that are dropped when a body is resumed."""
_CONFIRM_TIMEOUT_S = 0.3
"""How long the proxy waits for a server that failed in mid-body to confirm that it still has the object."""
_BROKEN_READS_AT_MOST = 4


class ReplicatedReader:
    """Reads one object of a replicated policy. See ObjectReader for the methods' arguments."""

    __slots__ = ("_services", "_place", "_use_replication", "_is_vouched", "_lost")

    def __init__(self, services: Services, place: RingLocation, use_replication: bool) -> None:
        self._services = services
        self._place = place
        self._use_replication = use_replication
        self._is_vouched = True
        self._lost: ReplicaTimes | None = None

    def read(
        self, request: BackendRequest, name: str, *, is_newest: bool = False, is_agreed: bool = False
    ) -> ObjectReadResult:
        local = self._agreed_locally(request, is_agreed)
        if local is not None and (found := local[1]).head.status == HTTPStatus.OK:
            return ObjectReadResult(found.head.status, found.head.headers, found.body)
        result = self._read(request, name, is_newest, is_agreed, local)
        return result if self._is_vouched else self._witnessed(result, self._read, request, name, is_newest, is_agreed)

    def _witnessed(
        self, result: ObjectReadResult, read: Callable[..., ObjectReadResult], *arguments: object
    ) -> ObjectReadResult:
        return witnessed(self._services, self._place, self._use_replication, result, partial(read, *arguments))

    def _read(
        self,
        request: BackendRequest,
        name: str,
        is_newest: bool,
        is_agreed: bool,
        local: tuple[ReplicaLocation, LocalResponse] | None = None,
    ) -> ObjectReadResult:
        stall_s = self._place.settings.recoverable_node_timeout
        for _ in range(_BROKEN_READS_AT_MOST):
            read = (
                self._choice(request, local)
                if local
                else self._choose_by_requests(request, is_newest, is_agreed, False)
            )
            winner = read.winner
            if winner is None:
                return _absence(read)
            head = winner.head
            assert head is not None
            length = head.length
            if length is None:
                winner.discard()
                break
            if length > SMALL_BODY_BYTES:
                extent = Extent.of(head.status, head.headers, length)
                request = request.of_latest(head.headers)
                resumer = _Resumer(self._services, self._place, request, head.headers, self._use_replication, extent)
                streamed = ObjectBody(winner, length, extent or Extent(0, length), resumer.resume, stall_s, name)
                return ObjectReadResult(head.status, head.headers, streamed)
            try:
                body = winner.connection.read_all(length, stall_s)
            except PeerError as error:
                winner.fail(error)
                self._services.faults.failed(winner.node, error)
                continue
            winner.connection.release()
            return ObjectReadResult(head.status, head.headers, body)
        return ObjectReadResult(HTTPStatus.SERVICE_UNAVAILABLE, {})

    def head(
        self, request: BackendRequest, *, is_newest: bool = False, is_agreed: bool = False, is_thorough: bool = False
    ) -> ObjectReadResult:
        result = self._head(request, is_newest, is_agreed, is_thorough)
        return result if self._is_vouched else self._witnessed(result, self._head, request, is_newest, is_agreed, False)

    def _head(self, request: BackendRequest, is_newest: bool, is_agreed: bool, is_thorough: bool) -> ObjectReadResult:
        self._lost = None
        read = self.choose(request, is_newest=is_newest, is_agreed=is_agreed, is_thorough=is_thorough)
        if read.winner is None:
            return _absence(read)._replace(lost=self._lost)
        head = read.winner.head
        assert head is not None
        read.winner.discard()
        return ObjectReadResult(head.status, head.headers, b"")

    def choose(
        self, request: BackendRequest, *, is_newest: bool = False, is_agreed: bool = False, is_thorough: bool = False
    ) -> ReplicaChoice:
        """Sends the request, and finds the replica whose response is used."""
        local = None if is_thorough else self._agreed_locally(request, is_agreed)
        if local is not None:
            return self._choice(request, local)
        return self._choose_by_requests(request, is_newest, is_agreed, is_thorough)

    def _choice(self, request: BackendRequest, local: tuple[ReplicaLocation, LocalResponse]) -> ReplicaChoice:
        read = LocalQuorumRead(request, *local)
        return read if CHANGED in local[1].head.headers else self._choose_handoff(request, read)

    def _agreed_locally(self, request: BackendRequest, is_agreed: bool) -> tuple[ReplicaLocation, LocalResponse] | None:
        """Returns the result of a quorum read, if one is wanted and this node's own drives are enough for it."""
        services, place = self._services, self._place
        finder = services.caller.finder
        if finder is None or self._use_replication or not (is_agreed or place.settings.is_strong):
            return None
        primaries, move = place.primaries, place.ring.moves.get(place.partition)
        usable = [*filterfalse(services.errors.is_limited, primaries)]
        if move is not None:
            usable = [node for node in usable if node.id != move.destination]  # It does not count alone.
        local = finder.agreed(usable, majority(len(primaries)), request)
        is_unknown = local is not None and CHANGED not in local[1].head.headers
        return None if is_unknown and (move is not None or len(usable) < len(primaries)) else local

    def _choose_by_requests(
        self, request: BackendRequest, is_newest: bool, is_agreed: bool, is_thorough: bool
    ) -> ReplicaChoice:
        services, place, use_replication = self._services, self._place, self._use_replication
        primaries, move = place.primaries, place.ring.moves.get(place.partition)
        if not (place.settings.is_strong or is_agreed) or (len(primaries) == 1 and move is None):
            answers_required = len(primaries) if is_newest else 1
            read = services.read(place, request, answers_required=answers_required, use_replication=use_replication)
            self._is_vouched = len(primaries) > 1 or STALE not in read.heads.get(read.status, ())
            self._lost = read.lost if len(primaries) == 1 else None
            return read
        calls = services.primary_calls(place, request, use_replication)
        quorum_read = ObjectQuorumRead(calls, services.clock, is_thorough=is_thorough)
        quorum_read.run()
        self._is_vouched = quorum_read.is_vouched
        if calls.has_differing_heads:
            return quorum_read
        if quorum_read.lost is not None:
            self._lost = quorum_read.lost
            return self._spare_copy(request, quorum_read.lost) or quorum_read
        return self._choose_handoff(request, quorum_read) if quorum_read.knows_nothing else quorum_read

    def _spare_copy(self, request: BackendRequest, lost: ReplicaTimes) -> FirstResponseRead | None:
        """Reads from a handoff a version that all members have lost."""
        read = self._services.read_handoffs(self._place, request, self._use_replication)
        if read.winner is None:
            return None
        if read.winner.head is not None and ReplicaTimes.of(True, read.winner.head.headers) == lost:
            return read
        read.winner.discard()
        return None

    def _choose_handoff(
        self, request: BackendRequest, quorum_read: ObjectQuorumRead | LocalQuorumRead
    ) -> ReplicaChoice:
        """Reads from the handoffs an object of which no primary has a record.

        A recent object is first pushed to the primaries, which then decide, because the next read may not reach that
        handoff.
        """
        services, place = self._services, self._place
        read = services.read_handoffs(place, request, self._use_replication)
        if read.winner is None:
            quorum_read.status = HTTPStatus.NOT_FOUND
            return quorum_read
        assert read.winner.head is not None
        if not may_be_in_flight(timestamp_in(read.winner.head.headers, CHANGED), services.clock):
            return read
        calls = services.primary_calls(place, request, self._use_replication)
        calls.repair_push_from(read.winner.node, list(calls.nodes))
        quorum_read = ObjectQuorumRead(calls, services.clock)
        quorum_read.run()
        if quorum_read.knows_nothing:
            return read
        read.winner.discard()
        return quorum_read


def _absence(read: ReplicaChoice) -> ObjectReadResult:
    status = read.status
    return ObjectReadResult(status, read.heads.get(status, {}))


class _Resumer:
    """Finds another replica with exactly the same data for the rest of a body.

    extent: The part of the object that the client gets, or None for several ranges. Those are requested again, and the
    start of the new response is skipped. Offsets then refer to the response instead of the object.
    """

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        request: BackendRequest,
        headers: dict[str, str],
        replicated: bool,
        extent: Extent | None,
    ) -> None:
        self._services = services
        self._place = place
        self._request = request
        self._headers = headers
        self._is_multipart = extent is None
        self._is_verified = VERIFIED in headers
        self._first = 0 if extent is None else extent.start
        self._replicated = replicated
        self._broken: set[int] = set()

    def resume(self, broken: BackendExchange, first: int, last: int) -> BackendExchange | None:
        assert broken.failure is not None
        self._services.faults.failed(broken.node, broken.failure)
        # What the server has sent must be right: it was nothing, it was verified, or the copy has not been rejected.
        if not (first == self._first or self._is_verified or self._may_resume(broken.node)):
            return None
        self._first = first
        self._broken.add(broken.node.id)
        headers = [item for item in self._request.headers if item[0].lower() not in _CONDITIONS]
        if self._is_multipart:
            headers += [item for item in self._request.headers if item[0].lower() == "range"]
        else:
            headers.append(("Range", f"bytes={first}-{last}"))
        request = BackendRequest("GET", self._request.path, headers)
        for node in self._others():
            exchange = self._services.caller.start(node, request, use_replication=self._replicated)
            deadline_s = green.monotonic() + self._place.settings.node_timeout
            if exchange.failure is None and not wait_for_completed([exchange], deadline_s):
                exchange.discard()
                continue
            if exchange.head is None:
                continue
            if self._continues(exchange.head, first, last) and (not self._is_multipart or self._skip(exchange, first)):
                self._is_verified = VERIFIED in exchange.head.headers
                return exchange
            exchange.discard()
        return None

    def _continues(self, head: ResponseHead, first: int, last: int) -> bool:
        same = ("etag", WRITTEN, "content-type", "content-length") if self._is_multipart else ("etag", WRITTEN)
        return (
            head.status == HTTPStatus.PARTIAL_CONTENT
            and all(head.headers.get(name) == self._headers.get(name) for name in same)
            and (self._is_multipart or head.headers.get("content-range", "").startswith(f"bytes {first}-{last}/"))
        )

    def _skip(self, exchange: BackendExchange, count: int) -> bool:
        """Reads and drops the start of a body. Returns False if the server fails."""
        stall_s = self._place.settings.recoverable_node_timeout
        try:
            while count and (piece := exchange.connection.read_some(min(count, CHUNK_BYTES), stall_s)):
                count -= len(piece)
        except PeerError as error:
            self._services.faults.failed(exchange.node, error)
        return count == 0

    def _others(self) -> Iterator[ReplicaLocation]:
        """Yields the replicas in read order, with those that have failed last, because a server may have restarted."""
        nodes = list(self._place.order.reading(self._place.ring, self._place.partition).nodes)
        yield from (node for node in nodes if node.id not in self._broken)
        yield from (node for node in nodes if node.id in self._broken)

    def _may_resume(self, node: ReplicaLocation) -> bool:
        """Returns False if the failed server is up and no longer has this copy, so that its bytes cannot be trusted."""
        headers = [item for item in self._request.headers if item[0].lower() not in _CONDITIONS]
        request = BackendRequest("HEAD", self._request.path, headers)
        exchange = self._services.caller.start(node, request, use_replication=self._replicated)
        if exchange.failure is None and not wait_for_completed([exchange], green.monotonic() + _CONFIRM_TIMEOUT_S):
            exchange.discard()
            return True
        head = exchange.head
        if head is None:
            return True
        exchange.discard()
        if head.status == HTTPStatus.NOT_FOUND or DAMAGED in head.headers:
            return False
        if head.status == HTTPStatus.OK:
            return head.headers.get(WRITTEN) == self._headers.get(WRITTEN)
        return True
