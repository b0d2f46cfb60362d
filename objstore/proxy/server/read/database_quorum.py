"""Quorum reads of accounts and containers, with read repair.

One database replica is not newer or older than another: each can have rows that the other lacks. The proxy sends the
request to one primary, and as many others as complete a majority report a digest of their content
(core/wire/consistency/times.py). If the digests match, the first primary's response is complete. Otherwise the others
push their rows to it, as replication does, and the proxy sends the request again. The response then includes everything
that was acknowledged before the read began. Concurrent changes may or may not be included. If a replica fails
during the repair, as one on a frozen or full drive does, the read continues without it and queries the next member. If
no repair succeeds, a majority with equal digests serves the read. Listings have a last resort in majority_listing.py.
A long repair counts as a failure at first. The read waits for one only if the other replicas cannot serve it. The same
holds for a replica that reports its digest and then stalls, as one does whose drive is busy with a large file.

The replicas of a busy container always differ by the rows in flight. Repairs for each page would slow the servers down,
and so leave more rows in flight. A large container is therefore repaired only if the pages themselves differ.

A stale primary may have lost what it acknowledged (backend/consistency/sync_state.py), so it is treated as if it had
not responded. The exception is that all members have responded, because all surviving data is then known.

A cluster with an erasure-coded policy must serve reads with half of a database's replicas gone, for example with two of
four nodes (backend/consistency/fault_tolerance.py). If no majority responds there, half of the replicas suffice,
because they include a member of every majority that has acknowledged a change or will revoke a lease.

An incomplete replica (core/wire/incomplete.py) responds with 503, and counts as a failure even if all others respond.
Half of the replicas suffice then too, so that damage to one of two replicas stays invisible.
"""

from collections.abc import Callable, Collection, Mapping

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.quorum import quorum_size
from objstore.backend.peers.exchange import BackendExchange
from objstore.core.http.headers import title
from objstore.core.wire.consistency.times import (
    DIGEST,
    NO_DATABASE,
    PAGE_DIGEST,
    URGENT,
    WANTS_PAGE_DIGEST,
    DatabaseDigest,
)
from objstore.http.status import HTTPStatus
from objstore.proxy.server.read.primary_calls import PrimaryCalls, StepStalled


def read_by_quorum(new_calls: Callable[[], PrimaryCalls], *, with_rows: bool, accepts_half: bool) -> DatabaseQuorumRead:
    """Runs a read. It starts again without a member that may have stalled it, and at last waits for every member.

    A push can stall at either of its ends, so they are left out in turn.
    """

    def attempt(*, without: int | None = None, gives_up: bool = False, is_patient: bool = False) -> DatabaseQuorumRead:
        calls = new_calls()
        if without is not None:
            calls.leave_out(without)
        if gives_up:
            calls.limit_steps()
        read = DatabaseQuorumRead(calls, with_rows=with_rows, accepts_half=accepts_half, is_patient=is_patient)
        read.run()
        return read

    first = attempt(gives_up=True)
    for member in first.stalled:
        read = attempt(without=member, gives_up=member != first.stalled[-1])
        if read.status != HTTPStatus.SERVICE_UNAVAILABLE:
            return read
    return attempt(is_patient=True) if first.stalled or first.awaits_repair else first


