"""Checks the terms of admission.py against a request's bucket and caller."""

from collections.abc import Callable
from dataclasses import replace
from urllib.parse import urlencode

from objstore.core.bucket_replication.rules import REPLICATION, own_replication
from objstore.core.encryption import BUCKET_SYSMETA, BucketEncryption
from objstore.core.http.headers import is_true
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.quota import QuotaExceeded
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, response_for_error
from objstore.proxy.authz.admission import AccessRoute, Admission, BucketTerms, VersionAccess, admit
from objstore.proxy.authz.bucket_access import BucketAccess, bucket_access
from objstore.proxy.authz.check import denial, is_system_request
from objstore.proxy.authz.request_parser import operation_of
from objstore.proxy.authz.s3_acl import owner_of

CallerCheck = Callable[[Admission], Response | None]
"""Returns the response that refuses the caller the permissions of an admission, or None."""


def bucket_terms(path: ClientPath, info: ContainerInfo) -> BucketTerms:
    """Returns the settings that apply to an object, without quotas."""
    sysmeta = info.sysmeta
    return BucketTerms(
        owner_of(path.account or ""),
        bucket_access(sysmeta, path.container or "") or BucketAccess(),
        BucketEncryption.load(sysmeta.get(BUCKET_SYSMETA)) or BucketEncryption(),
        keeps_versions=is_true(sysmeta.get("versions-enabled")) or info.has_object_lock,
        is_replicated=REPLICATION in sysmeta and bool(own_replication(sysmeta).for_key(path.obj or "")),
    )


def admission_refusal(access: VersionAccess, check: CallerCheck) -> Response | None:
    """Returns the response that refuses an effect, or None. Only a permitted caller learns the bucket's settings."""
    if access.route is AccessRoute.SITE:
        return None
    admission = admit(access)
    if (denied := check(admission)) is not None or admission.refusal is None:
        return denied
    is_quota = isinstance(admission.refusal, QuotaExceeded)
    status = HTTPStatus.REQUEST_ENTITY_TOO_LARGE if is_quota else HTTPStatus.FORBIDDEN
    return response_for_error(status, admission.refusal)


def without_refused_acl(access: VersionAccess, check: CallerCheck) -> VersionAccess:
    """Makes a new version private if it would be refused. Its ACL is inherited, so the caller cannot leave it out."""
    if access.wanted is None or access.wanted.grants is None:
        return access
    refused = admission_refusal(access, check)
    if refused is None or refused.status not in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        return access
    return replace(access, wanted=replace(access.wanted, grants=None))


def with_terms(environ: Environ, admission: Admission) -> Environ:
    """Returns the client's request, which is also authorized for the permissions of an admission on its key."""
    own = operation_of(environ)
    permissions = tuple(dict.fromkeys((*own.permissions, *admission.permissions)))
    return {**environ, keys.OPERATION: replace(own, permissions=permissions, values={**own.values, **admission.values})}


def bucket_denial(environ: Environ, path: ClientPath, info: ContainerInfo, admission: Admission) -> Response | None:
    """Authorizes a client for the permissions that an admission of the key `path` needs on the bucket."""
    if not admission.on_bucket or is_system_request(environ):
        return None
    # The probe is the client's own listing, which a temporary URL does not cover.
    own = (keys.AUTHORIZE_OVERRIDE, keys.SOURCE, keys.OPERATION)
    probe = {key: value for key, value in environ.items() if key not in own}
    probe |= {
        "REQUEST_METHOD": "GET",
        "PATH_INFO": wsgi_of(f"/{path.version}/{path.account}/{path.container}"),
        "QUERY_STRING": urlencode({"prefix": path.obj or ""}),
    }
    probe[keys.OPERATION] = replace(operation_of(probe), permissions=admission.on_bucket)
    return denial(Request(probe), info.read_acl, info)
