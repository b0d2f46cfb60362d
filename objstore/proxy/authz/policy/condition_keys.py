"""The condition keys that policies may use, and the actions for which a request has each of them. Pure.

Keys are in lower case. A key belongs to an action only if the operation acts on its value: a `prefix` parameter on a
GetObject request has no effect, so it must not satisfy a condition on s3:prefix either.

Sources: docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html and
docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html
"""

import re
from collections.abc import Mapping

from objstore.proxy.authz.policy.actions import OBJECT_ACTIONS
from objstore.proxy.authz.policy.aws_actions import (
    ASSUME_ROLE,
    ASSUME_ROLE_WITH_WEB_IDENTITY,
    IAM_ACTIONS,
    OWN_SERVICES,
)

REQUEST_TAG, EXISTING_TAG = "s3:requestobjecttag/", "s3:existingobjecttag/"
"""Prefixes that are followed by the key of a tag."""
PRINCIPAL_TAG = "aws:principaltag/"
REQUEST_TAG_KEYS = "s3:requestobjecttagkeys"
COPY_SOURCE = "s3:x-amz-copy-source"
KMS_KEY = "s3:x-amz-server-side-encryption-aws-kms-key-id"
IF_MATCH, IF_NONE_MATCH = "s3:if-match", "s3:if-none-match"
CREATES_OBJECT = "s3:objectcreationoperation"
"""`false` for the requests of a multipart upload before its completion, which can have no precondition."""

OF_EVERY_ACTION = frozenset(
    {
        "aws:currenttime", "aws:epochtime", "aws:multifactorauthpresent", "aws:principalaccount", "aws:principalarn",
        "aws:principalisawsservice", "aws:principaltype", "aws:referer", "aws:requestedregion", "aws:resourceaccount",
        "aws:securetransport", "aws:sourceip", "aws:tokenissuetime", "aws:useragent", "aws:userid", "aws:username",
        "aws:viaawsservice", "s3:authtype", "s3:resourceaccount", "s3:signatureversion", "s3:tlsversion",
        "s3:x-amz-content-sha256",
    }
)  # fmt: skip
"""Keys that describe the caller and the connection."""

