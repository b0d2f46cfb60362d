"""S3's access control lists: who owns a bucket or an object, and what the owner has granted to others. Pure.

Kept as Swift's S3 API keeps them, which is read as well:

    {"Owner": "test", "Grant": [{"Permission": "READ", "Grantee": "AllUsers"}]}

An id is an account as the auth filter calls it (`test`) or one of its users (`test:ann`). What says no more than that
the owner may do everything is not kept at all.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache

from objstore.core import acl
from objstore.core.s3_actions import FULL_CONTROL, READ, READ_ACP, WRITE, WRITE_ACP

ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY = "AllUsers", "AuthenticatedUsers", "LogDelivery"
GROUPS = frozenset({ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY})
PERMISSIONS = frozenset({FULL_CONTROL, READ, WRITE, READ_ACP, WRITE_ACP})
GRANTS_MAX = 100
PRIVATE, OWNER_FULL_CONTROL = "private", "bucket-owner-full-control"
OWNER_READ = "bucket-owner-read"
_CANNED = {
    PRIVATE: (),
    "public-read": ((READ, ALL_USERS),),
    "public-read-write": ((READ, ALL_USERS), (WRITE, ALL_USERS)),
    "authenticated-read": ((READ, AUTHENTICATED_USERS),),
    "log-delivery-write": ((WRITE, LOG_DELIVERY), (READ_ACP, LOG_DELIVERY)),
    "aws-exec-read": (),  # For a service of AWS, which nobody here is.
}
CANNED_OF_OBJECTS = frozenset({*_CANNED, OWNER_READ, OWNER_FULL_CONTROL} - {"log-delivery-write"})
CANNED_OF_BUCKETS = frozenset(_CANNED)


@dataclass(frozen=True, slots=True)
class Grant:
    """grantee: an id, or one of GROUPS."""

    permission: str
    grantee: str

    def covers(self, names: frozenset[str], permission: str) -> bool:
        """names: of who asks; none for an anonymous client."""
        if self.permission not in (permission, FULL_CONTROL):
            return False
        if self.grantee in GROUPS:
            return self.grantee == ALL_USERS or (self.grantee == AUTHENTICATED_USERS and bool(names))
        return self.grantee in names


@dataclass(frozen=True, slots=True)
class Grants:
    owner: str
    grants: tuple[Grant, ...]

    @classmethod
    def private(cls, owner: str) -> Grants:
        return cls(owner, (Grant(FULL_CONTROL, owner),))

    @classmethod
    def canned(cls, name: str, owner: str, bucket_owner: str) -> Grants:
        """name: one of CANNED_OF_OBJECTS or CANNED_OF_BUCKETS."""
        granted = _CANNED.get(name)
        if granted is None:
            permission = READ if name == OWNER_READ else FULL_CONTROL
            granted = ((permission, bucket_owner),) if bucket_owner != owner else ()
        return cls(owner, (Grant(FULL_CONTROL, owner), *(Grant(*each) for each in granted)))

    @classmethod
    def of_lists(cls, owner: str, read: str | None, write: str | None) -> Grants:
        """What the lists of the Swift API grant, as S3 says it. Referrers other than everybody have no word there."""
        readers, writers = acl.parse(read), acl.parse(write)
        found = [Grant(FULL_CONTROL, owner)]
        if readers.admits_referrer(None) and readers.allows_listing:
            found.append(Grant(READ, ALL_USERS))
        found += [Grant(READ, name) for name in _named(readers.groups)]
        found += [Grant(WRITE, name) for name in _named(writers.groups)]
        return cls(owner, tuple(found))

    @property
    def write_list(self) -> str:
        """X-Container-Write that says the same of those who may write. Its lists have no word for groups of S3, nor for
        listing without reading."""
        return ",".join(
            dict.fromkeys(
                each.grantee
                for each in self.grants
                if each.permission in (WRITE, FULL_CONTROL)
                and each.grantee not in GROUPS
                and each.grantee != self.owner
                and "," not in each.grantee
            )
        )

    def permits(self, names: frozenset[str], permission: str) -> bool:
        """An owner may always read and change the list itself."""
        if permission in (READ_ACP, WRITE_ACP) and self.owner in names:
            return True
        return self.covering(names, permission) is not None

    def covering(self, names: frozenset[str], permission: str) -> Grant | None:
        """The first grant by which they have it."""
        return next((each for each in self.grants if each.covers(names, permission)), None)

    def without_public(self) -> Grants:
        return Grants(self.owner, tuple(each for each in self.grants if each.grantee not in _PUBLIC))

    def is_like(self, other: Grants) -> bool:
        """Whether both have the same owner and the same grants, in any order."""
        return self.owner == other.owner and set(self.grants) == set(other.grants)

    @property
    def grantees(self) -> frozenset[str]:
        return frozenset(each.grantee for each in self.grants)

    @property
    def is_public(self) -> bool:
        return any(each.grantee in _PUBLIC for each in self.grants)

    @property
    def is_private(self) -> bool:
        """Whether nobody but the owner has anything by it, and the owner has all."""
        return set(self.grants) == {Grant(FULL_CONTROL, self.owner)}

    def dump(self) -> str:
        granted = [{"Permission": each.permission, "Grantee": each.grantee} for each in self.grants]
        return json.dumps({"Owner": self.owner, "Grant": granted}, separators=(",", ":"))


_PUBLIC = frozenset({ALL_USERS, AUTHENTICATED_USERS})


def lists_say_more(read: str | None) -> bool:
    """Whether X-Container-Read lets in people of whom Grants.of_lists() has no word: certain referrers, or everybody to
    objects and not to their list."""
    readers = acl.parse(read)
    return bool(readers.referrers) and not (readers.referrers == ("*",) and readers.allows_listing)


def _named(groups: Iterable[str]) -> list[str]:
    return sorted(name for name in groups if not name.startswith("."))


@lru_cache(maxsize=1024)
def stored_grants(text: str) -> Grants | None:
    """None for what cannot be read: it grants nothing."""
    try:
        content = json.loads(text)
        granted = tuple(Grant(str(each["Permission"]), str(each["Grantee"])) for each in content["Grant"])
        return Grants(str(content["Owner"]), granted)
    except (ValueError, KeyError, TypeError, RecursionError):
        return None


def arn_of(user: str, kind: str = "user") -> str:
    """As AWS's tools name a user, account:user."""
    account, _, name = user.partition(":")
    return f"arn:aws:iam::{account}:{kind}/{name}"


def owner_of(account: str) -> str:
    """As what ACLs and policies name the owner of an account's containers: AUTH_test is `test`."""
    return account.partition("_")[2] or account
