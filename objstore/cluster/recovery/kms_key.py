"""DIR/etc/kms.key (0600): a key that is derived from MINIO_KMS_SECRET_KEY, and that opens the copies on the drives.

A directory that has this file starts only with the variable, and its drives carry no other key.
"""

from pathlib import Path

from objstore.cluster.recovery.sealed_copy import SealingSecret
from objstore.runtime.disk.fs import Fs

FILE_NAME = "kms.key"


def read_kms_key(etc: Path) -> SealingSecret | None:
    """Raises OSError."""
    try:
        return SealingSecret("kms", (etc / FILE_NAME).read_bytes().strip())
    except FileNotFoundError:
        return None


def store_kms_key(etc: Path, key: SealingSecret, fs: Fs) -> None:
    """Writes the key unless it is stored already. Raises OSError."""
    if read_kms_key(etc) != key:
        fs.replace_file(str(etc / FILE_NAME), key.value + b"\n", 0o600)
