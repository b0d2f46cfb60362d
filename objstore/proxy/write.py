"""Write: one write to every replica at once, of an account, a container or an object.

One green thread, no waiting on any single node. First everybody is connected to, so that the requests can be made
knowing who serves them (targets.py). Then answers move each replica through the states of write_states.py, until the
whole stands firm. The times:

    lend_s         without an answer, and a handoff is asked beside a silent node
    answer_s       in all, while the quorum is missing
    post_quorum_s  for the rest once a quorum has answered, because a write that all replicas have needs no repair; and
                   again for the handoffs that then stand in for who is silent

Nodes under error limiting are asked when the quorum cannot be had without them. Where primaries know nothing of an
object that a POST is about, handoffs are asked, as for a read: it may have been stored on them alone (quorum.py).

The source of a moving replica is sent the write as well. Where consistency is strong, its response and that of the
destination become one vote (seats.py); otherwise it counts like a handoff of the destination.

A small request goes out whole: run(). Before a body (upload.py) all are asked who takes it: open(), then finish().
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from objstore.core.headers import LATER
from objstore.http.client import PeerBroken, ResponseHead
from objstore.http.status import HTTPStatus, is_success
from objstore.peers.exchange import Caller, Exchange
from objstore.proxy.fault import FaultLog
from objstore.proxy.nodes import Writing
from objstore.proxy.quorum import WriteQuorum
from objstore.proxy.replicas import Replicas
from objstore.proxy.seats import Seats
from objstore.proxy.takeover import repeated, taken_over
from objstore.proxy.targets import RequestPlan
from objstore.proxy.voters import Voters
from objstore.proxy.write_states import (
    DECIDED,
    LENDS,
    SERVED,
    WITH_NODE,
    Event,
    Standing,
    State,
    standing,
    standing_before_body,
)
from objstore.ring.model import Node
from objstore.runtime import green
from objstore.wire.object_put import Offers
from objstore.wire.times import VOTE

FINAL_PATIENCE_S = 60.0
"""How long the last answers are awaited while the quorum is missing: the body is gone, and fsync of it may be slow."""


class WriteTimes(NamedTuple):
    """Seconds: for a node's answer, before a handoff stands in, and for the stragglers after the quorum."""

    answer_s: float
    lend_s: float
    post_quorum_s: float


class WriteReply(NamedTuple):
    """A node's answer, body read. device: its id."""

    slot: int
    status: int
    headers: dict[str, str]
    body: bytes
    is_primary: bool = True
    device: int = -1


