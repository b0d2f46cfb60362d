"""The status of a whole cluster as JSON values, merged from every node's node_report() into one health result."""

import contextlib
import time
from collections.abc import Collection, Iterator, Mapping, Sequence, Set
from dataclasses import asdict, dataclass, replace
from itertools import chain
from operator import itemgetter
from typing import Any

from objstore.admin.fan_out import NodeResponses, query_other_nodes
from objstore.admin.reports.node_report import node_report, reason_to_json
from objstore.backend.daemon.reconstruction_report import ReconstructionReport, combined_report
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.availability import DrivePlace
from objstore.cluster.health.diagnosis import RELIEF_STEP, cause_indexes, drive_of, health_fields, request_impact
from objstore.cluster.health.rules import (
    STATE_UNKNOWN,
    ClusterHealth,
    ClusterSnapshot,
    HealthProblem,
    MissingReplicas,
    RingChange,
    StaleReplicas,
    health_problems,
    naming_coordinator,
)
from objstore.cluster.local.consistency_settings import strong_rings
from objstore.cluster.state.change_steps import steps_of
from objstore.cluster.state.members import NODES_MAX
from objstore.cluster.state.members import read as read_members
from objstore.cluster.status.changes import change_row, local_change, space_returns
from objstore.cluster.status.collect import available_replica_counts, load_rings_in
from objstore.cluster.status.consistency import consistency
from objstore.cluster.status.disks import disks_in, shared_disk_rows
from objstore.cluster.status.policies import configured_policies, fragment_problems, hides_stale_replicas, policy_status
from objstore.cluster.status.progress import FillProgress, progress_of, progress_rows
from objstore.cluster.status.report import cluster_status
from objstore.cluster.status.site import site_summary
from objstore.cluster.status.transfers import backfill_risks, is_planned_backfill
from objstore.cluster.status.verification import VerificationSummary, combined_verification, verification_in
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.process import control

RESPONSE_TIMEOUT_S = 5.0
"""The deadline for all other nodes together. A report takes up to three seconds if a drive stalls."""
_LIST_MAX = 10_000
_TEXT_MAX = 4096
_BACKFILL, _DAMAGED = "votes", "damaged"
_RECOUNTED = ("copies", "fragments", "lost-objects")
"""The kinds of reason that are derived anew from the reports of all nodes."""
_CLUSTER_WIDE = (*_RECOUNTED, "ring", "reclaim", "reclaim-node", "removed", "config", "unconfirmed", "site")
"""The kinds of reason that concern the whole cluster, and that every node therefore reports."""


@dataclass(frozen=True, slots=True)
class _Finding:
    """A reason with its suggested fix. `machine` names the node on which to run the fix, or is "" for this node."""

    reason: HealthProblem
    step: str
    machine: str = ""


def cluster_report(directory: ClusterDirectory, supervisor: control.Message | None = None) -> dict[str, Any]:
    """Returns the output of `objstore status --json`. Of its keys, only `daemons` and those of the
    supervisor's response are limited to this machine.

    A node that does not report has the state "silent", and its `problem` gives the cause. Its drives count as
    unavailable only if they fail their probes, as `is_down` shows. The call blocks for at most RESPONSE_TIMEOUT_S
    longer than cluster_status(). Raises control.NotRunning unless the supervisor's response is given.
    """
    _rings = load_rings_in(directory.etc)  # The parts of the report share the rings while they are in use.
    supervisor = supervisor or control.send_command(directory.run, {"do": "status"})
    status = cluster_status(directory, supervisor)
    here = node_report(directory, status)
    others: NodeResponses[Fields] = NodeResponses()
    with contextlib.suppress(DomainError):  # The local reasons already explain why the other nodes are unknown.
        others = query_other_nodes(
            directory, lambda client, node: validate_report(client.report(node, "status")), RESPONSE_TIMEOUT_S
        )
    return {
        **{name: value for name, value in supervisor.items() if name != "ok"},
        **merge_reports(directory, here, others),
        "daemons": status.daemons,
        "site": site_summary(directory),
    }


