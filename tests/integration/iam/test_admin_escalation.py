"""No caller gains rights through MinIO's admin API that no policy has given."""

import json

import pytest

from objstore.proxy.s3.minio_admin.routes import ROUTES
from tests.s3.signing import Signer
from tests.support.iam import Iam, allow, deny, new_name, policy, trusting
from tests.support.minio_admin import SECRET, Admin

DENIED = "AccessDenied"
LATER = "2999-01-01T00:00:00Z"


@pytest.fixture(scope="module")
def admin(site):
    return Admin(site)


@pytest.fixture(scope="module")
def victim(admin):
    """A user with all admin actions, and one of its service accounts."""
    user = admin.user("consoleAdmin")
    return user.access, admin.service_account(targetUser=user.access).access


def allowed_routes(client, victim):
    """Returns the routes that do not refuse a request about the victim."""
    user, key = victim
    bodies = {"add-service-account": {"targetUser": user}, "update-group-members": {"group": "g", "members": [user]}}
    common = {"user": user, "users": user, "group": "g", "status": "disabled", "bucket": "absent"}
    found = set()
    for method, route in ROUTES:
        name = key if "service-account" in route or "access-key" in route else user
        if client.code(method, route, bodies.get(route), accessKey=name, **common) != DENIED:
            found.add(route)
    return found


def test_every_route_refuses_callers_without_its_action(site, admin, iam, victim):
    everything_else = admin.policy(
        allow("*"), deny("iam:*"), {"Effect": "Allow", "NotAction": "iam:*", "Resource": "*"}
    )
    callers = {
        "no policy": admin.user(),
        "wildcards": admin.user("readwrite", everything_else),
        "a Deny": admin.user("consoleAdmin", admin.policy(deny("admin:*", "arn:aws:s3:::other"))),
        "a key's policy": admin.service_account(allow("*")),
        "a session": iam.sts("GetSessionToken").signer,
        "an external user": "main:member",
        "an owner's key that expires": Signer("EXPIRING", "a-secret-of-some-length"),
    }
    bounded = callers["a boundary"] = admin.user("consoleAdmin")
    iam("PutUserPermissionsBoundary", UserName=bounded.access, PermissionsBoundary=iam.managed(allow("*")))
    for name, who in callers.items():
        assert allowed_routes(Admin(site, who), victim) == set(), name


def test_a_session_is_told_why_it_is_refused(site, admin, iam):
    user, limit = admin.user("consoleAdmin"), policy(allow("s3:*"))
    role = iam.role(trusting({"AWS": f"arn:aws:iam::main:user/{user.access}"}), allow("admin:*"))
    for arn, why in (("arn:xxx:xxx:xxx:xxxx", b"keys that outlast them"), (role, b"with a session policy")):
        session = Iam(site, user).sts("AssumeRole", RoleArn=arn, Policy=limit).signer
        answer = Admin(site, session).attempt("GET", "list-users")
        assert answer.status == 403 and why in answer.body


@pytest.mark.long
def test_an_action_allows_only_its_own_routes(site, admin, victim):
    client = Admin(site, admin.user(admin.policy(allow(["admin:ListGroups", "admin:EnableUser"], "arn:aws:s3:::*"))))
    assert allowed_routes(client, victim) == {"groups"}


def test_an_owner_reaches_no_user_of_another_account(site, victim):
    other, (user, key) = Admin(site, "alt:owner"), victim
    assert other.code("DELETE", "remove-user", accessKey=user) == "XMinioAdminNoSuchUser"
    assert other.code("PUT", "add-service-account", {"targetUser": user}) == "XMinioAdminNoSuchUser"
    assert other.attempt("POST", "update-service-account", {"newSecretKey": SECRET}, accessKey=key).status == 404


