"""The status of one running cluster directory, from which admin/reports/ builds that of the whole cluster.

It combines the reports of the supervisor, the daemons and the drives with the resulting health.
"""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

from objstore.backend.daemon import recon
from objstore.backend.daemon.event_backlogs import EventBacklog, event_backlogs
from objstore.backend.daemon.move_reports import MoveReport, move_reports
from objstore.backend.daemon.replication_lags import ReplicationLag, replication_lags
from objstore.backend.daemon.sharding_reports import ShardingReport, sharding_reports
from objstore.cluster.configuration.agreement import config_problems, local_summary
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import damaged_files
from objstore.cluster.health.diagnosis import RequestImpact, health_fields, request_impact
from objstore.cluster.health.known_losses import read_losses
from objstore.cluster.health.rules import (
    ClusterHealth,
    ClusterSnapshot,
    HealthProblem,
    ProcessSnapshot,
    certificate_problem,
    config_problem,
    damaged_file_problem,
    event_problem,
    health_problems,
    lag_problem,
    sharding_problem,
)
from objstore.cluster.local.servers import PROXY_NODE, recon_directories, scan_servers
from objstore.cluster.setup.linked_drives import links
from objstore.cluster.status.certificates import certificate_findings
from objstore.cluster.status.clock import clock_lead_s, clock_problems
from objstore.cluster.status.collect import ProbedDrives, gather
from objstore.cluster.status.damage import damage_problems, unmoved_problem
from objstore.cluster.status.policies import configured_policies, fragment_problems
from objstore.cluster.status.progress import FillProgress, drive_progress
from objstore.cluster.status.site import site_problems, site_summary
from objstore.cluster.status.upgrade import upgrade_problems
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.disk import presence
from objstore.runtime.disk.minio_drives import awaiting_retry
from objstore.runtime.net.listen import local_host
from objstore.runtime.process import control


@dataclass(frozen=True, slots=True)
class Status:
    """The status of a cluster.

    supervisor: The supervisor's response to "status", with a row for each process.
    daemons: A row for each daemon of each node.
    reasons: The health problems, the most severe first.
    events: The backlogs of the event targets to which this machine delivers, each with its node.
    lags: The same for the destinations of replicated buckets.
    moves: The containers that this machine is moving to another storage policy.
    progress: The progress of this machine's drives that receive data, by node and drive.
    """

    supervisor: control.Message
    daemons: list[dict[str, Any]]
    facts: ClusterSnapshot
    reasons: list[HealthProblem]
    events: list[tuple[str, EventBacklog]] = field(default_factory=list)
    moves: list[MoveReport] = field(default_factory=list)
    progress: dict[tuple[str, str], FillProgress] = field(default_factory=dict)
    lags: list[tuple[str, ReplicationLag]] = field(default_factory=list)

    @property
    def verdict(self) -> ClusterHealth:
        return ClusterHealth(health_fields(self.reasons, self.impact)["verdict"])

    @property
    def impact(self) -> RequestImpact:
        facts = self.facts
        return request_impact(
            self.reasons,
            facts.copies,
            facts.writable,
            has_proxy=facts.has_proxy,
            largest_upload_bytes=facts.largest_upload_bytes,
        )


def affects_node_state(process: ProcessSnapshot) -> bool:
    """Returns whether a process counts when deciding if its storage node is running.

    Daemons that are starting do not. The nodes of a directory can share one daemon process, which is replaced whenever
    any of them is stopped or started. Neither do the replacements of a reload.
    """
    return (
        process.node != "-" and not process.is_replacement and (process.role, process.state) != ("daemons", "starting")
    )


