"""The keymaster filter, which reads root secrets from a local file and provides the keys to the encryption filter.

A root secret gives access to every object that was written under it, and without the secret those objects are lost
permanently. To rotate, add a secret and make it active. Never remove a secret while an object may still use it
(doc/operations/encryption.md).
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from objstore.http.wsgi.environ import KEYRING, Environ, StartResponse, WSGIApp
from objstore.proxy.middleware.encryption.keyring import Keyring
from objstore.proxy.middleware.encryption.root_secrets import (
    RootSecretSettings,
    check_active,
    decoded,
    keymaster_settings,
    secret_ids,
)
from objstore.runtime.config.generated_keys import is_generated
from objstore.runtime.config.settings import reads, setting, text
from objstore.runtime.disk.secret_modes import restrict_to_owner

SECRET = "encryption_root_secret"
SECTION = "keymaster"


@dataclass(frozen=True)
class KeymasterSettings(RootSecretSettings):
    """Additional root secrets are set as encryption_root_secret_<id>."""

    WILDCARDS: ClassVar[tuple[str, ...]] = (f"{SECRET}_",)

    encryption_root_secret: str = setting(
        "", text, "The root secret that has no id, as the base64 encoding of at least 32 bytes."
    )


class Keymaster:
    """The filter that all keymasters use once they have loaded their secrets."""

    def __init__(self, app: WSGIApp, keyring: Keyring) -> None:
        self._app = app
        self._keyring = keyring

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ[KEYRING] = self._keyring
        return self._app(environ, start_response)


def keyring_of(settings: KeymasterSettings, file: str) -> Keyring:
    """Returns the keyring of the settings. `file` names their file in errors. Raises ConfigError."""
    values = {SECRET: settings.encryption_root_secret, **settings.extra}
    texts = secret_ids(values, SECRET)
    active_id = settings.active_root_secret_id or None
    check_active(file, SECTION, SECRET, texts, active_id)
    secrets = {
        id_: decoded(file, SECTION, SECRET if id_ is None else f"{SECRET}_{id_}", text) for id_, text in texts.items()
    }
    return Keyring(secrets, active_id, settings.meta_version_to_write)


@reads(KeymasterSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Keymaster]:
    settings, file = keymaster_settings(KeymasterSettings, SECTION, global_conf, local_conf)
    if is_generated(Path(file)) and (text := restrict_to_owner(Path(file))[1]):
        logging.getLogger("objstore.keymaster").warning("%s", text)
    keyring = keyring_of(settings, file)
    return lambda app: Keymaster(app, keyring)
