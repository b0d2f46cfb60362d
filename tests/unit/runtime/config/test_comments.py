"""A comment after a value gives the same result as no comment, except in a secret."""

import re
from pathlib import Path

import pytest

from objstore.proxy.middleware.auth.tempauth.users import parse_users
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.server import ServerSettings

SAMPLES = sorted(
    path for path in (Path(__file__).parents[4] / "etc").glob("*.conf-sample") if "rsyncd" not in path.name
)
KEPT = {
    "admin_key", "auth_key", "bind_password", "cache_secret_key", "log_anonymization_salt", "memcache_secret_key",
    "password", "swift_hash_path_prefix", "swift_hash_path_suffix",
}  # fmt: skip


@pytest.fixture
def pairs(tmp_path):
    def read(lines):
        (tmp_path / "a.conf").write_text(f"[section]\n{lines}\n")
        return read_ini(tmp_path / "a.conf").pairs("section")

    return read


@pytest.mark.parametrize("comment", ["  # was b", " ; was b", "\t#b", " #"])
def test_only_the_secrets_among_all_settings_keep_a_comment(pairs, comment):
    keys = {key for path in SAMPLES for key in re.findall(r"(?m)^(?:# )?(\w+) =", path.read_text())}
    found = pairs("\n".join(f"{key} = a{comment}" for key in keys))
    assert len(keys) > 300 and {key for key, value in found.items() if value != "a"} == KEPT
    assert {found[key] for key in KEPT} == {f"a{comment}"}


@pytest.mark.parametrize(
    ("lines", "value"),
    [
        ("use = egg:objstore#proxy # the app", "egg:objstore#proxy"),
        ("type = text/html; charset=utf-8", "text/html; charset=utf-8"),
        ("log_name = #unset", ""),
        ("pipeline = a # b\n    c ; d\n    e", "a\nc\ne"),
        ("pipeline = # none\n    c", "\nc"),
        ("admin_key = # disabled", ""),
        ("admin_key = #secret", "#secret"),
        ("swift_hash_path_prefix = # none", "# none"),
        ("encryption_root_secret_2027 = YWJj # new", "YWJj"),
        ("access_key_ID = a:b #sixteen-characters # old", "a:b #sixteen-characters"),
        ("owner_key = a:b id secret ; chosen", "a:b id secret"),
        ("user_a_b = # removed .admin", ""),
    ],
)
def test_values(pairs, lines, value):
    assert list(pairs(lines).values()) == [value]


@pytest.mark.parametrize(
    ("value", "key", "groups"),
    [
        ("KEY  # no longer .admin", "KEY", ()),
        ("KEY ; was .admin .reseller_admin", "KEY", ()),
        ("KEY #.admin", "KEY", ()),
        ("KEY .admin; was .reseller_admin", "KEY", (".admin",)),
        ("KEY staff# not .admin", "KEY", ("staff",)),
        ("KEY staff # and\n    .read:a ; not .admin", "KEY", ("staff", ".read:a")),
        ("#KEY;1 .admin # see https://wiki.example/v1/AUTH_other", "#KEY;1", (".admin",)),
        ("KEY# .admin staff", "KEY#", (".admin", "staff")),
        ("KEY# c#2", "KEY#", ("c#2",)),
    ],
)
def test_a_comment_grants_a_user_nothing(pairs, value, key, groups):
    users, problems = parse_users(pairs(f"user_admin_bob = {value}"))
    bob = users["admin:bob"]
    assert (bob.key, bob.groups, bob.storage_url, problems) == (key, groups, None, [])


@pytest.mark.parametrize("value", ["KEY; was .admin", "KEY# no longer .admin", "KEY staff;was .reseller_admin"])
def test_a_right_that_may_be_in_a_comment_is_refused(pairs, value):
    users, (problem,) = parse_users(pairs(f"user_admin_bob = {value}"))
    assert not users and "space before a comment" in problem.hint


def test_a_setting_with_a_comment_that_lacks_its_space_is_refused(pairs):
    _, (problem,) = ServerSettings.from_pairs(pairs("devices = /srv/node; the big disks"))
    assert problem.key == "devices" and "needs a space" in problem.hint
