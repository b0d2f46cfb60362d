"""The authtoken filter, which validates tokens with Keystone and stores the client's identity in the environ.

X-Auth-Token (or X-Storage-Token) and X-Service-Token are each looked up in the cache first, and then in Keystone.
Identity headers that the client sent are removed beforehand (proxy/authz/identity.py).

An invalid token gets 401. With delay_auth_decision, the request continues anonymously instead, and keystoneauth
decides. While Keystone is unavailable, a token that is not cached gets 503 with Retry-After, because its validity is
unknown.
"""

import time
from collections.abc import Callable, Iterable
from typing import Any

from objstore.core.http.headers import environ_key
from objstore.http.client.external import ServiceClient
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE_OVERRIDE, BEGAN_S, CACHE, REMOTE_USER, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz.identity import Identity, set_identity, strip_identity_headers
from objstore.proxy.middleware.auth.keystone.authtoken_settings import AuthtokenSettings
from objstore.proxy.middleware.auth.keystone.cache import TokenCache
from objstore.proxy.middleware.auth.keystone.service import KeystoneClient, KeystoneUnavailable
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import reads

_RETRY_AFTER_S = 5
_TOKEN_KEYS = (environ_key("x-auth-token"), environ_key("x-storage-token"))
_SERVICE_KEY = environ_key("x-service-token")


class Authtoken:
    def __init__(
        self,
        app: WSGIApp,
        settings: AuthtokenSettings,
        keystone: KeystoneClient,
        now: Callable[[], float] = time.time,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._app = app
        self._delays = settings.delay_auth_decision
        self._service_roles = frozenset(role.lower() for role in settings.service_token_roles)
        self._requires_service_roles = settings.service_token_roles_required
        self._challenge = f'Keystone uri="{settings.public_url}"'
        self._keystone = keystone
        self._cache = TokenCache(settings.cache_secret.encode(), settings.token_cache_time, now, monotonic)
        self._now = now
        self._validations: SingleFlight[Identity | None] = SingleFlight()

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        strip_identity_headers(environ)
        if environ.get(AUTHORIZE_OVERRIDE) or environ.get(REMOTE_USER):
            # An earlier filter has already identified or authorized the client, so any token is ignored.
            return self._app(environ, start_response)
        try:
            refusal = self._identify(environ)
        except KeystoneUnavailable, FlightAborted:
            refusal = page(
                HTTPStatus.SERVICE_UNAVAILABLE,
                "The token could not be validated because the identity service is unavailable. Try again later.",
                {"retry-after": str(_RETRY_AFTER_S)},
            )
        if refusal is not None:
            if environ["REQUEST_METHOD"] == "HEAD":
                refusal.body = b""
            return refusal(environ, start_response)
        return self._app(environ, self._with_challenge(start_response))

    def _identify(self, environ: Environ) -> Response | None:
        """Stores the client's identity in the environ.

        Returns None to let the request continue, or a response that denies it. Raises KeystoneUnavailable.
        """
        token = next((environ[key] for key in _TOKEN_KEYS if environ.get(key)), "")
        service_token = environ.get(_SERVICE_KEY, "")
        service = self._service(environ, service_token) if service_token else None
        may_be_expired = service is not None and service.has_role(self._service_roles)
        user = self._identity_of(environ, token, allow_expired=may_be_expired) if token else None
        if not self._delays and (user is None or (service_token and service is None)):
            return page(
                HTTPStatus.UNAUTHORIZED,
                "The token is missing, invalid or expired.",
                {"www-authenticate": self._challenge},
            )
        set_identity(environ, user)
        if service_token:
            set_identity(environ, service, is_service=True)
        return None

    def _service(self, environ: Environ, token: str) -> Identity | None:
        service = self._identity_of(environ, token)
        if service is not None and self._requires_service_roles and not service.has_role(self._service_roles):
            return None
        return service

    def _identity_of(self, environ: Environ, token: str, *, allow_expired: bool = False) -> Identity | None:
        """Returns the identity of a token, or None if it is invalid. Raises KeystoneUnavailable or FlightAborted."""
        identity = self._look_up(environ, token, allow_expired=allow_expired)
        if identity is None and BEGAN_S in environ:
            # This is a subrequest of a longer request, and the token may have expired since that was accepted.
            identity = self._look_up(environ, token, allow_expired=True)
            if identity is not None and identity.expires <= environ[BEGAN_S]:
                return None
        return identity

    def _look_up(self, environ: Environ, token: str, *, allow_expired: bool) -> Identity | None:
        """Returns the identity that the cache or Keystone currently reports for a token."""
        if not (token.isascii() and token.isprintable() and " " not in token):
            return None
        name = self._cache.name(token, allow_expired=allow_expired)
        if self._cache.is_bad(name):
            return None
        shared = environ.get(CACHE)
        identity = self._cache.find(name, shared)
        if identity is None:
            identity = self._validations.run(name, lambda: self._keystone.validate(token, allow_expired=allow_expired))
            self._cache.keep(name, identity, shared, allow_expired=allow_expired)
        if identity is not None and not allow_expired and identity.expires <= self._now():
            return None
        return identity

    def _with_challenge(self, start_response: StartResponse) -> StartResponse:
        """Wraps start_response so that a 401 from an inner filter tells the client where to obtain a token."""

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            if status.startswith("401"):
                headers = [*headers, ("Www-Authenticate", self._challenge)]
            return start_response(status, headers, *exc_info)

        return start


@reads(AuthtokenSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Authtoken]:
    settings = settings_for(AuthtokenSettings, global_conf, local_conf)
    outgoing = ServiceClient(
        trust=settings.trust,
        connect_timeout_s=settings.http_connect_timeout,
        timeout_s=settings.http_request_timeout,
    )
    keystone = KeystoneClient(
        outgoing,
        settings.auth_url,
        settings.credentials,
        timeout_s=settings.http_request_timeout,
        tries=1 + settings.http_request_max_retries,
    )
    return lambda app: Authtoken(app, settings, keystone)
