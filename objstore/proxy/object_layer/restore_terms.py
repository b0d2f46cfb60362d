"""Admits a restore as a PUT of the version's attributes by the same user (proxy/authz/admission.py).

The functions raise OperationRefused.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

from objstore.core.encryption import ENCRYPTION, ENCRYPTS_ALL, SSE_S3, ObjectEncryption
from objstore.core.object_lock import BUCKET_LOCK, DefaultRetention
from objstore.core.object_tags import encoded_tags
from objstore.core.stubs import STORED_CLASS
from objstore.core.undo import IF_LATEST
from objstore.core.uploads import UPLOAD_ID
from objstore.core.version_names import parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter import permissions
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.conditions import only_creating
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.permissions import require, write_denial
from objstore.proxy.adapter.request import ObjectRequest, RestoreTerms, is_enabled
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.authz.admission import AccessRoute, Admission, VersionAccess, VersionEffect, VersionState, admit
from objstore.proxy.authz.admission_check import admission_refusal, bucket_terms, without_refused_acl
from objstore.proxy.authz.bucket_access import object_grants
from objstore.proxy.authz.policy.condition_keys import IF_NONE_MATCH
from objstore.proxy.authz.s3_acl import Grants
from objstore.proxy.object_layer.entries.key import KeyEntries

_CONTENT_BYTES = "x-object-sysmeta-slo-size"
_NEEDS_NEW_VERSION = "The bucket no longer accepts this version's ACL or encryption. Enable versioning to restore it."


def admitted(
    put: Callable[[ObjectStore, ObjectRequest], SubResponse],
    store: ObjectStore,
    request: ObjectRequest,
) -> SubResponse:
    """Executes a PUT that names a version with put(), once the version's attributes have been admitted."""
    at = parse_id(request.version_id)
    found = None if at is None else KeyEntries.of(store, request).find(at)[1]
    if found is None or not found.is_there:
        return put(store, request)
    if request.parameter(IF_LATEST) is not None and _denial(request, Admission()) is not None:
        request = _as_creation(store, request)
    bucket, check = bucket_terms(request.path, request.info), partial(_denial, request)
    if ENCRYPTS_ALL in found.headers and bucket.encryption.default is None:
        bucket = replace(bucket, encryption=replace(bucket.encryption, default=ObjectEncryption(SSE_S3)))
    old = _state(found.headers, bucket.owner)
    access = without_refused_acl(VersionAccess(VersionEffect.CREATE, AccessRoute.RESTORE, bucket, old), check)
    require(admission_refusal(access, check))
    admission = admit(access)
    encryption = None if admission.encryption == old.encryption else admission.encryption
    has_retention = DefaultRetention.load(request.info.sysmeta.get(BUCKET_LOCK, "")) is not None
    terms = RestoreTerms(access, is_private=access.wanted != old, encryption=encryption, has_retention=has_retention)
    if terms.alters_version and not is_enabled(request.info):
        raise OperationRefused(page(HTTPStatus.CONFLICT, _NEEDS_NEW_VERSION))
    return put(store, permissions.admitted(request, admission)._replace(restore_terms=terms))


def check_quotas(request: ObjectRequest) -> None:
    """Admits a restore that adds a version. One that only shows the latest entry again needs no space."""
    if request.restore_terms is not None and request.quotas is not None:
        access = request.restore_terms.access
        access = replace(access, bucket=replace(access.bucket, quotas=request.quotas))
        require(admission_refusal(access, partial(_denial, request)))
        request.claim_quota(access.wanted.size_bytes if access.wanted else 0)


def _as_creation(store: ObjectStore, request: ObjectRequest) -> ObjectRequest:
    """Gives the restore of a deleted key `If-None-Match: *`, which a policy against overwrites demands."""
    if BoundStore.of(store, request).head(request.path).is_there:
        return request
    return permissions.admitted(only_creating(store, request), Admission(values={IF_NONE_MATCH: ("*",)}))


def _denial(request: ObjectRequest, admission: Admission) -> Response | None:
    return write_denial(permissions.admitted(request, admission))


def _state(headers: Mapping[str, str], owner: str) -> VersionState:
    grants = object_grants(headers)
    return VersionState(
        size_bytes=int(headers.get(_CONTENT_BYTES if UPLOAD_ID in headers else "content-length") or 0),
        grants=None if grants is None or grants.is_like(Grants.private(owner)) else grants,
        tags=encoded_tags(headers.get),
        encryption=ObjectEncryption.load(headers.get(ENCRYPTION)),
        storage_class=headers.get(STORED_CLASS, ""),
    )
