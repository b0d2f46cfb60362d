"""The supervised server process, which builds the application from its ini file and serves it until it is stopped."""

import logging
import socket
import ssl
import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.admin.node import certificates, time_keeper
from objstore.admin.node.activity import ProxyActivity
from objstore.admin.node.admission import admission_of
from objstore.admin.node.assembly import build
from objstore.admin.node.config_lease import ConfigLease
from objstore.admin.node.identity import server_identity
from objstore.admin.node.rollback_watch import guard_process
from objstore.admin.node.site import SiteGuard
from objstore.admin.node.usage import count_usage, with_limits
from objstore.admin.node.waking import waking_for_clients
from objstore.admin.node.watchdog import spawn_watchdog
from objstore.backend.consistency import leases, quota_claims
from objstore.backend.peers.waker import DriveWaker
from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import drive_paths
from objstore.cluster.local.servers import ServerFile
from objstore.core.limits import Limits
from objstore.http.client.pool import ConnectionPool
from objstore.http.protocol.head import BACKEND_LIMITS, HeadLimits
from objstore.http.server import console_channel
from objstore.http.server.gateways import TrustedGateways
from objstore.http.server.limits import ServerLimits
from objstore.http.server.listener import Server
from objstore.http.telemetry import request_counts
from objstore.http.telemetry.request_counts import GAUGE_INTERVAL_S, RequestCounts
from objstore.http.telemetry.request_history import RequestHistory
from objstore.http.wsgi.environ import Recorder, WSGIApp
from objstore.object.consistency import write_notes
from objstore.proxy.middleware.monitoring.activity import feed as request_feed
from objstore.proxy.middleware.monitoring.activity import losses
from objstore.proxy.middleware.monitoring.metrics import Metrics, ScrapeRenderer
from objstore.proxy.middleware.monitoring.node_metrics import NodeMetrics, StorageMetricSources
from objstore.proxy.middleware.monitoring.recon_drives import ReconDrives
from objstore.proxy.middleware.monitoring.request_metrics import RequestMetrics
from objstore.proxy.middleware.monitoring.statsd import sender_of
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.priority import PrioritySettings
from objstore.runtime.config.server import CLIENT_FACING_ROLES
from objstore.runtime.disk.drive_health import DRIVES
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.server_certificate import UnusableCertificate, load_pair
from objstore.runtime.process import shutdown
from objstore.runtime.process.priority import Priority, set_priority
from objstore.runtime.process.supervisor import CannotStart
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.shared_memory import generations, pacing
from objstore.runtime.shared_memory.connection_shares import ConnectionShare, ConnectionShares
from objstore.runtime.telemetry import logs

_log = logging.getLogger("objstore.serve")


def programs(
    servers: Iterable[ServerFile],
    log_directory: Path | None = None,
    history: Path | None = None,
    lease: ConfigLease | None = None,
    directory: ClusterDirectory | None = None,
) -> list[Program]:
    """Returns one Program for each worker of each server.

    log_directory: The directory with one log file per role and node. If it is None, each server's settings apply.
    history: The file that stores the proxy's request history of the last 24 hours, or None to keep no history.
    lease: The lease without which the proxy and the console refuse clients, or None if they need none.
    directory: The directory with the proxy's limits and its usage ledger, or None for a proxy without them.
    """
    # The shared memory is created before the fork, so that all workers see each other's changes.
    generations.create()
    leases.create()
    quota_claims.create()
    losses.shared_rows()
    pacing.create()
    servers = tuple(servers)
    _connect_console(servers)
    found = []
    for server in servers:
        request_counts.share(server.role, server.node)
        shares = ConnectionShares(server.settings.workers) if server.settings.workers > 1 else None
        has_notes = server.role == "object-server" and server.settings.workers > 1
        shared_notes = write_notes.shared_notes() if has_notes else None
        history_file = history if server.role == "proxy-server" else None
        for index in range(server.settings.workers):
            found.append(
                Program(
                    server.role,
                    server.node,
                    partial(
                        serve,
                        server,
                        log_directory,
                        history_file,
                        shares=shares,
                        shared_notes=shared_notes,
                        lease=lease,
                        directory=directory,
                    ),
                    index=index,
                    device=_devices(server),
                    addresses=(server.address,),
                    origin=server.origin,
                    backlog=server.settings.backlog,
                    is_dual_stack=server.settings.dual_stack is True and server.role in CLIENT_FACING_ROLES,
                    grace_s=server.settings.graceful_timeout,
                    serves_clients=server.role in CLIENT_FACING_ROLES,
                )
            )
    return found


