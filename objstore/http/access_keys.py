"""Access keys: an id and a secret, with which requests are signed instead of bringing a token.

An auth filter that knows some has an attribute `access_keys`. A filter outside of it that verifies signatures has a
method take_access_keys(); config/loader.py brings the two together while a pipeline is built.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Protocol
from urllib.parse import unquote

from objstore.core.bucket_policy import Policy
from objstore.core.errors import DomainError
from objstore.http.environ import Environ

_SIGNATURE_PARAMETERS = frozenset({"X-Amz-Signature", "X-Amz-Algorithm", "AWSAccessKeyId"})


class UsersAway(DomainError):
    """Whoever knows the users does not answer: nothing is known about one."""


@dataclass(frozen=True, slots=True)
class Session:
    """What temporary keys are given for. Times in seconds since 1970. name: '' where who asked said none. policy: all
    that they may do, of what their user may; None: whatever the user may."""

    began_s: int
    until_s: int
    name: str = ""
    policy: Policy | None = None


Identify = Callable[[Environ], None]
"""Has the auth filter take a request for that of a certain user, whatever else it says."""


@dataclass(frozen=True, slots=True)
class AccessKey:
    """account: of the Storage API, whose containers are this user's buckets. owner: as what ACLs name that account.
    user: account:user, as ACLs name the user.

    session_key: gives 32 bytes with which temporary keys of this one are made: the same on all proxies, and others once
    this key is another; None for a key that cannot have any. session: of a temporary key.
    """

    id: str
    secret: str = field(repr=False)
    account: str
    owner: str
    user: str
    identify: Identify
    session_key: Callable[[], bytes] | None = None
    session: Session | None = None
    has_account: Callable[[str], bool] = field(default=lambda _: True, compare=False)
    """Whether the auth filter may have users in an account or group, by its name in ACLs."""


class AccessKeys(Protocol):
    def find(self, key_id: str) -> AccessKey | None:
        """As users are configured at this moment. key_id: text. None: no key of this filter's users. Raises
        UsersAway."""

    def named(self, user: str) -> Identify | None:
        """user: account:user. None: none of this filter's. Raises UsersAway."""


class SeveralAccessKeys:
    """Those of all auth filters of a pipeline."""

    def __init__(self, sources: Sequence[AccessKeys] = ()) -> None:
        self._sources = tuple(sources)

    def find(self, key_id: str) -> AccessKey | None:
        for source in self._sources:
            found = source.find(key_id)
            if found is not None:
                return found
        return None

    def named(self, user: str) -> Identify | None:
        return next((found for source in self._sources if (found := source.named(user)) is not None), None)

    def __bool__(self) -> bool:
        """Whether there is any filter that has some."""
        return bool(self._sources)


def is_signed(environ: Environ) -> bool:
    """Whether a request brings a signature of S3, right or wrong. Asked of every request that could be either API's."""
    authorization = environ.get("HTTP_AUTHORIZATION")
    if authorization is not None and authorization.startswith(("AWS4-", "AWS ")):
        return True
    query: str = environ.get("QUERY_STRING", "")
    return query != "" and any(unquote(item.partition("=")[0]) in _SIGNATURE_PARAMETERS for item in query.split("&"))
