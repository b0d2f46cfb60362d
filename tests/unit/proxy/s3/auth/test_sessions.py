"""proxy/s3/auth/sessions.py: every proxy accepts temporary credentials, and they end with their parent key."""

import pytest

from objstore.http.wsgi.environ import REMOTE_USER, SESSION
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.s3.auth import sessions

BEGAN_S, UNTIL_S = 1_800_000_000, 1_800_003_600


def access_key(key_id="OBJ1", sealing_key=b"k" * 32):
    def identify(environ):
        environ[REMOTE_USER] = "test,test:ann"

    return AccessKey(key_id, "secret", "AUTH_test", "test", "test:ann", identify, lambda: sealing_key)


@pytest.mark.parametrize("key_id", ["OBJ1", "test:ann", "größe:é/b"])
def test_a_token_says_for_whom_it_was_given_and_until_when(key_id):
    made = sessions.issue(access_key(key_id), BEGAN_S, UNTIL_S, "nightly")
    assert sessions.base_id_of(made.token) == key_id
    sessions._read.cache_clear()  # As on another proxy.
    found = sessions.open_session_token(access_key(key_id), made.token)
    assert (found.id, found.secret, found.session) == (made.id, made.secret, made.session)
    assert (found.user, found.session.until_s, found.session.name) == ("test:ann", UNTIL_S, "nightly")
    environ = {}
    found.identify(environ)
    assert environ == {REMOTE_USER: "test,test:ann", SESSION: made.session}


def test_two_that_are_bought_alike_differ():
    one, other = (sessions.issue(access_key(), BEGAN_S, UNTIL_S) for _ in range(2))
    assert one.id != other.id and one.secret != other.secret
    assert one.secret not in repr(one) and one.token not in repr(one)


def test_another_key_ends_it():
    made = sessions.issue(access_key(), BEGAN_S, UNTIL_S)
    assert sessions.open_session_token(access_key(sealing_key=b"o" * 32), made.token) is None


def _changed(token, at):
    return f"{token[:at]}{'A' if token[at] != 'A' else 'B'}{token[at:][1:]}"


CHANGES = {
    "nothing": lambda token: "",
    "no token": lambda token: "token",
    "no part behind the dot": lambda token: token.partition(".")[0] + ".",
    "cut off": lambda token: token[:-4],
    "one character": lambda token: _changed(token, 40),
    "the last but one": lambda token: _changed(token, -2),
    "not ASCII": lambda token: token + "\xe9",
}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_what_is_no_token(change):
    made = sessions.issue(access_key(), BEGAN_S, UNTIL_S)
    assert sessions.open_session_token(access_key(), change(made.token)) is None


@pytest.mark.parametrize("token", ["", "\xe9", "a", "!!!!.x", "_w.x"])
def test_what_names_nobody(token):
    assert not sessions.base_id_of(token) or not sessions.base_id_of(token).isascii()


def test_temporary_keys_have_none_of_their_own():
    made = sessions.issue(access_key(), BEGAN_S, UNTIL_S)
    found = sessions.open_session_token(access_key(), made.token)
    assert found.session_key is None and sessions.open_session_token(found, made.token) is None
