"""proxy/s3/operations/sts.py: responses to requests for temporary credentials, and their lifetime on every proxy."""

import json
from urllib.parse import urlencode
from xml.etree.ElementTree import fromstring

import pytest

from objstore.core.info import ContainerInfo
from objstore.http.wsgi import environ as keys
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.s3.filter import S3
from objstore.proxy.s3.settings import S3Settings
from tests.s3.signing import EMPTY_SHA256, Signer, sha256
from tests.support.clock import SimClock
from tests.support.infos import FixedInfos
from tests.support.pipeline import RecordingApp, send
from tests.unit.proxy.s3.world import HOST, OK

NAMESPACE = "{https://sts.amazonaws.com/doc/2011-06-15/}"
ANN, PAIR = Signer("test:ann", "password"), Signer("KEY1", "s" * 40)
USERS = {"user_test_ann": "password .admin", "access_key_KEY1": KeyPair("KEY1", "test:ann", "s" * 40).value}
ROLE = {"RoleArn": "arn:aws:iam::test:role/ann", "RoleSessionName": "nightly"}
READ = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


class Proxy:
    """One of a cluster. options: of its file of users, None to remove one."""

    def __init__(self, clock, cluster=bytes(32), s3=(), **options):
        pairs = {name: value for name, value in {**USERS, **options}.items() if value is not None}
        settings, problems = TempauthSettings.from_pairs(pairs)
        assert not problems
        self.clock = clock
        self.inner = RecordingApp(OK)
        self.filter = S3(self.inner, S3Settings.from_pairs(dict(s3))[0], clock)
        self.filter.take_access_keys(
            [Tempauth(self.inner, settings, default_key=lambda: cluster, now=lambda: clock.seconds)]
        )

    def sts(self, action, signer=ANN, body=None, **parameters):
        text = urlencode({"Action": action, "Version": "2011-06-15", **parameters}) if body is None else body
        signer = Signer(signer.access, signer.secret, token=signer.token, service="sts")
        reply = self._send(signer, "POST", "/", text.encode())
        return reply, {each.tag.removeprefix(NAMESPACE): each.text for each in fromstring(reply.body).iter()}

    def keys(self, action="GetSessionToken", **parameters):
        """Temporary ones."""
        reply, found = self.sts(action, **parameters)
        assert reply.status == 200, reply.body
        return Signer(found["AccessKeyId"], found["SecretAccessKey"], token=found["SessionToken"])

    def s3(self, signer, method="GET", target="/photos/a"):
        """(status, code) of a request."""
        reply = self._send(signer, method, target)
        return reply.status, fromstring(reply.body).findtext("Code") if reply.status >= 400 else ""

    def _send(self, signer, method, target, body=b""):
        headers = {"host": HOST}
        headers |= signer.header(method, target, headers, sha256(body) if body else EMPTY_SHA256, self.clock.seconds)
        infos = FixedInfos(containers={("AUTH_test", "photos"): ContainerInfo(204)})
        return send(self.filter, method, target, headers=headers, body=body, **{keys.INFO: infos})


@pytest.fixture
def clock():
    return SimClock()


@pytest.fixture
def proxy(clock):
    return Proxy(clock)


def test_who_asks(proxy):
    found = proxy.sts("GetCallerIdentity")[1]
    assert (found["Arn"], found["UserId"], found["Account"]) == ("arn:aws:iam::test:user/ann", "test:ann", "test")
    assert proxy.sts("GetCallerIdentity", signer=proxy.keys())[1]["UserId"] == "test:ann"
    assert proxy.sts("GetCallerIdentity", signer=proxy.keys("AssumeRole", **ROLE))[1]["UserId"] == "test:ann:nightly"


@pytest.mark.parametrize(
    ("action", "parameters", "lasts_s"),
    [
        ("GetSessionToken", {}, 43200),
        ("GetSessionToken", {"DurationSeconds": 900}, 900),
        ("GetSessionToken", {"DurationSeconds": 129600}, 129600),
        ("AssumeRole", ROLE, 3600),
        ("AssumeRole", {}, 3600),
        ("AssumeRole", {**ROLE, "DurationSeconds": 43200}, 43200),
    ],
)
def test_keys_are_good_until_their_end_on_every_proxy(clock, proxy, action, parameters, lasts_s):
    bought, other = proxy.keys(action, **parameters), Proxy(clock)
    for each in (proxy, other):
        assert each.s3(bought) == (200, "")
    clock.advance(lasts_s - 1)
    assert other.s3(bought) == (200, "")
    clock.advance(1)
    assert other.s3(bought) == (400, "ExpiredToken")
    assert other.sts("GetCallerIdentity", signer=bought)[1]["Code"] == "ExpiredToken"


ENDS = {
    "another password": ({"user_test_ann": "new .admin"}, ANN),
    "the user is gone": ({"user_test_ann": None, "user_test_bob": "b"}, PAIR),
    "the pair is revoked": ({"access_key_KEY1": "test:ann revoked"}, PAIR),
    "the pair is over": ({"access_key_KEY1": KeyPair("KEY1", "test:ann", "s" * 40, until_s=1_800_000_000).value}, PAIR),
    "another secret": ({"access_key_KEY1": KeyPair("KEY1", "test:ann", "t" * 40).value}, PAIR),
}


