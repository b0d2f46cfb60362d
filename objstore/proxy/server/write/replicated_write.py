"""One write of an account, a container or an object, sent to all replicas at once.

One green thread drives all requests and never blocks on a single server. It first connects to all replicas, so that
update targets can be assigned to servers that are reachable (update_targets.py). Responses then move each slot through
the states of states.py until the outcome is known. The timeouts are:

    lend_s         the time without a response after which a handoff also gets the request
    answer_s       the total wait while there is no quorum
    post_quorum_s  the wait for the rest after a quorum has responded, since a write on all replicas needs no repair;
                   it applies again to the handoffs that then replace unresponsive replicas

Error-limited replicas are tried only if the quorum needs them. If the primaries have no record of an object that a POST
refers to, the handoffs are tried as in a read, because they may hold its only copies
(backend/consistency/write_quorum.py).

The source of a moving replica gets the write as well. With strong consistency, its response and the destination's count
as one (backend/consistency/joint_quorum.py); otherwise it counts like a handoff of the destination.

run() sends a small request whole. For a streamed body (upload.py), open() finds the servers that accept it.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas, is_ring_outdated
from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.backend.consistency.write_quorum import WriteQuorum
from objstore.backend.peers.exchange import BackendCaller, BackendExchange
from objstore.core.http.headers import LATER
from objstore.core.wire.consistency.times import STALE
from objstore.core.wire.fragments import COMMIT
from objstore.core.wire.object_put import SAME_WRITE
from objstore.core.wire.request import DRIVE_FULL
from objstore.http.client.write_channels import RecordCall
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.free_space import lacks_space
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.write.slots import NO_RECORDS, Records, WriteSlots
from objstore.proxy.server.write.states import (
    DECIDED,
    REFUSALS,
    SERVED,
    USES_HANDOFFS,
    WITH_NODE,
    SlotEvent,
    SlotState,
    WriteProgress,
    progress_of,
)
from objstore.proxy.server.write.target_takeover import takeover_request, unserved_targets
from objstore.proxy.server.write.update_targets import RequestPlan
from objstore.ring.model import ReplicaLocation
from objstore.runtime.concurrency.running_time import monotonic_at, running_s

FINAL_TIMEOUT_S = 60.0
"""The wait until a quorum has a large body on its drives. The body cannot be resent, and its fsync may be slow."""


class WriteTimeouts(NamedTuple):
    """The timeouts of a write, in seconds; see the module's docstring."""

    answer_s: float
    lend_s: float
    post_quorum_s: float


class WriteReply(NamedTuple):
    """A replica's response, with its body. device is the ID of its drive."""

    slot: int
    status: int
    headers: dict[str, str]
    body: bytes
    is_primary: bool = True
    device: int = -1


