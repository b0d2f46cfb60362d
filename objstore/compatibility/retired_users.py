"""The functions with which release 0.3 sent users and access keys to all other nodes."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from objstore.admin.fan_out import query_other_nodes
from objstore.admin.users.propagation import send_access_keys, send_user
from objstore.admin.users.shared_edit import EditOutcome, LineSender
from objstore.admin.users.user_file import UserFile
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S
from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError
from objstore.middleware.auth.tempauth.access_keys import KeyPair
from objstore.runtime.disk.fs import Fs


def tell_other_nodes(directory: ClusterDirectory, account: str, name: str) -> list[str]:
    """Sends a user's current line, or the user's removal. Returns messages about the nodes that did not receive it."""
    action = "remove" if UserFile.open(directory.proxy_conf, Fs()).line(account, name) is None else "push"
    retry_command = f"objstore user {action} {directory.root} {account}:{name}"
    return _send_to_all(directory, partial(send_user, directory, account, name), retry_command)


def tell_keys(directory: ClusterDirectory, pairs: Sequence[KeyPair]) -> list[str]:
    """Sends access keys of one user. The result is as for tell_other_nodes()."""
    if not pairs:
        return []
    retry_command = f"objstore user push {directory.root} {pairs[0].identity}"
    return _send_to_all(directory, partial(send_access_keys, pairs), retry_command)


def _send_to_all(directory: ClusterDirectory, send: LineSender, retry_command: str) -> list[str]:
    try:
        problems = query_other_nodes(directory, send, 2 * REQUEST_TIMEOUT_S).problems
    except DomainError as error:
        return [f"the change was made on this node only: {error}"]
    missed = (f"{name} did not receive the change: {problem}" for name, problem in problems.items())
    return EditOutcome(tuple(missed)).problems(retry_command)
