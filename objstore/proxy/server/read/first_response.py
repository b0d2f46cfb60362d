"""A read from one of several replicas: the first usable response wins, so a slow replica does not delay the client.

The replicas are queried in order. The proxy moves on to the next when one fails or has no record of the name. With
concurrent_gets it also sends a hedged request after `concurrency_s` without a response. A slow request is abandoned
only after `answer_s`. ReadPlan picks the winner, whose connection is handed over with the body unread.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from objstore.backend.consistency.in_sync_replicas import is_ring_outdated
from objstore.backend.peers.exchange import BackendCaller, BackendExchange, BackendRequest, wait_for_completed
from objstore.core.wire.consistency.times import PRIMARIES, STALE, ReplicaTimes, primaries_in, timestamp_in
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.core.wire.request import DAMAGED
from objstore.http.client.errors import PeerTimedOut
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.proxy.server.nodes.order import ReadCandidates, Timings
from objstore.proxy.server.read.plan import ReadPlan, ReplicaResponse
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green


@dataclass(frozen=True, slots=True)
class ReadTimeouts:
    """The timeouts of a read, in seconds.

    answer_s: The time that a replica has to respond.
    concurrency_s: The delay before a hedged request; None disables hedging.
    straggler_s: The wait for responses that are no longer needed.
    """

    answer_s: float
    concurrency_s: float | None
    straggler_s: float


class FirstResponseRead:
    """One read. After run(), the result is `winner` (its head is final, its body unread), or `status` and `heads`."""

    def __init__(
        self,
        caller: BackendCaller,
        faults: FaultLog,
        times: ReadTimeouts,
        request: BackendRequest,
        plan: ReadPlan,
        *,
        timings: Timings | None = None,
        use_replication: bool = False,
        strong_count: int = 0,
    ) -> None:
        """strong_count: With strong consistency, the number of primaries in this proxy's ring."""
        self._strong_count = strong_count
        self._needs_more_replicas = self._has_met_damage = False
        self._caller = caller
        self._faults = faults
        self._times = times
        self._request = request
        self._timings = timings
        self._use_replication = use_replication
        self.plan = plan
        self.winner: BackendExchange | None = None
        self.heads: dict[int, dict[str, str]] = {}
        self.lost: ReplicaTimes | None = None
        """The version that a primary has reported as lost."""
        self._active: list[BackendExchange] = []

    @property
    def status(self) -> int:
        """The final status, which is the winner's if there is one."""
        if self.is_damaged:
            return HTTPStatus.SERVICE_UNAVAILABLE
        if self.winner is not None:
            assert self.winner.head is not None
            return self.winner.head.status
        return self.plan.final()

    @property
    def is_damaged(self) -> bool:
        """Whether a primary has lost the data, and no other has it. Neither a handoff nor a 404 can then be trusted."""
        return self._has_met_damage and (self.winner is None or self.winner.node.index is None)

    def run(self, whom: ReadCandidates, at_once: int = 1) -> BackendExchange | None:
        """Runs the read. at_once is the number of initial requests: all primaries if the newest copy is wanted."""
        self._query(whom.nodes, at_once)
        if self.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._query(iter(whom.doubtful), at_once)
        if self.is_damaged:
            self._let_go(self.winner)
            self.winner = None
        return self.winner

    def _query(self, nodes: Iterator[ReplicaLocation], at_once: int) -> None:
        has_more = True
        for _ in range(at_once):
            has_more = has_more and self._query_next(nodes)
        try:
            while self._active or has_more:
                if self.plan.is_over:
                    break
                if not self._active:
                    has_more = self._query_next(nodes)
                    continue
                completed = wait_for_completed(self._active, self._deadline_s(has_more))
                for exchange in completed:
                    self._active.remove(exchange)
                    self._record(exchange, is_alone=len(completed) == 1 and not self._active)
                    if not self.plan.is_over and has_more and (self.winner is None or exchange.head is None):
                        has_more = self._query_next(nodes)
                if not completed:
                    if has_more and self._times.concurrency_s is not None:
                        self._mark_unresponsive(self._times.concurrency_s)
                        has_more = self._query_next(nodes)
                    elif not self._drop_timed_out():
                        break
        finally:
            for exchange in self._active:
                exchange.discard()
            self._active.clear()

    def _deadline_s(self, has_more: bool) -> float:
        now_s = green.monotonic()
        if has_more and self._times.concurrency_s is not None:
            return now_s + self._times.concurrency_s
        if self.winner is not None or self.plan.final() < HTTPStatus.INTERNAL_SERVER_ERROR:
            # The result is known, so stragglers get a short wait rather than the whole timeout.
            return now_s + self._times.straggler_s
        return min(exchange.deadline_s(self._times.answer_s) for exchange in self._active)

    def _query_next(self, nodes: Iterator[ReplicaLocation]) -> bool:
        """Sends the request to the next reachable replica. Returns False if none is left."""
        for node in nodes:
            exchange = self._caller.start(node, self._request, use_replication=self._use_replication)
            if exchange.failure is None:
                self._active.append(exchange)
                return True
            self._faults.failed(node, exchange.failure)
            self.plan.fail(node.index is None)
        return False

    def _record(self, exchange: BackendExchange, *, is_alone: bool) -> None:
        """Records a completed exchange. is_alone is true if no other request is outstanding."""
        node, head = exchange.node, exchange.head
        is_handoff = node.index is None
        if head is None:
            assert exchange.failure is not None
            self._faults.failed(node, exchange.failure)
            self.plan.fail(is_handoff)
            return
        if self._timings is not None:
            self._timings.record(node, green.monotonic() - exchange.started_s)
        if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._has_met_damage |= DAMAGED in head.headers and not is_handoff
            if head.headers.keys() >= {DAMAGED, WRITTEN} and not is_handoff:
                self.lost = ReplicaTimes.of(True, head.headers)
            self._faults.refused(node, head.status, head.headers)
        elif self._strong_count and self._refutes_ring(node, head.headers):
            self._faults.outdated_ring(node)
        else:
            self._consider(exchange, head, is_alone=is_alone)
            return
        self.plan.fail(is_handoff)
        self._let_go(exchange)

    def _refutes_ring(self, node: ReplicaLocation, headers: dict[str, str]) -> bool:
        """Returns whether a response must be ignored because this proxy's ring is outdated.

        Servers begin to require a ring with more replicas at different times, so the first that does decides the read.
        """
        self._needs_more_replicas |= is_ring_outdated(self._strong_count, headers)
        if self._needs_more_replicas or self._strong_count > 1:
            return self._needs_more_replicas
        if node.index is not None:
            return is_ring_outdated(1, headers, node)
        # What this proxy takes for a handoff may be a new replica that has not been filled yet.
        return STALE in headers and node.id in primaries_in(headers.get(PRIMARIES, ""))

    def _consider(self, exchange: BackendExchange, head: ResponseHead, *, is_alone: bool) -> None:
        is_handoff = exchange.node.index is None
        self._keep_head(head.status, head.headers)
        if is_alone and STALE not in head.headers and self.plan.accept(head.status, is_handoff):
            self.winner = exchange
        elif self.plan.consider(ReplicaResponse.of(head.status, head.headers, is_handoff)):
            self._let_go(self.winner)
            self.winner = exchange
        else:
            self._let_go(exchange)
            if self.plan.best is None:
                self._let_go(self.winner)
                self.winner = None

    def _keep_head(self, status: int, headers: dict[str, str]) -> None:
        """Keeps the first headers of each status, except that a 404 keeps those of the newest tombstone."""
        kept = self.heads.setdefault(status, headers)
        if status == HTTPStatus.NOT_FOUND and timestamp_in(headers, CHANGED) > timestamp_in(kept, CHANGED):
            self.heads[status] = headers

    def _let_go(self, exchange: BackendExchange | None) -> None:
        if exchange is not None and exchange.head is not None:
            exchange.let_go(self._times.straggler_s)

    def _mark_unresponsive(self, timeout_s: float) -> None:
        """Marks the slow replicas as unresponsive, so that other requests do not wait for them."""
        since_s = green.monotonic() - timeout_s
        for exchange in self._active:
            if exchange.started_s <= since_s:
                self._faults.silent(exchange.node)

    def _drop_timed_out(self) -> bool:
        """Fails the requests that have timed out. Returns False if the result is known without the others."""
        if self.winner is not None or self.plan.final() < HTTPStatus.INTERNAL_SERVER_ERROR:
            for exchange in self._active:
                self._faults.failed(exchange.node, PeerTimedOut(f"no response to {exchange.request.method}"))
            return False
        now_s = green.monotonic()
        for exchange in list(self._active):
            # Use exactly the sum that the deadline used: in floating point, (a + b) - b can be less than a.
            if exchange.deadline_s(self._times.answer_s) <= now_s:
                self._active.remove(exchange)
                exchange.fail(PeerTimedOut(f"no response to {exchange.request.method}"))
                self._faults.failed(exchange.node, exchange.failure or PeerTimedOut("no response"))
                self.plan.fail(exchange.node.index is None)
        return True
