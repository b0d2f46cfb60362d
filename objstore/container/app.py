"""The container server, a WSGI application over container databases. PasteDeploy loads it as egg:objstore#container."""

import logging
from collections.abc import Callable, Sequence
from functools import partial

from objstore.backend.consistency import quota_claims
from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.inventory.databases import database_check_handler
from objstore.backend.peers.account_rows import AccountRows
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.container.account_update import AccountUpdates, Send
from objstore.container.batch_reports import BatchReports
from objstore.container.handlers import feed, put, read, replicate, rows, shards
from objstore.container.handlers.quota_claims import reserve
from objstore.container.handlers.sharding import ShardingHandler
from objstore.container.reporter import CountReporter
from objstore.container.service import ContainerService
from objstore.container.settings import ContainerServerSettings
from objstore.container.shard_copy import ShardCopier
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.wire import shard_range
from objstore.core.wire.check import CHECK
from objstore.core.wire.name_claim import CLAIM
from objstore.core.wire.quota_claim import RESERVE
from objstore.core.wire.row_feed import FEED
from objstore.core.wire.sharding import SHARD
from objstore.core.wire.update_targets import UpdateTarget, targets_of
from objstore.core.wire.write_batches import METHOD as WRITES
from objstore.http.client.api import request
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.dispatch import BackendApp, Handler, write_channel_handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.databases.read_repair import DatabaseRepairHandlers
from objstore.ring import local
from objstore.ring.model import Device, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.config.settings import reads
from objstore.runtime.config.sync_realms import LiveRealms
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import format_address
from objstore.storage.db.container.broker import KIND

logger = logging.getLogger("objstore.container")

_RESPONSE_BYTES_MAX = 65536
_SHARD_REPORT_S = 0.8
"""The interval of the shards' reports. Quotas depend on the counts, which are otherwise exact at once."""


def make_app(
    settings: ContainerServerSettings,
    cluster: Cluster,
    clock: Clock,
    *,
    send: Send | None = None,
    account_nodes: Callable[[str], Sequence[UpdateTarget]] | None = None,
    is_handoff: Callable[[str, int], bool] = lambda device, partition: False,
    unresponsive: UnresponsiveServers | None = None,
    shards: ShardUpkeep | None = None,
    batches: BatchReports | None = None,
) -> BackendApp:
    """Builds the container server.

    send: Sends a report to an account server. Tests pass their own.
    account_nodes: Returns the servers of an account. If it is None, this server does not report changed counts.
    is_handoff: Returns whether a drive is a handoff for a partition. Counts on a handoff are not reported.
    unresponsive: Tracks the account servers to skip. Tests pass their own.
    shards: Reports the counts of shards to their roots. If it is None, this server does not support sharding.
    batches: Reports many containers at once.
    """
    updates = AccountUpdates(
        send or _sender(settings.conn_timeout),
        timeout_s=settings.node_timeout,
        unresponsive=unresponsive or UnresponsiveServers.of(current_identity()),
        logger=logger,
        is_strong=cluster.is_strong,
    )

    def reporter(interval_s: float) -> CountReporter | None:
        return account_nodes and CountReporter(
            updates,
            account_nodes,
            interval_s=interval_s,
            logger=logger,
            is_handoff=is_handoff,
            shards=shards,
            batches=batches,
        )

    service = ContainerService(
        node=DatabaseServer.of(KIND, settings, cluster, clock, logger),
        settings=settings,
        account_updates=updates,
        realms=LiveRealms(cluster.swift_dir, clock.monotonic),
        reports=reporter(settings.report_interval),
        shard_reports=reporter(min(settings.report_interval, _SHARD_REPORT_S)),
    )
    handlers: dict[str, Handler] = {
        "DELETE": partial(_delete, service),
        "GET": partial(read.get, service),
        "HEAD": partial(read.head, service),
        "POST": partial(put.post, service),
        "PUT": partial(_put, service),
        "UPDATE": partial(rows.update, service),
    }
    repair = DatabaseRepairHandlers.of(service.node)
    replicating = repair.replicating(partial(replicate.replicate, service))
    writes = write_channel_handler(partial(rows.commit_records, service), logger)
    own: dict[str, Handler] = {
        WRITES: writes,
        CLAIM: partial(rows.claim, service),
        RESERVE: partial(reserve, quota_claims.create()),
        FEED: partial(feed.follow_rows, service),
        CHECK: database_check_handler(service.node),
    }
    if shards is not None:
        own[SHARD] = ShardingHandler(service, shards, ShardCopier(service.node, shards.peers, repair.sender.files))
    app = service.node.app(handlers, replicating, {**repair.handlers, **own}, repair.partitions.is_lost)
    for reports in filter(None, (service.reports, service.shard_reports)):
        app.resources.callback(reports.close)
    return app


