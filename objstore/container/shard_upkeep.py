"""Keeps a sharded container correct when Swift's sharder is not running.

The sharder has two duties besides splitting containers, and both are needed for as long as a container is sharded:

- A shard reports its counts to its root, which reports their sum to the account. The container server and the
  container-updater call report_counts() whenever they report a shard to its own account.
- A row that has arrived in a sharded container is moved to its shard. The container-replicator calls forward_rows().

Both are safe to repeat, and safe beside a running sharder. Neither changes the bounds or the state of a range.
"""

from __future__ import annotations

import json
import logging
import sqlite3
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from objstore.consistency.quorum import majority
from objstore.core.hashing import HashSecrets
from objstore.core.names import quoted
from objstore.db.container import shards
from objstore.db.container.broker import SHARDED, ContainerBroker, ContainerStat
from objstore.db.location import CONTAINERS
from objstore.db.replication import outbound
from objstore.http.status import HTTPStatus, is_success
from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock
from objstore.wire import shard_range
from objstore.wire.request import of_policy
from objstore.wire.shard_range import ShardState

ROWS_PER_BATCH = 500
BATCHES_MAX = 100
"""The number of batches of one container in one pass. The remaining rows wait for the next pass."""
_REPORTING = frozenset({ShardState.CREATED, ShardState.CLEAVED, ShardState.ACTIVE})
"""A shard in any other state is being split or shrunk, and the sharder reports it together with its successors."""
_log = logging.getLogger("objstore.container")

Row = dict[str, Any]


@dataclass(frozen=True, slots=True)
class ShardUpkeep:
    """Reports shard counts and forwards rows to shards. `ring` returns the current container ring."""

    calls: NodeClient
    ring: Callable[[], Ring]
    secrets: HashSecrets
    clock: Clock

    def report_counts(self, broker: ContainerBroker, info: ContainerStat) -> bool:
        """Reports a shard's counts to all replicas of its root. Returns False if the report has to be repeated."""
        root = shards.root_of(info)
        if root == info.path or root.count("/") != 1 or not shard_range.may_hold_rows(info.path, root):
            return True
        _, own = broker.shard_ranges()
        if own is None or own.deleted or own.state not in _REPORTING:
            return True
        # The root keeps the report with the newest timestamp, so the counts are read after the clock.
        now = self.clock.now().normal
        info = broker.info()
        report = own._replace(object_count=info.object_count, bytes_used=info.bytes_used, meta_timestamp=now)
        headers = [shard_range.OF_RANGES, shard_range.COUNTS_ONLY]
        statuses = self._send("PUT", root, headers, shard_range.encode([report]))
        # A replica without the root gets the counts together with the database.
        return all(is_success(status) or status == HTTPStatus.NOT_FOUND for status in statuses)

    def forward_rows(self, broker: ContainerBroker) -> None:
        """Moves the rows of a fully sharded container to its shards.

        A row is removed here only after a majority of its shard's replicas has stored it.
        """
        state, database, after = broker.state(), broker.database, -1
        if state.sharding != SHARDED:
            return
        root = shards.root_of(state.info)
        for _ in range(BATCHES_MAX):
            batch, after = database.read(partial(_next_batch, after=after))
            if not batch:
                return
            for shard, rows in batch.items():
                if shard is None or not shard_range.may_hold_rows(shard, root):
                    continue
                if self._is_stored(shard, rows, state.info.storage_policy_index):
                    database.write(partial(_remove, rows=rows))
                else:
                    _log.warning("container=%r shard=%r rows=%d: rows not forwarded", state.info.path, shard, len(rows))

    def _is_stored(self, shard: str, rows: Sequence[Row], policy_index: int) -> bool:
        items = [{column: value for column, value in row.items() if column != "ROWID"} for row in rows]
        statuses = self._send("UPDATE", shard, [of_policy(policy_index)], json.dumps(items).encode())
        return sum(map(is_success, statuses)) >= majority(len(statuses))

    def _send(self, method: str, path: str, headers: Sequence[tuple[str, str]], body: bytes) -> list[int]:
        """Sends a request to each replica of account/container. Returns their statuses, with 0 for no response."""
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(*path.split("/")))
        headers = [*headers, ("X-Timestamp", self.clock.now().internal), ("Content-Type", "application/json")]
        replies = self.calls.request_all(ring.members(partition), method, quoted(f"/{partition}/{path}"), headers, body)
        return [reply.status if isinstance(reply, Reply) else 0 for reply in replies]


def _next_batch(connection: sqlite3.Connection, after: int) -> tuple[dict[str | None, list[Row]], int]:
    """Returns the next rows by the name of their shard (None if no shard covers them), and their last ROWID."""
    batch: dict[str | None, list[Row]] = {}
    for row in outbound.rows_after(connection, CONTAINERS, after, ROWS_PER_BATCH):
        shard = shards.range_for_update(connection, row["name"])
        batch.setdefault(None if shard is None else shard.name, []).append(row)
        after = row["ROWID"]
    return batch, after


def _remove(connection: sqlite3.Connection, rows: Sequence[Row]) -> None:
    """Deletes forwarded rows. A row that has changed since it was read has a new ROWID, and is kept."""
    connection.executemany("DELETE FROM object WHERE ROWID = ?", [(row["ROWID"],) for row in rows])
