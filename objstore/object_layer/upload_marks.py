"""The marks by which the completions of an upload and the replacements of its parts notice each other.

A completion marks the upload's record before it stores the object, and a replacement marks the old part before it
overwrites it. Each then reads the other's mark, so they cannot both miss each other. The first completion's mark has a
value of its own, which every further completion overwrites. See doc/decisions/0055-object-layer.md.

The methods raise OperationRefused.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from contextlib import suppress

from objstore.consistency.conflicts import CONTENTION_TIMEOUT_S, ConflictOutcome, WriteAttempts
from objstore.core.names import ClientPath
from objstore.core.uploads import COMMITTING, FIRST_COMPLETION
from objstore.core.version_names import follow_up_timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import plain
from objstore.object_access.bound import BoundStore
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.store import Applied, NameState, Overtaken, WriteResult
from objstore.object_access.terms import NO_TERMS, WriteTerms
from objstore.runtime import green
from objstore.wire.consistency.times import ReplicaTimes

COMMIT_S_MAX = 3600.0
"""The age up to which a completion's mark or commit marker keeps others from the parts. A completion that takes more
than half of that succeeds only if its upload is still open and its parts are unchanged."""
NOT_STORED = "The state of the upload could not be stored."
_MARK = "yes"
_ATTEMPTS = 3
"""How often a mark is written while concurrent marks overwrite it."""
_PAUSE_S = 0.02
"""The longest pause after a replacement's first conflict. It grows with each further one."""


class CompletionMark:
    """The mark of one completion on the record `name`.

    read: Returns the record as a quorum has it, and raises if the upload has ended.
    is_first: Whether no other completion had marked the record before this one.
    may_have_replacements: Whether a part may have been replaced, or may be about to be.
    """

    def __init__(self, store: BoundStore, name: ClientPath, read: Callable[[], NameState]) -> None:
        self._store, self._name, self._read = store, name, read
        self.is_first, self.may_have_replacements = False, True

    def write_first(self, record: Mapping[str, str]) -> bool:
        """Marks the record unless it has a mark, and returns whether it did. `record` has its last known headers."""
        unposted = None if _has_been_posted(record) else record
        self.may_have_replacements = unposted is None

        def check_unmarked() -> None:
            found = self._read().headers
            self.may_have_replacements |= _has_been_posted(found)
            if COMMITTING in found:
                raise conflict("Another request is completing the upload.")

        terms = WriteTerms(check_unmarked, passed_for=unposted)
        self.is_first = self._write(record, FIRST_COMPLETION, terms)
        self.may_have_replacements |= not self.is_first
        return self.is_first

    def write_further(self, record: Mapping[str, str]) -> None:
        """Marks the record in such a way that the first completion does not take itself for the only one."""
        if not any(self._write(record, _MARK) for _ in range(_ATTEMPTS)):
            self._read()
            raise StoreUnavailable(NOT_STORED)

    def _write(self, record: Mapping[str, str], value: str, terms: WriteTerms = NO_TERMS) -> bool:
        """Posts the mark, and returns whether every later read and conditional write sees it."""
        result = self._store.annotate(self._name, record, {COMMITTING: value}, terms)
        # Without a quorum of in-sync replicas, the POST may count as overwritten by a write that has not seen it.
        return isinstance(result, Applied) and (result.is_on_quorum or self._read().headers.get(COMMITTING) == value)

    def withdraw(self) -> None:
        """Removes the mark of a completion that has stored nothing, unless another one relies on it."""
        if self.is_first and (found := self._read()).headers.get(COMMITTING) == FIRST_COMPLETION:
            _unmark(self._store, self._name, found)

    def delete_record_if_alone(self) -> bool:
        """Deletes the record if no other completion has marked it. After True, none can store the object."""

        def check_alone() -> None:
            if self._read().headers.get(COMMITTING) != FIRST_COMPLETION:
                raise conflict("Another request is completing the upload.")

        return self.is_first and isinstance(self._store.delete(self._name, terms=WriteTerms(check_alone)), Applied)


class ReplacementMark:
    """The mark of one replacement on the old part. The new part overwrites it. The arguments are CompletionMark's."""

    def __init__(self, store: BoundStore, record: ClientPath, read: Callable[[], NameState]) -> None:
        self._store, self._record, self._read = store, record, read

    def write(self, part: ClientPath, old: NameState) -> None:
        """Returns once every completion will refuse the old part. Raises if one may already have chosen it."""
        old = self._mark(part, old)
        try:
            self._alert_completions()
        except OperationRefused:
            if COMMITTING not in old.headers:  # Otherwise another replacement may still rely on the mark.
                with suppress(OperationRefused):
                    if (found := self._store.head(part)).changed == follow_up_timestamp(old.changed):
                        _unmark(self._store, part, found)
            raise

    def _mark(self, part: ClientPath, old: NameState) -> NameState:
        """Marks whatever the part is by now, and returns its state before that. Others may be replacing it too."""
        attempts = WriteAttempts(timeout_s=CONTENTION_TIMEOUT_S, monotonic=self._store.clock.monotonic)
        while True:
            self._unmarked_record()
            if isinstance(result := self._store.touch(part, old, more={COMMITTING: _MARK}), Applied):
                return old
            if not isinstance(result, Overtaken) or attempts.decide() is not ConflictOutcome.RETRIED:
                self._read()  # The upload may have ended, and its parts with it.
                raise StoreUnavailable(NOT_STORED)
            green.sleep(random.uniform(0, _PAUSE_S * attempts.count))
            old = self._store.head(part)

    def _alert_completions(self) -> None:
        """Makes sure that the record has been posted to. A completion skips the marks of the parts until then."""
        for _ in range(_ATTEMPTS):
            found = self._unmarked_record()
            if _has_been_posted(found.headers) or _is_on_quorum(self._store.touch(self._record, found)):
                return
        raise StoreUnavailable(NOT_STORED)

    def _unmarked_record(self) -> NameState:
        found = self._read()
        if COMMITTING in found.headers and self._store.clock.now().seconds - found.changed.seconds < COMMIT_S_MAX:
            raise conflict("A request may be completing the upload.")
        return found


def conflict(why: str) -> OperationRefused:
    return OperationRefused(plain(HTTPStatus.CONFLICT, why))


def _has_been_posted(headers: Mapping[str, str]) -> bool:
    times = ReplicaTimes.of(True, headers)
    return times.touched != times.data


def _is_on_quorum(result: WriteResult) -> bool:
    return isinstance(result, Applied) and result.is_on_quorum


def _unmark(store: BoundStore, name: ClientPath, found: NameState) -> None:
    """Removes the mark, unless the object has changed since it was found."""
    store.touch(name, found._replace(headers={key: it for key, it in found.headers.items() if key != COMMITTING}))
