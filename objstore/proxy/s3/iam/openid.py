"""Verifies the ID tokens of OpenID Connect providers, with PyJWT.

The only addresses that are ever requested are the discovery document of an issuer in the operator's configuration, and
the key set that this document names. A token selects among those issuers. Its `jku`, `x5u` and `jwk` headers are
ignored.

Sources: OpenID Connect Core 1.0, section 3.1.3.7, and OpenID Connect Discovery 1.0, section 4.
"""

import json
import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

lazy import jwt

from objstore.core.errors import DomainError
from objstore.http.client.external import ServiceClient, ServiceError, ServiceTrust
from objstore.http.client.service_url import parse_url
from objstore.http.status import HTTPStatus
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight

TOKEN_CHARACTERS_MAX = 20_000
_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA")
"""Only algorithms with public keys. With HS256, anyone could sign with the published key."""
_KEYS_S = 300.0
_KEYS_STALE_S = 3600.0
"""While an issuer is unavailable, its keys are used until they are this old."""
_REFETCH_S = 5.0
"""The shortest interval between two fetches, which bounds what tokens with unknown keys can cause."""
_LEEWAY_S = 60
_DOCUMENT_BYTES_MAX = 1 << 18
_KEYS_TRIED_MAX = 8
_logger = logging.getLogger("objstore.openid")


class IdTokenRefused(DomainError):
    """An ID token cannot be accepted. code is that of STS's error."""

    def __init__(self, message: str, code: str = "InvalidIdentityToken") -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True, slots=True)
class WebIdentity:
    """The content of a verified token. The caller must still check its audience."""

    issuer: str
    claims: Mapping[str, Any]

    @property
    def audiences(self) -> tuple[str, ...]:
        given = self.claims["aud"]
        return tuple(each for each in (given if isinstance(given, list) else [given]) if isinstance(each, str))

    @property
    def clients(self) -> tuple[str, ...]:
        """The client IDs to which the token may have been issued.

        As on AWS, the authorized party takes the place of the audiences. These can list other clients and services.
        """
        return (self.claims["azp"],) if "azp" in self.claims else self.audiences


@dataclass(slots=True)
class _KeySet:
    """The JSON web keys of an issuer. The times are monotonic."""

    keys: tuple[Mapping[str, Any], ...] = ()
    fetched_s: float = float("-inf")
    tried_s: float = float("-inf")


def provider_name(issuer: str) -> str:
    """Returns the name of an issuer in ARNs and in condition keys."""
    return issuer.partition("://")[2].rstrip("/")


