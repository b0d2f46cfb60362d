"""MINIO_KMS_SECRET_KEY, with which `objstore server` seals the secrets on the drives (cluster/recovery/kms_key.py)."""

import base64
import hmac
from collections.abc import Mapping

from objstore.cli.environment import secret, value_of
from objstore.cli.terminal import USAGE, CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.kms_key import read_kms_key, store_kms_key
from objstore.cluster.recovery.recovery_key import read_recovery_key, recovery_secret
from objstore.cluster.recovery.sealed_copy import SealingSecret
from objstore.runtime.disk.fs import Fs

VARIABLE = "MINIO_KMS_SECRET_KEY"
RECOVERY_VARIABLE = "OBJSTORE_RECOVERY_KEY"
_KEY_BYTES = 32


def given_key(environ: Mapping[str, str]) -> SealingSecret | None:
    """Returns the key of the variable, which has the form NAME:BASE64. The name is ignored. Raises CommandError."""
    if not (text := value_of({VARIABLE: secret(environ, VARIABLE) or ""}, VARIABLE)):
        return None
    _, has_name, encoded = text.partition(":")
    try:
        key = base64.b64decode(encoded, validate=True)
    except ValueError:
        key = b""
    if not has_name or len(key) != _KEY_BYTES:
        raise CommandError(
            f"{VARIABLE}: expected NAME:KEY, with {_KEY_BYTES} bytes in base64 as from openssl rand -base64 32",
            code=USAGE,
        )
    return SealingSecret("kms", hmac.digest(key, b"objstore kms key 1", "sha256").hex().encode())


def missing_key() -> CommandError:
    return CommandError(f"the secrets of this store are sealed with {VARIABLE}, which is not set")


def require(directory: ClusterDirectory, environ: Mapping[str, str]) -> None:
    """Raises CommandError if the directory is sealed and the environment lacks its key.

    A wrong key must not replace the right one, so a new key is accepted only together with the recovery key.
    """
    try:
        stored = read_kms_key(directory.etc)
        if stored is None or (given := given_key(environ)) == stored:
            return
        if given is None:
            raise missing_key()
        proof = secret(environ, RECOVERY_VARIABLE)
        if not proof or recovery_secret(proof) != recovery_secret(read_recovery_key(directory.etc)):
            raise CommandError(
                f"the secrets of this store are sealed with another {VARIABLE}; to replace that key, also set "
                f"{RECOVERY_VARIABLE} for one start"
            )
        store_kms_key(directory.etc, given, Fs())
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from None
