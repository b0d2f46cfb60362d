"""Adds an entry to a key, after all entries that the key has had.

The write is that of a plain object, with one wider check: a server refuses an id unless it follows every entry,
tombstone and promise of the key. Conflicts follow the table in backend/consistency/conflicts.py. An attempt that stands
is stored again if another write has had its id. One that is retried is first aborted, and its id gets a tombstone,
unless another write may have won that id. The retry then waits until that write has replaced it everywhere.

A conditional write first reads the latest entry, and obtains the key's promises (entries/promises.py), usually in
one round. So does every write while the bucket is moved, from both policies.
"""

from collections.abc import Mapping
from http import HTTPStatus
from random import randrange

from objstore.backend.consistency.conflicts import (
    CONTENTION_TIMEOUT_S,
    ConflictOutcome,
    WriteAttempts,
)
from objstore.backend.consistency.entry_quorum import Position
from objstore.core.entries import BODY_OF, entry_name
from objstore.core.http.headers import environ_key
from objstore.core.replicas import JITTER_OFFSETS
from objstore.core.stubs import STUB
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import CHOSEN_ID, ID_TAKEN, follow_up_timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.promised_read import conditions_hold, conditions_of
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.entries import ABOVE_ALL, KEY_HEAD, KeyHead
from objstore.core.wire.object_put import SAME_WRITE
from objstore.core.wire.object_read import CHANGED, ETAG_IS_AT, WRITTEN
from objstore.http.status import is_success
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.response import Response, page
from objstore.proxy.server.consistency.backoff import pause_before_retry
from objstore.proxy.server.consistency.conditional_write import (
    TOO_LATE,
    PromisedWrite,
    WriteAttempt,
    WriteSender,
    is_conditional,
    may_be_stored,
)
from objstore.proxy.server.consistency.promised_read import (
    PromisedRead,
    can_promise_at_once,
    filter_refusal,
    read_and_promise,
)
from objstore.proxy.server.consistency.promises import PROMISE_SPREAD_S, PromiseOutcome
from objstore.proxy.server.entries.promises import KeyPromises
from objstore.proxy.server.entries.reads import KeyReader, LatestRead
from objstore.proxy.server.entries.survey import EntriesUnavailable, KeySurvey, write_quorum_of
from objstore.proxy.server.handlers.object_change import ObjectChange, ObjectChanges
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services
from objstore.proxy.server.write.replicated_write import ReplicatedWrite, WriteReply
from objstore.proxy.server.write.timestamps import Sent, timestamp_after
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s

_ORIGINAL_IDS = 10
"""How many consecutive ids an imported version tries if versions with those ids have been removed."""
_RIVAL_PAUSES_S = (0.0, 0.01, 0.05, 0.2, 0.5, 1.0, 2.0)
_OF_ETAGS = ("if-match", "if-none-match", ETAG_IS_AT)
_STUB_KEY = environ_key(STUB)
_REPEATED = "The object already has a version with this time."


def key_reader(services: Services, change: ObjectChange) -> KeyReader:
    """Returns the reader of a change's key, in all policies that the change must consider."""
    move, names = change.container.move, (*change.names[:2], change.key)
    others = move.policies if move is not None and change.spans_policies else ()
    return KeyReader(services, change.request.environ, names, list(dict.fromkeys([change.policy_index, *others])))


def key_promises(services: Services, changes: ObjectChanges, change: ObjectChange) -> list[KeyPromises]:
    """Returns the promises of a change's key, in the order of the policies' indexes."""

    def withdraw(policy_index: int, stamp: Timestamp) -> bool:
        return withdraw_id(services, changes, change._replace(policy_index=policy_index), stamp)

    def current_surveys() -> list[KeySurvey]:
        return key_reader(services, changes.with_current_move(change)).surveys()

    headers = changes.headers(change)
    return [
        KeyPromises(
            services, survey, change.key, headers, withdraw, current_surveys, use_replication=change.is_replicated
        )
        for survey in key_reader(services, change).surveys()
    ]


def withdraw_id(services: Services, changes: ObjectChanges, change: ObjectChange, stamp: Timestamp) -> bool:
    """Writes the tombstone of an aborted id. Replication recognizes it by its offset (core/replicas.py)."""
    tombstone = Timestamp(max(stamp.ticks + 1, services.clock.now().ticks), randrange(2, JITTER_OFFSETS))
    written = changes.roll_back(changes.of_name(change, entry_name(change.key, stamp)), stamp, tombstone)
    return is_success(written.status) or written.status == HTTPStatus.NOT_FOUND


