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
from objstore.admin.users.user_file import UserError, UserFile
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.middleware.auth.tempauth.users import CHECK_INTERVAL_S
from objstore.runtime.disk.fs import Fs

KEPT = 2
"""The number of keys to keep: the one that issues tokens and its predecessor."""
_KEY_BYTES = 32


def rotate(
    directory: ClusterDirectory, author: str, *, drop_old: bool, wait: Callable[[float], None] = time.sleep
) -> list[str]:
    """Rotates the key and returns messages about the nodes that did not receive the final step.

    wait: Sleeps until the proxies have reread their files.
    Raises UserError, in which case no proxy issues tokens with the new key.
    """
    new = base64.urlsafe_b64encode(secrets.token_bytes(_KEY_BYTES)).decode()
    missed = _put_everywhere(directory, author, new, is_first=False, keep=0)
    if missed:
        raise UserError(
            "; ".join(
                [*missed, "tokens are still issued with the old key; run the command again when all nodes respond"]
            )
        )
    wait(2 * CHECK_INTERVAL_S)
    missed = _put_everywhere(directory, author, new, is_first=True, keep=1 if drop_old else KEPT)
    journal.note(directory, author, "user", "rotate-tokens", *(["--drop-old"] if drop_old else []))
    return (
        [*missed, "these nodes still issue tokens with the old key; run the command again when they are back"]
        if missed
        else []
    )


def _put_everywhere(directory: ClusterDirectory, author: str, key: str, *, is_first: bool, keep: int) -> list[str]:
    """Returns messages about the nodes that did not receive the key and may not catch up by themselves."""

    def edit() -> None:
        UserFile.open(directory.proxy_conf, Fs()).put_token_key(key, is_first=is_first, keep=keep)

    return list(edit_everywhere(directory, author, edit).missed)
