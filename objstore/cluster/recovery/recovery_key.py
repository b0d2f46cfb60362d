"""DIR/etc/recovery.key (0600): a random key that opens the copies on this directory's drives, whatever else changes."""

import base64
import re
import secrets
import textwrap
from pathlib import Path

from objstore.cluster.recovery.sealed_copy import SealingSecret
from objstore.runtime.disk.fs import Fs

FILE_NAME = "recovery.key"
_KEY_BYTES = 20
_LOOK_ALIKES = str.maketrans("018", "OIB")


def read_recovery_key(etc: Path) -> str:
    """Returns the key as it is shown to people, or "" if there is none. Raises OSError."""
    try:
        return (etc / FILE_NAME).read_text(encoding="ascii", errors="replace").strip()
    except FileNotFoundError:
        return ""


def is_well_formed(key: str) -> bool:
    return len(recovery_secret(key).value) == _KEY_BYTES * 8 // 5


def create_recovery_key(etc: Path, fs: Fs) -> str:
    """Stores a new key in the place of any other, and returns it. Raises OSError."""
    key = "-".join(textwrap.wrap(base64.b32encode(secrets.token_bytes(_KEY_BYTES)).decode(), 4))
    fs.replace_file(str(etc / FILE_NAME), f"{key}\n".encode(), 0o600)
    return key


def recovery_secret(key: str) -> SealingSecret:
    """Parses a key that may have been typed from paper: case, separators and look-alike digits do not matter."""
    return SealingSecret("recovery", re.sub("[^A-Z2-7]", "", key.upper().translate(_LOOK_ALIKES)).encode())
