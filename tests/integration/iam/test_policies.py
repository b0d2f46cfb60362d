"""Identity policies together with bucket policies and ACLs, through both APIs."""

import json
from contextlib import contextmanager

import pytest

from tests.support.both_apis import Site
from tests.support.iam import Iam, allow, deny, new_name, policy

FULL_ACCESS = "arn:aws:iam::aws:policy/AmazonS3FullAccess"


def log_in(site, signer):
    return site.get("/auth/v1.0", {"x-auth-user": signer.access, "x-auth-key": signer.secret})


def swift(site, signer, method, path, account="AUTH_main", query="", **headers):
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    token = log_in(site, signer).headers["x-auth-token"]
    return site.request(method, f"/v1/{account}{path}", {"x-auth-token": token, **named}, b"", query)


def bucket_with(site, *statements):
    """Returns a bucket with the object `a` and a policy whose statements cover all its objects."""
    name = site.bucket()
    site.s3("main:owner", "PUT", f"/{name}/a", b"content")
    document = policy(*({**each, "Resource": f"arn:aws:s3:::{name}/*"} for each in statements))
    assert site.s3("main:owner", "PUT", f"/{name}?policy", document.encode()).status == 204
    return name


def report(site, bucket, user, who="main:owner"):
    answer = site.swift(who, "GET", f"/{bucket}", query=f"access-of=a&user={user}")
    return {each["right"]: (each["is_allowed"], each["text"]) for each in json.loads(answer.body)["rights"]}


