"""Rolls back the objects whose rows have arrived in a container after its deletion was confirmed.

No PUT of such an object was acknowledged (proxy/server/consistency/container_deletion.py). Its proxy normally rolls it
back. That leaves the objects of proxies that have failed, and the failed PUTs that a read or a daemon has completed.

A majority with the deletion is not enough. In a container that was created again, one damaged digit can put the
earlier deletion after the creation, and replication spreads that time. The metadata must show the deletion too.
"""

import json
import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from objstore.backend.peers.fragment_calls import NamedObject
from objstore.backend.peers.node_client import Reply
from objstore.core.listing import OF_VERSIONS, Selection
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp, decode
from objstore.core.wire.request import RESERVED_TOO, of_policy
from objstore.core.wire.shard_range import ShardState, may_hold_rows
from objstore.replication.fragments.containers import ContainerChecks, ContainerFate
from objstore.ring.model import Ring
from objstore.storage.db import metadata
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.stat import ContainerStat

_PAGE_ROWS = 1000
_SHARD_PAGE_ROWS = 100
"""So few that a page of the longest names fits into a response."""
_log = logging.getLogger("objstore.container-updater")


@dataclass(frozen=True, slots=True)
class LateObjects:
    """object_ring: Returns the current ring of a policy index. It may raise RingFileError."""

    containers: ContainerChecks
    object_ring: Callable[[int], Ring]

    def roll_back(self, broker: ContainerBroker, info: ContainerStat) -> int:
        """Deletes some of the objects, and returns their number. The object servers then delete their rows."""
        if not _has_cleared_metadata(info):
            _log.warning(
                "container=%r deleted=%s: its metadata does not confirm its deletion, so its objects are kept; "
                "the database may be damaged",
                info.path,
                info.delete_timestamp,
            )
            return 0
        rows = broker.live_rows(Selection(limit=_PAGE_ROWS, allow_reserved=True), info.storage_policy_index)
        written = {row.name: decode(row.created_at)[0] for row in rows} or self._in_shards(broker, info)
        # This replica may have missed the PUT that created the container again. The check must follow the rows.
        if not written or self.containers.fate(NamedObject(0, "", f"/{info.path}")) is not ContainerFate.DELETED:
            return 0
        ring, admitted = self.object_ring(info.storage_policy_index), info.put_timestamp.partition("_")[0]
        for name, written_at in written.items():
            self.containers.roll_back(
                ring, info.storage_policy_index, f"/{info.path}/{name}", written_at, admitted, with_row=True
            )
        return len(written)

    def _in_shards(self, broker: ContainerBroker, info: ContainerStat) -> dict[str, Timestamp]:
        """Returns some objects of the first shard that has any, each with the time of its last change."""
        ring, found = self.containers.ring.current, dict[str, Timestamp]()
        for shard in broker.shard_ranges()[0]:
            if shard.state == ShardState.ACTIVE and shard.object_count and may_hold_rows(shard.name, info.path):
                partition = ring.partition(self.containers.secrets.digest(*shard.name.split("/")))
                path = (
                    quoted(f"/{partition}/{shard.name}") + f"?format=json&{OF_VERSIONS}=true&limit={_SHARD_PAGE_ROWS}"
                )
                headers = [RESERVED_TOO, of_policy(info.storage_policy_index)]
                for reply in self.containers.client.request_all(ring.members(partition), "GET", path, headers):
                    if isinstance(reply, Reply) and reply.is_success:
                        with suppress(ValueError, TypeError, KeyError):
                            items = json.loads(reply.body)
                            found |= {each["name"]: Timestamp.from_isoformat(each["last_modified"]) for each in items}
            if found:
                break
        return found


def _has_cleared_metadata(info: ContainerStat) -> bool:
    """Returns whether the deletion has removed all metadata. There always is some, because it closes the container."""
    items = metadata.parse(info.metadata)
    removed_at = {timestamp.partition("_")[0] for value, timestamp in items.values() if not value}
    has_live = any(name.lower() not in metadata.KEPT_AT_DELETE for name, _ in metadata.live(items))
    return info.delete_timestamp.partition("_")[0] in removed_at and not has_live
