"""Comparison: a write that is stored only while its condition holds, whoever else writes at the same time.

    look      how is the object? As a majority of its primaries has it; the client's condition is about that
    promise   a majority of the primaries promises to let nothing come before this write (promises.py), unless the
              object has changed since, or another write was promised that first: then all begins again
    write     each of them stores it only while its promise holds

So of several who name the same state one is stored, and the others find what it has left: two majorities share a
server, and that one has promised to one of them. Who is gone before it writes delays others until its promises are
over. A write without an answer is settled by the next who compares: a PUT or DELETE is dated after it, which rules it
out; before a POST, and before a refusal, it is made to show or never to (settlement.py).

Where a server knows no promises (Swift's, and older ones of ours) the write follows right after the look; and
`If-None-Match: *` goes with it, which each server judges by what it has.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import chain, repeat
from typing import NamedTuple

from objstore.core.conditional import OF_WRITES
from objstore.core.headers import title
from objstore.core.timestamp import Timestamp
from objstore.http.environ import CONDITION
from objstore.http.hooks import BeforeCommit
from objstore.http.request import Request
from objstore.http.response import Response
from objstore.http.status import HTTPStatus, is_success
from objstore.peers.exchange import BackendRequest
from objstore.proxy.answers import failure
from objstore.proxy.promises import Outcome, Promises
from objstore.proxy.services import Place, Services
from objstore.proxy.settlement import Settlement
from objstore.proxy.targets import Headers
from objstore.proxy.timestamps import after
from objstore.proxy.write import Write
from objstore.runtime import green
from objstore.wire.promise import Order
from objstore.wire.times import NOTHING, Times

PATIENCE_S = 20.0
"""How long others may come first: longer than what is left of one who is gone."""
TURNS = 5
"""How often a write is tried that comes too late each time."""
_PAUSES_S = (0.02, 0.04, 0.08, 0.16, 0.32)
TOO_LATE = frozenset({HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED})


def is_conditional(request: Request) -> bool:
    return CONDITION in request.environ or any(request.header(name) is not None for name in OF_WRITES)


def may_be_stored(write: Write) -> bool:
    """Of a promised write that came too late for most: whether a primary has it, or has not said that it has not."""
    is_open = any(node.index is not None for node in write.replicas.unanswered | write.replicas.erred)
    return is_open or any(is_success(reply.status) for reply in write.replies)


class Turn(NamedTuple):
    """When a write may come. may_only_create: each of the servers judges that."""

    stamp: Timestamp
    order: Order = Order.BY_DATE
    may_only_create: bool = False

    @property
    def headers(self) -> Headers:
        """What the write has to have besides its own."""
        return [("If-None-Match", "*")] if self.may_only_create else self.order.headers

    @property
    def is_promised(self) -> bool:
        return self.order is Order.PROMISED


class Comparison:
    """Of one request."""

    def __init__(
        self, services: Services, place: Place, request: Request, headers: Headers, *, use_replication: bool
    ) -> None:
        """headers: of the write, without conditions."""
        self._services = services
        self._place = place
        self._request = request
        conditions = [(title(name), value) for name in OF_WRITES if (value := request.header(name)) is not None]
        self._asked = [*headers, *conditions]
        self._use_replication = use_replication
        self._promises = Promises(services, place, headers, use_replication=use_replication)
        self._settlement = Settlement(services, place, headers, use_replication=use_replication)
        self._seen = NOTHING
        self._looks = 0
        self._has_looked = False

    def look(self) -> Response | None:
        """What the client hears when its condition does not hold, or nobody can say."""
        refusal = self._judge()
        if refusal is None or refusal.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return refusal
        settled = self._settlement.run()
        if settled is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return refusal if self._seen.covers(settled) else self._judge()

    def _judge(self) -> Response | None:
        self._looks += 1
        read = self._services.read_object(
            self._place,
            BackendRequest("HEAD", self._place.path, self._asked),
            is_agreed=True,
            # Who is refused though nothing has changed has met what a minority has.
            is_thorough=self._looks > 2,
            use_replication=self._use_replication,
        )
        if read.winner is not None:
            assert read.winner.head is not None
            status, headers = read.winner.head.status, read.winner.head.headers
            read.winner.discard()
            self._seen = Times.of(True, headers)
            if not is_success(status):
                return failure(HTTPStatus.PRECONDITION_FAILED)
        elif read.status == HTTPStatus.NOT_FOUND:
            self._seen = Times.of(False, read.heads.get(read.status, {}))
            if self._request.header("if-match") is not None:
                return failure(HTTPStatus.PRECONDITION_FAILED)
        else:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        ask: BeforeCommit | None = self._request.environ.get(CONDITION)
        refusal = None if ask is None else ask()
        self._has_looked = refusal is None
        return refusal

    def admit(self, fixed: Timestamp | None) -> Turn | Response:
        """The turn of the write; or why it has none. fixed: the date that it has already."""
        give_up_s = green.monotonic() + PATIENCE_S
        for pause_s in chain(_PAUSES_S, repeat(_PAUSES_S[-1])):
            # Nothing is promised if the object has changed since. A long body is another matter: it may have expired.
            refusal = None if self._has_looked and fixed is None else self.look()
            if refusal is not None:
                return refusal
            self._has_looked = False
            if fixed is not None and fixed <= self._seen.touched:
                return failure(HTTPStatus.CONFLICT)
            stamp = fixed or after(max(self._seen.touched, self._promises.unsettled), self._services.clock.now())
            outcome = self._promises.ask(stamp, self._seen)
            if outcome is Outcome.GIVEN:
                if self._rules_out_others(stamp):
                    return Turn(stamp, Order.PROMISED)
                self._promises.withdraw(stamp, self._promises.given)
                is_dated_again = fixed is None and self._request.method != "POST"
                if not is_dated_again and self._settlement.run() is None:
                    break
            if outcome is Outcome.UNKNOWN:
                return Turn(stamp, may_only_create=self._request.header("if-none-match") == "*")
            if outcome is Outcome.NO_QUORUM or green.monotonic() > give_up_s:
                break
            green.sleep(random.uniform(0, pause_s))
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _rules_out_others(self, stamp: Timestamp) -> bool:
        """Whether no earlier write without an answer can show after this one. A body would show under a POST."""
        unsettled = self._promises.unsettled
        return not unsettled.is_set() or (stamp > unsettled and self._request.method != "POST")

    def carry_out(self, fixed: Timestamp | None, write: Callable[[Turn], Write]) -> tuple[Timestamp, Write] | Response:
        """write() in its turn; (its date, what came of it), or why it was not."""
        for _ in range(TURNS):
            turn = self.admit(fixed)
            if isinstance(turn, Response):
                return turn
            written = write(turn)
            if not turn.is_promised or written.status not in TOO_LATE:
                return turn.stamp, written
            if may_be_stored(written):
                break  # Nobody can say whether it will be seen; another look might refuse it for what it has left.
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
