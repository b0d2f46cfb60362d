"""The daemon processes: discovery of the daemons, construction of their Runners, and the process's main function.

One process can run several daemons; `objstore up` runs all daemons of a node, or of all its nodes, in one. The entry
points of the group objstore.daemon list the daemons. The first word of a daemon's name selects the ini file that
contains its section.
"""

import logging
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from objstore.admin.node import time_keeper
from objstore.admin.node.assembly import internal_pipeline, user_pipeline
from objstore.admin.node.rollback_watch import guard_process
from objstore.admin.node.serve import open_log, priority_of
from objstore.admin.node.watchdog import spawn_watchdog
from objstore.backend.daemon.activity import NodeActivity
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import EVERYTHING, PassReport, PassScope
from objstore.backend.daemon.runner import Runner, Schedule
from objstore.backend.daemon.settings import DaemonSettings, kind_of
from objstore.backend.daemon.worker_share import WorkerShare, devices_of
from objstore.backend.peers.waker import DriveWaker
from objstore.cluster.local.identity import identity_of, storage_identity
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.http.client.peer_identity import calling_as, current_identity
from objstore.proxy.middleware.monitoring.statsd import sender_of
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.config.report import daemon_settings
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.disk.drive_health import DRIVES
from objstore.runtime.disk.guarded_devices import GuardedDevices
from objstore.runtime.process.combined import combined
from objstore.runtime.process.priority import Priority, like_servers, lower_priority
from objstore.runtime.process.supervisor import CannotStart
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs

ROLE = "daemons"
_REPAIRING = ("account-replicator", "container-replicator", "object-replicator", "object-reconstructor")
_log = logging.getLogger("objstore.daemons")


@dataclass(frozen=True, slots=True)
class DaemonPlan:
    """A daemon with validated settings. `server` is the file that contains its section."""

    name: str
    settings: DaemonSettings
    server: ServerFile


def names() -> tuple[str, ...]:
    """Returns the names of all installed daemons."""
    return installed().names(DAEMON_GROUP)


def role_of(name: str) -> str:
    """Returns the role of the daemon's server, such as object-server for object-updater."""
    return f"{kind_of(name)}-server"


def plans(servers: Iterable[ServerFile], wanted: Iterable[str] | None = None) -> list[DaemonPlan]:
    """Returns the daemons that the servers' files configure.

    `wanted` selects names, or all if None. Raises ConfigError.
    """
    found: list[DaemonPlan] = []
    problems: list[ConfigProblem] = []
    by_role = {server.role: server for server in servers}
    for name in names() if wanted is None else wanted:
        server = by_role.get(role_of(name))
        if server is None:
            continue
        settings_class = installed().settings_class(DAEMON_GROUP, name)
        assert settings_class is not None and issubclass(settings_class, DaemonSettings), name
        settings, wrong = daemon_settings(server.ini, name, settings_class)
        problems += wrong
        found.append(DaemonPlan(name, settings, server))
    if problems:
        raise ConfigError(problems)
    return found


def node_programs(
    servers: Sequence[ServerFile], log_directory: Path, only: Sequence[str] | None = None
) -> list[Program]:
    """Returns one Program per node, which runs all of that node's daemons, or `only` these. Raises ConfigError."""
    nodes: dict[str, list[ServerFile]] = {}
    for server in servers:
        if server.node != PROXY_NODE:
            nodes.setdefault(server.node, []).append(server)
    found = []
    for node, files in nodes.items():
        wanted = plans(files, only)
        if wanted:
            found.append(Program(ROLE, node, partial(serve, wanted, EVERYTHING, log_directory)))
    return found


def one_process(guests: Sequence[Program], servers: Sequence[ServerFile], log_directory: Path) -> Program:
    """Returns a Program that runs the background programs of several nodes, each with its usual log file.

    Raises ConfigError.
    """
    wanted = [plan for server in servers for plan in plans([server])]
    host = Program(ROLE, PROXY_NODE, partial(_host, wanted, log_directory))
    return combined([host, *(replace(guest, run=partial(_run_labelled, guest.run)) for guest in guests)])


def _host(wanted: Sequence[DaemonPlan], log_directory: Path, worker: Worker) -> None:
    """Sets the priority and the logs of the shared process. What no guest has logged goes to daemons.log."""
    refused = lower_priority([_priority(plan) for plan in wanted])
    logs.log_by_name(log_directory, lambda: green.label() or ROLE, wanted[0].server.settings.log_level)
    for problem in refused:
        _log.warning("%s", problem)
    worker.ready()
    worker.wait_for_stop()


def _priority(plan: DaemonPlan) -> Priority:
    """Returns a daemon's configured priority. With prefer = repair, those that restore redundancy do not yield."""
    configured = priority_of(plan.settings)
    with suppress(ConfigError):  # runner() reports it.
        if plan.name in _REPAIRING and load_cluster(Path(_section_server_settings(plan).swift_dir)).prefers_repair:
            return like_servers(configured)
    return configured


def _run_labelled(run: Callable[[Worker], None], worker: Worker) -> None:
    role, node, _ = worker.program.name
    green.set_label(role if node == PROXY_NODE else f"{role}-{node}")
    run(worker)


def shares(plan: DaemonPlan, scope: PassScope) -> list[WorkerShare | None]:
    """Returns a share for each worker process of a daemon that runs under its own command.

    There are as many workers as the settings specify, but at most one per drive. The result is [None] for a single
    process that does all the work. Raises ConfigError.
    """
    section = _section_server_settings(plan)
    with storage_identity(replace(plan.server, settings=section), load_cluster(Path(section.swift_dir))):
        names = GuardedDevices(section.devices, section.mount_check).all_names
    try:
        count = min(plan.settings.worker_count, len(devices_of(scope, names())))
    except OSError:
        count = 1  # The daemon itself reports the problem with its drives.
    return [WorkerShare(index, count, names) for index in range(count)] if count > 1 else [None]


