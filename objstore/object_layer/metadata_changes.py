"""The POST of the Swift API, which replaces the metadata of the current version.

A version that a snapshot contains keeps its metadata, as every version does in S3. The POST then changes a restore of
that version, which shares its body.
"""

from __future__ import annotations

from collections.abc import Callable

from objstore.authz.removal import REMOVAL_HEADER
from objstore.authz.snapshot_checks import REPLACES_METADATA
from objstore.consistency.conflicts import REREADS
from objstore.core.undo import IF_LATEST, RESTORE
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.errors import contended
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_layer.entries.key import SHOWN_ID, KeyEntries, position_of

Execute = Callable[[ObjectRequest], SubResponse]


def replace_metadata(post: Execute, put: Execute, store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the POST in a bucket with entries. Raises OperationRefused."""
    request.environ[REPLACES_METADATA] = True
    for _ in range(REREADS):
        response = post(request.with_terms())  # The inner filters change the environ.
        # With object lock, the restore would shed the version's lock, or get a retention that refuses the POST.
        if REMOVAL_HEADER not in response.headers or request.info.has_object_lock:
            return response
        response.discard()
        if (current := KeyEntries.of(store, request).current()).is_there:
            shown = current.headers[SHOWN_ID]
            version_id = position_of(current).normal if shown == NULL else shown
            restored = put(request.of_system("PUT", version_id, f"{RESTORE}&{IF_LATEST}={shown}"))
            if not restored.is_success and restored.status != HTTPStatus.PRECONDITION_FAILED:
                return restored
            restored.discard()
    raise contended()
