"""The actions of the IAM API: their results, their errors, and who may call them."""

import json
from urllib.parse import unquote

import pytest

from tests.s3.signing import Signer
from tests.support.iam import FORM, Iam, Result, allow, deny, form, new_name, policy, trusting

pytestmark = pytest.mark.long
READ_ONLY = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
ANYTHING = policy(allow("s3:*"))


def by_token(site, who, action, account="AUTH_main", **parameters):
    headers = {"content-type": FORM, **({"x-auth-token": site._token(who)} if who else {})}
    answer = site.request("POST", f"/v1/{account}", headers, form(action, **parameters), "iam")
    return Result(answer.status, answer.body)


def test_a_user_is_deleted_only_after_its_keys_policies_and_memberships(iam):
    (name, signer), group = iam.user(allow("s3:*"), Path="/team/"), new_name()
    iam("CreateGroup", GroupName=group)
    iam("AddUserToGroup", GroupName=group, UserName=name)
    iam("AttachUserPolicy", UserName=name, PolicyArn=READ_ONLY)
    assert iam("GetUser", UserName=name.upper())["Arn"] == f"arn:aws:iam::main:user/team/{name}"
    assert iam.attempt("DeleteGroup", GroupName=group).code == "DeleteConflict"
    for action, parameters in (
        ("DetachUserPolicy", {"PolicyArn": READ_ONLY}),
        ("DeleteUserPolicy", {"PolicyName": "own"}),
        ("DeleteAccessKey", {"AccessKeyId": signer.access}),
        ("RemoveUserFromGroup", {"GroupName": group}),
    ):
        assert iam.attempt("DeleteUser", UserName=name).code == "DeleteConflict"
        iam(action, UserName=name, **parameters)
    iam("DeleteUser", UserName=name)
    assert iam.attempt("GetUser", UserName=name).code == "NoSuchEntity"


def test_renaming_keeps_keys_and_memberships(site, iam, bucket):
    (name, signer), group = iam.user(), new_name()
    iam("CreateGroup", GroupName=group)
    iam("AttachGroupPolicy", GroupName=group, PolicyArn=READ_ONLY)
    iam("AddUserToGroup", GroupName=group, UserName=name)
    iam("UpdateGroup", GroupName=group, NewGroupName=f"{group}-b")
    iam("UpdateUser", UserName=name, NewUserName=f"{name}-b")
    assert iam("GetGroup", GroupName=f"{group}-b").all("UserName") == [f"{name}-b"]
    assert site.s3(signer, "GET", f"/{bucket}/a").status == 200


def test_the_default_version_of_a_managed_policy_applies(site, iam, bucket):
    (name, signer), arn = iam.user(), iam.managed(allow("s3:GetObject"))
    iam("AttachUserPolicy", UserName=name, PolicyArn=arn)
    iam("CreatePolicyVersion", PolicyArn=arn, PolicyDocument=policy(allow("s3:PutObject")))
    assert site.s3(signer, "GET", f"/{bucket}/a").status == 200
    iam("SetDefaultPolicyVersion", PolicyArn=arn, VersionId="v2")
    assert site.s3(signer, "GET", f"/{bucket}/a").status == 403
    assert iam("ListPolicyVersions", PolicyArn=arn).all("VersionId") == ["v2", "v1"]
    assert iam("ListEntitiesForPolicy", PolicyArn=arn).all("UserName") == [name]
    document = iam("GetPolicyVersion", PolicyArn=arn.replace(":::", "::main:"), VersionId="v1")["Document"]
    assert unquote(document) == policy(allow("s3:GetObject"))
    assert iam.attempt("DeletePolicyVersion", PolicyArn=arn, VersionId="v2").code == "DeleteConflict"
    assert iam.attempt("DeletePolicy", PolicyArn=arn).code == "DeleteConflict"


def test_listings_are_paged(iam):
    for name in ("c", "a", "b"):
        iam("CreateGroup", GroupName=f"paged-{name}", Path="/paged/")
    first = iam("ListGroups", PathPrefix="/paged/", MaxItems="2")
    second = iam("ListGroups", PathPrefix="/paged/", Marker=first["Marker"])
    assert (first.all("GroupName"), first["IsTruncated"]) == (["paged-a", "paged-b"], "true")
    assert (second.all("GroupName"), second["IsTruncated"]) == (["paged-c"], "false")


