"""Rotation of token keys: proxies seal tokens with another key, on all nodes at the same time.

    1. the new key is put behind the others in every proxy's file: it opens tokens, and makes none
    2. a moment later, when every proxy has looked at its file, it is put in front: it makes tokens from now on
    3. of the old ones the last stays, for tokens that were made with it (or none, with --drop-old)

A proxy that makes tokens with the new key is never alone with it, so nobody is asked to log in again. A node that does
not answer in step 1 ends the rotation: a key that opens tokens and makes none does no harm.
"""

from __future__ import annotations

import base64
import secrets
import time
from collections.abc import Callable
from functools import partial

from objstore.admin import journal
from objstore.admin.user_file import UserError, UserFile, locked
from objstore.cluster.calls import ASK_S, TokenKey
from objstore.cluster.client import HolderClient, connect, is_of_several
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.members import Member
from objstore.config.errors import ConfigError
from objstore.core.errors import BadRequest, DomainError
from objstore.middleware.tempauth_users import CHECK_INTERVAL_S
from objstore.runtime.at_once import within
from objstore.runtime.fs import Fs

KEPT = 2
"""The key that makes tokens, and the one before it."""
_KEY_BYTES = 32


def change_here(directory: ClusterDirectory, key: TokenKey) -> None:
    """Write a change that another node asks for into this node's file. Raises BadRequest."""
    try:
        _put(directory, key)
    except UserError as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def _put(directory: ClusterDirectory, key: TokenKey) -> None:
    """Raises UserError, ConfigError, LockTimeout."""
    with locked(directory):
        UserFile.open(directory.proxy_conf, Fs()).put_token_key(key.key, is_first=key.is_first, keep=key.keep)


def rotate(
    directory: ClusterDirectory, author: str, *, drop_old: bool, wait: Callable[[float], None] = time.sleep
) -> list[str]:
    """Returns sentences about nodes that have not heard of it. wait: until proxies have looked at their files. Raises
    UserError: nothing makes tokens with the new key then."""
    new = base64.urlsafe_b64encode(secrets.token_bytes(_KEY_BYTES)).decode()
    client = _client(directory)
    opening = TokenKey(new, is_first=False, keep=0)
    # Here first: a file that cannot be changed so ends it before anybody was told.
    _put(directory, opening)
    deaf = _tell_all(client, opening)
    if deaf:
        raise UserError(
            "; ".join([*deaf, "tokens are still issued with the old key; run the command again when all nodes respond"])
        )
    wait(2 * CHECK_INTERVAL_S)
    making = TokenKey(new, is_first=True, keep=1 if drop_old else KEPT)
    _put(directory, making)
    journal.note(directory, author, "user", "rotate-tokens", *(["--drop-old"] if drop_old else []))
    deaf = _tell_all(client, making)
    return (
        [*deaf, "these nodes still issue tokens with the old key; run the command again when they are back"]
        if deaf
        else []
    )


def _client(directory: ClusterDirectory) -> HolderClient | None:
    if not is_of_several(directory):
        return None
    try:
        return connect(directory)
    except DomainError as error:
        raise UserError(f"nothing was changed: {error}") from None


def _tell_all(client: HolderClient | None, key: TokenKey) -> list[str]:
    """Sentences about nodes that have not heard."""
    if client is None:
        return []
    others = [node for node in client.members.nodes if node.id != client.me.id]
    asked: dict[str, Callable[[], str]] = {node.name: partial(_tell, client, node, key) for node in others}
    answers = within(asked, 2 * ASK_S)
    problems = {node.name: answers.get(node.name, "no response") for node in others}
    return [f"{name} did not receive the change: {problem}" for name, problem in problems.items() if problem]


def _tell(client: HolderClient, node: Member, key: TokenKey) -> str:
    """Why it could not be told, "" when it was."""
    try:
        client.put_token_key(node, key)
    except DomainError as error:
        return str(error)
    return ""
