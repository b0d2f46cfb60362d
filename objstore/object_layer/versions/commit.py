"""The commit of a new version or delete marker, which orders it among the other changes of its object.

A version's id is chosen before its body arrives, and is later than the last change of the link, whatever the clock
says. The write takes effect when the link is written or removed with a timestamp that directly follows the id. The
order of the ids is therefore the order in which the versions became current.

    the link is changed         The write is complete.
    the change is refused       The version is removed again.
    the outcome is unknown      The version stays, because the link may point to it.
    the link has changed since  If an unconditional PUT did that, this write counts as the earlier of the two, unless it
                                has a condition. Otherwise the version gets a later id and the commit is repeated.

An imported version is not removed again. Its id is its original time, so an equal request may have committed it.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from objstore.consistency.conflicts import (
    REREADS,
    ConflictOutcome,
    WriteAttempts,
)
from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.response import plain
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.store import Applied, InDoubt, Overtaken, Refused, WriteResult, is_gone
from objstore.object_layer.versions import promotion
from objstore.object_layer.versions.key import IMPORTED_ID, CurrentObject, KeyVersions
from objstore.object_layer.versions.original_time import imported_id
from objstore.object_layer.versions.replicated import note_unversioned_past, renominate_if_slow

_MARGIN_S = 0.01
"""The margin in the lead of a new id, which doubles with each attempt."""


def new_id(key: KeyVersions, current: CurrentObject, *, is_marker: bool = False) -> tuple[Timestamp, Timestamp]:
    """Returns the id for a new version, and the time of the link's change. They differ for an imported version."""
    original = imported_id(key, current.stamp if current.is_plain else None)
    note_unversioned_past(key, current)
    key.environ[IMPORTED_ID] = original
    return key.store.new_id(key.environ, current.stamp, original, is_marker=is_marker)


def commit(
    key: KeyVersions,
    at: Timestamp,
    change_link: Callable[[Timestamp], WriteResult],
    store_again: Callable[[Timestamp, Timestamp], Timestamp],
) -> tuple[Timestamp, Applied | InDoubt | None]:
    """Commits the stored version `at` of a client's PUT or DELETE. The callbacks may raise OperationRefused.

    change_link: Makes the version with an id current.
    store_again: Stores the version with the first id under the second or a later one, and returns that id.

    Returns the final id, and the result of change_link(), or None if a concurrent PUT has replaced the version.
    """
    at, result = _commit(key, at, change_link, store_again)
    if not isinstance(result, InDoubt):
        renominate_if_slow(key, at)
    return at, result


def _commit(
    key: KeyVersions,
    at: Timestamp,
    change_link: Callable[[Timestamp], WriteResult],
    store_again: Callable[[Timestamp, Timestamp], Timestamp],
) -> tuple[Timestamp, Applied | InDoubt | None]:
    clock, started_s, attempts = key.store.clock, 0.0, WriteAttempts(REREADS)
    while True:
        try:
            result = change_link(at)
            if isinstance(result, Refused):
                raise result.as_error()
            if not isinstance(result, Overtaken):
                return at, _checked(key, at, result)
            current = key.current()
            outcome = attempts.decide(is_superseded=partial(_is_overwritten, key, at, current))
            if outcome is ConflictOutcome.SUPERSEDED:
                return at, None
            if outcome is not ConflictOutcome.RETRIED:
                raise contended()
            note_unversioned_past(key, current)
            # The id leads the clock by more than the last attempt took, so that faster writers cannot always win.
            lead_s = (
                clock.monotonic() - started_s + _MARGIN_S * 2 ** (attempts.count - 1) if attempts.count > 1 else 0.0
            )
            started_s = clock.monotonic()
            later = store_again(at, key.store.next_id(max(current.stamp, at), lead_s))
        except OperationRefused:
            roll_back(key, at)
            raise
        roll_back(key, at)
        at = later


def _is_overwritten(key: KeyVersions, at: Timestamp, current: CurrentObject) -> bool:
    if keys.CONDITION in key.environ or current.version is None:
        return False
    return current.version == at or (current.version > at and current.is_unconditional)


def _checked(key: KeyVersions, at: Timestamp, result: Applied | InDoubt) -> Applied | InDoubt:
    """Corrects the link if a client has found the version in a listing, and deleted it before it was current."""
    if isinstance(result, Applied) and key.is_removed(at):
        with suppress(OperationRefused):
            promotion.after_removal(key, at, has_moved=True)
    return result


def roll_back(key: KeyVersions, at: Timestamp) -> None:
    """Removes a version that only this request has stored. Raises OperationRefused with 503 if it may remain."""
    if at == key.environ.get(IMPORTED_ID):
        return
    if not is_gone(key.remove(at, rolls_back=True)):
        why = "The write was not completed, and its version could not be removed. Please try again."
        raise OperationRefused(plain(HTTPStatus.SERVICE_UNAVAILABLE, why))
    promotion.after_removal(key, at, revives=key.environ["REQUEST_METHOD"] == "DELETE")
