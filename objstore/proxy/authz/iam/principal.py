"""The callers to whom identity policies apply. The module is pure."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from objstore.proxy.authz.policy.document import AccessPolicy, PolicyRequest, PolicyStatement

EXTERNAL_USER = "objstore.external_user"
"""The environ key of the ExternalUser that an auth filter has identified. It is absent for a cluster administrator."""
PRINCIPAL = "objstore.principal"
"""The environ key of the IamPrincipal of a request that uses an IAM user's access key or a role."""


class ExternalUser(NamedTuple):
    """A user of the ini file, of an LDAP directory or of Keystone.

    account: The user's storage account, such as AUTH_test.
    owner: The name of that account in ARNs.
    name: The user's name, or the ID of a Keystone user.
    groups: The user's groups, or the roles of a Keystone user.
    """

    account: str
    owner: str
    name: str
    groups: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class IamPrincipal:
    """A user or a role, with the policies that apply to it.

    account: Its storage account.
    names: Its names in ACLs and bucket policies. The first is the account's, and the second is its own. The last
        is its ID, unless it is external.
    policy: The statements of all its policies and those of its groups.
    boundary: Its permissions boundary, which must also allow every request, or None.
    values: Its condition values, by lower-case key.
    is_external: Whether it is an ExternalUser, who keeps the rights that the auth filter grants.
    key_policy: The policy of the service account that signed, which acts as a second boundary, or None.
    stands_for: The owner whose service accounts this user holds, or "".
    counts_as: The counted_name() of that owner, as whom limits and usage count this user.
    key_id: The IAM access key that signed, or from which the user's session was made. Otherwise ''.
    is_bound: Whether only grants to its ID apply to it, and none to its name (proxy/authz/namesakes.py).
    """

    account: str
    names: tuple[str, ...]
    arn: str
    policy: AccessPolicy
    boundary: AccessPolicy | None
    values: Mapping[str, tuple[str, ...]]
    is_external: bool
    key_policy: AccessPolicy | None = None
    stands_for: str = ""
    key_id: str = ""
    is_bound: bool = False
    counts_as: str = ""

    def decisive(self, request: PolicyRequest) -> PolicyStatement | None:
        """Returns the Deny or the Allow that decides a request, or None if the principal has no permission for it."""
        found = self.policy.decisive(request)
        if (self.boundary is None and self.key_policy is None) or (found is not None and not found.allows):
            return found
        for boundary in filter(None, (self.boundary, self.key_policy)):
            limit = boundary.decisive(request)
            if limit is None:
                found = None
            elif not limit.allows:
                return limit
        return found

    def is_within_boundaries(self, request: PolicyRequest) -> bool:
        return all(each.verdict(request) for each in (self.boundary, self.key_policy) if each is not None)


def represented_user(environ: Mapping[str, Any]) -> str:
    """Returns the counted_name() of the owner whose service account made a request, or ""."""
    principal: IamPrincipal | None = environ.get(PRINCIPAL)
    return "" if principal is None else principal.counts_as


def user_in(groups: str) -> str:
    """Returns account:user from a REMOTE_USER, or "". It is the first group with a colon."""
    return next((group for group in groups.split(",") if ":" in group), "")
