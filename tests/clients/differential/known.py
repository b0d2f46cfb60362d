"""Every difference in the status or the error code between `objstore server` and MinIO, with its reason."""

import re
from typing import NamedTuple


class Known(NamedTuple):
    """A kind of difference. The first three fields are regular expressions that must match as a whole.

    case: The name of the operation, a space and the variation.
    ours, minio: The status, and the error code after a space if the response has a body.
    only: `v2`, `v4`, `direct` or `nginx`, if the difference occurs only with that signature or route.
    """

    case: str
    ours: str
    minio: str
    reason: str
    only: str = ""

    def explains(self, case: str, ours: str, minio: str) -> bool:
        return all(map(re.fullmatch, self[:3], (case, ours, minio), strict=False))


OK, ANY = "20[046]", ".*"
INVALID = "400( InvalidArgument)?"
MISMATCH = "403( SignatureDoesNotMatch)?"
_NEWER = "Accelerate|PolicyStatus|LockConfiguration|Attributes|OwnershipControls|PublicAccessBlock|Replication"

KNOWN = (
    # objstore refuses a request whose meaning is unclear, or that would lose a protection.
    Known(
        ".* conflicting",
        "400( InvalidArgument| InvalidDigest| BadDigest)?",
        ANY,
        "MinIO uses the first of two different values. A gateway or a policy may have judged the other.",
    ),
    Known(
        r".* \?(versionId|partNumber) empty",
        INVALID,
        f"{OK}|400 InvalidPart",
        "An unset variable must not select the current version or the whole object.",
    ),
    Known(
        ".* ((x-amz-copy-source-)?if-.*|x-amz-expected-bucket-owner|x-amz-mp-object-size) empty",
        INVALID,
        OK,
        "An unset variable must not remove a condition.",
    ),
    Known(
        ".* x-amz-(bucket-object-lock-enabled|object-lock-legal-hold) (empty|unknown)",
        INVALID,
        "200",
        "MinIO creates the bucket or the object without the lock.",
    ),
    Known(
        ".* (x-amz-checksum-crc32 (empty|absent)|x-amz-(sdk-)?checksum-algorithm unknown|x-amz-mp-object-size unknown)",
        "400 (BadDigest|InvalidRequest)",
        "200",
        "MinIO stores the object without the check that the request announces.",
    ),
    Known(
        ".* content-md5 (empty|unknown)",
        "400 InvalidDigest",
        ANY,
        "MinIO ignores a malformed digest in some operations, or has another code. AWS has InvalidDigest.",
    ),
    Known(
        r"UploadPart(Copy)? \?(uploadId|partNumber) (absent|named in another case)",
        INVALID,
        "200|400 InvalidRequest",
        "MinIO treats the request as a PutObject or a CopyObject, which replaces the object by one part.",
    ),
    Known(
        ".* x-amz-expected-bucket-owner (present|repeated|unknown)|DeleteObject if-match unknown",
        "403( AccessDenied)?|412 PreconditionFailed",
        OK,
        "MinIO ignores this condition of AWS's reference.",
    ),
    Known(
        ".* (x-amz-(acl|website-redirect-location)|\\?(max-buckets|list-type|encoding-type|version-id-marker)) unknown"
        "|.* x-amz-(object-ownership|optional-object-attributes) (unknown|in another case)"
        r"|GetObjectAcl \?versionId unknown",
        "400 Invalid(Argument|RedirectLocation)",
        "200|501 NotImplemented",
        "MinIO ignores this header or parameter. Here it has an effect, so its value must be one of AWS's reference.",
    ),
    Known(
        r"(PutObject\w*|PutLockedObject|UploadPart) without a length",
        "411 MissingContentLength",
        "200|400 .*",
        "As in AWS, an upload whose length was lost does not replace an object by an empty one.",
    ),
    Known(
        r"AbortMultipartUpload \?uploadId (empty|unknown)",
        "404 NoSuchUpload",
        "204",
        "As in AWS, a client learns that it has aborted nothing, for example because the upload was completed.",
    ),
    Known(
        rf"\w*({_NEWER}) .*|RestoreObject .*",
        MISMATCH,
        ANY,
        "MinIO's signature of version 2 omits newer subresources, so that it is valid for other operations too.",
        "v2",
    ),
    # Both refuse the request.
    Known(
        ".* x-amz-(checksum-(crc32|algorithm)|bucket-object-lock-enabled) unknown"
        "|.* x-amz-object-lock-(mode|retain-until-date) (absent|empty|unknown)"
        r"|.* \?partNumber unknown|Put\w+Acl x-amz-acl (absent|empty)|DeleteObject\w+ content-md5 absent"
        r"|CompleteMultipartUpload \?uploadId (absent|named in another case)",
        "40[05].*",
        "400 .*|500.*",
        "MinIO has another code for this malformed request, or fails with 500.",
    ),
    Known(
        "PutBucketReplication .*",
        "400 MalformedXML",
        "404 XMinioAdminRemoteTargetNotFoundError|400 MalformedXML",
        "The configuration has no rule. MinIO first looks for the bucket's targets.",
        "v4",
    ),
    Known("RestoreObject .*", "501 NotImplemented", "40[03] .*", "No object needs to be restored here.", "v4"),
    # objstore accepts a request whose meaning is clear.
    Known(
        r"\w+Bucket(Cors|OwnershipControls|PublicAccessBlock|Website) .*"
        r"|PutBucketLogging .*|DeleteBucketReplication .*",
        OK,
        "200|400 MalformedXML|404 .*|409 BucketNotEmpty|501 NotImplemented",
        "MinIO lacks this operation, or this bucket's replication.",
    ),
    Known(".* chunked", OK, "400 .*|411 MissingContentLength", "HTTP/1.1 allows a body without a length.", "direct"),
    Known(
        r"\w+ content-md5 absent",
        OK,
        "500 InternalError",
        "The signature or the connection protects the body. MinIO fails without a digest.",
    ),
    Known(
        r".* (x-amz-server-side-encryption|\?continuation-token) empty",
        "200",
        "400 InvalidArgument",
        "An empty value counts as absent, so the bucket's default encryption and its policy apply.",
    ),
    Known(
        "GetObjectAttributes x-amz-(max-parts|part-number-marker) unknown",
        "200",
        "400 InvalidArgument",
        "The header has no meaning for an object without parts.",
        "v4",
    ),
    Known(r"Put\w+Acl x-amz-acl in another case", "200", "501 NotImplemented", "MinIO has only the ACL `private`."),
    Known(r"ListObjectVersions \?prefix .*", "200", "501 NotImplemented", "MinIO refuses a marker outside the prefix."),
    Known(
        ".* (repeated|content-type conflicting)|PutObjectTagging .*",
        f"{OK}|400 Invalid.*",
        MISMATCH,
        "MinIO's signature of version 2 has only the first of repeated values, and PutObjectTagging refuses it.",
        "v2",
    ),
)

REPEATED_AS_AT_AWS = {
    "AbortMultipartUpload plain": "404 NoSuchUpload",
    "DeleteObject if-match present": "404 NoSuchKey",
}
"""The errors that a repeated request gets although MinIO accepts it. Both tell the client that its target is gone."""
