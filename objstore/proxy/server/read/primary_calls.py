"""Concurrent requests to the members of a partition, for operations that need responses from a majority.

The members are queried in read order, once each, until the caller has enough responses. The caller can then send
further requests to any of them. After `concurrency_s` without a response, a hedged request goes to the next member; if
none is left, the slow member gets the whole of `answer_s`. The caller interprets the responses (object_quorum.py,
database_quorum.py and the modules of proxy/server/consistency/).
"""

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

from objstore.backend.consistency.in_sync_replicas import is_ring_outdated
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.exchange import BackendCaller, BackendExchange, BackendRequest, wait_for_completed
from objstore.core.http.headers import title
from objstore.core.wire.consistency.lease import LESSEE
from objstore.core.wire.consistency.promise import PROMISE
from objstore.core.wire.consistency.times import SPREAD, TIMES, TO, devices_in
from objstore.core.wire.entries import KEY_HEAD, is_agreed_head, is_whole_key
from objstore.core.wire.incomplete import ACCEPTS_LOSS
from objstore.core.wire.object_read import WRITTEN
from objstore.core.wire.request import DAMAGED, POLICY_INDEX, TRANSACTION
from objstore.http.client.errors import ConnectRefused, PeerError, PeerTimedOut
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.proxy.server.nodes.order import Timings
from objstore.proxy.server.read.first_response import ReadTimeouts
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import monotonic_at, running_s

_KEPT = (title(POLICY_INDEX), title(TRANSACTION), title(LESSEE), title(ACCEPTS_LOSS))
_UNRESPONSIVE_FACTOR = 4
_STEP_FACTOR = 2
"""A step with a member that has already responded may take this many times `concurrency_s`, if another could serve."""


class StepStalled(Exception):
    """A step has exceeded the limit of PrimaryCalls.limit_steps(). Any of `members` can be the cause."""

    def __init__(self, *members: int) -> None:
        self.members = members


@dataclass(frozen=True, slots=True)
class PrimaryCallContext:
    """The dependencies that all such calls of a worker share. timings is None if response times are not recorded."""

    caller: BackendCaller
    faults: FaultLog
    timings: Timings | None = None


