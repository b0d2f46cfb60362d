"""The kmip_keymaster filter, which fetches root secrets from a KMIP key manager such as a hardware security module."""

from collections.abc import Callable
from dataclasses import dataclass

from objstore.http.client.external import ServiceTrust
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.middleware.encryption.external_secrets import ExternalSecretSettings, fetch_keyring
from objstore.proxy.middleware.encryption.keymaster import Keymaster
from objstore.proxy.middleware.encryption.kmip import KmipServer
from objstore.proxy.middleware.encryption.root_secrets import keymaster_settings
from objstore.runtime.config.settings import decimal, number, reads, setting, text

SECTION = "kmip_keymaster"


@dataclass(frozen=True)
class KmipSettings(ExternalSecretSettings):
    """Additional keys are set as key_id_<id>. All keys are fetched when a worker starts."""

    host: str = setting(
        "", text, "The host name or address of the key manager. It must match the server's certificate."
    )
    port: int = setting("5696", number(1, 65535), "The key manager's port.")
    certfile: str = setting("", text, "The client certificate, in PEM format.")
    keyfile: str = setting("", text, "The private key of certfile. If empty, the key is read from certfile.")
    ca_certs: str = setting(
        "", text, "PEM file of the CAs that sign the key manager's certificate. If empty, the system's CAs are used."
    )
    username: str = setting("", text, "The user name, if the key manager requires one in addition to the certificate.")
    password: str = setting("", text, "The password of username.")
    timeout: float = setting("30", decimal(0.01), "Timeout in seconds for fetching each key.", advanced=True)


@reads(KmipSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Keymaster]:
    settings, file = keymaster_settings(KmipSettings, SECTION, global_conf, local_conf)
    server = KmipServer(
        settings.host,
        settings.port,
        ServiceTrust(settings.ca_certs or None, False, settings.certfile or None, settings.keyfile or None),
        settings.username,
        settings.password,
        settings.timeout,
    )
    keyring = fetch_keyring(settings, file, SECTION, server.key)
    return lambda app: Keymaster(app, keyring)
