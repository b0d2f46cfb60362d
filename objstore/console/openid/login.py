"""The authorization code flow of OpenID Connect, with PKCE, on behalf of the pages.

1. begin() returns the provider's login URL, a state and a verifier. The page keeps both values in its tab.
2. The provider sends the browser back with a code and the state, which the page compares with its own.
3. finish() exchanges the code and the verifier for an ID token, and that token for a role's session.

The console stores nothing, so any worker can finish a login. The nonce is a digest of the verifier, which binds the ID
token to the tab even if the provider ignores PKCE. The provider's tokens never reach the browser, and the console
itself never redirects.

Sources: OpenID Connect Core 1.0, section 3.1; RFC 7636; RFC 6749, sections 2.3.1 and 4.1.3.
"""

import base64
import hashlib
import json
import logging
import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, quote_plus, urlencode

from objstore.cluster.strict_json import Fields
from objstore.console.api.request import ConsoleRefused
from objstore.console.endpoint import page_url
from objstore.console.openid.roles import FORM_TYPE, ConsoleRoles
from objstore.http.client.external import ServiceClient, ServiceError
from objstore.http.client.service_url import parse_url
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.proxy.s3.iam.openid import IdTokenRefused, OpenIdVerifier, WebIdentity
from objstore.runtime.green import monotonic

_CODE_MAX = 8192
_VERIFIER_BYTES = 32
_DISCOVERY_S = 60.0
"""How long a discovery document is used, so that anonymous clients cannot make the console request it often."""
_RESPONSE_BYTES_MAX = 1 << 18
_ERROR_CODE = re.compile(r"[a-z_]{1,64}")
_log = logging.getLogger("objstore.console")


@dataclass(frozen=True, slots=True)
class OpenIdRegistration:
    """The console's registration at the provider. The secret of a public client is ''."""

    issuer: str
    client_id: str
    secret: str = field(repr=False)
    scopes: tuple[str, ...]
    trusted_audiences: tuple[str, ...] = ()


