"""Tokens that tempauth issues for an access key and its secret."""

import pytest

from objstore.http.wsgi.environ import RESELLER
from objstore.proxy.middleware.auth.tempauth.access_keys import default_pair
from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.auth.tempauth.throttle import LoginThrottle
from tests.support.pipeline import RecordingApp
from tests.support.wsgi import call

SECRET = "s" * 40
NOW_S = 1_800_000_000
VALID = f"test:ann {SECRET}"
EXPIRED = f"{VALID} until=2027-01-01T00:00:00Z"


def auth(line, throttle=None):
    options = {"user_test_ann": "key", "user_test_root": "key .reseller_admin", "access_key_KEY1": line}
    settings, problems = TempauthSettings.from_pairs(options)
    assert not problems
    return Tempauth(RecordingApp(), settings, default_key=lambda: bytes(32), now=lambda: NOW_S, throttle=throttle)


def default_of(account, name):
    (user,) = TempauthSettings.from_pairs({f"user_{account}_{name}": "key"})[0].users().values()
    pair = default_pair(bytes(32), user)
    return pair.id, pair.secret


def log_in(app, name="KEY1", secret=SECRET):
    return call(app, "GET", "/auth/v1.0", {"X-Auth-User": name, "X-Auth-Key": secret})


@pytest.mark.parametrize(
    ("line", "is_valid"),
    [
        (VALID, True),
        (EXPIRED, False),
        ("test:ann revoked", False),
        (f"test:ann {'t' * 40}", False),
        (f"test:root {SECRET}", False),
    ],
    ids=["unchanged", "expired", "revoked", "new secret", "another user"],
)
def test_a_token_is_valid_only_while_its_access_key_is(line, is_valid):
    headers = log_in(auth(VALID)).headers
    assert headers["x-storage-url"].endswith("/v1/AUTH_test")
    status = call(auth(line), "GET", "/v1/AUTH_test", {"X-Auth-Token": headers["x-auth-token"]}).status
    assert (status != 401) == is_valid


@pytest.mark.parametrize(
    ("line", "secret"),
    [(VALID, "key"), (VALID, ""), (EXPIRED, SECRET), ("test:ann revoked", ""), (f"test:gone {SECRET}", SECRET)],
)
def test_an_invalid_pair_gets_no_token(line, secret):
    assert log_in(auth(line), secret=secret).status == 401


def test_wrong_secrets_and_wrong_keys_share_the_throttle():
    delays = []
    app = auth(VALID, LoginThrottle(delays.append, lambda: 0.0))
    for name in ("KEY1", "KEY2", "test:ann", "KEY1", "KEY1"):
        assert log_in(app, name, "wrong").status == 401
    assert delays == []
    assert log_in(app).status == 200
    assert len(delays) == 1


@pytest.mark.parametrize(
    ("name", "secret", "is_administrator"),
    [
        ("test:root", "key", True),
        ("test:root", "chosen secret", True),
        (*default_of("admin", "owner"), True),
        (*default_of("test", "root"), False),
        ("ROOTKEY", SECRET, False),
        ("OWNERKEY", SECRET, False),
    ],
    ids=["user", "chosen key with a user's name", "owner's default key", "default key", "added key", "owner's added"],
)
def test_only_the_owners_access_key_administers_the_cluster(name, secret, is_administrator):
    options = {
        "user_test_root": "key .reseller_admin",
        "user_admin_owner": "key .admin .reseller_admin",
        "access_key_ROOTKEY": f"test:root {SECRET}",
        "access_key_OWNERKEY": f"admin:owner {SECRET}",
        "owner_key": "admin:owner test:root chosen%20secret",
    }
    seen = {}

    def inner(environ, start_response):
        seen.update(environ)
        start_response("204 No Content", [])
        return []

    app = Tempauth(inner, TempauthSettings.from_pairs(options)[0], default_key=lambda: bytes(32))
    token = log_in(app, name, secret).headers["x-auth-token"]
    assert call(app, "GET", "/v1/AUTH_other", {"X-Auth-Token": token}).status == 204
    assert seen.get(RESELLER, False) == is_administrator


def test_root_keys_that_only_other_nodes_have_been_given_get_503():
    options = {"user_admin_owner": "key .admin .reseller_admin", "owner_key": f"admin:owner root scrypt {'0' * 64}"}
    app = Tempauth(RecordingApp(), TempauthSettings.from_pairs(options)[0], default_key=lambda: bytes(32))
    assert [log_in(app, name, SECRET).status for name in ("root", "other")] == [503, 401]
    assert log_in(app, "root", "").status == 503 and log_in(app, "admin:owner", "key").status == 200
