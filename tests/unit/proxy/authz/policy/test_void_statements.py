"""proxy/authz/policy/void_statements.py: a new Deny must be able to match, in every kind of policy."""

import json

import pytest

from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy.document import (
    UNREADABLE,
    PolicyRequest,
    stored_policy,
    stored_session_policy,
)
from objstore.proxy.authz.policy.identity_policy import (
    read_identity_policy,
    read_trust_policy,
    stored_identity_policy,
    stored_trust_policy,
)
from objstore.proxy.authz.policy.validation import read_policy, read_session_policy

PROVIDER = "login.example.com/main"
FEDERATED = {"Federated": f"arn:aws:iam:::oidc-provider/{PROVIDER}"}
WEB = "sts:AssumeRoleWithWebIdentity"
S3 = "arn:aws:s3:::"
OF_S3 = {"Action": "s3:GetObject", "Resource": f"{S3}b/*"}
KINDS = {
    # The default elements, the function for a new policy, and that for a stored one.
    "bucket": (OF_S3 | {"Principal": "*"}, lambda text: read_policy(text, "b"), lambda text: stored_policy(text, "b")),
    "identity": (
        OF_S3,
        lambda text: read_identity_policy(text, "main", {PROVIDER}),
        lambda text: stored_identity_policy(text, "main", "own"),
    ),
    "session": (OF_S3, read_session_policy, stored_session_policy),
    "trust": (
        {"Action": "sts:AssumeRole", "Principal": {"AWS": "alt"}},
        lambda text: read_trust_policy(text, "main", {PROVIDER}),
        lambda text: stored_trust_policy(text, "main"),
    ),
}
ALL, OWN = "bucket identity session", "identity session"


def text_of(kind, effect, elements):
    statement = {name: value for name, value in KINDS[kind][0].items() if f"Not{name}" not in elements}
    return json.dumps({"Version": "2012-10-17", "Statement": {"Effect": effect, **statement, **elements}})


def when(operator, key, value, **more):
    return {"Condition": {operator: {key: value}}, **more}


def cases(table):
    return [
        pytest.param(kind, *rest, id=f"{kind}: {name}")
        for name, (kinds, *rest) in table.items()
        for kind in kinds.split()
    ]


