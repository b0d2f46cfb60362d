"""The actions that policies can name, and the ACL permissions that grant them. The module is pure.

Sources: docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html, and for ACLs
docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html#permissions
"""

from collections.abc import Mapping

READ, WRITE, READ_ACP, WRITE_ACP, FULL_CONTROL = "READ", "WRITE", "READ_ACP", "WRITE_ACP", "FULL_CONTROL"

OBJECT_ACTIONS = frozenset(
    "s3:" + name
    for name in (
        "AbortMultipartUpload", "BypassGovernanceRetention", "DeleteObject", "DeleteObjectTagging",
        "DeleteObjectVersion", "DeleteObjectVersionTagging", "GetObject", "GetObjectAcl", "GetObjectAttributes",
        "GetObjectLegalHold", "GetObjectRetention", "GetObjectTagging", "GetObjectTorrent", "GetObjectVersion",
        "GetObjectVersionAcl", "GetObjectVersionAttributes", "GetObjectVersionForReplication",
        "GetObjectVersionTagging", "GetObjectVersionTorrent", "InitiateReplication", "ListMultipartUploadParts",
        "ObjectOwnerOverrideToBucketOwner", "PutObject", "PutObjectAcl", "PutObjectLegalHold", "PutObjectRetention",
        "PutObjectTagging", "PutObjectVersionAcl", "PutObjectVersionTagging", "ReplicateDelete", "ReplicateObject",
        "ReplicateTags", "RestoreObject", "UpdateObjectEncryption",
    )
)  # fmt: skip
BUCKET_ACTIONS = frozenset(
    "s3:" + name
    for name in (
        "CreateBucket", "CreateBucketMetadataTableConfiguration", "DeleteBucket",
        "DeleteBucketMetadataTableConfiguration", "DeleteBucketPolicy", "DeleteBucketWebsite",
        "GetAccelerateConfiguration", "GetAnalyticsConfiguration", "GetBucketAbac", "GetBucketAcl", "GetBucketCORS",
        "GetBucketLocation", "GetBucketLogging", "GetBucketMetadataTableConfiguration", "GetBucketNotification",
        "GetBucketObjectLockConfiguration", "GetBucketOwnershipControls", "GetBucketPolicy", "GetBucketPolicyStatus",
        "GetBucketPublicAccessBlock", "GetBucketRequestPayment", "GetBucketTagging", "GetBucketVersioning",
        "GetBucketWebsite", "GetEncryptionConfiguration", "GetIntelligentTieringConfiguration",
        "GetInventoryConfiguration", "GetLifecycleConfiguration", "GetMetricsConfiguration",
        "GetReplicationConfiguration", "ListBucket", "ListBucketMultipartUploads", "ListBucketVersions",
        "ListTagsForResource", "PutAccelerateConfiguration", "PutAnalyticsConfiguration", "PutBucketAbac",
        "PutBucketAcl", "PutBucketCORS", "PutBucketLogging", "PutBucketNotification",
        "PutBucketObjectLockConfiguration", "PutBucketOwnershipControls", "PutBucketPolicy",
        "PutBucketPublicAccessBlock", "PutBucketRequestPayment", "PutBucketTagging", "PutBucketVersioning",
        "PutBucketWebsite", "PutEncryptionConfiguration", "PutIntelligentTieringConfiguration",
        "PutInventoryConfiguration", "PutLifecycleConfiguration", "PutMetricsConfiguration",
        "PutReplicationConfiguration", "TagResource", "UntagResource",
        "ListenBucketNotification",  # An action of MinIO's.
        "CreateBucketSnapshot", "ListBucketSnapshots",  # AWS has no snapshots.
    )
)  # fmt: skip
ACCOUNT_ACTIONS = frozenset({"s3:ListAllMyBuckets"})
"""Actions on an account, which a bucket policy cannot name."""
CHANGES_ACCOUNT = "s3:PutAccountMetadata"
"""The action of a write to an account through the Swift API. AWS has no such action."""
DELETE_SNAPSHOT = "admin:DeleteSnapshot"
"""It is not an action of S3, because writers often have `s3:*`. That lets them change the bucket's policy too, so only
an identity policy can grant it."""

BY_BUCKET_ACL: Mapping[str, str] = {
    "s3:GetBucketLocation": READ,  # Many clients request this before anything else.
    "s3:ListBucket": READ,
    "s3:ListBucketVersions": READ,
    "s3:ListBucketMultipartUploads": READ,
    "s3:PutObject": WRITE,
    "s3:DeleteObject": WRITE,
    "s3:AbortMultipartUpload": WRITE,
    "s3:ListMultipartUploadParts": WRITE,
    "s3:GetBucketAcl": READ_ACP,
    "s3:PutBucketAcl": WRITE_ACP,
}
"""The permission in the bucket's ACL that grants each action."""
BY_OBJECT_ACL: Mapping[str, str] = {
    "s3:GetObject": READ,
    "s3:GetObjectVersion": READ,
    "s3:GetObjectAttributes": READ,
    "s3:GetObjectVersionAttributes": READ,
    "s3:GetObjectAcl": READ_ACP,
    "s3:GetObjectVersionAcl": READ_ACP,
    "s3:PutObjectAcl": WRITE_ACP,
    "s3:PutObjectVersionAcl": WRITE_ACP,
}
"""The permission in the object's own ACL that grants each action."""
SWIFT_ACL_ACTIONS = frozenset(
    {
        "s3:AbortMultipartUpload", "s3:DeleteObject", "s3:DeleteObjectVersion", "s3:GetBucketLocation", "s3:GetObject",
        "s3:GetObjectAttributes", "s3:GetObjectVersion", "s3:GetObjectVersionAttributes", "s3:ListBucket",
        "s3:ListBucketMultipartUploads", "s3:ListBucketVersions", "s3:ListMultipartUploadParts", "s3:PutObject",
    }
)  # fmt: skip
"""The actions that X-Container-Read and X-Container-Write can grant."""
POLICY_ACTIONS = frozenset({"s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"})
"""Actions that a policy cannot deny to the account's administrators, so that they cannot lock themselves out."""
LOCK_ACTIONS = frozenset({"s3:BypassGovernanceRetention", "s3:PutObjectLegalHold", "s3:PutObjectRetention"})
REPLICA_ACTIONS = frozenset({"s3:ReplicateDelete", "s3:ReplicateObject", "s3:ReplicateTags"})
OWNER_ONLY_ACTIONS = BUCKET_ACTIONS - SWIFT_ACL_ACTIONS - {
    "s3:CreateBucket",
    "s3:DeleteBucket",
    "s3:GetBucketVersioning",
    "s3:PutBucketVersioning",
} | {"s3:PutObjectAcl", "s3:PutObjectVersionAcl", DELETE_SNAPSHOT, *LOCK_ACTIONS, *REPLICA_ACTIONS}
"""Actions on bucket settings, on other users' access, on locks and on replicas. Read or write access by an account ACL
does not grant them."""
