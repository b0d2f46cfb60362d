"""Exchanges single lines of users and access keys with nodes of release 0.3, which have no cluster configuration.

A node of this release publishes a line that it has received like any other edit of its file
(admin/configuration/credentials.py). Nodes of this release never send such lines to each other.
"""

from collections.abc import Sequence

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.user_file import NewUser, UserError, UserFile, locked
from objstore.cluster.agent.client import CoordinatorClient
from objstore.cluster.agent.rpc import ACCESS_KEYS_MAX, AccessKeyLine, UserLine
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.state.members import ClusterMember
from objstore.config.errors import ConfigError
from objstore.core.errors import BadRequest
from objstore.middleware.auth.tempauth.access_keys import KeyPair
from objstore.runtime.disk.fs import Fs


def apply_user_change(directory: ClusterDirectory, line: UserLine) -> None:
    """Applies a user change from another node to the local file. Raises BadRequest."""
    try:
        with locked(directory):
            if line.value is None:
                AccessKeyFile.open(directory, Fs()).revoke_all(f"{line.account}:{line.user}")
                UserFile.open(directory.proxy_conf, Fs()).discard(line.account, line.user)
                return
            key, *groups = line.value.split() or [""]
            UserFile.open(directory.proxy_conf, Fs()).put(NewUser(line.account, line.user, key, tuple(groups)))
    except UserError as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def apply_access_keys(directory: ClusterDirectory, lines: Sequence[AccessKeyLine]) -> None:
    """Applies access keys from another node to the local file. Raises BadRequest."""
    try:
        pairs = [KeyPair.parse(line.option, line.value) for line in lines]
        with locked(directory):
            file = AccessKeyFile.open(directory, Fs())
            for pair in pairs:
                file.put(pair)
    except (UserError, ValueError) as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def send_user(
    directory: ClusterDirectory, account: str, name: str, client: CoordinatorClient, node: ClusterMember
) -> None:
    """Sends a user's current line, or the user's removal. Raises DomainError."""
    client.change_user(node, UserLine(account, name, UserFile.open(directory.proxy_conf, Fs()).line(account, name)))


def send_access_keys(pairs: Sequence[KeyPair], client: CoordinatorClient, node: ClusterMember) -> None:
    """Raises DomainError."""
    lines = [AccessKeyLine(pair.option, pair.value) for pair in pairs]
    for start in range(0, len(lines), ACCESS_KEYS_MAX):
        client.put_access_keys(node, lines[start : start + ACCESS_KEYS_MAX])
