"""The root key of server-side encryption, which a new cluster generates and every proxy that joins it receives."""

import base64
import secrets
from collections.abc import Mapping
from pathlib import Path

from objstore.runtime.config.generated_keys import HEADING
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.config.report import pipeline

KEYMASTER_FILE = "keymaster.conf"
ON_REQUEST: Mapping[str, str] = {"encrypt": "requested"}
"""The settings of a new cluster's encryption filter."""
_KEY_BYTES = 32
_TEXT = """\
{heading} Keep a copy of this file apart from the drives and their backups:
# an encrypted object cannot be read without its secret. Add a secret on all nodes with: objstore config add-key
# See doc/operations/encryption.md for rotation and for named keys (SSE-KMS).
[keymaster]
encryption_root_secret = {secret}
"""


def new_keymaster_conf() -> str:
    """Returns the text of keymaster.conf with a new root secret."""
    return _TEXT.format(heading=HEADING, secret=base64.b64encode(secrets.token_bytes(_KEY_BYTES)).decode())


def shared_encryption(etc: Path, proxy: IniFile) -> tuple[str, dict[str, str]]:
    """Returns the text of keymaster.conf and the encryption filter's settings. Raises OSError.

    Both are empty unless the proxy encrypts with the secrets in DIR/etc/keymaster.conf.
    """
    if not {"keymaster", "encryption"} <= set(pipeline(proxy)):
        return "", {}
    named = proxy.pairs("filter:keymaster").get("keymaster_config_path", "")
    if not named or Path(named).resolve() != (etc / KEYMASTER_FILE).resolve():
        return "", {}
    settings = {key: entry.value for key, entry in proxy.entries("filter:encryption").items() if key != "use"}
    return (etc / KEYMASTER_FILE).read_text(encoding="latin-1"), settings
