"""The ACLs of the Swift API: version 1 for containers and version 2 for accounts. The module is pure.

A container ACL is a comma-separated list of these entries:

    account, account:user, or another group name    grants access to those users
    .r:host, .r:.domain, .r:*, .r:-host             grants or denies reads by referrer; the last match decides
    .rlistings                                      lets those referrers list the container as well

The list is normalized when it is set, and is stored and shown in that form. An account ACL is JSON.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from urllib.parse import urlsplit

from objstore.core.errors import BadRequest

REFERRER = ".r:"
LISTINGS = ".rlistings"
ADMIN, READ_WRITE, READ_ONLY = "admin", "read-write", "read-only"
_LEVELS = (ADMIN, READ_WRITE, READ_ONLY)
_REFERRER_SPELLINGS = frozenset({".r", ".ref", ".referer", ".referrer"})
_UNKNOWN_HOST = "unknown"
_INVALID_HOST = re.compile(r"[\s;/\"']|\A[^:]*:[^:]*\Z")
"""Matches common mistakes in a host name: other separators, quotation marks, a scheme or a port. Such a rule would
never match, so a negated one would forbid nothing."""


@dataclass(frozen=True, slots=True)
class ContainerAcl:
    """A parsed container ACL. referrers holds the `.r:` entries in order, without that prefix, and groups the rest."""

    referrers: tuple[str, ...] = ()
    groups: frozenset[str] = frozenset()

    @property
    def allows_listing(self) -> bool:
        return LISTINGS in self.groups

    def admits_referrer(self, referrer: str | None) -> bool:
        return self.admitting_rule(referrer) != ""

    def admitting_rule(self, referrer: str | None) -> str:
        """Returns the entry, without `.r:`, that admits a referrer, or '' if none does."""
        return admitting_rule(referrer, self.referrers) if self.referrers else ""


def clean(text: str, *, for_writing: bool) -> str:
    """Returns the stored form of a container ACL. Raises BadRequest.

    The stored form has no surrounding spaces, no empty entries, and one spelling for referrers.
    """
    entries = (entry.strip() for entry in text.split(","))
    return ",".join(_clean_entry(entry, for_writing) for entry in entries if entry)


def _clean_entry(entry: str, for_writing: bool) -> str:
    designation, colon, value = (part.strip() for part in entry.partition(":"))
    if not colon or not designation.startswith("."):
        return entry
    if designation not in _REFERRER_SPELLINGS:
        raise BadRequest(f"Unknown designator {designation!r} in ACL: {entry!r}")
    if for_writing:
        raise BadRequest(f"Referrers not allowed in write ACL: {entry!r}")
    negation = "-" if value.startswith("-") else ""
    host = value.removeprefix("-").strip()
    if _INVALID_HOST.search(host):
        raise BadRequest(f"{value!r} is not a host or domain in ACL: {entry!r}; entries are separated by commas")
    if host.startswith("*") and host != "*":
        host = host[1:]
        if host.startswith(("*", "-")):
            # Without its first star, this invalid host would turn into a wildcard or a negation.
            raise BadRequest(f"{value!r} is not a host or domain in ACL: {entry!r}")
    if not host or host == ".":
        raise BadRequest(f"No host/domain value after referrer designation in ACL: {entry!r}")
    return f"{REFERRER}{negation}{host}"


@lru_cache(maxsize=1024)
def parse(text: str | None) -> ContainerAcl:
    """Parses a container ACL in its stored form. None and '' allow nothing."""
    if not text:
        return ContainerAcl()
    entries = text.split(",")
    return ContainerAcl(
        tuple(entry[len(REFERRER) :] for entry in entries if entry.startswith(REFERRER)),
        frozenset(entry for entry in entries if entry and not entry.startswith(REFERRER)),
    )


def admitting_rule(referrer: str | None, rules: Iterable[str]) -> str:
    """Returns the rule that allows reads for the host in a Referer header, or ''. The last matching rule decides."""
    host = _host_of(referrer)
    admitting = ""
    for rule in rules:
        pattern = rule.removeprefix("-").lower()
        if pattern == "*" or pattern == host or (pattern.startswith(".") and host.endswith(pattern)):
            admitting = "" if rule.startswith("-") else rule
    return admitting


def _host_of(referrer: str | None) -> str:
    try:
        return urlsplit(referrer or "").hostname or _UNKNOWN_HOST
    except ValueError:
        return _UNKNOWN_HOST


@dataclass(frozen=True, slots=True)
class AccountAcl:
    """A parsed account ACL: the groups of the auth system that may administer, write and read the account."""

    admin: frozenset[str] = frozenset()
    read_write: frozenset[str] = frozenset()
    read_only: frozenset[str] = frozenset()


_EMPTY_ACCOUNT_ACL = AccountAcl()


def clean_account(text: str) -> str:
    """Returns the stored form of an account ACL: compact JSON with sorted keys, or '' if it grants nothing.

    Raises BadRequest.
    """
    if not text.strip():
        return ""
    levels = {level: names for level, names in _account_levels(text).items() if names}
    return json.dumps(levels, separators=(",", ":"), sort_keys=True) if levels else ""


@lru_cache(maxsize=1024)
def parse_account(text: str | None) -> AccountAcl:
    """Parses a stored account ACL. A malformed one allows nothing."""
    if not text:
        return _EMPTY_ACCOUNT_ACL
    try:
        levels = _account_levels(text)
    except BadRequest:
        return _EMPTY_ACCOUNT_ACL
    return AccountAcl(*(frozenset(levels.get(level, ())) for level in _LEVELS))


def _account_levels(text: str) -> Mapping[str, list[str]]:
    try:
        levels = json.loads(text)
    except ValueError, RecursionError:
        raise BadRequest("X-Account-Access-Control is not JSON") from None
    if not isinstance(levels, dict):
        raise BadRequest("X-Account-Access-Control: expected a JSON object")
    for level, names in levels.items():
        if level not in _LEVELS:
            raise BadRequest(f"X-Account-Access-Control: unknown key {level!r}; expected one of {', '.join(_LEVELS)}")
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            raise BadRequest(f"X-Account-Access-Control: {level!r} must be a list of names")
    return levels
