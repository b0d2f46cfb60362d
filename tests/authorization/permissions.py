"""The permissions that AWS requires for each supported operation of S3, IAM and STS.

The sources are the documentation strings of botocore's models and, where those name no action, AWS's Service
Authorization Reference and S3's user guide. test_permissions.py compares the tables with the store and with the models.
"""

from typing import NamedTuple


class S3Row(NamedTuple):
    """request: The method and the target. Braces stand for values of the test's bucket.
    actions: All actions that the request needs, without `s3:`.
    """

    operation: str
    request: str
    actions: str
    headers: dict = {}
    body: str = ""


def _settings(title, subresource, get, put="", delete="", body=""):
    rows = [S3Row(f"Get{title}", f"GET /{{bucket}}?{subresource}", get)]
    rows += [S3Row(f"Put{title}", f"PUT /{{bucket}}?{subresource}", put, body=body)] * bool(put)
    return rows + [S3Row(f"Delete{title}", f"DELETE /{{bucket}}?{subresource}", delete)] * bool(delete)


KEY, VERSION, UPLOAD = "/{bucket}/k", "versionId={version}", "uploadId={upload}"
_TAGS = "<Tagging><TagSet/></Tagging>"
_SOURCE, _ACL, _MATCH = {"x_amz_copy_source": "{bucket}/plain"}, {"x_amz_acl": "public-read"}, {"if_match": '"other"'}
_RETAINED = {"x_amz_object_lock_mode": "GOVERNANCE", "x_amz_object_lock_retain_until_date": "2099-01-01T00:00:00Z"}
_ATTRIBUTES = {"x_amz_object_attributes": "ETag"}
_OWNERSHIP = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>"
_NEW_TAGS = "<CreateBucketConfiguration><Tags><Tag><Key>a</Key><Value/></Tag></Tags></CreateBucketConfiguration>"
_PARTS = "<CompleteMultipartUpload><Part><PartNumber>9</PartNumber><ETag>a</ETag></Part></CompleteMultipartUpload>"

