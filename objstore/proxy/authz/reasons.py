"""The reasons why a request was allowed or denied, which authorization records in its environ. The module is pure.

A reason consists of a kind and the names that identify the rule, such as ACL entries or a policy statement. Reasons are
plain tuples, because every request gets one.
"""

from collections.abc import Collection

from objstore.core.errors import DomainError

AccessReason = tuple[str, Collection[str]]

ACCOUNT_OWNER: AccessReason = ("account_owner", ())
ALL_ACCOUNTS: AccessReason = ("all_accounts", ())
READS_ALL_ACCOUNTS: AccessReason = ("reads_all_accounts", ())
READS_PROJECT: AccessReason = ("reads_project", ())
NO_RULE: AccessReason = ("no_rule", ())
NO_LOGIN: AccessReason = ("no_login", ())
ACCOUNT_ADMIN, ACCOUNT_READ_WRITE, ACCOUNT_READ_ONLY = "account_admin", "account_read_write", "account_read_only"
CONTAINER_LIST = "container_list"
USER_GRANT = "user_grant"
POLICY = "policy"
IDENTITY_POLICY, BOUNDARY = "identity_policy", "permissions_boundary"
NO_IDENTITY_POLICY: AccessReason = ("no_identity_policy", ())
BUCKET_ACL, OBJECT_ACL = "bucket_acl", "object_acl"
PUBLIC_ACCESS_BLOCK = "public_access_block"

_TEXTS = {
    "account_owner": "owns the account",
    "all_accounts": "administers all accounts",
    "reads_all_accounts": "may read all accounts",
    "reads_project": "has a reader role in the account's project",
    "no_rule": "no rule allows it",
    "no_login": "this cluster does not require authentication",
    ACCOUNT_ADMIN: "the account's ACL, admin: {}",
    ACCOUNT_READ_WRITE: "the account's ACL, read-write: {}",
    ACCOUNT_READ_ONLY: "the account's ACL, read-only: {}",
    CONTAINER_LIST: "the bucket is shared with {}",
    USER_GRANT: "the user's own rights: {}",
    POLICY: "the bucket's policy: {}",
    IDENTITY_POLICY: "the identity policy {}",
    BOUNDARY: "the permissions boundary does not allow {}",
    "no_identity_policy": "no identity policy allows it, which access to another account requires",
    BUCKET_ACL: "the bucket's ACL: {}",
    OBJECT_ACL: "the object's own ACL: {}",
    PUBLIC_ACCESS_BLOCK: "public access is blocked: {}",
}


class PolicyRefusal(DomainError):
    """The cause of a 403, in words that the refused caller may see."""


def describe_reason(ground: AccessReason) -> str:
    """Returns a description of the reason for people."""
    kind, names = ground
    return _TEXTS[kind].format(", ".join(sorted(names)))
