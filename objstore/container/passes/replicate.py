"""The container-replicator: the work that containers add to the shared replicator
(replication/databases/replicator.py).

Before a container is replicated, its misplaced rows are added to the reconciler's queue. They go into a queue database
on the same drive, which is then replicated to its primaries like any other database. Rows are recorded as queued only
after they are durable there.

Rows that have arrived in a sharded container are forwarded to its shards (container/shard_upkeep.py).
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.container.passes.reconcile.daemon import ContainerPolicies
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.hashing import HashSecrets
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import InvalidTimestamp
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.replication.databases.factory import make_replicator
from objstore.replication.databases.replicator import DatabaseReplicator
from objstore.replication.databases.settings import ContainerReplicatorSettings
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container import misplaced, shards
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.container.moved import move_in
from objstore.storage.db.container.stat import read_info, with_last_report
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location
from objstore.storage.db.replication.outbound import LocalState
from objstore.storage.db.sync_points import max_row

BATCHES_MAX = 100
"""The number of batches of misplaced rows that one pass reads from one container."""


@dataclass(frozen=True, slots=True)
class ContainerReplicationHooks:
    """The replicator's hooks for container databases. `roots` finds the policy that applies to a shard."""

    secrets: HashSecrets
    ring: Callable[[], Ring]
    clock: Clock
    upkeep: ShardUpkeep | None = None
    roots: ContainerPolicies | None = None

    def prepare(self, database: Database, state: LocalState) -> Sequence[Location]:
        return self._queue_misplaced(database)

    def _queue_misplaced(self, database: Database) -> Sequence[Location]:
        if not database.read(misplaced.has_other_policies, fresh=False):
            return ()
        info, policy_index = database.read(read_info, fresh=False), None
        if (move := move_in(info.metadata)) is not None and move.is_running:
            return ()  # The container-mover converts these objects.
        if not shards.is_root(info):
            if self.roots is None or database.read(partial(max_row, table="object")) <= info.reconciler_sync_point:
                return ()
            account, _, container = shards.root_of(info).partition("/")
            if (policy_index := self.roots.of(account, container, unless_moving=True)) is None:
                return ()
        queues: dict[Location, None] = {}
        for _ in range(BATCHES_MAX):
            found = database.read(partial(misplaced.misplaced, policy_index=policy_index))
            if found is None:
                break
            for queue, rows in self._entries(found).items():
                queues[self._add(database, queue, rows)] = None
            through = found.through
            database.write(lambda connection: misplaced.queued(connection, through))  # noqa: B023 - run at once
        return tuple(queues)

    def may_go(self, connection: Connection) -> bool:
        """Returns whether a deleted container's database may be removed.

        The account must have acknowledged the deletion. A root is kept while it has shards, which would otherwise be
        lost.
        """
        _, _, path = connection.execute("PRAGMA database_list").fetchone()
        info = with_last_report(read_info(connection), path)
        if shards.is_root(info) and shards.read_ranges(connection):
            return False
        reported = (info.reported_put_timestamp, info.reported_delete_timestamp)
        counts = (info.reported_object_count, info.reported_bytes_used)
        return reported == (info.put_timestamp, info.delete_timestamp) and counts == (
            info.count_to_report,
            info.bytes_used,
        )

    def after_exchange(self, database: Database) -> int:
        """Updates the directory of synced containers, and forwards rows to shards.

        The exchange may just have shown that the database is retired. Until its rows have left, they hold the reclaim
        horizon back, because only the shards' tombstones keep them from being listed again.
        """
        broker = ContainerBroker(database)
        broker.update_sync_link()
        return int(self.upkeep is not None and broker.exists and not self.upkeep.forward_rows(broker))

    def _entries(self, found: misplaced.MisplacedRows) -> dict[str, list[ObjectRow]]:
        queues: dict[str, list[ObjectRow]] = {}
        for row in found.rows:
            try:
                queue, entry = misplaced.queue_entry(found.account, found.container, row)
            except InvalidTimestamp:
                continue  # Without a valid timestamp, the reconciler could not tell which copy is newer.
            queues.setdefault(queue, []).append(entry)
        return queues

    def _add(self, database: Database, queue: str, rows: Sequence[ObjectRow]) -> Location:
        """Adds rows to a queue container on this database's drive, and creates that container if it is missing."""
        account = misplaced.QUEUE_ACCOUNT
        hash_hex = self.secrets.hash_path(account, queue)
        partition = self.ring().partition(bytes.fromhex(hash_hex))
        broker = ContainerBroker(database.shared.at(database.location.device_path, str(partition), hash_hex))
        if not broker.exists:
            now = self.clock.now()
            broker.create(account, queue, now, now, misplaced.QUEUE_POLICY)
        broker.add_many(rows)
        return broker.database.location


@reads(ContainerReplicatorSettings)
def factory(surroundings: DaemonContext[ContainerReplicatorSettings]) -> DatabaseReplicator:
    secrets, clock = surroundings.cluster.secrets, surroundings.clock
    timeouts = Timeouts(surroundings.settings.conn_timeout, surroundings.settings.node_timeout)
    calls = NodeClient(
        "container-replicator",
        timeouts,
        ConnectionPool(current_identity()),
        unresponsive=UnresponsiveServers.of(current_identity()),
    )
    return make_replicator(
        surroundings,
        KIND,
        lambda ring: ContainerReplicationHooks(
            secrets,
            ring,
            clock,
            ShardUpkeep(calls, ring, secrets, clock),
            ContainerPolicies(calls, ring, secrets, clock),
        ),
    )
