"""The configuration of root secrets. Each secret is the base64 encoding of at least 32 bytes.

    encryption_root_secret = …
    encryption_root_secret_2026 = …
    active_root_secret_id = 2026

One secret may have no id, and any number may have an id. The secrets can be kept in a separate file
(keymaster_config_path), which must not be world-readable. Error messages never include a secret. See
doc/formats/encryption.md.
"""

import stat
from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.proxy.middleware.encryption.keyring import VERSIONS, WRITTEN_VERSION
from objstore.runtime.config.boot import PASTE_KEYS, settings_for
from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.generated_keys import is_generated
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import Settings, choice, plain_text, setting, text
from objstore.runtime.disk.secret_modes import TOO_OPEN

SECRET_BYTES_MIN = 32
_PATH_KEY = "keymaster_config_path"


@dataclass(frozen=True)
class RootSecretSettings(Settings):
    """The settings that all keymasters share."""

    active_root_secret_id: str = setting(
        "",
        plain_text,
        "The id of the root secret that encrypts new objects. If empty, the secret without an id is used.",
    )
    keymaster_config_path: str = setting(
        "",
        text,
        "A separate file with this filter's settings, in a section named after the filter. Use it to keep secrets out "
        "of this file.",
    )
    meta_version_to_write: str = setting(
        WRITTEN_VERSION,
        choice(*VERSIONS),
        "The key id version to store in objects. Only newer Swift releases can read version 3.",
        advanced=True,
    )


def keymaster_settings[S: RootSecretSettings](
    settings_class: type[S], section: str, global_conf: Mapping[str, str], local_conf: Mapping[str, str]
) -> tuple[S, str]:
    """Returns a keymaster's settings and the name of the file that they came from. Raises ConfigError.

    The settings come from the filter's own section, or from [section] of the file that keymaster_config_path names.
    """
    settings = settings_for(settings_class, global_conf, local_conf)
    path = settings.keymaster_config_path
    file = global_conf.get("__file__") or "configuration"
    if not path:
        return settings, file
    others = sorted(set(local_conf) - PASTE_KEYS - {_PATH_KEY})
    if others:
        raise ConfigError(
            ConfigProblem(file, "", key, local_conf[key], f"this option in {path}, because {_PATH_KEY} is set")
            for key in others
        )
    _check_mode(Path(path))
    ini = read_ini(Path(path))
    if section not in ini.sections:
        raise ConfigError([ConfigProblem(path, section, "", "", f"a section [{section}]")])
    found, problems = settings_class.from_pairs(ini.pairs(section), ignore=PASTE_KEYS)
    if problems:
        raise ConfigError(with_location(problems, path, section))
    return found, path


def _check_mode(path: Path) -> None:
    """Raises ConfigError if the file's permissions are too open. Any user who can read it can decrypt every object.

    The file that objstore has generated is accepted, because the proxy repairs its mode or warns (keymaster.py).
    """
    try:
        mode = path.stat().st_mode
    except OSError as error:
        raise ConfigError([ConfigProblem(str(path), "", "", "", f"a readable file: {error.strerror}")]) from None
    if mode & TOO_OPEN and not is_generated(path):
        shown = oct(stat.S_IMODE(mode))[2:]
        hint = f"chmod 640 {path}"
        expected = f"a file that only its owner and group can read, its mode is {shown}"
        raise ConfigError([ConfigProblem(str(path), "", "", "", expected, hint)])


def secret_ids(values: Mapping[str, str], prefix: str) -> dict[str | None, str]:
    """Returns the values by secret id: None for `prefix`, and 2026 for `prefix_2026`. Empty options are skipped."""
    found: dict[str | None, str] = {}
    for key, value in values.items():
        if key == prefix and value:
            found[None] = value
        elif key.startswith(f"{prefix}_") and value and len(key) > len(prefix) + 1:
            found[key[len(prefix) + 1 :]] = value
    return found


def decoded(file: str, section: str, key: str, text: str) -> bytes:
    """Decodes a root secret. Raises ConfigError, which does not include the value."""
    try:
        secret = b64decode(text.strip(), validate=True)
    except ValueError:
        secret = b""
    if len(secret) < SECRET_BYTES_MIN:
        hint = "generate one with: openssl rand -base64 32"
        expected = f"base64 of {SECRET_BYTES_MIN} bytes or more"
        raise ConfigError([ConfigProblem(file, section, key, "***", expected, hint)])
    return secret


def check_active(file: str, section: str, key: str, known: Mapping[str | None, object], active_id: str | None) -> None:
    """Raises ConfigError unless the active secret is among the `known` secrets."""
    if active_id in known:
        return
    ids = ", ".join(sorted(repr(item) for item in known if item is not None)) or "none"
    expected = (
        f"the id of one of the {key}_<id> options (configured: {ids})"
        if active_id
        else f"{key}, or an active_root_secret_id"
    )
    raise ConfigError([ConfigProblem(file, section, "active_root_secret_id", active_id or "", expected)])
