"""The effects of one request on a bucket or an object, in the terms that policies use. The module is pure.

A request of either API is parsed into one Operation (proxy/authz/request_parser.py). Authorization evaluates only that
value, and never a query string or headers that a filter may have rewritten since.
"""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from objstore.core.http.conditional import entity_tags
from objstore.core.object_lock import VersionLock
from objstore.proxy.authz.policy.condition_keys import IF_MATCH, IF_NONE_MATCH, REQUEST_TAG, REQUEST_TAG_KEYS

Values = Mapping[str, tuple[str, ...]]
"""Values by condition key, in lower case."""
PRECONDITIONS = "objstore.preconditions"
"""The environ key of the precondition_values() of a write whose preconditions are a callback instead of headers."""
SNAPSHOT_ALIAS = "objstore.snapshot_alias"
"""The environ key of (bucket, name of its snapshot as a bucket) in a request that reads that snapshot."""
_DAY_MS = 86_400_000


class GrantedBy(Enum):
    """Which rules can grant a permission. A Deny in a policy refuses each kind."""

    ANY_RULE = "the caller's rights in the account, a policy or an ACL"
    MAIN_GRANT = "a policy, or the rights or ACL that grant the main permission; ACLs cannot express this one"
    DEFAULT = "none is needed; the permission exists so that a policy can deny it"
    ACCOUNT_RIGHTS = "only the caller's rights in the account; S3 has no action that covers the effect"


class KeyCoverage(Enum):
    """The objects that an operation concerns. A stored reference can lead to objects that do not exist yet."""

    OBJECT = "the object that has the key now"
    KEY = "any object that may get the key, whatever its tags and its ACL"
    PREFIX = "likewise for every key that starts with the operation's key, less its final `*`"


@dataclass(frozen=True, slots=True)
class Permission:
    """The right to one effect of an operation."""

    action: str
    granted_by: GrantedBy = GrantedBy.ANY_RULE


@dataclass(frozen=True, slots=True)
class Operation:
    """One request's effects on one bucket or object.

    method: the request's method.
    bucket: the visible container, also if the request names a hidden one.
    key: None for an operation on the bucket.
    permissions: one for each effect, the main one first. All of them are required.
    values: the condition values that the operation acts on (condition_keys.OF_SOME_ACTIONS).
    if_tagged: further permissions that are required only if the stored object has tags.
    is_s3: whether the actions are those of an S3 operation.
    access_lists: the non-empty X-Container-Read and X-Container-Write that the operation sets.
    """

    method: str
    account: str
    bucket: str
    key: str | None
    permissions: tuple[Permission, ...]
    values: Values = field(default_factory=dict)
    if_tagged: tuple[Permission, ...] = ()
    is_s3: bool = False
    access_lists: tuple[str, ...] = ()
    extent: KeyCoverage = KeyCoverage.OBJECT

    @property
    def actions(self) -> tuple[str, ...]:
        """The actions that need a grant of their own, the main one first."""
        implied = (GrantedBy.MAIN_GRANT, GrantedBy.DEFAULT)
        return tuple(each.action for each in self.permissions if each.granted_by not in implied)

    @property
    def resource(self) -> str:
        return self.bucket if self.key is None else f"{self.bucket}/{self.key}"


class S3Request(NamedTuple):
    """A request of the S3 API, parsed for authorization (proxy/s3/actions.py).

    action: the main action, as policies name it. It covers the subrequests on this container and object (None for the
        container itself). Subrequests on other names are operations of their own.
    further: the permissions for the request's other effects.
    headers: the x-amz-… headers that authorization reads, by environ key.
    signature: the value of the condition key s3:signatureversion, or '' if the request is not signed.
    is_url: whether the signature is in the URL.
    values: the condition values that the operation acts on.
    """

    action: str
    further: tuple[Permission, ...]
    container: str | None
    obj: str | None
    query: Mapping[str, str]
    headers: Mapping[str, str]
    signature: str
    is_url: bool
    values: Values


def tag_values(tags: Iterable[tuple[str, str]]) -> dict[str, tuple[str, ...]]:
    """Returns the condition values of the tags that a request sets.

    Condition keys ignore case and tag keys do not, so one condition key may have several values.
    """
    values: dict[str, tuple[str, ...]] = {}
    for name, value in tags:
        for key, added in ((REQUEST_TAG_KEYS, name), (REQUEST_TAG + name.lower(), value)):
            values[key] = (*values.get(key, ()), added)
    return values


def lock_values(lock: VersionLock, now_s: float) -> dict[str, tuple[str, ...]]:
    """Returns the values of the s3:object-lock-* condition keys for a request that sets this lock."""
    values = {"legal-hold": lock.hold} if lock.hold else {}
    if lock.retention is not None:
        days = math.ceil((lock.retention.until_ms - now_s * 1000) / _DAY_MS)
        values["mode"], values["retain-until-date"] = lock.retention.mode, lock.retention.until
        values["remaining-retention-days"] = str(days)
    return {f"s3:object-lock-{name}": (value,) for name, value in values.items()}


def precondition_values(headers: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Returns the condition values of a write's If-Match and If-None-Match, which are given by environ key."""
    values = {IF_MATCH: entity_tags(headers["HTTP_IF_MATCH"])} if "HTTP_IF_MATCH" in headers else {}
    # Policies demand If-None-Match in order to prevent overwrites, and a list of ETags prevents none.
    if headers.get("HTTP_IF_NONE_MATCH") == "*":
        values[IF_NONE_MATCH] = ("*",)
    return values


def precondition_permissions(values: Values) -> tuple[Permission, ...]:
    """Returns the further permission of a write with these values. Its outcome reveals the ETag of the object."""
    return (Permission("s3:GetObject", GrantedBy.MAIN_GRANT),) if set(values.get(IF_MATCH, ())) - {"*"} else ()


def copy_source_value(bucket: str, key: str, version: str | None) -> str:
    """Returns a copy source as conditions on s3:x-amz-copy-source see it: decoded and without a leading slash."""
    return f"{bucket}/{key}?versionId={version}" if version else f"{bucket}/{key}"