class OpenIdLogin:
    """Every public method raises BadFields and ConsoleRefused. `outgoing` reaches the provider."""

    def __init__(
        self, client: OpenIdRegistration, verifier: OpenIdVerifier, outgoing: ServiceClient, roles: ConsoleRoles
    ) -> None:
        self._client = client
        self._verifier = verifier
        self._outgoing = outgoing
        self._roles = roles
        self._discovered: Mapping[str, Any] = {}
        self._discovered_s = float("-inf")

    def begin(self, fields: Fields) -> Mapping[str, str]:
        """Returns the `url` of the provider's login page, the `state` and the `verifier`, for a console at `origin`."""
        state, verifier = secrets.token_urlsafe(), secrets.token_hex(_VERIFIER_BYTES)
        query = {
            "response_type": "code",
            "client_id": self._client.client_id,
            "redirect_uri": _redirect_uri(fields),
            "scope": " ".join(dict.fromkeys(("openid", *self._client.scopes))),
            "state": state,
            "nonce": _nonce(verifier),
            "code_challenge": _digest(verifier),
            "code_challenge_method": "S256",
        }
        endpoint = self._endpoint("authorization_endpoint")
        url = f"{endpoint}{'&' if '?' in endpoint else '?'}{urlencode(query, quote_via=quote)}"
        return {"url": url, "state": state, "verifier": verifier}

    def finish(self, fields: Fields, environ: Environ) -> Mapping[str, str]:
        """Takes `origin`, `code` and `verifier`. Returns the `user`, the `role`, a `token` and the account's `path`."""
        verifier = fields.hexadecimal("verifier", _VERIFIER_BYTES)
        form = {"code": fields.text("code", _CODE_MAX), "redirect_uri": _redirect_uri(fields)}
        id_token = self._redeem({**form, "grant_type": "authorization_code", "code_verifier": verifier})
        claims = self._verified(id_token, _nonce(verifier)).claims
        user = next(str(claims[name]) for name in ("preferred_username", "email", "sub") if claims.get(name))
        session = self._roles.assume(id_token, user, environ)
        _log.info("single sign-on: user=%r subject=%r role=%s", user, claims["sub"], session["role"])
        return {"user": user, **session}

    def _redeem(self, form: dict[str, str]) -> str:
        """Sends a token request, and returns the ID token."""
        client, endpoint = self._client, self._endpoint("token_endpoint")
        headers = {"Content-Type": FORM_TYPE, "Accept": "application/json"}
        methods = str(self._discovery().get("token_endpoint_auth_methods_supported", ""))
        if not client.secret:
            form = {**form, "client_id": client.client_id}
        elif "client_secret_post" in methods and "client_secret_basic" not in methods:
            form = {**form, "client_id": client.client_id, "client_secret": client.secret}
        else:
            # Some providers take a client_id in the form for a second method of authentication, and refuse it.
            pair = f"{quote_plus(client.client_id)}:{quote_plus(client.secret)}"
            headers["Authorization"] = f"Basic {base64.b64encode(pair.encode()).decode()}"
        try:
            response = self._outgoing.request(
                "POST", endpoint, headers.items(), urlencode(form).encode(), limit_bytes=_RESPONSE_BYTES_MAX
            )
        except ServiceError as error:
            raise self._unavailable(error) from None
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise self._unavailable(f"its token endpoint returned {response.status}")
        content = _json_object(response.body)
        if response.status != HTTPStatus.OK:
            raise _refused(_token_error(response.status, content))
        if not isinstance(content.get("id_token"), str):
            raise _refused("The provider returned no ID token. The client must be allowed the scope openid.")
        return str(content["id_token"])

    def _verified(self, id_token: str, nonce: str) -> WebIdentity:
        try:
            identity = self._verifier.verify(id_token)
        except IdTokenRefused as error:
            if error.code == "IDPCommunicationError":
                raise self._unavailable("its keys could not be fetched") from None
            raise _refused(f"The provider's ID token was refused. {error}") from None
        client_id = self._client.client_id
        if client_id not in identity.audiences or client_id not in identity.clients:
            raise _refused(f"The provider's ID token was not issued to the client {client_id}.")
        if others := sorted(set(identity.audiences) - {client_id, *self._client.trusted_audiences}):
            step = "The operator must remove it at the provider, or add it to openid_trusted_audiences."
            raise _refused(f"The provider's ID token has the untrusted audience {others[0][:256]!r}. {step}")
        if identity.claims.get("nonce") != nonce:
            raise _refused("The provider's ID token belongs to another login. Log in again.")
        return identity

    def _endpoint(self, name: str) -> str:
        """Returns a URL of the discovery document. It must use https, unless it is on the issuer's own origin."""
        try:
            target, home = parse_url(str(self._discovery().get(name))), parse_url(self._client.issuer)
        except ValueError as error:
            raise self._unavailable(f"its {name} is invalid: {error}") from None
        if target.scheme != "https" and (target.scheme, target.authority) != (home.scheme, home.authority):
            raise self._unavailable(f"its {name} {target.loggable} does not use https")
        return str(target)

    def _discovery(self) -> Mapping[str, Any]:
        if monotonic() - self._discovered_s > _DISCOVERY_S:
            try:
                self._discovered, self._discovered_s = self._verifier.discovery(self._client.issuer), monotonic()
            except (ServiceError, ValueError, RecursionError) as error:
                raise self._unavailable(error) from None
        return self._discovered

    def _unavailable(self, reason: object) -> ConsoleRefused:
        _log.error("single sign-on: cannot use the issuer %s: %s", self._client.issuer, reason)
        text = f"The provider {self._client.issuer} is unavailable. Try again. The console's log has the reason."
        return ConsoleRefused(HTTPStatus.SERVICE_UNAVAILABLE, text)


def _redirect_uri(fields: Fields) -> str:
    """Returns the console's front page. The provider accepts only an address that is registered for the client."""
    try:
        origin = page_url.parse(fields.text("origin"))
    except ValueError:
        origin = ""
    if not origin:
        raise ConsoleRefused(HTTPStatus.BAD_REQUEST, f"origin: expected {page_url.expected}")
    return f"{origin}/"


def _digest(text: str) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest(), padded=False).decode()


def _nonce(verifier: str) -> str:
    return _digest(f"nonce {verifier}")


def _json_object(body: bytes) -> Mapping[str, Any]:
    try:
        content = json.loads(body)
    except ValueError, RecursionError:
        return {}
    return content if isinstance(content, dict) else {}


def _token_error(status: int, content: Mapping[str, Any]) -> str:
    """Describes a refused token request. The provider's own description is left out, because it may quote the code."""
    code = str(content.get("error")) if _ERROR_CODE.fullmatch(str(content.get("error"))) else f"status {status}"
    if code in ("invalid_client", "unauthorized_client") or status == HTTPStatus.UNAUTHORIZED:
        step = "The operator must check openid_client_id and openid_client_secret_file."
        return f"The provider refused the console's credentials ({code}). {step}"
    return f"The provider refused the login ({code}). Log in again."


def _refused(text: str) -> ConsoleRefused:
    _log.warning("single sign-on failed: %r", text)
    return ConsoleRefused(HTTPStatus.UNAUTHORIZED, text)