class ReplicatedWrite:
    """One write. Call run(), or open() and begin_body(); the result is in `status` and `replies`."""

    def __init__(
        self,
        caller: BackendCaller,
        faults: FaultLog,
        times: WriteTimeouts,
        plan: RequestPlan,
        replica_count: int,
        fragment_quorum: int = 0,
        *,
        use_replication: bool = False,
        seats: ReplicaSlots | None = None,
        **rules: bool,
    ) -> None:
        """Takes `seats` if a replica moves, and the `rules` of WriteQuorum.

        fragment_quorum: The size of the quorum if each slot stands for a fragment index, and otherwise 0.
        """
        self.fragment_quorum = fragment_quorum
        self.is_overwritten: Callable[[], bool] | None = None
        """Checks whether a conflicting write has taken effect, if a 409 does not prove that."""
        self.seats = seats
        self._faults = faults
        self.times = times
        self.quorum = WriteQuorum(replica_count, fragment_quorum, **rules)
        self.replicas = WriteSlots(
            caller,
            faults,
            plan,
            replica_count,
            use_replication=use_replication,
            has_indexes=fragment_quorum > 0,
            is_strong=self.quorum.is_strong,
        )
        self.replies: list[WriteReply] = []
        """The final responses, except 5xx."""
        self.prepare_replies: Sequence[WriteReply] = ()
        """If this write commits fragments, the responses to the write that has prepared them."""
        self.earlier_holders: Sequence[ReplicaLocation] = ()
        """If this write is a repetition, the replicas that have or may have applied it before."""
        self.stored: dict[int, ReplicaLocation] = {}
        """The replicas that have applied the write, by slot."""
        self.row_replicas: dict[str, list[ReplicaLocation]] | None = None
        """The replicas of each database that have the row, if the proxy has sent it (batched_write.py)."""
        self._ready: dict[int, BackendExchange] = {}
        self._in_sync = InSyncReplicas(seats)
        self._counted_slots: dict[int, int] = {}
        """Maps each counted member's index to its slot in this write."""
        self._pair: dict[int, WriteReply] = {}
        """The responses of the members of the shared slot, by index."""
        self._representative: WriteReply | None = None
        """The response that represents the shared slot."""
        self._can_be_retried = False
        self._has_tried_handoffs = False
        self._full_slots: set[int] = set()

    @property
    def status(self) -> int:
        """The status for the client. It is 503 if a POST that most replicas rejected may still be applied by
        another."""
        is_open = self.quorum.needs_all and self.replicas.unanswered
        return HTTPStatus.SERVICE_UNAVAILABLE if is_open else self.quorum.final()

    @property
    def has_conflict(self) -> bool:
        """Whether any replica has another write that is at least as new."""
        replies = (*self.prepare_replies, *self.replies)
        return any(reply.status == HTTPStatus.CONFLICT and SAME_WRITE not in reply.headers for reply in replies)

    def settled(self, status: int) -> int:
        """Returns the status of a PUT that will not be retried. A 409 must be certain, for the client gets 202."""
        is_refused = not is_success(status) and any(reply.status == HTTPStatus.CONFLICT for reply in self.replies)
        if self.is_overwritten is None or not is_refused:
            return status
        return HTTPStatus.CONFLICT if self.is_overwritten() else HTTPStatus.SERVICE_UNAVAILABLE

    @property
    def counted_replies(self) -> Sequence[WriteReply]:
        """The responses as strong consistency counts them: a stale primary appears as a handoff."""
        if self._pair:
            return [reply._replace(is_primary=self._is_counted(reply)) for reply in self.replies]
        if len(self._counted_slots) == self.replicas.count:
            return self.replies
        slots = self._counted_slots.values()
        return [reply if reply.slot in slots else reply._replace(is_primary=False) for reply in self.replies]

    @property
    def shared_slot_replies(self) -> Sequence[WriteReply]:
        """The responses of the shared slot's in-sync members, whichever one represents it in `counted_replies`."""
        return [reply for reply in self._pair.values() if STALE not in reply.headers]

    def _is_counted(self, reply: WriteReply) -> bool:
        if any(reply is each for each in self._pair.values()):
            assert self.seats is not None
            return reply is self._representative and self.seats.shared in self._counted_slots
        return reply.is_primary and reply.slot in self._counted_slots.values()

    def repeating(self, earlier: ReplicatedWrite) -> ReplicatedWrite:
        """Notes that this completed write has repeated another one with the same timestamp, and returns itself."""
        responded = {reply.device for reply in self.replies}
        silent = [node for node in earlier.replicas.unanswered if node.id not in responded]
        self.earlier_holders = [*self.earlier_holders, *earlier.earlier_holders, *earlier.stored.values(), *silent]
        return self

    def reply_for(self, status: int) -> WriteReply | None:
        """Returns the first response with this status, whose headers and body the client gets."""
        return next((reply for reply in self.replies if reply.status == status), None)

    def run(self, whom: WriteCandidates, *, can_be_dated_again: bool = False, records: Records = NO_RECORDS) -> int:
        """Sends the write and returns its status.

        can_be_dated_again: The write will be retried with a new timestamp after a conflict. It is then not sent to
        replicas that are unlikely to respond, because it could not be aborted without their response.
        """
        self._can_be_retried = can_be_dated_again
        self.replicas.start(whom, records=records)
        self._gather(self._progress, self.times.answer_s)
        self.replicas.give_up("no response")
        has_stored_record = any(node in records and records[node].status for node in self.stored.values())
        if (len(self.stored) < self.replicas.count or self.seats is not None) and not has_stored_record:
            self._pass_rows_on()
        return self.status

    def finish_with(self, records: Sequence[tuple[ReplicaLocation, RecordCall]]) -> None:
        """Replaces run() if the replica of every slot has already applied the write as a record."""
        for slot, (node, call) in enumerate(records):
            assert call.status is not None
            self._accept(slot, node, WriteReply(slot, call.status, call.headers, b"", node.index is not None, node.id))

    def open(self, whom: WriteCandidates) -> bool:
        """Sends the request heads, and returns True if a quorum is waiting for the body.

        Otherwise all requests are abandoned, and `quorum` and `replies` give the reason.
        """
        self.replicas.start(whom, interim=True)
        self._gather(self._progress_before_body, self.times.answer_s)
        self.replicas.give_up("no 100 Continue")
        is_open = self.has_quorum_of(self._ready.values())
        if not is_open:
            self.abandon()
        return is_open

    def abandon(self) -> None:
        """Closes the connections of the servers that are waiting for the body."""
        for exchange in self._ready.values():
            exchange.discard()
        self._ready.clear()

    def begin_body(self) -> list[BackendExchange]:
        """Returns the exchanges that get the body. No replica can be replaced after this."""
        for slot in range(self.replicas.count):
            self.replicas.happened(slot, SlotEvent.BODY)
        ready = list(self._ready.values())
        self._ready.clear()
        return ready

    def _pass_rows_on(self) -> None:
        """Has a server that stored the write send the rows of failed slots that had no replacement.

        An unresponsive server sends its own rows when it resumes. This does not hold for a promised write, which it
        will then reject as too late.
        """
        replicas = self.replicas
        served = replicas.in_states(*((SlotState.STORED,) if self.quorum.is_promised else WITH_NODE))
        taker = next((slot for slot in self.stored if slot < replicas.count), None)
        if taker is None or not (targets := unserved_targets(replicas.requests, served)):
            return
        request = replicas.requests[taker]
        etag = next((value for name, value in request.headers if name == "Etag"), "")
        if self.fragment_quorum and (request.method == COMMIT or etag):
            request, etag = request._replace(method=COMMIT), ""  # A repeated commit sends the rows again.
        if request.method in ("DELETE", COMMIT) or (request.method == "PUT" and etag):
            replicas.notify(self.stored[taker], takeover_request(request, targets, etag), self.times.lend_s)

    def _progress_before_body(self) -> WriteProgress:
        return WriteProgress.DONE if self.has_quorum_of(self._ready.values()) else WriteProgress.OPEN

    def _progress(self) -> WriteProgress:
        return progress_of(
            self.quorum, (_slot_of(exchange) for exchange in self.replicas.active if self._counts(exchange))
        )

    def has_quorum_of(self, exchanges: Iterable[BackendExchange]) -> bool:
        """Returns whether these servers can form a quorum."""
        counted = [exchange for exchange in exchanges if self._counts(exchange)]
        if self.seats is not None and self.quorum.is_strong:
            in_pair = sum(exchange.node.index in self.seats.pair for exchange in counted)
            return len(counted) - in_pair + (in_pair == 2) >= self.quorum.quorum
        return len(set(map(_slot_of, counted))) >= self.quorum.quorum

    def _counts(self, exchange: BackendExchange) -> bool:
        is_primary = exchange.node.index is not None
        return _slot_of(exchange) < self.replicas.count and (is_primary or not self.quorum.is_strong)

    def _gather(self, progress: Callable[[], WriteProgress], answer_s: float) -> None:
        """Processes responses until there is nothing left to wait for."""
        replicas, post_quorum_s = self.replicas, self.times.post_quorum_s
        now_s = running_s()
        give_up_s = now_s + answer_s
        handoff_at_s = min(now_s + self.times.lend_s, give_up_s)
        found = WriteProgress.OPEN
        while True:
            if (found in DECIDED or not replicas.active) and self._try_handoffs():
                found = WriteProgress.OPEN
            if not replicas.active and (found in DECIDED or not replicas.resort()):
                break
            if found in DECIDED:
                # Wait briefly for the rest, unless other servers have already filled their slots.
                if all(
                    replicas.state(each.slot) in SERVED and each.node not in replicas.recalled
                    for each in replicas.active
                ):
                    break
                give_up_s = handoff_at_s = min(give_up_s, running_s() + post_quorum_s)
            for exchange in replicas.wait_completed(monotonic_at(handoff_at_s)):
                self.record(exchange)
            found = progress()
            now_s = running_s()
            if now_s < handoff_at_s:
                continue
            # The unresponsive replicas have had their time, but the write may continue on handoffs.
            is_undecided = (self.quorum.is_split and not self._has_competitor()) or self.quorum.needs_all
            is_hopeless = now_s >= give_up_s or (is_undecided and replicas.are_frozen())
            has_new_handoff = found in USES_HANDOFFS and replicas.stand_in(
                with_doubtful=found is not WriteProgress.DONE
            )
            if is_hopeless and not has_new_handoff:
                break
            if found is WriteProgress.DONE:
                give_up_s = now_s + post_quorum_s
            handoff_at_s = min(give_up_s, now_s + post_quorum_s)

    def _has_competitor(self) -> bool:
        """Returns whether a strong write has met another one.

        It can then be neither acknowledged nor retried without its outstanding responses, so they get the full timeout.
        """
        return self.quorum.is_strong and any(reply.status in REFUSALS for reply in self.replies)

    def _try_handoffs(self) -> bool:
        """Tries handoffs for an object that primaries lack, once per write. Returns False if no request was sent."""
        if self._has_tried_handoffs or not (absent := self.quorum.absent):
            return False
        self._has_tried_handoffs = True
        return self.replicas.send_to_handoffs(absent)

    def record(self, exchange: BackendExchange) -> None:
        """Processes an exchange that has completed."""
        replicas, slot, head = self.replicas, exchange.slot, exchange.head
        if exchange.node in replicas.recalled and head is not None and head.status < HTTPStatus.INTERNAL_SERVER_ERROR:
            self._faults.recovered(exchange.node)
        if head is not None and head.status < HTTPStatus.OK:
            return self._record_interim(exchange, head)
        body = exchange.read_body(self.times.answer_s) if head is not None else None
        if head is None or body is None:
            return replicas.failed(exchange)
        if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            if DRIVE_FULL in head.headers and exchange.node.index is not None:
                self._full_slots.add(_slot_of(exchange))
                if replicas.count - len(self._full_slots) < self.quorum.quorum:
                    lacks_space.set(True)
            return replicas.refused(exchange, head.status)
        is_primary = exchange.node.index is not None and exchange.node.shares is None
        reply = WriteReply(_slot_of(exchange), head.status, head.headers, body, is_primary, exchange.node.id)
        if head.status == HTTPStatus.CONFLICT and is_primary and self._can_be_retried:
            replicas.skip_error_limited()
        replicas.happened(slot, SlotEvent.STORED if is_success(head.status) else SlotEvent.DECLINED)
        return self._accept(slot, exchange.node, reply)

    def _accept(self, slot: int, node: ReplicaLocation, reply: WriteReply) -> None:
        self.replies.append(reply)
        if reply.slot < self.replicas.count:
            self._count(node, reply)
            # A handoff must not displace a slow primary, which would then miss the commit of its fragment.
            if is_success(reply.status) and (node.index is not None or slot not in self.stored):
                self.stored[slot] = node

    def _count(self, node: ReplicaLocation, reply: WriteReply) -> None:
        seat, slot = node.index, reply.slot
        if seat is None or not self.quorum.is_strong:
            return self.quorum.record(slot, reply.status, is_primary=reply.is_primary)
        sole = node if self.replicas.count == 1 and self.seats is None else None
        if is_ring_outdated(self.replicas.count, reply.headers, sole):
            return self._faults.outdated_ring(node)
        self._in_sync.record(node, reply.headers)
        in_sync = self._in_sync.slots
        for former in self._counted_slots.keys() - in_sync:
            self.quorum.hold(self._counted_slots.pop(former))
        if self.seats is not None and seat in self.seats.pair:
            self._pair[seat] = reply
            if len(self._pair) < 2:
                return None
            seat = self.seats.of(seat)
            slot = self._pair[seat].slot
            reply = self._representative = max(self.shared_slot_replies or self._pair.values(), key=self._precedence)
        if seat in in_sync:
            self._counted_slots[seat] = slot
        return self.quorum.record(slot, reply.status, has_vote=seat in in_sync)

    def _precedence(self, reply: WriteReply) -> tuple[bool, bool, bool, int]:
        """Returns the sort key that picks the response of a shared slot, which has applied a write only if both members
        have.

        A rejection ranks highest, then a member that has a later write, then a member that had the object to be
        deleted.
        """
        is_done = is_success(reply.status) or self.quorum.counts_as_deleted(reply.status)
        return not is_done, LATER in reply.headers, is_success(reply.status), reply.status

    def _record_interim(self, exchange: BackendExchange, head: ResponseHead) -> None:
        """Handles a 100 Continue."""
        slot = exchange.slot
        self._faults.continued(exchange.node)
        if self.quorum.is_strong and STALE in head.headers:
            self.replicas.resort()  # Its final response will not count, and no replica can be added by then.
        earlier = self._ready.get(slot)
        if earlier is not None and (self._counts(earlier) or not self._counts(exchange)):
            # A slow replica has responded after its handoff. The slot needs only one copy.
            return exchange.discard()
        if earlier is not None:
            earlier.discard()
        self.replicas.happened(slot, SlotEvent.CONTINUED)
        self._ready[slot] = exchange
        return None


def _slot_of(exchange: BackendExchange) -> int:
    """Returns the slot that an exchange counts for. The source of a moving replica counts for its destination's."""
    shares = exchange.node.shares
    return exchange.slot if shares is None else shares