S3_ROWS = [
    S3Row("ListBuckets", "GET /", "ListAllMyBuckets"),
    S3Row("CreateBucket", "PUT /{bucket}-1", "CreateBucket"),
    S3Row("CreateBucket", "PUT /{bucket}-2", "CreateBucket PutBucketAcl", _ACL),
    S3Row("CreateBucket", "PUT /{bucket}-3", "CreateBucket TagResource", body=_NEW_TAGS),
    S3Row("CreateBucket", "PUT /{bucket}-4", "CreateBucket PutBucketOwnershipControls",
          {"x_amz_object_ownership": "ObjectWriter"}),
    S3Row("CreateBucket", "PUT /{bucket}-5", "CreateBucket PutBucketObjectLockConfiguration PutBucketVersioning",
          {"x_amz_bucket_object_lock_enabled": "true"}),
    S3Row("DeleteBucket", "DELETE /{bucket}", "DeleteBucket"),
    S3Row("HeadBucket", "HEAD /{bucket}", "ListBucket"),
    S3Row("ListObjects", "GET /{bucket}", "ListBucket"),
    S3Row("ListObjectsV2", "GET /{bucket}?list-type=2", "ListBucket"),
    S3Row("ListObjectVersions", "GET /{bucket}?versions", "ListBucketVersions"),
    S3Row("ListMultipartUploads", "GET /{bucket}?uploads", "ListBucketMultipartUploads"),
    *_settings("BucketAbac", "abac", "GetBucketAbac"),
    *_settings("BucketAccelerateConfiguration", "accelerate", "GetAccelerateConfiguration"),
    *_settings("BucketAcl", "acl", "GetBucketAcl", "PutBucketAcl"),
    *_settings("BucketAnalyticsConfiguration", "analytics", "GetAnalyticsConfiguration"),
    *_settings("BucketCors", "cors", "GetBucketCORS", "PutBucketCORS", "PutBucketCORS"),
    *_settings("BucketEncryption", "encryption", "GetEncryptionConfiguration", *["PutEncryptionConfiguration"] * 2),
    *_settings("BucketIntelligentTieringConfiguration", "intelligent-tiering", "GetIntelligentTieringConfiguration"),
    *_settings("BucketInventoryConfiguration", "inventory", "GetInventoryConfiguration"),
    *_settings("BucketLifecycle", "lifecycle", "GetLifecycleConfiguration", *["PutLifecycleConfiguration"] * 2),
    *_settings("BucketLocation", "location", "GetBucketLocation"),
    *_settings("BucketLogging", "logging", "GetBucketLogging", "PutBucketLogging", body="<BucketLoggingStatus/>"),
    *_settings("BucketMetricsConfiguration", "metrics", "GetMetricsConfiguration"),
    *_settings("BucketNotificationConfiguration", "notification", "GetBucketNotification", "PutBucketNotification"),
    *_settings("BucketNotificationConfiguration", "notification-targets", "GetBucketNotification"),
    # The unknown event type is refused after authorization. A valid request would not end.
    S3Row("ListenBucketNotification", "GET /{bucket}?events=none", "ListenBucketNotification"),
    S3Row("ListenNotification", "GET /?events=none", "ListAllMyBuckets"),
    *_settings("BucketOwnershipControls", "ownershipControls", "GetBucketOwnershipControls",
               *["PutBucketOwnershipControls"] * 2, _OWNERSHIP),
    *_settings("BucketPolicy", "policy", "GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy"),
    *_settings("BucketPolicyStatus", "policyStatus", "GetBucketPolicyStatus"),
    *_settings("BucketReplication", "replication", "GetReplicationConfiguration", *["PutReplicationConfiguration"] * 2),
    *_settings("BucketReplication", "replication-metrics", "GetReplicationConfiguration"),
    *_settings("BucketReplication", "replication-reset-status", "GetReplicationConfiguration"),
    *_settings("BucketReplication", "replication-status", "GetReplicationConfiguration ListBucket"),
    *_settings("BucketReplication", "replication-targets", "GetReplicationConfiguration"),
    S3Row("PutBucketReplication", "PUT /{bucket}?replication-reset", "PutReplicationConfiguration"),
    S3Row("PutBucketReplication", "PUT /{bucket}?replication-verify", "PutReplicationConfiguration"),
    *_settings("BucketRequestPayment", "requestPayment", "GetBucketRequestPayment"),
    *_settings("BucketTagging", "tagging", "GetBucketTagging", "PutBucketTagging", "PutBucketTagging", _TAGS),
    *_settings("BucketVersioning", "versioning", "GetBucketVersioning", "PutBucketVersioning",
               body="<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"),
    *_settings("BucketWebsite", "website", "GetBucketWebsite", "PutBucketWebsite", "DeleteBucketWebsite"),
    *_settings("ObjectLockConfiguration", "object-lock", "GetBucketObjectLockConfiguration",
               "PutBucketObjectLockConfiguration"),
    *_settings("PublicAccessBlock", "publicAccessBlock", "GetBucketPublicAccessBlock",
               *["PutBucketPublicAccessBlock"] * 2),
    S3Row("GetObject", f"GET {KEY}", "GetObject"),
    S3Row("GetObject", f"GET {KEY}?{VERSION}", "GetObjectVersion"),
    S3Row("HeadObject", f"HEAD {KEY}", "GetObject"),
    S3Row("HeadObject", f"HEAD {KEY}?{VERSION}", "GetObjectVersion"),
    S3Row("GetObjectAttributes", f"GET {KEY}?attributes", "GetObjectAttributes GetObject", _ATTRIBUTES),
    S3Row("GetObjectAttributes", f"GET {KEY}?attributes&{VERSION}", "GetObjectVersionAttributes GetObjectVersion",
          _ATTRIBUTES),
    S3Row("GetObjectAcl", f"GET {KEY}?acl", "GetObjectAcl"),
    S3Row("GetObjectAcl", f"GET {KEY}?acl&{VERSION}", "GetObjectVersionAcl"),
    S3Row("PutObjectAcl", f"PUT {KEY}?acl", "PutObjectAcl", {"x_amz_acl": "private"}),
    S3Row("PutObjectAcl", f"PUT {KEY}?acl&{VERSION}", "PutObjectVersionAcl", {"x_amz_acl": "private"}),
    S3Row("GetObjectTagging", f"GET {KEY}?tagging", "GetObjectTagging"),
    S3Row("GetObjectTagging", f"GET {KEY}?tagging&{VERSION}", "GetObjectVersionTagging"),
    S3Row("PutObjectTagging", f"PUT {KEY}?tagging", "PutObjectTagging", body=_TAGS),
    S3Row("PutObjectTagging", f"PUT {KEY}?tagging&{VERSION}", "PutObjectVersionTagging", body=_TAGS),
    S3Row("DeleteObjectTagging", f"DELETE {KEY}?tagging", "DeleteObjectTagging"),
    S3Row("DeleteObjectTagging", f"DELETE {KEY}?tagging&{VERSION}", "DeleteObjectVersionTagging"),
    S3Row("GetObjectRetention", f"GET {KEY}?retention", "GetObjectRetention"),
    S3Row("PutObjectRetention", f"PUT {KEY}?retention", "PutObjectRetention", body="<Retention/>"),
    S3Row("GetObjectLegalHold", f"GET {KEY}?legal-hold", "GetObjectLegalHold"),
    S3Row("PutObjectLegalHold", f"PUT {KEY}?legal-hold", "PutObjectLegalHold",
          body="<LegalHold><Status>OFF</Status></LegalHold>"),
    S3Row("PutObjectRetention", "PUT /{bucket}/locked?retention", "PutObjectRetention BypassGovernanceRetention",
          {"x_amz_bypass_governance_retention": "true"}, "<Retention/>"),
    S3Row("PutObject", "PUT /{bucket}/new", "PutObject"),
    S3Row("PutObject", "PUT /{bucket}/new", "PutObject PutObjectAcl", _ACL),
    S3Row("PutObject", "PUT /{bucket}/new", "PutObject PutObjectTagging", {"x_amz_tagging": "a=b"}),
    S3Row("PutObject", "PUT /{bucket}/new", "PutObject PutObjectRetention", _RETAINED),
    S3Row("PutObject", "PUT /{bucket}/new", "PutObject PutObjectLegalHold", {"x_amz_object_lock_legal_hold": "ON"}),
    S3Row("PutObject", f"PUT {KEY}", "PutObject", {"if_none_match": "*"}),
    S3Row("PutObject", f"PUT {KEY}", "PutObject GetObject", _MATCH),
    S3Row("CopyObject", "PUT /{bucket}/new", "PutObject GetObject", _SOURCE),
    S3Row("CopyObject", "PUT /{bucket}/new", "PutObject PutObjectTagging GetObject GetObjectTagging",
          {"x_amz_copy_source": "{bucket}/locked"}),
    S3Row("DeleteObject", "DELETE /{bucket}/new", "DeleteObject"),
    S3Row("DeleteObject", f"DELETE {KEY}", "DeleteObject GetObject", _MATCH),
    # The model says both that s3:DeleteObject is always needed, and that a Deny must name both actions to protect
    # objects. The store follows the second statement: each kind of deletion has one action.
    S3Row("DeleteObject", f"DELETE {KEY}?versionId=1000000000.00000", "DeleteObjectVersion"),
    S3Row("DeleteObjects", "POST /{bucket}?delete", "DeleteObject",
          body="<Delete><Object><Key>new</Key></Object></Delete>"),
    S3Row("DeleteObjects", "POST /{bucket}?delete", "DeleteObjectVersion",
          body="<Delete><Object><Key>k</Key><VersionId>1000000000.00000</VersionId></Object></Delete>"),
    S3Row("CreateMultipartUpload", f"POST {KEY}?uploads", "PutObject"),
    S3Row("CreateMultipartUpload", f"POST {KEY}?uploads", "PutObject PutObjectAcl PutObjectTagging",
          _ACL | {"x_amz_tagging": "a=b"}),
    S3Row("UploadPart", f"PUT {KEY}?partNumber=1&{UPLOAD}", "PutObject"),
    S3Row("UploadPartCopy", f"PUT {KEY}?partNumber=1&{UPLOAD}", "PutObject GetObject", _SOURCE),
    S3Row("CompleteMultipartUpload", f"POST {KEY}?{UPLOAD}", "PutObject", body=_PARTS),
    S3Row("ListParts", f"GET {KEY}?{UPLOAD}", "ListMultipartUploadParts"),
    S3Row("AbortMultipartUpload", f"DELETE {KEY}?{UPLOAD}", "AbortMultipartUpload"),
]  # fmt: skip

