"""The status of the nodes in one directory as JSON values: problems with suggested fixes, drives and daemons.

The agent sends this report to other nodes, and cluster_report.py merges it with theirs.
"""

import contextlib
import math
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from objstore.admin.reports.moves import Drive, left_to_move
from objstore.backend.daemon import recon
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.fan_out import SMALL_CLUSTER_NODES
from objstore.cluster.health.availability import DrivePlace
from objstore.cluster.health.diagnosis import step_for
from objstore.cluster.health.rules import DriveSnapshot, HealthProblem
from objstore.cluster.local.servers import recon_directories, scan_servers
from objstore.cluster.state.members import read as read_members
from objstore.cluster.status.collect import load_rings_in, process_snapshots
from objstore.cluster.status.disks import disks_to_json
from objstore.cluster.status.hardware import hardware_to_json
from objstore.cluster.status.progress import FillProgress
from objstore.cluster.status.report import Status, affects_node_state, cluster_status
from objstore.cluster.status.upgrade import background_work
from objstore.cluster.status.verification import local_verification
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.process import control

MOVES_S = 1.0
"""The deadline for listing the partitions of all drives, so that a stalled drive does not block the rest of the
report."""
_REMOVAL_S = 600.0
"""The time after the last step in which the replicators remove the data that has moved."""