def serve(
    wanted: Sequence[DaemonPlan],
    scope: PassScope,
    log_directory: Path | None,
    worker: Worker,
    *,
    share: WorkerShare | None = None,
) -> None:
    """Runs in the child process until the supervisor stops it. Raises CannotStart.

    share: This process's part of the work, if the daemon has several workers.
    """
    if not worker.is_guest:
        refused = lower_priority([_priority(plan) for plan in wanted])
        open_log(wanted[0].server, log_directory, worker.program.role)
        for problem in refused:
            _log.warning("%s", problem)
    green.patch_sockets()
    recon_cache, _, swift_dir = _watched_places(wanted[0])
    time_keeper.start(swift_dir, recon_cache)
    guard_process(swift_dir)
    time_keeper.follow_peers(swift_dir)
    runners = [runner(plan, share) for plan in wanted]
    activity_in = cache(_activity)
    activities = [activity_in(*_watched_places(plan)) for plan in wanted]
    tasks = [green.spawn(each.run_forever, scope, seen) for each, seen in zip(runners, activities, strict=True)]
    tasks += [green.spawn(each.watch) for each in set(activities)]
    watchdog = spawn_watchdog()
    _log.info("running node=%s daemons=%s", worker.program.node, ",".join(plan.name for plan in wanted))
    worker.ready()
    worker.wait_for_stop()
    stops = [green.spawn(each.stop) for each in runners]
    for stop in stops:
        stop.join()
    for task in (*tasks, *([watchdog] if watchdog else [])):
        task.kill()
    time_keeper.stop()
    _log.info("stopped node=%s", worker.program.node)


def run_once(plan: DaemonPlan, scope: PassScope, share: WorkerShare | None) -> PassReport:
    """Runs one pass. Raises CannotStart."""
    recon_cache, _, swift_dir = _watched_places(plan)
    with time_keeper.following(swift_dir, recon_cache):
        return runner(plan, share).run_once(scope)


def _watched_places(plan: DaemonPlan) -> tuple[Path, Path, Path]:
    section = _section_server_settings(plan)
    recon_cache, devices = plan.settings.recon_directory, Path(section.devices)
    return recon_cache.resolve(), devices.resolve(), Path(section.swift_dir).resolve()


def _activity(recon_cache: Path, devices: Path, swift_dir: Path) -> NodeActivity:
    cluster = load_cluster(swift_dir)
    with calling_as(identity_of(cluster)):
        return NodeActivity(DriveWaker.of(cluster, ROLE), recon_cache, str(devices), swift_dir)


def runner(plan: DaemonPlan, share: WorkerShare | None = None) -> Runner[Any]:
    """Builds a daemon's pass and its Runner. Raises CannotStart if swift.conf or a ring cannot be used."""
    section = _section_server_settings(plan)
    clock = SystemClock()
    DRIVES.configure(section.drive_timeout, plan.settings.recon_directory)
    factory: Callable[..., Any] | None = installed().load(DAEMON_GROUP, plan.name)
    assert factory is not None
    try:
        cluster: Cluster = load_cluster(Path(section.swift_dir))
        with storage_identity(replace(plan.server, settings=section), cluster):
            identity = current_identity()
            as_daemon = calling_as(identity)  # A pass may build a pipeline after its factory has returned.
            devices = GuardedDevices(section.devices, section.mount_check)
            DRIVES.report_to(plan.settings.recon_directory, devices.root)
            the_pass = factory(
                DaemonContext(
                    plan.name,
                    plan.settings,
                    cluster,
                    devices,
                    (section.bind_ip, section.bind_port or ROLE_PORTS[plan.server.role]),
                    clock,
                    plan.server.ini.own_pairs_only,
                    partial(as_daemon(internal_pipeline), plan.server.ini, Path(section.swift_dir)),
                    partial(as_daemon(user_pipeline), Path(section.swift_dir)),
                )
            )
    except ConfigError as error:
        raise CannotStart([str(problem) for problem in error.problems], is_temporary=error.is_temporary) from None
    except RingFileError as error:
        raise CannotStart([str(error)]) from None
    statsd = sender_of(section)
    schedule = _schedule(plan.settings, share.count if share else 1)
    schedule = replace(schedule, moves_data=plan.name.endswith(("-replicator", "-reconstructor")))
    return Runner(
        the_pass,
        schedule,
        clock,
        statsd=statsd,
        share=share,
        drives_root=devices.root,
        refusal_count=lambda: identity.refusals.count,
    )


def _schedule(settings: DaemonSettings, workers: int) -> Schedule:
    """Returns the schedule of one worker. The limits are divided, so that all workers together stay within them."""
    rate = replace(settings.rate, per_second=settings.rate.per_second / workers)
    return Schedule(
        settings.interval,
        settings.concurrency_among(workers),
        rate,
        settings.recon_directory,
        settings.cpu_percent / workers,
        settings.is_strict("cpu_percent"),
    )


def _section_server_settings(plan: DaemonPlan) -> ServerSettings:
    """Returns [DEFAULT] with the overrides in the daemon's own section, such as devices, mount_check and swift_dir."""
    pairs = plan.server.ini.own_pairs(plan.name)
    settings, _ = ServerSettings.from_pairs({key: pairs[key] for key in pairs if key in ServerSettings.keys()})
    return settings
