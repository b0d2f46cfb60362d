"""The read of a conditional write, which requests its promise too (promise.py). Pure.

It exists only as the record of a PROMISE (core/wire/write_records.py), which has these headers:

    > x-objstore-read: yes
    > if-match, if-none-match, if-unmodified-since, x-backend-etag-is-at     the client's conditions
    > x-backend-data-timestamp, x-backend-timestamp       the state for which a filter's condition has passed, if any

The server promises whatever state it has, provided that the conditions hold for it:

    < 204                     promised
    < 412                     a condition fails, or the object is not in the state for which one has passed
    < 409                     the timestamp is not the latest, or another write holds the promise
    < x-objstore-state        the headers of a HEAD of the object or the key, as JSON
    < x-objstore-unkept       the unresolved promises of other writes

A server neither promises nor reports a state that a quorum read must interpret: one with a prepared fragment, an expiry
time or a shared body. The proxy has not seen the state when the server promises, so it must not send a write with that
timestamp unless every server has reported the same state.
"""

import json
from collections.abc import Mapping

from objstore.core.entries import HIDDEN
from objstore.core.http.conditional import WRITE_CONDITIONS, Conditions, PreconditionResult
from objstore.core.version_names import LINK_TARGET, is_deleted
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.entries import KEY_HEAD
from objstore.core.wire.header_values import Header
from objstore.core.wire.object_read import CHANGED, ETAG_IS_AT, WRITTEN, compared_etag

READS = "x-objstore-read"
STATE = "x-objstore-state"


def conditions_of(header: Header) -> dict[str, str]:
    """Returns the conditional headers of a client's write."""
    return {name: value for name in (*WRITE_CONDITIONS, ETAG_IS_AT) if (value := header(name)) is not None}


def conditions_hold(conditions: Mapping[str, str], stored: Mapping[str, str] | None) -> bool:
    """Evaluates conditions_of() a write. `stored` has the headers of the object, or is None if there is none."""
    if stored is None:
        return "if-match" not in conditions
    parsed = Conditions.of(conditions.get)
    if parsed is None:
        return True
    etag = compared_etag(conditions.get, stored, stored.get("etag", "").strip('"'))
    return parsed.verdict(etag, timestamp_in(stored, CHANGED).ceil_seconds) is PreconditionResult.PROCEED


def is_unchanged(passed: Mapping[str, str], stored: Mapping[str, str] | None) -> bool:
    """Returns whether an object still has the timestamps in `passed`, and takes no content from other objects."""
    if stored is None or LINK_TARGET in stored or "x-object-manifest" in stored:
        return False
    return all(name in passed and passed[name] == stored.get(name) for name in (WRITTEN, CHANGED))


def is_promisable(request: Mapping[str, str], state: Mapping[str, str]) -> bool:
    """Returns whether the headers of a record ask for a promise in this state."""
    is_hidden = KEY_HEAD in state and (state.get(HIDDEN) or is_deleted(state.get("content-type", "")))
    stored = state if WRITTEN in state and not is_hidden else None
    return conditions_hold(request, stored) and (CHANGED not in request or is_unchanged(request, stored))


def state_in(headers: Mapping[str, str]) -> dict[str, str] | None:
    """Returns the state in a result, or None if it has no valid one."""
    try:
        state = json.loads(headers[STATE])
    except KeyError, ValueError, RecursionError:
        return None
    return state if type(state) is dict and all(type(value) is str for value in state.values()) else None
