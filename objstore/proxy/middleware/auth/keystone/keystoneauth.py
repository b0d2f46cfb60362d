"""The keystoneauth filter, which authorizes Keystone users for the accounts of Keystone projects.

authtoken runs earlier and identifies the client. For accounts under its reseller prefixes, this filter installs
KeystoneAccess.authorize as the AUTHORIZE service, which the proxy calls. It leaves other accounts to a later filter.

The domain of a project is stored with its account (X-Account-Sysmeta-Project-Domain-Id), because ACL checks need the
domain even when the request carries no token of that project.
"""

from collections.abc import Callable, Iterable

from objstore.core.errors import InvalidName
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import (
    AUTHORIZE_OVERRIDE,
    INFO,
    REMOTE_USER,
    RESELLER,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)
from objstore.http.wsgi.response import page
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, ExternalUser
from objstore.proxy.authz.identity import IDENTITY, Identity
from objstore.proxy.middleware.auth.denial import claim, leave_unclaimed, revoke_override
from objstore.proxy.middleware.auth.keystone.access import PROJECT_DOMAIN, UNKNOWN_DOMAIN, KeystoneAccess
from objstore.proxy.middleware.auth.keystone.keystoneauth_settings import KeystoneauthSettings
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import reads

_ACCESS_CONTROL = environ_key("x-account-access-control")
_DOMAIN_KEY = environ_key(f"x-account-sysmeta-{PROJECT_DOMAIN}")


class Keystoneauth:
    def __init__(self, app: WSGIApp, settings: KeystoneauthSettings) -> None:
        self._app = app
        self._access = KeystoneAccess(settings)
        self._first_prefix = next(iter(settings.reseller_prefix), "")
        self._allows_overrides = settings.allow_overrides

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if _ACCESS_CONTROL in environ and self._sets_account_acl(environ):
            refusal = page(
                HTTPStatus.NOT_IMPLEMENTED, "Account ACLs are not supported for the accounts of Keystone projects."
            )
            return refusal(environ, start_response)
        if environ.get(AUTHORIZE_OVERRIDE) and not self._allows_overrides:
            revoke_override(environ)
        # Even if this request is pre-authorized, the subrequests that filters send for it are not (CVE-2026-71191).
        self._prepare(environ)
        return self._app(environ, start_response)

    def _sets_account_acl(self, environ: Environ) -> bool:
        """Returns whether the request sets an account ACL on one of this filter's accounts.

        Such a request is refused, because a client would otherwise assume that the ACL is enforced.
        """
        path = _path(environ)
        return (
            path is not None
            and path.account is not None
            and path.container is None
            and environ["REQUEST_METHOD"] in ("PUT", "POST")
            and self._access.prefix_of(path.account) is not None
        )

    def _prepare(self, environ: Environ) -> None:
        path = _path(environ)
        identity: Identity | None = environ.get(IDENTITY)
        if identity is not None and self._access.is_reseller(identity):
            # Set this early, because later filters read it before the proxy authorizes the request.
            environ[RESELLER] = True
        elif identity is not None and (project := identity.project_id):
            environ[EXTERNAL_USER] = ExternalUser(
                self._first_prefix + project, project, identity.user_id, identity.roles
            )
        if path is not None and path.account is not None and self._access.prefix_of(path.account) is None:
            leave_unclaimed(environ)
            return
        claim(environ, self._access.authorize)
        if identity is None or path is None or path.account is None:
            return
        # The id is quoted so that the value can never be parsed as a tempauth group.
        environ[REMOTE_USER] = f"keystone:{quoted(identity.user_id)}"
        if path.obj is None and environ["REQUEST_METHOD"] in ("PUT", "POST"):
            self._record_domain(environ, path.account, identity)

    def _record_domain(self, environ: Environ, account: str, identity: Identity) -> None:
        """Makes a request that creates or changes the account record the project's domain, unless it is already
        recorded.

        Only a token of the project reveals the domain. Until such a token is seen, an account that a reseller
        administrator creates is marked as having an unknown domain. Otherwise, names in its ACLs would be accepted as
        if it were in the default domain.
        """
        info = environ.get(INFO)
        if info is None:
            return
        known = info.account(environ, account)
        domain = known.sysmeta.get(PROJECT_DOMAIN, "")
        if self._access.is_own(identity, account):
            if domain in ("", UNKNOWN_DOMAIN):
                environ[_DOMAIN_KEY] = wsgi_of(identity.project_domain_id)
        elif not domain and not known.exists:
            environ[_DOMAIN_KEY] = UNKNOWN_DOMAIN


def _path(environ: Environ) -> ClientPath | None:
    """Returns the client path, or None if there is none or it is not UTF-8. A later filter refuses such names."""
    try:
        return client_path_of(environ)
    except InvalidName:
        return None


@reads(KeystoneauthSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Keystoneauth]:
    settings = settings_for(KeystoneauthSettings, global_conf, local_conf)
    capabilities.register("keystoneauth")
    return lambda app: Keystoneauth(app, settings)
