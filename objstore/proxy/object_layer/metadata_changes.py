"""The POST of the Swift API, which replaces the metadata of the current version.

A version that a snapshot contains keeps its metadata, as every version does in S3. The POST then changes a restore of
that version, which shares its body. It counts as done at the time of the restore, so it precedes any write that arrives
between the two steps.
"""

from collections.abc import Callable, Mapping

from objstore.backend.consistency.conflicts import REREADS
from objstore.core.entries import HIDDEN, SHOWN_HIDDEN
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import IF_LATEST, RESTORE
from objstore.core.version_names import NULL
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.errors import OperationRefused, contended
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import Applied, NameState, ObjectStore
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.authz.removal import REMOVAL_HEADER, RemovalRefused, removal_response
from objstore.proxy.object_layer.entries.key import SHOWN_ID, KeyEntries, position_of
from objstore.proxy.object_layer.replicas.headers import DELETE_AT, described, without_expiry

Execute = Callable[[ObjectRequest], SubResponse]
_SINCE = "if-unmodified-since"
_NEEDS_COPY = (
    "A snapshot contains this version, and the bucket has object lock or a quota. "
    "Copy the object onto itself to change its metadata."
)


def replace_metadata(post: Execute, put: Execute, store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the POST in a bucket with versions. Raises OperationRefused."""
    terms, known_id = WriteTerms(replaces_metadata=True), ""
    has_restored = False
    for _ in range(2 * REREADS):
        response = post(request.with_terms(terms))
        if has_restored and response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.PRECONDITION_FAILED):
            response.discard()
            break  # Both a snapshot and a write have followed the restore. The status would claim that nothing changed.
        if REMOVAL_HEADER not in response.headers:
            return response
        response.discard()
        # The restore would shed a lock or get a retention that refuses the POST, and it passes no quota filter.
        if request.info.has_object_lock or request.quotas is not None:
            raise OperationRefused(removal_response(RemovalRefused(_NEEDS_COPY)))
        key = KeyEntries.of(store, request)
        current = key.current()
        earlier_id, known_id = known_id, current.headers[SHOWN_ID] if current.is_there else ""
        # Only a version that was current before and after the POST has met its conditions and needs the restore.
        if not known_id or known_id != earlier_id:
            continue
        restored = _restore(put, request, current)
        if not restored.is_success and restored.status != HTTPStatus.PRECONDITION_FAILED:
            return restored
        restored.discard()
        if restored.is_success:
            at = Timestamp.parse(restored.headers[SHOWN_ID])
            if (done := _change_restored(key, request, current, at)) is not None:
                return done
            has_restored = True
            terms = _terms_after(key, restored.headers) if request.header(_SINCE) else terms
    raise contended()


def _restore(put: Execute, request: ObjectRequest, current: NameState) -> SubResponse:
    """Adds the current version again, or responds with 412 if the key has changed."""
    shown = current.headers[SHOWN_ID]
    version_id = position_of(current).normal if shown == NULL else shown
    return put(request.of_system("PUT", version_id, f"{RESTORE}&{IF_LATEST}={shown}"))


def _change_restored(key: KeyEntries, request: ObjectRequest, source: NameState, at: Timestamp) -> SubResponse | None:
    """Applies the POST to its restore, whether or not that is still current. Returns None if a snapshot contains it."""
    name, first = key.name_of(at), _metadata(without_expiry(source.headers))
    for _ in range(REREADS):
        found = key.stored(at)
        if not found.is_there or (found.changed.ticks > at.ticks and _metadata(found.headers) != first):
            if _has_set_type(key, name, found, source, request.header("content-type")):
                return request.respond(page(HTTPStatus.ACCEPTED))
            continue
        hidden = {HIDDEN: found.headers[SHOWN_HIDDEN]} if SHOWN_HIDDEN in found.headers else {}
        unchanged = key.store.unchanged(name, found, HTTPStatus.PRECONDITION_FAILED)
        terms = WriteTerms(unchanged, hidden, replaces_metadata=True)
        response = key.store.execute(request.without_conditions().authorized_for(name).with_terms(terms))
        if REMOVAL_HEADER in response.headers:
            response.discard()
            return None
        if response.status != HTTPStatus.PRECONDITION_FAILED:
            return response
        response.discard()
    raise contended()


def _has_set_type(key: KeyEntries, name: ClientPath, found: NameState, source: NameState, wanted: str | None) -> bool:
    """Sets the content type, which is all that a later POST can leave of this one. Returns False after a conflict."""
    if not (wanted and found.is_there and found.headers["content-type"] == source.headers["content-type"]):
        return True
    return isinstance(key.store.touch(name, found, renews_row=True, more={"content-type": wanted}), Applied)


def _metadata(headers: Mapping[str, str]) -> object:
    """Returns what a POST of the Swift API replaces."""
    version = described("", NULL, headers)
    return version.headers, version.metadata, headers.get(DELETE_AT)


def _terms_after(key: KeyEntries, restored: Mapping[str, str]) -> WriteTerms:
    """Returns the terms with which the POST's own restore does not count as a modification, but any later one does."""

    def check() -> None:
        if key.current().changed.internal != restored[CHANGED]:
            raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED))

    return WriteTerms(check, headers={_SINCE: restored["last-modified"]}, replaces_metadata=True)
