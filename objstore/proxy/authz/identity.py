"""The caller's identity as Keystone confirmed it: a value in the environ, and headers for third-party filters.

The authtoken filter sets the identity, and keystoneauth authorizes by it. The headers follow the contract of Keystone's
own middleware (docs.openstack.org/keystonemiddleware/latest/middlewarearchitecture.html) and are never trusted here.
Any that a client sends are removed, and none is passed to a storage server.
"""

from dataclasses import dataclass
from functools import lru_cache

from objstore.core.http.headers import environ_key
from objstore.core.names import wsgi_of
from objstore.http.wsgi.environ import Environ

IDENTITY = "objstore.identity"
"""The environ key of the Identity for X-Auth-Token. It is absent if there is none."""
SERVICE_IDENTITY = "objstore.service_identity"
"""The environ key of the Identity for X-Service-Token."""


@dataclass(frozen=True, slots=True)
class Identity:
    """A user and the scope of the user's token. The project and domain fields are '' if the token has no such scope.

    roles: The sorted names of the roles.
    expires: The token's expiry, in seconds since 1970.
    is_system: Whether the token is scoped to the whole deployment.
    """

    user_id: str
    user_name: str
    user_domain_id: str
    user_domain_name: str
    roles: tuple[str, ...]
    expires: float
    project_id: str = ""
    project_name: str = ""
    project_domain_id: str = ""
    project_domain_name: str = ""
    domain_id: str = ""
    domain_name: str = ""
    is_system: bool = False

    def has_role(self, wanted: frozenset[str]) -> bool:
        """Returns whether the user has any of these lower-case roles. Keystone's role names are case-insensitive."""
        return any(role.lower() in wanted for role in self.roles)


_USER_FIELDS = ("user_id", "user_name", "user_domain_id", "user_domain_name")
_SCOPE = ("project_id", "project_name", "project_domain_id", "project_domain_name", "domain_id", "domain_name")


def _header(field: str, prefix: str = "") -> str:
    return f"x-{prefix}{field.replace('_', '-')}"


_UNUSED_HEADERS = (
    "x-service-catalog",
    "x-is-admin-project",
    "x-tenant-id",
    "x-tenant-name",
    "x-tenant",
    "x-user",
    "x-role",
    "openstack-system-scope",
)
"""Further headers of that contract, some long deprecated. No filter here sets them, and clients may not."""

IDENTITY_HEADERS = frozenset(
    [
        _header(fact, prefix)
        for prefix in ("", "service-")
        for fact in (*_USER_FIELDS, *_SCOPE, "roles", "identity_status")
    ]
    + list(_UNUSED_HEADERS)
)
"""The lower-case names of all identity headers."""
_KEYS = frozenset(map(environ_key, IDENTITY_HEADERS))
_STATUS, _SERVICE_STATUS = environ_key("x-identity-status"), environ_key("x-service-identity-status")


def strip_identity_headers(environ: Environ) -> None:
    """Removes the identity headers that a client has sent."""
    if not _KEYS.isdisjoint(environ):
        for key in _KEYS & environ.keys():
            del environ[key]


def set_identity(environ: Environ, identity: Identity | None, *, is_service: bool = False) -> None:
    """Puts an identity into the environ. None records that the request's token is invalid or has expired."""
    if identity is None:
        environ[_SERVICE_STATUS if is_service else _STATUS] = "Invalid"
        return
    environ[SERVICE_IDENTITY if is_service else IDENTITY] = identity
    environ.update(_environ_of(identity, is_service))


@lru_cache(maxsize=1024)
def _environ_of(identity: Identity, is_service: bool) -> dict[str, str]:
    """Returns the identity headers by environ key. The result is cached, because the same users return constantly."""
    prefix = "service-" if is_service else ""
    fields = {name: getattr(identity, name) for name in (*_USER_FIELDS, *_SCOPE)}
    fields["roles"] = ",".join(role for role in identity.roles if "," not in role)
    entries = {environ_key(_header(name, prefix)): wsgi_of(value) for name, value in fields.items() if value}
    return {_SERVICE_STATUS if is_service else _STATUS: "Confirmed", **entries}