class Write:
    """run() a whole request, then `status` and `replies`. For a body: open(), begin_body(), finish()."""

    def __init__(
        self,
        caller: Caller,
        faults: FaultLog,
        times: WriteTimes,
        plan: RequestPlan,
        replica_count: int,
        *,
        use_replication: bool = False,
        seats: Seats | None = None,
        **rules: bool,
    ) -> None:
        """seats: where a replica moves. rules: see WriteQuorum."""
        self.seats = seats
        self.times = times
        self.quorum = WriteQuorum(replica_count, **rules)
        self.replicas = Replicas(caller, faults, plan, replica_count, use_replication=use_replication)
        self.replies: list[WriteReply] = []
        """Final ones, but for 5xx."""
        self.ready_heads: list[WriteReply] = []
        """Of those who wait for the body, or did."""
        self.stored: dict[int, Node] = {}
        """Who did the write, by slot."""
        self._ready: dict[int, Exchange] = {}
        self._voters = Voters(seats)
        self._voting: dict[int, int] = {}
        """Seats whose answers were counted: the slot of each."""
        self._pair: dict[int, WriteReply] = {}
        """The replies of the members of the shared seat, by index."""
        self._speaker: WriteReply | None = None
        """The one of those replies that is the vote of the seat."""
        self._needs_footers = self._can_be_dated_again = False
        self._has_looked_further = False

    @property
    def status(self) -> int:
        """503, too, where nobody can say whether a POST that most decline will be done."""
        is_open = self.quorum.needs_all and self.replicas.unanswered
        return HTTPStatus.SERVICE_UNAVAILABLE if is_open else self.quorum.final()

    @property
    def votes(self) -> Sequence[WriteReply]:
        """The replies, where consistency is strong: a primary without a vote is no more than a handoff."""
        if self._pair:
            return [reply._replace(is_primary=self._has_voted(reply)) for reply in self.replies]
        if len(self._voting) == self.replicas.count:
            return self.replies
        slots = self._voting.values()
        return [reply if reply.slot in slots else reply._replace(is_primary=False) for reply in self.replies]

    @property
    def shared_votes(self) -> Sequence[WriteReply]:
        """The replies of those members of a shared seat that are in sync, whichever of them is in `votes`."""
        return [reply for reply in self._pair.values() if VOTE not in reply.headers]

    def _has_voted(self, reply: WriteReply) -> bool:
        if any(reply is each for each in self._pair.values()):
            assert self.seats is not None
            return reply is self._speaker and self.seats.shared in self._voting
        return reply.is_primary and reply.slot in self._voting.values()

    def reply_for(self, status: int) -> WriteReply | None:
        """The first reply of that status: the one whose headers and text the client gets."""
        return next((reply for reply in self.replies if reply.status == status), None)

    def run(self, whom: Writing, *, can_be_dated_again: bool = False) -> int:
        """can_be_dated_again: when it meets something later. Then it is not sent to who is likely to be silent: nobody
        could say whether that one has it."""
        self._can_be_dated_again = can_be_dated_again
        self.replicas.start(whom)
        self._gather(self._standing, self.times.answer_s)
        self.replicas.give_up("no answer")
        if len(self.stored) < self.replicas.count or self.seats is not None:
            self.pass_rows_on(self.served(), [slot for slot in self.stored if slot < self.replicas.count])
        return self.status

    def open(self, whom: Writing, *, needs_footers: bool = False) -> bool:
        """Ask who takes a body; True when a quorum waits for it. Else nobody does, and `quorum` and `replies` say why.
        needs_footers: a server that takes the bare body alone is no use."""
        self._needs_footers = needs_footers
        self.replicas.start(whom, interim=True)
        self._gather(self._standing_before_body, self.times.answer_s)
        found = self._standing_before_body()
        # Who had no time to answer before a refusal has done nothing wrong.
        self.replicas.give_up("" if found is Standing.OVER else "no 100 Continue")
        if found is not Standing.DONE:
            self.abandon()
        return found is Standing.DONE

    def abandon(self) -> None:
        """Leave those without a body who wait for it."""
        for exchange in self._ready.values():
            exchange.discard()
        self._ready.clear()

    def begin_body(self) -> list[Exchange]:
        """Those who get it. From now on nobody is replaced."""
        for slot in range(self.replicas.count):
            self.replicas.happened(slot, Event.BODY)
        ready = list(self._ready.values())
        self._ready.clear()
        return ready

    def finish(self, exchanges: Sequence[Exchange]) -> None:
        """Wait for the verdict of those who have got all of the body."""
        for exchange in exchanges:
            exchange.connection.mark_request_whole()
            exchange.expect_final()
        self.replicas.active = list(exchanges)
        self._gather(self._standing, max(self.times.answer_s, FINAL_PATIENCE_S))
        self.replicas.give_up("no final answer")

    def served(self) -> set[int]:
        """Replicas whose rows are seen to. Who was only silent sends them when it goes on, but for a write that comes
        in its turn or not at all."""
        return self.replicas.in_states(*((State.STORED,) if self.quorum.is_promised else WITH_NODE))

    def pass_rows_on(self, served: set[int], takers: Sequence[int], etag: str = "") -> None:
        """Have the first taker, who did the write, send the rows of those that fell away with nobody in their place."""
        requests = self.replicas.requests
        for slot, footers in taken_over(requests, served, takers[:1]).items():
            request = requests[slot]
            etag = etag or next((value for name, value in request.headers if name == "Etag"), "")
            if request.method == "DELETE" or (request.method == "PUT" and etag):
                self.replicas.tell(self.stored[slot], repeated(request, footers, etag), self.times.lend_s)

    def _standing(self) -> Standing:
        return standing(self.quorum, (_slot_of(exchange) for exchange in self.replicas.active if self._votes(exchange)))

    def _standing_before_body(self) -> Standing:
        voting = [exchange for exchange in self._ready.values() if self._votes(exchange)]
        if self.seats is not None and self.quorum.is_strong:
            in_pair = sum(exchange.node.index in self.seats.pair for exchange in voting)
            ready = len(voting) - in_pair + (in_pair == 2)
        else:
            ready = len(set(map(_slot_of, voting)))
        return standing_before_body(self.quorum.quorum, ready, [reply.status for reply in self.replies])

    def _votes(self, exchange: Exchange) -> bool:
        is_primary = exchange.node.index is not None
        return _slot_of(exchange) < self.replicas.count and (is_primary or not self.quorum.is_strong)

    def _gather(self, standing_of: Callable[[], Standing], answer_s: float) -> None:
        """Take answers until nobody is waited for."""
        replicas, post_quorum_s = self.replicas, self.times.post_quorum_s
        now_s = green.monotonic()
        give_up_s = now_s + answer_s
        lend_at_s = min(now_s + self.times.lend_s, give_up_s)
        found = Standing.OPEN
        while found is not Standing.OVER:
            if (found in DECIDED or not replicas.active) and self._look_further():
                found = Standing.OPEN
            if not replicas.active and (found in DECIDED or not replicas.resort()):
                break
            if found in DECIDED:
                # The others get a moment, unless their replicas are served without them.
                if all(replicas.state(exchange.slot) in SERVED for exchange in replicas.active):
                    break
                give_up_s = lend_at_s = min(give_up_s, green.monotonic() + post_quorum_s)
            for exchange in replicas.settled(lend_at_s):
                self._take(exchange)
            found = standing_of()
            now_s = green.monotonic()
            if now_s < lend_at_s:
                continue
            # Time is up for who is silent, but perhaps not for the write.
            is_undecided = self.quorum.is_split or self.quorum.needs_all
            is_vain = now_s >= give_up_s or (is_undecided and replicas.are_frozen())
            is_lent = found in LENDS and replicas.stand_in(with_doubtful=found is not Standing.DONE)
            if is_vain and not is_lent:
                break
            if found is Standing.DONE:
                give_up_s = now_s + post_quorum_s
            lend_at_s = min(give_up_s, now_s + post_quorum_s)

    def _look_further(self) -> bool:
        """Once, ask handoffs for what primaries do not have; False when nobody was asked."""
        if self._has_looked_further or not (absent := self.quorum.absent):
            return False
        self._has_looked_further = True
        return self.replicas.ask_further(absent)

    def _take(self, exchange: Exchange) -> None:
        replicas, slot, head = self.replicas, exchange.slot, exchange.head
        if head is not None and head.status < HTTPStatus.OK:
            return self._take_interim(exchange, head)
        body = exchange.read_body(self.times.answer_s) if head is not None else None
        if head is None or body is None:
            return replicas.failed(exchange)
        if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return replicas.refused(exchange, head.status)
        is_primary = exchange.node.index is not None and exchange.node.shares is None
        reply = WriteReply(_slot_of(exchange), head.status, head.headers, body, is_primary, exchange.node.id)
        self.replies.append(reply)
        if head.status == HTTPStatus.CONFLICT and is_primary and self._can_be_dated_again:
            replicas.spare_doubtful()
        is_stored = is_success(head.status)
        replicas.happened(slot, Event.STORED if is_stored else Event.DECLINED)
        if reply.slot < replicas.count:
            self._count(exchange.node, reply)
            if is_stored:
                self.stored[slot] = exchange.node
        return None

    def _count(self, node: Node, reply: WriteReply) -> None:
        seat, slot = node.index, reply.slot
        if seat is None or not self.quorum.is_strong:
            return self.quorum.vote(slot, reply.status, is_primary=reply.is_primary)
        self._voters.record(node, reply.headers)
        voters = self._voters.seats
        for former in self._voting.keys() - voters:
            self.quorum.hold(self._voting.pop(former))
        if self.seats is not None and seat in self.seats.pair:
            self._pair[seat] = reply
            if len(self._pair) < 2:
                return None
            seat = self.seats.of(seat)
            slot = self._pair[seat].slot
            reply = self._speaker = max(self.shared_votes or self._pair.values(), key=self._objection)
        if seat in voters:
            self._voting[seat] = slot
        return self.quorum.vote(slot, reply.status, has_vote=seat in voters)

    def _objection(self, reply: WriteReply) -> tuple[bool, bool, bool, int]:
        """Orders the replies of a shared seat, which has done a write only if both members have: a refusal comes first,
        then a member that has something later, then one that had the object to be deleted."""
        is_done = is_success(reply.status) or self.quorum.counts_as_deleted(reply.status)
        return not is_done, LATER in reply.headers, is_success(reply.status), reply.status

    def _take_interim(self, exchange: Exchange, head: ResponseHead) -> None:
        """A 100 Continue."""
        slot = exchange.slot
        earlier = self._ready.get(slot)
        if earlier is not None and (self._votes(earlier) or not self._votes(exchange)):
            # A silent node woke up after its handoff did: one copy for the slot is enough.
            return exchange.discard()
        if self._needs_footers and not Offers.of(head.headers).footers:
            exchange.fail(PeerBroken("it takes no footers, without which this object could not be read again"))
            return self.replicas.failed(exchange)
        if earlier is not None:
            earlier.discard()
        self.replicas.happened(slot, Event.CONTINUED)
        self._ready[slot] = exchange
        self.ready_heads.append(WriteReply(slot, head.status, head.headers, b"", exchange.node.shares is None))
        return None


def _slot_of(exchange: Exchange) -> int:
    """The slot that an exchange counts for. The source of a moving replica counts for that of its destination."""
    shares = exchange.node.shares
    return exchange.slot if shares is None else shares
