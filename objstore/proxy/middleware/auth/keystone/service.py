"""A Keystone client that obtains the service user's token and validates the tokens of clients.

The service token is obtained with a password. It is renewed before it expires, and when Keystone rejects it.

Each caller waits for Keystone in its own green thread, and the number of concurrent requests is bounded. After Keystone
fails to respond, further calls fail immediately for a short time. A slow Keystone therefore delays only requests whose
tokens are not cached.
"""

import logging
import time
from collections.abc import Callable

from objstore.core.errors import DomainError
from objstore.http.client.external import (
    BadServiceResponse,
    ServiceBroken,
    ServiceClient,
    ServiceError,
    ServiceResponse,
)
from objstore.http.status import HTTPStatus
from objstore.proxy.authz.identity import Identity
from objstore.proxy.middleware.auth.keystone.tokens import (
    InvalidTokenDocument,
    KeystoneCredentials,
    expiry_of,
    identity_of,
    is_keystone_error,
)
from objstore.runtime.concurrency.single_flight import SingleFlight

_RESPONSE_BYTES = 1 << 20
_RENEW_BEFORE_S = 60.0
_QUIET_S = 1.0
"""The pause after a failure. It is short, so that recovery is noticed quickly, but spares a burst of callers."""
_REFUSED_QUIET_S = 10.0
"""The pause after Keystone rejects the service password. Identity services lock users that retry too often."""
_IN_FLIGHT_MAX = 64
_LOG_AGAIN_S = 60.0


class KeystoneUnavailable(DomainError):
    """Keystone could not validate a token, so the token is neither known to be valid nor known to be invalid."""


class KeystoneClient:
    """A client of the v3 API of one identity service, shared by the green threads of a process."""

    def __init__(
        self,
        outgoing: ServiceClient,
        auth_url: str,
        credentials: KeystoneCredentials,
        *,
        timeout_s: float,
        tries: int = 2,
        now: Callable[[], float] = time.time,
        monotonic: Callable[[], float] = time.monotonic,
        logger: logging.Logger | None = None,
    ) -> None:
        """Creates a client without contacting Keystone.

        auth_url: Keystone's URL, with or without /v3.
        timeout_s: The deadline for a complete response.
        tries: The maximum number of attempts if Keystone closes the connection during a request.
        """
        self._outgoing = outgoing
        self._url = api_url(auth_url)
        self._credentials = credentials
        self._timeout_s = timeout_s
        self._tries = tries
        self._now = now
        self._monotonic = monotonic
        self._logger = logger or logging.getLogger("objstore.keystone")
        self._token = ""
        self._token_ends = 0.0
        self._renewals: SingleFlight[str] = SingleFlight()
        self._in_flight = 0
        self._quiet_until = 0.0
        self._why_quiet = ""
        self._last_logged = ("", 0.0)

    def validate(self, token: str, *, allow_expired: bool = False) -> Identity | None:
        """Returns the identity of a token, or None if the token is invalid, expired or revoked.

        allow_expired: Also accept an expired token, for as long as Keystone allows services to do so.

        Raises KeystoneUnavailable or FlightAborted.
        """
        self._enter()
        try:
            return self._validate(token, "&allow_expired=1" if allow_expired else "")
        finally:
            self._in_flight -= 1

    def _enter(self) -> None:
        if self._monotonic() < self._quiet_until:
            raise KeystoneUnavailable(self._why_quiet)
        if self._in_flight >= _IN_FLIGHT_MAX:
            raise KeystoneUnavailable(f"{self._url}: {_IN_FLIGHT_MAX} requests are already waiting for a response")
        self._in_flight += 1

    def _validate(self, token: str, query: str) -> Identity | None:
        for is_last in (False, True):
            own = self._own_token()
            response = self._request(
                "GET", f"/auth/tokens?nocatalog{query}", [("X-Auth-Token", own), ("X-Subject-Token", token)]
            )
            if response.status == HTTPStatus.UNAUTHORIZED and not is_last:
                if self._token == own:
                    self._token = ""
                continue
            break
        if response.status == HTTPStatus.OK:
            try:
                identity = identity_of(response.body)
            except InvalidTokenDocument as error:
                raise self._failure(f"invalid response: {error}") from None
            self._note_success()
            return identity
        if response.status == HTTPStatus.NOT_FOUND and is_keystone_error(response.body):
            self._note_success()
            return None
        raise self._failure(_meaning(response.status))

    def _own_token(self) -> str:
        """Returns the service user's token. Concurrent callers wait for a single renewal."""
        if self._token and self._now() < self._token_ends - _RENEW_BEFORE_S:
            return self._token
        return self._renewals.run("", self._renew)

    def _renew(self) -> str:
        body = self._credentials.request()
        response = self._request("POST", "/auth/tokens?nocatalog", [("Content-Type", "application/json")], body)
        if response.status == HTTPStatus.UNAUTHORIZED:
            raise self._suspend(
                "Keystone rejected the service user's credentials; check username, password and project_name in this "
                "section",
                _REFUSED_QUIET_S,
            )
        token = response.headers.get("x-subject-token", "")
        if response.status != HTTPStatus.CREATED or not token:
            raise self._suspend(f"cannot obtain a token for the service user: {_meaning(response.status)}")
        try:
            self._token_ends = expiry_of(response.body)
        except InvalidTokenDocument as error:
            raise self._suspend(f"cannot obtain a token for the service user: {error}") from None
        self._token = token
        return token

    def _request(self, method: str, target: str, headers: list[tuple[str, str]], body: bytes = b"") -> ServiceResponse:
        headers = [*headers, ("Accept", "application/json")]
        for left in reversed(range(self._tries)):
            try:
                return self._outgoing.request(
                    method, self._url + target, headers, body, limit_bytes=_RESPONSE_BYTES, deadline_s=self._timeout_s
                )
            except ServiceBroken as error:
                if not left:
                    raise self._failure(str(error)) from None
            except BadServiceResponse as error:
                raise self._failure(str(error)) from None
            except ServiceError as error:
                raise self._suspend(str(error)) from None
        raise AssertionError("at least one try")

    def _suspend(self, why: str, quiet_s: float = _QUIET_S) -> KeystoneUnavailable:
        """Records a failure that would affect all callers, and suspends requests for `quiet_s` seconds."""
        error = self._failure(why)
        self._quiet_until, self._why_quiet = self._monotonic() + quiet_s, str(error)
        return error

    def _failure(self, why: str) -> KeystoneUnavailable:
        """Logs a failure, at a limited rate. Other requests continue, because it may concern only one token."""
        error = KeystoneUnavailable(f"{self._url}: {why}")
        now = self._monotonic()
        logged, when = self._last_logged
        if logged != why or now - when > _LOG_AGAIN_S:
            self._last_logged = (why, now)
            self._logger.error("keystone=%s: cannot validate tokens: %s", self._url, why)
        return error

    def _note_success(self) -> None:
        self._quiet_until = 0.0
        if self._last_logged[0]:
            self._last_logged = ("", 0.0)
            self._logger.info("keystone=%s: available again", self._url)


def api_url(auth_url: str) -> str:
    """Returns the v3 API URL, without a trailing slash, for a URL such as http://host:5000, …/identity/ or …/v3."""
    url = auth_url.rstrip("/")
    return url if url.endswith("/v3") else f"{url}/v3"


def _meaning(status: int) -> str:
    if status == HTTPStatus.FORBIDDEN:
        return "403: the service user may not validate tokens; give it a role such as service or admin"
    if status == HTTPStatus.NOT_FOUND:
        return "404 from a server that is not Keystone; check auth_url"
    return f"unexpected status {status}"
