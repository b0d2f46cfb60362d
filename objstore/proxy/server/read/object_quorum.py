"""Quorum reads of objects, with read repair. A quorum read never misses an acknowledged write.

The proxy sends the client's request to one primary, and a TIMES request (core/wire/consistency/times.py) to as many
others as complete a majority. Usually all report the same version, and the client gets the first primary's response.
Otherwise the proxy queries the remaining primaries, repairs replicas where necessary, and sends the request to a
replica with the right version (backend/consistency/read_quorum.py). Without a majority the result is 503.

A version that no majority has had may be a write that its proxy is about to retry with a new timestamp, or to fail with
404 (proxy/server/consistency/write_abort.py). Repaired replicas are therefore queried again: either side may have
received another write in the meantime.

If no primary has a record of the name, the proxy queries the handoffs as in any read (first_response.py). Under a
policy that allows it, the object may have been stored while all primaries were down.
"""

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.quorum import vouching_count
from objstore.backend.consistency.read_quorum import ReadQuorum
from objstore.backend.peers.exchange import BackendExchange, BackendRequest, LocalResponse
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import may_be_follow_up
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus, is_success
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock

_ROUNDS_AT_MOST = 40
"""Bounds the read of an object that is written continuously, so that each round finds a newer version."""
_FAILURES_MAX = 2
_IN_FLIGHT_S = 60.0
"""How long after its timestamp a write can still be aborted, with an allowance for clock skew."""
_SKEW_S = 15.0
_TIMESTAMPS = (WRITTEN, CHANGED)
_WITH_COPY = frozenset(
    {HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE}
)


def may_be_in_flight(stamp: Timestamp, clock: Clock) -> bool:
    return abs(clock.now().seconds - stamp.seconds) < _IN_FLIGHT_S


def is_abort_timely(stamp: Timestamp, clock: Clock) -> bool:
    """Returns whether all readers have so far allowed for an abort. A slow machine's timeouts do not ensure that."""
    return clock.now().seconds - stamp.seconds < _IN_FLIGHT_S - _SKEW_S or may_be_follow_up(stamp)


class LocalQuorumRead:
    """The result of a quorum read that needed no request, because a majority of the replicas is on this node."""

    __slots__ = ("status", "heads", "winner")

    def __init__(self, request: BackendRequest, node: ReplicaLocation, found: LocalResponse) -> None:
        self.status = found.head.status
        self.heads = {self.status: found.head.headers}
        self.winner: BackendExchange | None = None
        if self.status != HTTPStatus.NOT_FOUND:
            self.winner = BackendExchange(node, slot=0, interim=False)
            self.winner.complete_locally(request, found)


