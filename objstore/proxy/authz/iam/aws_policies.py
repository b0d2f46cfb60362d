"""The policies that every account can attach: AWS's, reduced to the services of this store, and MinIO's.

Source: docs.aws.amazon.com/aws-managed-policy/latest/reference/policy-list.html
"""

import json
from collections.abc import Mapping

from objstore.proxy.authz.policy.minio_policies import with_supplements

AWS_POLICY_ARN = "arn:aws:iam::aws:policy/"
_S3_READS = ("s3:Get*", "s3:List*", "s3:Describe*")
_IAM_READS = ("iam:Get*", "iam:List*")


def _policy(effect: str, *actions: str) -> str:
    statement = {"Effect": effect, "Action": list(actions), "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}, indent=2)


def _of_minio(*actions: str, without_resource: tuple[str, ...] = ()) -> str:
    statements = [{"Effect": "Allow", "Action": [action]} for action in without_resource]
    statements.append({"Effect": "Allow", "Action": list(actions), "Resource": ["arn:aws:s3:::*"]})
    return json.dumps(with_supplements({"Version": "2012-10-17", "Statement": statements}), indent=2)


_DIAGNOSTICS = "BandwidthMonitor ConsoleLog OBDInfo Profiling Prometheus ServerInfo ServerTrace TopLocksInfo"
MINIO_POLICIES: Mapping[str, str] = {
    "consoleAdmin": _of_minio("s3:*", without_resource=("admin:*", "kms:*")),
    "diagnostics": _of_minio(*(f"admin:{name}" for name in _DIAGNOSTICS.split())),
    "readonly": _of_minio("s3:GetBucketLocation", "s3:GetObject"),
    "readwrite": _of_minio("s3:*"),
    "writeonly": _of_minio("s3:PutObject"),
}
AWS_POLICIES: Mapping[str, str] = {
    "AdministratorAccess": _policy("Allow", "*"),
    "AmazonS3FullAccess": _policy("Allow", "s3:*"),
    "AmazonS3ReadOnlyAccess": _policy("Allow", *_S3_READS),
    "AWSDenyAll": _policy("Deny", "*"),
    "IAMFullAccess": _policy("Allow", "iam:*"),
    "IAMReadOnlyAccess": _policy("Allow", *_IAM_READS),
    "ReadOnlyAccess": _policy("Allow", *_S3_READS, *_IAM_READS),
    **MINIO_POLICIES,
}
"""The document of each policy, by name."""