class OpenIdVerifier:
    """issuers: The URLs of the trusted issuers. ca_file: Their certificate authorities, or None for the system's."""

    def __init__(self, issuers: Collection[str], ca_file: str | None, clock: Clock) -> None:
        """Raises ValueError if ca_file cannot be used."""
        self._key_sets = {issuer.rstrip("/"): _KeySet() for issuer in issuers}
        self._client = ServiceClient(trust=ServiceTrust(ca_file), timeout_s=5.0)
        self._clock = clock
        self._fetches: SingleFlight[None] = SingleFlight()

    def verify(self, token: str) -> WebIdentity:
        """Checks the issuer, the signature and the times of a token. Raises IdTokenRefused."""
        if len(token) > TOKEN_CHARACTERS_MAX:
            raise IdTokenRefused(f"The token is longer than {TOKEN_CHARACTERS_MAX} characters.")
        try:
            header = jwt.get_unverified_header(token)
            issuer = str(jwt.decode(token, options={"verify_signature": False}).get("iss", "")).rstrip("/")
        except jwt.PyJWTError, ValueError, RecursionError:
            raise IdTokenRefused("The token is not a JSON Web Token.") from None
        if issuer not in self._key_sets:
            raise IdTokenRefused(f"The token's issuer {issuer[:256]!r} is not in this cluster's openid_issuers.")
        algorithm = header.get("alg")
        if algorithm not in _ALGORITHMS:
            raise IdTokenRefused(f"The token must be signed with one of {', '.join(_ALGORITHMS)}.")
        for key in self._keys(issuer, header.get("kid"), algorithm):
            try:
                claims = jwt.decode(
                    token,
                    jwt.PyJWK(dict(key), algorithm),
                    [algorithm],
                    options={"require": ["exp", "sub", "aud"], "verify_aud": False},
                    leeway=_LEEWAY_S,
                )
            except jwt.ExpiredSignatureError:
                raise IdTokenRefused("The token has expired.", "ExpiredTokenException") from None
            except jwt.InvalidSignatureError:
                continue
            except jwt.InvalidTokenError as error:
                raise IdTokenRefused(f"The token is invalid: {error}") from None
            except jwt.PyJWTError, ValueError, TypeError, OverflowError:
                continue  # The key is malformed, or is not of the algorithm's type.
            if not claims["sub"]:  # As a policy variable, it would match the beginning of every other subject.
                raise IdTokenRefused("The token's subject is empty.")
            audiences = claims["aud"] if isinstance(claims["aud"], list) else [claims["aud"]]
            if not all(isinstance(each, str) for each in (*audiences, claims.get("azp", ""))):
                raise IdTokenRefused("The token's claims aud and azp must consist of strings.")
            return WebIdentity(issuer, claims)
        raise IdTokenRefused("The token's signature matches none of its issuer's keys.")

    def _keys(self, issuer: str, key_id: object, algorithm: str) -> list[Mapping[str, Any]]:
        """Returns the keys that may have signed a token. Raises IdTokenRefused if the issuer's keys are unknown."""
        known = self._key_sets[issuer]

        def fitting() -> list[Mapping[str, Any]]:
            keys = (key for key in known.keys if key_id is None or key.get("kid") == key_id)
            return [key for key in keys if key.get("use", "sig") == "sig" and key.get("alg", algorithm) == algorithm]

        if not fitting() or self._clock.monotonic() - known.fetched_s > _KEYS_S:
            try:
                self._fetches.run(issuer, partial(self._refresh, issuer, known))
            except FlightAborted:
                raise IdTokenRefused("The issuer's keys are unavailable. Try again.", "IDPCommunicationError") from None
        if self._clock.monotonic() - known.fetched_s > _KEYS_STALE_S:
            why = f"The keys of {issuer} could not be fetched. The proxy's log has the reason."
            raise IdTokenRefused(why, "IDPCommunicationError")
        return fitting()[:_KEYS_TRIED_MAX]

    def _refresh(self, issuer: str, known: _KeySet) -> None:
        if self._clock.monotonic() - known.tried_s < _REFETCH_S:
            return
        try:
            known.keys, known.fetched_s = self._fetch_keys(issuer), self._clock.monotonic()
        except (ServiceError, ValueError, RecursionError) as error:
            _logger.error("issuer=%s: cannot fetch its keys: %s", issuer, error)
        known.tried_s = self._clock.monotonic()

    def discovery(self, issuer: str) -> Mapping[str, Any]:
        """Fetches the discovery document of a configured issuer. Raises ServiceError and ValueError."""
        issuer = issuer.rstrip("/")
        if issuer not in self._key_sets:
            raise ValueError(f"{issuer} is not in openid_issuers")
        found = self._document(f"{issuer}/.well-known/openid-configuration")
        if str(found.get("issuer")).rstrip("/") != issuer:
            raise ValueError(f"its discovery document is that of {str(found.get('issuer'))[:256]!r}")
        return found

    def _fetch_keys(self, issuer: str) -> tuple[Mapping[str, Any], ...]:
        url = str(self.discovery(issuer).get("jwks_uri"))
        target, home = parse_url(url), parse_url(issuer)
        if target.scheme != "https" and (target.scheme, target.authority) != (home.scheme, home.authority):
            raise ValueError(f"its jwks_uri {target.loggable} does not use https")
        keys = self._document(url).get("keys")
        if not isinstance(keys, list):
            raise ValueError(f"{target.loggable} has no list of keys")
        return tuple(key for key in keys if isinstance(key, dict))

    def _document(self, url: str) -> Mapping[str, Any]:
        response = self._client.request("GET", url, [("Accept", "application/json")], limit_bytes=_DOCUMENT_BYTES_MAX)
        if response.status != HTTPStatus.OK:
            raise ValueError(f"GET {parse_url(url).loggable} returned {response.status}")
        content = json.loads(response.body)
        if not isinstance(content, dict):
            raise ValueError(f"{parse_url(url).loggable} is not a JSON object")
        return content
