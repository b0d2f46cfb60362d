"""The further rows that a change needs in a replicated bucket, whose copier sees only rows, and none of links.

The functions raise OperationRefused. See doc/decisions/0063-following-buckets.md.
"""

from __future__ import annotations

from objstore.core.timestamp import Timestamp
from objstore.object_layer.errors import StoreUnavailable
from objstore.object_layer.request import version_of
from objstore.object_layer.store import Applied
from objstore.object_layer.versions.key import KeyVersions

COMMIT_WATCH_S = 120.0
"""How long the copier waits for a stored version to become current. A write that takes more than half of that gives its
version a new row before it is acknowledged, so that the copier reads it again."""
_ATTEMPTS = 3


def renominate_if_slow(key: KeyVersions, at: Timestamp) -> None:
    """Gives a committed version a new row if the copier may have ceased to wait for its commit."""
    if key.store.clock.monotonic() - key.began_s < COMMIT_WATCH_S / 2 or not key.is_replicated():
        return
    name = version_of(key.path, at)
    for _ in range(_ATTEMPTS):
        found = key.store.head(key.environ, name)
        if not found.is_there or isinstance(key.store.touch(key.environ, name, found, renews_row=True), Applied):
            return
    raise StoreUnavailable("The version was stored, but could not be queued for replication.")
