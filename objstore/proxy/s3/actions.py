"""Parses an S3 request for authorization: its actions, as policies name them, and its condition values.

The result covers the operation's subrequests on its own bucket or object. Subrequests on other names are authorized as
operations of their own (proxy/authz/request_parser.py).
"""

import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import parse_qsl, unquote, unquote_plus

from objstore.core.http.headers import environ_key
from objstore.core.object_lock import ON
from objstore.http.wsgi.environ import S3_REQUEST, Environ
from objstore.proxy.authz.object_lock import BYPASS_HEADER
from objstore.proxy.authz.operation import (
    GrantedBy,
    Permission,
    S3Request,
    Values,
    copy_source_value,
    lock_values,
    precondition_permissions,
    precondition_values,
    tag_values,
)
from objstore.proxy.authz.policy import minio_actions
from objstore.proxy.authz.policy.actions import DELETE_SNAPSHOT
from objstore.proxy.authz.policy.condition_keys import COPY_SOURCE, CREATES_OBJECT, IF_MATCH, OF_SOME_ACTIONS
from objstore.proxy.authz.policy.conditions import CONDITION_HEADERS
from objstore.proxy.s3.auth.authentication import VerifiedSignature
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.lock_documents import BUCKET_KEY, HOLD_KEY, LOCK_HEADER_KEYS, MODE_KEY, lock_of_request
from objstore.proxy.s3.protocol.target import S3Target

_BUCKET_ACTIONS = {
    "GET": {
        "": "ListBucket", "abac": "GetBucketAbac", "accelerate": "GetAccelerateConfiguration", "acl": "GetBucketAcl",
        "analytics": "GetAnalyticsConfiguration", "cors": "GetBucketCORS", "encryption": "GetEncryptionConfiguration",
        "intelligent-tiering": "GetIntelligentTieringConfiguration", "inventory": "GetInventoryConfiguration",
        "lifecycle": "GetLifecycleConfiguration", "location": "GetBucketLocation", "logging": "GetBucketLogging",
        "metrics": "GetMetricsConfiguration", "notification": "GetBucketNotification",
        "notification-targets": "GetBucketNotification", "events": "ListenBucketNotification",
        "object-lock": "GetBucketObjectLockConfiguration", "ownershipControls": "GetBucketOwnershipControls",
        "policy": "GetBucketPolicy", "policyStatus": "GetBucketPolicyStatus",
        "publicAccessBlock": "GetBucketPublicAccessBlock", "replication": "GetReplicationConfiguration",
        "requestPayment": "GetBucketRequestPayment", "tagging": "GetBucketTagging",
        "uploads": "ListBucketMultipartUploads", "versioning": "GetBucketVersioning", "versions": "ListBucketVersions",
        "website": "GetBucketWebsite", "snapshots": "ListBucketSnapshots",
        **dict.fromkeys(
            ("replication-metrics", "replication-reset-status", "replication-status", "replication-targets"),
            "GetReplicationConfiguration",
        ),
    },
    "HEAD": {"": "ListBucket"},
    "PUT": {
        "": "CreateBucket", "acl": "PutBucketAcl", "cors": "PutBucketCORS", "lifecycle": "PutLifecycleConfiguration",
        "encryption": "PutEncryptionConfiguration", "notification": "PutBucketNotification",
        "ownershipControls": "PutBucketOwnershipControls", "policy": "PutBucketPolicy",
        "publicAccessBlock": "PutBucketPublicAccessBlock", "tagging": "PutBucketTagging",
        "versioning": "PutBucketVersioning", "website": "PutBucketWebsite",
        "object-lock": "PutBucketObjectLockConfiguration", "logging": "PutBucketLogging",
        "snapshots": "CreateBucketSnapshot",
        **dict.fromkeys(("replication", "replication-reset", "replication-verify"), "PutReplicationConfiguration"),
    },
    "DELETE": {
        "": "DeleteBucket", "cors": "PutBucketCORS", "lifecycle": "PutLifecycleConfiguration",
        "encryption": "PutEncryptionConfiguration",
        "ownershipControls": "PutBucketOwnershipControls", "policy": "DeleteBucketPolicy",
        "publicAccessBlock": "PutBucketPublicAccessBlock", "tagging": "PutBucketTagging",
        "replication": "PutReplicationConfiguration", "website": "DeleteBucketWebsite",
    },
}  # fmt: skip
_READS = {
    "": "GetObject", "acl": "GetObjectAcl", "attributes": "GetObjectAttributes", "tagging": "GetObjectTagging",
    "uploadId": "ListMultipartUploadParts", "retention": "GetObjectRetention", "legal-hold": "GetObjectLegalHold",
}  # fmt: skip
_OBJECT_ACTIONS = {
    "GET": _READS,
    "HEAD": _READS,
    "PUT": {
        "": "PutObject",
        "acl": "PutObjectAcl",
        "tagging": "PutObjectTagging",
        "uploadId": "PutObject",
        "retention": "PutObjectRetention",
        "legal-hold": "PutObjectLegalHold",
    },
    "POST": {"uploadId": "PutObject", "uploads": "PutObject"},
    "DELETE": {"": "DeleteObject", "tagging": "DeleteObjectTagging", "uploadId": "AbortMultipartUpload"},
}
_VERSIONED_ACTIONS = frozenset(
    {
        "DeleteObject", "DeleteObjectTagging", "GetObject", "GetObjectAcl", "GetObjectAttributes", "GetObjectTagging",
        "PutObjectAcl", "PutObjectTagging",
    }
)  # fmt: skip
"""The actions that have a different name if the request names a version, such as s3:GetObjectVersionAcl."""
_PLAIN = {
    (method, is_bucket): f"s3:{names['']}"
    for is_bucket, table in ((True, _BUCKET_ACTIONS), (False, _OBJECT_ACTIONS))
    for method, names in table.items()
    if "" in names
}
"""The actions of requests without parameters, by method and by whether the target is a bucket."""
_HEADER_KEYS = {environ_key(name): f"s3:{name}" for name in CONDITION_HEADERS}
"""The condition key of a header, by its environ key."""
_TAGGING = "HTTP_X_AMZ_TAGGING"
_SOURCE, _IF_MATCH, _IF_NONE_MATCH = "HTTP_X_AMZ_COPY_SOURCE", "HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH"
_PRECONDITIONS = frozenset({_IF_MATCH, _IF_NONE_MATCH})
_HEADERS = _PRECONDITIONS.union(
    _HEADER_KEYS, LOCK_HEADER_KEYS, (_TAGGING, "HTTP_X_AMZ_TAGGING_DIRECTIVE", BUCKET_KEY, BYPASS_HEADER)
)
_SETS_ACL = frozenset(key for key in _HEADERS if key.startswith(("HTTP_X_AMZ_ACL", "HTTP_X_AMZ_GRANT_")))
_CONTENT_ONLY = {"HTTP_X_AMZ_CONTENT_SHA256"}
"""The one header of most requests. It describes the signature and not the operation."""


