"""S3's access control lists, which hold the owner of a bucket or object and the owner's grants. The module is pure.

They are stored in the format of Swift's S3 API, so the ACLs that it wrote can be read as well:

    {"Owner": "test", "Grant": [{"Permission": "READ", "Grantee": "AllUsers"}]}

An id is the auth filter's name for an account (`test`) or for one of its users (`test:ann`). An ACL that only gives the
bucket's owner full control is not stored.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache

from objstore.core.names import wsgi_of
from objstore.proxy.authz import swift_acl
from objstore.proxy.authz.policy.actions import FULL_CONTROL, READ, READ_ACP, WRITE, WRITE_ACP
from objstore.proxy.authz.policy.document import ROLE_MARK

ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY = "AllUsers", "AuthenticatedUsers", "LogDelivery"
GROUPS = frozenset({ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY})
GROUP_URIS = {
    ALL_USERS: "http://acs.amazonaws.com/groups/global/AllUsers",
    AUTHENTICATED_USERS: "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
    LOG_DELIVERY: "http://acs.amazonaws.com/groups/s3/LogDelivery",
}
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
    "aws-exec-read": (),  # Its only grant is to an AWS service, which does not exist here.
}
CANNED_OF_OBJECTS = frozenset({*_CANNED, OWNER_READ, OWNER_FULL_CONTROL} - {"log-delivery-write"})
CANNED_OF_BUCKETS = frozenset(_CANNED)


@dataclass(frozen=True, slots=True)
class Grant:
    """One permission for one grantee, which is an id or one of GROUPS."""

    permission: str
    grantee: str

    def covers(self, names: frozenset[str], permission: str) -> bool:
        """Returns whether this grant gives the permission to a caller with these names. An anonymous client has
        none."""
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
        """Returns a canned ACL. The name is one of CANNED_OF_OBJECTS or CANNED_OF_BUCKETS."""
        granted = _CANNED.get(name)
        if granted is None:
            permission = READ if name == OWNER_READ else FULL_CONTROL
            granted = ((permission, bucket_owner),) if bucket_owner != owner else ()
        return cls(owner, (Grant(FULL_CONTROL, owner), *(Grant(*each) for each in granted)))

    @classmethod
    def of_lists(cls, owner: str, read: str | None, write: str | None) -> Grants:
        """Translates a container's Swift ACLs into an S3 ACL, which cannot express referrers other than `*`."""
        readers, writers = swift_acl.parse(read), swift_acl.parse(write)
        found = [Grant(FULL_CONTROL, owner)]
        if readers.admits_referrer(None) and readers.allows_listing:
            found.append(Grant(READ, ALL_USERS))
        found += [Grant(READ, name) for name in _named(readers.groups)]
        found += [Grant(WRITE, name) for name in _named(writers.groups)]
        return cls(owner, tuple(found))

    @property
    def write_list(self) -> str:
        """The X-Container-Write value that is equivalent to the write grants.

        Swift's ACLs cannot express S3's groups, or permission to list without permission to read.
        """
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
        """Returns whether a caller with these names has the permission. The owner may always read and change the
        ACL."""
        if permission in (READ_ACP, WRITE_ACP) and self.owner in names:
            return True
        return self.covering(names, permission) is not None

    def covering(self, names: frozenset[str], permission: str) -> Grant | None:
        """Returns the first grant that gives the permission to a caller with these names."""
        return next((each for each in self.grants if each.covers(names, permission)), None)

    def in_bucket_of(self, bucket_owner: str) -> Grants:
        """Completes the ACL of a replica, which names no owner (proxy/bucket_replication/portable_acl.py)."""
        return self if self.owner else Grants(bucket_owner, (Grant(FULL_CONTROL, bucket_owner), *self.grants))

    def without_public(self) -> Grants:
        return Grants(self.owner, tuple(each for each in self.grants if each.grantee not in _PUBLIC))

    def is_like(self, other: Grants) -> bool:
        """Returns whether both ACLs have the same owner and the same grants, in any order."""
        return self.owner == other.owner and set(self.grants) == set(other.grants)

    @property
    def grantees(self) -> frozenset[str]:
        return frozenset(each.grantee for each in self.grants)

    @property
    def is_public(self) -> bool:
        return any(each.grantee in _PUBLIC for each in self.grants)

    @property
    def is_private(self) -> bool:
        """Whether the only grant is full control for the owner."""
        return set(self.grants) == {Grant(FULL_CONTROL, self.owner)}

    def dump(self) -> str:
        granted = [{"Permission": each.permission, "Grantee": each.grantee} for each in self.grants]
        return json.dumps({"Owner": self.owner, "Grant": granted}, separators=(",", ":"))