@pytest.mark.parametrize(("changed", "signer"), ENDS.values(), ids=ENDS)
def test_what_ends_a_key_ends_those_that_it_bought(clock, proxy, changed, signer):
    bought = proxy.keys(signer=signer)
    assert Proxy(clock, **changed).s3(bought) == (400, "InvalidToken")
    assert proxy.s3(bought) == (200, "")


def test_keys_of_another_cluster_are_none(clock, proxy):
    """Nor can they be made by who has but guessed a password."""
    assert Proxy(clock, cluster=b"x" * 32).s3(proxy.keys()) == (400, "InvalidToken")


def test_keys_and_token_belong_together(proxy):
    one, other = proxy.keys(), proxy.keys()
    for access, secret, token, expected in (
        (one.access, one.secret, "", (403, "InvalidAccessKeyId")),
        (one.access, one.secret, other.token, (400, "InvalidToken")),
        (ANN.access, ANN.secret, one.token, (400, "InvalidToken")),
        (one.access, ANN.secret, one.token, (403, "SignatureDoesNotMatch")),
        (one.access, one.secret, "token", (400, "InvalidToken")),
    ):
        assert proxy.s3(Signer(access, secret, token=token)) == expected
        assert not proxy.inner.seen


def test_keys_of_a_session_buy_no_others(proxy):
    for bought in (proxy.keys(), proxy.keys("AssumeRole", **ROLE)):
        for action, parameters in (("GetSessionToken", {}), ("AssumeRole", ROLE)):
            reply, found = proxy.sts(action, signer=bought, **parameters)
            assert (reply.status, found["Code"]) == (403, "AccessDenied")


REFUSED = {
    "too short": ("GetSessionToken", {"DurationSeconds": 899}, 400, "ValidationError"),
    "too long": ("GetSessionToken", {"DurationSeconds": 129601}, 400, "ValidationError"),
    "too long for a role": ("AssumeRole", {**ROLE, "DurationSeconds": 43201}, 400, "ValidationError"),
    "too long, however padded": ("GetSessionToken", {"DurationSeconds": "00000360000000"}, 400, "ValidationError"),
    "no number": ("GetSessionToken", {"DurationSeconds": "١٠٠٠"}, 400, "ValidationError"),
    "a code of a device": ("GetSessionToken", {"SerialNumber": "GAHT1", "TokenCode": "123456"}, 501, "NotImplemented"),
    "tags": ("AssumeRole", {**ROLE, "Tags.member.1.Key": "a", "Tags.member.1.Value": "b"}, 501, "NotImplemented"),
    "named policies": ("AssumeRole", {**ROLE, "PolicyArns.member.1.arn": "arn:aws:iam::aws:policy/A"}, 501, None),
    "a policy for a whole user": ("GetSessionToken", {"Policy": policy(READ)}, 501, "NotImplemented"),
    "a name with a blank": ("AssumeRole", {**ROLE, "RoleSessionName": "a b"}, 400, "ValidationError"),
    "somebody else's role": ("AssumeRole", {**ROLE, "RoleArn": "arn:aws:iam::test:role/bob"}, 403, "AccessDenied"),
    "an empty policy": ("AssumeRole", {**ROLE, "Policy": ""}, 400, "MalformedPolicyDocument"),
    "a policy with a void Deny": (
        "AssumeRole", {**ROLE, "Policy": policy(READ | {"Effect": "Deny", "Action": "s3:DeleteObjects"})}, 400,
        "MalformedPolicyDocument",
    ),
    "a long policy": ("AssumeRole", {**ROLE, "Policy": policy(READ) + " " * 2048}, 400, "PackedPolicyTooLarge"),
    "another action": ("GetFederationToken", {"Name": "ann"}, 501, "NotImplemented"),
    "another version": ("GetCallerIdentity", {"Version": "2010-01-01"}, 400, "ValidationError"),
}  # fmt: skip


@pytest.mark.parametrize(("action", "parameters", "status", "code"), REFUSED.values(), ids=REFUSED)
def test_what_is_refused_before_anything_is_given_out(proxy, action, parameters, status, code):
    reply, found = proxy.sts(action, **parameters)
    assert (reply.status, found["Code"]) == (status, code or found["Code"])
    assert "SessionToken" not in found and found["Type"] == ("Sender" if status < 500 else "Receiver")


@pytest.mark.parametrize(
    ("signer", "code"),
    [(Signer("test:ann", "wrong"), "SignatureDoesNotMatch"), (Signer("test:eve", "x"), "InvalidClientTokenId")],
    ids=["a wrong secret", "nobody"],
)
def test_who_asks_has_to_sign(proxy, signer, code):
    reply, found = proxy.sts("GetSessionToken", signer=signer)
    assert (reply.status, found["Code"]) == (403, code)


@pytest.mark.parametrize(
    ("body", "code"),
    [
        ("a" * 65537, "MaxMessageLengthExceeded"),
        ("", "NotImplemented"),
        ("Action=%FF", "ValidationError"),
        ("Action=GetSessionToken&Action=GetCallerIdentity&Version=2011-06-15", "ValidationError"),
    ],
    ids=["too long", "nothing", "not UTF-8", "an action twice"],
)
def test_a_body_that_is_no_request(proxy, body, code):
    assert proxy.sts("", body=body)[1]["Code"] == code


def test_a_signature_for_s3_is_none_for_temporary_keys(proxy):
    assert proxy.s3(ANN, "POST", "/") == (405, "MethodNotAllowed")
    assert proxy.s3(Signer("test:ann", "password", service="sts")) == (400, "AuthorizationHeaderMalformed")