def action_of(method: str, target: S3Target, query: Mapping[str, str]) -> str:
    """Returns the request's action, or '' if policies have no name for it."""
    if target.bucket is None:
        return "s3:ListAllMyBuckets"
    if target.key is None and ("snapshot-schedule" in query or ("snapshots" in query and method == "DELETE")):
        return DELETE_SNAPSHOT  # A schedule deletes snapshots too.
    names = (_BUCKET_ACTIONS if target.key is None else _OBJECT_ACTIONS).get(method, {})
    subresource = next((name for name in query if name and name in names), "")
    name = names.get(subresource, "")
    if name in _VERSIONED_ACTIONS and "versionId" in query:
        name = name.replace("Object", "ObjectVersion")
    return f"s3:{name}" if name else ""


def s3_request(
    environ: Mapping[str, Any], target: S3Target, query: Mapping[str, str], signed: VerifiedSignature | None = None
) -> S3Request:
    method: str = environ["REQUEST_METHOD"]
    if query or target.bucket is None:
        action = action_of(method, target, query)
    else:
        action = _PLAIN.get((method, target.key is None), "")
    headers = {key: environ[key] for key in _HEADERS & environ.keys()}
    is_plain = not query and headers.keys() <= _CONTENT_ONLY
    if not is_plain:
        headers = {key: value for key, value in headers.items() if _is_used(key, method, query, headers)}
    values = {} if is_plain else _values(method, query, headers) | _lock_values(action, headers)
    if target.key is None and (minio_action := _minio_action(method, target, query)):
        values[minio_actions.MINIO_ACTION] = (minio_action,)
    return S3Request(
        action,
        () if is_plain else _further(action, headers),
        target.bucket if action else None,
        target.key,
        query,
        headers,
        "" if signed is None else signed.version,
        signed is not None and signed.is_url,
        values,
    )


def amend(environ: Environ, values: Values, *further: Permission) -> None:
    """Adds the condition values and permissions that follow from the request's body.

    An operation calls this before its first subrequest.
    """
    request: S3Request = environ[S3_REQUEST]
    environ[S3_REQUEST] = request._replace(values={**request.values, **values}, further=request.further + further)


def parse_copy_source(text: str) -> tuple[str, str, str | None]:
    """Returns (bucket, key, version id) of x-amz-copy-source: [/]bucket/key[?versionId=…], encoded as in a query."""
    path, found, version = text.partition("?versionId=")
    bucket, _, key = _text(unquote_plus(path, encoding="latin-1")).removeprefix("/").partition("/")
    return bucket, key, unquote(version) if found else None