def merge_reports(
    directory: ClusterDirectory, mine: Mapping[str, Any], others: NodeResponses[Fields]
) -> dict[str, Any]:
    """Builds the result of cluster_report() from the local report `mine` and the validated reports of the other
    nodes."""
    here = Fields(mine, "status")
    found = [each for each in _reasons(here) if not _is_outdated(each.reason, mine.get("silent", ()), others)]
    reports = [here, *others.good.values()]
    lost = {each for report in reports for each in _places(report, "lost")} | set(_places(here, "lost_elsewhere"))
    read_only = {each for report in reports for each in _places(report, "read_only")}
    repair = combined_report(ReconstructionReport.of(report.plain().get("reconstruction")) for report in reports)
    stale = [each for report in reports for each in _stale(report)]
    copies = _missing_copies(directory, lost, stale)
    if others.good:
        found = [finding for finding in found if finding.reason.what not in _RECOUNTED]
        recounted = [
            *health_problems(ClusterSnapshot(copies=copies), 0),
            *fragment_problems(configured_policies(directory), repair),
        ]
        found += [_finding_here(reason, directory) for reason in recounted]
    for machine, report in others.good.items():
        own = [finding for finding in _reasons(report, machine) if _is_its_own(finding.reason, report)]
        if any(finding.reason.what == "full" for finding in own):  # It replaces what the probes have shown.
            found = [each for each in found if (each.reason.what, each.reason.node) != ("full", machine)]
        wrong = {each.reason.text for each in found if each.reason.what == "wrong-server"}  # Every node notices those.
        found += [each for each in own if each.reason.text not in wrong]
    found += [
        _finding_here(naming_coordinator(_unreported(name, problem), mine.get("coordinator", "")), directory)
        for name, problem in others.problems.items()
        if not any(finding.reason.what == "unknown" and finding.reason.node == name for finding in found)
    ]
    if is_planned_backfill(stale, _added_replicas(directory, reports)):
        found = [finding for finding in found if finding.reason.what != _BACKFILL]
    elif stale:
        risks = backfill_risks(load_rings_in(directory.etc), configured_policies(directory), lost, stale)
        found += [_finding_here(reason, directory) for reason in risks]
    found.sort(key=lambda finding: finding.reason.severity is not ClusterHealth.DATA_AT_RISK)
    down = {finding.reason.node for finding in found if finding.reason.what == "unreachable"}
    unresponsive = [
        {"name": name, "state": "silent", "is_down": name in down, "problem": problem, "drives": [], "daemons": []}
        for name, problem in others.problems.items()
    ]
    nodes = [node.plain() for report in (here, *others.good.values()) for node in report.objects("nodes", NODES_MAX)]
    progress = progress_rows(dict(each for report in reports for each in _progress(report)))
    if mine.get("is_moving_data"):
        relief = RELIEF_STEP.format(when=space_returns(_ring_change(mine), progress, time.time()))
        giving = {(node["name"], drive["name"]) for node in nodes for drive in node["drives"] if drive["leaving"]}
        found = [_unless_relieved(finding, giving, relief) for finding in found]
    reasons = [finding.reason for finding in found]
    writable = _missing_copies(directory, lost | read_only, stale) if read_only else ()
    impact = request_impact(
        reasons,
        copies,
        writable,
        has_proxy=mine.get("has_proxy", True),
        largest_upload_bytes=mine.get("largest_upload_bytes"),
    )
    is_upper_bound = hides_stale_replicas(reasons, {node["name"] for node in nodes} | others.problems.keys() - down)
    probed = [
        each for report in reports for each in disks_in(report) if lost.isdisjoint([each.place, (each.place[0], "")])
    ]
    disks = {each.place: each.disks for each in probed}
    is_changing = bool(mine.get("ring_change"))
    return {
        **health_fields(reasons, impact),
        "causes": cause_indexes(reasons),
        "requests": asdict(impact),
        "reasons": [_to_json(finding) for finding in found],
        "consistency": consistency(directory, reasons),
        "releases": {node["name"]: str(node.get("release", "")) for node in nodes},
        "totals": {
            **_totals(nodes, others.problems.keys(), down, set(mine.get("late", ()))),
            "drives_silent": sum(report.number("drives_silent") for report in reports),
        },
        **policy_status(directory, lost, stale, repair, disks, is_upper_bound=is_upper_bound, is_changing=is_changing),
        "shared_disks": shared_disk_rows(probed, is_complete=not (lost or others.problems or is_upper_bound)),
        "progress": progress,
        "change": _change(mine, reports, progress),
        "event_targets": _latest(reports, "event_targets", "target"),
        "replicated_buckets": _latest(reports, "replicated_buckets", "bucket", "destination"),
        "bucket_moves": _latest(reports, "bucket_moves", "account", "container"),
        "failed_drives": [
            {"node": node["name"], "drive": drive["name"], "hardware": drive.get("hardware")}
            for node in nodes
            for drive in node["drives"]
            if drive["problem"]
        ],
        "verification": _verification(directory, here, others).to_json(),
        "nodes": sorted([*nodes, *unresponsive], key=lambda node: (len(node["name"]), node["name"])),
    }


