"""A valid request for each S3 operation, with the optional headers and parameters that its variations start from.

In their texts, {bucket} is an unversioned bucket, {locked} one with object lock, and {new} a name that no bucket has.
{key} exists in both. {etag}, {version}, {upload} and {part} describe that object and an upload of the same key.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field

from tests.s3.bucket_settings import INDEX, elements
from tests.s3.encryption import configuration, default

CONTENT = "content"
_CRC32 = "/sUwqQ=="
_PAST, _FUTURE = "Sat, 01 Jan 2000 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT"
_UNTIL = "2099-01-01T00:00:00Z"
DIGEST = "{md5}"


@dataclass(frozen=True)
class Operation:
    """An operation's request.

    line: The method, the path and the subresource.
    parameters, headers: What the request needs.
    options: What it may have in addition, one at a time. The name of a parameter begins with `?`.
    after: The name of the operation that precedes each case.
    """

    line: str
    body: str = ""
    parameters: Mapping[str, str] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)
    options: Mapping[str, str] = field(default_factory=dict)
    after: str = ""


_MD5 = {"content-md5": DIGEST}
_OWNER = {"x-amz-expected-bucket-owner": "111122223333"}
_VERSION = {"?versionId": "{version}"}
_UPLOAD = {"uploadId": "{upload}"}
_SOURCE = {"x-amz-copy-source": "{bucket}/{key}"}
_LISTING = {"?prefix": "a", "?delimiter": "/", "?encoding-type": "url"}
_CONDITIONS = {
    "if-match": "{etag}",
    "if-none-match": '"other"',
    "if-modified-since": _PAST,
    "if-unmodified-since": _FUTURE,
}
_SOURCE_CONDITIONS = {f"x-amz-copy-source-{name}": value for name, value in _CONDITIONS.items()}
_READ = {
    **_CONDITIONS,
    "range": "bytes=0-1",
    "x-amz-checksum-mode": "ENABLED",
    "?partNumber": "1",
    "?versionId": "null",
}
_OVERRIDES = {"?response-content-type": "text/plain", "?response-content-disposition": "attachment"}
_NEW_OBJECT = {
    "cache-control": "no-cache", "content-disposition": "inline", "content-encoding": "gzip", "content-language": "en",
    "content-type": "text/plain", "expires": _FUTURE, "x-amz-acl": "private", "x-amz-meta-colour": "red",
    "x-amz-request-payer": "requester", "x-amz-server-side-encryption": "AES256", "x-amz-storage-class": "STANDARD",
    "x-amz-tagging": "a=b", "x-amz-website-redirect-location": "/other", "x-amz-checksum-algorithm": "CRC32",
}  # fmt: skip
_TAGS = elements(Tagging=elements(TagSet=elements(Tag=elements(Key="a", Value="b"))))
_STATEMENT = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::{bucket}/public"}
_EXPIRY = elements(ID="a", Status="Enabled", Filter=elements(Prefix="old/"), Expiration=elements(Days=1))
_SETTINGS = {
    "Cors": ("cors", elements(CORSConfiguration=elements(CORSRule=elements(AllowedOrigin="*", AllowedMethod="GET")))),
    "Encryption": ("encryption", configuration(default("AES256")).decode()),
    "Lifecycle": ("lifecycle", elements(LifecycleConfiguration=elements(Rule=_EXPIRY))),
    "OwnershipControls": (
        "ownershipControls",
        elements(OwnershipControls=elements(Rule=elements(ObjectOwnership="ObjectWriter"))),
    ),
    "Policy": ("policy", json.dumps({"Version": "2012-10-17", "Statement": [_STATEMENT]})),
    "PublicAccessBlock": (
        "publicAccessBlock",
        elements(PublicAccessBlockConfiguration=elements(IgnorePublicAcls="true")),
    ),
    "Tagging": ("tagging", _TAGS),
    "Website": ("website", elements(WebsiteConfiguration=INDEX)),
}
_ONLY_READ = {
    "Accelerate": "accelerate", "Acl": "acl", "Location": "location", "Logging": "logging",
    "Notification": "notification", "PolicyStatus": "policyStatus", "Replication": "replication",
    "RequestPayment": "requestPayment", "Versioning": "versioning",
}  # fmt: skip

OPERATIONS = {
    "ListBuckets": Operation("GET /", options={"?prefix": "a", "?max-buckets": "1"}),
    "CreateBucket": Operation(
        "PUT /{new}",
        options={
            "x-amz-acl": "private",
            "x-amz-bucket-object-lock-enabled": "true",
            "x-amz-object-ownership": "ObjectWriter",
        },
    ),
    "CreateBucketInRegion": Operation(
        "PUT /{new}", elements(CreateBucketConfiguration=elements(LocationConstraint="us-west-2"))
    ),
    "HeadBucket": Operation("HEAD /{bucket}", options=_OWNER),
    "DeleteBucket": Operation("DELETE /{new}", after="CreateBucket"),
    "ListObjects": Operation("GET /{bucket}", options={**_LISTING, "?marker": "a", "?max-keys": "1"}),
    "ListObjectsV2": Operation(
        "GET /{bucket}",
        parameters={"list-type": "2"},
        options={
            **_LISTING,
            "?start-after": "a",
            "?max-keys": "1",
            "?fetch-owner": "true",
            "?continuation-token": "YQ==",
            "x-amz-optional-object-attributes": "RestoreStatus",
        },
    ),
    "ListObjectVersions": Operation(
        "GET /{locked}?versions",
        parameters={"key-marker": "{key}"},
        options={**_LISTING, "?version-id-marker": "{version}", "?max-keys": "1"},
    ),
    "ListMultipartUploads": Operation(
        "GET /{bucket}?uploads", options={**_LISTING, "?key-marker": "a", "?max-uploads": "1"}
    ),
    **{f"GetBucket{name}": Operation(f"GET /{{bucket}}?{resource}") for name, resource in _ONLY_READ.items()},
    **{
        f"{verb}Bucket{name}": Operation(f"{verb.upper()} /{{bucket}}?{resource}", **more)
        for name, (resource, body) in _SETTINGS.items()
        for verb, more in [
            ("Put", {"body": body, "headers": _MD5}),
            ("Get", {"after": f"PutBucket{name}"}),
            ("Delete", {"after": f"PutBucket{name}"}),
        ]
    },
    "PutBucketAcl": Operation("PUT /{bucket}?acl", headers={"x-amz-acl": "private"}),
    "PutBucketLogging": Operation("PUT /{bucket}?logging", "<BucketLoggingStatus/>", headers=_MD5),
    "PutBucketNotification": Operation("PUT /{bucket}?notification", "<NotificationConfiguration/>"),
    "PutBucketReplication": Operation("PUT /{locked}?replication", "<ReplicationConfiguration/>", headers=_MD5),
    "DeleteBucketReplication": Operation("DELETE /{locked}?replication"),
    "PutBucketVersioning": Operation(
        "PUT /{locked}?versioning", elements(VersioningConfiguration=elements(Status="Enabled")), headers=_MD5
    ),
    "PutObjectLockConfiguration": Operation(
        "PUT /{locked}?object-lock",
        elements(ObjectLockConfiguration=elements(ObjectLockEnabled="Enabled")),
        headers=_MD5,
    ),
    "GetObjectLockConfiguration": Operation("GET /{locked}?object-lock"),
    "GetObject": Operation("GET /{bucket}/{key}", options={**_READ, **_OVERRIDES, **_OWNER, "if-range": "{etag}"}),
    "GetObjectVersion": Operation("GET /{locked}/{key}", parameters={"versionId": "{version}"}),
    "HeadObject": Operation("HEAD /{bucket}/{key}", options=_READ),
    "GetObjectAttributes": Operation(
        "GET /{bucket}/{key}?attributes",
        headers={"x-amz-object-attributes": "ETag,ObjectParts"},
        options={"x-amz-max-parts": "1", "x-amz-part-number-marker": "0", "if-match": "{etag}", "if-none-match": '"a"'},
    ),
    "PutObject": Operation(
        "PUT /{bucket}/{key}",
        CONTENT,
        options={**_NEW_OBJECT, **_MD5, "x-amz-checksum-crc32": _CRC32, "if-match": "{etag}", "if-none-match": "*"},
    ),
    "PutObjectWithChecksum": Operation(
        "PUT /{bucket}/new-{key}",
        CONTENT,
        headers={"x-amz-checksum-crc32": _CRC32, "x-amz-sdk-checksum-algorithm": "CRC32"},
    ),
    "PutLockedObject": Operation(
        "PUT /{locked}/new-{key}",
        CONTENT,
        headers={**_MD5, "x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": _UNTIL},
        options={"x-amz-object-lock-legal-hold": "ON"},
    ),
    "CopyObject": Operation(
        "PUT /{bucket}/copy-{key}",
        headers=_SOURCE,
        options={
            **_NEW_OBJECT,
            **_SOURCE_CONDITIONS,
            "x-amz-metadata-directive": "REPLACE",
            "x-amz-tagging-directive": "REPLACE",
        },
    ),
    "CopyObjectOntoItself": Operation(
        "PUT /{bucket}/{key}", headers={**_SOURCE, "x-amz-metadata-directive": "REPLACE"}
    ),
    "DeleteObject": Operation("DELETE /{bucket}/{key}", options={"if-match": "{etag}", "?versionId": "null"}),
    "DeleteObjectVersion": Operation(
        "DELETE /{locked}/{key}",
        parameters={"versionId": "{version}"},
        options={"x-amz-bypass-governance-retention": "true"},
    ),
    "DeleteObjects": Operation(
        "POST /{bucket}?delete", elements(Delete=elements(Object=elements(Key="{key}"))), headers=_MD5
    ),
    "DeleteObjectVersions": Operation(
        "POST /{locked}?delete",
        elements(Delete=elements(Object=elements(Key="{key}", VersionId="{version}"))),
        headers=_MD5,
    ),
    "GetObjectAcl": Operation("GET /{locked}/{key}?acl", options=_VERSION),
    "PutObjectAcl": Operation("PUT /{bucket}/{key}?acl", headers={"x-amz-acl": "private"}),
    "PutObjectTagging": Operation("PUT /{locked}/{key}?tagging", _TAGS, headers=_MD5, options=_VERSION),
    "GetObjectTagging": Operation("GET /{locked}/{key}?tagging", options=_VERSION),
    "DeleteObjectTagging": Operation("DELETE /{locked}/{key}?tagging", options=_VERSION),
    "PutObjectRetention": Operation(
        "PUT /{locked}/{key}?retention",
        elements(Retention=elements(Mode="GOVERNANCE", RetainUntilDate=_UNTIL)),
        headers=_MD5,
        options={**_VERSION, "x-amz-bypass-governance-retention": "true"},
    ),
    "GetObjectRetention": Operation("GET /{locked}/{key}?retention", options=_VERSION, after="PutObjectRetention"),
    "PutObjectLegalHold": Operation(
        "PUT /{locked}/{key}?legal-hold", elements(LegalHold=elements(Status="ON")), headers=_MD5, options=_VERSION
    ),
    "GetObjectLegalHold": Operation("GET /{locked}/{key}?legal-hold", options=_VERSION, after="PutObjectLegalHold"),
    "RestoreObject": Operation("POST /{bucket}/{key}?restore", elements(RestoreRequest=elements(Days=1))),
    "CreateMultipartUpload": Operation("POST /{bucket}/new-{key}?uploads", options=_NEW_OBJECT),
    "UploadPart": Operation(
        "PUT /{bucket}/{key}",
        CONTENT,
        parameters={**_UPLOAD, "partNumber": "2"},
        options={**_MD5, "x-amz-checksum-crc32": _CRC32, "content-type": "text/plain", "x-amz-acl": "private"},
    ),
    "UploadPartCopy": Operation(
        "PUT /{bucket}/{key}",
        parameters={**_UPLOAD, "partNumber": "2"},
        headers=_SOURCE,
        options={**_SOURCE_CONDITIONS, "x-amz-copy-source-range": "bytes=0-1"},
    ),
    "ListParts": Operation(
        "GET /{bucket}/{key}", parameters=_UPLOAD, options={"?max-parts": "1", "?part-number-marker": "0"}
    ),
    "CompleteMultipartUpload": Operation(
        "POST /{bucket}/{key}",
        elements(CompleteMultipartUpload=elements(Part=elements(PartNumber=1, ETag="{part}"))),
        parameters=_UPLOAD,
        options={"if-match": "{etag}", "if-none-match": "*", "x-amz-mp-object-size": str(len(CONTENT))},
    ),
    "AbortMultipartUpload": Operation("DELETE /{bucket}/{key}", parameters=_UPLOAD),
}