VOID = {
    # The kinds of policies, the elements of a Deny, and a part of the message.
    "an operation's name": (OWN, {"Action": ["s3:GetObject", "s3:DeleteObjects"]}, "closest one is s3:DeleteObject"),
    "a misspelled pattern": (OWN, {"Action": "s3:Delte*"}, "no action s3:delte"),
    "a misspelled service": (OWN, {"Action": "s4:GetObject"}, "closest one is s3:GetObject"),
    "a misspelled action of IAM": (OWN, {"Action": "iam:DeleteUsers", "Resource": "*"}, "iam:DeleteUser"),
    "an action without permission": (OWN, {"Action": "sts:GetSessionToken", "Resource": "*"}, "does not govern"),
    "no action": (f"{ALL} trust", {"NotAction": "*"}, "leaves no action"),
    "no resource": (ALL, {"NotResource": "*"}, "leaves no resource"),
    "only other buckets": ("bucket", {"NotResource": [f"{S3}b", f"{S3}b/*"]}, "leaves no resource"),
    "a trailing space": (ALL, {"Resource": [f"{S3}b/x", f"{S3}b/* "]}, "white space"),
    "a leading space": (OWN, {"Resource": f"{S3} b/*"}, "white space"),
    "an empty key": (ALL, {"Resource": f"{S3}b/"}, "matches no bucket"),
    "an object's action on a bucket": (OWN, {"Resource": f"{S3}b"}, r"s3:GetObject applies to none.*BUCKET/\*"),
    "a bucket's action on objects": (OWN, {"Action": ["s3:GetObject", "s3:ListBucket"]}, "s3:ListBucket applies"),
    "the list of buckets on one": (OWN, {"Action": "s3:ListAllMyBuckets", "Resource": f"{S3}b"}, "applies to none"),
    "a bucket with an account": ("identity", {"Resource": "arn:aws:s3::main:b/*"}, "matches no bucket"),
    "a user's action on roles": (OWN, {"Action": "iam:DeleteUser", "Resource": "arn:aws:iam::*:role/*"}, ":user/"),
    "a misspelled kind": ("identity", {"Action": "iam:*", "Resource": "arn:aws:iam:::users/*"}, "matches no"),
    "another account's user": ("identity", {"Action": "iam:*", "Resource": "arn:aws:iam::123:user/*"}, "this account"),
    "a claim that no session keeps": (OWN, when("StringEquals", f"{PROVIDER}:groups", "a"), "groups.*claims aud"),
    "the same as a variable": (OWN, {"Resource": f"{S3}b/${{{PROVIDER}:name}}/*"}, "main:name"),
    "a claim in MinIO's form": (OWN, when("StringLike", "aws:Referer", "${jwt:sub}"), "jwt:sub"),
    "a claim of an unknown issuer": ("identity", when("StringEquals", "login.example.org:sub", "a"), "example.org"),
    "a key of another action": (ALL, when("StringEquals", "s3:prefix", "a"), "s3:prefix"),
    "a variable of another action": (ALL, {"Resource": f"{S3}b/${{s3:prefix}}"}, "s3:prefix"),
    "a key of IAM": (OWN, when("StringEquals", "aws:ResourceTag/team", "a"), "aws:resourcetag/team"),
    "a key of AWS's networks": (f"{ALL} trust", when("StringEquals", "aws:SourceVpc", "a"), "aws:sourcevpc"),
    "a misspelled value": (
        ALL, when("StringEquals", "s3:x-amz-acl", ["private", "public_read"], Action="s3:PutObject"), "public_read",
    ),
    "a protocol's name": (ALL, when("StringEquals", "s3:TlsVersion", "TLSv1.2"), "one of 1.0"),
    "a storage class in lower case": (
        ALL, when("StringEquals", "s3:x-amz-storage-class", "glacier", Action="s3:PutObject"), "GLACIER",
    ),
    "a capitalized truth value": (ALL, when("StringEquals", "aws:MultiFactorAuthPresent", "False"), "one of false"),
    "a network as a text": (ALL, when("StringEquals", "aws:SourceIp", "10.0.0.0/8"), "operator IpAddress"),
    "a name for an ARN": (ALL, when("ArnEquals", "aws:PrincipalArn", "ann"), "user/NAME"),
    "an ARN for a copy's source": (
        ALL, when("StringLike", "s3:x-amz-copy-source", f"{S3}a/*", Action="s3:PutObject"), "BUCKET/KEY",
    ),
    "a URL in an ARN": (OWN, {"Resource": f"{S3}s3://b/*"}, "no bucket's name"),
    "a service": ("bucket trust", {"Principal": {"Service": "ec2.amazonaws.com"}}, "ec2.amazonaws.com"),
    "a session": ("bucket trust", {"Principal": {"AWS": "arn:aws:sts::alt:assumed-role/a/b"}}, "assumed-role"),
    "no caller": ("bucket", {"NotPrincipal": "*"}, "exempts every caller"),
    "a misspelled action of STS": ("trust", {"Action": "sts:AssumeRoles"}, "closest one is sts:AssumeRole"),
    "an action on objects": ("trust", {"Action": "s3:GetObject"}, "does not govern s3:GetObject"),
    "a provider that signs": ("trust", {"Principal": FEDERATED}, f"with {WEB}"),
    "an account with a token": ("trust", {"Action": WEB}, "with sts:AssumeRole,"),
    "an unknown provider": (
        "trust", {"Action": WEB, "Principal": {"Federated": "arn:aws:iam:::oidc-provider/a.example"}}, "a.example",
    ),
    "another provider's claim": (
        "trust", when("StringEquals", "login.example.com:sub", "a", Action=WEB, Principal=FEDERATED), "PROVIDER:CLAIM",
    ),
}  # fmt: skip


@pytest.mark.parametrize(("kind", "elements", "message"), cases(VOID))
def test_a_void_deny_is_refused_unless_it_is_stored_and_the_same_allow_is_accepted(kind, elements, message):
    _, read_new, read_stored = KINDS[kind]
    text = text_of(kind, "Deny", elements)
    with pytest.raises(BadRequest, match=f"The Deny in statement 1 would never apply: .*{message}"):
        read_new(text)
    assert read_stored(text).statements[0].actions != UNREADABLE.statements[0].actions
    if "NotPrincipal" not in elements:
        read_new(text_of(kind, "Allow", elements))


