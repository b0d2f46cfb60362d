"""The object server, a WSGI application that PasteDeploy builds from [app:object-server]."""

import logging
from collections.abc import Mapping
from dataclasses import replace

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.peers.exchange import BackendCaller
from objstore.backend.peers.fragment_calls import FragmentCalls
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.core.policy import PACKED_BYTES_MAX, policy_directory
from objstore.core.wire.batch import METHOD as BATCH
from objstore.core.wire.check import CHECK
from objstore.core.wire.collect import METHOD as COLLECT
from objstore.core.wire.consistency.backfill import TIME_BUDGET_S
from objstore.core.wire.consistency.promise import PROMISE
from objstore.core.wire.consistency.times import SPREAD, TIMES
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.core.wire.fragments import ABORT, COMMIT, DISCARD
from objstore.core.wire.probe import METHOD as PROBE
from objstore.core.wire.staging import METHOD as STAGE
from objstore.core.wire.write_batches import METHOD as WRITES
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.dispatch import BackendApp, Handler, write_channel_handler
from objstore.http.wsgi.drive_probe import DriveProbeHandler
from objstore.object.check import object_check_handler
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.object.consistency.late_writes import LateWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.backfill import BackfillHandler
from objstore.object.handlers.batch import BatchHandler
from objstore.object.handlers.collect import CollectHandler
from objstore.object.handlers.commit import VersionCommits
from objstore.object.handlers.delete import DeleteHandler
from objstore.object.handlers.fragment_spread import FragmentSpread
from objstore.object.handlers.post import PostHandler
from objstore.object.handlers.promise import PromiseHandler
from objstore.object.handlers.put import PutHandler
from objstore.object.handlers.read import ReadHandler
from objstore.object.handlers.replicate import ReplicateHandler
from objstore.object.handlers.ssync import SsyncHandler
from objstore.object.handlers.ssync_pace import ReceivingPace
from objstore.object.handlers.ssync_records import RecordReceiver
from objstore.object.handlers.stage import StageHandler
from objstore.object.handlers.stage_records import StageRecords
from objstore.object.handlers.times import RepairPushHandler, TimesHandler
from objstore.object.handlers.writes import RecordCommits
from objstore.object.placement import Placement
from objstore.object.settings import ObjectServerSettings
from objstore.object.updates.container_updates import ContainerUpdates, UpdateDelivery
from objstore.object.updates.delivery import HttpPeers, RowDelivery
from objstore.object.updates.held_rows import HeldRows
from objstore.object.updates.intent_markers import OpenChanges
from objstore.replication.horizon import ReclaimHorizon
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.disk.guarded_devices import GuardedDevices
from objstore.runtime.process import shutdown
from objstore.storage.drive import ReplicationSlots
from objstore.storage.engine import Engine, WriteSettings
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.outbox.store import Outbox


@reads(ObjectServerSettings)
def app_factory(global_conf: Mapping[str, str], **local_conf: str) -> BackendApp:
    """Builds the application. Raises ConfigError with every problem in the section and in swift.conf."""
    settings = settings_for(ObjectServerSettings, global_conf, local_conf)
    return build(settings, load_cluster(swift_dir_of(global_conf)))


