"""Rotation of the key with which the proxies encrypt tokens, coordinated across all nodes.

1. The new key is appended in every proxy's file, where it decrypts tokens but does not issue any.
2. After every proxy has reread its file, the key is moved to the front and issues all new tokens.
3. The previous key is kept for the tokens that it issued, unless --drop-old is given. Older keys are removed.

All proxies accept the new key before any proxy uses it, so no user has to log in again. If a node does not respond in
step 1, the rotation stops. That is harmless, because the new key has not issued any tokens.
"""

from __future__ import annotations

import base64
import secrets
import time
from collections.abc import Callable
from functools import partial

from objstore.admin import journal
from objstore.admin.users.user_file import UserError, UserFile, locked
from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S, TokenKey
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.state.members import ClusterMember
from objstore.config.errors import ConfigError
from objstore.core.errors import BadRequest, DomainError
from objstore.middleware.auth.tempauth.users import CHECK_INTERVAL_S
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk.fs import Fs

KEPT = 2
"""The number of keys to keep: the one that issues tokens and its predecessor."""
_KEY_BYTES = 32


def apply_key_change(directory: ClusterDirectory, key: TokenKey) -> None:
    """Applies a key change from another node to the local file. Raises BadRequest."""
    try:
        _put(directory, key)
    except UserError as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def _put(directory: ClusterDirectory, key: TokenKey) -> None:
    """Writes the key to the local file. Raises UserError, ConfigError or LockTimeout."""
    with locked(directory):
        UserFile.open(directory.proxy_conf, Fs()).put_token_key(key.key, is_first=key.is_first, keep=key.keep)


def rotate(
    directory: ClusterDirectory, author: str, *, drop_old: bool, wait: Callable[[float], None] = time.sleep
) -> list[str]:
    """Rotates the key and returns messages about the nodes that did not receive the final step.

    wait: Sleeps until the proxies have reread their files.
    Raises UserError, in which case no proxy issues tokens with the new key.
    """
    new = base64.urlsafe_b64encode(secrets.token_bytes(_KEY_BYTES)).decode()
    client = _client(directory)
    decrypt_only = TokenKey(new, is_first=False, keep=0)
    # Change the local file first, so that a file that cannot be edited stops the rotation before other nodes are
    # involved.
    _put(directory, decrypt_only)
    missed = _send_to_all(client, decrypt_only)
    if missed:
        raise UserError(
            "; ".join(
                [*missed, "tokens are still issued with the old key; run the command again when all nodes respond"]
            )
        )
    wait(2 * CHECK_INTERVAL_S)
    primary = TokenKey(new, is_first=True, keep=1 if drop_old else KEPT)
    _put(directory, primary)
    journal.note(directory, author, "user", "rotate-tokens", *(["--drop-old"] if drop_old else []))
    missed = _send_to_all(client, primary)
    return (
        [*missed, "these nodes still issue tokens with the old key; run the command again when they are back"]
        if missed
        else []
    )


def _client(directory: ClusterDirectory) -> CoordinatorClient | None:
    if not is_multi_node(directory):
        return None
    try:
        return connect(directory)
    except DomainError as error:
        raise UserError(f"nothing was changed: {error}") from None


def _send_to_all(client: CoordinatorClient | None, key: TokenKey) -> list[str]:
    """Sends the key to all other nodes and returns messages about those that did not receive it."""
    if client is None:
        return []
    others = [node for node in client.members.nodes if node.id != client.me.id]
    calls: dict[str, Callable[[], str]] = {node.name: partial(_send, client, node, key) for node in others}
    results = call_with_timeout(calls, 2 * REQUEST_TIMEOUT_S)
    problems = {node.name: results.get(node.name, "no response") for node in others}
    return [f"{name} did not receive the change: {problem}" for name, problem in problems.items() if problem]


def _send(client: CoordinatorClient, node: ClusterMember, key: TokenKey) -> str:
    """Sends the key to one node and returns the reason for a failure, or ""."""
    try:
        client.put_token_key(node, key)
    except DomainError as error:
        return str(error)
    return ""