EFFECTIVE = {
    "a bucket beside its objects": (ALL, {"Resource": [f"{S3}b", f"{S3}b/*"]}),
    "everything": (ALL, {"Action": "*", "Resource": "*"}),
    "a pattern without a service": (ALL, {"Action": "*Object"}),
    "all of S3 on a bucket": (ALL, {"Action": "s3:*", "Resource": f"{S3}b"}),
    "a key with a space": (ALL, {"Resource": f"{S3}b/my files/*"}),
    "a folder by a tag": (ALL, {"Resource": f"{S3}b/${{aws:PrincipalTag/team}}/*"}),
    "a bucket by a tag": (OWN, {"Action": "s3:ListBucket", "Resource": f"{S3}${{aws:PrincipalTag/team}}"}),
    "old versions of TLS": (ALL, when("NumericLessThan", "s3:TlsVersion", 1.2)),
    "a network": (ALL, when("IpAddress", "aws:SourceIp", "10.0.0.0/8")),
    "addresses as texts": (ALL, when("StringLike", "aws:SourceIp", ["10.0.0.1", "10.1.*"])),
    "ARNs and their patterns": (ALL, when("ArnLike", "aws:PrincipalArn", ["arn:aws:iam::main:user/ann", "*/ann"])),
    "the absence of a key": (f"{ALL} trust", when("StringNotEquals", "aws:SourceVpc", "a")),
    "a pattern of values": (ALL, when("StringLike", "s3:x-amz-acl", "public-*", Action="s3:PutObject")),
    "all but a service": ("bucket", {"NotPrincipal": {"Service": "logging.s3.amazonaws.com"}}),
    "a claim of a session": (OWN, when("StringEquals", f"{PROVIDER}:email", "a")),
    "features of AWS": (OWN, {"Action": ["iam:CreateLoginProfile", "s3:CreateAccessPoint"], "Resource": "*"}),
    "another service": (OWN, when("Bool", "aws:New", True, Action="kms:*", Resource="arn:aws:kms:*:1:key/${aws:x}")),
    "a service beside S3": (OWN, when("StringEquals", "kms:ViaService", "a", Action=["s3:*", "kms:*"], Resource="*")),
    "all but the services here": (OWN, {"NotAction": ["s3:*", "iam:*", "sts:*"], "Resource": "*"}),
    "MinIO's administration": (OWN, {"Action": "admin:*", "Resource": f"{S3}*"}),
    "the user's keys": ("identity", {"Action": "iam:*AccessKey*", "Resource": "arn:aws:iam:::user/${aws:username}"}),
    "all of an account": (OWN, {"Action": ["iam:Delete*", "sts:AssumeRole"], "Resource": "arn:aws:iam::*:*"}),
    "another account's role": (OWN, {"Action": "sts:AssumeRole", "Resource": "arn:aws:iam::alt:role/a"}),
    "a built-in policy": (OWN, when("ArnLike", "iam:PolicyARN", "*Admin*", Action="iam:Attach*", Resource="*")),
    "any claim": ("trust", when("StringEquals", f"{PROVIDER}:a:b", "c", Action=WEB, Principal=FEDERATED)),
    "session tags too": ("trust", {"Action": ["sts:AssumeRole", "sts:TagSession"]}),
}


@pytest.mark.parametrize(("kind", "elements"), cases(EFFECTIVE))
def test_a_deny_that_can_match_or_is_for_aws_only_is_accepted(kind, elements):
    assert not KINDS[kind][1](text_of(kind, "Deny", elements)).statements[0].allows


@pytest.mark.parametrize("kind", ["identity", "session"])
@pytest.mark.parametrize("elements", [{"NotAction": "s3:DeleteObjects"}, {"NotResource": f"{S3}b/secret/* "}], ids=str)
def test_a_void_exception_of_an_allow_is_refused(kind, elements):
    with pytest.raises(BadRequest, match="The exception in statement 1 would never apply"):
        KINDS[kind][1](text_of(kind, "Allow", elements))


@pytest.mark.parametrize("kind", ["identity", "session"])
def test_an_allow_may_require_an_unknown_key_but_not_its_absence(kind):
    policy = KINDS[kind][1](text_of(kind, "Allow", when("StringEquals", "s3:colour", "red", Resource="*")))
    assert policy.verdict(PolicyRequest(frozenset(), "s3:GetObject", "b/k", lambda key: ())) is None
    with pytest.raises(BadRequest, match="s3:colour"):
        KINDS[kind][1](text_of(kind, "Allow", when("StringNotEquals", "s3:colour", "red")))


def test_a_stored_trust_policy_may_name_any_service():
    policy = stored_trust_policy(text_of("trust", "Allow", {"Principal": {"AWS": "alt", "Service": "*"}}), "main")
    requests = (PolicyRequest(frozenset({name}), "sts:AssumeRole", "r", lambda key: ()) for name in ("alt", "other"))
    assert list(map(policy.verdict, requests)) == [True, None]


def test_a_statement_for_another_service_leaves_a_session_policy_in_force():
    of_kms = {"Effect": "Allow", "Action": "kms:Decrypt", "Resource": "arn:aws:kms:us-east-1:1:key/a"}
    text = json.dumps({"Version": "2012-10-17", "Statement": [of_kms, {"Effect": "Allow", **OF_S3}]})
    for policy in (read_session_policy(text), stored_session_policy(text)):
        requests = (PolicyRequest(frozenset(), "s3:GetObject", name, lambda key: ()) for name in ("b/k", "c/k"))
        assert list(map(policy.verdict, requests)) == [True, None]
