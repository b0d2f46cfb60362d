"""Construction of the object reconstructor, with its clients, from its settings."""

from functools import partial

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.peers.exchange import BackendCaller
from objstore.backend.peers.fragment_calls import FragmentCalls
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.core.policy import policy_directory
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.reconstruct.catch_up import CatchUpCheck
from objstore.object.passes.reconstruct.daemon import NAME, ObjectReconstructor
from objstore.object.passes.reconstruct.prepared import PreparedVersions
from objstore.object.passes.reconstruct.settings import ObjectReconstructorSettings
from objstore.object.passes.reconstruct.transfers import FragmentTransfers
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.replication.backfill import Backfill
from objstore.replication.fragments.containers import ContainerChecks
from objstore.replication.horizon import horizon_tracker
from objstore.replication.losses.carry import LossCarrier
from objstore.replication.losses.inheritance import LossInheritance
from objstore.replication.losses.local import local_losses
from objstore.replication.objects.drive_source import BandwidthLimit
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.engines import EngineContext, engines_for


@reads(ObjectReconstructorSettings)
def factory(context: DaemonContext[ObjectReconstructorSettings]) -> ObjectReconstructor:
    settings, cluster, devices, clock = context.settings, context.cluster, context.devices, context.clock
    fs, pool = GreenFs(), ConnectionPool(current_identity())
    schemes = {policy.index: policy.erasure for policy in cluster.policies if policy.erasure is not None}
    # A cluster without erasure coding pays for no further copy of its rings.
    rings = ObjectRings(cluster.swift_dir, cluster.policies if schemes else ())
    tracker = horizon_tracker(context, "object", settings.reclaim_age, settings.conn_timeout)
    storage = EngineContext(
        devices, cluster.secrets, clock, fs, settings.reclaim_age, part_power=rings.part_power, horizon=tracker.horizon
    )
    caller = BackendCaller(pool, settings.conn_timeout, settings.node_timeout)
    client = NodeClient(NAME, Timeouts(settings.conn_timeout, settings.http_timeout), pool=pool)
    transfers = FragmentTransfers(
        schemes,
        engines_for(cluster.policies, storage) if schemes else {},
        cluster.secrets,
        DeviceThreads(settings.threads_per_disk, devices.root),
        ReplicateCalls(client, rings.part_power),
        FragmentCalls(client, caller, settings.node_timeout, rings.part_power),
        SsyncSender(caller, settings.node_timeout, settings.http_timeout),
        TimedOutServers(clock),
        BandwidthLimit(settings.kb_per_second, clock, green.sleep) if settings.kb_per_second else None,
    )

    def backfill(policy_index: int) -> Backfill:
        datadir = policy_directory("objects", policy_index)
        states = SyncStateStore(devices.root, settings.recon_directory, datadir, clock, settings.reclaim_age)
        local = partial(local_losses, transfers.engines[policy_index], devices, fs, policy_index)
        calls, scheme = ReplicateCalls(client, rings.part_power), schemes[policy_index]
        carry = LossCarrier(local, calls, transfers.threads, scheme)
        inheritance = LossInheritance(states, fs, calls.losses_of(policy_index), scheme)
        verify, ring_age_s = CatchUpCheck(transfers, policy_index, clock), partial(rings.file_age_s, policy_index)
        return Backfill(states, fs, clock, verify=verify, carry=carry, inheritance=inheritance, ring_age_s=ring_age_s)

    return ObjectReconstructor(
        transfers,
        devices,
        rings,
        LocalServer(local_addresses(context.address[0]), context.address[1]),
        PreparedVersions(
            clock, settings.commit_window, _container_checks(context, pool) if cluster.is_strong else None
        ),
        {policy_index: backfill(policy_index) for policy_index in schemes},
        clock,
        settings.recon_directory,
        fs,
        tracker=tracker,
    )


def _container_checks(context: DaemonContext[ObjectReconstructorSettings], pool: ConnectionPool) -> ContainerChecks:
    settings, cluster, unresponsive = context.settings, context.cluster, RecentTimeouts(context.clock.monotonic)
    timeouts = Timeouts(settings.conn_timeout, settings.node_timeout)
    client = NodeClient(NAME, timeouts, headers=OF_A_DAEMON, unresponsive=unresponsive, pool=pool)
    return ContainerChecks(client, ReloadingRing(cluster.swift_dir / "container.ring.gz"), cluster.secrets)
