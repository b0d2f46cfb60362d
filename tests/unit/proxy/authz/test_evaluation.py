"""proxy/authz/evaluation.py: the S3 policy actions and resources to which Swift API requests map."""

import json

import pytest

from objstore.core.info import ContainerInfo
from objstore.core.long_values import split_long_value
from objstore.http.wsgi.environ import AUTHORIZE, AUTHORIZE_OVERRIDE, INFO, OWNER, REMOTE_USER, SESSION, SOURCE
from objstore.http.wsgi.request import Request
from objstore.proxy.authz import condition_values
from objstore.proxy.authz.access_keys import CredentialSession
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.identity import IDENTITY, Identity
from objstore.proxy.authz.policy import condition_keys
from objstore.proxy.authz.policy.actions import BUCKET_ACTIONS, OBJECT_ACTIONS
from objstore.proxy.s3 import actions
from tests.support.infos import FixedInfos
from tests.support.pipeline import make_environ

OBJECT, CONTAINER, VERSION = "/v1/AUTH_test/c/a/o", "/v1/AUTH_test/c", "/v1/AUTH_test/\0versions\0c/\0a/o\0" + "8" * 10


def laid_down(*statements):
    """Containers of which one has a policy."""
    text = json.dumps({"Version": "2012-10-17", "Statement": statements})
    info = ContainerInfo(204, sysmeta=split_long_value("objstore-policy", text))
    return FixedInfos(containers={("AUTH_test", "c"): info, ("AUTH_test", "\0versions\0c"): ContainerInfo(204)})


def owner(request):
    request.environ[OWNER] = True


def denied(method, path, infos, query="", headers=(), **environ):
    """Whether the policy keeps the account's owner out."""
    made = make_environ(
        method, path, query, headers, **{INFO: infos, AUTHORIZE: owner, REMOTE_USER: "test,test:ann"} | environ
    )
    return denial(Request(made)) is not None


NAMES = {
    "s3:GetObject": [("GET", OBJECT), ("HEAD", OBJECT)],
    "s3:PutObject": [("PUT", OBJECT), ("POST", OBJECT)],
    "s3:DeleteObject": [("DELETE", OBJECT)],
    "s3:GetObjectVersion": [("GET", OBJECT, "version-id=1"), ("GET", VERSION)],
    "s3:DeleteObjectVersion": [("DELETE", OBJECT, "version-id=1"), ("DELETE", VERSION)],
    "s3:ListBucket": [("GET", CONTAINER), ("HEAD", CONTAINER), ("GET", CONTAINER, "prefix=versions")],
    "s3:ListBucketVersions": [("GET", CONTAINER, "versions"), ("GET", CONTAINER, "of_versions=true")],
    "s3:CreateBucket": [("PUT", CONTAINER)],
    "s3:DeleteBucket": [("DELETE", CONTAINER)],
    "s3:PutBucketAcl": [
        ("POST", CONTAINER, "", {"x-container-read": "a"}),
        ("POST", CONTAINER, "", {"x-container-meta-a": "b", "x-remove-container-write": "x"}),
        ("PUT", CONTAINER, "", {"x-container-write": "a"}),
    ],
    "s3:PutBucketVersioning": [("POST", CONTAINER, "", {"x-versions-enabled": "true"})],
    "s3:PutBucketCORS": [("POST", CONTAINER, "", {"x-container-meta-access-control-allow-origin": "*"})],
    "s3:PutBucketTagging": [("POST", CONTAINER, "", {"x-container-meta-a": "b"}), ("POST", CONTAINER)],
}
REQUESTS = [(action, request) for action, requests in NAMES.items() for request in requests]