def peer_report(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns node_report() for the cluster report of another node. Raises control.NotRunning or MembersError.

    All nodes are asked at once, so none probes the drives of the others, and in a large cluster none examines them.
    """
    members = read_members(directory.etc)
    is_large = members is not None and len(members.nodes) > SMALL_CLUSTER_NODES
    supervisor = control.send_command(directory.run, {"do": "status"})
    return node_report(directory, cluster_status(directory, supervisor, is_local=is_large, probed="local"))


def node_report(directory: ClusterDirectory, status: Status) -> dict[str, Any]:
    """Returns a report with the keys `reasons`, `nodes`, `reconstruction`, `verification`, and those below.

    lost, lost_elsewhere, read_only, has_proxy, largest_upload_bytes, coordinator, late: The fields of ClusterSnapshot.
    ring_change, is_reloading: The arguments of change_row().
    is_moving_data: Whether drives give up data by plan, as they do until shortly after a change.
    drives_silent: The number of drives that did not respond.
    disks: ClusterSnapshot.hardware.
    stale: The replicas that are not in sync.
    silent: The nodes that did not respond to the coordinator.
    event_targets, replicated_buckets, bucket_moves: The work that this machine's daemons are responsible for.
    """
    leaving = call_with_timeout({"leaving": lambda: _leaving(directory)}, MOVES_S).get("leaving", {})
    found, sharing = report(str(directory.root), status, leaving, _errors(directory)), _sharing(status.facts.disks)
    work = background_work(directory)
    for node in found["nodes"]:
        for drive in node["drives"]:
            drive["sharing"] = sharing.get((node["name"], drive["name"]), 1)
        node["upgrade"] = work
    return found


def _sharing(disks: Iterable[DriveSnapshot]) -> Mapping[Drive, int]:
    """Returns for each usable drive how many drives are on its file system, whose size must be counted only once."""
    systems = {(disk.node, disk.device): disk.file_system for disk in disks if disk.file_system is not None}
    counts = Counter(systems.values())
    return {drive: counts[system] for drive, system in systems.items()}


def _errors(directory: ClusterDirectory) -> dict[Drive, int]:
    """Returns each drive's error count from the kernel log, on nodes where objstore-drive-audit runs."""
    found: dict[Drive, int] = {}
    for node, path in recon_directories(directory).items():
        with contextlib.suppress(OSError):
            known = recon.drive_errors(recon.read(recon.recon_file(path, "drive"))) or {}
            found |= {(node, drive): count for drive, count in known.items()}
    return found


def _leaving(directory: ClusterDirectory) -> Mapping[Drive, int]:
    try:
        return left_to_move(scan_servers(directory), load_rings_in(directory.etc))
    except ConfigError, OSError:
        return {}  # Problems with the rings and the configuration are already among the reasons.


def report(directory: str, status: Status, leaving: Mapping[Drive, int], errors: Mapping[Drive, int]) -> dict[str, Any]:
    """Builds the report from collected state.

    directory: The cluster's directory, which is used in the suggested commands.
    leaving: The number of partitions that must move off each drive.
    errors: The error counts of the drives that have errors.
    """
    states: dict[str, list[str]] = {}
    for process in filter(affects_node_state, process_snapshots(status.supervisor["processes"])):
        states.setdefault(process.node, []).append(process.state)
    change = status.facts.change
    return {
        "reasons": [reason_to_json(reason, directory) for reason in status.reasons],
        "nodes": [
            {
                "name": name,
                "state": _state(states[name]),
                "release": status.supervisor.get("release", ""),
                "drives": _drives(name, status.facts.disks, leaving, errors, status.progress),
                "daemons": [_daemon(row) for row in status.daemons if row["node"] == name],
            }
            for name in states
        ],
        "lost": _places(status.facts.lost),
        "lost_elsewhere": _places(status.facts.lost_elsewhere),
        "read_only": _places(status.facts.read_only),
        "disks": [disks_to_json(each) for each in status.facts.hardware],
        "has_proxy": status.facts.has_proxy,
        "largest_upload_bytes": status.facts.largest_upload_bytes,
        "coordinator": status.facts.coordinator,
        "ring_change": change and {**change.steps._asdict(), "is_paused": change.is_paused},
        "is_moving_data": _is_moving_data(status),
        "is_reloading": any(process.is_replacement for process in status.facts.processes),
        "drives_silent": sum("/" in name for name in status.facts.uninspected),
        "late": sorted(status.facts.late),
        "stale": [{**each._asdict(), "partitions": list(each.partitions)} for each in status.facts.stale],
        "silent": list(status.facts.others.silent),
        "event_targets": [{**queue._asdict(), "node": node} for node, queue in status.events],
        "replicated_buckets": [{**lag._asdict(), "node": node} for node, lag in status.lags],
        "bucket_moves": [move._asdict() for move in status.moves],
        "reconstruction": status.facts.reconstruction.to_json(),
        "verification": local_verification(status.facts).to_json(),
    }


def _is_moving_data(status: Status) -> bool:
    return status.facts.change is not None or time.time() < status.facts.rings_loaded_s + _REMOVAL_S


def _places(places: Iterable[DrivePlace]) -> list[dict[str, Any]]:
    return [{"ip": ip, "port": port, "drive": drive} for (ip, port), drive in sorted(places)]


def reason_to_json(reason: HealthProblem, directory: str) -> dict[str, str]:
    return {
        "severity": reason.severity.value,
        "what": reason.what,
        "node": reason.node,
        "text": reason.text,
        "step": step_for(reason, directory),
    }


def _state(states: list[str]) -> str:
    """Returns the state that all processes share, such as "ready" or "held" (stopped on purpose), or "partly ready"."""
    known = set(states) - {"draining"}
    return known.pop() if len(known) == 1 else "partly ready"


def _drives(
    node: str,
    disks: Iterable[DriveSnapshot],
    leaving: Mapping[Drive, int],
    errors: Mapping[Drive, int],
    progress: Mapping[Drive, FillProgress],
) -> list[dict[str, Any]]:
    return [
        {
            "name": disk.device,
            "problem": disk.problem,
            "size_bytes": disk.size,
            "free_bytes": disk.avail,
            "reserved_bytes": math.ceil(disk.reserved),
            "partitions": disk.partitions,
            "quarantined": disk.quarantined,
            "damaged": len(disk.damaged),
            "errors": errors.get((node, disk.device), 0),
            "leaving": leaving.get((node, disk.device), 0),
            "is_drained": disk.is_drained,
            "stale_partitions": disk.stale_partitions,
            "progress": None if (found := progress.get((node, disk.device))) is None else found._asdict(),
            "hardware": hardware_to_json(disk.hardware),
        }
        for disk in disks
        if disk.node == node
    ]


def _daemon(row: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the start, duration and failures of a daemon's last pass.

    The row of a daemon that has not finished a pass lacks some fields.
    """
    return {
        "name": row["daemon"],
        "state": row.get("state"),
        "began_s": row.get("started"),
        "took_s": row.get("elapsed"),
        "failures": row.get("failures"),
    }
