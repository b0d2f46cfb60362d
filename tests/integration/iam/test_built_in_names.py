"""A user of `mc admin` may have the name of a built-in user, and is still another user."""

import pytest

from tests.s3.signing import Signer
from tests.support.both_apis import USERS, Site
from tests.support.iam import Iam, allow
from tests.support.minio_admin import SECRET, Admin

ROOT = "admin:owner"


@pytest.fixture(scope="module")
def site(nodes):
    built_in = {"user_admin_owner": "secret .admin .reseller_admin", "user_admin_admin": "secret .admin"}
    found = Site(nodes.proxy(), USERS | built_in)
    assert found.s3(ROOT, "PUT", "/homes").status == 200
    return found


@pytest.fixture
def root(site):
    return Admin(site, ROOT)


@pytest.fixture(params=["admin", "owner"])
def user(request, root):
    for secret in ("an earlier secret", SECRET):
        root("PUT", "add-user", {"secretKey": secret}, accessKey=request.param)
    yield Signer(request.param, SECRET)
    root("DELETE", "remove-user", accessKey=request.param)


def test_the_user_has_only_its_policies_and_its_own_name_in_them(site, root, user):
    assert site.s3(user, "PUT", f"/homes/{user.access}/a").status == 403
    root.attach(user.access, root.policy(allow("s3:PutObject", "arn:aws:s3:::homes/${aws:username}/*")))
    assert [site.s3(user, "PUT", f"/homes/{folder}/a").status for folder in (user.access, "other")] == [200, 403]
    assert Admin(site, user).code("GET", "groups") == "AccessDenied"


def test_a_grant_to_the_built_in_user_does_not_reach_it(site, root, user):
    root.attach(user.access, "readwrite")
    bucket, built_in = site.bucket(), f"admin:{user.access}"
    assert site.swift("main:owner", "POST", f"/{bucket}", x_container_read=built_in).status == 204
    site.iam_keys[own := f"{built_in}+minio"] = user
    assert [site.swift(who, "GET", f"/{bucket}").status for who in (built_in, own)] == [204, 403]


def test_the_policies_of_the_built_in_user_stay_apart(site, root):
    iam = Iam(site, ROOT)
    iam("CreateUser", UserName="admin")
    root("PUT", "add-user", {"secretKey": SECRET}, accessKey="admin")
    root.attach("admin", "readonly")
    assert root("GET", "user-info", accessKey="admin")["policyName"] == "readonly"
    root("DELETE", "remove-user", accessKey="admin")
    iam("DeleteUser", UserName="admin")  # This fails if the entry has got a key or a policy, or is gone.
