"""A user's own rights in named buckets, which are groups of that user. The module is pure.

    .read:photos                  in the user's line: may list and read the bucket photos of the user's own account
    .write:photos                 may also write and delete its objects
    .read:AUTH_test/photos        the same in REMOTE_USER, where the account is spelled out

The rights are part of the user's line, so they are created, sent to other nodes and removed together with the user. An
earlier release takes them for ordinary groups, which grant nothing. Bucket names are percent-encoded.
"""

from collections.abc import Collection, Iterable, Mapping
from urllib.parse import quote, unquote

lazy from objstore.proxy.authz.operation import Operation, S3Request
lazy from objstore.proxy.authz.s3_acl import PRIVATE, grants_only_bucket_owner

READ, WRITE = ".read:", ".write:"
PREFIXES = (READ, WRITE)
_READS = frozenset(
    {
        "s3:GetBucketLocation", "s3:GetBucketVersioning", "s3:GetObject", "s3:GetObjectAttributes",
        "s3:GetObjectTagging", "s3:GetObjectVersion", "s3:GetObjectVersionAttributes", "s3:GetObjectVersionTagging",
        "s3:ListBucket", "s3:ListBucketMultipartUploads", "s3:ListBucketVersions",
        "s3:GetBucketObjectLockConfiguration", "s3:GetObjectLegalHold", "s3:GetObjectRetention",
    }
)  # fmt: skip
_WRITES = frozenset(
    {
        "s3:AbortMultipartUpload", "s3:DeleteObject", "s3:DeleteObjectTagging", "s3:DeleteObjectVersion",
        "s3:DeleteObjectVersionTagging", "s3:ListMultipartUploadParts", "s3:PutObject", "s3:PutObjectTagging",
        "s3:PutObjectVersionTagging",
    }
)  # fmt: skip
_ACTIONS = {READ: _READS, WRITE: _READS | _WRITES}
_SEGMENTS = ("_segments", "+segments")
"""The suffixes of the containers that hold the data of a bucket's large objects. No S3 bucket has such a name."""


def grant_group(prefix: str, bucket: str) -> str:
    """Returns the group that grants READ or WRITE in a bucket, as it appears in a user's line."""
    return prefix + quote(bucket, safe="")


def with_account(group: str, account: str) -> str:
    """Returns a group of a user's line as it appears in REMOTE_USER. Groups of other kinds are unchanged."""
    kind, _, bucket = group.partition(":")
    return f"{kind}:{account}/{bucket}" if group.startswith(PREFIXES) else group


def granted_buckets(groups: Iterable[str], account: str | None = None) -> dict[str, str]:
    """Returns READ or WRITE by bucket name, in the order of the names.

    account: The account to select from the groups of REMOTE_USER, or None for the groups of a user's line.
    """
    found, known = dict[str, str](), tuple(groups)
    for prefix in PREFIXES:
        start = prefix if account is None else f"{prefix}{account}/"
        found |= {unquote(group.removeprefix(start)): prefix for group in known if group.startswith(start)}
    return dict(sorted(found.items()))


def allowing_grant(groups: Collection[str], operation: Operation, s3: S3Request | None) -> str | None:
    """Returns the grant among the groups of REMOTE_USER that allows every permission of an operation, or None."""
    granted = granted_buckets(groups, operation.account)
    needed = {each.action for each in operation.permissions}
    if operation.is_s3 and s3 is not None:
        if s3.action == "s3:CreateBucket" and operation.method == "HEAD":
            # Clients such as rclone create their bucket before they upload. This checks an existing one, and no more.
            needed = {"s3:PutObject"}
        elif s3.action == "s3:PutObject" and _is_private_acl(s3.headers, operation.account):
            needed.discard("s3:PutObjectAcl")
    for bucket in (operation.bucket, *(operation.bucket.removesuffix(suffix) for suffix in _SEGMENTS)):
        if bucket in granted and needed <= _ACTIONS[granted[bucket]]:
            return grant_group(granted[bucket], bucket)
    return None


def _is_private_acl(headers: Mapping[str, str], account: str) -> bool:
    """Returns whether an upload's ACL opens the object to no one. Some clients send such an ACL with every upload."""
    has_grants = any(key.startswith("HTTP_X_AMZ_GRANT_") for key in headers)
    return (not has_grants and headers.get("HTTP_X_AMZ_ACL") == PRIVATE) or grants_only_bucket_owner(headers, account)