class DatabaseQuorumRead:
    """One quorum read of a database.

    Call run() once. The result is then `winner`, or else `status` and `heads`, as in FirstResponseRead. `is_refused` is
    true if a server has rejected the request itself, as for an invalid query, and so has returned no digest.
    `is_unrepaired` is true if the read has failed because replicas differ and could not be repaired.
    `stalled` has the members of a step on which the read has given up.
    """

    def __init__(self, calls: PrimaryCalls, *, with_rows: bool, accepts_half: bool, is_patient: bool) -> None:
        """With with_rows, the listed rows must match too; otherwise only the existence and metadata must."""
        self._repair_headers = () if is_patient else ((URGENT, "yes"),)
        self._accepts_half = accepts_half
        self._calls = calls
        self._with_rows = with_rows
        self._digests: dict[int, DatabaseDigest] = {}
        self.voters = InSyncReplicas(calls.seats)
        self._needed = calls.seats.majority
        self._first: BackendExchange | None = None
        self._excluded: set[int] = set()
        self._reported: dict[int, DatabaseDigest] = {}
        """The digests that have counted at any time, including those of the excluded members."""
        self.winner: BackendExchange | None = None
        self.heads: dict[int, dict[str, str]] = {}
        self.status: int = HTTPStatus.SERVICE_UNAVAILABLE
        self.is_refused = self.is_unrepaired = False
        self.stalled: tuple[int, ...] = ()

    @property
    def awaits_repair(self) -> bool:
        """Whether the read has failed, and a repair that it needs continues in the background."""
        return self.is_unrepaired and self._calls.has_postponed_repair

    @property
    def has_found_no_database(self) -> bool:
        """Whether all members have responded, and none has the database."""
        return list(self._digests.values()) == [NO_DATABASE] * len(self._calls.nodes) and not self.is_refused

    @property
    def is_damaged(self) -> bool:
        """Whether the read has failed, and has met an incomplete replica."""
        return bool(self._calls.damaged) and self.status == HTTPStatus.SERVICE_UNAVAILABLE

    def run(self) -> None:
        calls = self._calls
        needed = self._needed
        calls.send_next(calls.request)
        for _ in range(needed - 1):
            calls.send_next(calls.how_new)
        try:
            for _ in calls.nodes:
                self._collect_responses()
                self._reported |= self._counted()
                if self._first is None or self.is_refused or not self._is_sufficient(self._counted()):
                    break
                failed = self._repair_and_respond(self._first)
                if failed is None:
                    return
                self._exclude(failed)
            if self._excluded and not self.is_refused:
                self.is_unrepaired = not self._respond_without_repair()
        except StepStalled as step:
            self.stalled = step.members
        finally:
            if self._first is not None and self.winner is None:
                calls.let_go(self._first)
            calls.close()

    def _counted(self) -> Mapping[int, DatabaseDigest]:
        """Returns the digests of the in-sync replicas, or of all if those are no majority and all have responded."""
        voters = self.voters.indexes
        if not self._is_majority(voters) and len(self._digests) == len(self._calls.nodes):
            return self._digests
        return {primary: digest for primary, digest in self._digests.items() if primary in voters}

    def _is_majority(self, counted: Collection[int]) -> bool:
        return self._calls.seats.is_majority(counted, counted)

    def _is_sufficient(self, counted: Collection[int]) -> bool:
        """Returns whether these members decide the read, once no further member can respond."""
        seats = self._calls.seats
        accepts_half = self._accepts_half or bool(self._calls.damaged)
        is_half = accepts_half and len(seats.touched(counted)) >= quorum_size(seats.count)
        return is_half or self._is_majority(counted)

    def _collect_responses(self) -> None:
        """Collects responses until a majority has reported digests and one replica has served the request.

        If none of them has the database, all members are queried, because the ring may just have moved it. If a
        majority has reported without the first choice, whose drive may hang, one of them gets the request too.
        """
        calls, is_hedged = self._calls, False
        while not self.is_refused:
            for exchange in calls.wait():
                self._record(exchange)
            counted = self._counted()
            if self._is_majority(counted) and any(digest != NO_DATABASE for digest in counted.values()):
                if self._first is not None:
                    return
                if calls.active and not is_hedged:
                    is_hedged = self._resend_request()
            if not calls.active and not calls.send_next(calls.how_new if self._first else calls.request):
                if self._first is not None or not self._resend_request():
                    return

    def _record(self, exchange: BackendExchange) -> None:
        calls, primary = self._calls, exchange.node.index or 0
        if not calls.check_response(exchange):
            self._digests.pop(primary, None)
            self.voters.lose(exchange.node)
        elif primary in self._excluded:
            calls.let_go(exchange)
        else:
            assert exchange.head is not None
            digest = DatabaseDigest.parse(exchange.head.headers.get(DIGEST))
            self.is_refused = self.is_refused or digest is None
            self._digests[primary] = digest or NO_DATABASE
            self.voters.record(exchange.node, exchange.head.headers)
            if exchange.request is calls.request and self._first is None:
                self._first = exchange
                calls.withdraw(calls.request)  # A late response must not pass for the one after a repair.
            else:
                calls.let_go(exchange)

    def _resend_request(self) -> bool:
        """Sends the request to a replica that has reported its digest, if the first choice is late or has failed."""
        calls = self._calls
        return any(calls.send(calls.nodes[primary], calls.request) for primary in self._digests)

    def _exclude(self, primary: int) -> None:
        """Stops counting a member, and discards the response that the failed attempt may have left."""
        self._excluded.add(primary)
        self._digests.pop(primary, None)
        self.voters.lose(self._calls.nodes[primary])
        self._drop_first()

    def _drop_first(self) -> None:
        if self._first is not None:
            self._calls.let_go(self._first)
            self._first = None

    def _repair_and_respond(self, first: BackendExchange) -> int | None:
        """Sets the result and returns None, or returns the member whose failure has prevented that."""
        calls, counted = self._calls, self._counted()
        queried = first.node.index or 0
        primary = queried if queried in counted else next(iter(counted))
        own, was_in_sync = counted[primary], primary in self.voters.indexes
        others = [each for each, digest in counted.items() if not own.has_all_of(digest, self._with_rows)]
        if primary != queried or not all(self._has_same_page(first, other) for other in others):
            self._drop_first()
            for other in others:
                repaired = calls.try_repair_push(calls.nodes[other], [primary], self._repair_headers)
                if not repaired:
                    return other if repaired is None else primary
            return None if self._request_again(primary, was_in_sync=was_in_sync) else primary
        self._respond(first)
        return None

    def _has_same_page(self, first: BackendExchange, other: int) -> bool:
        """Returns whether a member would list the same page, and still counts."""
        assert first.head is not None
        calls, page = self._calls, first.head.headers.get(PAGE_DIGEST)
        request = calls.request._replace(headers=[*calls.request.headers, (title(WANTS_PAGE_DIGEST), "only")])
        if page is None or not calls.send(calls.nodes[other], request):
            return False
        awaited = calls.active[-1]
        until_s = calls.end_of_step_s()
        while awaited in calls.active:
            for exchange in calls.wait_in_step(until_s, other):
                self._record(exchange)
        return awaited.head is not None and awaited.head.headers.get(PAGE_DIGEST) == page and other in self._counted()

    def _respond_without_repair(self) -> bool:
        """Sets the result from a member that lacks nothing of a majority. Returns False if there is none."""
        for primary, own in self._reported.items():
            covered = [each for each, digest in self._reported.items() if own.has_all_of(digest, self._with_rows)]
            if self._is_majority(covered):
                self._drop_first()
                self._excluded = set(self._calls.nodes) - {primary}
                if self._request_again(primary, was_in_sync=True):
                    return True
        return False

    def _request_again(self, primary: int, *, was_in_sync: bool) -> bool:
        """Sets the result from a new request. Returns False if the member fails, or has just become stale.

        A member without the database fails too. Another one has reported it, so this one has just lost it.
        """
        calls = self._calls
        if not calls.send(calls.nodes[primary], calls.request):
            return False
        until_s = calls.end_of_step_s()
        while calls.active and self._first is None:
            for exchange in calls.wait_in_step(until_s, primary):
                self._record(exchange)
        if self._first is None or (was_in_sync and primary not in self.voters.indexes):
            return False
        if self._digests.get(primary) == NO_DATABASE and any(each != NO_DATABASE for each in self._reported.values()):
            return False
        self._respond(self._first)
        return True

    def _respond(self, first: BackendExchange) -> None:
        assert first.head is not None
        self.status = first.head.status
        self.heads[self.status] = first.head.headers
        if self.status != HTTPStatus.NOT_FOUND:
            self.winner = first