@pytest.mark.long
def test_a_service_account_has_what_both_its_user_and_its_policy_allow(site, admin, bucket):
    user = admin.user("readonly")
    own = Admin(site, user)
    wide, narrow = own.service_account(allow("s3:*")), own.service_account(allow("s3:GetObject", "arn:aws:s3:::x/*"))
    site.iam_keys[who := new_name()] = narrow
    session = Iam(site, narrow).sts("AssumeRole", Policy=policy(allow("s3:*"))).signer
    assert [site.s3(each, "GET", f"/{bucket}/a").status for each in (wide, narrow, session)] == [200, 403, 403]
    assert site.s3(wide, "PUT", f"/{bucket}/b").status == site.swift(who, "GET", f"/{bucket}/a").status == 403
    admin("PUT", "set-user-status", accessKey=user.access, status="disabled")
    assert site.s3(wide, "GET", f"/{bucket}/a").status == 403
    admin("DELETE", "remove-user", accessKey=user.access)
    admin("PUT", "add-user", {"secretKey": SECRET}, accessKey=user.access)
    assert b"InvalidAccessKeyId" in site.s3(wide, "GET", f"/{bucket}/a").body


@pytest.mark.long
def test_a_bucket_policy_or_a_role_does_not_widen_a_service_account(site, admin, iam):
    user, bucket = admin.user(), site.bucket()
    arn = f"arn:aws:iam::main:user/{user.access}"
    grant = policy(allow("s3:ListBucket", f"arn:aws:s3:::{bucket}", Principal={"AWS": arn}))
    assert site.s3("main:owner", "PUT", f"/{bucket}?policy", grant.encode()).status == 204
    narrow, role = Admin(site, user).service_account(allow("s3:GetObject")), iam.role(trusting({"AWS": arn}))
    assert [site.s3(each, "GET", f"/{bucket}").status for each in (user, narrow)] == [200, 403]
    assert [Iam(site, each).sts("AssumeRole", RoleArn=role).code for each in (user, narrow)] == ["", DENIED]


@pytest.mark.parametrize(
    "limit", [{"policy": json.loads(policy(allow(["admin:*", "s3:Get*"])))}, {"expiration": LATER}]
)
def test_threat_cve_2025_62506_a_limited_key_cannot_obtain_an_unlimited_one(site, admin, limit):
    user = admin.user("consoleAdmin")
    limited = Admin(site, admin.service_account(targetUser=user.access, **limit))
    lifted = {"newPolicy": {}, "newExpiration": "1970-01-01T00:00:00Z"}
    assert limited.code("PUT", "add-service-account", {}) == DENIED
    assert limited.code("PUT", "add-service-account", {"targetUser": user.access}) == DENIED
    assert limited.code("POST", "update-service-account", lifted, accessKey=limited.signer.access) == DENIED
    assert limited.code("PUT", "add-user", {"secretKey": "taken over"}, accessKey=user.access) == DENIED


@pytest.mark.long
@pytest.mark.parametrize("limit", [{"policy": json.loads(policy(allow(["iam:*", "sts:*"])))}, {"expiration": LATER}])
def test_a_limited_key_and_its_sessions_get_no_key_of_their_user_from_iam(site, admin, iam, limit):
    name = admin.user(admin.policy(allow(["iam:*", "sts:*"]))).access
    limited = Iam(site, admin.service_account(targetUser=name, **limit))
    role = iam.role(trusting({"AWS": f"arn:aws:iam::main:user/{name}"}), allow(["iam:*", "admin:*"]))
    of_role = limited.sts("AssumeRole", RoleArn=role).signer
    for client in (limited, Iam(site, limited.sts("AssumeRole").signer), Iam(site, of_role)):
        assert client.attempt("CreateAccessKey", UserName=name).code == DENIED
        assert client.attempt("UpdateAccessKey", UserName=name, AccessKeyId=name, Status="Active").code == DENIED
    assert Admin(site, of_role).code("PUT", "add-service-account", {"targetUser": name}) == DENIED
    assert limited.attempt("CreateAccessKey").code == DENIED
    assert limited.attempt("CreateAccessKey", UserName=admin.user().access).code == ""
    assert Iam(site, admin.service_account(targetUser=name)).attempt("CreateAccessKey").code == ""


def test_the_user_that_stands_for_an_owner_has_only_service_accounts(site, admin, iam):
    expiring, full = admin.service_account(expiration=LATER), admin.service_account()
    assert Iam(site, expiring).attempt("CreateAccessKey").code == DENIED
    assert Iam(site, full).attempt("CreateAccessKey").code == "InvalidInput"
    assert iam.attempt("CreateAccessKey", UserName="owner+keys").code == "InvalidInput"


