"""A policy that is written through the admin API has the effect that it has on MinIO."""

import json

import pytest

from tests.support.iam import OWNER, allow, deny, policy
from tests.support.minio_admin import Admin

ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
S3 = "arn:aws:s3:::"


@pytest.fixture
def version(site):
    """A versioned bucket, and the target of a version in it."""
    bucket = site.bucket()
    assert site.s3(OWNER, "PUT", f"/{bucket}?versioning", ENABLED).status == 200
    stored = site.s3(OWNER, "PUT", f"/{bucket}/k", b"x")
    return bucket, f"/{bucket}/k?versionId={stored.headers['x-amz-version-id']}"


@pytest.mark.long
@pytest.mark.parametrize("holder", ["user", "service account"])
@pytest.mark.parametrize(
    ("action", "method", "target"),
    [
        ("s3:GetObject", "GET", "{version}"),
        ("s3:DeleteObject", "DELETE", "{version}"),
        ("s3:ListBucket", "GET", "/{bucket}"),
        ("s3:ListBucket", "GET", "/{bucket}?versions"),
        ("s3:*", "DELETE", "/{bucket}?policy"),
    ],
)
def test_a_statement_for_all_keys_covers_versions_and_the_bucket(site, version, holder, action, method, target):
    admin, (bucket, path) = Admin(site), version
    target, keys = target.format(version=path, bucket=bucket), f"{S3}{bucket}/*"

    def signer(*statements):
        if holder == "user":
            return admin.user(admin.policy(*statements))
        return admin.service_account(*statements, targetUser=admin.user("readwrite").access)

    assert site.s3(signer(allow("s3:*", f"{S3}*"), deny(action, keys)), method, target).status == 403
    assert site.s3(signer(allow(action, keys)), method, target).status < 300


@pytest.mark.long
def test_the_built_in_policy_for_readers_covers_versions(site, version):
    assert site.s3(Admin(site).user("readonly"), "GET", version[1]).status == 200


def test_an_exception_for_all_keys_covers_the_bucket(site):
    admin, bucket = Admin(site), site.bucket()
    user = admin.user(admin.policy({"Effect": "Allow", "Action": "s3:*", "NotResource": f"{S3}{bucket}/*"}))
    assert site.s3(user, "GET", f"/{bucket}").status == 403
    assert site.s3(user, "GET", f"/{site.bucket()}").status == 200


def test_a_client_reads_the_policy_that_it_has_written(site):
    admin = Admin(site)
    statements = [
        {"Sid": "Own", "Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": [f"{S3}a/*"]},
        {"Effect": "Deny", "Action": ["s3:DeleteObject"], "Resource": [f"{S3}a/*"]},
    ]
    assert admin("GET", "info-canned-policy", name=admin.policy(*statements)) == json.loads(policy(*statements))