def test_tag_keys_ignore_case(iam):
    name, _ = iam.user(Tags__member__1__Key="Team", Tags__member__1__Value="a")
    iam("TagUser", UserName=name, Tags__member__1__Key="team", Tags__member__1__Value="b")
    assert iam("ListUserTags", UserName=name).all("Value") == ["b"]
    iam("UntagUser", UserName=name, TagKeys__member__1="TEAM")
    assert iam("ListUserTags", UserName=name).all("Value") == []


def with_document(text):
    return "CreatePolicy", {"PolicyName": "refused", "PolicyDocument": text}


REFUSED = {
    "a name that would add a group": ("CreateUser", {"UserName": "x,.reseller_admin"}, "ValidationError"),
    "a name with a colon": ("CreateRole", {"RoleName": "alt:owner"}, "ValidationError"),
    "a name with a line break": ("CreateUser", {"UserName": "ann\n"}, "ValidationError"),
    "a path with a comma": ("CreateUser", {"UserName": "x", "Path": "/a,b/"}, "ValidationError"),
    "an unknown parameter": ("CreateUser", {"UserName": "refused", "Colour": "red"}, "NotImplemented"),
    "an unknown action": ("CreateLoginProfile", {}, "NotImplemented"),
    "a missing boundary": ("CreateUser", {"UserName": "x", "PermissionsBoundary": READ_ONLY + "x"}, "NoSuchEntity"),
    "a change of AWS's policy": ("DeletePolicy", {"PolicyArn": READ_ONLY}, "AccessDenied"),
    "a tag on AWS's policy": ("TagPolicy", {"PolicyArn": READ_ONLY, "Tags.member.1.Key": "a"}, "AccessDenied"),
    "an issuer that is not configured": (
        "CreateOpenIDConnectProvider", {"Url": "https://issuer.invalid"}, "InvalidInput",
    ),
    "invalid JSON": (*with_document("{"), "MalformedPolicyDocument"),
    "a principal": (*with_document(policy(allow("s3:*", Principal="*"))), "MalformedPolicyDocument"),
    "a bucket's name as the resource": (*with_document(policy(allow("s3:*", "photos"))), "MalformedPolicyDocument"),
    "a key that no request has": (
        *with_document(policy(deny("s3:*", Condition={"StringEquals": {"s3:colour": "red"}}))),
        "MalformedPolicyDocument",
    ),
    "a long policy": (*with_document(policy(allow("s3:*", "arn:aws:s3:::" + "a" * 7000))), "LimitExceeded"),
    "a trust policy without a principal": (
        "CreateRole", {"RoleName": "x", "AssumeRolePolicyDocument": ANYTHING}, "MalformedPolicyDocument",
    ),
}  # fmt: skip


@pytest.mark.parametrize(("action", "parameters", "code"), REFUSED.values(), ids=REFUSED)
def test_a_refused_request_stores_nothing(nodes, iam, action, parameters, code):
    writes = len(nodes.asked("object", "PUT"))
    assert iam.attempt(action, **parameters).code == code
    assert len(nodes.asked("object", "PUT")) == writes


def test_a_policy_may_begin_with_a_byte_order_mark_and_name_other_services(iam):
    other = allow("kms:Decrypt", "arn:aws:kms:*:1:key/*", Condition={"StringEquals": {"kms:ViaService": "s3"}})
    iam("CreatePolicy", PolicyName=new_name(), PolicyDocument=f"\ufeff{policy(other)}\r\n")


# Who may call


def test_only_lasting_credentials_of_an_owner_need_no_policy(site, iam):
    callers = ["main:member", iam.user(allow("s3:*"))[1], Signer("EXPIRING", "a-secret-of-some-length")]
    callers += [iam.sts("GetSessionToken").signer, iam.sts("AssumeRole").signer]
    for who in callers:
        assert Iam(site, who).attempt("CreateUser", UserName="refused").code == "AccessDenied"
        assert Iam(site, who).attempt("ListUsers").code == "AccessDenied"
    assert Iam(site, Signer("main:owner", "wrong")).attempt("ListUsers").code == "SignatureDoesNotMatch"


