"""The part of `objstore status` that states how many more failures each policy tolerates, and the repair's progress.

Two sources give the figure, and the lower one counts. The rings, the unavailable drives and the stale replicas show
what a fully written object has left. The reconstructors report objects that lack fragments on available drives.
Drives that share a disk count as one.
"""

import shlex
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass
from typing import Any

from objstore.backend.consistency.fault_tolerance import (
    FailureCounts,
    database_tolerance,
    fewest_available,
    object_tolerance,
    slots_depending_on_node,
    slots_per_disk,
    weakest,
)
from objstore.backend.daemon.reconstruction_report import FragmentHealth, ReconstructionReport
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.availability import DrivePlace
from objstore.cluster.health.rules import ClusterHealth, HealthProblem, StaleReplicas
from objstore.cluster.local.consistency_settings import strong_rings
from objstore.cluster.policies.guarantees import failures_text, scheme_text
from objstore.cluster.rebalance.power_growth import power_advice
from objstore.cluster.state.ring_manifest import InvalidManifest, read_manifest
from objstore.cluster.status.disks import disks_by_id, shared_disk_lines
from objstore.cluster.status.machines import machine_lines, machine_loss
from objstore.core.disks import DriveDisks
from objstore.core.policy import Policies, Policy
from objstore.ring.formats.ring_file import RingFileError, load_shared
from objstore.ring.local import devices_of_server
from objstore.ring.lookup import primary_ids
from objstore.ring.model import Ring
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address

_DATABASES = ("account", "container")
_ADVISED_REPLICAS = 3
"""The fewest replicas with which requests continue after a failure."""


@dataclass(frozen=True, slots=True)
class _RingTolerance:
    drives: FailureCounts
    nodes: FailureCounts
    is_upper_bound: bool
    """Whether the data depends on stale replicas, which may have lost it."""


def configured_policies(directory: ClusterDirectory) -> Policies | None:
    """Returns the policies, or None if swift.conf cannot be read, which status reports as a separate problem."""
    try:
        return load_cluster(directory.etc).policies
    except ConfigError:
        return None


def policy_status(
    directory: ClusterDirectory,
    lost: Collection[tuple[Address, str]] | None,
    stale: Collection[StaleReplicas],
    report: ReconstructionReport,
    disks: Mapping[DrivePlace, DriveDisks],
    *,
    is_upper_bound: bool = False,
    is_changing: bool = False,
) -> dict[str, Any]:
    """Returns the fields `policies`, `machines`, `reconstruction` and `advice` of a status report. It raises nothing.

    lost: The drives that are unavailable, as in ClusterSnapshot.lost. If the state of other machines is unknown,
    this is None and no policy is listed.
    disks: The hardware of the drives that have reported it.
    is_upper_bound: Whether there may be stale replicas that `stale` lacks.
    is_changing: Whether a change is in progress. Only the coordinator knows whether it raises the replica count.
    """
    policies, rows, advice, machines = configured_policies(directory), [], [], None
    if policies is not None and lost is not None:
        try:
            names = [*_DATABASES, *(policy.ring_name for policy in policies)]
            rings = {name: load_shared(directory.etc / f"{name}.ring.gz") for name in names}
            strong, root = strong_rings(directory), str(directory.root)
            is_growing = _is_growing(directory, is_changing)
            rows = policy_rows(policies, rings, lost, strong, report, disks, stale)
            advice = [] if is_growing else replica_advice(policies, rings, root)
            advice += power_advice(rings, root)
            is_degraded = any(row["degraded_objects"] or row["lost_objects"] for row in rows)
            is_complete = not (lost or stale or is_upper_bound or is_degraded)
            machines = machine_loss(policies, rings, strong, root, is_complete=is_complete, is_growing=is_growing)
            hosts = {(address[0], each.host) for (address, _), each in disks.items()}
            machines["share_hosts"] = len({host for _, host in hosts}) < len({ip for ip, _ in hosts})
        except RingFileError:
            pass  # The comparison of the rings reports it.
    return {
        "policies": [{**row, "is_upper_bound": is_upper_bound or row["is_upper_bound"]} for row in rows],
        "machines": machines,
        "reconstruction": {"done": report.done, "total": report.total},
        "advice": advice,
    }


