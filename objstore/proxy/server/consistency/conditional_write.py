"""Conditional writes: a write is stored only if its condition holds, even with concurrent writers.

    read      The proxy reads the object from a majority of its primaries and evaluates the client's condition.
    promise   A majority promises to accept no write before this one (promises.py). If the object has changed
              since the read, or another write holds the promise, the proxy starts again.
    write     Each primary stores the write only while its promise holds.

The first two steps are usually one round (promised_read.py).

Of several writers that expect the same state, one succeeds and the others see its result, because two majorities share
a server and that server has promised to only one of them. A proxy that fails before it writes delays the others until
its promises expire. The next conditional write resolves a write that is in doubt. A PUT or DELETE takes a later
timestamp, which supersedes it. Before a POST, and before a 412, it is committed or aborted (in_doubt_writes.py).
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from itertools import count
from typing import ClassVar, NamedTuple

from objstore.backend.consistency.conflicts import (
    ATTEMPTS,
    CONTENTION_TIMEOUT_S,
    ConflictOutcome,
    WriteAttempts,
)
from objstore.backend.consistency.write_quorum import is_done
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.conditional import WRITE_CONDITIONS
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.promised_read import conditions_hold, conditions_of
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes, timestamp_in
from objstore.core.wire.object_change import if_delete_at, is_replaced_since_read
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.hooks import OverwriteCondition
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.server.consistency.backoff import backoff_s
from objstore.proxy.server.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.server.consistency.promised_read import can_promise_at_once, filter_refusal, read_and_promise
from objstore.proxy.server.consistency.promises import PROMISE_TIMEOUT_S, PromiseOutcome, PromiseResults, PromiseRound
from objstore.proxy.server.consistency.removal_check import RemovalCheck
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import Sent, timestamp_after
from objstore.proxy.server.write.update_targets import Headers
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s

EXCLUSIVE_S = 7.5
"""How long promises certainly exclude competitors once requested. It is less than HELD_S in storage/promises.py."""
_SLOW_ROUNDS_MAX = 3
TOO_LATE = frozenset({HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED})


def is_conditional(request: Request) -> bool:
    return CONDITION in request.environ or any(request.header(name) is not None for name in WRITE_CONDITIONS)


def may_be_stored(write: ReplicatedWrite) -> bool:
    """Returns whether a primary has, or may have, a promised write that arrived too late on most of them."""
    is_open = any(node.index is not None for node in write.replicas.unanswered | write.replicas.erred)
    return is_open or any(is_success(reply.status) for reply in write.replies)


def may_be_applied(write: ReplicatedWrite, method: str) -> bool:
    """Works like may_be_stored(), and also counts prepared fragments, and a tombstone for a missing object."""
    replies = (*write.prepare_replies, *write.replies)
    return may_be_stored(write) or any(is_done(method, reply.status) for reply in replies)


def refusal_by_servers(request: Request, times: ReplicaTimes, stored: Mapping[str, str]) -> Response | None:
    """Returns the refusal that the servers of an existing object would give. It would pass for a lost promise."""
    if request.method == "POST" and is_replaced_since_read(request.header, times.data, stored):
        return failure(HTTPStatus.CONFLICT)
    expiry_s = if_delete_at(request.header) if request.method == "DELETE" else None
    if expiry_s is not None and stored.get("x-delete-at") != str(expiry_s):
        return failure(HTTPStatus.PRECONDITION_FAILED)
    return None


class WriteAttempt(NamedTuple):
    """The timestamp and order of one attempt to write.

    promised_s: The monotonic time at which its promises were requested.
    """

    stamp: Timestamp
    order: WriteOrder = WriteOrder.BY_DATE
    promised_s: float = math.inf

    @property
    def headers(self) -> Headers:
        """The headers that the attempt adds to the write."""
        return self.order.headers

    @property
    def is_promised(self) -> bool:
        return self.order is WriteOrder.PROMISED

    def may_have_lost(self, write: ReplicatedWrite) -> bool:
        """Returns whether the write's success relies on a later write that may have had the same condition.

        A replica with a later write counts towards the quorum, which is safe only while the promises hold.
        """
        if green.monotonic() < self.promised_s + EXCLUSIVE_S or not is_success(write.status):
            return False
        refusals = [reply for reply in write.counted_replies if reply.is_primary and not is_success(reply.status)]
        same_count = sum(timestamp_in(reply.headers, CHANGED) == self.stamp for reply in refusals)
        return write.quorum.success_count + same_count < write.quorum.quorum


WriteSender = Callable[[WriteAttempt], ReplicatedWrite]
"""Sends one attempt of a write to the object's servers."""


