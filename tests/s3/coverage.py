"""Probes an endpoint's S3 support with every operation of AWS's API and with some significant headers.

test_coverage.py generates doc/s3-coverage.md from the results.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from textwrap import fill

from tests.s3.client import Answer, Client

_OPERATIONS = """
    AbortMultipartUpload DELETE {bucket}/{key}?uploadId=none
    CompleteMultipartUpload POST {bucket}/{key}?uploadId=none
    CopyObject PUT {bucket}/{key}
    CreateBucket PUT {bucket}
    CreateBucketMetadataConfiguration POST {bucket}?metadataConfiguration
    CreateBucketMetadataTableConfiguration POST {bucket}?metadataTable
    CreateMultipartUpload POST {bucket}/{key}?uploads
    CreateSession GET {bucket}?session
    DeleteBucket DELETE {bucket}
    DeleteBucketAnalyticsConfiguration DELETE {bucket}?analytics&id=1
    DeleteBucketCors DELETE {bucket}?cors
    DeleteBucketEncryption DELETE {bucket}?encryption
    DeleteBucketIntelligentTieringConfiguration DELETE {bucket}?intelligent-tiering&id=1
    DeleteBucketInventoryConfiguration DELETE {bucket}?inventory&id=1
    DeleteBucketLifecycle DELETE {bucket}?lifecycle
    DeleteBucketMetadataConfiguration DELETE {bucket}?metadataConfiguration
    DeleteBucketMetadataTableConfiguration DELETE {bucket}?metadataTable
    DeleteBucketMetricsConfiguration DELETE {bucket}?metrics&id=1
    DeleteBucketOwnershipControls DELETE {bucket}?ownershipControls
    DeleteBucketPolicy DELETE {bucket}?policy
    DeleteBucketReplication DELETE {bucket}?replication
    DeleteBucketTagging DELETE {bucket}?tagging
    DeleteBucketWebsite DELETE {bucket}?website
    DeleteObject DELETE {bucket}/{key}
    DeleteObjectAnnotation DELETE {bucket}/{key}?annotation&annotationName=a
    DeleteObjectTagging DELETE {bucket}/{key}?tagging
    DeleteObjects POST {bucket}?delete
    DeletePublicAccessBlock DELETE {bucket}?publicAccessBlock
    GetBucketAbac GET {bucket}?abac
    GetBucketAccelerateConfiguration GET {bucket}?accelerate
    GetBucketAcl GET {bucket}?acl
    GetBucketAnalyticsConfiguration GET {bucket}?analytics&id=1
    GetBucketCors GET {bucket}?cors
    GetBucketDefaultStorageClass GET {bucket}?default-storage-class
    GetBucketEncryption GET {bucket}?encryption
    GetBucketIntelligentTieringConfiguration GET {bucket}?intelligent-tiering&id=1
    GetBucketInventoryConfiguration GET {bucket}?inventory&id=1
    GetBucketLifecycleConfiguration GET {bucket}?lifecycle
    GetBucketLocation GET {bucket}?location
    GetBucketLogging GET {bucket}?logging
    GetBucketMetadataConfiguration GET {bucket}?metadataConfiguration
    GetBucketMetadataTableConfiguration GET {bucket}?metadataTable
    GetBucketMetricsConfiguration GET {bucket}?metrics&id=1
    GetBucketNotificationConfiguration GET {bucket}?notification
    GetBucketOwnershipControls GET {bucket}?ownershipControls
    GetBucketPolicy GET {bucket}?policy
    GetBucketPolicyStatus GET {bucket}?policyStatus
    GetBucketReplication GET {bucket}?replication
    GetBucketRequestPayment GET {bucket}?requestPayment
    GetBucketTagging GET {bucket}?tagging
    GetBucketVersioning GET {bucket}?versioning
    GetBucketWebsite GET {bucket}?website
    GetObject GET {bucket}/{key}
    GetObjectAcl GET {bucket}/{key}?acl
    GetObjectAnnotation GET {bucket}/{key}?annotation&annotationName=a
    GetObjectAttributes GET {bucket}/{key}?attributes
    GetObjectLegalHold GET {bucket}/{key}?legal-hold
    GetObjectLockConfiguration GET {bucket}?object-lock
    GetObjectRetention GET {bucket}/{key}?retention
    GetObjectTagging GET {bucket}/{key}?tagging
    GetObjectTorrent GET {bucket}/{key}?torrent
    GetPart GET {bucket}/{key}?part&uploadId=none&partNumber=1
    GetPublicAccessBlock GET {bucket}?publicAccessBlock
    HeadBucket HEAD {bucket}
    HeadObject HEAD {bucket}/{key}
    ListBucketAnalyticsConfigurations GET {bucket}?analytics
    ListBucketIntelligentTieringConfigurations GET {bucket}?intelligent-tiering
    ListBucketInventoryConfigurations GET {bucket}?inventory
    ListBucketMetricsConfigurations GET {bucket}?metrics
    ListBuckets GET /
    ListMultipartUploads GET {bucket}?uploads
    ListObjectAnnotations GET {bucket}/{key}?annotation
    ListObjectVersions GET {bucket}?versions
    ListObjects GET {bucket}
    ListObjectsV2 GET {bucket}?list-type=2
    ListParts GET {bucket}/{key}?uploadId=none
    PutBucketAbac PUT {bucket}?abac
    PutBucketAccelerateConfiguration PUT {bucket}?accelerate
    PutBucketAcl PUT {bucket}?acl
    PutBucketAnalyticsConfiguration PUT {bucket}?analytics&id=1
    PutBucketCors PUT {bucket}?cors
    PutBucketDefaultStorageClass PUT {bucket}?default-storage-class
    PutBucketEncryption PUT {bucket}?encryption
    PutBucketIntelligentTieringConfiguration PUT {bucket}?intelligent-tiering&id=1
    PutBucketInventoryConfiguration PUT {bucket}?inventory&id=1
    PutBucketLifecycleConfiguration PUT {bucket}?lifecycle
    PutBucketLogging PUT {bucket}?logging
    PutBucketMetricsConfiguration PUT {bucket}?metrics&id=1
    PutBucketNotificationConfiguration PUT {bucket}?notification
    PutBucketOwnershipControls PUT {bucket}?ownershipControls
    PutBucketPolicy PUT {bucket}?policy
    PutBucketReplication PUT {bucket}?replication
    PutBucketRequestPayment PUT {bucket}?requestPayment
    PutBucketTagging PUT {bucket}?tagging
    PutBucketVersioning PUT {bucket}?versioning
    PutBucketWebsite PUT {bucket}?website
    PutObject PUT {bucket}/{key}
    PutObjectAcl PUT {bucket}/{key}?acl
    PutObjectAnnotation PUT {bucket}/{key}?annotation&annotationName=a
    PutObjectLegalHold PUT {bucket}/{key}?legal-hold
    PutObjectLockConfiguration PUT {bucket}?object-lock
    PutObjectRetention PUT {bucket}/{key}?retention
    PutObjectTagging PUT {bucket}/{key}?tagging
    PutPublicAccessBlock PUT {bucket}?publicAccessBlock
    RenameObject PUT {bucket}/{key}?renameObject
    RestoreObject POST {bucket}/{key}?restore
    SelectObjectContent POST {bucket}/{key}?select&select-type=2
    UpdateBucketMetadataAnnotationTableConfiguration PUT {bucket}?metadataAnnotationTable
    UpdateBucketMetadataInventoryTableConfiguration PUT {bucket}?metadataInventoryTable
    UpdateBucketMetadataJournalTableConfiguration PUT {bucket}?metadataJournalTable
    UpdateObjectEncryption PUT {bucket}/{key}?encryption
    UploadPart PUT {bucket}/{key}?partNumber=1&uploadId=none
    UploadPartCopy PUT {bucket}/{key}?partNumber=1&uploadId=none
