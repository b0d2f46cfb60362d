"""Access keys: pairs of an id and a secret, with which clients sign requests instead of presenting a token.

An auth filter that has access keys exposes them as its attribute `access_keys`. An outer filter that verifies
signatures has a method take_access_keys(). runtime/config/loader.py connects the two while it builds the pipeline.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol
from urllib.parse import unquote

from objstore.core.errors import DomainError
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import Authorize
from objstore.proxy.authz.policy.document import AccessPolicy

_SIGNATURE_PARAMETERS = frozenset({"X-Amz-Signature", "X-Amz-Algorithm", "AWSAccessKeyId"})
_FOUND_IDS_MAX = 4096


class UserDirectoryUnavailable(DomainError):
    """The service that holds the users is not responding, so the lookup has no result."""


@dataclass(frozen=True, slots=True)
class CredentialSession:
    """The scope of temporary credentials.

    began_s, until_s: The period of validity, in seconds since 1970.
    name: The session name, or '' if the client gave none.
    policy: The session policy, which narrows the user's permissions. None leaves them unchanged.
    values: The condition values of a role's session, such as the claims of a web identity.
    parent: The ID and the fingerprint of the access key that assumed the role, or None.
    trust_digest: The role's trust_digest, if the session ends when that changes. Otherwise ''.
    """

    began_s: int
    until_s: int
    name: str = ""
    policy: AccessPolicy | None = None
    values: Mapping[str, Sequence[str]] = field(default_factory=dict, hash=False)
    parent: tuple[str, str] | None = None
    trust_digest: str = ""


Identify = Callable[[Environ], None]
"""Makes the auth filter treat a request as a particular user's, whatever other credentials it carries."""


@dataclass(frozen=True, slots=True)
class AccessKey:
    """An access key and the user that it belongs to.

    account: The Swift account whose containers are this user's buckets.
    owner: The name of that account in ACLs.
    user: The name of the user in ACLs, account:user.
    session_key: Returns the 32 bytes from which this key's temporary credentials are derived. They are the same on all
    proxies and change with the key. None if the key cannot have temporary credentials.
    session: The session, if this is a temporary key.
    """

    id: str
    secret: str = field(repr=False)
    account: str
    owner: str
    user: str
    identify: Identify
    session_key: Callable[[], bytes] | None = None
    session: CredentialSession | None = None
    has_account: Callable[[str], bool] = field(default=lambda _: True, compare=False)
    """Returns whether the auth filter may have users in an account or group, given its name in ACLs."""
    is_administrator: bool = False
    """Whether the key may manage the account's identities without a policy: it is an owner's and does not expire."""
    trust_digest: str = ""
    """For the key of a role, a value that changes with its trust policy and the providers that this policy names."""
    stands_for: str = ""
    """For a service account of an owner, that owner as account:user."""
    counts_as: str = ""
    """The counted_name() of the user whose limits and usage apply, or "" if that is `user`."""


class AccessKeys(Protocol):
    def find(self, key_id: str) -> AccessKey | None:
        """Returns the key with this id (text) under the current configuration, or None if this filter has none.

        Raises UserDirectoryUnavailable.
        """

    def named(self, user: str) -> Identify | None:
        """Returns the Identify of an account:user, or None if this filter has no such user.

        Raises UserDirectoryUnavailable.
        """


_Lookup = Callable[[str], AccessKey | None]


class CombinedAccessKeys:
    """The access keys of all auth filters in a pipeline.

    A source's optional method find_chosen() is called last, so a key that a user has chosen never hides another. Its
    optional method find_loaded() is a find() that does not look for very recent keys, and is enough for a key that
    another source has had before.
    """

    def __init__(self, sources: Sequence[AccessKeys] = ()) -> None:
        self._sources = tuple(sources)
        self.link_holders: list[Any] = [source for source in sources if hasattr(source, "link_holder")]
        """The sources that are also LinkHolders (link_keys.py)."""
        self.authorize: Authorize | None = next(filter(None, (getattr(s, "authorize", None) for s in sources)), None)
        """The AUTHORIZE service of the first filter, which also decides the requests of IAM users."""
        chosen = [source.find_chosen for source in sources if hasattr(source, "find_chosen")]
        self._lookups: list[_Lookup] = [*(source.find for source in sources), *chosen]
        self._quick_lookups: list[_Lookup] = [*(getattr(each, "find_loaded", each.find) for each in sources), *chosen]
        self._found_ids: set[str] = set()

    def find(self, key_id: str) -> AccessKey | None:
        is_known = key_id in self._found_ids
        for lookup in self._quick_lookups if is_known else self._lookups:
            if (found := lookup(key_id)) is not None:
                if not is_known:
                    if len(self._found_ids) >= _FOUND_IDS_MAX:
                        self._found_ids.clear()
                    self._found_ids.add(key_id)
                return found
        self._found_ids.discard(key_id)
        return self.find(key_id) if is_known else None

    def named(self, user: str) -> Identify | None:
        return next((found for source in self._sources if (found := source.named(user)) is not None), None)

    def generation(self, user: str) -> int:
        """Returns the generation of a name's present user, or else of its next one (proxy/authz/namesakes.py).

        A source without this method has only one generation. Raises UserDirectoryUnavailable.
        """
        generations = [source.generation(user) if hasattr(source, "generation") else 0 for source in self._sources]
        if not any(generations):
            return 0
        present = (each for each, source in zip(generations, self._sources, strict=True) if source.named(user))
        return next(present, max(generations))

    def has_account(self, name: str) -> bool:
        """Returns whether a filter may have users in an account or group. A filter without this method may."""
        return any(not hasattr(source, "has_account") or source.has_account(name) for source in self._sources)

    def __bool__(self) -> bool:
        """Returns whether any auth filter offers access keys."""
        return bool(self._sources)


def is_signed(environ: Environ) -> bool:
    """Returns whether a request carries an S3 signature, valid or not. This runs for requests of both APIs."""
    authorization = environ.get("HTTP_AUTHORIZATION")
    if authorization is not None and authorization.startswith(("AWS4-", "AWS ")):
        return True
    query: str = environ.get("QUERY_STRING", "")
    return query != "" and any(unquote(item.partition("=")[0]) in _SIGNATURE_PARAMETERS for item in query.split("&"))
