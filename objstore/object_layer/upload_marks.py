"""The marks by which the completions of an upload and the replacements of its parts notice each other.

A completion marks the upload's record before it stores the object, and a replacement marks the old part before it
overwrites it. Each then reads the other's mark, so they cannot both miss each other. The first completion's mark has a
value of its own, which every further completion overwrites. See doc/decisions/0055-object-layer.md.

The methods raise OperationRefused.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress

from objstore.core.names import ClientPath
from objstore.core.uploads import COMMITTING, FIRST_COMPLETION
from objstore.core.version_names import follow_up_timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import plain
from objstore.object_access.bound import BoundStore
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.store import Applied, NameState, WriteResult
from objstore.object_access.terms import WriteTerms
from objstore.wire.consistency.times import ReplicaTimes

COMMIT_S_MAX = 3600.0
"""The age up to which a completion's mark or commit marker keeps others from the parts. A completion that takes more
than half of that succeeds only if its upload is still open and its parts are unchanged."""
NOT_STORED = "The state of the upload could not be stored."
_MARKED = {COMMITTING: "yes"}
_ATTEMPTS = 3
"""How often a mark is written while concurrent marks overwrite it."""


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
        self.is_first = _is_on_quorum(self._store.annotate(self._name, record, {COMMITTING: FIRST_COMPLETION}, terms))
        self.may_have_replacements |= not self.is_first
        return self.is_first

    def write_further(self, record: Mapping[str, str]) -> None:
        """Marks the record in such a way that the first completion does not take itself for the only one."""
        for _ in range(_ATTEMPTS):
            # A POST that merely counts as overwritten may have lost to the first mark, or to the end of the upload.
            if _is_on_quorum(self._store.annotate(self._name, record, _MARKED)):
                return
            record = self._read().headers
        raise StoreUnavailable(NOT_STORED)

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
        self._unmarked_record()
        if not isinstance(self._store.touch(part, old, more=_MARKED), Applied):
            raise StoreUnavailable(NOT_STORED)
        try:
            self._alert_completions()
        except OperationRefused:
            if COMMITTING not in old.headers:  # Otherwise another replacement may still rely on the mark.
                with suppress(OperationRefused):
                    if (found := self._store.head(part)).changed == follow_up_timestamp(old.changed):
                        _unmark(self._store, part, found)
            raise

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