class EntryAddition(PromisedWrite):
    """The addition of one request, whose change has an `addition`.

    check: May refuse a retry, because the bucket's settings can change while the write waits for others.
    """

    follows_moves = True

    def __init__(self, services: Services, changes: ObjectChanges, change: ObjectChange, check: BeforeCommit) -> None:
        assert change.addition is not None
        super().__init__(services, change.request, change.policy_index, change.addition.fixed)
        self._check = check
        self._changes = changes
        self._change = change
        self._terms = change.addition
        self._is_conditional = is_conditional(change.request) or self._terms.original is not None
        self._promises: list[KeyPromises] = []
        self._heads: list[KeyHead] = []
        self._latest: LatestRead | None = None
        self._met = ZERO
        """The latest timestamp that a refusal has named."""
        self._original = self._terms.original
        self._started_s = 0.0
        """The monotonic time at which the current attempt began."""

    def evaluate(self) -> Response | None:
        try:
            return super().evaluate() if self._is_conditional else None
        except EntriesUnavailable:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def execute(self, write: WriteSender) -> Sent | Response:
        """write() stores the entry whose id is the attempt's timestamp."""

        def write_chosen(attempt: WriteAttempt) -> ReplicatedWrite:
            self._request.environ.get(CHOSEN_ID, [])[:] = [attempt.stamp]
            return write(attempt)

        self._started_s = green.monotonic()
        try:
            sent = super().execute(write_chosen)
            if isinstance(sent, Sent) and _needs_repeating(*sent):
                write(WriteAttempt(follow_up_timestamp(sent.stamp)))
        except EntriesUnavailable:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return sent

    def _new_attempts(self) -> WriteAttempts:
        """Refused promises and refused writes share one time limit."""
        return WriteAttempts(timeout_s=CONTENTION_TIMEOUT_S, monotonic=running_s)

    def _prepare(self) -> WriteAttempt | Response | None:
        if self._attempts.count and (refusal := self._check()) is not None:
            return refusal
        if self._is_conditional or self._change.spans_policies:
            return super().evaluate() if self._latest is None else None
        stamp = self._stamp(self._met)
        return stamp if isinstance(stamp, Response) else WriteAttempt(stamp, WriteOrder.LAST)

    def _stamp(self, after: Timestamp) -> Timestamp | Response:
        """Returns the timestamp of an attempt that must follow another one."""
        if (fixed := self._fixed) is not None:
            return fixed if fixed > after else page(HTTPStatus.CONFLICT, headers={ID_TAKEN: "true"})
        first = next(iter(self._request.environ.get(CHOSEN_ID, ())), self._change.stamp)
        if not self._terms.is_null:
            first = Timestamp(first.ticks)  # With an offset, it would replace the version that has this id.
        return first if first > after and not self._met.is_set() else timestamp_after(self._services.clock, after)

    # The outcome of an attempt

    def _conclude(self, attempt: WriteAttempt, written: ReplicatedWrite) -> ConflictOutcome:
        """Without a refusal, an attempt that lacks a quorum fails as a plain write would."""
        self._release(attempt.stamp, keeps_own=True)
        outcome = self._attempts.decide(
            stands=lambda: (
                _has_quorum(attempt, written) or not any(each.status in TOO_LATE for each in written.replies)
            ),
            may_be_read=lambda: not self._is_withdrawn(attempt, written),
        )
        return self._paused(outcome)

    def _back_off(self, retry_count: int, round_s: float) -> bool:
        return self._paused(self._attempts.decide()) is ConflictOutcome.RETRIED

    def _paused(self, outcome: ConflictOutcome) -> ConflictOutcome:
        """Returns the outcome of an attempt when the next one may begin."""
        if outcome is ConflictOutcome.RETRIED:
            pause_before_retry(self._attempts, self._started_s)
            self._started_s = green.monotonic()
        return outcome

    def _is_withdrawn(self, attempt: WriteAttempt, written: ReplicatedWrite) -> bool:
        """Aborts a refused attempt. Returns whether no reader has seen it or will."""
        stamp, refusals = attempt.stamp, [reply for reply in written.replies if reply.status in TOO_LATE]
        self._met = max(self._met, stamp, *(timestamp_in(reply.headers, CHANGED) for reply in refusals))
        entry = self._changes.of_attempt(self._change, stamp)
        if may_be_stored(written) or written.replicas.unanswered:
            # Another write that replaces a null stub deletes its body, so that is never stored with two timestamps.
            is_final = self._terms.is_null and _STUB_KEY in entry.request.environ
            if is_final or not self._changes.is_withdrawn(entry, stamp, written):
                return False
            if not self._terms.is_null:
                self._remove_copies(entry, written)
        self._release(stamp)
        return True

    def _remove_copies(self, entry: ObjectChange, written: ReplicatedWrite) -> None:
        """Makes sure that an aborted attempt never appears as a version."""
        stamp, place = entry.stamp, entry.place
        decided = [each for each in written.counted_replies if each.is_primary and not _is_rival(each, stamp)]
        if len(place.primaries) - len(decided) < write_quorum_of(place):
            if not withdraw_id(self._services, self._changes, self._change, stamp):
                raise EntriesUnavailable
        elif not written.fragment_quorum:  # The fragments of two writes are told apart by their metadata.
            survey = key_reader(self._services, entry).surveys()
            own = next(each for each in survey if each.policy_index == entry.policy_index)
            for pause_s in _RIVAL_PAUSES_S:
                green.sleep(pause_s)
                headers = own.head_of(entry.names[2]).headers
                if timestamp_in(headers, WRITTEN if WRITTEN in headers else CHANGED) > stamp:
                    return
            raise EntriesUnavailable

    # Conditions

    def _evaluate(self) -> Response | None:
        return self._evaluated(is_thorough=self._attempts.count > 1)

    def _confirm(self, refusal: Response) -> Response | None:
        return refusal if self._resolve() else self._evaluated(is_thorough=True)

    def _resolve(self) -> bool:
        """After False, another read shows the outcome. A key's promises settle any write that they reveal."""
        return all([each.resolve() == {head.dump()} for each, head in zip(self._promises, self._heads, strict=True)])

    def _evaluated(self, *, is_thorough: bool) -> Response | None:
        change = self._change
        reader = key_reader(self._services, change)
        self._promises = self._promises or key_promises(self._services, self._changes, change)
        latest = None if is_thorough or len(self._promises) > 1 else reader.stored()
        if latest is not None and latest.head is not None:
            self._heads = [latest.head]
        else:
            latest = self._read_agreed(reader)
        return self._refusal(reader, latest)

    def _refusal(self, reader: KeyReader, latest: LatestRead) -> Response | None:
        self._latest = None
        stored = latest.found.headers if latest.exists(self._services.clock.now()) else None
        if not self._holds(reader, stored):
            return failure(HTTPStatus.PRECONDITION_FAILED)
        if latest.position == Position(self._terms.original.ticks if self._terms.original else -1, True):
            return page(HTTPStatus.PRECONDITION_FAILED, _REPEATED)
        if (refusal := filter_refusal(self._request, stored)) is not None:
            return refusal
        self._latest = latest
        return None

    def _read_agreed(self, reader: KeyReader) -> LatestRead:
        for _ in range(_ORIGINAL_IDS):
            self._heads = [each.survey.agreed_head() for each in self._promises]
            positions = [*map(Position.of, self._heads)]
            if latest := reader.latest_among(positions, "HEAD", reader.headers(), may_be_lost=not self._is_conditional):
                return latest
        raise EntriesUnavailable

    def _holds(self, reader: KeyReader, stored: Mapping[str, str] | None) -> bool:
        """Returns whether the client's conditional headers hold. `stored` is None if the key has no current object."""
        conditions = conditions_of(self._request.header)
        if stored is None or BODY_OF not in stored or not conditions:
            return conditions_hold(conditions, stored)
        # The ETag of a version that shares a body is that of the body's holder.
        name = entry_name(self._change.key, Timestamp.parse(stored[BODY_OF]))
        holder = reader.read_entry(name, "HEAD", reader.headers(), is_agreed=True)
        if not holder.is_found:
            raise EntriesUnavailable
        of_etags = {name: conditions.pop(name) for name in _OF_ETAGS if name in conditions}
        return conditions_hold(conditions, stored) and conditions_hold(of_etags, holder.headers)

    # Promises

    def _admit_at_once(self) -> WriteAttempt | Response | None:
        change, is_first = self._change, not (self._attempts.count or self._promises)
        has_own_id = (self._fixed, self._terms.original) != (None, None)
        if not (is_first and self._is_conditional) or change.spans_policies or has_own_id:
            return None
        self._promises = [promises] = key_promises(self._services, self._changes, change)
        if not (can_promise_at_once(change.request) and promises.round.reaches_all()):
            return None
        stamp = self._stamp(self._met)
        assert isinstance(stamp, Timestamp), "only a fixed timestamp can be taken"
        read = read_and_promise(self._services, promises.survey.place, promises.round, change.request, stamp)
        if read is None:
            self._met = stamp
            return None
        self._heads = [head] = [KeyHead.parse(read.found.headers[KEY_HEAD])]
        latest = LatestRead(Position.of(head) if read.found.is_found else Position(), read.found, head)
        refusal = self._refusal(key_reader(self._services, change), latest)
        if refusal is None and read.given and stamp > self._floor(latest):
            is_given = self._promise(stamp, read) is PromiseOutcome.GIVEN
            return self._promised_attempt(stamp, read.started_s) if is_given else None
        promises.round.withdraw(stamp, read.given)
        return refusal if read.is_settled else None

    def _floor(self, latest: LatestRead) -> Timestamp:
        """Returns the timestamp that a promised entry must follow."""
        return max(
            Timestamp(max(latest.position.ticks, *(each.survey.greatest for each in self._promises))),
            timestamp_in(latest.found.headers, CHANGED) if self._terms.is_null else ZERO,
            self._met,
            *(each.met for each in self._promises),
        )

    def _timestamp(self) -> Timestamp | Response:
        assert self._latest is not None
        return self._original_id(self._latest) or self._stamp(self._floor(self._latest))

    def _promise(self, stamp: Timestamp, read: PromisedRead | None = None) -> PromiseOutcome:
        """Takes the read if that has already requested the promises."""
        latest, self._latest = self._latest, None
        assert latest is not None
        started_s, touched = read.started_s if read else green.monotonic(), timestamp_in(latest.found.headers, CHANGED)
        is_given = False
        try:
            for promises, head in zip(self._promises, self._heads, strict=True):
                # Only the latest entry matters for the conditions, so that of the other policy may change.
                seen = touched if Position.of(head) == latest.position else ABOVE_ALL
                if not promises.acquire(stamp, head, seen, read.results if read else None):
                    return PromiseOutcome.REFUSED
                self._held[promises.survey.policy_index] = promises.round
            # The policies count as one round, so that a promise that has expired in one admits no write in the other.
            is_late = len(self._held) > 1 and green.monotonic() > started_s + PROMISE_SPREAD_S
            is_given = not is_late and self._is_policy_current()
            return PromiseOutcome.GIVEN if is_given else PromiseOutcome.REFUSED
        finally:
            if not is_given:
                self._release(stamp)

    def _original_id(self, latest: LatestRead) -> Timestamp | None:
        """Returns the next id for an imported version, if one of them would make it the latest entry."""
        first, wanted = self._terms.original, self._original
        if first is None or wanted is None or not latest.position.ticks < wanted.ticks < first.ticks + _ORIGINAL_IDS:
            return None
        if self._met >= wanted:
            self._original = Timestamp(wanted.ticks + 1)
            self._met = ZERO
        return self._original

    def _is_policy_current(self) -> bool:
        """Returns whether the write has considered all policies, and may end in its own. It adopts a new move."""
        change = self._change
        later = self._changes.with_current_move(change)
        if later is change and self._changes.admits(change):
            return True
        self._change, self._promises = self._changes.with_current_move(later), []
        return False


def _has_quorum(attempt: WriteAttempt, written: ReplicatedWrite) -> bool:
    """A replica that has received a promised write from another replica counts too."""
    if written.prepare_replies or written.quorum.has_success:
        return True
    copy_count = sum(reply.is_primary and SAME_WRITE in reply.headers for reply in written.counted_replies)
    return attempt.is_promised and written.quorum.success_count + copy_count >= written.quorum.quorum


def _needs_repeating(stamp: Timestamp, written: ReplicatedWrite) -> bool:
    """Returns whether a replica has another write under an attempt's id. For fragments, see ties.py."""
    return not written.fragment_quorum and any(_is_rival(reply, stamp) for reply in written.replies)


def _is_rival(reply: WriteReply, stamp: Timestamp) -> bool:
    """Returns whether a server has refused a write because another one has its timestamp."""
    is_other = reply.status == HTTPStatus.CONFLICT and SAME_WRITE not in reply.headers
    return is_other and timestamp_in(reply.headers, CHANGED).ticks == stamp.ticks
