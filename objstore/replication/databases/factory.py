"""Construction of a database replicator from its settings, shared by the account and container factories."""

import logging
from collections.abc import Callable

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.peers.database_replication import DatabasePeers
from objstore.core.wire.identity import cluster_id
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.replication.backfill import Backfill
from objstore.replication.databases.file_transfer import DatabaseFileSender
from objstore.replication.databases.replicator import DatabaseReplicationOptions, DatabaseReplicator, ReplicationHooks
from objstore.replication.databases.rsync import DatabaseRsync
from objstore.replication.databases.sender import DatabaseSender, RowLimits
from objstore.replication.databases.settings import AccountReplicatorSettings, ContainerReplicatorSettings
from objstore.replication.horizon import horizon_tracker
from objstore.replication.losses.inheritance import LossInheritance
from objstore.replication.rsync_module import is_installed
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db.connection import IDLE_CONNECTIONS_PER_PASS
from objstore.storage.db.database import Databases
from objstore.storage.db.kind import DatabaseKind


def make_replicator[S: (AccountReplicatorSettings, ContainerReplicatorSettings)](
    surroundings: DaemonContext[S], kind: DatabaseKind, kindred: Callable[[Callable[[], Ring]], ReplicationHooks]
) -> DatabaseReplicator:
    """Builds a replicator. Raises RingFileError if there is no ring.

    kindred: Builds the hooks for the database type, given a function that returns the current ring.
    """
    settings, cluster = surroundings.settings, surroundings.cluster
    reloading = ReloadingRing(cluster.swift_dir / f"{kind.server}.ring.gz")
    assert reloading.current is not None  # Read the ring now, because a daemon without one must not start.
    logger = logging.getLogger(f"objstore.{surroundings.name}")
    peers = DatabasePeers(
        ConnectionPool(current_identity()), conn_timeout_s=settings.conn_timeout, node_timeout_s=settings.node_timeout
    )
    ip, port = surroundings.address
    idle_count = IDLE_CONNECTIONS_PER_PASS + settings.concurrency
    databases = Databases(kind, logger, idle_connections=idle_count, prefers_repair=cluster.prefers_repair)
    clock = surroundings.clock
    sync_states = SyncStateStore(
        surroundings.devices.root, settings.recon_directory, kind.datadir, clock, settings.reclaim_age
    )
    inheritance = LossInheritance(sync_states, databases.fs, peers.losses)
    return DatabaseReplicator(
        name=surroundings.name,
        databases=databases,
        devices=surroundings.devices,
        ring=lambda: reloading.current,
        addresses=local_addresses(ip),
        port=port,
        sender=DatabaseSender(
            peers,
            DatabaseFileSender(peers, _rsync(settings, cluster_id(cluster.secrets))),
            cluster.policies,
            surroundings.clock,
            RowLimits(settings.per_diff, settings.max_diffs, growth_max=8),
            secrets=cluster.secrets,
        ),
        kindred=kindred(lambda: reloading.current),
        clock=surroundings.clock,
        logger=logger,
        options=DatabaseReplicationOptions(
            settings.reclaim_age, settings.handoffs_only, settings.handoff_delete, cluster.is_strong
        ),
        memory=settings.recon_directory,
        catching_up=Backfill(
            sync_states, databases.fs, clock, peers.catch_up, inheritance=inheritance, ring_age_s=reloading.file_age_s
        ),
        tracker=horizon_tracker(surroundings, kind.server, settings.reclaim_age, settings.conn_timeout),
    )


def _rsync(settings: AccountReplicatorSettings | ContainerReplicatorSettings, cluster: str) -> DatabaseRsync | None:
    if not settings.rsync_module or not is_installed():
        return None
    return DatabaseRsync(
        settings.rsync_module,
        settings.rsync_io_timeout,
        max(1, round(settings.conn_timeout)),
        settings.rsync_compress,
        cluster,
        current_identity().traffic,
    )
