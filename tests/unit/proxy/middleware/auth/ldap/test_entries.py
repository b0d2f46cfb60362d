"""proxy/middleware/auth/ldap/entries.py: names and account locks, as directories represent them."""

import pytest

from objstore.proxy.middleware.auth.ldap.connection import LdapEntry
from objstore.proxy.middleware.auth.ldap.entries import NameRule, has_expired, is_group_of, is_locked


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
        ({"userAccountControl": ["512"], "msDS-User-Account-Control-Computed": ["16"]}, True),
        ({"userAccountControl": ["512"], "msDS-User-Account-Control-Computed": ["0"]}, False),
        ({"userAccountControl": ["512"], "msDS-User-Account-Control-Computed": [str(0x800000)]}, False),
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
    ("values", "expired"),
    [
        ([], False),
        (["0"], False),
        (["9223372036854775807"], False),
        (["-1"], False),
        (["132223103990000000"], True),
        (["132223104010000000"], False),
    ],
    ids=str,
)
def test_expired_entries_at_the_beginning_of_2020(values, expired):
    assert has_expired(entry(accountExpires=values), 1_577_836_800) is expired


@pytest.mark.parametrize(
    ("group", "template", "account", "matches"),
    [
        ("Sales-Admins", "{account}-admins", "sales", True),
        ("Sales-Admins", "{account}-admins", "Sales", True),
        ("sales-admins", "{account}-ADMINS", "sales", True),
        ("B\xdcRO", "{account}", "b\xfcro", True),
        ("Sales-Admins", "{account}-admins", "SALES", False),
        ("sales-admins", "{account}-admins", "Sales", False),
        ("sales-admins", "{account}-admins", "\u017fales", False),
        ("S3-s3", "s3-{account}", "S3", False),
        ("sales", "{account}-admins", "sales", False),
    ],
)
def test_a_group_belongs_to_the_account_in_lower_case_and_in_its_own_spelling(group, template, account, matches):
    assert is_group_of(group, template, account) is matches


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
