"""The vault_keymaster filter, whose root secrets are encrypted with keys of Vault's transit engine.

    key_id = TRANSIT_KEY:vault:v1:…        the name of a transit key, and a root secret that it has encrypted

A worker asks Vault to decrypt each secret when it starts. The configuration alone therefore reveals no secret, and the
transit keys never leave Vault.

A standby that cannot forward a request redirects it to the active node. The token follows a redirect only over
verified TLS, or to the host that already receives it without TLS.

Sources: developer.hashicorp.com/vault/api-docs/secret/transit "Decrypt data", and /vault/docs/concepts/ha.
"""

import json
import re
from base64 import b64decode
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from objstore.http.client.external import ServiceClient, ServiceError, ServiceResponse, ServiceTrust
from objstore.http.client.service_url import parse_url
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.middleware.encryption.external_secrets import ExternalSecretSettings, fetch_keyring
from objstore.proxy.middleware.encryption.keymaster import Keymaster
from objstore.proxy.middleware.encryption.kmip import KeyUnavailable
from objstore.proxy.middleware.encryption.root_secrets import keymaster_settings
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.settings import decimal, reads, setting, text

SECTION = "vault_keymaster"
_RESPONSE_BYTES = 1 << 16
_REDIRECTS_MAX = 2
"""One redirect leads to the active node. Another is needed if that node has just stepped down."""
_WRAPPED = re.compile(r"(\w[\w.-]*):(vault:v[0-9]+:[A-Za-z0-9+/=]+)", re.ASCII)
_TOKEN = re.compile(r"[!-~]+")
_MEANINGS = {
    HTTPStatus.BAD_REQUEST: "(the transit key does not exist, or did not encrypt this value)",
    HTTPStatus.FORBIDDEN: "(the token is valid, but its policy lacks update on this path)",
    HTTPStatus.NOT_FOUND: "(no transit engine is mounted there; check mount)",
    HTTPStatus.SERVICE_UNAVAILABLE: "(Vault is sealed or has no active node)",
}


@dataclass(frozen=True)
class VaultSettings(ExternalSecretSettings):
    """Additional secrets are set as key_id_<id>. All secrets are decrypted when a worker starts."""

    key_id: str = setting(
        "", text, "The root secret that has no id, as the name of a transit key, a colon, and Vault's ciphertext."
    )
    url: str = setting("", text, "Vault's address, such as https://vault.example:8200.")
    token_file: str = setting("", text, "A file with the Vault token, such as the sink of a Vault Agent.")
    mount: str = setting("transit", text, "The path at which the transit engine is mounted.")
    cafile: str = setting(
        "", text, "PEM file of the CAs that sign Vault's certificate. If empty, the system's CAs are used."
    )
    timeout: float = setting("10", decimal(0.01), "Timeout in seconds for each wait for Vault.", advanced=True)