READ_HEADERS = {
    "x-amz-tagging-count": "GetObjectTagging",
    "x-amz-object-lock-mode": "GetObjectRetention",
    "x-amz-object-lock-retain-until-date": "GetObjectRetention",
    "x-amz-object-lock-legal-hold": "GetObjectLegalHold",
}
"""The headers of GetObject and HeadObject that need a further permission."""

MENTIONED = {
    "CopyObject": "GetObjectAnnotation PutObjectAnnotation",  # Objects have no annotations here.
    "CreateBucket": "PutBucketPublicAccessBlock BucketTag",  # These are a later request and a condition key.
    "DeleteObject": "BypassGovernanceRetention PutLifeCycleConfiguration",  # tests/integration/iam/test_policies.py
    "DeleteObjects": "BypassGovernanceRetention",
    "GetObject": "ListBucket GetObjectRetention",  # The first chooses 404 over 403. See READ_HEADERS for the others.
    "GetObjectAttributes": "ListBucket",
    "HeadObject": "ListBucket GetObjectRetention GetObjectLegalHold",
    "PutBucketLifecycle": "DeleteObject DeleteObjectVersion",  # This is advice on how to protect objects.
    "PutBucketNotificationConfiguration": "ReducedRedundancyLostObject",  # This is an event.
}
"""The further actions in an operation's documentation, which the operation does not need to succeed."""

