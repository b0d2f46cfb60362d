"""Construction of the object replicator, with its transports and clients, from its settings."""

import logging
from functools import partial

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.peers.exchange import BackendCaller
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Headers, NodeClient, Reply, Timeouts
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.wire.identity import cluster_id
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.replicate.daemon import HandoffOptions, ObjectReplicator
from objstore.object.passes.replicate.settings import ObjectReplicatorSettings
from objstore.object.passes.replicate.transfer import ObjectTransfers
from objstore.replication.backfill import Backfill
from objstore.replication.horizon import horizon_tracker
from objstore.replication.losses.carry import LossCarrier
from objstore.replication.losses.inheritance import LossInheritance
from objstore.replication.losses.local import local_losses
from objstore.replication.losses.sweep import MarkerSweep
from objstore.replication.objects.rsync import RsyncPush
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.replication.rsync_module import is_installed
from objstore.ring.model import ReplicaLocation
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.engines import EngineContext, engines_for

_log = logging.getLogger("objstore.object-replicator")


@reads(ObjectReplicatorSettings)
def factory(surroundings: DaemonContext[ObjectReplicatorSettings]) -> ObjectReplicator:
    settings, cluster, devices = surroundings.settings, surroundings.cluster, surroundings.devices
    fs, tracker = GreenFs(), horizon_tracker(surroundings, "object", settings.reclaim_age, settings.conn_timeout)
    rings = ObjectRings(cluster.swift_dir, cluster.policies)
    context = EngineContext(
        devices,
        cluster.secrets,
        surroundings.clock,
        fs,
        settings.reclaim_age,
        part_power=rings.part_power,
        horizon=tracker.horizon,
    )
    engines = engines_for(cluster.policies, context)
    threads = DeviceThreads(settings.threads_per_disk, devices.root)
    caller = BackendCaller(ConnectionPool(current_identity()), settings.conn_timeout, settings.node_timeout)
    client = NodeClient(
        "object-replicator", Timeouts(settings.conn_timeout, settings.http_timeout), ConnectionPool(current_identity())
    )
    calls = ReplicateCalls(client, rings.part_power)
    here = LocalServer(local_addresses(surroundings.address[0]), surroundings.address[1])
    deliverer = ObjectTransfers(
        engines,
        cluster.secrets,
        calls,
        SsyncSender(caller, settings.node_timeout, settings.http_timeout),
        threads,
        _rsync(settings, cluster_id(cluster.secrets)),
        here.region(rings.seen.values()),
        bandwidth_kb_s=settings.rsync_bwlimit,
        clock=surroundings.clock,
    )

    backfills, sweeps, clock, age_s = {}, {}, surroundings.clock, settings.reclaim_age
    for policy in cluster.policies:
        index, local = policy.index, partial(local_losses, engines[policy.index], devices, fs, policy.index)
        states = SyncStateStore(devices.root, settings.recon_directory, policy.directory("objects"), clock, age_s)
        carry, ask = LossCarrier(local, calls, threads), partial(_request_backfill, calls, index)
        inheritance = LossInheritance(states, fs, calls.losses_of(index), policy.erasure)
        ring_age_s = partial(rings.file_age_s, index)
        backfills[index] = Backfill(states, fs, clock, ask, carry=carry, inheritance=inheritance, ring_age_s=ring_age_s)
        sweeps[index] = MarkerSweep(local, states, calls, threads, fs, clock, policy.erasure, cluster.is_strong, age_s)
    return ObjectReplicator(
        engines,
        devices,
        cluster.policies,
        rings,
        here,
        calls,
        deliverer,
        threads,
        surroundings.clock,
        HandoffOptions(settings.handoffs_first, settings.handoff_delete),
        fs=fs,
        memory=settings.recon_directory,
        catching_up=backfills,
        tracker=tracker,
        sweeps=sweeps,
    )


def _request_backfill(
    calls: ReplicateCalls, policy_index: int, node: ReplicaLocation, partition: int, headers: Headers, body: bytes
) -> Reply | NodeFailure:
    return calls.catch_up(node, policy_index, partition, headers, body)


def _rsync(settings: ObjectReplicatorSettings, cluster: str) -> RsyncPush | None:
    if settings.sync_method != "rsync":
        return None
    if not is_installed():
        _log.warning("sync_method = rsync, but rsync is not installed; using ssync")
        return None
    return RsyncPush(
        settings.rsync_module,
        settings.rsync_timeout,
        settings.rsync_io_timeout,
        settings.rsync_bwlimit,
        settings.rsync_compress,
        cluster,
        current_identity().traffic,
    )
