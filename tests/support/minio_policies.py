"""Policies that MinIO accepts and AWS would not, divided by whether objstore accepts them."""

import json

from tests.support.iam import allow, deny, policy

ALL, KEYS = ["arn:aws:s3:::*"], ["arn:aws:s3:::data/*"]
_GET = allow(["s3:GetObject"], KEYS)
_OWN_ACTIONS = (
    "DeleteBucketCors", "ForceDeleteBucket", "HeadBucket", "ListenNotification", "PutObjectFanOut",
    "ResetBucketReplicationState",
)  # fmt: skip
_OLD_SIGNATURE = {"NumericGreaterThan": {"s3:signatureAge": 600}}
_LONG_LIFE = {"NumericGreaterThan": {"svc:DurationSeconds": 600}}

ACCEPTED = {
    **{name: policy(allow([f"s3:{name}"], ALL), deny([f"s3:{name}"], ALL)) for name in _OWN_ACTIONS},
    "a principal": policy(_GET | {"Principal": {"AWS": ["*"]}}),
    "comments": json.dumps({"Version": "2012-10-17", "Comment": "a", "Statement": [_GET | {"Description": "b"}]}),
    "lower case": json.dumps({"version": "2012-10-17", "statement": [{k.lower(): v for k, v in _GET.items()}]}),
    "an empty NotResource": policy(_GET | {"NotResource": []}),
    "everything without a resource": policy({"Effect": "Allow", "Action": ["*"]}),
    "STS without a resource": policy({"Effect": "Allow", "Action": ["sts:AssumeRoleWithWebIdentity"]}),
    "a Deny with an idle action": policy(deny(["s3:ListBucket", "s3:GetObject"], ["arn:aws:s3:::data/secret/*"])),
    "an Allow that needs a claim": policy(_GET | {"Condition": {"StringEquals": {"jwt:groups": "staff"}}}),
    "a condition on a missing operation": policy(deny(["s3:PutObjectFanOut"], KEYS, Condition=_OLD_SIGNATURE)),
    "a condition on a missing route": policy(deny(["admin:Heal"], ALL, Condition=_LONG_LIFE)),
}
REFUSED = {
    "a Deny by a signature's age": policy(deny(["s3:GetObject"], KEYS, Condition=_OLD_SIGNATURE)),
    "a Deny by a claim": policy(deny(["s3:GetObject"], KEYS, Condition={"StringEquals": {"jwt:groups": "guests"}})),
    "an exception by a claim": policy(_GET | {"Condition": {"StringNotEquals": {"jwt:groups": "guests"}}}),
    "a Deny by a key's life": policy(deny(["admin:CreateServiceAccount"], ALL, Condition=_LONG_LIFE)),
    "a Deny that matches nothing": policy(deny(["s3:GetObject"], ["arn:aws:s3:::data"])),
    "a misspelled condition": policy(_GET | {"Conditions": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}),
    "a misspelled exception": policy(_GET | {"NotResources": ["arn:aws:s3:::data/secret"]}),
    "an element in two cases": policy(_GET | {"effect": "Deny"}),
}