def replica_advice(policies: Policies, rings: Mapping[str, Ring], directory: str) -> list[str]:
    """Returns the advice to raise the replica count, if the cluster has grown beyond one or two. This does no I/O.

    Only the databases and the default policy count, because another policy may have few replicas on purpose.
    """
    default, databases = policies.default, [rings[name] for name in _DATABASES]
    examined = databases if default.erasure else [*databases, rings[default.ring_name]]
    fewest = min(examined, key=lambda ring: ring.replica_count)
    drives = [device for device in fewest.devices if device is not None and device.weight > 0]
    nodes = len({device.machine for device in drives})
    places, unit = (nodes, "nodes") if nodes > 1 else (len(drives), "drives")
    count = min(places, _ADVISED_REPLICAS)
    if count <= fewest.replica_count:
        return []
    only = ["--policy", default.name] if min(ring.replica_count for ring in databases) >= count else []
    command = shlex.join(["objstore", "ring", "replicas", "--cluster", directory, str(count), *only])
    replicas = f"{fewest.replica_count:g} replica{'s' * (fewest.replica_count != 1)}"
    return [f"The cluster has {places} {unit}, but keeps only {replicas}. Raise the count: {command}"]


def _is_growing(directory: ClusterDirectory, is_changing: bool) -> bool:
    """Returns whether a higher replica count is scheduled. Other nodes than the coordinator assume it of any change."""
    try:
        manifest = read_manifest(directory.etc, Fs())
    except InvalidManifest, OSError:
        return False
    if manifest is None:
        return False
    return manifest.has_more and bool(manifest.replicas) if manifest.builders else is_changing


def hides_stale_replicas(problems: Iterable[HealthProblem], counted_nodes: Container[str]) -> bool:
    """Returns whether replicas that count as in sync may be stale.

    A drive that missed the deadline reports no stale replicas, and a node with older rings does not know of its new
    ones. `counted_nodes` are the nodes whose drives do not already count as failed.
    """
    return any(each.what == "ring" or (each.what == "unknown" and each.node in counted_nodes) for each in problems)


def policy_rows(
    policies: Policies,
    rings: Mapping[str, Ring],
    lost: Collection[tuple[Address, str]],
    strong: Collection[str],
    report: ReconstructionReport,
    disks: Mapping[DrivePlace, DriveDisks],
    stale: Collection[StaleReplicas] = (),
) -> list[dict[str, Any]]:
    """Returns the further failures that each policy tolerates, as JSON values. This function does no I/O.

    strong: The names of the rings with strong consistency.
    """

    def tolerance(name: str, policy: Policy | None = None) -> _RingTolerance:
        ring, is_strong = rings[name], name in strong
        slots, gone = fewest_available(ring, ()), unavailable_ids(ring, lost)
        if policy is None:
            drives = database_tolerance(slots, has_erasure_coding=policies.has_erasure_coding, is_strong=is_strong)
        else:
            drives = object_tolerance(slots, policy.erasure, is_strong=is_strong)
        stale_drives = stale_by_partition(stale, name)
        in_sync = drives.after(slots - fewest_available(ring, gone, stale_drives))
        serving = drives.after(slots - fewest_serving(name, ring, gone, stale))
        drives = weakest([serving, FailureCounts(*(max(count, 0) for count in in_sync))])
        if policy is not None and (health := report.policies.get(policy.index)) is not None:
            drives = weakest([drives, drives._replace(data=health.tolerance, reads=health.tolerance)])
        nodes = drives.in_nodes(slots_depending_on_node(ring, ring.devices))
        drives = drives.in_disks(slots_per_disk(ring, disks_by_id(ring.devices, disks), gone))
        nodes = weakest([nodes, FailureCounts(*(max(count, 0) for count in drives))])
        return _RingTolerance(drives, nodes, is_upper_bound=in_sync.data < 0 <= serving.data)

    databases, rows = [tolerance(name) for name in _DATABASES], []
    for policy in policies:
        ring, parts = rings[policy.ring_name], [tolerance(policy.ring_name, policy), *databases]
        health = report.policies.get(policy.index, FragmentHealth(0))
        has_several_nodes = len({device.machine for device in ring.devices if device is not None}) > 1
        rows.append(
            {
                "name": policy.name,
                "scheme": scheme_text(policy.erasure or ring.replica_count),
                "is_erasure_coded": policy.erasure is not None,
                "drive_failures": weakest(each.drives for each in parts)._asdict(),
                "node_failures": weakest(each.nodes for each in parts)._asdict() if has_several_nodes else None,
                "degraded_objects": health.degraded,
                "lost_objects": health.lost,
                "is_upper_bound": any(each.is_upper_bound for each in parts),
            }
        )
    return rows


