"""The authorization rules of keystoneauth, based on a token's roles on its project and on the container ACL.

The proxy calls authorize() once it knows the ACL. By then the client's identity is in the environ
(proxy/authz/identity.py).

ACL entries use ids: `project:user`, `project:*`, `*:user` or `*:*`. An entry may also be a role on the account's own
project. Names are accepted in place of ids only if the user, the project and the account are all in the default domain,
where a name means what it meant before Keystone had domains.

Source: docs.openstack.org/swift/latest/overview_acl.html and overview_auth.html.
"""

from collections.abc import Iterator

from objstore.core.names import ClientPath
from objstore.http.wsgi.environ import INFO, OWNER, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.check import container_acl
from objstore.proxy.authz.identity import IDENTITY, SERVICE_IDENTITY, Identity
from objstore.proxy.authz.reasons import (
    ACCOUNT_OWNER,
    ALL_ACCOUNTS,
    CONTAINER_LIST,
    READS_ALL_ACCOUNTS,
    READS_PROJECT,
    AccessReason,
)
from objstore.proxy.authz.swift_acl import ContainerAcl
from objstore.proxy.middleware.auth.keystone.keystoneauth_settings import KeystoneauthSettings, PrefixRoles, lower
from objstore.proxy.middleware.auth.reseller import ResellerPrefixes

PROJECT_DOMAIN = "project-domain-id"
"""The key of the account system metadata that stores the domain of the account's project."""
UNKNOWN_DOMAIN = "_unknown"
"""The value stored for an account that a user of another project created. No domain has this id."""
_READS = ("GET", "HEAD")
_WILDCARD = "*"
_NONE: frozenset[str] = frozenset()


class KeystoneAccess:
    def __init__(self, settings: KeystoneauthSettings) -> None:
        self._prefixes = ResellerPrefixes(settings.reseller_prefix)
        self._roles = {prefix: settings.roles(prefix) for prefix in settings.reseller_prefix}
        self._reseller_admin = lower((settings.reseller_admin_role,)) if settings.reseller_admin_role else frozenset()
        self._system_readers = lower(settings.system_reader_roles)
        self._default_domain = settings.default_domain_id
        self._allows_names = settings.allow_names_in_acls
        self._same_name_is_operator = settings.is_admin

    def prefix_of(self, account: str) -> str | None:
        """Returns the reseller prefix of an account, or None if the account belongs to another auth filter."""
        return self._prefixes.prefix_of(account)

    def is_reseller(self, identity: Identity) -> bool:
        """Returns whether a user administers every account."""
        return identity.has_role(self._reseller_admin)

    def is_own(self, identity: Identity, account: str) -> bool:
        """Returns whether an account belongs to the token's project."""
        prefix = self.prefix_of(account)
        return prefix is not None and bool(identity.project_id) and account == prefix + identity.project_id

    def authorize(self, request: Request) -> Response | None:
        """Returns None to allow the request, or a response that denies it. Sets OWNER."""
        return self._prefixes.authorize(request, self._grant_reason)

    def _grant_reason(self, request: Request, path: ClientPath, prefix: str) -> AccessReason | None:
        assert path.account is not None
        environ, method = request.environ, request.method
        identity: Identity | None = environ.get(IDENTITY)
        if identity is None:
            return None
        if not path.account[len(prefix) :].startswith("."):
            # With an empty prefix, internal accounts (which start with a dot) match too. These roles do not cover them.
            if self.is_reseller(identity):
                environ[OWNER] = True
                return ALL_ACCOUNTS
            if method in _READS and identity.has_role(self._system_readers):
                return READS_ALL_ACCOUNTS
        if path.container is None and method in ("PUT", "DELETE"):
            return None  # Only reseller administrators may create and delete accounts.
        if self.is_own(identity, path.account):
            reason = self._reason_from_roles(environ, method, prefix, identity)
            if reason is not None:
                return reason
        entries = self._entries(environ, path.account, identity, container_acl(environ))
        return (CONTAINER_LIST, entries) if entries else None

    def _reason_from_roles(self, environ: Environ, method: str, prefix: str, identity: Identity) -> AccessReason | None:
        """Returns the reason for which a user's roles allow a request in their own project's account, if any."""
        roles = self._roles[prefix]
        if not _has_service(environ, roles):
            return None
        if identity.has_role(roles.operator) or (self._same_name_is_operator and _has_project_name(identity)):
            environ[OWNER] = True
            return ACCOUNT_OWNER
        return READS_PROJECT if method in _READS and identity.has_role(roles.reader) else None

    def _entries(self, environ: Environ, account: str, identity: Identity, rules: ContainerAcl) -> frozenset[str]:
        """Returns the entries of a container ACL that grant access to this identity."""
        if not rules.groups:
            return _NONE
        if entries := rules.groups & _pairs((identity.project_id,), (identity.user_id,)):
            return entries
        if self.is_own(identity, account):
            entries = _roles_in(rules).intersection(role.lower() for role in identity.roles)
            if entries:
                return entries
        if not self._allows_names or not (entries := rules.groups & _named(identity)):
            return _NONE
        return entries if self._are_all_in_default_domain(environ, account, identity) else _NONE

    def _are_all_in_default_domain(self, environ: Environ, account: str, identity: Identity) -> bool:
        default = self._default_domain
        if identity.user_domain_id != default or (identity.project_id and identity.project_domain_id != default):
            return False
        if self.is_own(identity, account):
            return True
        info = environ.get(INFO)
        # From its creation, every account records its domain or that the domain is unknown. An account without this
        # record predates domains, as do the ACLs for which names are still supported.
        return info is not None and info.account(environ, account).sysmeta.get(PROJECT_DOMAIN, default) == default


def _has_service(environ: Environ, roles: PrefixRoles) -> bool:
    if not roles.service:
        return True
    service: Identity | None = environ.get(SERVICE_IDENTITY)
    return service is not None and service.has_role(roles.service)


def _has_project_name(identity: Identity) -> bool:
    return bool(
        identity.roles
        and identity.user_name == identity.project_name
        and identity.user_domain_id == identity.project_domain_id
    )


def _roles_in(rules: ContainerAcl) -> frozenset[str]:
    """Returns the ACL entries that can only be role names."""
    return frozenset(entry.lower() for entry in rules.groups if ":" not in entry and not entry.startswith("."))


def _named(identity: Identity) -> frozenset[str]:
    """Returns the ACL entries that match a user by names, or by one name and one id."""
    return _pairs((identity.project_id, identity.project_name), (identity.user_id, identity.user_name))


def _pairs(projects: tuple[str, ...], users: tuple[str, ...]) -> frozenset[str]:
    """Returns every `project:user` entry that matches a user.

    A name that is `*`, or that contains a colon or a comma, is ambiguous in an ACL and is left out.
    """
    return frozenset(
        f"{project}:{user}"
        for project in (_WILDCARD, *_unambiguous(projects))
        for user in (_WILDCARD, *_unambiguous(users))
    )


def _unambiguous(names: tuple[str, ...]) -> Iterator[str]:
    return (name for name in names if name and name != _WILDCARD and ":" not in name and "," not in name)
