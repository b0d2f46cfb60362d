"""A policy that is written through the admin API has the effect that it has on MinIO."""

import json

import pytest

from objstore.proxy.authz.policy.admin_actions import SERVED_ADMIN_ACTIONS
from objstore.proxy.s3.minio_admin.routes import ROUTES
from tests.support.iam import OWNER, allow, deny, policy
from tests.support.minio_admin import Admin
from tests.support.minio_policies import ACCEPTED, REFUSED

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


FORCE = {"x_minio_force_delete": "true"}


@pytest.mark.parametrize("form", ["Deny", "NotAction"])
@pytest.mark.parametrize(
    ("action", "refused", "allowed"),
    [
        ("s3:ForceDeleteBucket", ("DELETE", "/{}", FORCE), ("DELETE", "/{}", {})),
        ("s3:Force*", ("DELETE", "/{}", FORCE), ("DELETE", "/{}", {})),
        ("s3:DeleteBucketCors", ("DELETE", "/{}?cors", {}), ("GET", "/{}?cors", {})),
        ("s3:HeadBucket", ("HEAD", "/{}", {}), ("GET", "/{}", {})),
        ("s3:ResetBucketReplicationState", ("PUT", "/{}?replication-reset", {}), ("DELETE", "/{}?replication", {})),
        ("s3:ListenNotification", ("GET", "/?events=s3:ObjectCreated:*", {}), ("GET", "/", {})),
    ],
)
def test_a_policy_can_withhold_an_action_that_only_minio_has(site, form, action, refused, allowed):
    admin, bucket = Admin(site), site.bucket()
    resource = f"{S3}*" if "Listen" in action else f"{S3}{bucket}/*"
    denying, excepting = (
        [allow("s3:*"), deny(action, resource)],
        [{"Effect": "Allow", "NotAction": action, "Resource": resource}],
    )
    user = admin.user(admin.policy(*denying if form == "Deny" else excepting))
    statuses = [site.s3(user, method, path.format(bucket), **more).status for method, path, more in (refused, allowed)]
    assert statuses[0] == 403 != statuses[1]


def test_the_actions_of_minio_grant_nothing_and_leave_policies_for_aws_alone(site, iam):
    bucket = site.bucket()
    own = iam.user(allow(["s3:HeadBucket", "s3:ForceDeleteBucket"]))[1]
    assert site.s3(own, "HEAD", f"/{bucket}").status == site.s3(own, "DELETE", f"/{bucket}", **FORCE).status == 403
    all_but = {"Effect": "Deny", "NotAction": ["s3:ListBucket", "s3:PutBucketCORS"], "Resource": "*"}
    for statement in (all_but, deny("s3:Delete*")):
        who = iam.user(allow("s3:*"), statement)[1]
        assert [site.s3(who, "HEAD", f"/{bucket}").status, site.s3(who, "DELETE", f"/{bucket}?cors").status] == [
            200,
            204,
        ]


@pytest.mark.parametrize("name", [*ACCEPTED, *REFUSED])
def test_a_policy_of_minio_is_refused_only_if_a_restriction_would_be_lost(site, name):
    document = (ACCEPTED | REFUSED)[name].encode()
    code = Admin(site).code("PUT", "add-canned-policy", document, name="written-for-minio")
    assert code == ("" if name in ACCEPTED else "XMinioMalformedIAMPolicy")


def test_a_restriction_in_another_case_is_enforced(site, bucket):
    admin = Admin(site)
    statement = allow("s3:GetObject", condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})
    assert site.s3(admin.user(admin.policy(statement)), "GET", f"/{bucket}/a").status == 403


def test_every_route_of_the_admin_api_counts_as_served():
    assert {route.action for route in ROUTES.values()} - {""} <= SERVED_ADMIN_ACTIONS