"""
"""Name, method and target, as AWS publishes them for SDKs; without those of directory buckets and Object Lambda."""

_HEADERS: Mapping[str, Mapping[str, str]] = {
    "conditional writes (`If-Match`, `If-None-Match`)": {"if-none-match": '"x"'},
    "checksums CRC32, CRC32C, CRC64NVME, SHA-1, SHA-256": {"x-amz-checksum-crc32": "y/Q5Jg=="},
    "checksums MD5, SHA-512, XXHash": {"x-amz-checksum-md5": "JfnnlDI7RTiF9RgfG2JNCw=="},
    "storage classes": {"x-amz-storage-class": "GLACIER"},
    "encryption with the root key (SSE-S3)": {"x-amz-server-side-encryption": "AES256"},
    "encryption with a named key (SSE-KMS)": {"x-amz-server-side-encryption": "aws:kms"},
    "encryption with the client's key (SSE-C)": {
        "x-amz-server-side-encryption-customer-algorithm": "AES256",
        "x-amz-server-side-encryption-customer-key": "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=",
        "x-amz-server-side-encryption-customer-key-md5": "UhbdzFjo2t5SVgded/ZC2g==",
    },
    "encryption contexts": {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-context": "e30="},
    "dual-layer encryption (DSSE-KMS)": {"x-amz-server-side-encryption": "aws:kms:dsse"},
    "appending to an object": {"x-amz-write-offset-bytes": "9"},
    "website redirection of an object": {"x-amz-website-redirect-location": "/elsewhere"},
}
"""Of a PutObject whose body is BODY."""
BODY = b"123456789"
_REFUSALS = (405, 501)


@dataclass(frozen=True, slots=True)
class Operation:
    name: str
    method: str
    target: str

    @property
    def subresource(self) -> str:
        """The target up to the name of its first parameter. A bucket and an object can have one of the same name."""
        return self.target.partition("&")[0].partition("=")[0]


OPERATIONS = tuple(Operation(*line.split()) for line in _OPERATIONS.strip().splitlines())


@dataclass(frozen=True, slots=True)
class Asked:
    """is_kept: whether the object that was there is there as before."""

    operation: Operation
    answer: Answer
    is_kept: bool

    @property
    def is_refused(self) -> bool:
        return self.answer.status in _REFUSALS


def ask_for_everything(client: Client, bucket: str) -> Iterator[Asked]:
    """Each operation, of a bucket (/name) with an object in it."""
    for operation in OPERATIONS:
        assert client.put(f"{bucket}/key", BODY).status == 200
        headers = {"x-amz-copy-source": f"{bucket}/key"} if "Copy" in operation.name else {}
        target = operation.target.format(bucket=bucket, key="key") if operation.target != "/" else "/"
        answer = client.ask(operation.method, target, headers=headers)
        yield Asked(operation, answer, client.get(f"{bucket}/key").body == BODY)


def page(asked: list[Asked], client: Client, bucket: str) -> str:
    """The page, in Markdown."""
    refused = {each.operation.name for each in asked if each.is_refused}
    fixed = {each.operation.subresource for each in asked if each.is_refused and each.operation.method == "PUT"}
    unset = {
        each.operation.name
        for each in asked
        if not each.is_refused and each.operation.method == "GET" and each.operation.subresource in fixed
    }
    served = {each.operation.name for each in asked} - refused - unset
    said = {name: client.put(f"{bucket}/header", BODY, headers).status < 300 for name, headers in _HEADERS.items()}
    return _PAGE.format(
        served=_listed(served),
        unset=_listed(unset),
        refused=_listed(refused),
        headers="\n".join(f"| {name} | {'yes' if is_served else 'refused'} |" for name, is_served in said.items()),
    )


def _listed(names: set[str]) -> str:
    return fill(", ".join(sorted(names)) or "None.", 120)


_PAGE = """\
# S3 operations

This page is generated by sending a cluster each operation that AWS publishes. `pytest tests/s3/test_coverage.py`
checks it against a cluster, and the option `--s3-page doc/s3-coverage.md` regenerates it.

## Supported

{served}

## Always reported as not configured

These settings can be read, but not changed.

{unset}

## Refused

These operations get 501 or 405 and change nothing.

{refused}

## Options of PutObject

| option | supported |
|---|---|
{headers}
"""
