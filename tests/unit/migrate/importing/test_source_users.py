"""Which names of the source's users an import leaves out of a policy."""

import json

import pytest

from objstore.migrate.importing.source_users import SourceUsers
from objstore.proxy.authz.policy.document import parse_policy
from tests.support.iam import allow, deny, policy

ANN = "arn:aws:iam::a:user/ann"
HOME, SHARED = "arn:aws:s3:::b/${aws:username}/*", "arn:aws:s3:::b/shared/*"
GET, PLAIN = "s3:GetObject", {"Bool": {"aws:SecureTransport": "false"}}


def for_all(effect, **conditions):
    return effect(GET, Principal="*", **({"Condition": conditions} if conditions else {}))


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (allow(GET, Principal={"CanonicalUser": "a"}), None),
        (allow(GET, Principal={"AWS": [ANN, "*"]}), allow(GET, Principal={"AWS": ["*"]})),
        (allow(GET, [HOME, SHARED], Principal="*"), allow(GET, [SHARED], Principal="*")),
        (for_all(allow, ArnLike={"AWS:PrincipalArn": ANN}), None),
        (for_all(allow, StringLike={"s3:prefix": "${aws:username}/*"}), None),
        (deny(GET, NotPrincipal={"AWS": ANN}), for_all(deny)),
        ({"Effect": "Deny", "Action": GET, "Principal": "*", "NotResource": HOME}, for_all(deny)),
        (for_all(deny, StringNotLike={"aws:userid": ["AIDA*"]}), for_all(deny)),
        (for_all(deny, ArnNotEquals={"aws:PrincipalArn": ANN}, **PLAIN), for_all(deny, **PLAIN)),
    ],
)
def test_a_name_favours_nobody(given, expected):
    text, named = SourceUsers().policy(policy(given))
    assert named and (json.loads(text)["Statement"] if text else [None]) == [expected]
    assert not text or parse_policy(text, "b")


def test_a_policy_is_unchanged_if_its_names_only_restrict():
    text = policy(
        deny(GET, HOME, Principal={"AWS": ANN}),
        for_all(deny, StringEquals={"aws:username": "ann"}),
        for_all(allow, StringNotEquals={"aws:username": "ann"}),
        for_all(allow, StringEquals={"aws:userid": "anonymous"}, Null={"aws:username": "true"}),
        allow(GET, Principal={"Service": "cloudfront.amazonaws.com"}),
    )
    assert SourceUsers().policy(text) == (text, [])
