"""Features that act beside the main authorization check must not let a caller escape the caller's policies."""

import json
from contextlib import contextmanager

import pytest

from tests.integration.iam.test_api import by_token
from tests.integration.iam.test_policies import bucket_with, swift
from tests.integration.iam.test_roles import WEB_IDENTITY, assume
from tests.support.both_apis import USERS, Site
from tests.support.iam import Iam, allow, deny, new_name, policy, trusting

pytestmark = pytest.mark.long
ORIGINAL_TIME = {"x-amz-objstore-modified": "1000000000"}


@contextmanager
def policies_of(iam, name, *statements):
    """Gives identity policies to a user of the configuration."""
    iam("CreateUser", UserName=name)
    iam("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
    try:
        yield
    finally:
        iam("DeleteUserPolicy", UserName=name, PolicyName="own")
        iam("DeleteUser", UserName=name)


@contextmanager
def account_acl(site, level, user):
    assert site.swift("main:owner", "POST", "", x_account_access_control=json.dumps({level: [user]})).status == 204
    try:
        yield
    finally:
        site.swift("main:owner", "POST", "", x_account_access_control="{}")


def session(iam, *statements, role=None):
    """Returns credentials with a session policy, for a role or else for the caller."""
    named = {"RoleArn": role} if role else {}
    return iam.sts("AssumeRole", Policy=policy(*statements), **named).signer


def test_a_service_token_does_not_escape_the_policies_of_its_user(site, iam):
    bucket = site.bucket()
    site.s3("main:owner", "PUT", f"/{bucket}/a", b"content")
    site.swift("main:owner", "POST", f"/{bucket}", x_container_read="main:member")
    lent = {"x_service_token": site._token("main:member")}

    def statuses():
        return [site.swift("alt:guest", "GET", f"/{bucket}/a", **lent).status,
                site.s3("alt:guest", "GET", f"/{bucket}/a", **lent).status]  # fmt: skip

    assert statuses()[0] == 200
    with policies_of(iam, "member", deny("s3:GetObject")):
        assert statuses() == [403, 403]


def test_a_service_user_with_policies_still_supplies_the_required_group(nodes, iam):
    composite = {"reseller_prefix": "AUTH, SERVICE", "SERVICE_require_group": ".service"}
    site = Site(nodes.proxy(), USERS | composite | {"user_main_images": "secret .service"})
    user, service = {"x-auth-token": site._token("main:owner")}, {"x-service-token": site._token("main:images")}
    with policies_of(Iam(site), "images", allow("s3:ListAllMyBuckets")):
        assert [site.get("/v1/SERVICE_main", each).status for each in (user, user | service)] == [403, 204]


@pytest.mark.parametrize("kind", ["identity policy", "session of a role", "session of an owner"])
def test_a_deny_on_the_archive_stops_a_delete_from_restoring_a_version(site, iam, kind):
    bucket, archive = site.bucket(), site.bucket()
    site.swift("main:owner", "POST", f"/{bucket}", x_versions_location=archive)
    for body in (b"secret", b"public"):
        site.swift("main:owner", "PUT", f"/{bucket}/a", body)
    statements = allow("s3:*"), deny("s3:GetObject", f"arn:aws:s3:::{archive}/*")
    role = iam.role(trusting({"AWS": "main"}), allow("s3:*")) if kind == "session of a role" else None
    signer = iam.user(*statements)[1] if kind == "identity policy" else session(iam, *statements, role=role)
    assert site.s3(signer, "DELETE", f"/{bucket}/a").status == 403
    assert site.s3(signer, "GET", f"/{bucket}/a").body == b"public"


@pytest.mark.parametrize("header", ["x_history_location", "x_versions_location"])
def test_a_user_with_policies_cannot_archive_objects_into_a_readable_container(site, iam, header):
    secret, readable = site.bucket(), site.bucket()
    with account_acl(site, "read-write", "main:member"):
        with policies_of(iam, "member", deny("s3:GetObject", f"arn:aws:s3:::{secret}/*")):
            refused = site.swift("main:member", "POST", f"/{secret}", **{header: readable})
        assert (refused.status, b"identity policies" in refused.body) == (403, True)
        assert site.swift("main:member", "POST", f"/{secret}", **{header: readable}).status == 204


def test_an_account_acl_does_not_let_a_user_of_the_same_account_manage_identities(site, iam):
    with account_acl(site, "admin", "main:member"), policies_of(iam, "member", deny("s3:GetObject")):
        assert by_token(site, "main:member", "DeleteUserPolicy", UserName="member", PolicyName="own").status == 403


@pytest.mark.parametrize("is_versioned", [False, True])
def test_only_an_owner_without_a_session_policy_sets_the_modification_time(site, iam, is_versioned):
    bucket = site.bucket()
    if is_versioned:
        site.swift("main:owner", "POST", f"/{bucket}", x_versions_enabled="true")
    for signer in (iam.user(allow("*"))[1], session(iam, allow("s3:PutObject"))):
        refused = site.s3(signer, "PUT", f"/{bucket}/a", **ORIGINAL_TIME)
        assert (refused.status, b"--new-times" in refused.body) == (403, True)
    assert site.s3(iam.sts("GetSessionToken").signer, "PUT", f"/{bucket}/a", **ORIGINAL_TIME).status == 200


def test_deleting_an_account_ends_its_keys_and_sessions(nodes):
    users = {"user_main_root": "secret .reseller_admin", "user_leaving_owner": "secret .admin"}
    site = Site(nodes.proxy(allow_account_management="true"), USERS | users)
    iam, root = Iam(site, "leaving:owner"), {"x-auth-token": site._token("main:root")}
    signers = [iam.user()[1], iam.sts("AssumeRole", RoleArn=iam.role(trusting({"AWS": "leaving"}))).signer]
    assert [Iam(site, each).sts("GetCallerIdentity").status for each in signers] == [200, 200]
    assert site.request("DELETE", "/v1/AUTH_leaving", root).status == 204
    assert [Iam(site, each).sts("GetCallerIdentity").status for each in signers] == [403, 403]
    assert iam("ListUsers").all("UserName") == []


def test_a_bucket_policy_must_name_the_account_of_an_iam_user(site, iam):
    name, bucket = iam.user()[0], site.bucket()

    def put(principal):
        statement = deny("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal={"AWS": principal})
        return site.s3("main:owner", "PUT", f"/{bucket}?policy", policy(statement).encode())

    refused = put(f"arn:aws:iam:::user/{name}")
    assert (refused.status, f"arn:aws:iam::main:user/{name}".encode() in refused.body) == (400, True)
    assert [put(each).status for each in (f"arn:aws:iam::main:user/{name}", "arn:aws:iam:::user/alt")] == [204, 204]


def test_a_condition_on_tags_can_allow_a_rename(site, iam):
    name = iam.user(Tags__member__1__Key="team", Tags__member__1__Value="red")[0]
    of_team = {"StringEquals": {"aws:ResourceTag/team": "red"}}
    manager = Iam(site, iam.user(allow("iam:UpdateUser", Condition=of_team))[1])
    manager("UpdateUser", UserName=name, NewUserName=new_name())


# Web identities


def test_a_provider_does_not_admit_an_issuer_that_differs_in_case(nodes, issuer):
    other = issuer.url.replace("realm", "REALM")
    site = Site(nodes.proxy(), {"user_cased_owner": "secret .admin"}, openid_issuers=f"{issuer.url}, {other}")
    iam = Iam(site, "cased:owner")
    provider = iam("CreateOpenIDConnectProvider", Url=other, ClientIDList__member__1="app")["OpenIDConnectProviderArn"]
    role = iam.role(trusting({"Federated": provider}, WEB_IDENTITY))
    assert assume(site, role, issuer.token()).code == "InvalidIdentityToken"


def test_wildcards_and_variables_in_a_claim_are_plain_text(nodes, issuer):
    site = Site(nodes.proxy(), {"user_claims_owner": "secret .admin"}, openid_issuers=issuer.url)
    iam, bucket = Iam(site, "claims:owner"), new_name("homes")
    site.s3("claims:owner", "PUT", f"/{bucket}")
    provider = iam("CreateOpenIDConnectProvider", Url=issuer.url, ClientIDList__member__1="app")
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{{issuer.name}:sub}}/*")
    role = iam.role(trusting({"Federated": provider["OpenIDConnectProviderArn"]}, WEB_IDENTITY), home)
    for subject in ("*", "???", f"${{{issuer.name}:aud}}"):
        signer = assume(site, role, issuer.token(sub=subject)).signer
        assert site.s3(signer, "PUT", f"/{bucket}/app/x").status == 403


# The causes in error messages


def test_a_refusal_names_the_action_and_the_kind_of_rule_in_both_apis(site, iam, bucket):
    boundary, alt = iam.managed(allow("s3:ListBucket")), Iam(site, "alt:owner")
    denying = bucket_with(site, deny("s3:GetObject", Principal="*"))
    cases = [
        (iam.user(), bucket, "no identity policy, bucket policy or ACL allows it"),
        (iam.user(allow("*"), deny("s3:Get*")), bucket, "an identity policy or the permissions boundary denies it"),
        (iam.user(allow("*"), PermissionsBoundary=boundary), bucket, "the permissions boundary does not allow it"),
        (iam.user(allow("*")), denying, "policy denies it"),
        (alt.user(), bucket, "access to another account needs an identity policy"),
    ]
    for (_, signer), name, cause in cases:
        for response in (site.s3(signer, "GET", f"/{name}/a"), swift(site, signer, "GET", f"/{name}/a")):
            assert response.status == 403
            assert b"needs s3:GetObject" in response.body
            assert cause.encode() in response.body
    assert b"session policy" in site.s3(session(iam, allow("s3:PutObject")), "GET", f"/{bucket}/a").body
    assert b"policy" not in site.s3(alt.user(allow("*"))[1], "GET", f"/{denying}/a").body


def test_a_refusal_of_iam_names_the_kind_of_rule(site, iam):
    role = iam.role(trusting({"AWS": "main"}), allow("*"))
    cases = {
        "This needs an identity policy": iam.user(allow("s3:*"))[1],
        "denies it": iam.user(allow("*"), deny("iam:*"))[1],
        "boundary does not allow it": iam.user(allow("*"), PermissionsBoundary=iam.managed(allow("s3:*")))[1],
        "session policy": session(iam, allow("*"), role=role),
    }
    for cause, signer in cases.items():
        assert cause in Iam(site, signer).attempt("ListUsers")["Message"]
