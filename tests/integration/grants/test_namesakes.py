"""A new user inherits nothing from a removed user of the same name."""

import json
from dataclasses import replace

import pytest

from objstore.admin import journal
from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.user_file import UserError
from objstore.proxy.authz.iam.service import IdentitiesUnavailable
from objstore.proxy.middleware.auth.tempauth.users import option_for
from tests.s3.signing import Signer
from tests.support.changing_users import OWNER
from tests.support.iam import Iam, allow, new_name, policy, trusting
from tests.support.minio_admin import Admin


def arn(user):
    return "arn:aws:iam::{}:user/{}".format(*user.split(":"))


def bucket_policy(bucket, user):
    return policy(allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal={"AWS": arn(user)})).encode()


def share_account(site, bucket, user):
    return site.swift(OWNER, "POST", "", x_account_access_control=json.dumps({"read-only": [user]}))


def resend_header(path, name):
    def resend(site, bucket):
        value = site.swift(OWNER, "HEAD", path.format(bucket)).headers.get(name, "")
        return site.swift(OWNER, "POST", path.format(bucket), **{name: value})

    return resend


def resend_document(target):
    return lambda site, bucket: site.s3(
        OWNER, "PUT", target.format(bucket), site.s3(OWNER, "GET", target.format(bucket)).body
    )


def upload(site, bucket, user):
    return site.s3(OWNER, "PUT", f"/{bucket}/a", b"content", x_amz_grant_read=f'id="{user}"')


SHARES = {
    "read-list": (
        lambda site, bucket, user: site.swift(OWNER, "POST", f"/{bucket}", x_container_read=user),
        resend_header("/{}", "x-container-read"),
        ("GET", "/a"),
    ),
    "write-list": (
        lambda site, bucket, user: site.swift(
            OWNER, "PUT", f"/{bucket}", x_container_write=user, x_versions_enabled="true"
        ),
        resend_header("/{}", "x-container-write"),
        ("PUT", "/b"),
    ),
    "account-acl": (share_account, resend_header("", "x-account-access-control"), ("GET", "/a")),
    "bucket-acl": (
        lambda site, bucket, user: site.s3(OWNER, "PUT", f"/{bucket}?acl", x_amz_grant_write=f'id="{user}"'),
        resend_document("/{}?acl"),
        ("PUT", "/b"),
    ),
    "object-acl": (
        lambda site, bucket, user: site.s3(OWNER, "PUT", f"/{bucket}/a?acl", x_amz_grant_read=f'id="{user}"'),
        resend_document("/{}/a?acl"),
        ("GET", "/a"),
    ),
    "upload": (upload, resend_document("/{}/a?acl"), ("GET", "/a")),
    "policy": (
        lambda site, bucket, user: site.s3(OWNER, "PUT", f"/{bucket}?policy", bucket_policy(bucket, user)),
        resend_document("/{}?policy"),
        ("GET", "/a"),
    ),
}
"""How to share a bucket, how a client reads that setting and stores it again, and a request that it allows."""


def by_command(site, user):
    site.remove(user)
    site.add(user)


def by_edits(site, user):
    site.remove_line(user)
    site.notice_edits()
    site.add_line(user, "secret")


def by_quick_edits(site, user):
    """Only the proxy sees the file without the user."""
    site.remove_line(user)
    site.reload()
    site.add_line(user, "another-key")


def by_edit_and_command(site, user):
    site.remove_line(user)
    site.add(user)


def by_iam_user(site, user):
    site.remove(user)
    site.add_iam_user(user)


def within_iam(site, user):
    site.remove_iam_user(user)
    site.add_iam_user(user)


def from_iam_user(site, user):
    site.remove_iam_user(user)
    site.add_line(user, "secret")


REPLACEMENTS = [by_command, by_edits, by_quick_edits, by_edit_and_command, by_iam_user, within_iam, from_iam_user]


