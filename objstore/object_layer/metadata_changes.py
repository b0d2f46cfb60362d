"""The POST of the Swift API, which replaces the metadata of the current version.

A version that a snapshot contains keeps its metadata, as every version does in S3. The POST then changes a restore of
that version, which shares its body.
"""

from __future__ import annotations

from collections.abc import Callable

from objstore.authz.removal import REMOVAL_HEADER, RemovalRefused, removal_response
from objstore.consistency.conflicts import REREADS
from objstore.core.undo import IF_LATEST, RESTORE
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_access.terms import WriteTerms
from objstore.object_layer.entries.key import SHOWN_ID, KeyEntries, position_of

Execute = Callable[[ObjectRequest], SubResponse]
_NEEDS_COPY = (
    "A snapshot contains this version, and the bucket has object lock or a quota. "
    "Copy the object onto itself to change its metadata."
)


def replace_metadata(post: Execute, put: Execute, store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the POST in a bucket with entries. Raises OperationRefused."""
    for _ in range(REREADS):
        response = post(request.with_terms(WriteTerms(replaces_metadata=True)))
        if REMOVAL_HEADER not in response.headers:
            return response
        response.discard()
        # The restore would shed a lock or get a retention that refuses the POST, and it passes no quota filter.
        if request.info.has_object_lock or request.quotas is not None:
            raise OperationRefused(removal_response(RemovalRefused(_NEEDS_COPY)))
        if (failed := _restore_current(put, KeyEntries.of(store, request), request)) is not None:
            return failed
    raise contended()


def _restore_current(put: Execute, key: KeyEntries, request: ObjectRequest) -> SubResponse | None:
    """Adds the current version again unless the key changes meanwhile. Returns the response to a failure."""
    if not (current := key.current()).is_there:
        return None
    shown = current.headers[SHOWN_ID]
    version_id = position_of(current).normal if shown == NULL else shown
    response = put(request.of_system("PUT", version_id, f"{RESTORE}&{IF_LATEST}={shown}"))
    if not response.is_success and response.status != HTTPStatus.PRECONDITION_FAILED:
        return response
    response.discard()
    return None
