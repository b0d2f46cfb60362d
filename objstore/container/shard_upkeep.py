"""The duties that last for as long as a container is sharded. All of them are safe to repeat.

- A shard reports its counts to its root, which reports their sum to the account. The container server does so soon
  after a change, and the container-updater repeats what was lost.
- A retired root or shard forwards the rows that its shards may lack, and then drops its rows. The container server does
  so soon after the retirement or a late row, and the container-replicator in each pass until it has succeeded.
- A container that Swift has sharded moves late rows to its shards too.
"""

import json
import logging
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.backend.peers.shards import ShardingFailed, ShardPeers
from objstore.container.batch_reports import Report
from objstore.container.copy_directory import remove_ended_copies
from objstore.core.errors import BadRequest, DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import LATER
from objstore.core.timestamp import Timestamp
from objstore.core.wire import shard_range
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_info import SHARD_GENERATION
from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.http.status import HTTPStatus
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container import retired, shards
from objstore.storage.db.container.broker import SHARDED, ContainerBroker, ContainerState
from objstore.storage.db.container.stat import ContainerStat
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.replication import outbound

ROWS_PER_BATCH = 500
BATCHES_MAX = 100
"""The number of batches of one container at a time. The remaining rows wait for the replicator's next pass."""
_REPORTING = frozenset({ShardState.CREATED, ShardState.CLEAVED, ShardState.ACTIVE})
"""A shard in any other state is retired, or Swift's sharder reports it together with its successors."""
_REPORT_ATTEMPTS = 3
_UNKNOWN = -1
"""The reported count of a shard whose report only some replicas of its root may have (report_state.py)."""
_log = logging.getLogger("objstore.container")

Row = dict[str, Any]


