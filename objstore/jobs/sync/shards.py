"""Extends the sync of a container to its shards. The functions raise DomainError.

The root's primaries mark its shards, which gives each of them a link and sync points of its own. A shard reads the
target and the key from its root in every pass, so it never uses a setting that has been withdrawn. A new shard, or one
with a new mark, begins at its first row, which costs one HEAD for each object that the other cluster has.
"""

from collections.abc import Iterable

from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.wire.container_change import OF_METADATA
from objstore.core.wire.shard_range import may_hold_rows
from objstore.http.wsgi.environ import INFO
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.authz.removal import is_unavailable
from objstore.storage.db.container.shards import root_of
from objstore.storage.db.container.stat import ContainerStat
from objstore.storage.db.container.sync_links import SYNCED_SHARD
from objstore.storage.db.container.sync_rows import ContainerSyncState

_MARK = SYNCED_SHARD.lower().removeprefix("x-container-sysmeta-")


def mark_shards(client: InternalClient, shards: Iterable[str], state: ContainerSyncState) -> None:
    """Marks those shards of a synced database that lack its mark. One that is unavailable waits for the next pass."""
    for shard in shards:
        if may_hold_rows(shard, root_of(state.info)):
            info = _info(client, shard)
            if info.exists and info.sysmeta.get(_MARK, "") < state.since:
                _mark(client, shard, state.since)


def root_settings(client: InternalClient, shard: ContainerStat) -> tuple[str, str] | None:
    """Returns the target and the key of a shard's root. If that is no longer synced, it removes the mark instead."""
    root = root_of(shard)
    info = _info(client, root)
    if is_unavailable(info):
        raise DomainError(f"the servers of the container {root!r} are unavailable (status {info.status})")
    if info.sync_to and info.sync_key and may_hold_rows(shard.path, root):
        return info.sync_to, info.sync_key
    _mark(client, shard.path, "")
    return None


def _info(client: InternalClient, path: str) -> ContainerInfo:
    environ = client.services()
    found: ContainerInfo = environ[INFO].container(environ, *path.split("/", 1), fresh=True)
    return found


def _mark(client: InternalClient, shard: str, value: str) -> None:
    client.request("POST", f"/v1/{shard}", headers=dict([OF_METADATA, (SYNCED_SHARD, value)])).discard()
