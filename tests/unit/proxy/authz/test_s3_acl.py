"""proxy/authz/s3_acl.py, proxy/authz/bucket_access.py and core/long_values.py"""

import base64
import json
import random
import zlib

import pytest

from objstore.core.errors import BadRequest
from objstore.core.long_values import joined, split_long_value
from objstore.proxy.authz.bucket_access import IGNORE_PUBLIC_ACLS, OBJECT_ACL, bucket_access, object_grants
from objstore.proxy.authz.policy.document import UNREADABLE
from objstore.proxy.authz.s3_acl import Grant, Grants, owner_of, stored_grants

OWNER, OTHER, STRANGER = frozenset({"test", "test:ann"}), frozenset({"alt", "alt:bob"}), frozenset()


@pytest.mark.parametrize(
    ("canned", "names", "permission", "expected"),
    [
        ("private", OTHER, "READ", False),
        ("private", OWNER, "WRITE", True),
        ("public-read", STRANGER, "READ", True),
        ("public-read", STRANGER, "WRITE", False),
        ("public-read-write", STRANGER, "WRITE", True),
        ("authenticated-read", STRANGER, "READ", False),
        ("authenticated-read", OTHER, "READ", True),
        ("bucket-owner-read", OTHER, "READ", True),
        ("bucket-owner-read", OTHER, "READ_ACP", False),
        ("bucket-owner-full-control", OTHER, "WRITE_ACP", True),
        ("log-delivery-write", OTHER, "WRITE", False),
        ("public-read", STRANGER, "READ_ACP", False),
    ],
)
def test_what_a_canned_acl_permits(canned, names, permission, expected):
    assert Grants.canned(canned, "test", "alt").permits(names, permission) is expected


def test_an_owner_who_took_everything_away_can_still_give_it_back():
    assert Grants("test", ()).permits(OWNER, "WRITE_ACP")
    assert not Grants("test", ()).permits(OWNER, "READ")


def test_an_acl_of_swifts_own_s3_api_is_read():
    text = '{"Owner":"test:ann","Grant":[{"Permission":"READ","Grantee":"AllUsers"}]}'
    assert stored_grants(text) == Grants("test:ann", (Grant("READ", "AllUsers"),))
    assert json.loads(stored_grants(text).dump()) == json.loads(text)


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"Owner":"a","Grant":1}', "[" * 100_000])
def test_what_cannot_be_read_grants_nothing(text):
    assert stored_grants(text) is None


@pytest.mark.parametrize(
    ("read", "write", "granted"),
    [
        (None, None, []),
        (".r:*,.rlistings", None, [("READ", "AllUsers")]),
        (".r:*", None, []),
        (".r:example.com,.rlistings", None, []),
        ("alt,alt:bob", "alt", [("READ", "alt"), ("READ", "alt:bob"), ("WRITE", "alt")]),
    ],
)
def test_lists_of_the_storage_api_as_s3_shows_them(read, write, granted):
    assert Grants.of_lists("test", read, write).grants == (
        Grant("FULL_CONTROL", "test"),
        *(Grant(*each) for each in granted),
    )


def test_who_may_write_stands_in_the_list_of_the_storage_api():
    grants = [("FULL_CONTROL", "test"), ("READ", "a"), ("WRITE", "b"), ("FULL_CONTROL", "c"), ("WRITE", "AllUsers")]
    assert Grants("test", tuple(Grant(*each) for each in [*grants, ("WRITE", "d,e")])).write_list == "b,c"


def test_the_owner_of_an_account():
    assert [owner_of(name) for name in ("AUTH_test", "AUTH_my_project", "plain")] == ["test", "my_project", "plain"]


def test_a_container_of_which_nothing_was_said():
    assert bucket_access({}, "b") is None
    assert bucket_access({"versions-enabled": "True"}, "b") is None
    assert bucket_access({"objstore-policy": "", "s3api-acl": ""}, "b") is None


def test_what_counts_of_an_acl():
    public = Grants.canned("public-read", "test", "test")
    plain = bucket_access({"s3api-acl": public.dump()}, "b")
    ignoring = bucket_access({"objstore-public-access-block": f"BlockPublicAcls,{IGNORE_PUBLIC_ACLS}"}, "b")
    enforced = bucket_access({"objstore-ownership": "BucketOwnerEnforced"}, "b")
    assert plain.effective(plain.acl).is_public
    assert ignoring.effective(public).is_private
    assert enforced.effective(public) is None


def test_the_newest_place_of_an_objects_acl_counts():
    old, new = Grants.canned("public-read", "a", "a"), Grants.private("a")
    headers = {"x-object-sysmeta-swift3-acl": old.dump()}
    assert object_grants(headers) == old
    assert object_grants({**headers, OBJECT_ACL: new.dump()}) == new
    assert object_grants({}) is None


def test_long_texts_in_short_values():
    noise = "".join(random.Random(1).choices("0123456789abcdefghijklmnopqrstuvwxyz \n\u00fc", k=20_000))
    values = split_long_value("p", noise)
    assert len(values) > 2 and max(map(len, values.values())) < 4100
    assert all(value.isascii() and value.isprintable() for value in values.values())
    assert joined("p", values) == noise
    assert joined("p", {**values, **split_long_value("p", "short")}) == "short"
    assert (joined("p", {}), joined("p", split_long_value("p", ""))) == (None, None)
    with pytest.raises(BadRequest):
        split_long_value("p", "".join(chr(random.Random(each).randrange(0x4E00, 0x9FFF)) for each in range(40_000)))


BOMB = "1:" + base64.b64encode(zlib.compress(b"a" * (2 << 20), 9)).decode()


@pytest.mark.parametrize("value", ["x", "1:", "1:AAAA", "9999999999:eJw=", pytest.param(BOMB, id="bomb")])
def test_a_damaged_text_is_an_error_and_no_bomb(value):
    with pytest.raises(ValueError):
        joined("p", {"p": value})


def test_a_damaged_policy_denies():
    assert bucket_access({"objstore-policy": "1:AAAA"}, "b").policy is UNREADABLE
