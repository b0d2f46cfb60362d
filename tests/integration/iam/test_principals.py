"""Policies name users and roles by their IDs, and creating an identity changes no other principal."""

import json
from urllib.parse import unquote

import pytest

from objstore.core.long_values import split_long_value
from objstore.proxy.authz.bucket_access import POLICY
from objstore.proxy.authz.iam.directory import IamDirectory, IamIdentity
from objstore.proxy.authz.iam.principal import ExternalUser
from tests.support.both_apis import Site
from tests.support.iam import Iam, allow, deny, new_name, policy, trusting

OWNER = "main:owner"
IN_MAIN = "arn:aws:iam::main:"
DENY_ALL = "arn:aws:iam::aws:policy/AWSDenyAll"
TAG = {"Tags__member__1__Key": "team", "Tags__member__1__Value": "red"}


@pytest.fixture
def own_bucket(site):
    name = site.bucket()
    site.s3(OWNER, "PUT", f"/{name}/a", b"content")
    return name


def document(bucket, effect, arn, element="Principal"):
    return policy(
        {"Effect": effect, element: {"AWS": arn}, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    )


def put(site, bucket, *arguments):
    return site.s3(OWNER, "PUT", f"/{bucket}?policy", document(bucket, *arguments).encode())


def shown(site, bucket):
    return json.loads(site.s3(OWNER, "GET", f"/{bucket}?policy").body)["Statement"][0]["Principal"]["AWS"]


def reads(site, bucket, *callers):
    return [site.s3(each, "GET", f"/{bucket}/a").status == 200 for each in callers]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("account", "effect", "element", "expected"),
    [
        ("main", "Allow", "Principal", [True, False]),
        ("main", "Deny", "Principal", [False, True]),
        ("main", "Deny", "NotPrincipal", [True, False]),
        ("alt", "Allow", "Principal", [True, False]),
    ],
)
def test_a_bucket_policy_follows_a_renamed_user_and_not_the_name(site, own_bucket, account, effect, element, expected):
    iam, own = Iam(site, f"{account}:owner"), [allow("s3:GetObject")] * (effect == "Deny" or account == "alt")
    name, first = iam.user(*own)
    assert put(site, own_bucket, effect, f"arn:aws:iam::{account}:user/{name}", element).status == 204
    iam("UpdateUser", UserName=name, NewUserName=f"{name}-b", NewPath="/moved/")
    assert reads(site, own_bucket, first, iam.user(*own, name=name)[1]) == expected


@pytest.mark.long
def test_a_policy_that_is_read_and_stored_again_grants_nothing_to_a_later_user(site, iam, own_bucket):
    name, signer = iam.user()
    put(site, own_bucket, "Allow", f"{IN_MAIN}user/{name}")
    assert site.s3(OWNER, "GET", f"/{own_bucket}?policy").body.decode() == document(
        own_bucket, "Allow", f"{IN_MAIN}user/{name}"
    )
    iam("UpdateUser", UserName=name, NewPath="/moved/")
    assert shown(site, own_bucket) == f"{IN_MAIN}user/moved/{name}"
    iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    iam("DeleteUser", UserName=name)
    later = iam.user(name=name)[1]
    assert reads(site, own_bucket, later) == [False] and shown(site, own_bucket).startswith("AIDA")
    assert put(site, own_bucket, "Allow", shown(site, own_bucket)).status == 204
    assert reads(site, own_bucket, later) == [False]


@pytest.mark.long
def test_a_later_role_of_the_same_name_is_not_matched(site, iam, own_bucket):
    name, trust = new_name(), trusting({"AWS": "main"})
    arn = iam("CreateRole", RoleName=name, AssumeRolePolicyDocument=trust)["Arn"]
    put(site, own_bucket, "Allow", arn)
    assert reads(site, own_bucket, iam.sts("AssumeRole", RoleArn=arn).signer) == [True]
    iam("DeleteRole", RoleName=name)
    iam("CreateRole", RoleName=name, AssumeRolePolicyDocument=trust)
    assert reads(site, own_bucket, iam.sts("AssumeRole", RoleArn=arn).signer) == [False]


