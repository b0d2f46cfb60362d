"""S3's errors. Each has a code that clients act on, an HTTP status, and a message for people. The module is pure.

An operation raises S3Error(CODE, "explanation"), and the filter turns it into the response. The codes and statuses are
those of docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html.
"""

from collections.abc import Mapping

from objstore.core.errors import STORE_FULL, DomainError

CODES: Mapping[str, tuple[int, str]] = {
    "AccessControlListNotSupported": (400, "ACLs are disabled for this bucket (BucketOwnerEnforced)."),
    "AccessDenied": (403, "You do not have permission to perform this operation."),
    "AccessForbidden": (403, "Requests from this origin are not allowed."),
    "AuthorizationHeaderMalformed": (400, "The Authorization header is malformed."),
    "AuthorizationQueryParametersError": (400, "The signature parameters of the presigned URL are malformed."),
    "BadDigest": (400, "The received body does not match the checksum in the request."),
    "BadRequest": (400, "The request is incomplete."),
    "BucketAlreadyExists": (409, "Another account has a bucket with this name. Choose a different name."),
    "BucketAlreadyOwnedByYou": (409, "You already own a bucket with this name."),
    "BucketNotEmpty": (409, "The bucket is not empty."),
    "ConditionalRequestConflict": (409, "Another request changed the object at the same time. Try again."),
    "EntityTooLarge": (400, "The object exceeds the maximum size."),
    "EntityTooSmall": (400, "Every part except the last must have the minimum part size."),
    "ExpiredToken": (400, "The session token has expired."),
    "IllegalLocationConstraintException": (400, "This location is not available."),
    "IllegalVersioningConfigurationException": (400, "The versioning status must be Enabled or Suspended."),
    "IncompleteBody": (400, "The body is shorter than its declared length."),
    "InsufficientStorage": (507, STORE_FULL),
    "InternalError": (500, "An internal error occurred. The server's log has the details."),
    "InvalidAccessKeyId": (403, "The access key does not exist."),
    "InvalidArgument": (400, "A parameter has an invalid value."),
    "InvalidBucketAclWithObjectOwnership": (400, "BucketOwnerEnforced requires the bucket's ACL to be private."),
    "InvalidBucketName": (400, "The bucket name is not valid."),
    "InvalidBucketState": (409, "The bucket's settings do not allow this operation."),
    "InvalidDigest": (400, "Content-MD5 is not a base64-encoded MD5 digest."),
    "InvalidEncryptionAlgorithmError": (400, "The encryption algorithm must be AES256."),
    "InvalidLocationConstraint": (400, "The location does not exist."),
    "InvalidPart": (400, "A part is missing, or its ETag does not match."),
    "InvalidPartNumber": (416, "The object has no part with this number."),
    "InvalidPartOrder": (400, "Parts must be listed in ascending order of part number."),
    "InvalidPolicyDocument": (400, "The policy of the form is malformed."),
    "InvalidRange": (416, "The requested range is outside the object."),
    "InvalidRedirectLocation": (400, "The website redirect location must begin with /, http:// or https://."),
    "InvalidRequest": (400, "The request is not valid."),
    "InvalidRetentionPeriod": (400, "The default retention period is out of range."),
    "InvalidStorageClass": (400, "The storage class is not valid."),
    "InvalidTag": (400, "A tag is not valid."),
    "InvalidTargetBucketForLogging": (400, "The target bucket cannot receive logs."),
    "InvalidToken": (400, "The session token is not valid."),
    "InvalidURI": (400, "The path is malformed."),
    "KMS.NotFoundException": (400, "The encryption key does not exist."),
    "KeyTooLongError": (400, "The key is longer than 1,024 bytes."),
    "MalformedACLError": (400, "The ACL is malformed."),
    "MalformedPOSTRequest": (400, "The body is not valid multipart/form-data."),
    "MalformedPolicy": (400, "The policy is malformed."),
    "MalformedXML": (400, "The XML body is malformed or is not valid for this operation."),
    "MaxMessageLengthExceeded": (400, "The request is too large."),
    "MaxPostPreDataLengthExceededError": (400, "The fields of the form are too large."),
    "MetadataTooLarge": (400, "The metadata exceeds the limit of 2 KB in total."),
    "MethodNotAllowed": (405, "This resource does not support the request's method."),
    "MissingContentLength": (411, "The request requires a Content-Length header."),
    "MissingRequestBodyError": (400, "This operation requires a request body."),
    "MissingSecurityHeader": (400, "A header that this operation requires is missing."),
    "NoSuchBucket": (404, "The bucket does not exist."),
    "NoSuchBucketPolicy": (404, "The bucket has no policy."),
    "NoSuchCORSConfiguration": (404, "The bucket has no CORS rules."),
    "NoSuchConfiguration": (404, "The bucket has no such configuration."),
    "NoSuchKey": (404, "The object does not exist."),
    "NoSuchLifecycleConfiguration": (404, "The bucket has no lifecycle rules."),
    "NoSuchObjectLockConfiguration": (404, "The version has no such lock."),
    "NoSuchPublicAccessBlockConfiguration": (404, "Public access is not blocked for this bucket."),
    "NoSuchSnapshot": (404, "The snapshot does not exist."),
    "NoSuchTagSet": (404, "The bucket has no tags."),
    "NoSuchUpload": (404, "The multipart upload does not exist. It may have been completed or aborted."),
    "NoSuchVersion": (404, "The version does not exist."),
    "NoSuchWebsiteConfiguration": (404, "The bucket has no website configuration."),
    "NotImplemented": (501, "This operation is not supported. Nothing was changed."),
    "ObjectLockConfigurationNotFoundError": (404, "The bucket has no object lock configuration."),
    "OperationAborted": (409, "A conflicting operation is in progress. Try again."),
    "OwnershipControlsNotFoundError": (404, "The bucket has no ownership controls."),
    "PreconditionFailed": (412, "A precondition of the request is not met."),
    "ReplicationConfigurationNotFoundError": (404, "The bucket has no replication configuration."),
    "RequestTimeTooSkewed": (403, "The clocks of the client and this server are too far apart."),
    "RequestTimeout": (400, "The request body did not arrive in time."),
    "ServerSideEncryptionConfigurationNotFoundError": (404, "The bucket has no encryption configuration."),
    "ServiceUnavailable": (503, "Too few storage servers are responding. Try again."),
    "SignatureDoesNotMatch": (403, "The signature does not match. Check the secret key and how the request is signed."),
    "SlowDown": (503, "The request rate is too high. Wait a moment and try again."),
    "SnapshotAlreadyExists": (409, "The bucket already has a snapshot with this name."),
    "TooManyBuckets": (400, "The account has reached its limit of buckets."),
    "TooManySnapshots": (400, "The bucket has too many snapshots."),
    "UnexpectedContent": (400, "This operation does not accept a request body."),
    "UnresolvableGrantByEmailAddress": (400, "Grants by e-mail address are not supported. Specify the grantee by id."),
    "XAmzContentSHA256Mismatch": (400, "The received body does not match x-amz-content-sha256."),
}
"""The status and the default message of each code."""

