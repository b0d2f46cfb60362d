"""With minio_grants, a policy also grants what it grants on MinIO, and nothing else."""

import pytest

from objstore.runtime.config.cluster import MinioSwitches
from tests.integration.iam.test_bucket_listing import listed
from tests.support.both_apis import Site
from tests.support.iam import OWNER, Iam, allow, deny, policy
from tests.support.minio_admin import Admin

S3 = "arn:aws:s3:::"
PUT = allow(["s3:PutObject", "s3:GetObject"])
BLOCK = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"


@pytest.fixture(scope="module")
def minio(nodes):
    return Site(nodes.proxy(), minio=MinioSwitches(grants="auto"), minio_defaults="yes")


@pytest.fixture
def bucket(minio):
    """A bucket that ignores public ACLs. Its object `source` has a tag."""
    name = minio.bucket()
    assert minio.s3(OWNER, "PUT", f"/{name}/source", b"x", x_amz_tagging="a=b").status == 200
    return name


def user(site, *statements):
    return Iam(site).user(*statements)[1]


def uploads(site, who, bucket, **headers):
    """Returns the distinct statuses of PutObject, CopyObject and CreateMultipartUpload."""
    copy = {"x_amz_copy_source": f"{bucket}/source", "x_amz_tagging_directive": "REPLACE"}
    return {
        site.s3(who, "PUT", f"/{bucket}/new", b"x", **headers).status,
        site.s3(who, "PUT", f"/{bucket}/copy", **copy, **headers).status,
        site.s3(who, "POST", f"/{bucket}/parts?uploads", **headers).status,
    }


@pytest.mark.parametrize(
    ("switch", "minio_defaults", "status"),
    [("auto", "yes", 200), (True, "no", 200), ("auto", "no", 403), (False, "yes", 403)],
)
def test_the_grants_need_their_own_setting(nodes, bucket, switch, minio_defaults, status):
    site = Site(nodes.proxy(), minio=MinioSwitches(grants=switch), minio_defaults=minio_defaults)
    who = user(site, PUT, allow("s3:ListBucket", Condition={"StringLike": {"s3:prefix": "a/*"}}))
    assert uploads(site, who, bucket, x_amz_acl="private") == {status}
    assert uploads(site, who, bucket, x_amz_tagging="c=d") == {status}
    assert site.s3(who, "PUT", f"/{bucket}/copy", x_amz_copy_source=f"{bucket}/source").status == status
    assert site.s3(who, "GET", "/").status == status


@pytest.mark.parametrize("acl", ["private", "public-read", "authenticated-read", "bucket-owner-read"])
def test_an_acl_without_effect_is_discarded_and_gains_none_later(minio, bucket, acl):
    assert uploads(minio, user(minio, PUT), bucket, x_amz_acl=acl) == {200}
    assert minio.s3(OWNER, "DELETE", f"/{bucket}?publicAccessBlock").status == 204
    for key in ("new", "copy"):
        assert minio.s3(OWNER, "GET", f"/{bucket}/{key}?acl").body.count(b"<Grant>") == 1
        assert {minio.s3(who, "GET", f"/{bucket}/{key}").status for who in (None, "alt:owner")} == {403}


def test_an_acl_with_an_effect_still_needs_its_action(minio, bucket):
    who = user(minio, PUT)
    assert uploads(minio, who, bucket, x_amz_grant_read="id=alt") == {403}
    assert uploads(minio, who, bucket, x_amz_acl="private", x_amz_grant_read="id=alt") == {400}
    assert minio.s3(OWNER, "DELETE", f"/{bucket}?publicAccessBlock").status == 204
    assert uploads(minio, who, bucket, x_amz_acl="public-read") == {403}
    assert minio.s3(OWNER, "PUT", f"/{bucket}/public", b"x", x_amz_acl="public-read").status == 200
    assert minio.s3(None, "GET", f"/{bucket}/public").status == 200


def test_a_bucket_that_blocks_public_acls_still_refuses_them(minio, bucket):
    both = BLOCK.replace("<BlockPublicAcls>", "<IgnorePublicAcls>true</IgnorePublicAcls><BlockPublicAcls>")
    assert minio.s3(OWNER, "PUT", f"/{bucket}?publicAccessBlock", both.encode()).status == 200
    assert uploads(minio, OWNER, bucket, x_amz_acl="public-read") == {403}


def test_another_account_cannot_take_ownership_with_a_private_acl(minio, bucket):
    statement = allow(["s3:PutObject", "s3:GetObject"], f"{S3}{bucket}/*", Principal={"AWS": "alt"})
    assert minio.s3(OWNER, "PUT", f"/{bucket}?policy", policy(statement).encode()).status == 204
    assert uploads(minio, "alt:owner", bucket) == {200}
    assert uploads(minio, "alt:owner", bucket, x_amz_acl="private") == {403}


