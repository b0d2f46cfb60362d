"""The page of an account's IAM identities, and the console of an IAM user."""

import re

import pytest

from tests.s3.client import Client
from tests.support.cluster import until
from tests.support.iam import Result, allow, form, policy

pytestmark = pytest.mark.long


def iam_of(cluster, user):
    """Returns a function that calls the IAM API as a user, and requires the given status."""

    def call(action, status=200, **parameters):
        found, _, body = cluster.request("POST", "", form(action, **parameters), user=user, query="?iam")
        assert found == status, body
        return Result(found, body)

    return call


@pytest.fixture
def iam(cluster, user):
    return iam_of(cluster, user)


def bucket_policy(name):
    return policy(allow("s3:*", [f"arn:aws:s3:::{name}", f"arn:aws:s3:::{name}/*"]))


def creates(person, kind, name):
    person.presses(f"New {kind}")
    person.types("Name", name)
    person.presses("Create")


def shown_keys(person):
    """Returns the key pair of a new user, and closes its dialog."""
    person.sees("It will not be shown again.")
    keys = person.runs("return [...document.querySelectorAll('input[readonly]')].map((each) => each.value)")
    person.presses("Close")
    return keys


def token_for(cluster, key, secret):
    login = {"X-Auth-User": key, "X-Auth-Key": secret}
    return until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=login)[1].get("x-auth-token"), "a login")


def test_an_owner_creates_a_user_who_can_use_one_bucket(owner, stranger, cluster, ask, tmp_path):
    bucket = f"allowed-{owner.number}"
    ask("PUT", f"/{bucket}")
    ask("PUT", "/hidden")
    owner.follows("Users")
    owner.sees("No users yet.")
    owner.presses("New user")
    owner.types("Name", "<b>app</b>")
    assert "up to 64 letters, digits and the characters _+=.@-" in owner.why_disabled()
    owner.types("Name", " app ")
    owner.ticks("What IAM policies and groups allow, which I add next")
    assert "Administrator" not in owner.page()
    owner.presses("Create")
    key, secret = shown_keys(owner)
    owner.presses("New inline policy")
    owner.types("Name", "own")
    owner.presses("Create")
    owner.sees("Replace BUCKET")
    owner.types("Policy", bucket_policy(bucket).replace("Allow", "Maybe"))
    owner.presses("Create")
    owner.sees("Invalid effect: Maybe")
    owner.types("Policy", "\ufeff" + bucket_policy(bucket) + "\r\n")
    owner.presses("Create")
    owner.sees_no("Cancel")
    owner.sees(key)
    assert re.search(r"Active, created \d+ \w+ \d{4}", owner.page())
    assert secret not in owner.driver.page_source

    stranger.opens(cluster.console_url)
    stranger.logs_in(key, secret)
    until(lambda: stranger.names() == [bucket], "the user sees only the allowed bucket")
    stranger.follows(bucket)
    stranger.sees("New folder")
    (tmp_path / "report.txt").write_text("figures")
    stranger.chooses([tmp_path / "report.txt"])
    until(lambda: ask("GET", f"/{bucket}/report.txt")[2] == b"figures", "the upload is stored")
    stranger.presses("report.txt")
    stranger.sees("figures")
    assert "Users" not in stranger.page()
    stranger.goes_to("#/identities")
    stranger.sees("is not authorized to perform iam:ListUsers")
    stranger.goes_to("#/cluster")
    stranger.sees("Only a cluster administrator")

    owner.presses(f"Revoke {key}")
    owner.presses("Revoke")
    owner.sees_no(key)
    stranger.goes_to("#/")
    stranger.sees("Your session has ended.")
    assert owner.complaints() == stranger.complaints() == []