def test_a_trust_policy_follows_a_renamed_user_and_not_the_name(site, iam):
    name, first = iam.user()
    arn = iam.role(trusting({"AWS": f"arn:aws:iam:::user/{name}"}))
    iam("UpdateUser", UserName=name, NewUserName=f"{name}-b")
    callers = (first, iam.user(name=name)[1])
    assert [Iam(site, each).sts("AssumeRole", RoleArn=arn).status for each in callers] == [200, 403]
    trust = iam("GetRole", RoleName=arn.rpartition("/")[2])["AssumeRolePolicyDocument"]
    assert f'"{IN_MAIN}user/{name}-b"' in unquote(trust)


@pytest.mark.long
@pytest.mark.parametrize("effect", ["Allow", "Deny"])
def test_an_arn_must_have_the_path_of_its_user_or_role(site, iam, own_bucket, effect):
    name, _ = iam.user(Path="/team/")
    iam("CreateRole", RoleName=name, Path="/team/", AssumeRolePolicyDocument=trusting({"AWS": "main"}))
    for kind in ("user", "role"):
        for path in ("/", "/other/"):
            assert (
                f"Write {IN_MAIN}{kind}/team/{name}".encode()
                in put(site, own_bucket, effect, f"{IN_MAIN}{kind}{path}{name}").body
            )
        assert put(site, own_bucket, effect, f"{IN_MAIN}{kind}/team/{name}").status == 204


@pytest.mark.parametrize("arn", [f"{IN_MAIN}user/absent", f"{IN_MAIN}role/absent", f"{IN_MAIN}user/a/member", "mian"])
def test_a_deny_for_a_principal_that_does_not_exist_is_refused(site, iam, own_bucket, arn):
    assert b"does not exist" in put(site, own_bucket, "Deny", arn).body
    trust = trusting({"AWS": arn}, Effect="Deny")
    assert "does not exist" in iam.attempt("CreateRole", RoleName="refused", AssumeRolePolicyDocument=trust)["Message"]


@pytest.mark.long
def test_an_allow_for_a_user_who_does_not_exist_matches_no_later_iam_user(site, iam, own_bucket):
    name = new_name()
    assert put(site, own_bucket, "Allow", f"{IN_MAIN}user/{name}").status == 204
    assert reads(site, own_bucket, iam.user(name=name)[1]) == [False]


@pytest.mark.long
def test_an_external_user_is_matched_by_name_with_and_without_an_entry(site, iam, own_bucket):
    arn = iam("CreateUser", UserName="member", Path="/people/")["Arn"]
    put(site, own_bucket, "Allow", arn)
    assert reads(site, own_bucket, "main:member") == [True]
    iam("DeleteUser", UserName="member")
    assert reads(site, own_bucket, "main:member") == [True]
    put(site, own_bucket, "Deny", f"{IN_MAIN}user/Second")
    assert reads(site, own_bucket, "main:second", OWNER) == [False, True]


@pytest.mark.long
def test_a_policy_of_an_earlier_release_matches_only_its_users_by_name(site, iam, own_bucket):
    (other, _), name = iam.user(), new_name()
    put(site, own_bucket, "Allow", f"{IN_MAIN}user/{other}")  # Its bindings remain.
    pieces = split_long_value(f"x-container-sysmeta-{POLICY}", document(own_bucket, "Allow", f"{IN_MAIN}user/{name}"))
    assert site.system.request("POST", f"/v1/AUTH_main/{own_bucket}", pieces).status == 204
    signer = iam.user(name=name)[1]
    assert reads(site, own_bucket, signer) == [False] and shown(site, own_bucket).startswith("AIDA")
    site.identities.change("AUTH_main", "main", lambda directory: setattr(directory.users[name], "is_bound", False))
    assert reads(site, own_bucket, signer) == [True] and shown(site, own_bucket) == f"{IN_MAIN}user/{name}"


def test_a_user_of_an_earlier_release_gets_one_lasting_id():
    stored = IamDirectory("AUTH_main", "main", {"ann": IamIdentity(name="ann", created_s=1)}).dump()
    directory, first_id = IamDirectory.parse(stored), IamDirectory.parse(stored).users["ann"].id
    directory.users["ann"].name = "anna"
    assert first_id and IamDirectory.parse(directory.dump()).users["ann"].id == first_id


