"""The messages of S3's errors that clients and applications compare, as AWS sends them. The module is pure.

They are part of the protocol, down to their full stops. A response has such a message in its element Message, and this
store's own explanation in the element Detail. Any other error has the explanation as its message.
"""

from objstore.proxy.s3.minio_behaviour import MinioBehaviour
from objstore.proxy.s3.protocol.errors import CODES, S3Error

_MESSAGES = {
    "AccessDenied": "Access Denied",
    "BucketAlreadyExists": (
        "The requested bucket name is not available. The bucket namespace is shared by all users of the system. "
        "Please select a different name and try again."
    ),
    "BucketAlreadyOwnedByYou": "Your previous request to create the named bucket succeeded and you already own it.",
    "BucketNotEmpty": "The bucket you tried to delete is not empty",
    "EntityTooSmall": "Your proposed upload is smaller than the minimum allowed object size.",
    "ExpiredToken": "The provided token has expired.",
    "InvalidAccessKeyId": "The AWS Access Key Id you provided does not exist in our records.",
    "InvalidBucketName": "The specified bucket is not valid.",
    "InvalidRange": "The requested range is not satisfiable",
    "MethodNotAllowed": "The specified method is not allowed against this resource.",
    "NoSuchBucket": "The specified bucket does not exist",
    "NoSuchBucketPolicy": "The bucket policy does not exist",
    "NoSuchCORSConfiguration": "The CORS configuration does not exist",
    "NoSuchKey": "The specified key does not exist.",
    "NoSuchLifecycleConfiguration": "The lifecycle configuration does not exist",
    "NoSuchObjectLockConfiguration": "The specified object does not have a ObjectLock configuration",
    "NoSuchPublicAccessBlockConfiguration": "The public access block configuration was not found",
    "NoSuchTagSet": "The TagSet does not exist",
    "NoSuchUpload": (
        "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or "
        "completed."
    ),
    "NoSuchVersion": "The specified version does not exist.",
    "NoSuchWebsiteConfiguration": "The specified bucket does not have a website configuration",
    "ObjectLockConfigurationNotFoundError": "Object Lock configuration does not exist for this bucket",
    "OwnershipControlsNotFoundError": "The bucket ownership controls were not found",
    "PreconditionFailed": "At least one of the pre-conditions you specified did not hold",
    "ReplicationConfigurationNotFoundError": "The replication configuration was not found",
    "RequestTimeTooSkewed": "The difference between the request time and the current time is too large.",
    "ServerSideEncryptionConfigurationNotFoundError": "The server side encryption configuration was not found",
    "SignatureDoesNotMatch": (
        "The request signature we calculated does not match the signature you provided. Check your key and signing "
        "method."
    ),
}


class PolicyDenied(S3Error):
    """An ordinary AccessDenied whose explanation names the kind of policy that has caused it."""


class StandardRefusal(S3Error):
    """An error whose standard message belongs to its cause, because AWS has other messages with the same code."""

    standard_message: str


class SignatureVersionRefused(StandardRefusal):
    standard_message = "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256."


class NoCorsRuleMatches(StandardRefusal):
    standard_message = (
        "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request "
        "method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the "
        "resource's CORS spec."
    )  # The misspelling is AWS's.


def message_elements(error: S3Error, minio: MinioBehaviour) -> list[tuple[str, str]]:
    """Returns the element Message of an error, and Detail if that adds anything."""
    if isinstance(error, StandardRefusal):
        return [("Message", error.standard_message), ("Detail", error.message)]
    is_default = error.message == CODES[error.code][1]
    # AWS has messages of their own for the other refusals with this code, such as that of an expired URL.
    is_special = error.code == "AccessDenied" and not (is_default or isinstance(error, PolicyDenied))
    if is_special or error.code not in _MESSAGES:
        return [("Message", error.message)]
    message = minio.error_message(error.code) or _MESSAGES[error.code]
    if error.code == "BucketNotEmpty" and not is_default:
        # The bucket may look empty. AWS continues its message in the same way, and most clients show nothing else.
        return [("Message", f"{message}. {error.message}")]
    return [("Message", message)] if is_default else [("Message", message), ("Detail", error.message)]
