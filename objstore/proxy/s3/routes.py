"""Selects a request's operation by its method, its target and the subresource in its query.

Every module of operations has a table OPERATIONS. An S3 subresource that is in no table gets 501 before anything is
read or changed. Such a request must never fall through to the operation without the subresource, which could list,
overwrite or delete.
"""

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from objstore.core.http.headers import environ_key, header_name
from objstore.core.unchanged import IF_SETTING
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access import acls, policies, public_access
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.minio_extensions.table import extended_operation
from objstore.proxy.s3.operations import (
    attributes,
    bucket_encryption,
    bucket_logging,
    buckets,
    cors,
    deletions,
    lifecycle,
    listings,
    notifications,
    object_lock,
    objects,
    replicas,
    replication,
    replication_status,
    snapshots,
    tagging,
    unconfigured,
    versions,
    watching,
)
from objstore.proxy.s3.operations.multipart import completion, parts, uploads
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented
from objstore.proxy.s3.protocol.target import SUBRESOURCES, S3Target
from objstore.proxy.s3.setting_conditions import conditional
from objstore.proxy.s3.website import operations as website

Operation = Callable[[S3Call], Response]
Route = tuple[str, str, str]
"""A method, the level of the target, and a subresource or ''."""

TABLES: tuple[Mapping[Route, Operation], ...] = (
    buckets.OPERATIONS,
    deletions.OPERATIONS,
    listings.OPERATIONS,
    objects.OPERATIONS,
    acls.OPERATIONS,
    policies.OPERATIONS,
    public_access.OPERATIONS,
    cors.OPERATIONS,
    lifecycle.OPERATIONS,
    notifications.OPERATIONS,
    watching.OPERATIONS,
    replication.OPERATIONS,
    replication_status.OPERATIONS,
    bucket_encryption.OPERATIONS,
    bucket_logging.OPERATIONS,
    versions.OPERATIONS,
    object_lock.OPERATIONS,
    attributes.OPERATIONS,
    uploads.OPERATIONS,
    parts.OPERATIONS,
    completion.OPERATIONS,
    snapshots.OPERATIONS,
    tagging.OPERATIONS,
    replicas.OPERATIONS,
    unconfigured.OPERATIONS,
    website.OPERATIONS,
)
_OPERATIONS = {route: operation for table in TABLES for route, operation in table.items()}
_READ_AS = {
    name: name
    for name in ("cors", "encryption", "lifecycle", "notification", "object-lock", "policy", "replication", "website")
} | {"retention": "retention", "snapshot-schedule": "snapshots"}
"""The subresources whose writes accept IF_SETTING, each with the one that shows its value."""
_OF_SETTINGS = {
    (method, kind, name): conditional(operation, _OPERATIONS["GET", kind, _READ_AS[name]])
    for (method, kind, name), operation in _OPERATIONS.items()
    if method != "GET" and name in _READ_AS
}
_OPERATIONS |= _OF_SETTINGS


class Feature(NamedTuple):
    """What a header requests. Every other operation than those of `routes` refuses it, so that none ignores it.

    disabled_values: The values, besides an empty one, that request nothing.
    """

    name: str
    routes: Collection[Route] = ()
    disabled_values: Collection[str] = ()


