"""Validates new bucket policies and session policies. Stored policies are only parsed (document.py)."""

from collections.abc import Collection

from objstore.proxy.authz.policy.aws_actions import OF_BUCKETS, OF_IDENTITIES
from objstore.proxy.authz.policy.document import AccessPolicy, check_principals, parse_policy
from objstore.proxy.authz.policy.void_statements import PolicyScope, check_effective


def read_policy(text: str, bucket: str, classes: Collection[str] = ()) -> AccessPolicy:
    """Parses and validates a new bucket policy. Raises BadRequest with an explanation.

    classes: As in PolicyScope.
    """
    policy = parse_policy(text, bucket)
    check_principals(policy)
    check_effective(policy, PolicyScope(OF_BUCKETS, bucket, classes=classes))
    return policy


def read_session_policy(text: str, classes: Collection[str] = ()) -> AccessPolicy:
    """Parses and validates a new session policy for temporary credentials. Raises BadRequest."""
    policy = parse_policy(text, None)
    check_effective(policy, PolicyScope(OF_IDENTITIES, classes=classes))
    return policy