def test_accounts_see_only_their_own_identities(site, iam):
    (name, _), arn, other = iam.user(), iam.managed(allow("s3:*")), Iam(site, "alt:owner")
    own, _ = other.user()
    assert other.attempt("CreateAccessKey", UserName=name).code == "NoSuchEntity"
    assert (
        other.attempt("AttachUserPolicy", UserName=own, PolicyArn=arn.replace(":::", "::main:")).code == "NoSuchEntity"
    )


def test_a_user_can_be_allowed_to_manage_only_their_own_keys(site, iam):
    name, signer = iam.user(allow("iam:*AccessKey*", "arn:aws:iam:::user/${aws:username}"))
    other, user = iam.user()[0], Iam(site, signer)
    assert user("CreateAccessKey")["UserName"] == name
    assert user.attempt("CreateAccessKey").code == "LimitExceeded"
    assert user.attempt("CreateAccessKey", UserName=other).code == "AccessDenied"
    assert user.attempt("CreateAccessKey", UserName="absent").code == "AccessDenied"
    assert user.attempt("AttachUserPolicy", UserName=name, PolicyArn=READ_ONLY).code == "AccessDenied"
    assert Iam(site, user.sts("GetSessionToken").signer).attempt("ListAccessKeys").code == "AccessDenied"


def test_conditions_confine_a_delegated_administrator(site, iam):
    boundary = iam.managed(allow("s3:Get*"))
    _, signer = iam.user(
        allow("iam:CreateUser", Condition={"ArnEquals": {"iam:PermissionsBoundary": boundary}}),
        allow("iam:AttachUserPolicy", Condition={"ArnEquals": {"iam:PolicyARN": READ_ONLY}}),
    )
    user, name = Iam(site, signer), new_name()
    assert user.attempt("CreateUser", UserName=name).code == "AccessDenied"
    tagged = {"PermissionsBoundary": boundary, "Tags.member.1.Key": "team"}
    assert user.attempt("CreateUser", UserName=name, **tagged).code == "AccessDenied"
    user("CreateUser", UserName=name, PermissionsBoundary=boundary)
    user("AttachUserPolicy", UserName=name, PolicyArn=READ_ONLY)
    assert user.attempt("AttachUserPolicy", UserName=name, PolicyArn=boundary).code == "AccessDenied"


def test_a_session_policy_also_confines_calls_of_iam(site, iam):
    arn = iam.role(trusting({"AWS": "main"}), allow("*"))
    assert Iam(site, iam.sts("AssumeRole", RoleArn=arn).signer).attempt("ListUsers").status == 200
    confined = iam.sts("AssumeRole", RoleArn=arn, Policy=ANYTHING).signer
    assert Iam(site, confined).attempt("CreateUser", UserName="refused").code == "AccessDenied"


def test_no_key_is_issued_in_the_name_of_a_configured_user(iam):
    name, _ = iam.user()
    assert iam.attempt("UpdateUser", UserName=name, NewUserName="root").code == "InvalidInput"
    iam("CreateUser", UserName="root")
    assert iam.attempt("CreateAccessKey", UserName="root").code == "InvalidInput"
    iam("DeleteUser", UserName="root")


@pytest.mark.parametrize(
    ("who", "account", "status"),
    [
        ("main:owner", "AUTH_main", 200),
        ("main:root", "AUTH_alt", 200),
        ("main:member", "AUTH_main", 403),
        ("alt:owner", "AUTH_main", 403),
        ("main:root", ".iam", 403),
        (None, "AUTH_main", 401),
    ],
)
def test_a_token_manages_its_own_account_and_a_cluster_administrators_any(site, who, account, status):
    assert by_token(site, who, "CreateGroup", account, GroupName=new_name()).status == status


def test_an_account_acl_does_not_grant_iam(site):
    acl = json.dumps({"admin": ["alt:guest"]})
    assert site.swift("main:owner", "POST", "", x_account_access_control=acl).status == 204
    try:
        assert by_token(site, "alt:guest", "ListUsers").status == 403
    finally:
        site.swift("main:owner", "POST", "", x_account_access_control="{}")
