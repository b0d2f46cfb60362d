"""The limits on the request rate and the bandwidth of a user, an account or a bucket. The module is pure.

Each limit is an entry of the cluster's configuration (cluster/configuration/document.py):

    limit.user.test:alice            requests=100 bandwidth=10485760 id=2
    limit.account.test               requests=500
    limit.bucket.AUTH_test/photos    bandwidth=1048576

The limit of a user has the ID in its counted_name(), unless that is empty, so that it ends with this user.
"""

from collections.abc import Iterable
from typing import NamedTuple

from objstore.core.usage import counted_name

USER, ACCOUNT, BUCKET = KINDS = ("user", "account", "bucket")
ENTRY_PREFIX = "limit."
LIMITS_MAX = 2000
REQUESTS_MAX = 10**6
BANDWIDTH_MIN, BANDWIDTH_MAX = 64 << 10, 1 << 40
"""Below the minimum, clients time out while the data in their own socket buffers is still being read."""
NAME_MAX = 1024
ANY_USER = "*"
"""The ID in a limit that was set for a name without a known user. It applies to any user of that name."""


class LimitSubject(NamedTuple):
    """What a limit applies to. The name is account:user, an account as in such a name, or storage account/bucket."""

    kind: str
    name: str

    @classmethod
    def of_user(cls, user: str) -> LimitSubject:
        """IAM ignores the case of user names, so a user cannot escape a limit by changing it.

        A role is ACCOUNT::role/NAME in requests and in the usage. It may also be written with one colon.
        """
        account, _, name = user.replace("::role/", ":role/", 1).partition(":")
        return cls(USER, f"{account}:{name.lower()}")

    @property
    def entry_name(self) -> str:
        return f"{ENTRY_PREFIX}{self.kind}.{self.name}"


class RateLimit(NamedTuple):
    """requests: Requests per second. bandwidth: Bytes per second, in both directions together. 0 means no limit."""

    requests: int = 0
    bandwidth: int = 0

    @property
    def text(self) -> str:
        return " ".join(f"{name}={value}" for name, value in self._asdict().items() if value)

    @classmethod
    def parse(cls, text: str) -> RateLimit:
        """Parses an entry's value. Words that it does not know, as from a later release, are skipped."""
        words = (word.partition("=") for word in text.split())
        return cls(**{name: int(value) for name, _, value in words if name in cls._fields and value.isdecimal()})

    def problem(self) -> str:
        """Returns why this limit cannot be set, or ""."""
        if not 0 <= self.requests <= REQUESTS_MAX:
            return f"requests: expected 1 to {REQUESTS_MAX} per second, or 0 for no limit"
        if self.bandwidth and not BANDWIDTH_MIN <= self.bandwidth <= BANDWIDTH_MAX:
            return "bandwidth: expected 64 KiB to 1 TiB per second, or 0 for no limit"
        return ""


def user_id_in(text: str) -> str:
    """Returns the ID of the user in an entry's value."""
    return next((word.removeprefix("id=") for word in text.split() if word.startswith("id=")), "")


def with_user_id(text: str, user_id: str) -> str:
    return f"{text} id={user_id}" if text and user_id else text


def is_limit_entry(name: str) -> bool:
    return name.startswith(ENTRY_PREFIX)


def limits_in(entries: Iterable[tuple[str, str | None]]) -> dict[LimitSubject, RateLimit]:
    """Returns the limits among the (name, value) pairs of a configuration, sorted by subject."""
    found = {}
    for entry, value in entries:
        if value and is_limit_entry(entry):
            kind, _, name = entry.removeprefix(ENTRY_PREFIX).partition(".")
            if kind in KINDS and any(limit := RateLimit.parse(value)):
                found[LimitSubject(kind, name)] = limit
    return dict(sorted(found.items()))


def applied_limits(entries: Iterable[tuple[str, str | None]]) -> dict[LimitSubject, RateLimit]:
    """Works like limits_in(), but names each user by its counted_name()."""
    values, found = dict(entries), {}
    for subject, limit in limits_in(values.items()).items():
        user_id = user_id_in(values[subject.entry_name] or "")
        found[subject._replace(name=counted_name(subject.name, user_id.lower()))] = limit
    return found