@contextmanager
def policies_for(iam, name, *statements):
    """Gives a user of the ini file an inline policy."""
    iam("CreateUser", UserName=name)
    iam("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
    yield
    iam("DeleteUserPolicy", UserName=name, PolicyName="own")
    iam("DeleteUser", UserName=name)


def test_a_new_user_has_no_permissions(site, iam, bucket):
    _, signer = iam.user()
    for method, target in (("GET", "/"), ("GET", f"/{bucket}"), ("GET", f"/{bucket}/a"), ("PUT", "/created")):
        assert site.s3(signer, method, target).status == 403


def test_variables_give_each_user_a_folder_in_both_apis(site, iam, bucket):
    home = f"arn:aws:s3:::{bucket}/${{aws:PrincipalTag/team}}/${{aws:username}}/*"
    listing = allow("s3:ListBucket", Condition={"StringLike": {"s3:prefix": "red/${aws:username}/*"}})
    name, signer = iam.user(allow("s3:*", home), listing, Tags__member__1__Key="Team", Tags__member__1__Value="red")
    assert site.s3(signer, "PUT", f"/{bucket}/red/{name}/x", b"x").status == 200
    assert swift(site, signer, "GET", f"/{bucket}/red/{name}/x").body == b"x"
    assert swift(site, signer, "GET", f"/{bucket}", query=f"prefix=red/{name}/").status == 200
    assert site.s3(signer, "PUT", f"/{bucket}/red/other/x").status == 403
    assert swift(site, signer, "PUT", f"/{bucket}/blue/{name}/x").status == 403
    assert site.s3(signer, "GET", f"/{bucket}?prefix=red/").status == 403
    assert site.s3(signer, "PUT", f"/{bucket}/red/{name}/y", x_amz_copy_source=f"{bucket}/a").status == 403


def test_full_access_covers_the_life_of_a_bucket(site, iam):
    (name, signer), bucket = iam.user(), new_name("full")
    iam("AttachUserPolicy", UserName=name, PolicyArn=FULL_ACCESS)
    versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    assert site.s3(signer, "PUT", f"/{bucket}").status == 200
    assert site.s3(signer, "PUT", f"/{bucket}").status == 200
    assert bucket.encode() in site.s3(signer, "GET", "/").body
    assert site.s3(signer, "PUT", f"/{bucket}?acl", x_amz_grant_write="id=alt").status == 200
    assert site.s3("alt:guest", "PUT", f"/{bucket}/b").status == 200
    assert site.s3(signer, "DELETE", f"/{bucket}/b").status == 204
    assert site.s3(signer, "PUT", f"/{bucket}?versioning", versioning).status == 200
    assert site.s3(signer, "GET", f"/{bucket}/absent").status == 404
    version = site.s3(signer, "PUT", f"/{bucket}/a", b"x").headers["x-amz-version-id"]
    assert site.s3(signer, "DELETE", f"/{bucket}/a?versionId={version}").status == 204
    assert site.s3(signer, "DELETE", f"/{bucket}").status == 204


@pytest.mark.long
def test_an_acl_from_an_iam_user_replaces_the_containers_lists(site, iam):
    signer, bucket = iam.user(allow("s3:PutBucketAcl"))[1], site.bucket()
    site.swift("main:owner", "POST", f"/{bucket}", x_container_read=".r:*,.rlistings")
    assert site.s3(signer, "PUT", f"/{bucket}?acl", x_amz_acl="private").status == 200
    assert site.s3(None, "GET", f"/{bucket}").status == 403


def test_a_deny_overrides_a_users_rights_in_named_buckets(site, iam):
    site.s3("main:owner", "PUT", "/granted")
    assert [site.s3("main:reader", "GET", target).status for target in ("/", "/granted")] == [200, 200]
    with policies_for(iam, "reader", deny("s3:List*")):
        assert [site.s3("main:reader", "GET", target).status for target in ("/", "/granted")] == [403, 403]


def test_no_policy_reaches_beyond_s3_or_the_account(site, iam, bucket):
    _, signer = iam.user(allow("*"))
    assert site.swift("main:owner", "POST", "", x_account_meta_temp_url_key="key").status == 204
    account = swift(site, signer, "HEAD", "")
    assert account.status == 204 and "x-account-meta-temp-url-key" not in account.headers
    assert swift(site, signer, "POST", "", x_account_meta_temp_url_key="mine").status == 403
    assert swift(site, signer, "POST", f"/{bucket}", x_container_meta_quota_bytes="1").status == 403
    assert swift(site, signer, "DELETE", "").status == 403
    for other in ("AUTH_alt", ".iam", "SERVICE_main"):
        assert swift(site, signer, "GET", "", other).status == 403
        assert swift(site, signer, "PUT", "/new", other).status == 403


def test_a_token_beside_the_signature_adds_no_rights(site, iam, bucket):
    signer, token = iam.user(allow("s3:PutObject"))[1], site._token("main:owner")
    assert site.s3(signer, "PUT", f"/{bucket}/b", x_amz_copy_source=f"{bucket}/a", x_auth_token=token).status == 403


CASES = {
    # The user's account, the identity policy, the bucket policy and its principal, and the result.
    "own: the identity policy suffices": ("main", "Allow", None, None, 200),
    "own: a bucket policy that names the user suffices": ("main", None, "Allow", "user", 200),
    "own: a bucket policy for the account delegates to identity policies": ("main", None, "Allow", "root", 403),
    "own: the identity policy's Deny wins": ("main", "Deny", "Allow", "user", 403),
    "own: the bucket policy's Deny for the account wins": ("main", "Allow", "Deny", "root", 403),
    "other: the identity policy does not suffice": ("alt", "Allow", None, None, 403),
    "other: the bucket policy does not suffice": ("alt", None, "Allow", "user", 403),
    "other: both together do": ("alt", "Allow", "Allow", "root", 200),
}


@pytest.mark.long
@pytest.mark.parametrize(("account", "own", "of_bucket", "named", "status"), CASES.values(), ids=CASES)
def test_identity_and_bucket_policies_combine_as_on_aws(site, bucket, account, own, of_bucket, named, status):
    statements = [allow("s3:GetObject") | {"Effect": own}] if own else []
    name, signer = Iam(site, f"{account}:owner").user(*statements, Path="/team/")
    if of_bucket:
        arn = f"arn:aws:iam::{account}:" + ("root" if named == "root" else f"user/team/{name}")
        bucket = bucket_with(site, {"Effect": of_bucket, "Action": "s3:GetObject", "Principal": {"AWS": arn}})
    assert site.s3(signer, "GET", f"/{bucket}/a").status == status
    assert swift(site, signer, "GET", f"/{bucket}/a").status == status
    assert report(site, bucket, f"{account}:{name}")["read"][0] == (status == 200)


@pytest.mark.long
def test_a_boundary_limits_what_policies_allow(site, iam, bucket):
    name, signer = iam.user(allow("s3:*"), PermissionsBoundary=iam.managed(allow("s3:Get*")))
    assert site.s3(signer, "GET", f"/{bucket}/a").status == 200
    assert site.s3(signer, "GET", "/").status == 403
    assert report(site, bucket, f"main:{name}")["write"] == (
        False,
        "the permissions boundary does not allow s3:PutObject",
    )


@pytest.mark.long
def test_a_configured_user_gains_and_loses_permissions(site, iam, bucket):
    with policies_for(iam, "member", allow("s3:GetObject", Sid="Reads")):
        assert site.s3("main:member", "GET", f"/{bucket}/a").status == 200
        assert site.swift("main:member", "GET", f"/{bucket}/a").status == 200
        assert report(site, bucket, "main:member")["read"] == (
            True,
            "the identity policy own of the user member, Reads",
        )
    assert site.swift("main:member", "GET", f"/{bucket}/a").status == 403


@pytest.mark.long
def test_a_deny_binds_an_owner_who_can_still_remove_it(site, iam, bucket):
    with policies_for(Iam(site, "main:second"), "second", deny("*")):
        assert site.s3("main:second", "GET", f"/{bucket}/a").status == 403
        assert site.swift("main:second", "POST", "", x_account_meta_colour="red").status == 403
        assert site.s3(Iam(site, "main:second").sts("GetSessionToken").signer, "GET", "/").status == 403
    assert site.s3("main:second", "GET", f"/{bucket}/a").status == 200


@pytest.mark.long
def test_no_policy_binds_a_cluster_administrator(site, iam, bucket):
    with policies_for(iam, "root", deny("*")):
        assert site.swift("main:root", "GET", f"/{bucket}/a").status == 200


@pytest.mark.long
def test_only_an_external_group_includes_the_users_of_its_name(site, iam, bucket):
    iam("CreateGroup", GroupName="auditors")
    iam("AttachGroupPolicy", GroupName="auditors", PolicyArn=FULL_ACCESS)
    assert site.swift("main:auditor", "GET", f"/{bucket}/a").status == 403
    iam("UpdateGroup", GroupName="auditors", NewPath="/external/")
    assert site.swift("main:auditor", "GET", f"/{bucket}/a").status == 200
    assert site.swift("main:member", "GET", f"/{bucket}/a").status == 403


def test_the_report_hides_the_policy_names_of_another_account(site, bucket):
    name, _ = Iam(site, "alt:owner").user(deny("s3:*", Sid="Private"))
    assert "Private" not in report(site, bucket, f"alt:{name}")["read"][1]
    assert "Private" in report(site, bucket, f"alt:{name}", "main:root")["read"][1]


def test_a_key_ends_with_its_sessions_and_tokens(site, iam, bucket):
    name, signer = iam.user(allow("s3:*"))
    session, token = Iam(site, signer).sts("GetSessionToken").signer, log_in(site, signer).headers["x-auth-token"]

    def statuses():
        by_token = site.get(f"/v1/AUTH_main/{bucket}/a", {"x-auth-token": token}).status
        signed = [site.s3(each, "GET", f"/{bucket}/a").status for each in (signer, session)]
        return [*signed, by_token, log_in(site, signer).status]

    for status, expected in (("Inactive", [403, 400, 401, 401]), ("Active", [200] * 4)):
        iam("UpdateAccessKey", UserName=name, AccessKeyId=signer.access, Status=status)
        assert statuses() == expected
    assert site.get("/auth/v1.0", {"x-auth-user": signer.access, "x-auth-key": "wrong"}).status == 401
    iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    assert statuses() == [403, 400, 401, 401]


@pytest.mark.long
def test_bypassing_governance_needs_its_own_permission(nodes, iam):
    site = Site(nodes.proxy(consistency="strong"))
    bucket = site.bucket(x_amz_bucket_object_lock_enabled="true")
    lock = {"x_amz_object_lock_mode": "GOVERNANCE", "x_amz_object_lock_retain_until_date": "2099-01-01T00:00:00Z"}
    stored = site.s3("main:owner", "PUT", f"/{bucket}/a", content_md5="1B2M2Y8AsgTpgAmY7PhCfg==", **lock)
    target = f"/{bucket}/a?versionId={stored.headers['x-amz-version-id']}"
    for actions, status in ((["s3:Delete*"], 403), (["s3:Delete*", "s3:BypassGovernanceRetention"], 204)):
        signer = iam.user(allow(actions))[1]
        assert site.s3(signer, "DELETE", target, x_amz_bypass_governance_retention="true").status == status