@reads(ContainerServerSettings)
def app_factory(global_conf: dict[str, str], **local_conf: str) -> BackendApp:
    """Creates the application for PasteDeploy. Raises ConfigError."""
    settings = settings_for(ContainerServerSettings, global_conf, local_conf)
    cluster = load_cluster(swift_dir_of(global_conf))
    server = settings_for(ServerSettings, global_conf, {})
    is_handoff = _handoffs(cluster, server.bind_ip, server.bind_port or ROLE_PORTS["container-server"])
    clock, ring = SystemClock(), ReloadingRing(cluster.swift_dir / "container.ring.gz")
    timeouts = Timeouts(settings.conn_timeout, settings.node_timeout)
    calls = NodeClient(
        "container-server",
        timeouts,
        ConnectionPool(current_identity()),
        unresponsive=UnresponsiveServers.of(current_identity()),
    )
    shards = ShardUpkeep(calls, lambda: ring.current, cluster.secrets, clock)
    account_ring = ReloadingRing(cluster.swift_dir / "account.ring.gz")
    accounts = _account_nodes(cluster, account_ring)
    batches = BatchReports(AccountRows(calls), lambda: account_ring.current, cluster.secrets)
    return make_app(
        settings, cluster, clock, account_nodes=accounts, is_handoff=is_handoff, shards=shards, batches=batches
    )


def _account_nodes(cluster: Cluster, ring: ReloadingRing) -> Callable[[str], Sequence[UpdateTarget]]:
    def nodes(account: str) -> Sequence[UpdateTarget]:
        current = ring.current
        partition = current.partition(cluster.secrets.digest(account))
        return targets_of(current.primaries(partition), partition)

    return nodes


def _handoffs(cluster: Cluster, bind_ip: str, port: int) -> Callable[[str, int], bool]:
    """Returns a function that tells whether a local drive is a handoff for a partition, by the current ring."""
    ring = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    addresses = local_addresses(bind_ip)
    seen: list[tuple[Ring, dict[str, Device]]] = []

    def is_elsewhere(device: str, partition: int) -> bool:
        current = ring.current
        if not seen or seen[0][0] is not current:
            seen[:] = [(current, local.served_devices(current, addresses, port))]
        return local.is_handoff(current, seen[0][1], device, partition)

    return is_elsewhere


def _put(service: ContainerService, request: Request) -> Response:
    path = request.backend_path(4, 5)
    if path.obj is not None:
        return rows.put_row(service, request, path)
    service.node.check_free_space(path, request)
    if shard_range.is_of_ranges(request.header):
        return shards.put_shard_ranges(service, request, path)
    return put.put_container(service, request, path)


def _delete(service: ContainerService, request: Request) -> Response:
    path = request.backend_path(4, 5)
    if path.obj is not None:
        return rows.delete_row(service, request, path)
    return put.delete_container(service, request, path)


def _sender(connect_timeout_s: float) -> Send:
    """Returns a Send function with its own connection pool, which is filled after the fork."""
    pool = ConnectionPool(current_identity())

    def send(node: UpdateTarget, target: str, headers: list[tuple[str, str]], timeout_s: float) -> int:
        framed = [("Host", format_address((node.host, node.port))), *headers, ("Content-Length", "0")]
        head, _ = request(
            pool,
            node.host,
            node.port,
            "PUT",
            target,
            framed,
            connect_timeout_s=connect_timeout_s,
            timeout_s=timeout_s,
            max_body_bytes=_RESPONSE_BYTES_MAX,
        )
        return head.status

    return send
