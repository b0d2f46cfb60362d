"""Authentication methods, which turn credentials into a storage URL and a token.

This module builds the requests and parses the responses, but does no I/O.

    PasswordV1      GET <auth URL>, X-Auth-User, X-Auth-Key            Swift API guide, "Authenticate": TempAuth
    KeystoneV3      POST <auth URL>/auth/tokens, scoped to a project   Keystone API v3, "Password authentication"
    ExistingToken   the URL and the token are already known
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from objstore.client.errors import ClientError
from objstore.http.status import is_success


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """A complete response.

    headers: The header values as text, by lower-case name.
    attempts: The number of times that the request was sent.
    """

    status: int
    headers: Mapping[str, str]
    body: bytes = b""
    attempts: int = 1


@dataclass(frozen=True, slots=True)
class ApiRequest:
    method: str
    url: str
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""


@dataclass(frozen=True, slots=True)
class StorageEndpoint:
    """The URL of an account, without a trailing slash, and the token for it."""

    url: str
    token: str


class Login(Protocol):
    @property
    def question(self) -> ApiRequest | None:
        """The login request, or None if no request is needed."""
        ...

    def storage(self, answer: ApiResponse) -> StorageEndpoint:
        """Returns the endpoint from the response to the login request. Raises ClientError."""
        ...


@dataclass(frozen=True, slots=True)
class PasswordV1:
    url: str
    user: str
    key: str = field(repr=False)

    @property
    def question(self) -> ApiRequest:
        return ApiRequest("GET", self.url, {"X-Auth-User": self.user, "X-Auth-Key": self.key})

    def storage(self, answer: ApiResponse) -> StorageEndpoint:
        url, token = answer.headers.get("x-storage-url", ""), answer.headers.get("x-auth-token", "")
        if not is_success(answer.status) or not url or not token:
            raise _login_failed(self.url, self.user, answer.status)
        return StorageEndpoint(url.rstrip("/"), token)


@dataclass(frozen=True, slots=True)
class KeystoneV3:
    """Password authentication with Keystone v3.

    project, user_domain: Identified by name, or by id if that is known.
    region: The region of the endpoint, or '' for the first one.
    """

    url: str
    user: str
    password: str = field(repr=False)
    project: Mapping[str, Any]
    user_domain: Mapping[str, str]
    region: str = ""

    @property
    def question(self) -> ApiRequest:
        user = {"name": self.user, "domain": dict(self.user_domain), "password": self.password}
        identity = {"methods": ["password"], "password": {"user": user}}
        body = {"auth": {"identity": identity, "scope": {"project": dict(self.project)}}}
        url = self.url.rstrip("/")
        url = url if url.endswith("/v3") else f"{url}/v3"
        return ApiRequest("POST", f"{url}/auth/tokens", {"Content-Type": "application/json"}, json.dumps(body).encode())

    def storage(self, answer: ApiResponse) -> StorageEndpoint:
        token = answer.headers.get("x-subject-token", "")
        if not is_success(answer.status) or not token:
            raise _login_failed(self.url, self.user, answer.status)
        try:
            url = self._endpoint(json.loads(answer.body)["token"]["catalog"])
        except ValueError, KeyError, TypeError, RecursionError:
            raise ClientError(f"{self.url}: the login response has no valid service catalog") from None
        if not url:
            where = f" in region {self.region}" if self.region else ""
            raise ClientError(f"{self.url}: the service catalog has no public object-store endpoint{where}")
        return StorageEndpoint(url.rstrip("/"), token)

    def _endpoint(self, catalog: Any) -> str:
        for service in catalog:
            for endpoint in service["endpoints"] if service.get("type") == "object-store" else ():
                region = endpoint.get("region_id") or endpoint.get("region") or ""
                if endpoint.get("interface") == "public" and self.region in ("", region):
                    return str(endpoint["url"])
        return ""


@dataclass(frozen=True, slots=True)
class ExistingToken:
    url: str
    token: str = field(repr=False)

    @property
    def question(self) -> None:
        return None

    def storage(self, answer: ApiResponse) -> StorageEndpoint:
        return StorageEndpoint(self.url.rstrip("/"), self.token)


def _login_failed(url: str, user: str, status: int) -> ClientError:
    return ClientError(f"{url}: login failed for user {user} (status {status})")
