"""The access keys of tempauth: default pairs, the lines of additional keys, and when each becomes invalid."""

from types import SimpleNamespace

import pytest

from objstore.core.hashing import HashSecrets
from objstore.http.wsgi.environ import REMOTE_USER
from objstore.proxy.authz.access_keys import CombinedAccessKeys
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair, cluster_key, default_pair, parse_pairs
from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.auth.tempauth.users import parse_users
from tests.support.clock import SimClock
from tests.support.pipeline import RecordingApp

USERS = {"user_test_tester": "testing .admin", "user64_w6k_YSBi": "other"}
SECRET = "s" * 40
NOW_S = 1_800_000_000


def auth(clock=None, **options):
    settings, problems = TempauthSettings.from_pairs({**USERS, **options})
    assert not problems
    return Tempauth(RecordingApp(), settings, default_key=lambda: bytes(32), now=clock or (lambda: NOW_S))


def user(**options):
    return next(iter(parse_users(options or {"user_test_tester": "testing .admin"})[0].values()))


def line(identity="test:tester", **facts):
    pair = KeyPair("KEY1", identity, SECRET, **facts)
    return {pair.option: pair.value}


def test_everybody_has_a_default_pair_that_all_nodes_know():
    pair = default_pair(bytes(32), user())
    found = auth().find(pair.id)
    assert (found.secret, found.account, found.user) == (pair.secret, "AUTH_test", "test:tester")
    environ = {}
    found.identify(environ)
    assert environ[REMOTE_USER].split(",")[1] == "test:tester"
    assert len(pair.id) == 20 and len(pair.secret) == 40 and (pair.id + pair.secret).isalnum()


def test_another_key_user_or_cluster_makes_another_pair():
    key = cluster_key(HashSecrets(b"a", b"b"))
    pairs = [
        default_pair(key, user()),
        default_pair(key, user(user_test_tester="other .admin")),
        default_pair(key, user(user_test_tester2="testing .admin")),
        default_pair(cluster_key(HashSecrets(b"a", b"c")), user()),
    ]
    assert len({pair.id for pair in pairs}) == len({pair.secret for pair in pairs}) == 4


def test_groups_do_not_change_it():
    assert default_pair(bytes(32), user()) == default_pair(bytes(32), user(user_test_tester="testing"))


def test_account_and_user_with_the_users_key_are_a_pair_too():
    assert auth().find("test:tester").secret == "testing"
    assert auth().find("é:a b").secret == "other"
    assert auth().find("test:nobody") is None and auth().find("") is None


def test_a_further_key_is_good_until_its_end():
    clock = SimClock()
    world = auth(clock.monotonic, **line(until_s=int(clock.monotonic()) + 60))
    assert world.find("KEY1").secret == SECRET
    clock.advance(61)
    assert world.find("KEY1") is None


def test_a_revoked_key_is_none_a_default_one_neither():
    pair = default_pair(bytes(32), user())
    revoked = pair.revoked()
    assert auth(**{revoked.option: revoked.value}).find(pair.id) is None
    assert auth(access_key_KEY1="test:tester revoked").find("KEY1") is None


def test_a_key_of_somebody_who_is_no_user_any_more_is_none():
    assert auth(**line("test:gone")).find("KEY1") is None


@pytest.mark.parametrize(
    "pair",
    [
        KeyPair("abc", "a:b", SECRET),
        KeyPair("abc", "a b:c%d=é", SECRET, NOW_S, "what it is for; 100 %"),
        KeyPair("abc", "a:b", ""),
        KeyPair.make("a:b", None, "backup"),
    ],
    ids=["plain", "everything", "revoked", "made"],
)
def test_a_line_is_read_as_it_was_written(pair):
    assert parse_pairs({pair.option: pair.value}) == ({pair.id: pair}, [])


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("access_key_", f"a:b {SECRET}"),
        ("access_key_a:b", f"a:b {SECRET}"),
        ("access_key_abc", ""),
        ("access_key_abc", "a:b"),
        ("access_key_abc", f"ab {SECRET}"),
        ("access_key_abc", "a:b short-s3cret"[:-1]),
        ("access_key_abc", f"a:b {SECRET} until=tomorrow"),
        ("access_key_abc", f"a:b {SECRET} {SECRET}"),
    ],
    ids="no-id id empty no-secret user short until rest".split(),
)
def test_a_line_that_is_none_is_told_without_its_secret(option, value):
    found, (problem,) = parse_pairs({option: value})
    assert not found and problem.key == option
    assert SECRET not in repr(problem) and "s3cret" not in repr(problem)


def test_no_secret_is_in_a_repr():
    assert SECRET not in repr(KeyPair("abc", "a:b", SECRET))
    assert "testing" not in repr(auth().find("test:tester"))


def test_the_file_is_checked_at_once_only_for_a_key_that_no_source_has_had(tmp_path):
    checks, options, chosen = [], dict(USERS), {"KEY1": "the key of another source"}
    source = SimpleNamespace(seen=None, path=tmp_path / "proxy.conf", section="", pairs=lambda: options)
    source.signature = lambda: checks.append(1) or len(options)
    settings, _ = TempauthSettings.from_pairs(USERS)
    tempauth = Tempauth(RecordingApp(), settings, default_key=lambda: bytes(32), source=source, now=lambda: NOW_S)
    keys = CombinedAccessKeys([tempauth, SimpleNamespace(find=lambda _: None, find_chosen=chosen.get)])
    assert keys.find("KEY1") == chosen["KEY1"]
    checks.clear()
    assert keys.find("KEY1") == chosen.pop("KEY1") and not checks
    options |= line()
    assert keys.find("KEY1").secret == SECRET