IAM_RESOURCES = {
    "user": """
        CreateUser GetUser UpdateUser DeleteUser TagUser UntagUser ListUserTags ListGroupsForUser PutUserPolicy
        GetUserPolicy DeleteUserPolicy ListUserPolicies AttachUserPolicy DetachUserPolicy ListAttachedUserPolicies
        PutUserPermissionsBoundary DeleteUserPermissionsBoundary CreateAccessKey ListAccessKeys UpdateAccessKey
        DeleteAccessKey GetLoginProfile DeleteLoginProfile ListMFADevices ListServiceSpecificCredentials
        ListSigningCertificates ListSSHPublicKeys
    """,
    "group": """
        CreateGroup GetGroup UpdateGroup DeleteGroup AddUserToGroup RemoveUserFromGroup PutGroupPolicy GetGroupPolicy
        DeleteGroupPolicy ListGroupPolicies AttachGroupPolicy DetachGroupPolicy ListAttachedGroupPolicies
    """,
    "role": """
        CreateRole GetRole UpdateRole UpdateRoleDescription UpdateAssumeRolePolicy DeleteRole TagRole UntagRole
        ListRoleTags PutRolePolicy GetRolePolicy DeleteRolePolicy ListRolePolicies AttachRolePolicy DetachRolePolicy
        ListAttachedRolePolicies PutRolePermissionsBoundary DeleteRolePermissionsBoundary ListInstanceProfilesForRole
    """,
    "policy": """
        CreatePolicy GetPolicy DeletePolicy CreatePolicyVersion GetPolicyVersion ListPolicyVersions DeletePolicyVersion
        SetDefaultPolicyVersion ListEntitiesForPolicy TagPolicy UntagPolicy ListPolicyTags
    """,
    "oidc-provider": """
        CreateOpenIDConnectProvider GetOpenIDConnectProvider DeleteOpenIDConnectProvider
        AddClientIDToOpenIDConnectProvider RemoveClientIDFromOpenIDConnectProvider
        UpdateOpenIDConnectProviderThumbprint TagOpenIDConnectProvider UntagOpenIDConnectProvider
        ListOpenIDConnectProviderTags
    """,
    "": """
        ListUsers ListGroups ListRoles ListPolicies ListOpenIDConnectProviders ListAccountAliases ListVirtualMFADevices
    """,
}
"""Each IAM operation needs the action of its own name, on this kind of resource."""

STS_WITHOUT_PERMISSION = ("GetCallerIdentity", "GetSessionToken")
"""tests/integration/iam/test_roles.py has the table for the two operations that assume a role."""
