"""The kms_keymaster filter, which fetches root secrets from Barbican, OpenStack's key manager, as a Keystone user."""

from collections.abc import Callable
from dataclasses import dataclass

from objstore.http.client.external import ServiceClient, ServiceTrust
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.middleware.auth.keystone.user_settings import KeystoneUserSettings
from objstore.proxy.middleware.encryption.barbican import Barbican
from objstore.proxy.middleware.encryption.external_secrets import ExternalSecretSettings, fetch_keyring
from objstore.proxy.middleware.encryption.keymaster import Keymaster
from objstore.proxy.middleware.encryption.root_secrets import keymaster_settings
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.settings import choice, decimal, reads, setting, text, unused

SECTION = "kms_keymaster"


@dataclass(frozen=True)
class KmsSettings(KeystoneUserSettings, ExternalSecretSettings):
    """Additional secrets are set as key_id_<id>. All secrets are fetched when a worker starts."""

    auth_endpoint: str = setting("", text, "Keystone's URL, such as https://keystone.example:5000/v3.")
    barbican_endpoint: str = setting("", text, "Barbican's URL. If empty, it is looked up in Keystone's catalog.")
    barbican_region_name: str = setting(
        "", text, "The region to select in the catalog. If empty, any region is accepted."
    )
    barbican_endpoint_type: str = setting(
        "public",
        choice("public", "internal", "admin"),
        "The interface of the Barbican endpoint to select in the catalog.",
        advanced=True,
    )
    cafile: str = setting(
        "",
        text,
        "PEM file of the CAs that sign the certificates of Keystone and Barbican. If empty, the system's CAs are used.",
    )
    timeout: float = setting(
        "10", decimal(0.01), "Timeout in seconds for each wait for Keystone or Barbican.", advanced=True
    )
    api_class: str = unused("Barbican's API is always used")


@reads(KmsSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Keymaster]:
    settings, file = keymaster_settings(KmsSettings, SECTION, global_conf, local_conf)
    try:
        outgoing = ServiceClient(trust=ServiceTrust(settings.cafile or None), timeout_s=settings.timeout)
    except ValueError as error:
        raise ConfigError([ConfigProblem(file, SECTION, "cafile", settings.cafile, str(error))]) from None
    barbican = Barbican(
        outgoing,
        settings.auth_endpoint,
        settings.credentials,
        settings.barbican_endpoint,
        settings.barbican_region_name,
        settings.barbican_endpoint_type,
    )
    keyring = fetch_keyring(settings, file, SECTION, barbican.key)
    return lambda app: Keymaster(app, keyring)
