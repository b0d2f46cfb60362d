"""Rotation of the key with which the proxies encrypt tokens, coordinated across all nodes.

1. The new key is appended in every proxy's file, where it decrypts tokens but does not issue any.
2. After every proxy has reread its file, the key is moved to the front and issues all new tokens.
3. The previous key is kept for the tokens that it issued, unless --drop-old is given. Older keys are removed.

All proxies accept the new key before any proxy uses it, so no user has to log in again. A node that is down catches up
before it serves. If one that may not do so misses step 1, the rotation stops, and the new key has issued no token.
"""

import base64
import secrets
import time
from collections.abc import Callable

from objstore.admin import journal
from objstore.admin.users.shared_edit import edit_everywhere
from objstore.admin.users.user_file import UserError, UserFile, locked
from objstore.cluster.agent.rpc import TokenKey
from objstore.cluster.directory import ClusterDirectory
from objstore.config.errors import ConfigError
from objstore.core.errors import BadRequest
from objstore.middleware.auth.tempauth.users import CHECK_INTERVAL_S
from objstore.runtime.disk.fs import Fs

KEPT = 2
"""The number of keys to keep: the one that issues tokens and its predecessor."""
_KEY_BYTES = 32


def apply_key_change(directory: ClusterDirectory, key: TokenKey) -> None:
    """Applies a key change from another node to the local file. Raises BadRequest."""
    try:
        with locked(directory):
            _put(directory, key)
    except UserError as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def _put(directory: ClusterDirectory, key: TokenKey) -> None:
    """Writes the key to the local file. The caller holds the lock. Raises UserError or ConfigError."""
    UserFile.open(directory.proxy_conf, Fs()).put_token_key(key.key, is_first=key.is_first, keep=key.keep)


def rotate(
    directory: ClusterDirectory, author: str, *, drop_old: bool, wait: Callable[[float], None] = time.sleep
) -> list[str]:
    """Rotates the key and returns messages about the nodes that did not receive the final step.

    wait: Sleeps until the proxies have reread their files.
    Raises UserError, in which case no proxy issues tokens with the new key.
    """
    new = base64.urlsafe_b64encode(secrets.token_bytes(_KEY_BYTES)).decode()
    missed = _put_everywhere(directory, author, TokenKey(new, is_first=False, keep=0))
    if missed:
        raise UserError(
            "; ".join(
                [*missed, "tokens are still issued with the old key; run the command again when all nodes respond"]
            )
        )
    wait(2 * CHECK_INTERVAL_S)
    missed = _put_everywhere(directory, author, TokenKey(new, is_first=True, keep=1 if drop_old else KEPT))
    journal.note(directory, author, "user", "rotate-tokens", *(["--drop-old"] if drop_old else []))
    return (
        [*missed, "these nodes still issue tokens with the old key; run the command again when they are back"]
        if missed
        else []
    )


def _put_everywhere(directory: ClusterDirectory, author: str, key: TokenKey) -> list[str]:
    """Returns messages about the nodes that did not receive the key and may not catch up by themselves."""
    outcome = edit_everywhere(
        directory, author, lambda: _put(directory, key), lambda client, node: client.put_token_key(node, key)
    )
    return list(outcome.missed)