def _connect_console(servers: Iterable[ServerFile]) -> None:
    """Lets the console forward its pages' requests to the proxy, unless that would bypass a load balancer or TLS."""
    by_role = {server.role: server for server in servers}
    proxy, console = by_role.get("proxy-server"), by_role.get("console")
    if proxy is None:
        return
    has_same_tls = console is not None and bool(console.settings.cert_file or not proxy.settings.cert_file)
    console_channel.configure(proxy.address, is_open=has_same_tls and not proxy.settings.require_proxy_protocol)


def serve(
    server: ServerFile,
    log_directory: Path | None,
    history_file: Path | None,
    worker: Worker,
    shares: ConnectionShares | None = None,
    shared_notes: write_notes.SharedNotes | None = None,
    lease: ConfigLease | None = None,
    directory: ClusterDirectory | None = None,
) -> None:
    """Runs in the child process until the supervisor stops it. Raises CannotStart."""
    if not worker.is_guest:
        refused = set_priority(priority_of(server.settings))
        open_log(server, log_directory)
        for problem in refused:
            _log.warning("%s", problem)
    green.patch_sockets()
    if server.role != "console":
        time_keeper.start(server.swift_dir, server.recon_cache)
        guard_process(server.swift_dir, lease)
    if directory is not None and server.role not in CLIENT_FACING_ROLES:
        with suppress(OSError):  # A node without its cache still serves.
            Fs().make_directories(str(server.recon_cache))
    DRIVES.configure(server.settings.drive_timeout, server.recon_cache)
    counts, stop = request_counts.begin(server.role, server.node), green.Future()
    feed = request_feed.begin() if server.role == "proxy-server" else None
    try:
        with server_identity(server, server.recon_cache) as with_gate, shutdown.collecting() as shutdown_hooks:
            if feed is not None and directory is not None:
                count_usage(directory, feed)
            with write_notes.using(shared_notes):
                app, notes = build(server.ini, server.role)
            app = with_metrics(with_gate(app), server, counts)
            cluster = load_cluster(server.swift_dir)
            waker = DriveWaker.of(cluster, server.role) if server.role == "proxy-server" else None
        records = NodeRecords.beside(server.swift_dir, cluster.recording, str(server.recon_cache))
        activity = None if feed is None else ProxyActivity(feed, records, app)
        if server.role == "proxy-server" and directory is not None:
            app = SiteGuard(with_limits(app, directory), directory, server.ini).__call__
        if waker is not None:
            app = waking_for_clients(app, waker)
        if lease is not None and server.role in CLIENT_FACING_ROLES:
            app = lease.guarding(app, server.role, stop)
        tls = tls_context(server)
    except ConfigError as error:
        raise CannotStart([str(problem) for problem in error.problems], is_temporary=error.is_temporary) from None
    if worker.program.index == 0:
        for note in (*server.notes, *notes):
            _log.warning("%s", note)
    if server.role == "proxy-server":
        time_keeper.follow_peers(server.swift_dir)
    (sock,) = worker.sockets.values()
    # In a proxy, the proxy-logging filter counts client requests in more detail.
    recorder = None if server.role in CLIENT_FACING_ROLES else counts.note
    share = None if shares is None else ConnectionShare(shares, worker.program.index)
    http = http_server(server, sock, app, tls, cluster.limits, recorder, share)
    if activity is not None:
        activity.start(serves_targets=worker.program.index == 0)
    task = green.spawn(http.serve)
    green.spawn(_update_gauges, http, counts)
    history = None if history_file is None else RequestHistory(history_file, counts, time.time)
    if history is not None:
        green.spawn(_keep_history, history, counts)
    if tls is not None:
        renews = server.role == "proxy-server" and worker.program.index == 0
        green.spawn(certificates.keep_current, server, tls, renews=renews, reloader=certificates.loaded(server, tls))
    spawn_watchdog()
    green.sleep(0)
    _log.info(
        "serving role=%s node=%s address=%s:%d worker=%d",
        server.role,
        server.node,
        *server.address,
        worker.program.index,
    )
    worker.ready()
    worker.wait_for_stop()
    stop.set()
    http.drain(worker.grace_s)
    sock.close()  # Once no process has the socket, new clients are refused instead of left waiting.
    task.join()
    if activity is not None:
        activity.stop()
    shutdown.run(shutdown_hooks)
    time_keeper.stop()
    counts.count()
    if history is not None:
        _add(history, counts, is_end=True)
    _log.info("stopped role=%s node=%s worker=%d", server.role, server.node, worker.program.index)


def priority_of(settings: PrioritySettings) -> Priority:
    return Priority(settings.nice_priority, settings.ionice_class, settings.ionice_priority)


