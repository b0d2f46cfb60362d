"""The names of the operations of the S3 and Swift APIs, from a request's method, target and parameters."""

from collections.abc import Collection, Mapping

SERVICE, BUCKET, OBJECT = "Service", "Bucket", "Object"
"""The levels of an S3 target."""
_S3_NAMES: Mapping[tuple[str, str, str], str] = {
    ("GET", SERVICE, ""): "ListBuckets",
    ("GET", BUCKET, ""): "ListObjects",
    ("GET", BUCKET, "list-type"): "ListObjectsV2",
    ("GET", BUCKET, "versions"): "ListObjectVersions",
    ("GET", BUCKET, "uploads"): "ListMultipartUploads",
    ("GET", BUCKET, "events"): "ListenBucketNotification",
    ("PUT", BUCKET, ""): "CreateBucket",
    ("POST", BUCKET, ""): "PostObject",
    ("POST", BUCKET, "delete"): "DeleteObjects",
    ("DELETE", BUCKET, "lifecycle"): "DeleteBucketLifecycle",
    ("POST", OBJECT, "uploads"): "CreateMultipartUpload",
    ("PUT", OBJECT, "uploadId"): "UploadPart",
    ("GET", OBJECT, "uploadId"): "ListParts",
    ("POST", OBJECT, "uploadId"): "CompleteMultipartUpload",
    ("DELETE", OBJECT, "uploadId"): "AbortMultipartUpload",
    ("POST", OBJECT, "restore"): "RestoreObject",
    ("POST", OBJECT, "select"): "SelectObjectContent",
    ("GET", BUCKET, "snapshots"): "ListBucketSnapshots",
    ("PUT", BUCKET, "snapshots"): "CreateBucketSnapshot",
    ("DELETE", BUCKET, "snapshots"): "DeleteBucketSnapshot",
    ("POST", BUCKET, "objstore-replicas"): "MergeReplicas",
}
"""The operations whose names do not consist of the method and a noun."""
_S3_NOUNS = {
    "lifecycle": "BucketLifecycleConfiguration",
    "notification": "BucketNotificationConfiguration",
    "accelerate": "BucketAccelerateConfiguration",
    "object-lock": "ObjectLockConfiguration",
    "publicAccessBlock": "PublicAccessBlock",
    "legal-hold": "ObjectLegalHold",
}
_REGULAR = """
    abac acl analytics annotation annotations append attributes cors default-storage-class encryption
    intelligent-tiering inventory location logging metadataAnnotationTable metadataConfiguration
    metadataInventoryTable metadataJournalTable metadataTable metrics notification-targets ownershipControls part
    policy policyStatus renameObject replication replication-metrics replication-reset replication-reset-status
    replication-status replication-targets replication-verify requestPayment retention session snapshot-schedule
    tagging torrent versioning website
    """.split()
"""The subresources whose noun is the level and their own name."""
_S3_SELECTORS = frozenset({*_S3_NOUNS, *_REGULAR, *(name for _, _, name in _S3_NAMES if name)})
_S3_COPIES = {"PutObject": "CopyObject", "UploadPart": "UploadPartCopy"}
_SWIFT_NAMES = {"bulk-delete": "BulkDelete", "extract-archive": "ExtractArchive"}
_VERBS = {method: method.title() for method in ("GET", "HEAD", "PUT", "POST", "DELETE", "COPY", "OPTIONS")}


def s3_selector(parameters: Collection[str]) -> str:
    """Returns the parameter that selects an S3 operation, or ""."""
    return next((name for name in parameters if name in _S3_SELECTORS), "")


def s3_action(method: str, level: str, selector: str = "", *, is_copy: bool = False) -> str:
    """Returns the name of an operation in AWS's API reference, such as PutBucketTagging."""
    name = _S3_NAMES.get((method, level, selector))
    if name is None:
        noun = _S3_NOUNS.get(selector) or level + "".join(word[:1].upper() + word[1:] for word in selector.split("-"))
        name = _VERBS.get(method, "Other") + noun
    return _S3_COPIES.get(name, name) if is_copy else name


def swift_action(method: str, level: str, parameters: Collection[str], *, is_copy: bool) -> str:
    """Returns a name such as PutContainer. `level` is Account, Container or Object."""
    for name in parameters:
        if name in _SWIFT_NAMES and method in ("PUT", "POST", "DELETE"):
            return _SWIFT_NAMES[name]
    return "CopyObject" if is_copy and method == "PUT" else _VERBS.get(method, "Other") + level