def _added_replicas(directory: ClusterDirectory, reports: Sequence[Fields]) -> int:
    """Only the coordinator is sure to know of a step whose rings a node has. It may have begun since `reports[0]`."""
    changes = [steps_of(report.plain().get("ring_change")) for report in reports]
    latest = local_change(directory)
    return max(each.added_replicas for each in (*changes, *([latest.steps] if latest else [])))


def _unless_relieved(finding: _Finding, giving: Collection[tuple[str, str]], relief: str) -> _Finding:
    """Replaces the advice to add drives for a full drive whose data is already moving to others."""
    reason = finding.reason
    if reason.what not in ("full", "near-full") or (reason.node, drive_of(reason)) not in giving:
        return finding
    return _Finding(replace(reason, text=f"{reason.text.rpartition('; ')[0]}; its data is moving"), relief)


def _unreported(node: str, problem: str) -> HealthProblem:
    text = f"the state of node {node} is unknown: it did not report its status: {problem}"
    return HealthProblem(ClusterHealth.DEGRADED, "unknown", node, text)


def _change(
    mine: Mapping[str, Any], reports: Sequence[Fields], progress: Sequence[Mapping[str, Any]]
) -> dict[str, Any] | None:
    """Returns the field `change`, whose remaining time follows from the drives of all nodes."""
    is_reloading = any(report.plain().get("is_reloading") is True for report in reports)
    return change_row(_ring_change(mine), progress, time.time(), is_reloading=is_reloading)


def _ring_change(mine: Mapping[str, Any]) -> RingChange | None:
    own = mine.get("ring_change")
    return RingChange(steps_of(own), own["is_paused"]) if own else None


def _verification(directory: ClusterDirectory, here: Fields, others: NodeResponses[Fields]) -> VerificationSummary:
    """Combines the reports. A member without one is unknown, whether it was silent or could not be asked."""
    parts = [verification_in(report) for report in (here, *others.good.values())]
    reported = {*others.good, *(node.text("name") for node in here.objects("nodes", NODES_MAX))}
    try:
        members = read_members(directory.etc)
        missing = {*others.problems, *(node.name for node in (members.nodes if members else ()))} - reported
    except DomainError, OSError:
        missing = {"the other nodes"}
    return combined_verification([*parts, VerificationSummary(unknown=tuple(missing))])


def _is_outdated(reason: HealthProblem, silent: Collection[str], others: NodeResponses[Fields]) -> bool:
    """Returns whether a local reason repeats what the coordinator saw earlier, and a direct query has replaced it.

    silent: The nodes that did not respond to the coordinator.
    """
    if reason.what == _BACKFILL:
        return reason.node in others.good or reason.node in others.problems
    if reason.what != "unknown":
        return reason.what == _DAMAGED and reason.node in others.good
    if reason.node in others.good:
        return reason.node in silent
    return reason.node in others.problems and reason.text.startswith(STATE_UNKNOWN)


def _totals(nodes: Sequence[Mapping[str, Any]], silent: Set[str], down: Set[str], late: Set[str]) -> dict[str, int]:
    """Returns the capacity, the nodes and the drives. The drives of the `silent` nodes, which sent no report, are
    unknown. The servers of the nodes that are `down` have failed their probes, and `late` ones have yet to respond."""
    drives = [(node, drive) for node in nodes for drive in node["drives"]]
    usable = [(node, drive) for node, drive in drives if not drive["problem"]]
    ready = {node["name"] for node in nodes if node["state"] == "ready"} - down
    serving = {node["name"] for node in nodes if node["state"] in ("ready", "partly ready")} - down

    def total(key: str) -> int:
        # Each drive reports its whole file system, which several drives may share.
        return round(sum(drive[key] / max(1, drive.get("sharing", 1)) for _, drive in usable))

    return {
        "size_bytes": total("size_bytes"),
        "free_bytes": total("free_bytes"),
        "nodes": len(nodes) + len(silent),
        "nodes_running": len(ready - late),
        "nodes_silent": len(silent),
        "nodes_unknown": len((silent - down) | (ready & late)),
        "drives": len(drives),
        "drives_available": sum(node["name"] in serving for node, _ in usable),
    }