def test_a_void_deny_is_refused_in_every_call_that_stores_a_policy(site, iam):
    void, (name, _), arn = policy(deny("s3:DeleteObjects")), iam.user(), iam.managed(allow("s3:*"))
    results = [
        iam.attempt("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=void),
        iam.attempt("CreatePolicy", PolicyName="refused", PolicyDocument=void),
        iam.attempt("CreatePolicyVersion", PolicyArn=arn, PolicyDocument=void),
        iam.sts("AssumeRole", Policy=void),
    ]
    assert {(each.code, "s3:DeleteObject." in each["Message"]) for each in results} == {
        ("MalformedPolicyDocument", True)
    }


# Creating and renaming


@pytest.fixture(scope="module")
def delegate(site, iam):
    return Iam(site, iam.user(allow("iam:*"))[1])


@pytest.mark.parametrize("name", ["second", "SECOND"])
def test_no_new_or_renamed_user_changes_an_owner(site, iam, delegate, bucket, name):
    confined, _ = iam.user(deny("*"))
    for caller in (iam, delegate):
        assert caller.attempt("CreateUser", UserName=name, PermissionsBoundary=DENY_ALL).code == "EntityAlreadyExists"
        assert caller.attempt("CreateUser", UserName=name, **TAG).code == "EntityAlreadyExists"
        keyless = caller("CreateUser", UserName=new_name(), PermissionsBoundary=DENY_ALL)["UserName"]
        assert caller.attempt("UpdateUser", UserName=keyless, NewUserName=name).code == "EntityAlreadyExists"
    assert iam.attempt("UpdateUser", UserName=confined, NewUserName=name).status != 200
    assert reads(site, bucket, "main:second") == [True]


@pytest.mark.long
def test_a_delegate_reaches_an_external_user_only_under_that_users_arn(site, iam, delegate):
    assert delegate.attempt("CreateUser", UserName="second", Path="/team/").code == "EntityAlreadyExists"
    assert delegate.attempt("CreateUser", UserName="Second").code == "EntityAlreadyExists"
    delegate("CreateUser", UserName="second")
    for change in ({"NewUserName": new_name()}, {"NewPath": "/team/"}):
        assert delegate.attempt("UpdateUser", UserName="second", **change).code == "AccessDenied"
    delegate("DeleteUser", UserName="second")


def test_an_entry_without_policies_changes_nothing_for_its_external_user():
    directory = IamDirectory("AUTH_main", "main", {"ann": IamIdentity(name="ann", created_s=1)})
    assert directory.external_principal(ExternalUser("AUTH_main", "main", "ann", ())) is None


@pytest.mark.long
def test_a_user_whom_a_delegate_created_lends_no_policies_to_a_later_external_user(nodes, iam, delegate, bucket):
    for name, creator in (("hired", delegate), ("expected", iam)):
        creator("CreateUser", UserName=name)
        creator("AttachUserPolicy", UserName=name, PolicyArn=DENY_ALL)
    later = Site(nodes.proxy(), {"user_main_hired": "secret .admin", "user_main_expected": "secret .admin"})
    assert reads(later, bucket, "main:hired", "main:expected") == [True, False]


def test_only_an_owner_makes_a_group_external(site, iam, delegate, bucket):
    name = new_name()
    delegate("CreateGroup", GroupName=name)
    delegate("AttachGroupPolicy", GroupName=name, PolicyArn=DENY_ALL)
    change = {"NewGroupName": "main", "NewPath": "/external/"}
    assert delegate.attempt("UpdateGroup", GroupName=name, **change).code == "AccessDenied"
    assert reads(site, bucket, OWNER) == [True]


def test_a_delegate_cannot_replace_the_implicit_role_of_an_owner(iam, delegate):
    created = delegate.attempt("CreateRole", RoleName="owner", AssumeRolePolicyDocument=trusting({"AWS": "alt"}))
    assert created.code == "EntityAlreadyExists"
    assert iam.sts("AssumeRole", RoleArn=f"{IN_MAIN}role/owner").status == 200


def test_the_users_of_a_keystone_project_are_recognized_by_the_form_of_their_ids(nodes):
    project, user = "a1" * 16, "b2" * 16
    site = Site(nodes.proxy(), {f"user_{project}_owner": "secret .admin"})
    iam = Iam(site, f"{project}:owner")
    assert site.s3(f"{project}:owner", "PUT", "/of-a-project").status == 200
    assert iam.attempt("CreateUser", UserName=user.upper(), PermissionsBoundary=DENY_ALL).code == "EntityAlreadyExists"
    iam.role(trusting({"AWS": f"arn:aws:iam::{project}:user/{user}"}, Effect="Deny"))
