"""proxy/authz/policy/document.py and proxy/authz/policy/conditions.py: policy evaluation, and invalid policies."""

import json

import pytest

from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy.document import (
    UNREADABLE,
    PolicyRequest,
    stored_policy,
    stored_session_policy,
)
from objstore.proxy.authz.policy.validation import read_policy, read_session_policy

ANN = frozenset({"test", "test:ann"})
BOB = frozenset({"alt", "alt:bob"})
STRANGER = frozenset()
EVERYTHING = ["arn:aws:s3:::b", "arn:aws:s3:::b/*"]


def statement(**changes):
    base = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/*"}
    return {name: value for name, value in (base | changes).items() if value is not None}


def policy(*statements, version="2012-10-17"):
    return json.dumps({"Version": version, "Statement": list(statements)})


def verdict(text, names=BOB, action="s3:GetObject", resource="b/o", **facts):
    known = {name.replace("__", ":").replace("_", "-"): value for name, value in facts.items()}
    values = {name: (value,) if isinstance(value, str) else tuple(value) for name, value in known.items()}
    return read_policy(text, "b").verdict(PolicyRequest(names, action, resource, lambda key: values.get(key, ())))


ACCOUNT, USER = "arn:aws:iam::alt:root", "arn:aws:iam::alt:user/bob"
SAYS = {
    "everybody": (statement(), STRANGER, True),
    "everybody, in a list": (statement(Principal={"AWS": ["*"]}), STRANGER, True),
    "an account": (statement(Principal={"AWS": ACCOUNT}), BOB, True),
    "an account by its id": (statement(Principal={"AWS": "alt"}), BOB, True),
    "an account by its canonical id": (statement(Principal={"CanonicalUser": "alt"}), BOB, True),
    "a user": (statement(Principal={"AWS": USER}), BOB, True),
    "another user of the account": (statement(Principal={"AWS": "arn:aws:iam::alt:user/eve"}), BOB, None),
    "another account": (statement(Principal={"AWS": ACCOUNT}), ANN, None),
    "a stranger is no account": (statement(Principal={"AWS": ACCOUNT}), STRANGER, None),
    "denied": (statement(Effect="Deny"), BOB, False),
    "denied to all but one": (statement(Effect="Deny", Principal=None, NotPrincipal={"AWS": USER}), BOB, None),
    "denied to the others": (statement(Effect="Deny", Principal=None, NotPrincipal={"AWS": USER}), ANN, False),
    "another action": (statement(Action="s3:PutObject"), BOB, None),
    "actions by pattern, in any case": (statement(Action=["s3:put*", "S3:GETO*"]), BOB, True),
    "all actions but one": (statement(Action=None, NotAction="s3:DeleteObject"), BOB, True),
    "all actions but this": (statement(Action=None, NotAction="s3:Get*"), BOB, None),
    "another object": (statement(Resource="arn:aws:s3:::b/p*"), BOB, None),
    "all objects but some": (statement(Resource=None, NotResource="arn:aws:s3:::b/p*"), BOB, True),
    "all objects but this": (statement(Resource=None, NotResource="arn:aws:s3:::b/o"), BOB, None),
}


@pytest.mark.parametrize(("said", "names", "expected"), SAYS.values(), ids=SAYS)
def test_what_a_statement_says(said, names, expected):
    assert verdict(policy(said), names) is expected


@pytest.mark.parametrize("order", [(0, 1), (1, 0)], ids=["allowed first", "denied first"])
def test_one_that_denies_decides(order):
    both = statement(Action="s3:*"), statement(Effect="Deny", Principal={"AWS": ACCOUNT})
    text = policy(*(both[at] for at in order))
    assert verdict(text, BOB) is False
    assert verdict(text, ANN) is True


KMS_KEY, KEY_ARN = "s3:x-amz-server-side-encryption-aws-kms-key-id", "arn:aws:kms:us-east-1:test:key/red"
IP = {"aws__sourceip": "10.1.2.3"}
NOW = {"aws__currenttime": "1800000000"}
CONDITIONS = {
    "an address in a network": ({"IpAddress": {"aws:SourceIp": ["192.168.0.0/16", "10.0.0.0/8"]}}, IP, True),
    "an address elsewhere": ({"IpAddress": {"aws:SourceIp": "192.168.0.0/16"}}, IP, None),
    "IPv4 within IPv6": ({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, {"aws__sourceip": "::ffff:10.1.2.3"}, True),
    "not an address": ({"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, IP, None),
    "an unknown address": ({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, {}, None),
    "plain HTTP": ({"Bool": {"aws:SecureTransport": False}}, {"aws__securetransport": "false"}, True),
    "TLS": ({"Bool": {"aws:SecureTransport": "false"}}, {"aws__securetransport": "true"}, None),
    "a text": ({"StringEquals": {"s3:x-amz-acl": ["private", "public-read"]}}, {"s3__x_amz_acl": "private"}, True),
    "a text in another case": ({"StringEquals": {"s3:prefix": "A"}}, {"s3__prefix": "a"}, None),
    "in any case": ({"StringEqualsIgnoreCase": {"s3:prefix": "A"}}, {"s3__prefix": "a"}, True),
    "a star is a star": ({"StringEquals": {"s3:prefix": "a*"}}, {"s3__prefix": "ab"}, None),
    "a pattern": ({"StringLike": {"s3:prefix": "a*"}}, {"s3__prefix": "ab"}, True),
    "not one of several": ({"StringNotEquals": {"s3:prefix": ["a", "b"]}}, {"s3__prefix": "b"}, None),
    "none of several": ({"StringNotEquals": {"s3:prefix": ["a", "b"]}}, {"s3__prefix": "c"}, True),
    "what is not there is not it": ({"StringNotEquals": {"s3:prefix": "a"}}, {}, True),
    "what is not there": ({"StringEquals": {"s3:prefix": "a"}}, {}, None),
    "if it is there": ({"StringEqualsIfExists": {"s3:prefix": "a"}}, {}, True),
    "absent": ({"Null": {"s3:prefix": "true"}}, {}, True),
    "not absent": ({"Null": {"s3:prefix": "true"}}, {"s3__prefix": ""}, None),
    "there": ({"Null": {"s3:prefix": "false"}}, {"s3__prefix": "a"}, True),
    "empty": ({"Null": {"s3:prefix": "false"}}, {"s3__prefix": ""}, None),
    "a key by another of its names": ({"StringEquals": {KMS_KEY: KEY_ARN}}, {KMS_KEY: "alias/red"}, True),
    "no key but this one": ({"StringNotEquals": {KMS_KEY: "red"}}, {KMS_KEY: KEY_ARN}, None),
    "another key": ({"StringEquals": {KMS_KEY: KEY_ARN}}, {KMS_KEY: "alias/blue"}, None),
    "a number": ({"NumericLessThanEquals": {"s3:max-keys": 10}}, {"s3__max_keys": "10"}, True),
    "a larger number": ({"NumericLessThanEquals": {"s3:max-keys": "10"}}, {"s3__max_keys": "11"}, None),
    "no number at all": ({"NumericLessThanEquals": {"s3:max-keys": "10"}}, {"s3__max_keys": "x"}, None),
    "a date": ({"DateLessThan": {"aws:CurrentTime": "2030-01-01T00:00:00Z"}}, NOW, True),
    "a date that is past": ({"DateLessThan": {"aws:CurrentTime": "2020-01-01"}}, NOW, None),
    "any of several": (
        {"ForAnyValue:StringEquals": {"s3:RequestObjectTagKeys": "a"}}, {"s3__requestobjecttagkeys": ["a", "b"]}, True,
    ),
    "not all of several": (
        {"ForAllValues:StringEquals": {"s3:RequestObjectTagKeys": "a"}}, {"s3__requestobjecttagkeys": ["a", "b"]}, None,
    ),
    "all of none": ({"ForAllValues:StringEquals": {"s3:RequestObjectTagKeys": "a"}}, {}, True),
    "a variable": (
        {"StringLike": {"s3:prefix": "${aws:username}/*"}}, {"s3__prefix": "b/c", "aws__username": "b"}, True,
    ),
    "two keys": ({"StringEquals": {"s3:prefix": "a", "s3:delimiter": "/"}}, {"s3__prefix": "a"}, None),
    "what is only in AWS": ({"StringEquals": {"aws:SourceVpce": "vpce-1"}}, {}, None),
}  # fmt: skip


@pytest.mark.parametrize(("condition", "facts", "expected"), CONDITIONS.values(), ids=CONDITIONS)
def test_what_a_condition_demands(condition, facts, expected):
    assert verdict(policy(statement(Condition=condition)), **facts) is expected


def test_a_users_name_is_no_pattern():
    """Otherwise a user named `*` could read every user's home folder."""
    text = policy(statement(Resource="arn:aws:s3:::b/home/${aws:username}/*"))
    assert verdict(text, resource="b/home/bob/x", aws__username="bob") is True
    assert verdict(text, resource="b/home/bob/x", aws__username="*") is None


REFUSED = {
    "no JSON": "{",
    "no object": "[]",
    "a very deep one": "[" * 100_000,
    "an element twice": '{"Version": "2012-10-17", "Statement": [], "Statement": []}',
    "no statement": '{"Version": "2012-10-17"}',
    "an empty list": policy(),
    "another version": policy(statement(), version="2024-01-01"),
    "another element": policy(statement(Until="2030")),
    "an effect that is none": policy(statement(Effect="allow")),
    "no principal": policy(statement(Principal=None)),
    "both principals": policy(statement(NotPrincipal="*")),
    "all but one are allowed": policy(statement(Principal=None, NotPrincipal={"AWS": ACCOUNT})),
    "a pattern of principals": policy(statement(Principal={"AWS": "arn:aws:iam::alt:user/*"})),
    "a principal that is none": policy(statement(Principal={"AWS": "arn:aws:s3:::b"})),
    "no action": policy(statement(Action=None)),
    "an action that there is not": policy(statement(Action="s3:ReadObject")),
    "an action of another service": policy(statement(Action="ec2:RunInstances")),
    "another bucket": policy(statement(Resource="arn:aws:s3:::c/*")),
    "no ARN": policy(statement(Resource="b/*")),
    "an action that no resource has": policy(statement(Action="s3:ListBucket")),
    "an object's action for the bucket": policy(statement(Resource="arn:aws:s3:::b")),
    "an unknown operator": policy(statement(Condition={"StringSounds": {"s3:prefix": "a"}})),
    "a key that nobody judges": policy(statement(Condition={"StringEquals": {"s3:no-such-key": "b"}})),
    "an address that is none": policy(statement(Condition={"IpAddress": {"aws:SourceIp": "10.0.0.0.0"}})),
    "a variable that is none": policy(statement(Resource="arn:aws:s3:::b/${aws:shoesize}/*")),
    "variables in the old version": policy(statement(Resource="arn:aws:s3:::b/${aws:username}"), version="2008-10-17"),
}


@pytest.mark.parametrize("text", REFUSED.values(), ids=REFUSED)
def test_a_policy_that_is_refused(text):
    with pytest.raises(BadRequest):
        read_policy(text, "b")


def denial(**changes):
    return policy(statement(Effect="Deny", **changes))


WITHOUT_EFFECT = {
    "a group of another account": (denial(Principal={"AWS": "arn:aws:iam::alt:group/bob"}), "group/bob"),
    "a group beside a user": (denial(Principal={"AWS": [USER + "by", "arn:aws:iam::alt:group/bob"]}), "group/bob"),
    "an allowed group": (policy(statement(Principal={"AWS": "arn:aws:iam::alt:group/bob"})), "group/bob"),
    "a session": (denial(Principal={"AWS": "arn:aws:sts::alt:assumed-role/bob/nightly"}), "assumed-role"),
    "a group": (denial(Principal={"AWS": "arn:aws:iam::alt:group/staff"}), "group/staff"),
    "a service": (denial(Principal={"Service": "logging.s3.amazonaws.com"}), "logging.s3"),
    "two accounts in one string": (denial(Principal={"AWS": "alt, test"}), "alt, test"),
    "a variable as a user": (denial(Principal={"AWS": "arn:aws:iam::alt:user/${aws:username}"}), "username"),
    "a header without s3:": (denial(Condition={"StringEquals": {"x-amz-acl": "public-read"}}), "s3:x-amz-acl"),
    "a session in a condition": (denial(Condition={"ArnLike": {"aws:PrincipalArn": "*:assumed-role/b*"}}), "role/b"),
    "no values": (denial(Condition={"StringEquals": {"aws:Referer": []}}), "no values"),
    "a key of AWS's networks": (denial(Condition={"StringEquals": {"aws:SourceVpce": "vpce-1"}}), "aws:sourcevpce"),
    "a key of another action": (denial(Condition={"StringLike": {"s3:prefix": "a*"}}), "s3:prefix"),
    "a key that must be present": (denial(Condition={"Null": {"aws:ResourceTag/team": "false"}}), "resourcetag"),
}


@pytest.mark.parametrize(("text", "named"), WITHOUT_EFFECT.values(), ids=WITHOUT_EFFECT)
def test_a_statement_that_can_never_apply_is_refused_but_stays_readable_where_it_was_stored(text, named):
    with pytest.raises(BadRequest, match=named):
        read_policy(text, "b")
    assert stored_policy(text, "b").verdict(PolicyRequest(BOB, "s3:GetObject", "b/o", lambda key: ())) is None


def test_a_denial_of_everything_outside_a_network_of_aws_applies_to_every_request():
    assert verdict(denial(Condition={"StringNotEquals": {"aws:SourceVpce": "vpce-1"}})) is False


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('{\n  "Statement": [\n    {},\n  ]\n}', "trailing comma.* at line 3, column 7"),
        ('{\r\n  "Statement": [],\r\n}', "trailing comma.* at line 2, column 18"),
        ('{\n  "Statement": [\n    {} {}]}', "delimiter at line 3, column 8"),
        ('{"Statement": "open', "starting at line 1, column 15"),
        ("\ufeff{}", "byte order mark"),
    ],
)
def test_a_syntax_error_is_reported_with_its_place(text, message):
    with pytest.raises(BadRequest, match=message):
        read_policy(text, "b")


def test_a_stored_policy_that_makes_no_sense_denies_everything():
    """Who knows whom it was to keep out."""
    found = stored_policy('{"Version": "2050-01-01"}', "b")
    assert found is UNREADABLE
    assert found.verdict(PolicyRequest(ANN, "s3:GetObject", "b/o", lambda key: ())) is False


def of_session(**changes):
    return statement(**{"Principal": None, "Resource": "*"} | changes)


OF_SESSIONS = {
    "any bucket": (of_session(), "s3:GetObject", "c/o", True),
    "one bucket": (of_session(Resource="arn:aws:s3:::b/*"), "s3:GetObject", "c/o", None),
    "another action": (of_session(), "s3:PutObject", "c/o", None),
    "denied": (of_session(Effect="Deny"), "s3:GetObject", "c/o", False),
    "the list of buckets": (of_session(Action="s3:ListAllMyBuckets"), "s3:ListAllMyBuckets", "", True),
    "the same, as an ARN": (
        of_session(Action="s3:*", Resource="arn:aws:s3:::*"),
        "s3:ListAllMyBuckets",
        "",
        True,
    ),
    "everything in a bucket": (
        of_session(Action="*", Resource="arn:aws:s3:::b*"),
        "s3:ListAllMyBuckets",
        "",
        None,
    ),
}


@pytest.mark.parametrize(("said", "action", "resource", "expected"), OF_SESSIONS.values(), ids=OF_SESSIONS)
def test_what_temporary_keys_may_do(said, action, resource, expected):
    asked = PolicyRequest(ANN, action, resource, lambda key: ())
    assert read_session_policy(policy(said)).verdict(asked) is expected


@pytest.mark.parametrize(
    "changes",
    [{"Principal": "*"}, {"NotPrincipal": "*"}, {"Action": "GetObject"}, {"Resource": "b"}],
    ids=str,
)
def test_a_policy_that_temporary_keys_cannot_have(changes):
    text = policy(of_session(**changes))
    with pytest.raises(BadRequest):
        read_session_policy(text)
    assert stored_session_policy(text) is UNREADABLE


PUBLIC = {
    "everybody": (statement(), True),
    "an account": (statement(Principal={"AWS": ACCOUNT}), False),
    "everybody is denied": (statement(Effect="Deny"), False),
    "from a network": (statement(Condition={"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}), False),
    "from anywhere": (statement(Condition={"IpAddress": {"aws:SourceIp": "0.0.0.0/0"}}), True),
    "not from a network": (statement(Condition={"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}), True),
    "with a condition that anybody meets": (statement(Condition={"StringEquals": {"aws:UserAgent": "x"}}), True),
    "of a pattern of accounts": (statement(Condition={"StringLike": {"aws:PrincipalAccount": "*"}}), True),
    "of an account": (statement(Condition={"StringEquals": {"aws:PrincipalAccount": "alt"}}), False),
    "of the anonymous account": (statement(Condition={"StringEquals": {"aws:PrincipalAccount": "anonymous"}}), True),
    "of the caller's own id": (statement(Condition={"StringEquals": {"aws:userid": "${aws:userid}"}}), True),
    "of accounts above a number": (statement(Condition={"NumericGreaterThan": {"aws:PrincipalAccount": 0}}), True),
    "from a site in IPv6": (statement(Condition={"IpAddress": {"aws:SourceIp": "2001:db8::/32"}}), False),
    "from private IPv6": (statement(Condition={"IpAddress": {"aws:SourceIp": "fd00::/8"}}), False),
    "from much of IPv6": (statement(Condition={"IpAddress": {"aws:SourceIp": "2000::/8"}}), True),
    "from all networks": (
        statement(Condition={"IpAddress": {"aws:SourceIp": [f"{first}.0.0.0/8" for first in range(256)]}}),
        True,
    ),
    "from addresses like a pattern": (statement(Condition={"StringLike": {"aws:SourceIp": "*"}}), True),
}


@pytest.mark.parametrize(("said", "expected"), PUBLIC.values(), ids=PUBLIC)
def test_which_policies_are_public(said, expected):
    assert read_policy(policy(said), "b").is_public is expected
