"""proxy/server/handlers/access_report.py: a user's permissions, and the rule that decides each."""

import json
from urllib.parse import quote

import pytest

from objstore.core.errors import BadRequest
from objstore.core.info import AccountInfo, ContainerInfo, ObjectInfo
from objstore.core.long_values import split_long_value
from objstore.core.names import client_path, wsgi_of
from objstore.http.wsgi.environ import AUTHORIZE, INFO, REMOTE_USER
from objstore.http.wsgi.request import Request
from objstore.proxy.authz.access_keys import CombinedAccessKeys, UserDirectoryUnavailable
from objstore.proxy.authz.identity import IDENTITY
from objstore.proxy.middleware.auth.tempauth.access import TempauthAccess
from objstore.proxy.server.handlers.access_report import AccessReports
from tests.support.infos import FixedInfos
from tests.support.pipeline import make_environ

OWNER = "test,test:owner,AUTH_test"
READ, WRITE, DELETE, LIST = "read", "write", "delete", "list"
NOTHING = dict.fromkeys((READ, WRITE, DELETE, LIST), (False, "no_rule", []))


def acl(permission, grantee):
    return json.dumps({"Owner": "test", "Grant": [{"Permission": permission, "Grantee": grantee}]})


def policy(*statements):
    everything = {"Resource": ["arn:aws:s3:::c", "arn:aws:s3:::c/*"], "Principal": "*"}
    said = [everything | statement for statement in statements]
    return split_long_value("objstore-policy", json.dumps({"Version": "2012-10-17", "Statement": said}))


class Users:
    """AccessKeys of two users."""

    def find(self, key_id):
        return None

    def named(self, user):
        if user == "away:user":
            raise UserDirectoryUnavailable
        groups = {"white:ann": "white,white:ann,auditors", "cluster:admin": "cluster,cluster:admin,.reseller_admin"}
        return (lambda environ: environ.update({REMOTE_USER: groups[user]})) if user in groups else None


def ask(query="access-of=&user=white:ann", *, who=OWNER, account=None, objects=(), more=(), users=(Users,), **info):
    """info: of the container, which is AUTH_test/c. objects: headers by name."""
    infos = FixedInfos(
        accounts={"AUTH_test": AccountInfo(204, sysmeta={"core-access-control": json.dumps(account or {})})},
        containers={("AUTH_test", "c"): ContainerInfo(info.pop("status", 204), **info)},
        objects={("AUTH_test", "c", name): ObjectInfo(200, headers) for name, headers in dict(objects).items()},
    )
    reports = AccessReports(infos)
    reports.users = CombinedAccessKeys([each() for each in users])
    environ = make_environ(
        "GET", "/v1/AUTH_test/c", query, **{INFO: infos, AUTHORIZE: TempauthAccess({"AUTH_": ""}).authorize}
    )
    environ |= {REMOTE_USER: who} | dict(more)
    request = Request(environ)
    assert reports.is_requested(request)
    return reports.respond(request, client_path("/v1/AUTH_test/c"))


def rights(*arguments, **options):
    answer = ask(*arguments, **options)
    assert answer.status == 200
    found = json.loads(answer.body)["rights"]
    return {each["right"]: (each["is_allowed"], each["rule"], each["names"]) for each in found}


def same(*rule, allowed=True, of=(READ, WRITE, DELETE, LIST)):
    return NOTHING | dict.fromkeys(of, (allowed, *rule))


