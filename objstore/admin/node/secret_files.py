"""The files with secrets that objstore generates in DIR/etc, the private folders of DIR, and the repair of their modes
at each start."""

from collections.abc import Iterator
from pathlib import Path

from objstore.cluster import etc_checksums
from objstore.cluster.configuration import record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation import secret
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.recovery import kms_key, recovery_key
from objstore.cluster.setup.node_layout import SECRET_FILES
from objstore.cluster.setup.root_key import KEYMASTER_FILE
from objstore.cluster.trust import rsync_access
from objstore.runtime.config.generated_keys import is_generated
from objstore.runtime.disk import presence
from objstore.runtime.disk.secret_modes import close_folder, restrict_to_owner

DECLARED_FILE = "declared.json"
"""The settings that `objstore server` has taken from MinIO's variables."""
OPENID_SECRET_FILE = "openid-client-secret"
_NAMES = (
    OPENID_SECRET_FILE,
    *SECRET_FILES,
    DECLARED_FILE,
    etc_checksums.RECORD_FILE,
    kms_key.FILE_NAME,
    record.FILE_NAME,
    recovery_key.FILE_NAME,
    rsync_access.SECRETS_FILE,
    secret.FILE_NAME,
)
_PRIVATE_FOLDERS = ("nodes", "drives", "log", "cache")


def secret_files(directory: ClusterDirectory) -> Iterator[Path]:
    """Yields the paths of the files, of which some may be missing."""
    etc, proxy, tls = directory.etc, directory.proxy_conf, SelfSignedFiles.in_etc(directory.etc)
    yield directory.swift_conf
    yield from presence.matching(proxy, "*.conf") if presence.is_dir(proxy) else [proxy]
    if is_generated(etc / KEYMASTER_FILE):
        yield etc / KEYMASTER_FILE
    yield from (etc / name for name in _NAMES)
    yield from (tls.key, tls.authority_key, tls.cluster_authority_key)


def repair_modes(directory: ClusterDirectory) -> list[str]:
    """Restricts what other users can access to its owner, and returns the messages for the user."""
    results = [*map(restrict_to_owner, secret_files(directory))]
    results += [(False, close_folder(directory.root / name)) for name in _PRIVATE_FOLDERS]
    return [f"{'note' if is_protected else 'warning'}: {text}" for is_protected, text in results if text]