def statuses(site, user, bucket, method="GET", key="/a"):
    """Returns the classes of the statuses in both APIs."""
    return [send(user, method, f"/{bucket}{key}").status // 100 for send in (site.s3, site.swift)]


ALLOWED, REFUSED = [2, 2], [4, 4]


def check_replacement(site, bucket, how, replace_user):
    share, resend, request = SHARES[how]
    user = f"main:{new_name('user')}"
    site.add_iam_user(user) if replace_user in (within_iam, from_iam_user) else site.add(user)
    for _ in range(2):  # What is granted to the second user of the name works, and is lost to the third.
        assert share(site, bucket, user).status < 300
        assert resend(site, bucket).status < 300
        assert statuses(site, user, bucket, *request) == ALLOWED
        replace_user(site, user)
        assert statuses(site, user, bucket, *request) == REFUSED
        site.notice_edits()
        assert resend(site, bucket).status < 300
        assert statuses(site, user, bucket, *request) == REFUSED
        replace_user = within_iam if replace_user in (within_iam, by_iam_user) else by_command


@pytest.mark.parametrize("how", SHARES)
def test_a_namesake_inherits_no_share(site, bucket, how):
    check_replacement(site, bucket, how, by_command)


@pytest.mark.parametrize("replace_user", REPLACEMENTS[1:])
def test_it_does_not_matter_how_the_user_is_replaced(site, bucket, replace_user):
    check_replacement(site, bucket, "read-list", replace_user)


@pytest.mark.long
@pytest.mark.parametrize("replace_user", REPLACEMENTS[1:])
@pytest.mark.parametrize("how", list(SHARES)[1:])
def test_every_share_ends_with_every_replacement(site, bucket, how, replace_user):
    check_replacement(site, bucket, how, replace_user)


def read_list(site, bucket):
    return site.swift(OWNER, "HEAD", f"/{bucket}").headers.get("x-container-read")


def test_clients_see_plain_names_and_no_removed_users(site, bucket):
    gone, second, of_iam = site.new_user("alt"), site.new_user("alt"), site.add_iam_user(f"alt:{new_name()}")
    by_command(site, second)
    site.swift(OWNER, "POST", f"/{bucket}", x_container_read=f"{gone},{second},{of_iam},.r:example.com,staff")
    site.remove(gone)
    assert read_list(site, bucket) == f"{second},{of_iam},.r:example.com,staff"
    shown = site.s3(OWNER, "GET", f"/{bucket}?acl").body.decode()
    assert [f"<ID>{each}</ID>" in shown for each in (gone, second, of_iam)] == [False, True, True]


def test_the_acl_of_a_new_bucket_names_the_present_user(site):
    by_command(site, user := site.new_user("alt"))
    bucket = site.bucket(x_amz_grant_write=f'id="{user}"')
    assert statuses(site, user, bucket, "PUT") == ALLOWED
    by_command(site, user)
    assert statuses(site, user, bucket, "PUT") == REFUSED


@pytest.mark.parametrize("how", ["read-list", "policy"])
def test_a_share_for_a_name_without_a_user_is_for_its_next_user(site, bucket, how):
    site.remove(user := site.new_user("alt"))
    SHARES[how][0](site, bucket, user)
    assert statuses(site, site.add(user), bucket) == ALLOWED


def test_a_new_key_new_groups_and_a_file_that_is_being_written_keep_the_shares(site, bucket):
    user = site.new_user("alt")
    site.swift(OWNER, "POST", f"/{bucket}", x_container_read=user)
    site.remove_line(user)
    site.reload()
    site.add_line(user, "secret")
    site.notice_edits()
    site.users.change_key(*user.split(":"), "another-key")
    site.set_groups(user, "staff")
    assert site.s3(Signer(user, "another-key"), "GET", f"/{bucket}/a").status == 200


def test_a_mistyped_line_removes_no_user(site):
    user, file = site.new_user("alt"), site.directory.proxy_conf
    text, line = file.read_text(), f"{option_for(*user.split(':'))} ="
    file.write_text(text.replace(f"{line} secret", line))
    site.notice_edits()
    file.write_text(text)
    assert site.users.find(*user.split(":")).generation == 0


@pytest.mark.parametrize("replace_user", [by_command, by_edits])
def test_tokens_keys_and_sessions_end_although_the_namesake_has_the_same_key(site, replace_user):
    user = site.new_user("main", ".admin")
    token = {"x-auth-token": site._token(user)}
    pair, _ = site.users.add_access_key(user, None, "")
    signers = [Signer(pair.id, pair.secret), Iam(site, user).sts("GetSessionToken").signer]
    default = site.users.access_keys()
    assert [site.s3(each, "GET", "/").status for each in signers] == [200, 200]
    replace_user(site, user)
    site.set_groups(user, ".admin")
    assert site.request("GET", "/v1/AUTH_main", token).status == 401
    assert [site.s3(each, "GET", "/").status // 100 for each in signers] == [4, 4]
    assert not [each for each in site.users.access_keys() if each.identity == user and each in default]


def test_a_namesake_has_neither_the_identity_policies_nor_the_groups(site, bucket):
    user, group = site.new_user("main"), new_name("group")
    name, reads = user.partition(":")[2], policy(allow("s3:GetObject"))
    site.iam("CreateGroup", GroupName=group)
    site.iam("PutGroupPolicy", GroupName=group, PolicyName="own", PolicyDocument=reads)
    for _ in range(2):
        site.iam("CreateUser", UserName=name)
        site.iam("AddUserToGroup", UserName=name, GroupName=group)
        site.iam("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=reads)
        assert statuses(site, user, bucket) == ALLOWED
        by_command(site, user)
        assert statuses(site, user, bucket) == REFUSED
        assert site.iam("GetGroup", GroupName=group).all("UserName") == []
        assert site.iam.attempt("PutUserPolicy", UserName=name, PolicyName="a", PolicyDocument=reads).status == 404


def test_a_namesake_cannot_assume_the_roles(site):
    user = site.new_user("main")
    for _ in range(2):
        role = site.iam.role(trusting({"AWS": arn(user)}))
        assert Iam(site, user).sts("AssumeRole", RoleArn=role, RoleSessionName="one").status == 200
        by_command(site, user)
        assert Iam(site, user).sts("AssumeRole", RoleArn=role, RoleSessionName="one").status == 403


def test_a_share_follows_a_renamed_iam_user(site, bucket):
    user, renamed = site.add_iam_user(f"main:{new_name()}"), new_name()
    site.swift(OWNER, "POST", f"/{bucket}", x_container_read=user)
    site.iam("UpdateUser", UserName=user.partition(":")[2], NewUserName=renamed)
    assert read_list(site, bucket) == f"main:{renamed}"
    assert statuses(site, user, bucket) == ALLOWED
    assert statuses(site, site.add_iam_user(user), bucket) == REFUSED


def test_an_acl_that_is_read_while_iam_is_unavailable_keeps_its_meaning(site, bucket, monkeypatch):
    def fail(*_, **__):
        raise IdentitiesUnavailable("no replica responds")

    gone, kept = site.new_user("alt"), site.add_iam_user(f"main:{new_name()}")
    site.swift(OWNER, "POST", f"/{bucket}", x_container_read=f"{gone},{kept}")
    site.remove(gone)
    with monkeypatch.context() as patch:
        patch.setattr(site.identities, "directory", fail)
        shown = read_list(site, bucket)
        assert site.swift(OWNER, "POST", f"/{bucket}", x_container_read=kept).status == 503
    site.swift(OWNER, "POST", f"/{bucket}", x_container_read=shown)
    assert [statuses(site, each, bucket) for each in (kept, site.add(gone))] == [ALLOWED, REFUSED]


# What earlier releases have left


@pytest.fixture
def reads_iam(site, monkeypatch):
    """Lets `objstore user add` read IAM, as in a running cluster."""
    monkeypatch.setattr(LocalUsers, "_iam_directory", lambda _, name: site.identities.directory(name, fresh=True))


def test_a_share_of_an_earlier_release_stays_with_its_iam_user(site, bucket, reads_iam):
    def unbind(directory):
        directory.users[name] = replace(directory.users[name], is_bound=False)

    user = site.add_iam_user(f"main:{(name := new_name())}")
    site.identities.change("AUTH_main", "main", unbind)
    site.system.request("POST", f"/v1/AUTH_main/{bucket}", {"x-container-read": user})
    assert (statuses(site, user, bucket), read_list(site, bucket)) == (ALLOWED, user)
    within_iam(site, user)
    assert (statuses(site, user, bucket), read_list(site, bucket)) == (REFUSED, None)
    site.remove_iam_user(user)
    assert statuses(site, site.add(user), bucket) == REFUSED


def test_a_user_whom_an_earlier_release_has_removed_leaves_nothing_to_a_namesake(site, bucket):
    user = f"alt:{new_name()}"
    site.swift(OWNER, "POST", f"/{bucket}", x_container_read=user)
    journal.note(site.directory, "root", "user", "remove", user)
    assert statuses(site, site.add(user), bucket) == REFUSED


def test_the_service_accounts_of_an_owner_end_with_that_owner(site, bucket):
    user = site.add(f"main:{new_name()}", ".admin")
    old = Admin(site, user).service_account()
    assert site.s3(old, "GET", f"/{bucket}/a").status == 200
    site.remove(user)
    assert site.s3(old, "GET", f"/{bucket}/a").status == 403
    new = Admin(site, site.add(user, ".admin")).service_account()
    assert [site.s3(each, "GET", f"/{bucket}/a").status for each in (old, new)] == [403, 200]


# A user of the configuration and an IAM user at the same time


def test_the_name_of_an_iam_user_is_refused(site, reads_iam):
    name, _ = site.iam.user()
    with pytest.raises(UserError, match=f"already has the IAM user {name}"):
        site.add(f"main:{name.upper()}")


def test_a_user_from_an_edit_shares_no_rights_with_an_iam_user(site, bucket):
    name, signer = site.iam.user(allow("s3:GetObject"))
    site.swift(OWNER, "POST", f"/{bucket}", x_container_write=f"main:{name}")
    user, other = site.add_line(f"main:{name}", "secret"), site.bucket()
    site.swift(OWNER, "POST", f"/{other}", x_container_write=user)
    assert [statuses(site, user, *each) for each in ([bucket], [bucket, "PUT"])] == [REFUSED, REFUSED]
    assert [site.s3(signer, "PUT", f"/{each}/b").status for each in (bucket, other)] == [200, 403]
    site.iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    assert statuses(site, user, bucket) == REFUSED
    assert statuses(site, user, other, "PUT") == ALLOWED