class PrimaryCalls:
    """The requests of one operation. `request` is the client's; `how_new` is the TIMES request to the other members."""

    def __init__(
        self,
        means: PrimaryCallContext,
        times: ReadTimeouts,
        request: BackendRequest,
        primaries: Sequence[ReplicaLocation],
        use_replication: bool,
        strong_count: int = 0,
    ) -> None:
        """Takes as `primaries` all members of the partition, in the order in which to query them.

        strong_count: With strong consistency, the number of primaries in this proxy's ring.
        """
        self._strong_count = strong_count
        self._context = means
        self._times = times
        self._use_replication = use_replication
        self.request = request
        kept = [item for item in request.headers if item[0] in _KEPT]
        self.how_new = BackendRequest(TIMES, request.path.partition("?")[0], [("Host", "localhost"), *kept])
        self.nodes = {node.index or 0: node for node in primaries}
        self.seats = replica_slots_of(primaries)
        self._waiting = deque(primaries)
        self.active: list[BackendExchange] = []
        self.has_postponed_repair = False
        self._step_s = math.inf
        self.damaged: set[int] = set()
        """The members that have reported that they have lost the data."""
        self.out_of_service: tuple[int, ...] = ()
        """The IDs of the drives that certainly serve no other proxy either."""
        self.key_heads: set[str] | None = set() if request.method != PROMISE and is_whole_key(request.path) else None
        """The heads in the responses to a read of a whole key. Once they differ, no request is sent or answered."""

    @property
    def has_differing_heads(self) -> bool:
        return bool(self.key_heads) and not is_agreed_head(self.key_heads or ())

    def leave_out(self, member: int) -> None:
        """Treats a member as unreachable. Call it before any request is sent."""
        self._waiting.remove(self.nodes[member])

    def limit_steps(self) -> None:
        """Makes a slow wait_in_step() or push raise StepStalled, if requests are hedged and a member can be spared."""
        if self._times.concurrency_s is not None and len(self.nodes) > self.seats.majority:
            self._step_s = _STEP_FACTOR * self._times.concurrency_s

    def end_of_step_s(self) -> float:
        """Returns the running time at which a step that begins now has stalled."""
        return running_s() + self._step_s

    def wait_in_step(self, until_s: float, member: int) -> list[BackendExchange]:
        """Works like wait(), for a step that needs this member. `until_s` is from end_of_step_s()."""
        if running_s() >= until_s:
            raise StepStalled(member)
        return self.wait(monotonic_at(until_s))

    def send_next(self, request: BackendRequest) -> bool:
        """Sends the request to the next reachable member. Returns False if none is left."""
        while self._waiting:
            if self.send(self._waiting.popleft(), request):
                return True
        return False

    def send_all(self, request: BackendRequest) -> None:
        while self._waiting:
            self.send(self._waiting.popleft(), request)

    def send(self, node: ReplicaLocation, request: BackendRequest) -> bool:
        if self.key_heads and self.has_differing_heads:
            return False
        exchange = self._context.caller.start(node, request, use_replication=self._use_replication)
        if exchange.failure is None:
            self.active.append(exchange)
            return True
        self._note_failure(node, exchange.failure)
        return False

    def _note_failure(self, node: ReplicaLocation, failure: PeerError) -> None:
        self._context.faults.failed(node, failure)
        if isinstance(failure, ConnectRefused):
            self.out_of_service += (node.id,)

    def wait(self, until_s: float = math.inf) -> list[BackendExchange]:
        """Waits for exchanges to complete or fail, and returns them; they are no longer active.

        Returns [] if no exchange is active, if `until_s` has passed, or after it has hedged or timed out a slow
        request.
        """
        if not self.active:
            return []
        completed = wait_for_completed(self.active, self._deadline_s(), until_s)
        for exchange in completed:
            self.active.remove(exchange)
            if exchange.head is not None and self._context.timings is not None:
                self._context.timings.record(exchange.node, green.monotonic() - exchange.started_s)
        if not completed:
            self._hedge_or_time_out()
        elif self.key_heads is not None:
            self.key_heads.update(
                each.head.headers[KEY_HEAD] for each in completed if each.head and KEY_HEAD in each.head.headers
            )
            if self.has_differing_heads:
                for exchange in completed:
                    self.let_go(exchange) if exchange.head is not None else exchange.discard()
                self.close()
                return []
        return completed

    def wait_for_heads(self, until_s: float = math.inf) -> list[tuple[ReplicaLocation, ResponseHead]]:
        """Waits as wait() does and returns the members with their heads, without bodies, failures and 5xx responses."""
        heads = []
        for exchange in filter(self.check_response, self.wait(until_s)):
            self.let_go(exchange)
            assert exchange.head is not None
            heads.append((exchange.node, exchange.head))
        return heads

    def check_response(self, exchange: BackendExchange) -> bool:
        """Returns False for a failure or a 5xx response, and counts that against the replica. It also returns False
        if the server requires a ring with more replicas."""
        if exchange.head is None:
            assert exchange.failure is not None
            self._note_failure(exchange.node, exchange.failure)
            return False
        if exchange.head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            if exchange.head.status == HTTPStatus.INSUFFICIENT_STORAGE:
                self.out_of_service += (exchange.node.id,)
            self._context.faults.refused(exchange.node, exchange.head.status, exchange.head.headers)
            self.let_go(exchange)
            if DAMAGED in exchange.head.headers and exchange.node.index is not None:
                self.damaged.add(exchange.node.index)
            return False
        if self.is_outdated_by(exchange.head):
            self._context.faults.outdated_ring(exchange.node)
            self.let_go(exchange)
            return False
        return True

    def reports_loss(self, exchange: BackendExchange) -> bool:
        """Returns whether a response that has failed check_response() has the timestamps of a lost object."""
        head = exchange.head
        return head is not None and head.headers.keys() >= {DAMAGED, WRITTEN} and not self.is_outdated_by(head)

    def is_outdated_by(self, head: ResponseHead) -> bool:
        """Returns whether a response requires a ring with more replicas."""
        return self._strong_count > 0 and is_ring_outdated(self._strong_count, head.headers)

    def spread(self, holder: int, lacking: Sequence[int]) -> list[int]:
        """Has one member push its data to others. Returns the members that now have the data."""
        return self.repair_push_from(self.nodes[holder], lacking)

    def repair_push_from(self, holder: ReplicaLocation, lacking: Sequence[int]) -> list[int]:
        """Has any replica, even a handoff, push its data to these members. Returns those that now have the data."""
        return self.try_repair_push(holder, lacking) or []

    def try_repair_push(
        self, holder: ReplicaLocation, lacking: Sequence[int], more_headers: Sequence[tuple[str, str]] = ()
    ) -> list[int] | None:
        """Does what repair_push_from() does, but returns None if the pushing replica itself has failed."""
        if self.key_heads is not None:
            return None  # Only single entries are pushed (proxy/server/entries/survey.py).
        ids = {self.nodes[primary].id: primary for primary in lacking}
        headers = [*self.how_new.headers, (TO, ",".join(map(str, ids))), *more_headers]
        request = self.how_new._replace(method=SPREAD, headers=headers)
        exchange = self._context.caller.start(holder, request, use_replication=self._use_replication)
        timeout_s = min(self._step_s, self._times.answer_s)
        if exchange.failure is None and not wait_for_completed([exchange], green.monotonic() + timeout_s):
            if timeout_s < self._times.answer_s:
                exchange.discard()
                raise StepStalled(*lacking, holder.index or 0)
            exchange.fail(PeerTimedOut(f"no response to {SPREAD}"))
        if not self.check_response(exchange):
            return None
        assert exchange.head is not None
        self.has_postponed_repair |= exchange.head.status == HTTPStatus.ACCEPTED
        repaired = [ids[each] for each in devices_in(exchange.head.headers.get(TO)) if each in ids]
        self.let_go(exchange)
        return repaired

    def withdraw(self, request: BackendRequest) -> None:
        """Abandons the active exchanges with this request. Their members are queried again if the read needs them."""
        for exchange in [each for each in self.active if each.request is request]:
            self.active.remove(exchange)
            exchange.discard()
            self._waiting.append(exchange.node)

    def close(self) -> None:
        for exchange in self.active:
            exchange.discard()
        self.active.clear()

    def let_go(self, exchange: BackendExchange) -> None:
        exchange.let_go(self._times.straggler_s)

    def _deadline_s(self) -> float:
        if self._waiting and self._times.concurrency_s is not None:
            return green.monotonic() + self._times.concurrency_s
        return min(exchange.deadline_s(self._timeout_s(exchange)) for exchange in self.active)

    def _timeout_s(self, exchange: BackendExchange) -> float:
        """Returns the timeout of an exchange. It is shorter for a server that is known to be unresponsive."""
        concurrency_s = self._times.concurrency_s
        if concurrency_s is not None and self._context.faults.is_silent(exchange.node):
            return min(_UNRESPONSIVE_FACTOR * concurrency_s, self._times.answer_s)
        return self._times.answer_s

    def _hedge_or_time_out(self) -> None:
        if self._waiting and self._times.concurrency_s is not None:
            for exchange in self.active:
                self._context.faults.silent(exchange.node)
            self.send_next(self.how_new)
            return
        now_s = green.monotonic()
        for exchange in list(self.active):
            if exchange.deadline_s(self._timeout_s(exchange)) <= now_s:
                self.active.remove(exchange)
                exchange.fail(PeerTimedOut(f"no response to {exchange.request.method}"))
                self._context.faults.failed(exchange.node, exchange.failure or PeerTimedOut("no response"))
