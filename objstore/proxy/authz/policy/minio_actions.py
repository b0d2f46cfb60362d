"""The `s3:` actions that only MinIO has. The module is pure.

Each describes some of the requests of one of AWS's actions. A Deny that names it refuses these requests, and so does
the NotAction of an Allow. An Allow that names it grants nothing, and a pattern that also matches an action of AWS does
not name it, so a policy that was written for AWS keeps its meaning.
"""

from collections.abc import Iterable, Mapping

from objstore.proxy.authz.policy.aws_actions import OF_IDENTITIES
from objstore.proxy.authz.policy.wildcards import matches

DELETE_CORS, FORCE_DELETE, HEAD_BUCKET = "s3:DeleteBucketCors", "s3:ForceDeleteBucket", "s3:HeadBucket"
LISTEN, RESET_REPLICATION = "s3:ListenNotification", "s3:ResetBucketReplicationState"
MINIO_ACTIONS: Mapping[str, str] = {
    DELETE_CORS: "s3:PutBucketCORS",
    FORCE_DELETE: "s3:DeleteBucket",
    HEAD_BUCKET: "s3:ListBucket",
    LISTEN: "s3:ListAllMyBuckets",
    RESET_REPLICATION: "s3:PutReplicationConfiguration",
}
"""The action that the requests of each one need here."""
MINIO_ACTION = "minio-action"
"""The condition key under which a request has such an action. It has no colon, so a policy cannot use it."""


def minio_actions_in(patterns: Iterable[str]) -> frozenset[str]:
    """Returns the actions that these lower-case patterns name."""
    return frozenset(
        action
        for pattern in patterns
        for action in MINIO_ACTIONS
        if matches(pattern, action.lower()) and not any(matches(pattern, each.lower()) for each in OF_IDENTITIES)
    )