def test_groups_roles_and_managed_policies_are_created_changed_and_deleted(owner, iam):
    iam("CreateUser", UserName="ann")
    arn = iam("CreatePolicy", PolicyName="photos", PolicyDocument=bucket_policy("first"))["Arn"]
    for _ in range(4):
        iam("CreatePolicyVersion", PolicyArn=arn, PolicyDocument=bucket_policy("unused"))
    owner.follows("Users")
    owner.presses("Groups")
    creates(owner, "group", "staff")
    owner.presses("Add a user")
    owner.chooses_option("User", "ann")
    owner.presses("Add")
    owner.presses("Attach a policy")
    owner.chooses_option("Policy", "photos")
    owner.presses("Attach")
    owner.presses("Edit photos")
    owner.types("Policy", bucket_policy("second"))
    owner.presses("Save")
    owner.presses("Remove ann")
    owner.sees_no("Remove")
    owner.presses("Close")
    assert iam("ListPolicyVersions", PolicyArn=arn).all("VersionId") == ["v6", "v5", "v4", "v3", "v1"]
    assert iam("GetPolicy", PolicyArn=arn)["DefaultVersionId"] == "v6"
    assert iam("GetGroup", GroupName="staff").all("UserName") == []

    owner.presses("Roles")
    creates(owner, "role", "backup")
    owner.presses("Attach a policy")
    owner.chooses_option("Policy", "AmazonS3ReadOnlyAccess (built in)")
    owner.presses("Attach")
    owner.presses("Detach AmazonS3ReadOnlyAccess")
    owner.sees_no("Detach")
    owner.presses("Edit Trust policy")
    owner.types("Policy", policy({"Effect": "Allow", "Principal": {"AWS": "other"}, "Action": "sts:AssumeRole"}))
    owner.presses("Save")
    until(lambda: "other" in iam("GetRole", RoleName="backup")["AssumeRolePolicyDocument"], "the trust is stored")
    owner.sees_no("Saving ends")
    owner.presses("Close")

    owner.presses("Policies")
    owner.sees("13 policies")
    owner.presses("Delete photos")
    owner.presses("Delete")
    owner.sees("The policy photos is in use.")
    assert len(iam("ListPolicyVersions", PolicyArn=arn).all("VersionId")) == 5
    owner.goes_to("#/identities/groups")
    owner.presses("Delete staff")
    owner.types("Type or paste its name to confirm", "staff")
    owner.presses("Delete")
    owner.sees("No groups yet.")
    owner.presses("Policies")
    owner.presses("Delete photos")
    owner.presses("Delete")
    owner.sees("12 policies")
    iam("GetPolicy", 404, PolicyArn=arn)
    assert owner.complaints() == []


def test_a_user_who_may_manage_only_the_own_keys_sees_no_other_user(person, cluster, iam):
    for name in ("ann", "bob"):
        iam("CreateUser", UserName=name)
    own_keys = policy(allow("iam:*AccessKey*", "arn:aws:iam:::user/${aws:username}"))
    iam("PutUserPolicy", UserName="ann", PolicyName="keys", PolicyDocument=own_keys)
    signer = iam("CreateAccessKey", UserName="ann").signer
    person.opens(cluster.console_url)
    person.logs_in(signer.access, signer.secret)
    person.follows("Users")
    until(lambda: person.names() == ["ann"], "only the own user is listed")
    person.presses("ann")
    person.sees("is not authorized to perform iam:ListAttachedUserPolicies")
    person.presses("New access key")
    person.sees("It will not be shown again.")
    assert len(iam("ListAccessKeys", UserName="ann").all("AccessKeyId")) == 2


def test_a_user_who_may_use_only_a_prefix_opens_it_by_its_address(person, cluster, iam, ask):
    ask("PUT", "/homes")
    ask("PUT", "/homes/ann/notes", b"content")
    listing = allow("s3:ListBucket", "arn:aws:s3:::homes", Condition={"StringLike": {"s3:prefix": "ann/*"}})
    iam("CreateUser", UserName="ann")
    document = policy(listing, allow("s3:*Object", "arn:aws:s3:::homes/ann/*"))
    iam("PutUserPolicy", UserName="ann", PolicyName="home", PolicyDocument=document)
    signer = iam("CreateAccessKey", UserName="ann").signer
    person.opens(f"{cluster.console_url}/#/in/homes/ann/")
    person.logs_in(signer.access, signer.secret)
    person.presses("Delete notes")
    person.presses("Delete")
    until(lambda: ask("HEAD", "/homes/ann/notes")[0] == 404, "the object is deleted")


