"""The user and the access key that `objstore up` and `objstore env` present to the person who runs the cluster."""

import os
import time
from pathlib import Path

from cryptography import x509

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.owner import OWNER
from objstore.admin.users.user_file import UserFile
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import ServerFile
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.users import User
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs


def all_users(directory: ClusterDirectory) -> list[User]:
    """Returns the users in the proxy's configuration. There are none without the tempauth filter."""
    try:
        return UserFile.open(directory.proxy_conf, Fs()).users()
    except ConfigError:
        return []


def main_user(directory: ClusterDirectory) -> User | None:
    """Returns the owner, or the first user if the cluster has no owner."""
    return min(all_users(directory), key=lambda user: user.identity != OWNER, default=None)


def pairs_of(directory: ClusterDirectory, user: User) -> list[KeyPair]:
    """Returns the user's valid access keys whose secrets this process has: first the root keys, then the default."""
    pairs = AccessKeyFile.open(directory, Fs()).pairs()
    valid = (pair for pair in pairs if pair.identity == user.identity and pair.is_valid(time.time()))
    return sorted((pair for pair in valid if pair.secret), key=lambda pair: not pair.is_chosen)


def certificate_to_trust(server: ServerFile) -> str:
    """Returns the path of the server's certificate file if it includes its own root, and otherwise ""."""
    path = os.path.abspath(server.settings.cert_file)
    try:
        chain = x509.load_pem_x509_certificates(Path(path).read_bytes())
    except OSError, ValueError:
        return ""
    return path if any(each.issuer == each.subject for each in chain) else ""