READERS = (READ, LIST)
WRITERS = (WRITE, DELETE)
CASES = {
    "nothing": ({}, NOTHING),
    "container's list": ({"read_acl": "other,white:ann"}, same("container_list", ["white:ann"], of=READERS)),
    "a group of theirs": ({"write_acl": "auditors"}, same("container_list", ["auditors"], of=WRITERS)),
    "account's admin": ({"account": {"admin": ["white:ann"]}}, same("account_admin", ["white:ann"])),
    "account's writer": ({"account": {"read-write": ["white"]}}, same("account_read_write", ["white"])),
    "account's reader": ({"account": {"read-only": ["white"]}}, same("account_read_only", ["white"], of=READERS)),
    "policy by its Sid": (
        {"sysmeta": policy({"Sid": "Readers", "Effect": "Allow", "Action": "s3:GetObject"})},
        same("policy", ["Readers"], of=(READ,)),
    ),
    "policy by its number": (
        {
            "account": {"admin": ["white"]},
            "sysmeta": policy(
                {"Effect": "Allow", "Action": "s3:*"}, {"Effect": "Deny", "Action": ["s3:PutObject", "s3:DeleteObject"]}
            ),
        },
        same("account_admin", ["white"]) | dict.fromkeys(WRITERS, (False, "policy", ["statement 2"])),
    ),
    "bucket's ACL": (
        {"sysmeta": {"s3api-acl": acl("WRITE", "white:ann")}},
        same("bucket_acl", ["WRITE for white:ann"], of=WRITERS),
    ),
    "blocked list": (
        {
            "read_acl": ".r:*,.rlistings",
            "sysmeta": {"objstore-public-access-block": "IgnorePublicAcls,BlockPublicAcls"},
        },
        same("public_access_block", ["IgnorePublicAcls"], allowed=False, of=READERS),
    ),
}


@pytest.mark.parametrize(("laid_down", "expected"), CASES.values(), ids=CASES)
def test_the_rule_that_decides_is_named(laid_down, expected):
    assert rights(**laid_down) == expected


def test_everybody_is_a_stranger():
    assert rights("access-of=", read_acl=".r:-bad.example,.r:*") == same("container_list", [".r:*"], of=(READ,))


def test_an_object_may_say_more_than_its_container():
    objects = {"a/cat": {"x-object-transient-sysmeta-s3-acl": acl("READ", "AllUsers")}, "dog": {}}
    laid_down = {"objects": objects, "sysmeta": {"objstore-object-acls": "true"}}
    assert rights("access-of=a/cat", **laid_down) == same("object_acl", ["READ for AllUsers"], of=(READ,))
    assert rights("access-of=dog", **laid_down) == rights("access-of=", **laid_down) == NOTHING


def test_a_policy_about_some_objects_is_not_about_all():
    some = policy({"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::c/public/*"})
    assert rights("access-of=", sysmeta=some) == NOTHING
    assert rights("access-of=public/a", sysmeta=some)[READ] == (True, "policy", ["statement 1"])


def test_who_administers_all_accounts_may_do_everything():
    assert rights("access-of=&user=cluster:admin") == same("all_accounts", [])


def test_nobody_finds_out_here_who_there_is():
    known, unknown = ask("access-of=&user=white:ann").body, ask("access-of=&user=white:eve").body
    assert known.replace(b"ann", b"eve") == unknown
    for name in ("white:eve", "white:jürgen"):
        told = rights(f"access-of=&user={quote(name)}", read_acl=wsgi_of(name))
        assert told[READ] == (True, "container_list", [name])


@pytest.mark.parametrize(
    ("who", "status"),
    [
        (OWNER, 200),
        ("cluster,.reseller_admin", 200),
        ("white,white:ann,AUTH_white", 403),
        ("test,test:member", 403),
        ("", 401),
    ],
    ids=["owner", "administrator", "stranger", "member", "nobody"],
)
def test_owners_and_administrators_may_ask(who, status):
    assert ask(who=who, read_acl="white:ann,test:member,.r:*").status == status


def test_an_owner_whom_a_policy_keeps_out_sees_why():
    denied = policy({"Sid": "Out", "Effect": "Deny", "Action": "s3:*"})
    assert rights("access-of=&user=test:owner", sysmeta=denied) == same("policy", ["Out"], allowed=False)


@pytest.mark.parametrize("user", [".reseller_admin", ".a:b", "white", "white:ann,test", ":ann", "white:"])
def test_what_is_no_user_is_refused(user):
    with pytest.raises(BadRequest):
        ask(f"access-of=&user={user}")


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ({"status": 404}, 404),
        ({"status": 503}, 503),
        ({"query": "access-of=&user=away:user"}, 503),
        ({"users": ()}, 501),
        ({"more": {IDENTITY: object()}}, 501),
    ],
    ids=["no container", "container away", "users away", "no users", "Keystone"],
)
def test_what_cannot_be_said_is_an_error(options, status):
    assert ask(**options).status == status