def fewest_serving(name: str, ring: Ring, gone: Set[int], stale: Collection[StaleReplicas]) -> int:
    """Returns the fewest replicas that count towards the quorum of a partition, without the drives with these IDs.

    Stale replicas count once all members of their partition have responded (backend/consistency/read_quorum.py). They
    therefore use up the tolerance, but make requests fail only together with an unavailable member.
    """
    by_partition = stale_by_partition(stale, name).items()
    uncounted = {each: ids for each, ids in by_partition if not gone.isdisjoint(_member_ids(ring, each))}
    return fewest_available(ring, gone, uncounted)


def stale_by_partition(stale: Collection[StaleReplicas], ring: str) -> dict[int, set[int]]:
    """Returns the IDs of a ring's stale drives for each partition that has any."""
    found: dict[int, set[int]] = {}
    for each in stale:
        for partition in each.partitions if each.ring == ring else ():
            found.setdefault(partition, set()).add(each.device_id)
    return found


def _member_ids(ring: Ring, partition: int) -> set[int]:
    """Returns the drives in a partition's quorum. A node with other rings may report a partition that has none."""
    if not 0 <= partition < ring.partition_count:
        return set()
    move = ring.moves.get(partition)
    return {*primary_ids(ring.rows, partition), *(() if move is None else (move.source,))}


def unavailable_ids(ring: Ring, lost: Collection[tuple[Address, str]]) -> set[int]:
    """Returns the IDs of a ring's drives that are in `lost`, which has the form of ClusterSnapshot.lost."""
    return {
        device.id
        for address in {address for address, _ in lost}
        for device in devices_of_server(ring, address)
        if (address, "") in lost or (address, device.device) in lost
    }


def fragment_problems(policies: Policies | None, report: ReconstructionReport) -> Iterator[HealthProblem]:
    """Yields a problem for each policy with objects that lack fragments."""
    for policy in policies or ():
        health = report.policies.get(policy.index)
        if health is not None and health.lost:
            text = f"policy {policy.name}: {_objects(health.lost)} too few fragments to be read"
            yield HealthProblem(ClusterHealth.DATA_AT_RISK, "lost-objects", "", text)
        elif health is not None and health.degraded:
            severity = ClusterHealth.DEGRADED if health.tolerance > 0 else ClusterHealth.DATA_AT_RISK
            text = f"policy {policy.name}: {_objects(health.degraded)} missing fragments"
            yield HealthProblem(severity, "fragments", "", text)


def policy_lines(report: Mapping[str, Any]) -> Iterator[str]:
    """Formats the result of policy_status(), or yields nothing for a report of an earlier release."""
    failing = "may be failing" if report.get("requests", {}).get("state") == "uncertain" else "are failing"
    for row in report.get("policies", ()):
        scheme = row["scheme"] if row["is_erasure_coded"] else f"{row['scheme']} replica{'s' * (row['scheme'] != '1')}"
        drives, nodes = row["drive_failures"], row["node_failures"] or {}
        data = f"data survives {failures_text(drives['data'], nodes.get('data'), more=True)}"
        writes = f"writes tolerate {failures_text(drives['writes'], nodes.get('writes'), more=True)}"
        if drives["writes"] < 0:
            writes = f"some reads and writes {failing}" if drives["reads"] < 0 else f"some writes {failing}"
        yield f"Policy:   {row['name']} ({scheme}): {data if drives['data'] >= 0 else 'some data is unavailable'}"
        yield f"          {writes}"
        if row.get("is_upper_bound"):
            yield "          These figures may be too high, because status could not check every replica."
    yield from shared_disk_lines(report)
    yield from machine_lines(report)
    yield from (f"Advice:   {text}" for text in report.get("advice", ()))
    progress = report.get("reconstruction")
    if progress and progress["done"] < progress["total"]:
        done, total = progress["done"], progress["total"]
        yield f"Repair:   {done:,} of {total:,} fragments restored ({100 * done // total} %)"


def _objects(count: int) -> str:
    return "1 object has" if count == 1 else f"{count:,} objects have"