@dataclass(frozen=True, slots=True)
class ShardUpkeep:
    """Reports shard counts and forwards rows to shards. `ring` returns the current container ring."""

    calls: NodeClient
    ring: Callable[[], Ring]
    secrets: HashSecrets
    clock: Clock

    @property
    def peers(self) -> ShardPeers:
        return ShardPeers(self.calls, self.ring, self.secrets)

    def report_counts(self, broker: ContainerBroker, info: ContainerStat) -> bool:
        """Reports a shard's counts to all replicas of its root. Returns False if the report has to be repeated."""
        return self._report(shards.root_of(info), [(broker, info)])

    def report_many(self, reports: Iterable[Report]) -> dict[ContainerBroker, bool]:
        """Reports the shards whose account needs no report, in one request for each root.

        Returns these shards, each with whether all replicas of its root have stored the report.
        """
        by_root: dict[str, list[Report]] = defaultdict(list)
        for broker, info in reports:
            if not shards.is_root(info) and info.last_report[:2] == (info.put_timestamp, info.delete_timestamp):
                by_root[shards.root_of(info)].append((broker, info))
        results = {}
        for root, some in by_root.items():
            is_stored = self._report(root, some)
            for broker, info in some:
                results[broker] = is_stored
                with suppress(DomainError):
                    if is_stored:
                        broker.acknowledge(info)
                    elif info.reported_object_count != _UNKNOWN:
                        broker.reported(info.put_timestamp, info.delete_timestamp, _UNKNOWN, _UNKNOWN)
        return results

    def _report(self, root: str, reports: Sequence[Report]) -> bool:
        owners: dict[str, tuple[ContainerBroker, ShardRange]] = {}
        for broker, info in reports:
            if root != info.path and root.count("/") == 1 and shard_range.may_hold_rows(info.path, root):
                own = broker.shard_ranges()[1]
                if own is not None and not own.deleted and own.state in _REPORTING:
                    owners[own.name] = broker, own.with_counts(info.object_count, info.bytes_used, info.unlisted_count)
        stamp, headers = self.clock.now(), [shard_range.OF_RANGES, shard_range.COUNTS_ONLY]
        for _ in range(_REPORT_ATTEMPTS if owners else 0):
            body = shard_range.encode(own._replace(meta_timestamp=stamp.normal) for _, own in owners.values())
            results = self.peers.request(root, "PUT", [*headers, ("X-Timestamp", stamp.internal)], body)
            replies = [each for each in results if isinstance(each, Reply)]
            is_decided = self._retire_orphans(root, owners, replies)
            # Clocks can be wrong, so a report that meets a later one is repeated with a timestamp after it.
            later = [timestamp_in(each.headers, LATER) for each in replies if LATER in each.headers]
            if not later:
                # A replica without the root gets the counts together with the database.
                stored = [each for each in replies if each.is_success or each.status == HTTPStatus.NOT_FOUND]
                return is_decided and len(stored) == len(results)
            stamp = Timestamp(max(later).ticks + 1)
        return not owners

    def _retire_orphans(
        self, root: str, owners: Mapping[str, tuple[ContainerBroker, ShardRange]], replies: Sequence[Reply]
    ) -> bool:
        """Retires the shards that a quorum of the root no longer has. Returns False if only a minority lacks one.

        A single replica may lack a shard because its row is damaged.
        """
        lacking: dict[str, list[Reply]] = defaultdict(list)
        for reply in replies:
            for name in owners.keys() & shard_range.removed_in(reply.body):
                lacking[name].append(reply)
        orphans = sorted(name for name, some in lacking.items() if self.peers.is_quorum(root, some))
        for name in orphans:
            broker, own = owners[name]
            generation = max(timestamp_in(each.headers, SHARD_GENERATION) for each in lacking[name])
            broker.publish(generation, [own._replace(state=int(ShardState.SHRUNK), deleted=1)])
        return len(orphans) == len(lacking)

    def forward_rows(self, broker: ContainerBroker) -> bool:
        """Moves the rows of a retired or fully sharded container to its shards. Returns False if work remains.

        A row is removed here only after a majority of its shard's replicas has stored it.
        """
        state = broker.state(fresh=False)
        if not state.is_retired:
            if state.sharding == SHARDED:
                self._forward_for_swift(broker, shards.root_of(state.info))
            return True
        database = broker.database
        try:
            is_done = self._forward_uncovered(broker, state)
        except (ShardingFailed, BadRequest) as error:
            _log.warning("container=%r problem=%s: rows not forwarded", state.info.path, error)
            is_done = False
        retired.drop_rows(database)
        device, hash_hex = database.location.device_path, database.location.hash
        database.shared.threads.run(device, remove_ended_copies, database.shared.fs, device, hash_hex)
        return is_done

    def _forward_uncovered(self, broker: ContainerBroker, state: ContainerState) -> bool:
        """A shard that has been retired since gets the rows anyway, and forwards them in turn."""
        database, path, root = broker.database, state.info.path, shards.root_of(state.info)
        for _ in range(BATCHES_MAX):
            database.flush()
            replica_id, rows = database.read(partial(retired.unforwarded, count=ROWS_PER_BATCH), fresh=False)
            if not rows:
                return True
            batch: dict[str, list[Row]] = defaultdict(list)
            # Without a root, the container was deleted long ago, and its rows belong nowhere.
            if (table := self.peers.table(root)) is not None:
                routes = ShardRoutes.of(root, table.generation, table.ranges)
                for _, row in rows:
                    batch[routes.listed_for(row.name)].append(row._asdict())
                if table.generation < state.generation or path in batch:
                    return False
            for shard, some in batch.items():
                self._store(shard, some)
            database.write(partial(retired.note_forwarded, replica_id=replica_id, row_id=rows[-1][0]))
        return False

    def _forward_for_swift(self, broker: ContainerBroker, root: str) -> None:
        database, after = broker.database, -1
        for _ in range(BATCHES_MAX):
            batch, after = database.read(partial(_next_batch, after=after))
            if not batch:
                return
            for shard, rows in batch.items():
                if shard is None or not shard_range.may_hold_rows(shard, root):
                    continue
                try:
                    self._store(shard, [{key: value for key, value in row.items() if key != "ROWID"} for row in rows])
                except ShardingFailed as error:
                    _log.warning("container=%r problem=%s: rows not forwarded", root, error)
                else:
                    database.write(partial(_remove, rows=rows))

    def _store(self, shard: str, rows: Sequence[Row]) -> None:
        """Raises ShardingFailed unless a majority has stored the rows."""
        headers = [("X-Timestamp", self.clock.now().internal)]
        results = self.peers.request(shard, "UPDATE", headers, json.dumps(rows).encode())
        if not self.peers.is_quorum(shard, [each for each in results if isinstance(each, Reply) and each.is_success]):
            raise ShardingFailed(shard, f"no quorum for {len(rows)} rows", results)


def _next_batch(connection: Connection, after: int) -> tuple[dict[str | None, list[Row]], int]:
    """Returns the next rows by the name of their shard (None if no shard covers them), and their last ROWID."""
    batch: dict[str | None, list[Row]] = {}
    for row in outbound.rows_after(connection, CONTAINERS, after, ROWS_PER_BATCH):
        shard = shards.range_for_update(connection, row["name"])
        batch.setdefault(None if shard is None else shard.name, []).append(row)
        after = row["ROWID"]
    return batch, after


def _remove(connection: Connection, rows: Sequence[Row]) -> None:
    """Deletes forwarded rows. A row that has changed since it was read has a new ROWID, and is kept."""
    connection.executemany("DELETE FROM object WHERE ROWID = ?", [(row["ROWID"],) for row in rows])