_PUT_OBJECT, _PUT_PART = ("PUT", "object", ""), ("PUT", "object", "uploadId")
_CONDITIONAL = frozenset(
    {route for route in _OPERATIONS if route[1] == "object" and route[2] == ""}
    | {_PUT_PART, ("POST", "object", "uploadId"), ("POST", "object", "uploads"), ("GET", "object", "attributes")}
)
_READS = frozenset(route for route in _OPERATIONS if route[0] in ("GET", "HEAD"))
FEATURES = {
    "content-range": Feature("writing a part of an object", _READS),
    "if-match": Feature("If-Match in this operation", _CONDITIONAL),
    "if-unmodified-since": Feature("If-Unmodified-Since in this operation", _CONDITIONAL),
    # In a read this only allows the server to omit the body.
    "if-none-match": Feature("If-None-Match in this operation", _CONDITIONAL | _READS),
    "x-amz-bucket-namespace": Feature("namespaces of buckets", (), ("global",)),
    "x-amz-copy-source-range": Feature("copying a range, except into a part", (_PUT_PART,)),
    "x-amz-if-match-initiated-time": Feature("conditions on the initiation time of an upload"),
    "x-amz-mfa": Feature("multi-factor authentication"),
    "x-amz-object-lock-event-hold": Feature("event holds", (), ("OFF",)),
    "x-amz-object-lock-event-hold-duration-days": Feature("event holds"),
    "x-amz-object-lock-event-hold-duration-years": Feature("event holds"),
    "x-amz-objstore-at": Feature(
        "an earlier time in this operation", (("GET", "object", ""), ("HEAD", "object", ""), ("GET", "bucket", ""))
    ),
    IF_SETTING: Feature("a condition on the stored value in this operation", _OF_SETTINGS),
    "x-amz-rename-source": Feature("RenameObject"),
    "x-amz-write-offset-bytes": Feature("appending to an object"),
}
"""The headers that some or all operations refuse. tests/clients/test_s3_model.py accounts for AWS's other headers."""
_FEATURE_KEYS = frozenset(map(environ_key, FEATURES))
_MISPLACED_PARAMETERS = {_PUT_OBJECT: ("partNumber", "versionId"), ("DELETE", "object", ""): ("partNumber",)}
"""The parameters that select less than the whole current object, which these operations would replace or delete."""


def level(target: S3Target) -> str:
    return target.level


def operation_of(method: str, target: S3Target, query: Mapping[str, str]) -> Operation:
    """Returns the function that handles a request. Raises S3Error if the operation is not supported."""
    return _OPERATIONS[route_of(method, target, query)]


def checked_operation(environ: Environ, target: S3Target, query: Mapping[str, str]) -> Operation:
    """Works like operation_of(), and also checks the request's headers and applies MinIO's extensions."""
    route = route_of(environ["REQUEST_METHOD"], target, query)
    check_headers(environ, route)
    return extended_operation(environ, route, query) or _OPERATIONS[route]


def route_of(method: str, target: S3Target, query: Mapping[str, str]) -> Route:
    """Returns the route of a supported operation. Raises S3Error."""
    subresources = [name for name in query if name in SUBRESOURCES] if query else []
    if len(subresources) > 1:
        why = f"These subresources cannot be combined: {', '.join(sorted(subresources))}."
        raise invalid_argument("ResourceType", subresources[0], why)
    subresource = subresources[0] if subresources else ""
    route = method, target.level, subresource
    if route in _OPERATIONS:
        for name in _MISPLACED_PARAMETERS.get(route, ()) if query else ():
            if name in query:
                raise invalid_argument(name, query[name], f"This operation does not accept {name}.")
        return route
    if subresource:
        raise not_implemented(f"{method} ?{subresource}")
    allowed = ", ".join(sorted(each[0] for each in _OPERATIONS if each[1:] == (target.level, "")))
    raise S3Error("MethodNotAllowed", f"This resource does not support {method}.", headers={"allow": allowed})


def check_headers(environ: Environ, route: Route = _PUT_OBJECT) -> None:
    """Raises S3Error for a header that requests a feature which the route's operation lacks."""
    if not _FEATURE_KEYS.isdisjoint(environ):
        for key in sorted(_FEATURE_KEYS & environ.keys()):
            feature = FEATURES[header_name(key)]
            if route not in feature.routes and environ[key] not in ("", "false", *feature.disabled_values):
                raise not_implemented(feature.name, header_name(key))


def check_owner(call: S3Call) -> None:
    """Raises S3Error if the bucket does not belong to the account in x-amz-expected-bucket-owner."""
    expected = call.environ.get("HTTP_X_AMZ_EXPECTED_BUCKET_OWNER")
    if expected is not None and call.target.bucket is not None and expected != call.owner:
        raise S3Error("AccessDenied", f"The bucket is not owned by {expected[:80]!r}.")
