"""Handlers for administrators' requests about the cluster as a whole."""

import contextlib
import time
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from objstore.admin.reports.capacity import usable_capacity
from objstore.admin.reports.cluster_report import cluster_report
from objstore.admin.reports.request_history import STEP, cluster_day, cluster_hour
from objstore.admin.reports.ring_report import ring_status, shares, steps_text
from objstore.admin.reports.stored_totals import cluster_totals
from objstore.admin.rings import RingAdmin
from objstore.admin.supervisor import request_supervisor
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.status.collect import load_rings_in
from objstore.cluster.status.disks import shared_disk_sentences
from objstore.cluster.status.machines import machine_lines
from objstore.cluster.status.policies import configured_policies
from objstore.cluster.strict_json import BadFields
from objstore.console.api.request import AdminRequest, ConsoleRefused
from objstore.console.api.users import has_users
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.http.telemetry.request_history import MINUTES
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.process import control


def status(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the status of all nodes. Raises ConsoleRefused if the cluster in the directory is not running."""
    _rings = load_rings_in(asked.directory.etc)  # The parts of the report share the rings while they are in use.
    try:
        found = cluster_report(asked.directory)
    except control.NotRunning as error:
        raise ConsoleRefused(HTTPStatus.SERVICE_UNAVAILABLE, str(error)) from None
    steps, capacity = "", []
    # The health problems already include errors in the rings and files.
    with contextlib.suppress(DomainError, ConfigError, OSError):
        known = RingAdmin(asked.directory)
        _add_assigned(found["nodes"], known)
        drives = [drive for node in found["nodes"] for drive in node["drives"]]
        for policy in configured_policies(asked.directory) or ():
            if policy.ring_name in known.rings and (
                row := usable_capacity(policy, known.rings[policy.ring_name], drives)
            ):
                capacity.append(row)
        steps = steps_text(known)
    leaving = {(node["name"], drive["name"]): drive["leaving"] for node in found["nodes"] for drive in node["drives"]}
    moving = {"partitions": sum(leaving.values()), "left_s": asked.pace.left_s(leaving), "steps": steps}
    return {
        "has_users": has_users(asked),
        "takes_nodes": is_multi_node(asked.directory),
        "moving": moving,
        "capacity": capacity,
        "machines_text": "; ".join(line.strip() for line in machine_lines(found)),
        "shared_disk_texts": shared_disk_sentences(found["shared_disks"]),
        **found,
    }


def _add_assigned(nodes: list[dict[str, Any]], known: RingAdmin) -> None:
    """Adds `assigned` to each drive: the partition replicas that each ring assigns to it, with or without data.

    It also adds `is_unused`: whether the drive has no data, and no quorum counts on it.
    """
    drives = {(node["name"], drive["name"]): drive for node in nodes for drive in node["drives"]}
    needed = set()
    for name, ring in known.rings.items():
        for share in shares(ring, known.nodes):
            drives.get((share.node, share.drive), {}).setdefault("assigned", {})[name] = share.partitions
            if share.partitions or share.leaving:
                needed.add((share.node, share.drive))
    for place, drive in drives.items():
        drive["is_unused"] = not (place in needed or drive["problem"] or drive["partitions"] or drive["leaving"])


def totals(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the number of buckets, objects and bytes in all accounts."""
    return cluster_totals(asked.directory)


def traffic(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the request statistics of all proxies for each minute of the last hour."""
    return _spans(*cluster_hour(asked.directory, time.time()))


def rings(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the data of `objstore ring status`, and each drive's share of the partitions."""
    known = RingAdmin(asked.directory)
    found = ring_status(known)
    for ring in found["rings"]:
        ring["shares"] = [asdict(share) for share in shares(known.rings[ring["ring"]], known.nodes)]
    return found


def processes(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the output of `objstore status DIR --json`."""
    return cluster_report(asked.directory, request_supervisor(asked.directory, {"do": "status"}))


def requests(asked: AdminRequest) -> Mapping[str, Any]:
    """Returns the request statistics of all proxies for the last 24 hours. The last path segment is the interval in
    minutes."""
    step = int(asked.name) if asked.name.isascii() and asked.name.isdigit() else STEP if not asked.name else 0
    if not step or step % STEP or MINUTES % step:
        raise BadFields(f"expected a multiple of {STEP} minutes that divides a day evenly")
    return _spans(*cluster_day(asked.directory, time.time(), step))


def _spans(spans: list[dict[str, Any]], problems: Mapping[str, str]) -> Mapping[str, Any]:
    return {"spans": spans, "notes": [f"Node {name} is not included: {problem}" for name, problem in problems.items()]}
