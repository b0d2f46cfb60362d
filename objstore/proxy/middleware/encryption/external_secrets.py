"""Root secrets in an external key manager: the options that name them, and the keyring that is built from them.

    key_id = …              the root secret without an id
    key_id_2026 = …         the root secret with the id 2026
    active_root_secret_id = 2026

The keys are fetched once, when a worker starts. Requests never wait for the key manager, and are not affected if it is
unavailable. A worker that finds it unavailable is started again by the supervisor until it has the keys.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar

from objstore.proxy.middleware.encryption.keyring import Keyring
from objstore.proxy.middleware.encryption.kmip import KeyUnavailable
from objstore.proxy.middleware.encryption.root_secrets import (
    SECRET_BYTES_MIN,
    RootSecretSettings,
    check_active,
    secret_ids,
)
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.settings import setting, text

KEY_ID = "key_id"


@dataclass(frozen=True)
class ExternalSecretSettings(RootSecretSettings):
    """The settings of every keymaster that uses a key manager. Additional keys are set as key_id_<id>."""

    WILDCARDS: ClassVar[tuple[str, ...]] = (f"{KEY_ID}_",)

    key_id: str = setting(
        "",
        text,
        "The key manager's id for the root secret that has no id here: a secret's UUID in Barbican, or the id of a "
        "256-bit AES key in KMIP.",
    )


def fetch_keyring(settings: ExternalSecretSettings, file: str, section: str, fetch: Callable[[str], bytes]) -> Keyring:
    """Fetches the keys that a section names and returns their keyring.

    file, section: The location of the settings, for error messages.
    fetch: Returns a key by its id in the key manager, or raises KeyUnavailable.

    Raises ConfigError if a key cannot be fetched or is too short, or if there is no active key.
    """
    active_id = settings.active_root_secret_id or None
    ids = secret_ids({KEY_ID: settings.key_id, **settings.extra}, KEY_ID)
    check_active(file, section, KEY_ID, ids, active_id)
    secrets: dict[str | None, bytes] = {}
    for id_, key_id in ids.items():
        name = KEY_ID if id_ is None else f"{KEY_ID}_{id_}"
        try:
            secret = fetch(key_id)
        except KeyUnavailable as error:
            problem = ConfigProblem(file, section, name, key_id, f"a key that can be fetched: {error}")
            raise ConfigError([problem], is_temporary=error.is_temporary) from None
        if len(secret) < SECRET_BYTES_MIN:
            expected = f"a key of {SECRET_BYTES_MIN} bytes or more; {key_id[:100]!r} has {len(secret)}"
            raise ConfigError([ConfigProblem(file, section, name, "", expected)])
        secrets[id_] = secret
    return Keyring(secrets, active_id, settings.meta_version_to_write)