@dataclass(frozen=True)
class VaultTransit:
    """A client of the transit engine at the path `mount`. `url` is Vault's address, and ends with /v1."""

    outgoing: ServiceClient
    url: str
    token: str = field(repr=False)
    mount: str = "transit"

    def key(self, wrapped: str) -> bytes:
        """Decrypts a root secret. Raises KeyUnavailable."""
        found = _WRAPPED.fullmatch(wrapped)
        if found is None:
            raise KeyUnavailable("the value must have the form TRANSIT_KEY:vault:v1:CIPHERTEXT")
        url, body = f"{self.url}/{self.mount}/decrypt/{found[1]}", json.dumps({"ciphertext": found[2]}).encode()
        url, response = self._send("POST", url, body)
        if response.status == HTTPStatus.FORBIDDEN and not self._is_token_valid():
            # A token may expire while the machine is down, and a Vault Agent needs time to replace it.
            why = "the token is invalid or has expired, or its policy lacks update on this path; renew token_file"
            raise KeyUnavailable(f"{url}: {why}", is_temporary=True)
        if response.status != HTTPStatus.OK:
            raise KeyUnavailable.of_status(url, response.status, _MEANINGS.get(response.status, "(unexpected status)"))
        try:
            return b64decode(json.loads(response.body)["data"]["plaintext"], validate=True)
        except ValueError, KeyError, TypeError, RecursionError:
            raise KeyUnavailable(f"{url}: the response has no plaintext; check that this is Vault's address") from None

    def _is_token_valid(self) -> bool:
        """Returns whether Vault confirms the token. An expired one gets the same 403 as one that lacks a permission.

        Vault's default policy lets a token look itself up. A token without it is never confirmed.
        Raises KeyUnavailable.
        """
        return self._send("GET", f"{self.url}/auth/token/lookup-self")[1].status == HTTPStatus.OK

    def _send(self, method: str, url: str, body: bytes = b"") -> tuple[str, ServiceResponse]:
        """Sends a request, follows redirects, and returns the last URL and its response. Raises KeyUnavailable."""
        headers = [("X-Vault-Token", self.token), ("Content-Type", "application/json")]
        for _ in range(_REDIRECTS_MAX + 1):
            try:
                response = self.outgoing.request(method, url, headers, body, limit_bytes=_RESPONSE_BYTES)
            except ServiceError as error:
                raise KeyUnavailable.of_error(error) from None
            if response.status != HTTPStatus.TEMPORARY_REDIRECT:
                return url, response
            url = redirect_target(url, response.headers.get("location", ""))
        raise KeyUnavailable(f"{self.url}: every node redirects the request, so none is active", is_temporary=True)


def redirect_target(url: str, location: str) -> str:
    """Returns the URL at which a standby at `url` wants the request repeated, if the token may be sent there.

    Raises KeyUnavailable otherwise. The error is temporary, because a standby usually resumes forwarding.
    """
    origin = parse_url(url)
    try:
        target = parse_url(location)
    except ValueError as error:
        reason = f"an unusable address ({error}); check Vault's api_addr"
    else:
        if target.target.rpartition("/v1/")[2] != origin.target.rpartition("/v1/")[2]:
            reason = f"{target.loggable}, which is another operation; check that url is Vault's address"
        elif target.scheme == "https" or (origin.scheme, origin.host) == ("http", target.host):
            return str(target)
        else:
            reason = f"{target.loggable}, where the token would travel without TLS; use https:// in Vault's api_addr"
    raise KeyUnavailable(f"{url}: the request was redirected to {reason}", is_temporary=True)


def _read_token(path: str, file: str) -> str:
    """Raises ConfigError."""
    try:
        token = Path(path).read_text(encoding="utf-8-sig", errors="replace").strip()
    except OSError as error:
        # A Vault Agent writes the file only after it has logged in, which requires an unsealed Vault.
        problem = ConfigProblem(file, SECTION, "token_file", path, f"a file: {error.strerror}")
        raise ConfigError([problem], is_temporary=isinstance(error, FileNotFoundError)) from None
    if _TOKEN.fullmatch(token) is None:
        raise ConfigError([ConfigProblem(file, SECTION, "token_file", path, "a file that contains only the token")])
    return token


@reads(VaultSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Keymaster]:
    settings, file = keymaster_settings(VaultSettings, SECTION, global_conf, local_conf)
    if not settings.url.startswith(("https://", "http://")):
        raise ConfigError([ConfigProblem(file, SECTION, "url", settings.url, "an https:// or http:// address")])
    try:
        outgoing = ServiceClient(trust=ServiceTrust(settings.cafile or None), timeout_s=settings.timeout)
    except ValueError as error:
        raise ConfigError([ConfigProblem(file, SECTION, "cafile", settings.cafile, str(error))]) from None
    url = f"{settings.url.rstrip('/')}/v1"
    transit = VaultTransit(outgoing, url, _read_token(settings.token_file, file), settings.mount.strip("/"))
    keyring = fetch_keyring(settings, file, SECTION, transit.key)
    return lambda app: Keymaster(app, keyring)
