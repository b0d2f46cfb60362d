"""A client that fetches secrets from Barbican, OpenStack's key manager.

The client obtains a Keystone token, finds Barbican's endpoint, and then requests the payload of a secret.

Source: docs.openstack.org/api-ref/identity/v3 "Password authentication with scoped authorization", and
docs.openstack.org/barbican/latest/api/reference/secrets.html "GET /v1/secrets/{uuid}/payload".
"""

import json
import re
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from objstore.http.client.external import ServiceClient, ServiceError
from objstore.http.status import HTTPStatus
from objstore.proxy.middleware.auth.keystone.service import api_url
from objstore.proxy.middleware.auth.keystone.tokens import KeystoneCredentials
from objstore.proxy.middleware.encryption.kmip import KeyUnavailable

_RESPONSE_BYTES = 1 << 20
_SECRET_BYTES = 1 << 14
_ID = re.compile(r"[0-9A-Za-z-]{1,64}\Z")
_SERVICE_TYPE = "key-manager"


@dataclass(frozen=True)
class Barbican:
    """A Barbican client.

    endpoint: Barbican's URL, or '' to look it up in Keystone's catalog by `region` and `interface` (public, internal or
    admin).
    """

    outgoing: ServiceClient
    auth_url: str
    credentials: KeystoneCredentials
    endpoint: str
    region: str
    interface: str

    def key(self, key_id: str) -> bytes:
        """Returns the payload of a secret. Raises KeyUnavailable."""
        if _ID.match(key_id) is None:
            raise KeyUnavailable(
                f"{key_id[:100]!r} is not a secret id; use the UUID at the end of the secret's reference"
            )
        token, endpoint = self._session
        url = f"{endpoint}/secrets/{key_id}/payload"
        headers = [("X-Auth-Token", token), ("Accept", "application/octet-stream")]
        try:
            response = self.outgoing.request("GET", url, headers, limit_bytes=_SECRET_BYTES)
        except ServiceError as error:
            raise KeyUnavailable.of_error(error) from None
        if response.status != HTTPStatus.OK:
            raise KeyUnavailable.of_status(url, response.status, _MEANINGS.get(response.status, "(unexpected status)"))
        return response.body

    @cached_property
    def _session(self) -> tuple[str, str]:
        """(token, URL of the v1 API). Raises KeyUnavailable."""
        url = f"{api_url(self.auth_url)}/auth/tokens"
        headers = [("Content-Type", "application/json"), ("Accept", "application/json")]
        try:
            response = self.outgoing.request(
                "POST", url, headers, self.credentials.request(), limit_bytes=_RESPONSE_BYTES
            )
        except ServiceError as error:
            raise KeyUnavailable.of_error(error) from None
        token = response.headers.get("x-subject-token", "")
        if response.status != HTTPStatus.CREATED or not token:
            raise KeyUnavailable.of_status(
                url, response.status, _TOKEN_MEANINGS.get(response.status, "(no token returned)")
            )
        endpoint = (self.endpoint or self._endpoint_from_catalog(response.body)).rstrip("/")
        return token, endpoint if endpoint.endswith("/v1") else f"{endpoint}/v1"

    def _endpoint_from_catalog(self, body: bytes) -> str:
        try:
            catalog = json.loads(body)["token"].get("catalog", [])
            found = [
                endpoint["url"]
                for service in catalog
                if service["type"] == _SERVICE_TYPE
                for endpoint in service["endpoints"]
                if endpoint["interface"] == self.interface and self._is_in_region(endpoint)
            ]
        except ValueError, KeyError, TypeError, AttributeError, RecursionError:
            raise KeyUnavailable(f"{self.auth_url}: the service catalog is invalid") from None
        if not found or not isinstance(found[0], str):
            region = f" of the region {self.region!r}" if self.region else ""
            raise KeyUnavailable(
                f"{self.auth_url}: the catalog has no {self.interface} endpoint of a {_SERVICE_TYPE} service{region}; "
                "set barbican_endpoint"
            )
        return found[0]

    def _is_in_region(self, endpoint: dict[str, Any]) -> bool:
        return not self.region or self.region in (endpoint.get("region_id"), endpoint.get("region"))


_MEANINGS = {
    HTTPStatus.UNAUTHORIZED: "(the token was rejected)",
    HTTPStatus.FORBIDDEN: "(the user may not read the secret; give it the role creator or add it to the secret's ACL)",
    HTTPStatus.NOT_FOUND: "(no such secret)",
    HTTPStatus.NOT_ACCEPTABLE: "(the secret is not binary; store it as application/octet-stream)",
}
_TOKEN_MEANINGS = {
    HTTPStatus.UNAUTHORIZED: "(the user or password is wrong)",
    HTTPStatus.NOT_FOUND: "(this is not a Keystone endpoint; check auth_endpoint)",
}