def with_metrics(app: WSGIApp, server: ServerFile, counts: RequestCounts) -> WSGIApp:
    """Wraps a storage server's application so that it serves /metrics and reports its requests to StatsD.

    A proxy uses filters instead: proxy-logging knows what clients see, and the metrics filter checks authorization.
    """
    if server.role in CLIENT_FACING_ROLES:
        return app
    settings = server.settings
    disks = ReconDrives(server.devices, settings.mount_check)
    node = NodeMetrics(
        server.swift_dir,
        Path(settings.cert_file) if settings.cert_file else None,
        StorageMetricSources(server.role.removesuffix("-server"), server.recon_cache, disks),
    )
    with_page, statsd = Metrics(app, ScrapeRenderer(counts, node)), sender_of(settings)
    return with_page if statsd is None else RequestMetrics(with_page, statsd, server.role)


def _update_gauges(http: Server, counts: RequestCounts) -> None:
    """Updates the gauges periodically for the life of the process."""
    while True:
        threads, jobs = green.ThreadPool.load()
        counts.count(lambda: green.sleep(0))
        counts.gauge((http.connection_count, len(http.parked), ConnectionPool.idle_in_all(), threads, jobs))
        green.sleep(GAUGE_INTERVAL_S)


def _keep_history(history: RequestHistory, counts: RequestCounts) -> None:
    """Saves the request history periodically for the life of the process."""
    while True:
        green.sleep(GAUGE_INTERVAL_S)
        if history.is_due():
            _add(history, counts)


def _add(history: RequestHistory, counts: RequestCounts, *, is_end: bool = False) -> None:
    add = partial(history.add, counts.totals(lambda: green.sleep(0)), is_end=is_end)
    try:
        green.ThreadPool(1).run(add)
    except OSError as error:
        _log.warning("cannot save the request history of the last minute: %s", error)


def http_server(
    server: ServerFile,
    sock: socket.socket,
    app: WSGIApp,
    tls: ssl.SSLContext | None,
    limits: Limits,
    note: Recorder | None = None,
    share: ConnectionShare | None = None,
) -> Server:
    """Returns the HTTP server for an application, configured by the [DEFAULT] section of its file.

    sock: A bound, listening socket.
    limits: The cluster's limits.
    note, share: See Server.
    """
    return Server(
        sock,
        app,
        limits=_limits(server, limits),
        logger=logging.getLogger(f"objstore.{server.role}"),
        tls=tls,
        requires_proxy_line=server.settings.require_proxy_protocol,
        gateways=_gateways(server),
        admission=admission_of(server),
        note=note,
        share=share,
    )


def _gateways(server: ServerFile) -> TrustedGateways | None:
    networks = server.settings.trusted_gateways
    console = console_channel.channel_to(server.address)
    return TrustedGateways(networks, console) if (networks or console) and server.role in CLIENT_FACING_ROLES else None


def open_log(server: ServerFile, log_directory: Path | None, role: str = "") -> None:
    """Directs this process's log to its destination. `role` names the process if it is not the server itself."""
    if log_directory is not None:
        role = role or server.role
        name = role if server.node == "-" else f"{role}-{server.node}"
        logs.log_to_file(log_directory / f"{name}.log", server.settings.log_level)
    elif server.settings.log_file:
        logs.log_to_file(Path(server.settings.log_file), server.settings.log_level)
    else:
        logs.log_to_stderr(server.settings.log_level)


def tls_context(server: ServerFile) -> ssl.SSLContext | None:
    """Returns the TLS context for cert_file and key_file, or None if unset.

    Raises CannotStart if they cannot be loaded.
    """
    if not server.settings.cert_file:
        return None
    try:
        return load_pair(server.settings.cert_file, server.settings.key_file)
    except UnusableCertificate as error:
        where = f"{server.ini.path}: [DEFAULT] cert_file = {server.settings.cert_file!r}"
        raise CannotStart(
            [f"{where}: expected a matching certificate and key in unencrypted PEM files: {error}"]
        ) from None


def _limits(server: ServerFile, limits: Limits) -> ServerLimits:
    settings = server.settings
    return ServerLimits(
        head=_head_limits(HeadLimits() if server.role in CLIENT_FACING_ROLES else BACKEND_LIMITS, limits),
        client_timeout_s=settings.client_timeout,
        body_bytes_per_s=settings.client_min_rate,
        keepalive_timeout_s=settings.keepalive_timeout,
        max_connections=settings.max_clients,
    )


def _head_limits(default: HeadLimits, limits: Limits) -> HeadLimits:
    """Returns the default limits, extended by what the operator allows in swift.conf."""
    longer = max(0, limits.max_header_size - Limits().max_header_size)
    count = default.header_count + limits.extra_header_count
    return replace(
        default,
        line_bytes=default.line_bytes + longer,
        header_count=count,
        total_bytes=default.total_bytes * count // default.header_count + longer,
    )


def _devices(server: ServerFile) -> str:
    """Returns the names of a storage server's drives, for display in the status."""
    return "" if server.role in CLIENT_FACING_ROLES else ",".join(path.name for path in drive_paths(server))