REQUEST_FIELDS: Mapping[str, tuple[str, ...]] = {
    "AccessForbidden": ("Method", "ResourceType"),
    "BucketAlreadyExists": ("BucketName",),
    "BucketAlreadyOwnedByYou": ("BucketName",),
    "BucketNotEmpty": ("BucketName",),
    "ConditionalRequestConflict": ("Condition", "Key"),
    "EntityTooLarge": ("ProposedSize",),
    "InvalidBucketName": ("BucketName",),
    "InvalidDigest": ("Content-MD5",),
    "InvalidPart": ("UploadId",),
    "InvalidPartNumber": ("PartNumberRequested",),
    "InvalidPartOrder": ("UploadId",),
    "InvalidRange": ("RangeRequested",),
    "InvalidURI": ("URI",),
    "MethodNotAllowed": ("Method", "ResourceType"),
    "NoSuchKey": ("Key",),
    "NoSuchUpload": ("UploadId",),
    "NoSuchVersion": ("Key", "VersionId"),
    "PreconditionFailed": ("Condition",),
}
"""The elements of each error document that repeat a part of the request. failures.py adds those that an error lacks."""
_VALUE_CHARACTERS_MAX = 256


class S3Error(DomainError):
    """An error that is reported to an S3 client.

    fields: Further elements of the error document, such as BucketName.
    headers: Further headers of the response.
    """

    def __init__(
        self,
        code: str,
        message: str = "",
        fields: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self.status, default = CODES[code]
        self.code = code
        self.message = message or default
        self.fields = dict(fields or {})
        self.headers = dict(headers or {})
        super().__init__(f"{code}: {self.message}")


def not_implemented(what: str, header: str = "") -> S3Error:
    """Returns the 501 error for a part of a request whose meaning this store would otherwise ignore.

    header: The name of the header, if that part is one.
    """
    fields = {"Header": header} if header else {}
    return S3Error("NotImplemented", f"This store does not support {what}. Nothing was changed.", fields)


def invalid_argument(name: str, value: str | None, message: str) -> S3Error:
    """Returns the error for a header, parameter, field or element. value is None if it is missing or secret."""
    shown = {} if value is None else {"ArgumentValue": value[:_VALUE_CHARACTERS_MAX]}
    return S3Error("InvalidArgument", message, {"ArgumentName": name, **shown})
