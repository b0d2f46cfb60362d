"""Promises of an object's primaries that nothing comes before a write: by a majority, or none (wire/promise.py)."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum

from objstore.core.timestamp import ZERO, Timestamp
from objstore.http.client import PeerTimedOut
from objstore.http.status import HTTPStatus, is_success
from objstore.peers.exchange import BackendRequest, Exchange, wait_for_some
from objstore.proxy.seats import seats_of
from objstore.proxy.services import Place, Services
from objstore.proxy.voters import Voters
from objstore.ring.model import Node
from objstore.runtime import green
from objstore.wire.promise import PROMISE, Unkept, plain_headers, question, withdrawal
from objstore.wire.times import Times

PATIENCE_S = 2.0
"""How long servers may take; storage/promises.py allows for a little more."""


class Outcome(Enum):
    GIVEN = "by a majority"
    REFUSED = "the object has changed, or another write was promised that first"
    UNKNOWN = "somebody knows no promises"
    NO_QUORUM = "no majority answers"


class Promises:
    """Of one object. headers: of any request about it."""

    def __init__(
        self, services: Services, place: Place, headers: Sequence[tuple[str, str]], *, use_replication: bool
    ) -> None:
        self._services = services
        self._place = place
        self._headers = plain_headers(headers)
        self._use_replication = use_replication
        self.given: list[Node] = []
        self.unsettled = ZERO
        """The date of the latest write that those who gave them had promised before, and that may still show."""

    def ask(self, stamp: Timestamp, seen: Times) -> Outcome:
        """For a write with that timestamp, to an object that is as it was seen. What is given without a majority is
        withdrawn."""
        primaries = self._place.members
        seats = seats_of(primaries)
        needed = seats.majority
        asked = self._start(primaries, question(stamp, seen))
        deadline_s = green.monotonic() + PATIENCE_S
        statuses: list[int] = []
        self.given, self.unsettled, voters = [], ZERO, Voters(seats)
        while asked and HTTPStatus.METHOD_NOT_ALLOWED not in statuses:
            settled = wait_for_some(asked, deadline_s)
            if not settled:
                break
            for exchange in settled:
                asked.remove(exchange)
                status = self._status_of(exchange)
                statuses.append(status)
                if exchange.head is not None and is_success(status):
                    self.given.append(exchange.node)
                    earlier = [each.stamp for each in Unkept.all_in(exchange.head.headers) if each.is_open(seen)]
                    self.unsettled = max([self.unsettled, *earlier])
                    voters.record(exchange.node, exchange.head.headers)
            if len(voters.seats) == needed:
                # Who promises a little later will have the write, too.
                deadline_s = min(deadline_s, green.monotonic() + self._place.settings.post_quorum_timeout)
        for exchange in asked:
            self._services.faults.failed(exchange.node, PeerTimedOut(f"no answer to {PROMISE}"))
            exchange.discard()
        # Who may have forgotten what it promised before does not count, unless nobody is left who could remember more.
        is_given = len(voters.seats) >= needed or len(self.given) == len(primaries)
        if is_given and HTTPStatus.METHOD_NOT_ALLOWED not in statuses:
            return Outcome.GIVEN
        self.withdraw(stamp, self.given)
        if HTTPStatus.METHOD_NOT_ALLOWED in statuses:
            return Outcome.UNKNOWN
        return Outcome.REFUSED if HTTPStatus.CONFLICT in statuses else Outcome.NO_QUORUM

    def withdraw(self, stamp: Timestamp, nodes: Sequence[Node]) -> None:
        """That write will not come. A server that does not hear of it waits until its promise is over."""
        asked = self._start(nodes, withdrawal(stamp))
        deadline_s = green.monotonic() + self._place.settings.post_quorum_timeout
        while asked and (settled := wait_for_some(asked, deadline_s)):
            for exchange in settled:
                asked.remove(exchange)
                self._status_of(exchange)
        for exchange in asked:
            exchange.discard()

    def _start(self, nodes: Sequence[Node], own: Sequence[tuple[str, str]]) -> list[Exchange]:
        request = BackendRequest(PROMISE, self._place.path, [*self._headers, *own])
        caller = self._services.caller
        return [caller.start(node, request, use_replication=self._use_replication) for node in nodes]

    def _status_of(self, exchange: Exchange) -> int:
        """The status; 503 of who does not answer."""
        if exchange.head is None:
            assert exchange.failure is not None
            self._services.faults.failed(exchange.node, exchange.failure)
            return HTTPStatus.SERVICE_UNAVAILABLE
        status = exchange.head.status
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._services.faults.refused(exchange.node, status)
        exchange.let_go(self._place.settings.post_quorum_timeout)
        return status
