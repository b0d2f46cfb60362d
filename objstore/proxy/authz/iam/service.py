"""The proxy's service for IAM directories, as authorization and filters use it (proxy/server/identities/service.py)."""

import re
from collections.abc import Callable
from typing import Protocol

from objstore.core.errors import DomainError
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import Authorize
from objstore.proxy.authz.access_keys import AccessKey, UserDirectoryUnavailable
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL, ExternalUser, IamPrincipal
from objstore.proxy.authz.iam.sealed_ids import SealedIds
from objstore.proxy.authz.link_keys import LinkHolders

IDENTITIES = "objstore.identities"
"""The environ key of the IdentityService. It is set before the first filter of a client pipeline runs."""
KEYSTONE_ID = re.compile(r"[0-9a-f]{32}(?:[0-9a-f]{32})?")
"""The form of the IDs that Keystone gives to projects and users."""


class IdentitiesUnavailable(UserDirectoryUnavailable):
    """An account's IAM directory could not be read or written."""


class DirectoryChangeRefused(DomainError):
    """A change of an IAM directory cannot be stored. The message says why."""

    def __init__(self, message: str, *, is_too_large: bool = False) -> None:
        super().__init__(message)
        self.is_too_large = is_too_large


class AccessKeyTaken(DirectoryChangeRefused):
    """Another account or an auth filter has the ID that was chosen for a new access key."""

    def __init__(self, key_id: str) -> None:
        super().__init__(f"The access key {key_id} is already in use in this cluster. Choose another one.")


class IdentityService(Protocol):
    """Every method raises IdentitiesUnavailable. `owner` is an account's name in ARNs."""

    ids: SealedIds

    def find(self, key_id: str) -> AccessKey | None:
        """Returns the active IAM access key with this ID, or for a role's ID the key that seals its sessions."""

    def find_chosen(self, key_id: str) -> AccessKey | None:
        """Returns the valid key with an ID that names no account. The keys of auth filters must be tried first."""

    def principal(self, environ: Environ, user: ExternalUser) -> IamPrincipal | None:
        """Returns the identity policies of an external user, or None if the user's account has none for the user."""

    def directory(self, owner: str, *, fresh: bool = False) -> IamDirectory | None:
        """Returns an account's directory, which must not be changed, or None if it has none.

        fresh: Include every change that was acknowledged before this call. Otherwise it may be a second old.
        """

    def change[T](self, account: str, owner: str, apply: Callable[[IamDirectory], T]) -> T:
        """Applies a function to a copy of the current directory, stores the copy, and returns the function's result.

        The function is called again if another change intervenes. If it raises, nothing is stored. The IDs of
        new chosen keys are claimed for the account. Raises DirectoryChangeRefused.
        """

    def erase(self, environ: Environ, account: str, owner: str) -> None:
        """Removes all identities and policies of a storage account, which ends their keys and sessions."""

    def is_external(self, user: str) -> bool:
        """Returns whether an auth filter has a user with this account:user name."""

    def external_name(self, user: str) -> str | None:
        """Returns an auth filter's spelling of the user with this account:user name or its lower case, or None."""

    def generation(self, user: str) -> int:
        """Returns the generation of the external user with this account:user name, or else of the next one."""

    def link_holders(self) -> list[LinkHolders]:
        """Returns the auth filters whose users can be the authors of keys for links."""

    def authorizer(self) -> Authorize | None:
        """Returns the AUTHORIZE service for IAM users, or None if no auth filter offers it outside of a request."""

    def has_account(self, owner: str) -> bool:
        """Returns whether an auth filter may have users in an account."""

    def can_list_users(self, owner: str) -> bool:
        """Returns False for an account that may be a Keystone project, whose users cannot be looked up."""


def policy_generation(identities: IdentityService, user: str) -> int:
    """Returns the generation of the external user to whom an IAM user's policies would apply, whatever its case."""
    owner, _, name = user.partition(":")
    if not (identities.generation(user) or identities.generation(f"{owner}:{name.lower()}")):
        return 0
    return identities.generation(identities.external_name(user) or user)


def principal_of(environ: Environ) -> IamPrincipal | None:
    """Returns the caller's identity policies, or None if the caller has none. Raises UserDirectoryUnavailable."""
    user: ExternalUser | None = environ.get(EXTERNAL_USER)
    if user is None:
        return environ.get(PRINCIPAL)
    service: IdentityService | None = environ.get(IDENTITIES)
    return None if service is None else service.principal(environ, user)
