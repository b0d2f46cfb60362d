"""middleware/auth/ldap/entries.py: names and account locks, as directories represent them."""

import pytest

from objstore.middleware.auth.ldap.connection import LdapEntry
from objstore.middleware.auth.ldap.entries import NameRule, is_locked


def entry(**attributes):
    return LdapEntry("uid=x", {name.lower(): tuple(values) for name, values in attributes.items()})


@pytest.mark.parametrize(
    ("attributes", "locked"),
    [
        ({}, False),
        ({"userAccountControl": ["512"]}, False),
        ({"userAccountControl": ["514"]}, True),
        ({"userAccountControl": ["66050"]}, True),
        ({"userAccountControl": ["528"]}, True),
        ({"userAccountControl": ["-1"]}, False),
        ({"pwdAccountLockedTime": ["000001010000Z"]}, True),
        ({"pwdAccountLockedTime": ["20270115081640Z"]}, True),
        ({"nsAccountLock": ["TRUE"]}, True),
        ({"nsAccountLock": ["true"]}, True),
        ({"nsAccountLock": ["FALSE"]}, False),
    ],
    ids=str,
)
def test_locked_entries(attributes, locked):
    assert is_locked(entry(**attributes)) is locked


@pytest.mark.parametrize(
    ("user_filter", "given", "attributes", "name"),
    [
        ("(uid={user})", "Bob", {"uid": ["bob"]}, "bob"),
        ("uid={user}", "Bob", {"uid": ["bob"]}, "bob"),
        ("(uid={user})", "BOB", {"uid": ["alias", "bob"]}, "bob"),
        ("(&(objectClass=user)(sAMAccountName={user}))", "bob", {"sAMAccountName": ["Bob"]}, "Bob"),
        ("(|(uid={user})(mail={user}))", "b@x.org", {"uid": ["bob"], "mail": ["b@x.org"]}, "bob"),
        ("(userPrincipalName={user}@x.org)", "Bob", {"userPrincipalName": ["bob@X.ORG"]}, "bob"),
        ("(uid={user})", "Bob", {}, "Bob"),
    ],
    ids=str,
)
def test_the_name_is_that_of_the_entry(user_filter, given, attributes, name):
    assert NameRule.of(user_filter).name_in(entry(**attributes), given) == name


def test_a_filter_that_compares_no_attribute_names_nobody():
    assert NameRule.of("(memberOf:1.2.840.113556.1.4.1941:={user})") is None
