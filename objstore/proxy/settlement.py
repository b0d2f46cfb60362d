"""Settlement: a conditional write that got no answer is made to show, or never to, before a condition is refused.

Who hears 412 concludes that the object is not as he named it, and perhaps that his own last write has failed. So that
write must not come to light afterwards. It was promised by a majority, and of any majority somebody still has the
promise, or the write (wire/promise.py):

    all have the same, and no promise is open    nothing to be settled: the rule
    somebody has something newer                 it is brought to the others: it shows
    a promise is open, and holds                 its write may yet come: wait
    it is over, and all primaries answer         nobody has the write or will take it: the promise is withdrawn
    it is over, and somebody does not answer     who may have the write: nobody can say, until the next write
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from functools import reduce
from typing import NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import BackendRequest
from objstore.proxy.promises import Promises
from objstore.proxy.services import Place, Services
from objstore.proxy.voters import Voters
from objstore.runtime import green
from objstore.wire.promise import PROMISE, Unkept, plain_headers
from objstore.wire.times import NOTHING, Times

PATIENCE_S = 12.0
"""Longer than a promise holds."""
_PAUSE_S = 0.05


class _Survey(NamedTuple):
    """What the primaries say. copies: by index. is_whole: all have answered. voters: indexes of those with a vote."""

    copies: dict[int, Times]
    unkept: Sequence[Unkept]
    is_whole: bool
    voters: Set[int]


class Settlement:
    """Of one object. headers: of any request about it."""

    def __init__(
        self, services: Services, place: Place, headers: Sequence[tuple[str, str]], *, use_replication: bool
    ) -> None:
        self._services = services
        self._place = place
        self._request = BackendRequest(PROMISE, place.path, plain_headers(headers))
        self._use_replication = use_replication

    def run(self) -> Times | None:
        """What reads find from now on, or something later; None where nobody can say."""
        give_up_s = green.monotonic() + PATIENCE_S
        waiting: set[Timestamp] | None = None
        asks_all = False
        while green.monotonic() < give_up_s and (survey := self._survey(asks_all)) is not None:
            newest = reduce(Times.joined, survey.copies.values(), NOTHING)
            # Promises that are given from now on are not of earlier writes, and there may be no end of them.
            unkept = [each for each in survey.unkept if each.is_open(newest)]
            unkept = [each for each in unkept if waiting is None or each.stamp in waiting]
            waiting = {each.stamp for each in unkept}
            if any(each.is_held for each in unkept):
                green.sleep(_PAUSE_S)
            elif unkept and not survey.is_whole:
                if asks_all:
                    break
                asks_all = True
            elif self._is_made_level(survey):
                self._withdraw(waiting)
                return newest
            else:
                asks_all = True
                green.sleep(_PAUSE_S)
        return None

    def _survey(self, asks_all: bool) -> _Survey | None:
        """Of a majority, or of all who answer; None without a majority."""
        calls = self._services.primary_calls(self._place, self._request, self._use_replication)
        calls.how_new = calls.request
        count, voters = len(calls.nodes), Voters(calls.seats)
        wanted = count if asks_all else calls.seats.majority
        copies, unkept, answered = {}, [], 0
        try:
            for _ in range(wanted):
                calls.ask_next(calls.request)
            while len(voters.seats) < wanted and (calls.active or calls.ask_next(calls.request)):
                for node, head in calls.wait_for_heads():
                    answered += 1
                    voters.record(node, head.headers)
                    # Any other is of a server that does not know the question, and keeps no promises in mind.
                    if head.status in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                        copies[node.index or 0] = Times.of(head.status == HTTPStatus.OK, head.headers)
                        unkept += Unkept.all_in(head.headers)
        finally:
            calls.close()
        is_quorate = len(voters.seats) >= calls.seats.majority or answered == count
        return _Survey(copies, unkept, answered == count, voters.indexes) if is_quorate else None

    def _is_made_level(self, survey: _Survey) -> bool:
        """Whether a majority has now whatever any of them had."""
        calls = self._services.primary_calls(self._place, self._request, self._use_replication)
        copies = survey.copies

        def is_enough(having: Set[int]) -> bool:
            return len(having) == len(copies) or calls.seats.is_majority(having, survey.voters)

        for holder, own in copies.items():
            lacking = [other for other, times in copies.items() if not times.covers(own)]
            having = copies.keys() - lacking
            if not is_enough(having) and not is_enough(having.union(calls.spread(holder, lacking))):
                return False
        return True

    def _withdraw(self, stamps: set[Timestamp]) -> None:
        promises = Promises(self._services, self._place, self._request.headers, use_replication=self._use_replication)
        for stamp in sorted(stamps):
            promises.withdraw(stamp, self._place.members)