def _minio_action(method: str, target: S3Target, query: Mapping[str, str]) -> str:
    """Returns MinIO's own action for a request on a bucket or the service, or ''. A purge adds its own."""
    if target.bucket is None:
        return minio_actions.LISTEN if "events" in query else ""
    if "replication-reset" in query or "replication-reset-status" in query:
        return minio_actions.RESET_REPLICATION
    if method == "DELETE" and "cors" in query:
        return minio_actions.DELETE_CORS
    return minio_actions.HEAD_BUCKET if method == "HEAD" else ""


def _is_used(key: str, method: str, query: Mapping[str, str], headers: Mapping[str, str]) -> bool:
    """Returns whether the operation acts on a header. Several operations share one action, but not their headers."""
    if key == _SOURCE:
        return method == "PUT"
    if key in _PRECONDITIONS:
        return method == "POST" if "uploadId" in query else method in ("PUT", "DELETE")
    if "uploadId" in query:
        # The request that created the upload has stated the rest (proxy/s3/operations/multipart/policy_values.py).
        return key in _CONTENT_ONLY
    if key == "HTTP_X_AMZ_METADATA_DIRECTIVE":
        return method == "PUT" and _SOURCE in headers
    return key != "HTTP_X_AMZ_OBJECT_OWNERSHIP" or "ownershipControls" not in query


def _further(action: str, headers: Mapping[str, str]) -> tuple[Permission, ...]:
    """Returns the permissions that AWS requires besides the main one.

    The tags of a new object are authorized where they are stored (proxy/authz/request_parser.py), because a copy may
    take them from its source.
    """
    acl = {key: headers[key] for key in _SETS_ACL & headers.keys()}
    found = []
    if action.endswith("Attributes"):
        found.append(Permission(action.removesuffix("Attributes"), GrantedBy.MAIN_GRANT))
    if action in OF_SOME_ACTIONS[IF_MATCH]:
        found += precondition_permissions(precondition_values(headers))
    if action == "s3:PutObject" and acl:
        found.append(Permission("s3:PutObjectAcl", GrantedBy.MAIN_GRANT))
    if action == "s3:PutObject":
        if headers.get(MODE_KEY):
            found.append(Permission("s3:PutObjectRetention"))
        if headers.get(HOLD_KEY) == ON:
            found.append(Permission("s3:PutObjectLegalHold"))
    if action == "s3:CreateBucket":
        if headers.get(BUCKET_KEY, "").lower() == "true":
            found += [Permission("s3:PutBucketObjectLockConfiguration"), Permission("s3:PutBucketVersioning")]
        if acl and acl != {"HTTP_X_AMZ_ACL": "private"}:
            found.append(Permission("s3:PutBucketAcl"))
        if headers.get("HTTP_X_AMZ_OBJECT_OWNERSHIP"):
            found.append(Permission("s3:PutBucketOwnershipControls"))
    return tuple(found)


def _values(method: str, query: Mapping[str, str], headers: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Returns the request's condition values.

    A policy sees only the values that belong to the action (proxy/authz/policy/condition_keys.py). Operations treat an
    empty header or parameter like a missing one. Only the empty prefix is a value, which AWS's example policies
    compare.
    """
    values: dict[str, tuple[str, ...]] = {
        key: (_text(headers[name]),) for name, key in _HEADER_KEYS.items() if headers.get(name)
    }
    if COPY_SOURCE in values:
        values[COPY_SOURCE] = (copy_source_value(*parse_copy_source(headers[_SOURCE])),)
    parameters = {"versionId": "s3:versionid"}
    if method == "GET":  # HeadBucket has the action of a listing and none of its parameters.
        limit = "max-uploads" if "uploads" in query else "max-keys"
        parameters |= {"prefix": "s3:prefix", "delimiter": "s3:delimiter", limit: "s3:max-keys"}
    for name, key in parameters.items():
        if query.get(name) or (name == "prefix" and name in query):
            values[key] = (query[name],)
    values |= precondition_values(headers)
    if "uploads" in query or ("uploadId" in query and method != "POST"):
        values[CREATES_OBJECT] = ("false",)
    if _TAGGING in headers and "tagging" not in query:
        return values | tag_values(parse_qsl(headers[_TAGGING], keep_blank_values=True))
    return values


def _lock_values(action: str, headers: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Returns the condition values of an upload's lock headers. The operation refuses headers that are invalid."""
    if action == "s3:PutObject" and not LOCK_HEADER_KEYS.isdisjoint(headers):
        with suppress(S3Error):
            return lock_values(lock_of_request(headers), time.time())
    return {}


def _text(value: str) -> str:
    return value.encode("latin-1", "replace").decode("utf-8", "replace")
