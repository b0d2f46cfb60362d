"""A read of an account or a container that misses nothing a majority of the primaries has acknowledged.

A database is no value that is newer or older: each replica may have rows that another lacks. So one primary is sent the
request, and as many others as make a majority say what they hold, as a digest (wire/times.py). Where that is the same,
the first one's answer has it all. Else the others bring it what they have, as replication does, and it is asked again:
whatever was acknowledged before the read began is among that. What changes meanwhile may be in it or not.

A primary without a vote may have lost what it acknowledged (runtime/votes.py). It is counted as if it had not answered,
unless all have: then whatever is left is known.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from objstore.http.status import HTTPStatus
from objstore.peers.exchange import Exchange
from objstore.proxy.primary_calls import PrimaryCalls
from objstore.proxy.voters import Voters
from objstore.wire.times import DIGEST, NO_DATABASE, Digest


class LevelRead:
    """run() once; then `winner`, or `status` and `heads`, as of a Read. is_unknown: some server does not say what it
    holds, so that any read is as good as this one."""

    def __init__(self, calls: PrimaryCalls, *, with_rows: bool) -> None:
        """with_rows: what is listed counts; else only what the account or container is."""
        self._calls = calls
        self._with_rows = with_rows
        self._digests: dict[int, Digest] = {}
        self.voters = Voters(calls.seats)
        self._needed = calls.seats.majority
        self._first: Exchange | None = None
        self.winner: Exchange | None = None
        self.heads: dict[int, dict[str, str]] = {}
        self.status: int = HTTPStatus.SERVICE_UNAVAILABLE
        self.is_unknown = False

    def run(self) -> None:
        calls = self._calls
        needed = self._needed
        calls.ask_next(calls.request)
        for _ in range(needed - 1):
            calls.ask_next(calls.how_new)
        try:
            self._listen()
            if self._first is not None and not self.is_unknown and self._is_majority(self._counted()):
                self._answer(self._first)
        finally:
            if self._first is not None and self.winner is None:
                calls.let_go(self._first)
            calls.close()

    def _counted(self) -> Mapping[int, Digest]:
        """What those hold who vote; where they are no majority, all, if everybody has answered."""
        voters = self.voters.indexes
        if not self._is_majority(voters) and len(self._digests) == len(self._calls.nodes):
            return self._digests
        return {primary: digest for primary, digest in self._digests.items() if primary in voters}

    def _is_majority(self, counted: Collection[int]) -> bool:
        return self._calls.seats.is_majority(counted, counted)

    def _listen(self) -> None:
        """Until so many have said what they hold, and somebody has answered the request; where nobody has a database,
        until all have said it: it may have come to new places just now."""
        calls = self._calls
        while not self.is_unknown:
            for exchange in calls.wait():
                self._take(exchange)
            counted = self._counted()
            is_enough = self._is_majority(counted) and self._first is not None
            if is_enough and any(digest != NO_DATABASE for digest in counted.values()):
                return
            if not calls.active and not calls.ask_next(calls.how_new if self._first else calls.request):
                if self._first is not None or not self._ask_again():
                    return

    def _take(self, exchange: Exchange) -> None:
        calls, primary = self._calls, exchange.node.index or 0
        if calls.is_unknown(exchange):
            self.is_unknown = True
        elif not calls.is_answered(exchange):
            self._digests.pop(primary, None)
            self.voters.lose(exchange.node)
        else:
            assert exchange.head is not None
            digest = Digest.parse(exchange.head.headers.get(DIGEST))
            self.is_unknown = self.is_unknown or digest is None
            self._digests[primary] = digest or NO_DATABASE
            self.voters.record(exchange.node, exchange.head.headers)
            if exchange.request is calls.request and self._first is None:
                self._first = exchange
            else:
                calls.let_go(exchange)

    def _ask_again(self) -> bool:
        """The request to somebody who has said what it holds: who was to answer it has failed."""
        calls = self._calls
        return any(calls.ask(calls.nodes[primary], calls.request) for primary in self._digests)

    def _answer(self, first: Exchange) -> None:
        calls, counted = self._calls, self._counted()
        asked = first.node.index or 0
        primary = asked if asked in counted else next(iter(counted))
        own, had_vote = counted[primary], primary in self.voters.indexes
        others = [each for each, digest in counted.items() if not own.has_all_of(digest, self._with_rows)]
        if others or primary != asked:
            calls.let_go(first)
            self._first = None
            if not all(calls.spread(other, [primary]) for other in others):
                return
            if not calls.ask(calls.nodes[primary], calls.request):
                return
            while calls.active and self._first is None:
                for exchange in calls.wait():
                    self._take(exchange)
            if self._first is None or (had_vote and primary not in self.voters.indexes):
                return  # Or it has lost what it had, just now.
            first = self._first
        assert first.head is not None
        self.status = first.head.status
        self.heads[self.status] = first.head.headers
        if self.status != HTTPStatus.NOT_FOUND:
            self.winner = first
