"""The POST of the Swift API, which replaces the metadata of the current version.

A version that a snapshot contains keeps its metadata, as every version does in S3. The POST then changes a restore of
that version, which shares its body.
"""

from collections.abc import Callable, Mapping

from objstore.authz.removal import REMOVAL_HEADER, RemovalRefused, removal_response
from objstore.consistency.conflicts import REREADS
from objstore.core.undo import IF_LATEST, RESTORE
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import NameState, ObjectStore
from objstore.object_access.terms import WriteTerms
from objstore.object_layer.entries.key import SHOWN_ID, KeyEntries, position_of
from objstore.wire.object_read import CHANGED

Execute = Callable[[ObjectRequest], SubResponse]
_SINCE = "if-unmodified-since"
_NEEDS_COPY = (
    "A snapshot contains this version, and the bucket has object lock or a quota. "
    "Copy the object onto itself to change its metadata."
)


def replace_metadata(post: Execute, put: Execute, store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the POST in a bucket with entries. Raises OperationRefused."""
    terms, known_id = WriteTerms(replaces_metadata=True), ""
    has_restored = False
    for _ in range(2 * REREADS):
        response = post(request.with_terms(terms))
        if has_restored and response.status == HTTPStatus.PRECONDITION_FAILED:
            response.discard()
            break  # Its conditions did hold, and a 412 would claim that nothing has changed.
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
            has_restored = True
            terms = _terms_after(key, restored.headers) if request.header(_SINCE) else terms
    raise contended()


def _restore(put: Execute, request: ObjectRequest, current: NameState) -> SubResponse:
    """Adds the current version again, or responds with 412 if the key has changed."""
    shown = current.headers[SHOWN_ID]
    version_id = position_of(current).normal if shown == NULL else shown
    return put(request.of_system("PUT", version_id, f"{RESTORE}&{IF_LATEST}={shown}"))


def _terms_after(key: KeyEntries, restored: Mapping[str, str]) -> WriteTerms:
    """Returns the terms with which the POST's own restore does not count as a modification, but any later one does."""

    def check() -> None:
        if key.current().changed.internal != restored[CHANGED]:
            raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED))

    return WriteTerms(check, headers={_SINCE: restored["last-modified"]}, replaces_metadata=True)