@pytest.mark.parametrize("holder", ["identity", "session", "bucket"])
@pytest.mark.parametrize(
    ("denial", "headers"),
    [
        (deny("s3:PutObjectAcl"), {"x_amz_acl": "private"}),
        (deny("s3:PutObjectTagging"), {"x_amz_tagging": "c=d"}),
        (deny("s3:PutObject", Condition={"StringLike": {"s3:x-amz-acl": "public*"}}), {"x_amz_acl": "public-read"}),
        (deny("s3:PutObject", Condition={"StringEquals": {"s3:RequestObjectTag/c": "d"}}), {"x_amz_tagging": "c=d"}),
    ],
)
def test_a_deny_still_applies(minio, bucket, holder, denial, headers):
    who = user(minio, PUT, *[denial] * (holder == "identity"))
    if holder == "session":
        who = Iam(minio, Admin(minio).user("readwrite"))
        who = who.sts("AssumeRole", RoleArn="arn:xxx:xxx:xxx:xxxx", Policy=policy(PUT, denial)).signer
    elif holder == "bucket":
        document = policy(denial | {"Principal": "*", "Resource": f"{S3}{bucket}/*"})
        assert minio.s3(OWNER, "PUT", f"/{bucket}?policy", document.encode()).status == 204
    assert uploads(minio, who, bucket) == {200}
    assert uploads(minio, who, bucket, **headers) == {403}


def test_a_copy_takes_the_tags_unless_a_policy_denies_reading_them(minio, bucket):
    source = {"x_amz_copy_source": f"{bucket}/source"}
    assert minio.s3(user(minio, PUT, deny("s3:GetObjectTagging")), "PUT", f"/{bucket}/copy", **source).status == 403
    assert minio.s3(user(minio, allow("s3:PutObject")), "PUT", f"/{bucket}/copy", **source).status == 403
    assert minio.s3(user(minio, PUT), "PUT", f"/{bucket}/copy", **source).status == 200
    assert b"<Key>a</Key>" in minio.s3(OWNER, "GET", f"/{bucket}/copy?tagging").body


def test_the_grants_do_not_extend_to_other_operations_or_callers(minio, bucket):
    who, tags = user(minio, PUT), b"<Tagging><TagSet></TagSet></Tagging>"
    assert minio.s3(who, "PUT", f"/{bucket}/source?acl", x_amz_acl="private").status == 403
    assert minio.s3(who, "PUT", f"/{bucket}/source?tagging", tags).status == 403
    assert {minio.s3(who, method, f"/{bucket}/source?tagging").status for method in ("GET", "DELETE")} == {403}
    for other in (None, "alt:owner", user(minio, allow("s3:GetObject"))):
        assert uploads(minio, other, bucket, x_amz_acl="private", x_amz_tagging="c=d") == {403}


def listing(bucket, **conditions):
    return allow("s3:ListBucket", S3 + bucket, Condition=conditions)


@pytest.mark.parametrize(
    ("conditions", "is_shown"),
    [
        ({"StringLike": {"s3:prefix": "home/${aws:username}/*"}}, True),
        ({"StringEquals": {"s3:prefix": ["", "a/"], "s3:delimiter": "/"}}, True),
        ({"StringEquals": {"s3:delimiter": "-"}, "NumericLessThan": {"s3:max-keys": 10}}, True),
        ({"StringLike": {"s3:prefix": "a/*"}, "IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, False),
        ({"StringLike": {"s3:prefix": "${jwt:sub}/*"}}, False),
    ],
)
def test_a_bucket_is_shown_if_a_part_of_it_can_be_listed(minio, bucket, conditions, is_shown):
    minio.bucket()
    who = user(minio, listing(bucket, **conditions))
    assert listed(minio, who) == ([bucket] if is_shown else 403)
    assert minio.s3(who, "GET", f"/{bucket}?prefix=other/").status == 403


def test_denies_and_limits_hide_a_bucket_of_which_they_leave_no_part(minio, bucket):
    admin, part = Admin(minio), listing(bucket, StringLike={"s3:prefix": "a/*"})
    other_part = listing(bucket, StringLike={"s3:prefix": "b/*"})
    only_below = deny("s3:ListBucket", S3 + bucket, Condition={"StringNotLike": {"s3:prefix": "a/b/*"}})
    assert listed(minio, user(minio, part, only_below)) == [bucket]
    assert listed(minio, user(minio, other_part, only_below)) == 403
    assert listed(minio, user(minio, part, deny("s3:ListAllMyBuckets"))) == 403
    assert listed(minio, user(minio, allow("s3:GetObject"))) == 403
    parent = admin.user(admin.policy(part))
    assert listed(minio, admin.service_account(other_part, targetUser=parent.access)) == 403
    for limit, expected in ((part, [bucket]), (other_part, 403)):
        session = Iam(minio, parent).sts("AssumeRole", RoleArn="arn:xxx:xxx:xxx:xxxx", Policy=policy(limit)).signer
        assert listed(minio, session) == expected
    document = policy(deny("s3:ListBucket", S3 + bucket, Principal="*"))
    assert minio.s3(OWNER, "PUT", f"/{bucket}?policy", document.encode()).status == 204
    assert listed(minio, parent) == 403
