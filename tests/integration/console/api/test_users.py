"""Users and access keys through the console's API: the same changes as `objstore user`, and their authorization."""

import json

import pytest

from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.owner import add_owner
from objstore.admin.users.user_file import UserError
from tests.integration.console.conftest import asking
from tests.support.cluster import objstore

BOSS, OWNER = "cluster:admin", "admin:admin"


def test_a_new_cluster_has_an_administrator_besides_its_first_user(ask):
    assert ask("GET", "users", user=OWNER)[0] == 403
    status, found = ask("GET", "users")
    assert status == 200
    assert found["users"] == [
        {"user": OWNER, "groups": [".admin"], "has_password": True},
        {"user": BOSS, "groups": [".admin", ".reseller_admin"], "has_password": True},
    ]
    assert [key["user"] for key in found["access_keys"]] == [OWNER, BOSS]


def test_a_new_user_has_only_the_credentials_that_were_shown_and_loses_them_with_the_password(ask, directory):
    def credentials():
        found = ask("GET", "users")[1]
        (has_password,) = (each["has_password"] for each in found["users"] if each["user"] == "a:b")
        return has_password, [each["id"] for each in found["access_keys"] if each["user"] == "a:b"]

    made = ask("POST", "users", {"user": "a:b", "groups": []})[1]
    assert credentials() == (True, [made["access_key"]])
    assert LocalUsers(directory, "test").secret(made["access_key"]) == made["secret_key"]
    other = ask("POST", "access-keys", {"user": "a:b", "name": "", "expires": None})[1]["id"]
    assert ask("DELETE", "passwords/a:b") == (200, {"notes": []})
    assert credentials() == (False, [other]) and LocalUsers(directory, "test").key("a", "b") != made["key"]
    renewed = ask("POST", "users/a:b")[1]
    assert credentials() == (True, [renewed["access_key"], other])
    assert ask("DELETE", f"passwords/{BOSS}")[0] == 409


def test_keys_are_in_the_answer_that_makes_them_and_in_no_list(ask, directory):
    status, made = ask("POST", "users", {"user": "photos:b/ob", "groups": ["friends"]})
    assert (status, made["notes"]) == (200, [])
    assert objstore("user", "key", directory.root, "photos:b/ob")[1].strip() == made["key"]
    pair = ask("POST", "access-keys", {"user": "photos:b/ob", "name": "", "expires": None})[1]
    another = ask("POST", "users/photos:b%2Fob")[1]["key"]
    assert objstore("user", "key", directory.root, "photos:b/ob")[1].strip() == another != made["key"]
    listed = json.dumps(ask("GET", "users")[1])
    assert pair["id"] in listed
    assert not [secret for secret in (made["key"], another, pair["secret"]) if secret in listed]


def test_users_are_limited_and_removed(ask, directory):
    ask("POST", "users", {"user": "photos:größe", "groups": [".admin"]})
    assert ask("PUT", "users/photos:gr%C3%B6%C3%9Fe", {"groups": []}) == (200, {"notes": []})
    users = LocalUsers(directory, "")
    assert next(user for user in users.all() if user.account == "photos").groups == ()
    assert ask("DELETE", "users/photos:gr%C3%B6%C3%9Fe") == (200, {"notes": []})
    assert [user.account for user in users.all()] == ["admin", "cluster"]
    authors = directory.log_file("changes", "-").read_text()
    assert authors.count(f'author="{BOSS}"') == 3


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("method", "path", "body", "status", "text"),
    [
        ("POST", "users", {"user": "nobody", "groups": []}, 409, "expected ACCOUNT:USER"),
        ("POST", "users", {"user": OWNER, "groups": []}, 409, "already exists"),
        ("POST", "users", {"user": "a:b", "groups": "x"}, 400, "groups"),
        ("POST", "users", {"user": "a:b", "groups": ["two words"]}, 409, "may not contain white space"),
        ("POST", "users", {"user": "a:b", "groups": [""]}, 409, "a group name must not be empty"),
        ("POST", "users", None, 400, "expected JSON"),
        ("PUT", f"users/{BOSS}", {"groups": [".admin"]}, 409, "another administrator"),
        ("DELETE", f"users/{BOSS}", None, 409, "another administrator"),
        ("DELETE", "users/a:nobody", None, 409, "no user a:nobody"),
        ("DELETE", "users/%FF", None, 412, "UTF8"),
        ("DELETE", "access-keys/OBJNONE", None, 409, "no access key OBJNONE"),
        ("POST", "access-keys", {"user": OWNER, "name": "x" * 101, "expires": None}, 400, "name"),
        ("POST", "access-keys", {"user": OWNER, "name": "", "expires": 1}, 400, "expires"),
        ("POST", "access-keys", {"user": "a:nobody", "name": ""}, 409, "no user a:nobody"),
        ("PATCH", f"users/{OWNER}", None, 405, "expected PUT, POST, DELETE"),
        ("GET", "users/", None, 405, "expected"),
    ],
    ids=lambda value: value if isinstance(value, str) else None,
)
def test_what_cannot_be_done_is_said_and_changes_nothing(ask, directory, method, path, body, status, text):
    before = directory.proxy_conf.read_bytes()
    found, answer = ask(method, path, body)
    assert found == status and text in answer["error"]
    assert directory.proxy_conf.read_bytes() == before


@pytest.mark.parametrize(("method", "path"), [("POST", "users"), ("DELETE", f"users/{BOSS}"), ("POST", "access-keys")])
def test_the_owner_of_an_account_changes_nobody(ask, method, path):
    assert ask(method, path, {}, user=OWNER)[0] == 403


def test_the_access_key_of_the_own_login_is_not_revoked(directory):
    add_owner(directory)
    users, ask = LocalUsers(directory, ""), asking(directory)
    (pair,) = (each for each in users.access_keys() if each.is_owners)
    status, response = ask("DELETE", f"access-keys/{pair.id}", user=pair.id, key=pair.secret)
    assert status == 409 and "you are logged in with" in response["error"] and pair in users.access_keys()
    assert ask("DELETE", f"access-keys/{pair.id}", user=pair.identity)[0] == 200


def test_two_administrators_who_remove_each_other_leave_one(ask, directory):
    ask("POST", "users", {"user": "a:other", "groups": [".reseller_admin"]})
    ask("DELETE", "users/a:other")
    admitted_before = LocalUsers(directory, "a:other", keeps_administrator=True)
    with pytest.raises(UserError, match="last administrator"):
        admitted_before.remove("cluster", "admin")
    with pytest.raises(UserError, match="last administrator"):
        admitted_before.change_groups("cluster", "admin", ())


@pytest.mark.parametrize("name", ["console.require_proxy_protocol", "proxy-server.require_proxy_protocol"])
def test_a_setting_that_would_end_every_login_is_left_to_the_command(ask, name):
    status, response = ask("POST", "settings", {"values": {name: "true"}})
    assert status == 409 and "would lock everyone out" in response["error"]
