"""The marks on an upload's record, which put its completions and the replacements of its parts in one order.

A completion marks the record before it stores the object, and a replacement announces itself there before it overwrites
the part. Each is a conditional write of the state that it has checked, so the later one sees the earlier one. The first
completion's mark has a value of its own, which every further completion overwrites. See
doc/decisions/0085-upload-order.md.

The functions raise OperationRefused. `read` returns the record as a quorum has it, and raises if the upload has ended.
"""

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from objstore.backend.consistency.conflicts import CONTENTION_TIMEOUT_S, ConflictOutcome, WriteAttempts
from objstore.core.errors import LockTimeout
from objstore.core.names import ClientPath
from objstore.core.uploads import COMMITTING, FIRST_COMPLETION, REPLACED, dump_replaced, replaced_in
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import plain
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.store import Applied, InDoubt, NameState, Refused, WriteResult
from objstore.proxy.adapter.terms import WriteTerms
from objstore.runtime import green
from objstore.runtime.concurrency.keyed_lock import KeyedLock

COMMIT_S_MAX = 3600.0
"""The age up to which a completion's mark or commit marker keeps others from the parts. A completion that takes more
than half of that succeeds only if its upload is still open and its parts are unchanged."""
REPLACED_MAX = 128
"""The most replacements that a record announces. Their header then has about 3 KB."""
NOT_STORED = "The state of the upload could not be stored."
SEVERAL_COMPLETIONS = "yes"
"""The mark of a record that more than one completion may have marked."""
_FAILURES_MAX = 3
"""How many writes of a mark may fail while no other request changes the record."""
_PAUSE_S_MAX = 2.0

Read = Callable[[], NameState]


class CompletionMark:
    """The mark of one completion on the record `name`.

    is_first: Whether the mark is stored, and no other completion had marked the record before.
    """

    def __init__(self, store: BoundStore, name: ClientPath, read: Read) -> None:
        self._store, self._name, self._read = store, name, read
        self.is_first = False

    def write(self, record: Mapping[str, str], prepare: Callable[[Mapping[str, str]], None]) -> bool:
        """Marks a state of the record for which prepare() has returned. Returns False if the mark cannot be stored.

        record: The last known headers of the record.
        """
        retries = _Retries(self._store, self._read)
        while True:
            prepare(record)
            value = SEVERAL_COMPLETIONS if COMMITTING in record else FIRST_COMPLETION
            result = self._post(record, value)
            # Without a quorum of in-sync replicas, the POST may count as overwritten by a write that has not seen it.
            if isinstance(result, Applied) and (result.is_on_quorum or self._read().headers.get(COMMITTING) == value):
                self.is_first = value == FIRST_COMPLETION
                return True
            if (found := retries.next_state(record, result)) is None:
                return False
            record = found.headers

    def _post(self, record: Mapping[str, str], value: str) -> WriteResult:
        """Unlike a touch, this POST has the current time, from which the age of the mark counts."""

        def check_unchanged() -> None:
            if self._read().changed != timestamp_in(record, CHANGED):
                raise conflict("Another request has changed the upload.")

        terms = WriteTerms(check_unchanged, passed_for=record)
        return self._store.annotate(self._name, record, {COMMITTING: value}, terms)

    def withdraw(self) -> None:
        """Removes the mark of a completion that has stored nothing, unless another one relies on it."""
        if self.is_first and (found := self._read()).headers.get(COMMITTING) == FIRST_COMPLETION:
            others = {name: value for name, value in found.headers.items() if name != COMMITTING}
            self._store.touch(self._name, found._replace(headers=others))

    def delete_record_if_alone(self) -> bool:
        """Deletes the record if no other completion has marked it. After True, none can store the object."""

        def check_alone() -> None:
            if self._read().headers.get(COMMITTING) != FIRST_COMPLETION:
                raise conflict("Another request is completing the upload.")

        return self.is_first and isinstance(self._store.delete(self._name, terms=WriteTerms(check_alone)), Applied)


class Replacement(NamedTuple):
    """A request may overwrite the writes of the part `number` up to the time `ticks`."""

    number: int
    ticks: int


