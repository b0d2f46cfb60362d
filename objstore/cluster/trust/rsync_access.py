"""The two files that apply the traffic policy to a node's rsync daemon, which reads them for every connection.

    rsyncd-access.conf    global settings that rsyncd.conf merges; they replace its `hosts allow`
    rsyncd.secrets        one user and password for each accepted cluster key (0600)

replication/rsync_login.py is the sender's side.
"""

from collections.abc import Iterable
from pathlib import Path

from objstore.core.traffic import TrafficPolicy
from objstore.replication.rsync_login import USER_PREFIX, credentials, requires_password
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

ACCESS_FILE = "rsyncd-access.conf"
SECRETS_FILE = "rsyncd.secrets"
_TITLE = "# Written by objstore from cluster_traffic in swift.conf.\n"


def write_access(etc: Path, policy: TrafficPolicy, fs: Fs) -> None:
    """Writes both files. Raises OSError."""
    if policy.keys:
        _write_secrets(etc, policy.keys, fs)
    fs.update_file(str(etc / ACCESS_FILE), access_text(policy, etc.resolve() / SECRETS_FILE).encode())


def update_secrets(etc: Path, keys: Iterable[bytes], fs: Fs) -> None:
    """Replaces the passwords after a change of the cluster key, if the directory has any. Raises OSError."""
    if presence.exists(etc / SECRETS_FILE):
        _write_secrets(etc, keys, fs)


def access_text(policy: TrafficPolicy, secrets_file: Path) -> str:
    if not policy.mode.requires_key:
        return _TITLE
    if not requires_password(policy):
        return f"{_TITLE}hosts allow = \nhosts deny = *\n"
    # With strict modes, a daemon that runs as root would refuse the file of the user who runs the servers.
    return f"{_TITLE}hosts allow = *\nauth users = {USER_PREFIX}*\nsecrets file = {secrets_file}\nstrict modes = no\n"


def _write_secrets(etc: Path, keys: Iterable[bytes], fs: Fs) -> None:
    text = "".join(":".join(credentials(key)) + "\n" for key in keys)
    fs.update_file(str(etc / SECRETS_FILE), text.encode(), 0o600)
