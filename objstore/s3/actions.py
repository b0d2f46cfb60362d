"""Parses an S3 request for authorization: its actions, as policies name them, and its condition values.

The result covers the operation's subrequests on its own bucket or object. Subrequests on other names are authorized as
operations of their own (http/operations).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl, unquote, unquote_plus

from objstore.core.condition_keys import COPY_SOURCE
from objstore.core.grants import OWNER_FULL_CONTROL
from objstore.core.headers import environ_key
from objstore.core.operation import GrantedBy, Permission, S3Request, Values, copy_source_value, tag_values
from objstore.core.policy_conditions import JUDGED_HEADERS
from objstore.http.environ import S3_REQUEST, Environ
from objstore.s3.authentication import Signed
from objstore.s3.target import Target

_OF_BUCKETS = {
    "GET": {
        "": "ListBucket", "accelerate": "GetAccelerateConfiguration", "acl": "GetBucketAcl",
        "analytics": "GetAnalyticsConfiguration", "cors": "GetBucketCORS", "encryption": "GetEncryptionConfiguration",
        "intelligent-tiering": "GetIntelligentTieringConfiguration", "inventory": "GetInventoryConfiguration",
        "lifecycle": "GetLifecycleConfiguration", "location": "GetBucketLocation", "logging": "GetBucketLogging",
        "metrics": "GetMetricsConfiguration", "notification": "GetBucketNotification",
        "object-lock": "GetBucketObjectLockConfiguration", "ownershipControls": "GetBucketOwnershipControls",
        "policy": "GetBucketPolicy", "policyStatus": "GetBucketPolicyStatus",
        "publicAccessBlock": "GetBucketPublicAccessBlock", "replication": "GetReplicationConfiguration",
        "requestPayment": "GetBucketRequestPayment", "tagging": "GetBucketTagging",
        "uploads": "ListBucketMultipartUploads", "versioning": "GetBucketVersioning", "versions": "ListBucketVersions",
        "website": "GetBucketWebsite",
    },
    "HEAD": {"": "ListBucket"},
    "PUT": {
        "": "CreateBucket", "acl": "PutBucketAcl", "cors": "PutBucketCORS",
        "ownershipControls": "PutBucketOwnershipControls", "policy": "PutBucketPolicy",
        "publicAccessBlock": "PutBucketPublicAccessBlock", "tagging": "PutBucketTagging",
        "versioning": "PutBucketVersioning",
    },
    "DELETE": {
        "": "DeleteBucket", "cors": "PutBucketCORS", "ownershipControls": "PutBucketOwnershipControls",
        "policy": "DeleteBucketPolicy", "publicAccessBlock": "PutBucketPublicAccessBlock",
        "tagging": "PutBucketTagging",
    },
}  # fmt: skip
_READS = {
    "": "GetObject", "acl": "GetObjectAcl", "attributes": "GetObjectAttributes", "tagging": "GetObjectTagging",
    "uploadId": "ListMultipartUploadParts",
}  # fmt: skip
_OF_OBJECTS = {
    "GET": _READS,
    "HEAD": _READS,
    "PUT": {"": "PutObject", "acl": "PutObjectAcl", "tagging": "PutObjectTagging", "uploadId": "PutObject"},
    "POST": {"uploadId": "PutObject", "uploads": "PutObject"},
    "DELETE": {"": "DeleteObject", "tagging": "DeleteObjectTagging", "uploadId": "AbortMultipartUpload"},
}
_OF_VERSIONS = frozenset(
    {
        "DeleteObject", "DeleteObjectTagging", "GetObject", "GetObjectAcl", "GetObjectAttributes", "GetObjectTagging",
        "PutObjectAcl", "PutObjectTagging",
    }
)  # fmt: skip
"""Those that have another name when a version is named: s3:GetObjectVersionAcl."""
_PLAIN = {
    (method, is_bucket): f"s3:{names['']}"
    for is_bucket, table in ((True, _OF_BUCKETS), (False, _OF_OBJECTS))
    for method, names in table.items()
    if "" in names
}
"""Of requests without parameters, by method, and whether they are about a bucket."""
_HEADER_KEYS = {environ_key(name): f"s3:{name}" for name in JUDGED_HEADERS}
"""The condition key of a header, by its environ key."""
_TAGGING = "HTTP_X_AMZ_TAGGING"
_HEADERS = frozenset({*_HEADER_KEYS, _TAGGING, "HTTP_X_AMZ_TAGGING_DIRECTIVE"})
_SETS_ACL = frozenset(key for key in _HEADERS if key.startswith(("HTTP_X_AMZ_ACL", "HTTP_X_AMZ_GRANT_")))
_PARAMETER_KEYS = {
    "prefix": "s3:prefix", "delimiter": "s3:delimiter", "max-keys": "s3:max-keys", "versionId": "s3:versionid",
}  # fmt: skip
_OF_PARTS = ("HTTP_X_AMZ_CONTENT_SHA256", "HTTP_X_AMZ_COPY_SOURCE")
_CONTENT_ONLY = {"HTTP_X_AMZ_CONTENT_SHA256"}
"""The one header of most requests. It describes the signature and not the operation."""


def action_of(method: str, target: Target, query: Mapping[str, str]) -> str:
    """'' for what policies have no name for."""
    if target.bucket is None:
        return "s3:ListAllMyBuckets"
    names = (_OF_BUCKETS if target.key is None else _OF_OBJECTS).get(method, {})
    asked = next((name for name in query if name and name in names), "")
    name = names.get(asked, "")
    if name in _OF_VERSIONS and "versionId" in query:
        name = name.replace("Object", "ObjectVersion")
    return f"s3:{name}" if name else ""


def s3_request(
    environ: Mapping[str, Any], target: Target, query: Mapping[str, str], signed: Signed | None = None
) -> S3Request:
    method: str = environ["REQUEST_METHOD"]
    if query or target.bucket is None:
        action = action_of(method, target, query)
    else:
        action = _PLAIN.get((method, target.key is None), "")
    headers = {key: environ[key] for key in _HEADERS & environ.keys()}
    if "uploadId" in query:
        # The request that created the upload has stated the rest (multipart/policy_values).
        headers = {key: value for key, value in headers.items() if key in _OF_PARTS}
    is_plain = not query and headers.keys() <= _CONTENT_ONLY
    return S3Request(
        action,
        () if is_plain else _further(action, headers),
        target.bucket if action else None,
        target.key,
        query,
        headers,
        "" if signed is None else signed.version,
        signed is not None and signed.is_url,
        {} if is_plain else _values(method, query, headers),
    )


def amend(environ: Environ, values: Values, *further: Permission) -> None:
    """Adds what the body of a request says. An operation calls this before its first subrequest."""
    request: S3Request = environ[S3_REQUEST]
    environ[S3_REQUEST] = request._replace(values={**request.values, **values}, further=request.further + further)


def parse_copy_source(text: str) -> tuple[str, str, str | None]:
    """Returns (bucket, key, version id) of x-amz-copy-source: [/]bucket/key[?versionId=…], encoded as in a query."""
    path, found, version = text.partition("?versionId=")
    bucket, _, key = _text(unquote_plus(path, encoding="latin-1")).removeprefix("/").partition("/")
    return bucket, key, unquote(version) if found else None


def _further(action: str, headers: Mapping[str, str]) -> tuple[Permission, ...]:
    """The permissions that AWS requires besides the main one. The tags of a new object are
    authorized where they are stored (http/operations), because a copy may take them from its source."""
    acl = {key: headers[key] for key in _SETS_ACL & headers.keys()}
    found = []
    if action.endswith("Attributes"):
        found.append(Permission(action.removesuffix("Attributes"), GrantedBy.DEFAULT))
    if action == "s3:PutObject" and acl:
        # AWS's example policies for uploads from other accounts require this ACL and allow only s3:PutObject.
        is_for_owner = acl == {"HTTP_X_AMZ_ACL": OWNER_FULL_CONTROL}
        found.append(Permission("s3:PutObjectAcl", GrantedBy.DEFAULT if is_for_owner else GrantedBy.MAIN_GRANT))
    if action == "s3:CreateBucket":
        if acl and acl != {"HTTP_X_AMZ_ACL": "private"}:
            found.append(Permission("s3:PutBucketAcl"))
        if headers.get("HTTP_X_AMZ_OBJECT_OWNERSHIP"):
            found.append(Permission("s3:PutBucketOwnershipControls"))
    return tuple(found)


def _values(method: str, query: Mapping[str, str], headers: Mapping[str, str]) -> Values:
    """The request's condition values. A policy sees only those that belong to the action (core/condition_keys)."""
    values = {key: (_text(headers[name]),) for name, key in _HEADER_KEYS.items() if name in headers}
    if COPY_SOURCE in values:
        values[COPY_SOURCE] = (copy_source_value(*parse_copy_source(headers["HTTP_X_AMZ_COPY_SOURCE"])),)
    for name, key in _PARAMETER_KEYS.items():
        # HeadBucket has the action of a listing and none of its parameters. An empty max-keys is no limit.
        if name in query and (method != "HEAD" or name == "versionId") and (query[name] or name != "max-keys"):
            values[key] = (query[name],)
    if _TAGGING in headers and "tagging" not in query:
        return values | tag_values(parse_qsl(headers[_TAGGING], keep_blank_values=True))
    return values


def _text(value: str) -> str:
    return value.encode("latin-1", "replace").decode("utf-8", "replace")