class ReplacementQueues:
    """The replacements that the requests of one worker are about to announce, by record.

    They take turns, and each also announces those that wait. Otherwise they would mostly conflict with each other.
    """

    def __init__(self) -> None:
        self._lock = KeyedLock()
        self._waiting: dict[ClientPath, list[Replacement]] = {}

    @contextmanager
    def turn(self, name: ClientPath, own: Replacement) -> Iterator[Sequence[Replacement]]:
        """Waits for the turn of a replacement, and yields all that are waiting."""
        waiting = self._waiting.setdefault(name, [])
        waiting.append(own)
        try:
            with self._lock.held(repr(name), CONTENTION_TIMEOUT_S):
                yield waiting
        except LockTimeout:
            raise StoreUnavailable(NOT_STORED) from None
        finally:
            waiting.remove(own)
            if not waiting:
                del self._waiting[name]


def announce_replacement(
    store: BoundStore,
    name: ClientPath,
    read: Read,
    own: Replacement,
    *,
    waiting: Sequence[Replacement],
    check_unused: Callable[[], None],
    unfinished: Callable[[Mapping[int, int]], dict[int, int]],
) -> bool:
    """Makes every later completion refuse what a request replaces. Returns False if that cannot be stored.

    It raises if a completion may already have chosen the part.

    waiting: Other replacements, which are announced too if there is room.
    check_unused: Raises if a completion whose mark has expired has stored its object.
    unfinished: Returns those announcements of a full record that are still needed.
    """
    retries = _Retries(store, read)
    found: NameState | None = read()
    while found is not None:
        if is_marked := COMMITTING in found.headers:
            if store.clock.now().seconds - found.changed.seconds < COMMIT_S_MAX:
                raise conflict("A request may be completing the upload. Complete it again, or abort it.")
            check_unused()
        replaced = replaced_in(found.headers)
        if replaced.get(own.number, 0) >= own.ticks:
            return True
        if own.number not in replaced and len(replaced) >= REPLACED_MAX:
            if len(replaced := unfinished(replaced)) >= REPLACED_MAX:
                raise StoreUnavailable("Too many replacements of this upload's parts are in progress or have failed.")
        for number, ticks in (own, *waiting):
            if number in replaced or len(replaced) < REPLACED_MAX:
                replaced[number] = max(ticks, replaced.get(number, 0))
        result = store.touch(name, found, more={REPLACED: dump_replaced(replaced)})
        # A late completion checks the record after it has stored its object, so look for that object once more.
        if isinstance(result, Applied) and result.is_on_quorum and not is_marked:
            return True
        found = retries.next_state(found.headers, result)
    return False


def conflict(why: str) -> OperationRefused:
    return OperationRefused(plain(HTTPStatus.CONFLICT, why))


class _Retries:
    """The attempts to change a record."""

    def __init__(self, store: BoundStore, read: Read) -> None:
        self._read, self._monotonic = read, store.clock.monotonic
        self._attempts = WriteAttempts(timeout_s=CONTENTION_TIMEOUT_S, monotonic=self._monotonic)
        self._failure_count, self._began_s = 0, self._monotonic()

    def next_state(self, tried: Mapping[str, str], result: WriteResult) -> NameState | None:
        """Returns the record for the next attempt after one with these headers and this result, or None to give up."""
        may_retry = self._attempts.decide() is ConflictOutcome.RETRIED
        if may_retry and not isinstance(result, Applied):
            # The pause depends on the duration of an attempt, because that is how long a competitor needs.
            longest_s = (self._monotonic() - self._began_s) * 2 ** min(self._attempts.count - 1, 10)
            green.sleep(random.uniform(0, min(longest_s, _PAUSE_S_MAX)))
        self._began_s, found = self._monotonic(), self._read()
        is_unchanged = found.changed == timestamp_in(tried, CHANGED)
        self._failure_count += is_unchanged and isinstance(result, Refused | InDoubt)
        return found if may_retry and self._failure_count < _FAILURES_MAX else None