def cluster_status(
    directory: ClusterDirectory, supervisor: control.Message, *, is_local: bool = False, probed: ProbedDrives = "all"
) -> Status:
    """Collects the status. Blocks for as long as gather() does.

    It raises nothing. Anything that cannot be determined is reported as a health problem. `is_local` leaves out
    the other machines.
    """
    daemons, started_s = daemon_rows(directory), supervisor.get("started_s", 0.0)
    # After a reboot, a new daemon often has the pid of the one whose report it has yet to replace.
    current = [row for row in daemons if not isinstance(row.get("started"), float) or row["started"] >= started_s]
    own_name = "".join(directory.node_names()[:1]) if presence.exists(directory.members_file) else ""
    with ThreadPoolExecutor(1) as pool:
        certificates = pool.submit(lambda: list(_certificate_problems(directory, supervisor, own_name)))
        facts = gather(
            directory, supervisor["processes"], current, is_local=is_local, probed="local" if is_local else probed
        )
    facts, now_s = replace(facts, started_s=started_s), time.time()
    events = _latest_reports(directory, partial(event_backlogs, now_s=now_s), lambda queue: queue.target)
    lags = _latest_reports(
        directory, partial(replication_lags, now_s=now_s), lambda lag: lag.bucket + " " + lag.destination
    )
    sharding = _latest_reports(directory, partial(sharding_reports, now_s=now_s), lambda report: report.bucket)
    late = [problem for node, queue in events if (problem := event_problem(node, queue, now_s, started_s)) is not None]
    configs = dict(sorted({**facts.others.configs, own_name: local_summary(directory)}.items()))
    lead_s = clock_lead_s(directory)
    reasons = [
        *clock_problems(lead_s, own_name),
        *health_problems(facts, now_s - max(lead_s, 0.0)),  # A jump of the clock makes no pass late.
        *fragment_problems(configured_policies(directory), facts.reconstruction),
        *_takeover_problems(directory, facts, own_name),
        *upgrade_problems(directory, own_name),
        *damage_problems(facts, read_losses(directory)),
        *certificates.result(),
        *late,
        *site_problems(site_summary(directory)),
        *filter(None, (lag_problem(node, lag, now_s - started_s) for node, lag in lags)),
        *filter(None, (sharding_problem(node, report) for node, report in sharding)),
        *(config_problem(node, text) for node, text in config_problems(configs)),
        *(damaged_file_problem(own_name, each.describe(directory.etc)) for each in damaged_files(directory.etc)),
    ]
    reasons.sort(key=lambda reason: reason.severity is not ClusterHealth.DATA_AT_RISK)
    running = {process.node for process in facts.processes if process.state == "ready"}
    caches = {node: path for node, path in recon_directories(directory).items() if node in running}
    progress = drive_progress(caches, facts.disks, now_s)
    return Status(supervisor, daemons, facts, reasons, events, _moves(directory, now_s), progress, lags)


def _takeover_problems(directory: ClusterDirectory, facts: ClusterSnapshot, node: str) -> Iterator[HealthProblem]:
    with suppress(OSError):  # Other problems name a directory that cannot be read.
        if folder := awaiting_retry(links(directory).values(), has_markers=any(disk.damaged for disk in facts.disks)):
            yield unmoved_problem(node, folder)


def _certificate_problems(
    directory: ClusterDirectory, supervisor: control.Message, node: str
) -> Iterator[HealthProblem]:
    """Yields the problems of the running proxy and console. A certificate that they share is reported once."""
    running, seen = {row["role"] for row in supervisor["processes"] if row["state"] == "ready"}, set()
    with suppress(ConfigError):  # gather() reports it.
        for server in (each for each in scan_servers(directory) if each.node == PROXY_NODE and each.role in running):
            address = local_host(server.address[0]), server.address[1]
            for finding in certificate_findings(address, server.settings, datetime.now(UTC)):
                if finding not in seen:
                    seen.add(finding)
                    yield certificate_problem(node, server.role, finding.text, is_rejected=finding.is_rejected)


def _moves(directory: ClusterDirectory, now_s: float) -> list[MoveReport]:
    """Returns the latest report about each container that is being moved."""
    found = []
    for path in recon_directories(directory).values():
        with suppress(OSError):
            found += move_reports(recon.read(recon.recon_file(path, "container")), now_s)
    found.sort(key=lambda move: (move.account, move.container, move.reported_s))
    return list({(move.account, move.container): move for move in found}.values())


def _latest_reports[R: (EventBacklog, ReplicationLag, ShardingReport)](
    directory: ClusterDirectory, parse: Callable[[dict[str, Any]], list[R]], subject: Callable[[R], str]
) -> list[tuple[str, R]]:
    """Returns the latest report about each subject, with its node. A node that was stopped leaves an older one."""
    found = []
    for node, path in recon_directories(directory).items():
        with suppress(OSError):
            found += [(node, each) for each in parse(recon.read(recon.recon_file(path, "container")))]
    found.sort(key=lambda pair: (subject(pair[1]), pair[1].reported_s))
    return list({subject(each): (node, each) for node, each in found}.values())


def daemon_rows(directory: ClusterDirectory) -> list[dict[str, Any]]:
    """Returns the report of every daemon of every node (daemon/runner.py), with its name and node. A node whose recon
    file cannot be read is left out, and so is an entry with a damaged name, which no daemon would ever renew."""
    rows, known = [], installed().names(DAEMON_GROUP)
    for node, path in recon_directories(directory).items():
        try:
            entries = recon.read(recon.recon_file(path, recon.DAEMONS))
        except OSError:
            continue
        rows += [
            {**entry, "daemon": name, "node": node}
            for name, entry in sorted(entries.items())
            if isinstance(entry, dict) and name.partition(" #")[0] in known
        ]
    return rows