class PromisedWrite(ABC):
    """The steps of a write under promises. A subclass reads the object, and requests the promises.

    subclass            promises of                       module
    ConditionalWrite    an object in one policy           this one
    SpanningWrite       an object in both of a move       proxy/server/moves/write.py
    EntryAddition       a key, in one policy or in both   proxy/server/handlers/entry_additions.py
    """

    follows_moves: ClassVar[bool]
    """Whether the write itself notices a move of its container that begins while it runs."""

    def __init__(self, services: Services, request: Request, policy_index: int, fixed: Timestamp | None) -> None:
        """Takes the policy that stores the write, and the timestamp if the sender has chosen it."""
        self._services = services
        self._request = request
        self._policy_index = policy_index
        self._fixed = fixed
        self._attempts = WriteAttempts()
        self._held: dict[int, PromiseRound] = {}
        """The rounds whose promises the current attempt holds, by policy index."""
        self._unsettled = ZERO
        """The timestamp of the latest in-doubt write that the last promises have revealed."""

    def evaluate(self) -> Response | None:
        """Returns the error response if a condition fails or cannot be evaluated, and otherwise None."""
        refusal = self._evaluate()
        if refusal is None or refusal.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return refusal
        return self._confirm(refusal)

    def execute(self, write: WriteSender) -> Sent | Response:
        """Calls write() until an attempt stands. Returns its timestamp and its result, or a final response."""
        self._attempts = self._new_attempts()
        while True:
            attempt = self.admit()
            if isinstance(attempt, Response):
                return attempt
            written = write(attempt)
            outcome = self._conclude(attempt, written)
            if outcome is ConflictOutcome.STANDS:
                return Sent(attempt.stamp, written)
            if outcome is not ConflictOutcome.RETRIED:
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def admit(self) -> WriteAttempt | Response:
        """Obtains the promises and returns the attempt, or a final response."""
        self._held = {}
        if (decided := self._admit_at_once()) is not None:
            return decided
        give_up_s, is_post = running_s() + CONTENTION_TIMEOUT_S, self._request.method == "POST"
        late_count = 0
        for retry_count in count():
            if (ended := self._prepare()) is not None:
                return ended
            if isinstance(stamp := self._timestamp(), Response):
                return stamp
            started_s = green.monotonic()
            outcome = self._promise(stamp)
            round_s = green.monotonic() - started_s
            if outcome is PromiseOutcome.GIVEN:
                if (decided := self._promised_attempt(stamp, started_s)) is not None:
                    return decided
                if (self._fixed is not None or is_post) and not self._resolve():  # A new timestamp would supersede it.
                    break
            # The next read finds out whether servers that have missed the timeout are gone or only slow.
            late_count += outcome is PromiseOutcome.NO_QUORUM
            is_slow = round_s >= PROMISE_TIMEOUT_S and late_count < _SLOW_ROUNDS_MAX
            is_hopeless = (outcome is PromiseOutcome.NO_QUORUM and not is_slow) or running_s() > give_up_s
            if is_hopeless or not self._back_off(retry_count, round_s):
                break
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _promised_attempt(self, stamp: Timestamp, started_s: float) -> WriteAttempt | Response | None:
        """Returns the attempt that has its promises, unless an in-doubt write is in its way. It then releases them.

        Such a write could appear below a POST, or above a write with an earlier timestamp. A filter may also refuse to
        have it superseded.
        """
        if self._unsettled.is_set():
            if stamp <= self._unsettled or self._request.method == "POST":
                self._release(stamp)
                return None
            check = self._request.environ.get(CONDITION)
            if isinstance(check, OverwriteCondition) and (refusal := check.before_superseding(self._unsettled)):
                self._release(stamp)
                return refusal
        return WriteAttempt(stamp, WriteOrder.PROMISED, promised_s=started_s)

    def _release(self, stamp: Timestamp, *, keeps_own: bool = False) -> None:
        """Releases the held promises. With keeps_own, those of the policy that stores the write stay."""
        for index in [each for each in self._held if not keeps_own or each != self._policy_index]:
            promises = self._held.pop(index)
            promises.withdraw(stamp, promises.given)

    def _decided(self, attempt: WriteAttempt, written: ReplicatedWrite, *, is_possibly_stored: bool) -> ConflictOutcome:
        """A write that may be stored is not retried, because another read could fail its condition on that write."""
        may_have_lost, is_late = attempt.may_have_lost(written), attempt.is_promised and written.status in TOO_LATE
        return self._attempts.decide(
            stands=lambda: not (may_have_lost or is_late), may_be_read=lambda: may_have_lost or is_possibly_stored
        )

    def _after(self, *stored: Timestamp) -> Timestamp:
        """Returns a new timestamp that follows these, and the latest in-doubt write."""
        return timestamp_after(self._services.clock, self._unsettled, *stored)

    # The steps that a subclass may replace

    def _new_attempts(self) -> WriteAttempts:
        return WriteAttempts(ATTEMPTS)

    def _admit_at_once(self) -> WriteAttempt | Response | None:
        """Works like admit() in one round. Returns None, and keeps no promise, if that does not decide the write."""
        return None

    def _back_off(self, retry_count: int, round_s: float) -> bool:
        """Pauses after a round of promises that has admitted no write. Returns False to give up instead."""
        green.sleep(backoff_s(retry_count, round_s))
        return True

    @abstractmethod
    def _evaluate(self) -> Response | None:
        """Reads the object, and works like evaluate() for the state that it finds."""

    @abstractmethod
    def _confirm(self, refusal: Response) -> Response | None:
        """Returns the result of evaluate() once no in-doubt write can take effect after this refusal."""

    @abstractmethod
    def _prepare(self) -> WriteAttempt | Response | None:
        """Evaluates the conditions. Returns None if the write needs promises, and otherwise the result of admit()."""

    @abstractmethod
    def _timestamp(self) -> Timestamp | Response:
        """Returns the timestamp for the next promises, or a final response if the write can have none."""

    @abstractmethod
    def _promise(self, stamp: Timestamp) -> PromiseOutcome:
        """Requests the promises, and sets `_unsettled`. `_held` has them if the outcome is GIVEN, and is else empty."""

    @abstractmethod
    def _resolve(self) -> bool:
        """Commits or aborts the in-doubt writes. Returns False if the outcome of one is still unknown."""

    @abstractmethod
    def _conclude(self, attempt: WriteAttempt, written: ReplicatedWrite) -> ConflictOutcome:
        """Decides an attempt that has been sent, and releases the promises that it no longer needs."""