def _latest(reports: Sequence[Fields], key: str, *subject: str) -> list[Mapping[str, Any]]:
    """Returns the latest row about each subject. A node that has handed the work over leaves an older one."""
    rows = [each.plain() for report in reports for each in report.objects(key, _LIST_MAX)]
    rows.sort(key=itemgetter(*subject, "reported_s"))
    return list({itemgetter(*subject)(row): row for row in rows}.values())


def validate_report(report: Fields) -> Fields:
    """Validates the report of another node. Raises BadFields."""
    list(_reasons(report))
    for node in report.objects("nodes", NODES_MAX):
        node.text("name")
        node.text("state")
        for drive in node.objects("drives", _LIST_MAX):
            drive.text("name")
            drive.text("problem", _TEXT_MAX)
            drive.number("size_bytes")
            drive.number("free_bytes")
            drive.number("leaving")
        node.objects("daemons", _LIST_MAX)
    report.objects("lost", _LIST_MAX)
    list(chain(_places(report, "lost"), _places(report, "read_only")))
    list(_stale(report))
    list(disks_in(report))
    list(_progress(report))
    verification_in(report)
    report.number("drives_silent")
    return report


def _reasons(report: Fields, machine: str = "") -> Iterator[_Finding]:
    for each in report.objects("reasons", _LIST_MAX):
        try:
            severity = ClusterHealth(each.text("severity"))
        except ValueError:
            raise BadFields(f"reasons: severity: expected one of {', '.join(ClusterHealth)}") from None
        reason = HealthProblem(severity, each.text("what"), each.text("node"), each.text("text", _TEXT_MAX))
        yield _Finding(reason, each.text("step", _TEXT_MAX), machine)


def _is_its_own(reason: HealthProblem, report: Fields) -> bool:
    """Returns whether a reason concerns the reporting node itself, as opposed to second-hand information about
    others."""
    if reason.what in ("unknown", _BACKFILL) or (reason.what == _DAMAGED and reason.node):
        return reason.node in {node.text("name") for node in report.objects("nodes", NODES_MAX)}
    return reason.what not in _CLUSTER_WIDE


def _missing_copies(
    directory: ClusterDirectory, lost: Collection[DrivePlace], stale: Collection[StaleReplicas]
) -> tuple[MissingReplicas, ...]:
    """Counts the missing replicas anew, because no single node knows the stale replicas of the others."""
    if not lost:
        return ()
    try:
        rings, policies = load_rings_in(directory.etc), configured_policies(directory)
        return tuple(available_replica_counts(rings, lost, strong_rings(directory), policies, stale))
    except DomainError, ConfigError, OSError:
        return ()  # Problems with the rings are already among the reasons.


def _stale(report: Fields) -> Iterator[StaleReplicas]:
    """Raises BadFields."""
    for each in report.objects("stale", _LIST_MAX):
        partitions = each.plain().get("partitions")
        if not isinstance(partitions, list) or any(type(partition) is not int for partition in partitions):
            raise BadFields("stale: partitions: expected a list of numbers")
        yield StaleReplicas(each.text("ring"), each.number("device_id"), tuple(partitions))


def _progress(report: Fields) -> Iterator[tuple[tuple[str, str], FillProgress]]:
    """Raises BadFields."""
    for node in report.objects("nodes", NODES_MAX):
        for drive in node.objects("drives", _LIST_MAX):
            if drive.plain().get("progress") is not None:
                yield (node.text("name"), drive.text("name")), progress_of(drive.object("progress"))


def _places(report: Fields, key: str) -> Iterator[DrivePlace]:
    """Raises BadFields."""
    for each in report.objects(key, _LIST_MAX):
        yield (each.text("ip"), each.number("port")), each.text("drive")


def _finding_here(reason: HealthProblem, directory: ClusterDirectory) -> _Finding:
    return _Finding(reason, reason_to_json(reason, str(directory.root))["step"])


def _to_json(finding: _Finding) -> dict[str, str]:
    reason = finding.reason
    return {
        "severity": reason.severity.value,
        "what": reason.what,
        "node": reason.node,
        "text": reason.text,
        "step": finding.step,
        "machine": finding.machine,
    }
