"""Tokens that tempauth issues for an access key and its secret."""

import pytest

from objstore.middleware.auth.tempauth.filter import Tempauth
from objstore.middleware.auth.tempauth.settings import TempauthSettings
from objstore.middleware.auth.tempauth.throttle import LoginThrottle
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
