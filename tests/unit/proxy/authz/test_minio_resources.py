"""A policy that was written for MinIO matches the same buckets and objects here."""

import json

import pytest

from objstore.proxy.authz.policy.document import PolicyRequest
from objstore.proxy.authz.policy.identity_policy import stored_identity_policy
from objstore.proxy.authz.policy.minio_policies import identity_policy, with_supplements, without_supplements
from objstore.proxy.authz.policy.void_statements import S3_ARN

BUCKETS, OBJECTS = ("photos", "photos2", "app-logs"), ("photos/a", "photos/d/", "photos2/cats", "photos2/app-logs")
MATCHED_ON_MINIO = {
    "photos": "photos",
    "photos/": "photos",
    "photos//": "",
    "photos/**": "photos photos/a photos/d/",
    "photos*/": "photos photos2 photos/d/",
    "photos*/*": "photos photos2 photos/a photos/d/ photos2/cats photos2/app-logs",
    "*-logs/*": "app-logs",
    "*-logs": "photos2/app-logs",
    "p*s/*": "photos photos/a photos/d/",
    "photo?": "",
    "photos?": "photos",
    "photo?/": "photos",
    "photos/d": "photos/d/",
}


def policy_for(*patterns, effect="Allow", action="s3:*"):
    statement = {"Sid": "own", "Effect": effect, "Action": action, "Resource": [S3_ARN + each for each in patterns]}
    return {"Version": "2012-10-17", "Statement": [statement]}


def matched(content):
    policy = stored_identity_policy(json.dumps(content), "admin", "policy")
    requests = [("s3:ListBucket", each) for each in BUCKETS] + [("s3:GetObject", each) for each in OBJECTS]
    return [
        name
        for action, name in requests
        if policy.verdict(PolicyRequest(frozenset(), action, S3_ARN + name, lambda key: ())) is not None
    ]


@pytest.mark.parametrize("effect", ["Allow", "Deny"])
@pytest.mark.parametrize("pattern", MATCHED_ON_MINIO)
def test_a_pattern_matches_what_it_matches_on_minio(pattern, effect):
    given = policy_for(pattern, effect=effect)
    imported = identity_policy(given)
    assert identity_policy(imported) == imported
    assert without_supplements(with_supplements(imported)["Statement"]) == imported["Statement"]
    for content in (imported, with_supplements(given), with_supplements(imported)):
        assert matched(content) == MATCHED_ON_MINIO[pattern].split()


@pytest.mark.parametrize("action", ["s3:*", "s3:ListBucket"])
@pytest.mark.parametrize("patterns", ["photos/", "*-logs/*", "*-logs *-logs/*", "photos photos/", "photos/d"])
def test_a_client_sees_the_statement_that_it_has_written(patterns, action):
    given = policy_for(*patterns.split(), action=action)
    assert without_supplements(with_supplements(given)["Statement"]) == given["Statement"]