_LISTINGS = frozenset({"s3:ListBucket", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads"})
_UPLOADS = frozenset({"s3:PutObject"})
_ACL_WRITES = _UPLOADS | {"s3:PutObjectAcl", "s3:PutObjectVersionAcl", "s3:CreateBucket", "s3:PutBucketAcl"}
_LOCK_WRITES = _UPLOADS | {"s3:PutObjectRetention", "s3:PutObjectLegalHold", "s3:BypassGovernanceRetention"}
_TAG_WRITES = _UPLOADS | {"s3:PutObjectTagging", "s3:PutObjectVersionTagging"}
OF_SOME_ACTIONS: Mapping[str, frozenset[str]] = {
    "s3:delimiter": _LISTINGS,
    "s3:max-keys": _LISTINGS,
    "s3:prefix": _LISTINGS,
    IF_MATCH: _UPLOADS | {"s3:DeleteObject", "s3:DeleteObjectVersion"},
    IF_NONE_MATCH: _UPLOADS,
    CREATES_OBJECT: _UPLOADS,
    "s3:locationconstraint": frozenset({"s3:CreateBucket"}),
    "s3:object-lock-legal-hold": _LOCK_WRITES,
    "s3:object-lock-mode": _LOCK_WRITES,
    "s3:object-lock-remaining-retention-days": _LOCK_WRITES,
    "s3:object-lock-retain-until-date": _LOCK_WRITES,
    "s3:versionid": frozenset(action for action in OBJECT_ACTIONS if "ObjectVersion" in action),
    EXISTING_TAG: OBJECT_ACTIONS,
    REQUEST_TAG: _TAG_WRITES,
    REQUEST_TAG_KEYS: _TAG_WRITES,
    "s3:x-amz-acl": _ACL_WRITES,
    "s3:x-amz-grant-full-control": _ACL_WRITES,
    "s3:x-amz-grant-read": _ACL_WRITES,
    "s3:x-amz-grant-read-acp": _ACL_WRITES,
    "s3:x-amz-grant-write": _ACL_WRITES,
    "s3:x-amz-grant-write-acp": _ACL_WRITES,
    "s3:x-amz-object-ownership": frozenset({"s3:CreateBucket", "s3:PutBucketOwnershipControls"}),
    COPY_SOURCE: _UPLOADS,
    "s3:x-amz-metadata-directive": _UPLOADS,
    "s3:x-amz-server-side-encryption": _UPLOADS,
    KMS_KEY: _UPLOADS,
    "s3:x-amz-server-side-encryption-customer-algorithm": _UPLOADS,
    "s3:x-amz-storage-class": _UPLOADS,
    "s3:x-amz-website-redirect-location": _UPLOADS,
}
"""Keys that describe an operation, with the actions that have them."""

_TAGS_IDENTITY = frozenset(action for action in IAM_ACTIONS if action.startswith(("iam:Create", "iam:Tag")))
_OF_IAM_AND_STS: Mapping[str, frozenset[str]] = {
    "aws:requesttag/": _TAGS_IDENTITY,
    "aws:resourcetag/": frozenset({*IAM_ACTIONS, ASSUME_ROLE}),
    "aws:tagkeys": _TAGS_IDENTITY | {action for action in IAM_ACTIONS if action.startswith("iam:Untag")},
    "iam:permissionsboundary": frozenset(action for action, kind in IAM_ACTIONS.items() if kind in ("user", "role")),
    "iam:policyarn": frozenset(action for action in IAM_ACTIONS if action.startswith(("iam:Attach", "iam:Detach"))),
    "iam:resourcetag/": frozenset(IAM_ACTIONS),
    "sts:externalid": frozenset({ASSUME_ROLE}),
    "sts:rolesessionname": frozenset({ASSUME_ROLE, ASSUME_ROLE_WITH_WEB_IDENTITY}),
}
SESSION_CLAIMS = ("aud", "email", "preferred_username", "sub")
"""The claims of a web identity that its session keeps. A trust policy sees all claims."""
_OTHER_KEY = re.compile(r"[^\s,:]+:[^\s,]+")
_OWN_PREFIXES = tuple(f"{service}:" for service in ("aws", *OWN_SERVICES))

POSSIBLE_VALUES: Mapping[str, tuple[str, ...]] = {
    "aws:multifactorauthpresent": ("false", "true"),
    "aws:principalisawsservice": ("false", "true"),
    "aws:principaltype": ("Account", "Anonymous", "AssumedRole", "FederatedUser", "User"),
    "aws:securetransport": ("false", "true"),
    "aws:viaawsservice": ("false", "true"),
    IF_NONE_MATCH: ("*",),
    CREATES_OBJECT: ("false", "true"),
    "s3:authtype": ("POST", "REST-HEADER", "REST-QUERY-STRING"),
    "s3:object-lock-legal-hold": ("OFF", "ON"),
    "s3:object-lock-mode": ("COMPLIANCE", "GOVERNANCE"),
    "s3:signatureversion": ("AWS", "AWS4-ECDSA-P256-SHA256", "AWS4-HMAC-SHA256"),
    "s3:tlsversion": ("1.0", "1.1", "1.2", "1.3"),
    "s3:x-amz-acl": (
        "authenticated-read", "aws-exec-read", "bucket-owner-full-control", "bucket-owner-read", "log-delivery-write",
        "private", "public-read", "public-read-write",
    ),
    "s3:x-amz-metadata-directive": ("COPY", "REPLACE"),
    "s3:x-amz-object-ownership": ("BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"),
    "s3:x-amz-server-side-encryption": ("AES256", "aws:kms", "aws:kms:dsse"),
    "s3:x-amz-server-side-encryption-customer-algorithm": ("AES256",),
    "s3:x-amz-storage-class": (
        "AWS_BACKUP_LOW_COST_WARM", "AWS_BACKUP_WARM", "DEEP_ARCHIVE", "EXPRESS_ONEZONE", "FSX_ONTAP", "FSX_OPENZFS",
        "GLACIER", "GLACIER_IR", "INTELLIGENT_TIERING", "ONEZONE_IA", "OUTPOSTS", "REDUCED_REDUNDANCY", "SNOW",
        "STANDARD", "STANDARD_IA",
    ),
}  # fmt: skip
"""The values that AWS defines for some keys, including those that this store refuses."""

_AWS_ONLY = frozenset(
    {
        "aws:calledvia", "aws:calledviafirst", "aws:calledvialast", "aws:federatedprovider", "aws:multifactorauthage",
        "aws:principalorgid", "aws:principalorgpaths", "aws:principalservicename", "aws:principalservicenameslist",
        "aws:requesttag/", "aws:resourceorgid", "aws:resourceorgpaths", "aws:resourcetag/",
        "aws:sourceaccount", "aws:sourcearn", "aws:sourceidentity", "aws:sourceorgid", "aws:sourceorgpaths",
        "aws:sourceowner", "aws:sourcevpc", "aws:sourcevpcarn", "aws:sourcevpce", "aws:vpcsourceip",
        "s3:accessgrantsinstancearn", "s3:accesspointnetworkorigin", "s3:dataaccesspointaccount",
        "s3:dataaccesspointarn", "s3:accesspointtag/", "iam:awsservicename", "iam:passedtoservice",
        "sts:sourceidentity", "sts:transitivetagkeys",
    }
)  # fmt: skip
"""Keys of AWS's services, organizations and networks. A direct call lacks them, and every request here is one."""


def is_known(key: str) -> bool:
    """Returns whether a policy may use the key."""
    family = _family(key)
    return family in OF_EVERY_ACTION or family in OF_SOME_ACTIONS or family in _AWS_ONLY or family == PRINCIPAL_TAG


def is_other_key(key: str) -> bool:
    """Returns whether this is the key of another service, or a claim such as login.example.com:sub."""
    return not key.startswith(_OWN_PREFIXES) and _OTHER_KEY.fullmatch(key) is not None


def is_identity_key(key: str) -> bool:
    """Returns whether an identity policy, a session policy or a trust policy may use the key."""
    return is_known(key) or _family(key) in _OF_IAM_AND_STS or is_other_key(key)


def applies_to(key: str, action: str) -> bool:
    """Returns whether a request for the action can have a value for the key."""
    if key in OF_EVERY_ACTION or key.startswith(PRINCIPAL_TAG) or key == "aws:federatedprovider":
        return True
    family = _family(key)
    return action in OF_SOME_ACTIONS.get(family, ()) or action in _OF_IAM_AND_STS.get(family, ())


def _family(key: str) -> str:
    """Returns the key without the name of a tag."""
    prefix, slash, _ = key.partition("/")
    return prefix + slash