def test_an_owner_gives_a_new_user_rights_in_buckets(owner, cluster, ask):
    for bucket in ("logs", "photos", "private"):
        ask("PUT", f"/{bucket}")
    owner.follows("Users")
    owner.presses("New user")
    owner.types("Name", "app")
    owner.types("Bucket 1", "log*")
    owner.types("Bucket 2", "photos")
    owner.chooses_option("Rights in bucket 2", "Read and write")
    assert owner.why_disabled() == "“log*” is not the name of an S3 bucket."
    owner.types("Bucket 1", "logs")
    owner.presses("Create")
    token = token_for(cluster, *shown_keys(owner))
    owner.presses("app")
    owner.presses("Edit bucket-rights")
    cases = (("GET", "/logs"), ("PUT", "/logs/o"), ("PUT", "/photos/o"), ("DELETE", "/photos/o"), ("GET", "/private"))
    assert [ask(method, path, b"", {"X-Auth-Token": token})[0] for method, path in cases] == [204, 403, 201, 204, 403]
    assert owner.complaints() == []


def test_an_owner_gives_a_new_user_full_access_only_by_choosing_it(owner, cluster, ask):
    ask("PUT", "/any")
    owner.follows("Users")
    owner.presses("New user")
    owner.types("Name", "carol")
    assert owner.why_disabled() == "Name a bucket, or choose another kind of access."
    owner.ticks("All buckets of the account, with full access")
    owner.presses("Create")
    token = token_for(cluster, *shown_keys(owner))
    assert ask("PUT", "/any/o", b"", {"X-Auth-Token": token})[0] == 201
    assert owner.complaints() == []


def test_a_new_user_gives_no_rights_to_a_cluster_user_of_that_name(owner, cluster, user, ask, iam):
    namesake = user.replace("owner", "bob")
    cluster.add_user(namesake, "k")
    token = token_for(cluster, namesake, "k")
    ask("PUT", "/private")
    owner.follows("Users")
    owner.presses("New user")
    owner.types("Name", "bob")
    owner.ticks("All buckets of the account, with full access")
    owner.presses("Create")
    owner.sees("is a user of the cluster's configuration")
    assert ask("GET", "/private", b"", {"X-Auth-Token": token})[0] == 403
    iam("GetUser", 404, UserName="bob")


def test_a_key_is_deactivated_and_a_policy_and_a_role_are_deleted(owner, cluster, ask, iam):
    ask("PUT", "/photos")
    iam("CreateUser", UserName="ann")
    iam("PutUserPolicy", UserName="ann", PolicyName="own", PolicyDocument=bucket_policy("photos"))
    signer = iam("CreateAccessKey", UserName="ann").signer
    trust = policy({"Effect": "Allow", "Principal": {"AWS": "other"}, "Action": "sts:AssumeRole"})
    iam("CreateRole", RoleName="backup", AssumeRolePolicyDocument=trust)
    iam("PutRolePolicy", RoleName="backup", PolicyName="own", PolicyDocument=bucket_policy("photos"))
    s3 = Client(cluster.address, signer)
    owner.follows("Users")
    owner.presses("ann")
    for action, status in (("Deactivate", 403), ("Activate", 200)):
        owner.presses(f"{action} {signer.access}")
        until(lambda status=status: s3.get("/photos").status == status, f"the key gets {status}")
    owner.presses("Delete own")
    owner.presses("Delete")
    until(lambda: s3.get("/photos").code == "AccessDenied", "the policy has ended")
    owner.goes_to("#/identities/roles")
    owner.presses("Delete backup")
    owner.types("Type or paste its name to confirm", "backup")
    owner.presses("Delete")
    owner.sees("No roles yet.")
    iam("GetRole", 404, RoleName="backup")
