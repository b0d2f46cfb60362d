"""A read of an object that a majority of the primaries agrees on: it never misses an acknowledged write.

One primary is sent the client's request, and as many others as make a majority are asked how new their copies are
(wire/times.py). As a rule all say the same, and the first one's answer is the client's. Else the others are asked, the
copies made level where they have to be, and whoever has the right one is sent the request (agreement.py). Without a
majority nobody knows: 503.

What no majority has had may be a write that its proxy is about to date again, or to answer with 404 (withdrawal.py). So
those who were brought something are asked again: either side may have got something else meanwhile.

Where no primary has heard of the name the handoffs are asked as by any read (read.py): it may have been stored while
all primaries were away, by a policy that allows that.
"""

from __future__ import annotations

from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus, is_success
from objstore.peers.exchange import BackendRequest, Exchange, Found
from objstore.proxy.agreement import Agreement
from objstore.proxy.primary_calls import PrimaryCalls
from objstore.proxy.voters import Voters
from objstore.ring.model import Node
from objstore.runtime.clock import Clock
from objstore.wire.object_read import CHANGED, WRITTEN
from objstore.wire.times import Times

_ROUNDS_AT_MOST = 16
"""The name may be written all the time; each round finds it newer."""
_LEVELLINGS = 4
"""How often copies are made level and asked again. Where the name is written all the time they never say the same: then
it has to do that a majority has gone beyond what is answered."""
_FAILURES = 2
_UNDER_WAY_S = 60.0
"""How long after its date a write may still be withdrawn, with room for clocks that differ."""
_DATES = (WRITTEN, CHANGED)
_WITH_COPY = frozenset(
    {HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE}
)


def may_be_under_way(stamp: Timestamp, clock: Clock) -> bool:
    return abs(clock.now().seconds - stamp.seconds) < _UNDER_WAY_S


class FoundRead:
    """As an AgreedRead that has run, where a majority of the copies is on this machine and nobody had to be asked."""

    __slots__ = ("status", "heads", "winner")

    def __init__(self, request: BackendRequest, node: Node, found: Found) -> None:
        self.status = found.head.status
        self.heads: dict[int, dict[str, str]] = {}
        self.winner = Exchange(node, slot=0, interim=False)
        self.winner.settle(request, found)


