"""Checks the permissions of a request's client.

The functions whose names end in `denial` return the response that refuses the client, or None.
"""

from dataclasses import replace

from objstore.core.names import ClientPath
from objstore.core.undo import AT
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi import query
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.request import ObjectRequest, info_of, null_version_deletion
from objstore.proxy.adapter.subrequests import SOURCE, path_of
from objstore.proxy.authz.admission import Admission
from objstore.proxy.authz.admission_check import bucket_denial, with_terms
from objstore.proxy.authz.check import (
    caller_has_policies,
    denial,
    is_owner,
    is_system_request,
    policy_denial,
    side_effect_denial,
)
from objstore.proxy.authz.object_lock import is_permitted
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.authz.original_time import importer_refusal
from objstore.proxy.authz.removal import expected_refusal
from objstore.proxy.authz.request_parser import VERSION_PARAMETER, keep_operation, operation_of


def read_denial(request: ObjectRequest) -> Response | None:
    return denial(Request(request.environ), request.info.read_acl, request.info)


def write_denial(request: ObjectRequest) -> Response | None:
    return denial(Request(request.environ), request.info.write_acl, request.info)


def owner_denial(request: ObjectRequest) -> Response | None:
    """Ignores the container's ACLs."""
    return denial(Request(request.environ))


def require(denied: Response | None) -> None:
    """Raises OperationRefused for the result of a failed check."""
    if denied is not None:
        raise OperationRefused(denied)


def owns_account(request: ObjectRequest) -> bool:
    """Is known once the request has been checked."""
    return is_owner(Request(request.environ))


def has_identity_policies(request: ObjectRequest) -> bool:
    return caller_has_policies(request.environ)


def is_denied_by_policy(request: ObjectRequest) -> bool:
    """Tells a Deny from a permission that is merely missing."""
    return policy_denial(Request(request.environ)) is not None


def removal_denial(request: ObjectRequest) -> Response | None:
    """Checks a DELETE of a stored name, and whether a lock or a snapshot keeps it."""
    return owner_denial(request) or expected_refusal(request.environ)


def permits(request: ObjectRequest, action: str) -> bool:
    """Returns whether an S3 client has a further permission for its request's object."""
    return is_permitted(request.environ, action)


def version_read_denial(request: ObjectRequest, name: ClientPath) -> Response | None:
    """Checks the read of a stored version that a write shows to other clients."""
    return side_effect_denial(Request(request.for_name(name).with_method("GET").environ), request.info.read_acl)


def null_removal_denial(request: ObjectRequest) -> Response | None:
    """Checks the permanent removal of the null version, which a write causes."""
    return side_effect_denial(Request(null_version_deletion(request.environ)), request.info.write_acl)


def other_object_denial(request: ObjectRequest, name: ClientPath) -> Response | None:
    """Checks the same method on an object in another container."""
    environ = request.environ
    if environ.get(keys.AUTHORIZE_OVERRIDE):
        return None
    info, probe = info_of(environ, name), child_environ(environ, request.method, path_of(name), source=SOURCE)
    return denial(Request(probe), info.read_acl if request.method == "HEAD" else info.write_acl, info)


# Requests that do not state their effects (proxy/authz/admission.py)


def admitted(request: ObjectRequest, admission: Admission) -> ObjectRequest:
    """Returns the request as one that needs the permissions of an admission."""
    return request._replace(environ=with_terms(request.environ, admission))


def history_denial(request: ObjectRequest, admission: Admission, *, has_current: bool) -> Response | None:
    """Checks those terms of a read by time that concern the bucket and the key's current object."""
    environ = request.environ
    denied = bucket_denial(environ, request.path, request.info, admission)
    if denied is None and has_current and not is_system_request(environ):
        operation = replace(operation_of(environ), permissions=admission.permissions)
        denied = policy_denial(Request({**environ, keys.OPERATION: operation}))
    return denied


def importer_denial(request: ObjectRequest, header: str) -> Response | None:
    """Refuses a write unless its client may execute it, and may state a fact of the source in this header."""
    return write_denial(request) or importer_refusal(Request(request.environ), header)


def naming_version(request: ObjectRequest, version_id: str, shown_id: str) -> ObjectRequest:
    """Returns a read by time as one that names a version, which policies know as `shown_id`."""
    others = query.without(request.environ, (AT,))
    environ = {**request.environ, "QUERY_STRING": f"{others}&{VERSION_PARAMETER}={version_id}".lstrip("&")}
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    if s3 is not None:
        action = s3.action.replace("GetObject", "GetObjectVersion")
        environ[keys.S3_REQUEST] = s3._replace(action=action, values={**s3.values, "s3:versionid": (shown_id,)})
    return ObjectRequest.of(environ, request.path, request.info)


def listing_versions(request: ObjectRequest) -> ObjectRequest:
    """Returns a listing as one that needs the permission to list versions."""
    environ = dict(request.environ)
    if (s3 := environ.get(keys.S3_REQUEST)) is not None:
        environ[keys.S3_REQUEST] = s3._replace(action="s3:ListBucketVersions")
    keep_operation(environ)
    return request._replace(environ=environ)
