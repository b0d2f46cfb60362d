"""Checks a DELETE of a bucket, an object or a version as its execution would, and changes nothing."""

from objstore.core.segment_names import bucket_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response, retry_needed
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.kept_keys import OF_BUCKET
from objstore.proxy.adapter.permissions import has_identity_policies, owner_denial, owns_account, require
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.authz.bucket_access import bucket_access
from objstore.proxy.authz.snapshots import dependence_refusal
from objstore.proxy.object_layer import locks
from objstore.proxy.object_layer.entries.requests import check_removal

WOULD_SUCCEED = HTTPStatus.NOT_MODIFIED
"""The status of a check that has passed. It is no success, so that no filter takes it for a deletion."""


def check(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Raises OperationRefused or BadRequest."""
    if request.path.obj is None:
        require(owner_denial(request) or dependence_refusal(request.info, "BucketNotEmpty", "delete it"))
        require(retry_needed(OF_BUCKET) if request.info.has_kept_keys else None)
    elif request.version_id and request.has_versions:
        if request.info.has_object_lock:
            locks.note_bypass(request)
        check_removal(store, request)
    else:
        request.authorize()
    return request.respond(Response(WOULD_SUCCEED))


def applies_to_all_keys(request: ObjectRequest) -> bool:
    """Returns whether a check that has passed would pass for every other object or version of the bucket."""
    info = request.info
    if request.version_id and (info.has_object_lock or info.has_snapshots):
        return False
    if bucket_of(request.path.container or "") is not None:
        return False
    access = bucket_access(info.sysmeta, request.path.container or "")
    if access is not None and access.policy is not None and not all(each.allows for each in access.policy.statements):
        return False
    return owner_denial(request) is None and owns_account(request) and not has_identity_policies(request)