def build(
    settings: ObjectServerSettings,
    cluster: Cluster,
    *,
    clock: Clock | None = None,
    engine: Engine | None = None,
    delivery: UpdateDelivery | None = None,
    outbox: Outbox | None = None,
) -> BackendApp:
    """Builds the application from parsed settings.

    Tests pass their own clock, outbox or delivery, or an engine that then serves every policy.
    """
    clock = clock or SystemClock()
    delivery = delivery or RowDelivery(
        HttpPeers(current_identity(), settings.conn_timeout),
        clock,
        settings.container_update_timeout,
        UnresponsiveServers.of(current_identity()),
    )
    devices = GuardedDevices(settings.devices, settings.mount_check)
    threads = DeviceThreads(settings.threads_per_disk, devices.root)
    engines = engines_for(cluster.policies, engine_context(settings, cluster, clock, devices))
    outbox = outbox or Outbox(devices, GreenFs())
    placement = Placement(cluster.swift_dir, cluster.policies)
    placement.read()
    context = ObjectContext(
        engines=engines if engine is None else dict.fromkeys(engines, engine),
        policies=cluster.policies,
        secrets=cluster.secrets,
        clock=clock,
        settings=settings,
        updates=ContainerUpdates(delivery, outbox, threads, cluster.secrets),
        changes=OpenChanges(outbox, threads, clock),
        threads=threads,
        expiry=ExpiryQueue(
            cluster.secrets, settings.expiring_objects_account_name, settings.expiring_objects_container_divisor
        ),
        placement=placement,
        votes=_sync_states(settings, cluster, clock),
        logger=logging.getLogger("objstore.object"),
        make_room=devices.make_room,
    )
    # Replication has its own threads, so that client reads do not queue behind hashing while a drive is refilled.
    replication = replace(context, threads=DeviceThreads(settings.threads_per_disk, devices.root))
    read = ReadHandler(context, ReadHandler(replication))
    late, aborted = LateWrites(context), AbortedWrites(context)
    commits = VersionCommits(context)
    slots = ReplicationSlots(devices, GreenFs())
    staleness = [states.staleness for states in context.votes.values()]
    held = HeldRows(context.updates, context.logger)
    records = StageRecords(context, RecordCommits(context, held, late).commit)
    app = BackendApp(
        "object",
        {"GET": read, "HEAD": read, **late.wrap_proxied(_writes(context))},
        {
            "REPLICATE": ReplicateHandler(
                replication, BackfillHandler(replication, _calls(context), _sender(settings, TIME_BUDGET_S))
            ),
            "SSYNC": SsyncHandler(
                replication,
                slots,
                aborted.wrap_replicated(late.wrap_replicated(_writes(replication))),
                RecordReceiver(replication, late, aborted),
                None if cluster.prefers_repair else ReceivingPace(threads.is_in_use),
            ),
        },
        own_handlers={
            COLLECT: CollectHandler(context),
            BATCH: BatchHandler(lambda request: app.respond(request)),
            **dict.fromkeys((COMMIT, ABORT, DISCARD), commits),
            PROBE: DriveProbeHandler(devices, settings.fallocate_reserve, staleness),
            TIMES: TimesHandler(context),
            CHECK: object_check_handler(replication, devices),
            WRITES: write_channel_handler(records.commit, context.logger),
            STAGE: StageHandler(context),
            PROMISE: PromiseHandler(context, aborted),
            SPREAD: _spread(context, aborted),
        },
        replication_server=settings.replication_server,
        logger=context.logger,
    )
    for resource in (devices, threads, replication.threads, context.changes, held):
        app.resources.callback(resource.close)
    shutdown.register(held.close)
    shutdown.register(context.changes.advance_markers)
    shutdown.register(records.close)
    return app


def _spread(context: ObjectContext, aborted: AbortedWrites) -> RepairPushHandler:
    settings = context.settings
    sender = _sender(settings, settings.container_update_timeout)
    client = NodeClient(
        "object-server", Timeouts(settings.conn_timeout, sender.timeout_s), ConnectionPool(current_identity())
    )
    calls = FragmentCalls(client, sender.caller, sender.timeout_s)
    return RepairPushHandler(context, sender, aborted, FragmentSpread(context, sender, calls, aborted))


def _sender(settings: ObjectServerSettings, timeout_s: float) -> SsyncSender:
    """Returns an ssync client. Its timeout must be short, because the caller of this server is waiting for it."""
    return SsyncSender(
        BackendCaller(ConnectionPool(current_identity()), settings.conn_timeout, timeout_s), timeout_s, timeout_s
    )


def _calls(context: ObjectContext) -> ReplicateCalls:
    client = NodeClient(
        "object-server", Timeouts(context.settings.conn_timeout, TIME_BUDGET_S), ConnectionPool(current_identity())
    )
    return ReplicateCalls(client, context.placement.part_power)


def _sync_states(settings: ObjectServerSettings, cluster: Cluster, clock: Clock) -> Mapping[int, SyncStateStore]:
    """Returns the sync state stores by policy index."""
    return {
        policy.index: SyncStateStore(
            settings.devices,
            settings.recon_cache_path,
            policy_directory("objects", policy.index),
            clock,
            settings.reclaim_age,
        )
        for policy in cluster.policies
    }


def _writes(context: ObjectContext) -> dict[str, Handler]:
    return {"PUT": PutHandler(context), "POST": PostHandler(context), "DELETE": DeleteHandler(context)}


def engine_context(settings: ObjectServerSettings, cluster: Cluster, clock: Clock, devices: Devices) -> EngineContext:
    writes = WriteSettings(
        bytes_per_sync=settings.mb_per_sync << 20,
        past_cache_from_bytes=min(settings.keep_cache_size, PACKED_BYTES_MAX),
        preallocate=not settings.disable_fallocate,
    )
    return EngineContext(
        devices,
        cluster.secrets,
        clock,
        GreenFs(),
        settings.reclaim_age,
        settings.fallocate_reserve,
        writes,
        part_powers(cluster.swift_dir, cluster.policies),
        horizon=ReclaimHorizon(settings.recon_cache_path, "object", clock),
        prepares_space=True,
    )
