"""Puts the container databases of StorageNodes into the states that Swift's sharder produces, one step at a time.

tests/clients/test_swift_sharder.py goes through the same states with the real sharder.
"""

import itertools
import os
from contextlib import closing

from objstore.core.listing import Selection
from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import connect
from objstore.storage.db.file_copy import snapshot
from tests.support.database_replicas import Replicas
from tests.support.live_databases import when_unlocked

ALL = (0, 1, 2)


class Sharding:
    """The sharding of `path` (account/container) at `bounds`. root: the Sharding that made `path`, if it is a shard.

    `replicas` arguments are positions among the primaries of `path`."""

    def __init__(self, databases: Replicas, path: str, bounds: list[str], root: Sharding | None = None) -> None:
        self.databases, self.path, self.root = databases, path, root or self
        self.epoch = self._now()
        own = self.brokers(path)[0].shard_ranges()[1]
        self.own = own or self._range(path, "", "")
        edges = itertools.pairwise([self.own.lower, *bounds, self.own.upper])
        account, container = self.root.path.split("/")
        self.shards = [
            self._range(f".shards_{account}/{container}-{self.epoch}-{number}", *span)
            for number, span in enumerate(edges)
        ]

    def brokers(self, path, replicas=ALL):
        return [self.databases.broker(position, names=tuple(path.split("/"))) for position in replicas]

    def rows(self, path, replica=0):
        return self.brokers(path)[replica].rows(Selection(10_000, allow_reserved=True), None)

    def enable(self, replicas=ALL):
        """Reaches the state after swift-manage-shard-ranges has found the ranges."""
        self.set_state([self.own._replace(epoch=self.epoch)], ShardState.SHARDING, replicas)
        self.set_state(self.shards, ShardState.FOUND, replicas)
        return self

    def begin(self, replicas=ALL):
        """Creates the empty shards, and gives these replicas a fresh database next to the retiring one."""
        self.enable(replicas)
        now = self.databases.clock.now()
        root = meta.with_timestamp([("X-Container-Sysmeta-Shard-Quoted-Root", self.root.path)], now)
        for shard in self.shards:
            for broker in self.brokers(shard.name):
                broker.create(*shard.name.split("/"), now, now, 0, root)
        self.set_state(self.shards, ShardState.CREATED, replicas)
        for broker in self.brokers(self.path, replicas):
            location = broker.database.location
            broker.database.flush()
            fresh = f"{location.directory}/{location.hash}_{self.epoch}.db"
            snapshot(location.new_path, fresh)
            with closing(when_unlocked(connect, fresh)) as connection:
                when_unlocked(connection.execute, "DELETE FROM object")
                when_unlocked(connection.execute, "UPDATE container_info SET id = id || '-fresh'")
        return self

    def cleave(self, count=None, replicas=ALL):
        """Copies the rows of these replicas to the first `count` shards."""
        for shard in self.shards[:count]:
            rows = [row for replica in replicas for row in self.rows(self.path, replica) if shard.covers(row.name)]
            for broker in self.brokers(shard.name):
                broker.add_many(rows)
        self.set_state(self.shards[:count], ShardState.CLEAVED, replicas)
        return self

    def finish(self, replicas=ALL, *, tells_root=True):
        """Completes the sharding, which leaves these replicas with only the fresh database."""
        self.cleave(None, replicas)
        own = self.own._replace(epoch=self.epoch, deleted=int(self.root is not self), timestamp=self._now())
        changed = self.set_state([own], ShardState.SHARDED, replicas) + self.set_state(
            self.shards, ShardState.ACTIVE, replicas
        )
        for broker in self.brokers(self.path, replicas):
            os.unlink(broker.database.location.new_path)
        if self.root is not self and tells_root:
            for broker in self.brokers(self.root.path):
                broker.merge_shard_ranges(changed)
        return self

    def set_state(self, ranges, state, replicas=ALL):
        """Store the ranges with this state and their current counts, here and in their own databases."""
        changed = []
        for item in ranges:
            item = item._replace(state=state, state_timestamp=self._now(), meta_timestamp=self._now())
            own = [broker for broker in self.brokers(item.name) if item.name != self.path and broker.exists]
            if own:
                item = item._replace(object_count=own[0].info().object_count, bytes_used=own[0].info().bytes_used)
            for broker in (*self.brokers(self.path, replicas), *own):
                broker.merge_shard_ranges([item])
            changed.append(item)
        return changed

    def _range(self, name, lower, upper):
        return ShardRange(
            name, self.epoch, lower, upper, 0, 0, self.epoch, 0, ShardState.FOUND, self.epoch, None, 0, -1
        )

    def _now(self):
        return self.databases.clock.now().normal