@pytest.mark.parametrize(("action", "request_"), REQUESTS, ids=lambda value: value if isinstance(value, str) else None)
def test_a_request_has_one_name_for_policies(action, request_):
    """RustFS looked at the wrong one."""
    everywhere = {"Principal": "*", "Resource": ["arn:aws:s3:::c", "arn:aws:s3:::c/*"]}
    method, path, *rest = request_
    assert denied(method, path, laid_down({"Effect": "Deny", "Action": action, **everywhere}), *rest)
    others = {"Effect": "Deny", "NotAction": [action, "s3:PutBucketTagging", "s3:CreateBucket"], **everywhere}
    assert not denied(method, path, laid_down(others), *rest)


def test_every_operation_of_s3_is_judged_by_an_action_that_there_is():
    for known, table in ((BUCKET_ACTIONS, actions._BUCKET_ACTIONS), (OBJECT_ACTIONS, actions._OBJECT_ACTIONS)):
        assert {f"s3:{name}" for names in table.values() for name in names.values()} <= known
    assert {f"s3:{name.replace('Object', 'ObjectVersion')}" for name in actions._VERSIONED_ACTIONS} <= OBJECT_ACTIONS


@pytest.mark.parametrize(
    ("session", "expected"), [(None, False), (CredentialSession(1_700_000_000, 0), True)], ids=["no", "yes"]
)
def test_a_policy_can_tell_temporary_keys(session, expected):
    """By when they were given out: so AWS's own policy ends sessions that are older than a moment."""
    older = {"DateLessThan": {"aws:TokenIssueTime": "2026-01-01T00:00:00Z"}}
    said = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::c/*", "Condition": older}
    assert denied("GET", OBJECT, laid_down(said), **({SESSION: session} if session else {})) is expected


DENY = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::c/a/*"}


@pytest.mark.parametrize(("path", "expected"), [("a/o", True), ("a/../b", True), ("b/../a/o", False), ("a", False)])
def test_cve_2026_42882_a_policy_judges_the_very_name_that_is_read(path, expected):
    assert denied("GET", f"{CONTAINER}/{path}", laid_down(DENY)) is expected


def test_what_the_system_asks_for_is_not_judged_and_what_a_link_lets_in_is():
    infos, link = laid_down(DENY), {AUTHORIZE_OVERRIDE: True, REMOTE_USER: ".wsgi.tempurl"}
    assert denied("GET", OBJECT, infos, **link)
    assert not denied("GET", OBJECT, infos, **link, **{SOURCE: "VW"})
    assert not denied("GET", OBJECT, infos, **{AUTHORIZE_OVERRIDE: True})


@pytest.mark.parametrize("user", [".wsgi.tempurl", ".wsgi.formpost"])
def test_links_and_forms_act_for_the_owner_of_the_account(user):
    others = {"Effect": "Deny", "NotPrincipal": {"AWS": "test"}, "Action": "s3:*", "Resource": "arn:aws:s3:::c/*"}
    assert not denied("PUT", OBJECT, laid_down(others), **{REMOTE_USER: user})
    assert denied("PUT", OBJECT, laid_down(others), **{REMOTE_USER: "alt,alt:bob"})


@pytest.mark.parametrize(
    ("principal", "expected"),
    [
        ("p-id", True),
        ("arn:aws:iam::p-id:user/u-id", True),
        ("project", False),
        ("arn:aws:iam::project:user/user", False),
    ],
)
def test_users_of_keystone_are_named_by_ids(principal, expected):
    """Names are not unique there."""
    identity = Identity("u-id", "user", "", "", ("admin",), 0, project_id="p-id", project_name="project")
    infos = laid_down({**DENY, "Principal": {"AWS": principal}})
    assert denied("GET", OBJECT, infos, **{IDENTITY: identity}) is expected


def test_a_container_without_rules_is_looked_up_no_further():
    infos = laid_down(DENY)
    asked = make_environ("GET", "/v1/AUTH_test/plain/o", **{INFO: infos, AUTHORIZE: owner})
    assert denial(Request(asked), None, ContainerInfo(204)) is None
    assert infos.asked == []


def test_every_key_of_every_action_has_a_reader():
    assert condition_values._READERS.keys() == condition_keys.OF_EVERY_ACTION