class ObjectQuorumRead:
    """One quorum read of an object.

    Call run() once. The result is then `winner`, whose head is final and whose body is unread, or else `status` and
    `heads`, as in FirstResponseRead. `knows_nothing` is true if no primary has a record of the name, and `lost`
    is the version to return if no member has an intact copy of it.
    """

    def __init__(self, calls: PrimaryCalls, clock: Clock, *, is_thorough: bool = False) -> None:
        """With is_thorough, the read queries and repairs all primaries, for a write whose condition each evaluates."""
        self._calls = calls
        self._clock = clock
        self._is_thorough = is_thorough
        self._quorum = ReadQuorum(calls.seats.count, calls.seats.shared)
        self._in_sync = InSyncReplicas(calls.seats)
        self._failures = 0
        self._full: BackendExchange | None = None
        self.winner: BackendExchange | None = None
        self.heads: dict[int, dict[str, str]] = {}
        self.status: int = HTTPStatus.SERVICE_UNAVAILABLE
        self.knows_nothing = False
        self.lost: ReplicaTimes | None = None

    @property
    def is_vouched(self) -> bool:
        """Whether enough in-sync members have responded to rule out a write that the result lacks."""
        return self._in_sync.vouches(vouching_count(self._calls.seats.count))

    def run(self) -> None:
        calls, quorum = self._calls, self._quorum
        calls.send_next(calls.request)
        for _ in range((len(calls.nodes) if self._is_thorough else quorum.majority) - 1):
            calls.send_next(calls.how_new)
        try:
            if self._is_thorough:
                self._repair_all()
            elif self._is_agreed_at_once():
                return
            for _ in range(_ROUNDS_AT_MOST):
                holders = self._collect_responses()
                if not holders or not self._is_acceptable(holders):
                    holders = self._vouched()
                if intact := tuple(each for each in holders if each not in calls.damaged):
                    if self._respond(intact):
                        return
                elif holders:
                    if not (calls.active or calls.send_next(calls.how_new) or self._repair()):
                        self.lost = quorum.copy_of(holders[0])
                        break
                elif not quorum.is_quorate or self._failures == _FAILURES_MAX or not self._repair():
                    break
            self.knows_nothing = quorum.is_quorate and quorum.knows_nothing
            self._drop_full()
        finally:
            calls.close()

    def _is_agreed_at_once(self) -> bool:
        """Takes the fast path: two of three primaries return identical timestamps, which then need not be parsed."""
        if self._quorum.majority != 2:
            return False
        responded: list[BackendExchange] = []
        while len(responded) < 2 and (completed := self._calls.wait()):
            responded += completed
        full = next((each for each in responded if each.request is self._calls.request), None)
        other = next((each for each in responded if each is not full), None)
        if full is not None and other is not None and self._is_same_copy(full, other):
            assert full.head is not None
            self._calls.let_go(other)
            self.status, self.winner = full.head.status, full
            return True
        for exchange in responded:
            self._record(exchange)
        return False

    def _is_same_copy(self, full: BackendExchange, short: BackendExchange) -> bool:
        """Returns whether both responses describe the same existing object and come from in-sync replicas."""
        one, other = full.head, short.head
        if one is None or other is None or one.status >= HTTPStatus.BAD_REQUEST or other.status != HTTPStatus.OK:
            return False
        if self._calls.is_outdated_by(one) or self._calls.is_outdated_by(other):
            return False
        self._in_sync.record(full.node, one.headers)
        self._in_sync.record(short.node, other.headers)
        is_same = all(one.headers.get(name) == other.headers.get(name) for name in _TIMESTAMPS)
        return is_same and len(self._in_sync.slots) == 2

    def _collect_responses(self) -> tuple[int, ...]:
        """Collects responses until the version is decided. Returns the members that have it, or () if none is left to
        query."""
        while True:
            for exchange in self._calls.wait():
                self._record(exchange)
            if self._quorum.is_quorate and (holders := self._quorum.holders()):
                return holders
            if not self._calls.active and not self._calls.send_next(self._calls.how_new):
                return ()

    def _is_acceptable(self, holders: tuple[int, ...]) -> bool:
        """Returns whether the version on these members may be returned without further repair."""
        quorum = self._quorum
        if quorum.is_majority(holders) or quorum.spread() is None:
            return True
        return self._failures > 0 and not self._may_be_aborted(holders[0])

    def _vouched(self) -> tuple[int, ...]:
        """Returns the members whose version needs no push to stale ones, which takes too long for a large object."""
        holders = () if self._is_thorough else self._quorum.vouched()
        return () if holders and self._may_be_aborted(holders[0]) else holders

    def _may_be_aborted(self, holder: int) -> bool:
        times = self._quorum.copy_of(holder)
        return may_be_in_flight(times.touched, self._clock) or may_be_follow_up(times.data)

    def _repair_all(self) -> None:
        for _ in self._calls.nodes:
            while self._calls.active:
                for exchange in self._calls.wait():
                    self._record(exchange)
            if self._failures or not self._repair():
                break

    def _record(self, exchange: BackendExchange) -> None:
        calls, node = self._calls, exchange.node
        primary = node.index or 0
        is_lost = not calls.check_response(exchange)
        if is_lost and not calls.reports_loss(exchange):
            self._lose(primary)
            calls.send_next(calls.how_new)
            return
        head = exchange.head
        assert head is not None
        times = ReplicaTimes.of(is_lost or is_success(head.status) or head.status in _WITH_COPY, head.headers)
        self._in_sync.record(node, head.headers)
        self._quorum.record(primary, times, self._in_sync.indexes)
        if is_lost:
            self._drop_full_of(primary)
        elif exchange.request is calls.request:
            self._drop_full()
            self._full = exchange
        else:
            self._drop_full_of(primary)  # The full response may be of an older version than the one just reported.
            calls.let_go(exchange)

    def _respond(self, holders: tuple[int, ...]) -> bool:
        """Returns True if the client's response is at hand. Otherwise sends the request to one of `holders`."""
        full = self._full
        if full is None or (full.node.index or 0) not in holders:
            self._drop_full()
            for holder in holders:
                if self._calls.send(self._calls.nodes[holder], self._calls.request):
                    break
                self._lose(holder)
            return False
        assert full.head is not None
        self.status, self._full = full.head.status, None
        self.heads[self.status] = full.head.headers
        if self.status == HTTPStatus.NOT_FOUND:
            self._calls.let_go(full)
        else:
            self.winner = full
        return True

    def _repair(self) -> bool:
        """Has the newest version pushed to the replicas that lack it. Returns False if none does."""
        calls = self._calls
        push = self._quorum.spread(calls.damaged)
        if push is None:
            return False
        repaired = calls.spread(push.holder, push.lacking)
        if push.holder in calls.damaged:
            return self._repair()
        calls.damaged.difference_update(repaired)
        self._failures += not repaired
        for primary in push.lacking:
            self._lose(primary)
            calls.send(calls.nodes[primary], calls.how_new)
            self._drop_full_of(primary)
        return True

    def _lose(self, primary: int) -> None:
        self._quorum.lose(primary)
        self._in_sync.lose(self._calls.nodes[primary])

    def _drop_full_of(self, primary: int) -> None:
        if self._full is not None and self._full.node.index == primary:
            self._drop_full()

    def _drop_full(self) -> None:
        if self._full is not None:
            self._calls.let_go(self._full)
            self._full = None