_PUBLIC = frozenset({ALL_USERS, AUTHENTICATED_USERS})


def has_swift_only_readers(read: str | None) -> bool:
    """Returns whether X-Container-Read grants access that Grants.of_lists() cannot express.

    That is access for specific referrers, or public access to the objects but not to the listing.
    """
    readers = swift_acl.parse(read)
    return bool(readers.referrers) and not (readers.referrers == ("*",) and readers.allows_listing)


def _named(groups: Iterable[str]) -> list[str]:
    return sorted(name for name in groups if not name.startswith("."))


@lru_cache(maxsize=1024)
def stored_grants(text: str) -> Grants | None:
    """Parses a stored ACL. A malformed one yields None and grants nothing."""
    try:
        content = json.loads(text)
        granted = tuple(Grant(str(each["Permission"]), str(each["Grantee"])) for each in content["Grant"])
        return Grants(str(content["Owner"]), granted)
    except ValueError, KeyError, TypeError, RecursionError:
        return None


def arn_of(user: str, kind: str = "user") -> str:
    """Returns the ARN of a user who is given as account:user."""
    account, _, name = user.partition(":")
    if name.startswith(ROLE_MARK):
        kind, name = "role", name.removeprefix(ROLE_MARK)
    return f"arn:aws:iam::{account}:{kind}/{name}"


def grants_only_bucket_owner(headers: Mapping[str, str], account: str) -> bool:
    """Returns whether an upload's ACL headers give the bucket's owner full control, and grant nothing else.

    headers: The request's headers, as environ keys.
    account: The bucket's account.
    """
    acl = {key: value for key, value in headers.items() if key.startswith(("HTTP_X_AMZ_ACL", "HTTP_X_AMZ_GRANT_"))}
    owner = wsgi_of(owner_of(account))
    explicit = [{"HTTP_X_AMZ_GRANT_FULL_CONTROL": grantee} for grantee in (f"id={owner}", f'id="{owner}"')]
    return acl == {"HTTP_X_AMZ_ACL": OWNER_FULL_CONTROL} or acl in explicit


def acl_headers(grants: Grants, bucket_owner: str) -> dict[str, str]:
    """Returns the headers with which an upload would request an object's ACL. A canned ACL is preferred."""
    grants = grants.in_bucket_of(bucket_owner)
    for name in (PRIVATE, *sorted(CANNED_OF_OBJECTS)):
        if grants.is_like(Grants.canned(name, grants.owner, bucket_owner)):
            return {"x-amz-acl": name}
    found: dict[str, list[str]] = {}
    for each in grants.grants:
        grantee = f"uri={GROUP_URIS[each.grantee]}" if each.grantee in GROUPS else f"id={each.grantee}"
        found.setdefault(f"x-amz-grant-{each.permission.lower().replace('_', '-')}", []).append(grantee)
    return {name: ",".join(grantees) for name, grantees in found.items()}


def owner_of(account: str) -> str:
    """Returns an account's name in ACLs and policies, such as `test` for AUTH_test."""
    return account.partition("_")[2] or account