class AgreedRead:
    """run() once; then `winner` (its head is final, its body unread), or `status` and `heads`, as of a Read.
    knows_nothing: no primary has heard of the name."""

    def __init__(self, calls: PrimaryCalls, clock: Clock, *, is_thorough: bool = False) -> None:
        """is_thorough: all primaries are asked and made level, for a write whose condition each of them judges."""
        self._calls = calls
        self._clock = clock
        self._is_thorough = is_thorough
        self._agreement = Agreement(calls.seats.count, calls.seats.shared)
        self._voters = Voters(calls.seats)
        self._levellings = self._failures = 0
        self._full: Exchange | None = None
        self.winner: Exchange | None = None
        self.heads: dict[int, dict[str, str]] = {}
        self.status: int = HTTPStatus.SERVICE_UNAVAILABLE
        self.knows_nothing = False

    def run(self) -> None:
        calls, agreement = self._calls, self._agreement
        calls.ask_next(calls.request)
        for _ in range((len(calls.nodes) if self._is_thorough else agreement.majority) - 1):
            calls.ask_next(calls.how_new)
        try:
            if self._is_thorough:
                self._make_all_level()
            elif self._is_agreed_at_once():
                return
            for _ in range(_ROUNDS_AT_MOST):
                holders = self._listen()
                if holders and self._will_do(holders):
                    if self._answer(holders):
                        return
                elif not agreement.is_quorate or self._failures == _FAILURES or not self._make_level():
                    break
            self.knows_nothing = agreement.is_quorate and agreement.knows_nothing
            self._drop_full()
        finally:
            calls.close()

    def _is_agreed_at_once(self) -> bool:
        """Of three primaries two say word for word the same, as they nearly always do: nothing has to be understood."""
        if self._agreement.majority != 2:
            return False
        answered: list[Exchange] = []
        while len(answered) < 2 and (settled := self._calls.wait()):
            answered += settled
        full = next((each for each in answered if each.request is self._calls.request), None)
        other = next((each for each in answered if each is not full), None)
        if full is not None and other is not None and self._is_same_copy(full, other):
            assert full.head is not None
            self._calls.let_go(other)
            self.status, self.winner = full.head.status, full
            return True
        for exchange in answered:
            self._take(exchange)
        return False

    def _is_same_copy(self, full: Exchange, short: Exchange) -> bool:
        """Whether both answers are about an object, and about the same, and both have a vote."""
        one, other = full.head, short.head
        if one is None or other is None or one.status >= HTTPStatus.BAD_REQUEST or other.status != HTTPStatus.OK:
            return False
        self._voters.record(full.node, one.headers)
        self._voters.record(short.node, other.headers)
        is_same = all(one.headers.get(name) == other.headers.get(name) for name in _DATES)
        return is_same and len(self._voters.seats) == 2

    def _listen(self) -> tuple[int, ...]:
        """Until a majority has the same, or nobody is left to say more: then nobody."""
        while True:
            for exchange in self._calls.wait():
                self._take(exchange)
            if self._agreement.is_quorate and (holders := self._agreement.holders()):
                return holders
            if not self._calls.active and not self._calls.ask_next(self._calls.how_new):
                return ()

    def _will_do(self, holders: tuple[int, ...]) -> bool:
        """Whether what these have may be answered."""
        agreement = self._agreement
        if agreement.is_majority(holders) or self._levellings >= _LEVELLINGS or agreement.spread() is None:
            return True
        return self._failures > 0 and not may_be_under_way(agreement.copy_of(holders[0]).touched, self._clock)

    def _make_all_level(self) -> None:
        for _ in self._calls.nodes:
            while self._calls.active:
                for exchange in self._calls.wait():
                    self._take(exchange)
            if self._failures or not self._make_level():
                break

    def _take(self, exchange: Exchange) -> None:
        calls, node = self._calls, exchange.node
        primary = node.index or 0
        if calls.is_unknown(exchange):
            calls.ask(node, calls.how_new)  # Now by HEAD.
            return
        if not calls.is_answered(exchange):
            self._lose(primary)
            calls.ask_next(calls.how_new)
            return
        head = exchange.head
        assert head is not None
        times = Times.of(is_success(head.status) or head.status in _WITH_COPY, head.headers)
        self._voters.record(node, head.headers)
        self._agreement.record(primary, times, self._voters.indexes)
        if exchange.request is calls.request:
            self._drop_full()
            self._full = exchange
        else:
            self._drop_full_of(primary)  # It may be of another copy than the one that counts now.
            calls.let_go(exchange)

    def _answer(self, holders: tuple[int, ...]) -> bool:
        """Whether the client can be answered; else one of the holders is asked for it."""
        full = self._full
        if full is None or (full.node.index or 0) not in holders:
            self._drop_full()
            for holder in holders:
                if self._calls.ask(self._calls.nodes[holder], self._calls.request):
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

    def _make_level(self) -> bool:
        """Have the newest copy brought to those who lack it; False when nobody does."""
        spread = self._agreement.spread()
        if spread is None:
            return False
        calls = self._calls
        level = calls.spread(spread.holder, spread.lacking)
        self._levellings += bool(level)
        self._failures += not level
        for primary in spread.lacking:
            if primary in level and self._levellings > _LEVELLINGS:
                self._agreement.brought(spread.holder, primary)
            else:
                self._lose(primary)
                calls.ask(calls.nodes[primary], calls.how_new)
            self._drop_full_of(primary)
        return True

    def _lose(self, primary: int) -> None:
        self._agreement.lose(primary)
        self._voters.lose(self._calls.nodes[primary])

    def _drop_full_of(self, primary: int) -> None:
        if self._full is not None and self._full.node.index == primary:
            self._drop_full()

    def _drop_full(self) -> None:
        if self._full is not None:
            self._calls.let_go(self._full)
            self._full = None
