"""Commits or aborts in-doubt conditional writes before a 412 is returned.

A client that gets 412 concludes that the object is not in the expected state, and perhaps that its own previous write
has failed. That write must therefore not become visible afterwards. A majority promised it, so every majority includes
a replica that still has the promise or has the write (core/wire/consistency/promise.py).

    the replicas agree, and no promise is unresolved    There is nothing to resolve. This is the usual case.
    a replica has a newer version                       It is pushed to the others, which commits it.
    an unresolved promise still holds                   Its write may still arrive, so the proxy waits.
    it has expired, and all primaries respond           No replica has or will accept the write: it is aborted.
    it has expired, and a primary does not respond      The write stays in doubt until the next write.

With erasure coding, a thorough read takes the place of the push. It commits every prepared version that could still be
committed (backend/consistency/fragment_quorum.py).
"""

from collections.abc import Sequence, Set
from functools import reduce
from typing import NamedTuple

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.policy import ERASURE_CODING
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import PROMISE, UnresolvedPromise, plain_headers
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes
from objstore.core.wire.fragments import lists_prepared
from objstore.http.status import HTTPStatus
from objstore.proxy.server.consistency.promises import PromiseRound
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import RingLocation, Services
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s

RESOLVE_TIMEOUT_S = 12.0
"""Exceeds the life of a promise."""
_PAUSE_S = 0.05


class _ReplicaStates(NamedTuple):
    """The state that the primaries report.

    copies: Their versions, by index.
    is_whole: Whether all members have responded.
    voters: The indexes of the in-sync members.
    has_prepared: Whether a member has prepared a fragment.
    """

    copies: dict[int, ReplicaTimes]
    unkept: Sequence[UnresolvedPromise]
    is_whole: bool
    voters: Set[int]
    has_prepared: bool


class InDoubtResolver:
    """Resolves the in-doubt writes of one object. `headers` are those of any request for the object."""

    def __init__(
        self, services: Services, place: RingLocation, headers: Sequence[tuple[str, str]], *, use_replication: bool
    ) -> None:
        self._services = services
        self._place = place
        self._request = BackendRequest(PROMISE, place.path, plain_headers(headers))
        self._use_replication = use_replication

    def run(self) -> ReplicaTimes | None:
        """Returns the oldest version that reads can see from now on, or None if a write remains in doubt."""
        give_up_s = running_s() + RESOLVE_TIMEOUT_S
        waiting: set[Timestamp] | None = None
        queries_all = False
        while running_s() < give_up_s and (states := self._query(queries_all)) is not None:
            newest = reduce(ReplicaTimes.joined, states.copies.values(), NOTHING)
            # Ignore promises made from now on: they belong to later writes, and there may be no end of them.
            unresolved = [each for each in states.unkept if each.is_open(newest)]
            unresolved = [each for each in unresolved if waiting is None or each.stamp in waiting]
            waiting = {each.stamp for each in unresolved}
            if any(each.is_held for each in unresolved):
                green.sleep(_PAUSE_S)
            elif unresolved and not states.is_whole:
                if queries_all:
                    break
                queries_all = True
            elif (settled := self._settled(states, newest)) is not None:
                self._release(waiting)
                return settled
            else:
                queries_all = True
                green.sleep(_PAUSE_S)
        return None

    def _query(self, queries_all: bool) -> _ReplicaStates | None:
        """Queries a majority, or all members that respond. Returns None without a majority."""
        calls = self._services.primary_calls(self._place, self._request, self._use_replication)
        calls.how_new = calls.request
        count, in_sync = len(calls.nodes), InSyncReplicas(calls.seats)
        wanted = count if queries_all else calls.seats.majority
        copies, unresolved, has_prepared = {}, [], False
        try:
            for _ in range(wanted):
                calls.send_next(calls.request)
            while len(in_sync.slots) < wanted and (calls.active or calls.send_next(calls.request)):
                for node, head in calls.wait_for_heads():
                    if head.status in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                        in_sync.record(node, head.headers)
                        copies[node.index or 0] = ReplicaTimes.of(head.status == HTTPStatus.OK, head.headers)
                        unresolved += UnresolvedPromise.all_in(head.headers)
                        has_prepared = has_prepared or lists_prepared(head.headers)
        finally:
            calls.close()
        is_whole = len(copies) == count
        if len(in_sync.slots) < calls.seats.majority and not is_whole:
            return None
        return _ReplicaStates(copies, unresolved, is_whole, in_sync.indexes, has_prepared)

    def _settled(self, states: _ReplicaStates, newest: ReplicaTimes) -> ReplicaTimes | None:
        """Returns the oldest version that reads can see after a repair, or None if the repair has failed."""
        if self._place.policy_type != ERASURE_CODING:
            return newest if self._repair(states) else None
        if not states.has_prepared and len(set(states.copies.values())) == 1:
            return newest
        reader = reader_of(self._services, self._place, self._use_replication)
        read = reader.head(self._request, is_agreed=True, is_thorough=True)
        is_known = read.is_found or read.status == HTTPStatus.NOT_FOUND
        return ReplicaTimes.of(read.is_found, read.headers) if is_known else None

    def _repair(self, states: _ReplicaStates) -> bool:
        """Repairs replicas, and returns whether a majority now has everything that any of them had."""
        calls = self._services.primary_calls(self._place, self._request, self._use_replication)
        copies = states.copies

        def is_enough(having: Set[int]) -> bool:
            return len(having) == len(copies) or calls.seats.is_majority(having, states.voters)

        for source, own in copies.items():
            lacking = [other for other, times in copies.items() if not times.covers(own)]
            having = copies.keys() - lacking
            if not is_enough(having) and not is_enough(having.union(calls.spread(source, lacking))):
                return False
        return True

    def _release(self, timestamps: set[Timestamp]) -> None:
        promises = PromiseRound(
            self._services, self._place, self._request.headers, use_replication=self._use_replication
        )
        for timestamp in sorted(timestamps):
            promises.withdraw(timestamp, self._place.members)
