"""Account and container databases on the drives of StorageNodes, and their replicators, for replication tests.

replicas = Replicas(nodes, "container")
home = replicas.make(0, "c")                 creates the database of AUTH_v/c on its first primary
replicas.replicate(0)                        runs one replicator pass on that primary's node
"""

import logging
from collections import Counter

from objstore.account.passes.replicate import AccountReplicationHooks
from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.database_replication import DatabasePeers
from objstore.container.passes.replicate import ContainerReplicationHooks
from objstore.core.timestamp import Timestamp
from objstore.http.client.pool import ConnectionPool
from objstore.replication.databases.file_transfer import DatabaseFileSender
from objstore.replication.databases.replicator import DatabaseReplicationOptions, DatabaseReplicator
from objstore.replication.databases.sender import DatabaseSender, RowLimits
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.account import broker
from objstore.storage.db.account.broker import AccountBroker
from objstore.storage.db.container import broker as container
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.database import Databases
from objstore.storage.db.replication.outbound import local_state
from tests.support.databases import NOW, row
from tests.support.identities import KEYED

ACCOUNT = "AUTH_v"
LOGGER = logging.getLogger("objstore.test")


class Replicas:
    """The replicas of one kind of database, account or container.

    A position is an index into the ring's order of a database's nodes: the primaries from 0, then the handoffs. Every
    node has one drive.
    """

    def __init__(self, nodes, kind, clock=None):
        self.nodes = nodes
        self.kind = kind
        self.clock = clock or SystemClock()
        self.cluster = load_cluster(nodes.directory)
        self.ring = load(nodes.directory / f"{kind}.ring.gz")
        self.pool = ConnectionPool(KEYED)
        self.databases = Databases(broker.KIND if kind == "account" else container.KIND, LOGGER)

    def close(self):
        self.pool.close()
        self.databases.handles.close()

    def names(self, name):
        return (ACCOUNT,) if self.kind == "account" else (ACCOUNT, name)

    def order(self, name="c", names=None):
        """Returns the nodes of a database, with the primaries before the handoffs, and its partition."""
        partition = self.ring.partition(self.cluster.secrets.digest(*(names or self.names(name))))
        return [*self.ring.primaries(partition), *self.ring.handoffs(partition)], partition

    def broker(self, position, name="c", names=None):
        order, partition = self.order(name, names)
        node = order[position].id
        hash_hex = self.cluster.secrets.hash_path(*(names or self.names(name)))
        database = self.databases.at(f"{self.nodes.device_root(node)}/sd{node}", str(partition), hash_hex)
        return AccountBroker(database) if self.kind == "account" else ContainerBroker(database)

    def make(self, position, name="c", put=NOW, policy=0, created=NOW):
        broker = self.broker(position, name)
        if self.kind == "account":
            assert broker.create(ACCOUNT, put, created)
        else:
            assert broker.create(ACCOUNT, name, put, created, policy)
        return broker

    def make_all(self, name="c", count=3, **more):
        return [self.make(position, name, **more) for position in range(count)]

    def state(self, position, name="c"):
        database = self.broker(position, name).database
        database.flush()
        return database.read(lambda connection: local_state(connection, self.databases.kind.datadir))

    def names_in(self, position, name="c"):
        table = "container" if self.kind == "account" else "object"
        query = f"SELECT name FROM {table} WHERE deleted = 0 ORDER BY name"
        database = self.broker(position, name).database
        return [found for (found,) in database.read(lambda connection: connection.execute(query).fetchall())]

    def replicator(self, node, *, rsync=None, per_diff=1000, max_diffs=100, node_timeout_s=20, **options):
        peers = DatabasePeers(self.pool, conn_timeout_s=2, node_timeout_s=node_timeout_s)
        files = DatabaseFileSender(peers, rsync)
        sender = DatabaseSender(
            peers,
            files,
            self.cluster.policies,
            self.clock,
            RowLimits(per_diff, max_diffs),
            secrets=self.cluster.secrets,
        )
        rings = lambda: self.ring  # noqa: E731
        kindred = (
            AccountReplicationHooks()
            if self.kind == "account"
            else ContainerReplicationHooks(self.cluster.secrets, rings, self.clock, roots=options.pop("roots", None))
        )
        return DatabaseReplicator(
            f"{self.kind}-replicator", self.databases, Devices(self.nodes.device_root(node), False), rings,
            frozenset({"127.0.0.1"}), self.nodes.port(node, self.kind), sender, kindred, self.clock, LOGGER,
            DatabaseReplicationOptions(**{"reclaim_age_s": 1e10, **options}),
        )  # fmt: skip

    def replicate(self, position, name="c", **options):
        """Runs one pass on the node at a position and returns the summed counts."""
        replicator = self.replicator(self.order(name)[0][position].id, **options)
        return run_pass(replicator)


def run_pass(replicator, scope=EVERYTHING):
    """Runs the jobs of all stages of one pass in turn, and returns the summed counts."""
    counts = Counter()
    for jobs in (replicator.jobs(scope), replicator.further_jobs()):
        for job in jobs:
            counts.update(replicator.run(job))
    return counts


def rows(*names, at=1.0, **more):
    return [row(name, at, **more) for name in names]


def at(seconds):
    return Timestamp(NOW.ticks + round(seconds * 100_000))
