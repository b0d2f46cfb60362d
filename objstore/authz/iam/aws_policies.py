"""The AWS-managed policies that every account can attach, reduced to the services of this store.

Source: docs.aws.amazon.com/aws-managed-policy/latest/reference/policy-list.html
"""

from __future__ import annotations

import json
from collections.abc import Mapping

AWS_POLICY_ARN = "arn:aws:iam::aws:policy/"
_S3_READS = ("s3:Get*", "s3:List*", "s3:Describe*")
_IAM_READS = ("iam:Get*", "iam:List*")


def _policy(effect: str, *actions: str) -> str:
    statement = {"Effect": effect, "Action": list(actions), "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}, indent=2)


AWS_POLICIES: Mapping[str, str] = {
    "AdministratorAccess": _policy("Allow", "*"),
    "AmazonS3FullAccess": _policy("Allow", "s3:*"),
    "AmazonS3ReadOnlyAccess": _policy("Allow", *_S3_READS),
    "AWSDenyAll": _policy("Deny", "*"),
    "IAMFullAccess": _policy("Allow", "iam:*"),
    "IAMReadOnlyAccess": _policy("Allow", *_IAM_READS),
    "ReadOnlyAccess": _policy("Allow", *_S3_READS, *_IAM_READS),
}
"""The document of each policy, by name."""