class ConditionalWrite(PromisedWrite):
    """The conditional write of one request, in one policy."""

    follows_moves = False

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        request: Request,
        headers: Headers,
        fixed: Timestamp | None,
        removal: RemovalCheck | None,
        *,
        use_replication: bool,
    ) -> None:
        """Takes the headers of the write without its conditions, and the removal check if that is one of them."""
        assert place.policy is not None
        super().__init__(services, request, place.policy.index, fixed)
        self._place = place
        self._read_headers = headers
        self._removal = removal
        self._use_replication = use_replication
        self._promises = PromiseRound(services, place, headers, use_replication=use_replication)
        self._resolver = InDoubtResolver(services, place, headers, use_replication=use_replication)
        self._seen = NOTHING
        self._read_count = 0
        self._has_read = False

    @property
    def last_change(self) -> Timestamp:
        """The timestamp of the name's latest write or deletion, as of the last evaluate()."""
        return self._seen.touched

    def _admit_at_once(self) -> WriteAttempt | Response | None:
        promises, is_first = self._promises, self._fixed is None and not self._read_count
        if not (is_first and can_promise_at_once(self._request) and promises.reaches_all()):
            return None
        stamp = self._after()
        read = read_and_promise(self._services, self._place, promises, self._request, stamp)
        if read is None:
            return None
        self._read_count += 1
        refusal = self._refusal(read.found, stored=read.found)
        if refusal is not None or not read.given:
            promises.withdraw(stamp, read.given)
            return refusal if read.is_settled else None
        self._has_read = False
        is_given = self._promise(stamp, read.results) is PromiseOutcome.GIVEN
        return self._promised_attempt(stamp, read.started_s) if is_given else None

    def _evaluate(self) -> Response | None:
        self._read_count += 1
        read = reader_of(self._services, self._place, self._use_replication).head(
            BackendRequest("HEAD", self._place.path, self._read_headers),
            is_agreed=True,
            # If promises are refused although nothing has changed, a minority has a newer version.
            is_thorough=self._read_count > 2,
        )
        return self._refusal(read, stored=read if read.is_found else None)

    def _refusal(self, read: ObjectReadResult, stored: ObjectReadResult | None) -> Response | None:
        """Evaluates the conditions. `stored` is the same read, unless that may have hidden an expired object."""
        if not read.is_found and read.status != HTTPStatus.NOT_FOUND:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        request, headers = self._request, read.headers if read.is_found else None
        self._seen = ReplicaTimes.of(read.is_found, read.headers)
        if not conditions_hold(conditions_of(request.header), headers):
            return failure(HTTPStatus.PRECONDITION_FAILED)
        refusal = None if headers is None else refusal_by_servers(request, self._seen, headers)
        refusal = refusal or filter_refusal(request, headers)
        if refusal is None and self._removal is not None:
            refusal = self._removal.refusal(stored)
        self._has_read = refusal is None
        return refusal

    def _confirm(self, refusal: Response) -> Response | None:
        resolved = self._resolver.run()
        if resolved is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return refusal if self._seen.covers(resolved) else self._evaluate()

    def _prepare(self) -> WriteAttempt | Response | None:
        # The last read can be reused, because servers promise nothing if the object has changed since.
        refusal, fixed = None if self._has_read else self.evaluate(), self._fixed
        self._has_read = False
        if refusal is None and fixed is not None and fixed <= self._seen.touched:
            return WriteAttempt(fixed) if self._needs_no_promise(fixed) else failure(HTTPStatus.CONFLICT)
        return refusal

    def _needs_no_promise(self, stamp: Timestamp) -> bool:
        """Returns whether the removal check is the only condition, and the write is too old to remove anything.

        The servers then respond as in an unguarded container, on which daemons rely when they repeat a write.
        """
        return self._removal is not None and self._removal.is_superseded(stamp) and not is_conditional(self._request)

    def _timestamp(self) -> Timestamp:
        return self._fixed or self._after(self._seen.touched)

    def _promise(self, stamp: Timestamp, results: PromiseResults | None = None) -> PromiseOutcome:
        """Takes the responses if the read has already requested the promises."""
        promises, has_body = self._promises, self._request.method == "PUT"
        if results is None:
            outcome = promises.acquire(stamp, self._seen, has_body=has_body)
        else:
            outcome = promises.accept(stamp, self._seen, results, has_body=has_body)
        self._unsettled = promises.unsettled
        if outcome is PromiseOutcome.GIVEN:
            self._held[self._policy_index] = promises
        return outcome

    def _resolve(self) -> bool:
        return self._resolver.run() is not None

    def _conclude(self, attempt: WriteAttempt, written: ReplicatedWrite) -> ConflictOutcome:
        """A server that has refused the attempt keeps its promise, which would block the next writer."""
        if not may_be_applied(written, self._request.method):
            self._release(attempt.stamp)
        elif attempt.is_promised and green.monotonic() < attempt.promised_s + EXCLUSIVE_S:
            # While the promises hold, a later timestamp is not merely that of a POST, so it supersedes this write.
            refusals = [reply for reply in written.replies if not is_success(reply.status)]
            later = {reply.device for reply in refusals if timestamp_in(reply.headers, CHANGED) > attempt.stamp}
            self._promises.withdraw(attempt.stamp, [node for node in self._promises.given if node.id in later])
        return self._decided(attempt, written, is_possibly_stored=may_be_stored(written))