def test_a_user_manages_only_its_own_keys(site, admin, iam):
    user = admin.user()
    own = Admin(site, user)
    service = Admin(site, own.service_account())
    assert service.code("PUT", "add-user", {"secretKey": "taken over"}, accessKey=user.access) == DENIED
    assert service.code("PUT", "add-user", {"secretKey": SECRET}, accessKey=service.signer.access) != ""
    assert Admin(site, Iam(site, user).sts("AssumeRole").signer).code("PUT", "add-service-account", {}) == DENIED
    assert own.code("PUT", "add-service-account", {"targetUser": "main:owner"}) == DENIED
    assert own.code("DELETE", "delete-service-account", accessKey=user.access) != ""
    assert own.code("DELETE", "delete-service-account", accessKey=service.signer.access) == ""
    admin.attach(user.access, admin.policy({"Effect": "Deny", "Action": "admin:CreateServiceAccount"}))
    assert own.code("PUT", "add-service-account", {}) == DENIED
    assert own.code("PUT", "add-user", {"secretKey": "its new secret"}, accessKey=user.access) == ""
    assert Admin(site, iam.user(allow("s3:*"))[1]).code("PUT", "add-service-account", {}) == DENIED


@pytest.mark.long
def test_the_service_accounts_of_an_owner_are_for_owners_and_never_administer_the_cluster(site, admin, bucket):
    key, delegate = Admin(site, "main:root").service_account(), Admin(site, admin.user("consoleAdmin"))
    assert site.s3(key, "GET", f"/{bucket}/a").status == 200
    assert Admin(site, key)("GET", "info")["servers"][0]["drives"] == []
    assert delegate.code("POST", "update-service-account", {"newSecretKey": SECRET}, accessKey=key.access) == DENIED
    assert delegate.code("PUT", "add-user", {"secretKey": SECRET}, accessKey="root+keys") != ""
    for name in ("root+keys", "main:root", "root"):
        assert delegate.code("PUT", "add-service-account", {"targetUser": name}) == "XMinioAdminNoSuchUser"


@pytest.mark.long
@pytest.mark.parametrize("who", ["main:owner", "main:second"])
def test_an_owner_lists_and_removes_the_service_accounts_of_all_owners(site, admin, who):
    def listings(client):
        by_user = [client("GET", "list-access-keys-bulk", **query) for query in ({}, {"all": "true"})]
        found = [[key for keys in each.values() for key in keys["serviceAccounts"]] for each in by_user]
        found.append(client("GET", "list-service-accounts")["accounts"])
        return [[each["parentUser"] for each in keys if each["accessKey"] == key_id] for keys in found]

    owner, key_id = Admin(site, who), Admin(site, "main:root").service_account().access
    assert listings(owner) == [["main:root"]] * 3
    assert listings(Admin(site, admin.user("consoleAdmin"))) == listings(Admin(site, "alt:owner")) == [[]] * 3
    owner("DELETE", "delete-service-account", accessKey=key_id)
    assert listings(owner) == [[]] * 3


def test_a_user_of_the_configuration_cannot_be_taken_over(admin, iam):
    assert admin.code("PUT", "add-user", {"secretKey": SECRET}, accessKey="second") == "XMinioInvalidIAMCredentials"
    iam("CreateUser", UserName="second")
    assert admin.code("PUT", "add-service-account", {"targetUser": "second"}) == "XMinioInvalidIAMCredentials"
    assert admin.code("DELETE", "remove-user", accessKey="second") == "XMinioAdminInvalidArgument"
    iam("DeleteUser", UserName="second")


@pytest.mark.long
def test_a_user_without_admin_actions_cannot_fill_the_directory(site, admin, monkeypatch):
    monkeypatch.setattr("objstore.proxy.s3.minio_admin.service_accounts._OWN_MAX", 2)
    own = Admin(site, admin.user())
    assert [own.code("PUT", "add-service-account", {}) for _ in range(3)] == ["", "", "LimitExceeded"]
