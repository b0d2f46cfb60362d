"""The vault_keymaster filter, whose root secrets are encrypted with keys of Vault's transit engine.

    key_id = TRANSIT_KEY:vault:v1:…        the name of a transit key, and a root secret that it has encrypted

A worker asks Vault to decrypt each secret when it starts. The configuration alone therefore reveals no secret, and the
transit keys never leave Vault.

Source: developer.hashicorp.com/vault/api-docs/secret/transit "Decrypt data".
"""

from __future__ import annotations

import json
import re
from base64 import b64decode
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from objstore.config.errors import ConfigError, ConfigProblem
from objstore.config.settings import decimal, reads, setting, text
from objstore.http.client.external import ServiceClient, ServiceError, ServiceTrust
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import WSGIApp
from objstore.middleware.encryption.external_secrets import ExternalSecretSettings, fetch_keyring
from objstore.middleware.encryption.keymaster import Keymaster
from objstore.middleware.encryption.kmip import KeyUnavailable
from objstore.middleware.encryption.root_secrets import keymaster_settings

SECTION = "vault_keymaster"
_RESPONSE_BYTES = 1 << 16
_WRAPPED = re.compile(r"(\w[\w.-]*):(vault:v[0-9]+:[A-Za-z0-9+/=]+)", re.ASCII)
_TOKEN = re.compile(r"[!-~]+")
_MEANINGS = {
    HTTPStatus.BAD_REQUEST: "(the transit key does not exist, or did not encrypt this value)",
    HTTPStatus.FORBIDDEN: "(the token is invalid or has expired, or its policy lacks update on this path)",
    HTTPStatus.NOT_FOUND: "(no transit engine is mounted there; check mount)",
    HTTPStatus.SERVICE_UNAVAILABLE: "(Vault is sealed or unavailable)",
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
    """A client of the transit engine at `url`, which ends with the mount path."""

    outgoing: ServiceClient
    url: str
    token: str = field(repr=False)

    def key(self, wrapped: str) -> bytes:
        """Decrypts a root secret. Raises KeyUnavailable."""
        found = _WRAPPED.fullmatch(wrapped)
        if found is None:
            raise KeyUnavailable("the value must have the form TRANSIT_KEY:vault:v1:CIPHERTEXT")
        url, body = f"{self.url}/decrypt/{found[1]}", json.dumps({"ciphertext": found[2]}).encode()
        headers = [("X-Vault-Token", self.token), ("Content-Type", "application/json")]
        try:
            response = self.outgoing.request("POST", url, headers, body, limit_bytes=_RESPONSE_BYTES)
        except ServiceError as error:
            raise KeyUnavailable(str(error)) from None
        if response.status != HTTPStatus.OK:
            raise KeyUnavailable(f"{url}: {response.status} {_MEANINGS.get(response.status, '(unexpected status)')}")
        try:
            return b64decode(json.loads(response.body)["data"]["plaintext"], validate=True)
        except (ValueError, KeyError, TypeError, RecursionError):
            raise KeyUnavailable(f"{url}: the response has no plaintext; check that this is Vault's address") from None


def _read_token(path: str, file: str) -> str:
    """Raises ConfigError."""
    try:
        token = Path(path).read_text(encoding="utf-8-sig", errors="replace").strip()
    except OSError as error:
        raise ConfigError([ConfigProblem(file, SECTION, "token_file", path, f"a file: {error.strerror}")]) from None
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
    url = f"{settings.url.rstrip('/')}/v1/{settings.mount.strip('/')}"
    transit = VaultTransit(outgoing, url, _read_token(settings.token_file, file))
    keyring = fetch_keyring(settings, file, SECTION, transit.key)
    return lambda app: Keymaster(app, keyring)
