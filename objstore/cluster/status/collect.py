"""Collection of a cluster's state from its nodes' recon caches, drives and rings, for `objstore status`.

Each node and each drive is inspected in its own thread, and a drive that is out of service is not accessed at all.
Anything that cannot be determined before the deadline is reported as unknown. Meanwhile the drives of all machines are
probed through their servers, as requests would reach them.
"""

import hashlib
import time
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from heapq import nlargest
from pathlib import Path
from typing import Any, Literal

from objstore.backend.daemon import recon
from objstore.backend.daemon.failure_history import LastingFailures
from objstore.backend.daemon.reconstruction_report import ReconstructionReport, combined_report
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.availability import (
    NEEDED_DOWN_AFTER_S,
    DriveAccess,
    DrivePlace,
    ProbedDisks,
    ProbeResult,
    largest_uploads,
    late_probes,
    probe_failures,
    removal_failure,
    with_full_drives,
)
from objstore.cluster.health.backfill import BackfillCounter
from objstore.cluster.health.diagnosis import request_impact
from objstore.cluster.health.drive_state import inspect_drive
from objstore.cluster.health.rules import (
    ClusterSnapshot,
    DaemonSnapshot,
    DriveSnapshot,
    MissingReplicas,
    OtherNodes,
    ProcessSnapshot,
    ReplicationSnapshot,
    RingChange,
    StaleReplicas,
    copies_missing,
)
from objstore.cluster.local.consistency_settings import strong_rings
from objstore.cluster.local.identity import drive_problem, identity_of, inspecting_guards
from objstore.cluster.local.servers import ServerFile, recon_directories, scan_servers
from objstore.cluster.state.change_steps import ChangeSteps
from objstore.cluster.state.members import DepartedNode
from objstore.cluster.state.members import read as read_members
from objstore.cluster.status.changes import local_change
from objstore.cluster.status.damage import spare_copies
from objstore.cluster.status.drive_probes import probe_drives
from objstore.cluster.status.hardware import recorded_hardware
from objstore.cluster.status.late_probes import late_places
from objstore.cluster.status.policies import configured_policies, fewest_serving, unavailable_ids
from objstore.core.errors import DomainError
from objstore.core.policy import Policies
from objstore.ring.formats.ring_file import RingFileError, load_shared
from objstore.ring.local import devices_of_server
from objstore.ring.model import Ring
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.timed_calls import call_on_drives, call_with_timeout
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import failed_drives, presence, wake_stamps
from objstore.runtime.disk.devices import is_mounted
from objstore.runtime.disk.wake_stamps import AWAKE_S
from objstore.runtime.net.listen import Address, format_address
lazy from objstore.cluster.status.remote_nodes import remote_node_states
lazy from objstore.cluster.status.wrong_servers import wrong_servers

DEADLINE_S = 3.0
"""Deadline for the inspection of all local nodes together. Drives that are being rebalanced need a part of it."""
DRIVE_PROBE_S = 2.0
"""A drive whose server takes longer to respond is unavailable, as for a proxy's readiness check."""
PROBE_S = 0.8
"""Deadline for the identity checks of all servers that are not running on this machine."""
DRIVE_SHARE = 0.8
"""The share of the deadline that a drive may take. The remainder gives its node's thread time to report it."""
RINGS_LOADED_S = 30.0
"""The time in which new rings reach all nodes and their processes."""
STALE_LISTED = 64
"""The number of stale partitions that a report lists for each drive and ring."""
_KINDS = ("account", "container", "object")

ProbedDrives = Literal["none", "local", "all"]
Rings = Mapping[Path, Mapping[str, Ring]]
"""Rings by swift_dir, and then by name without the .ring.gz suffix."""


@dataclass
class _NodeInspection:
    """The results of one node's thread, which are read after the thread has ended."""

    disks: list[DriveSnapshot] = field(default_factory=list)
    replication: list[ReplicationSnapshot] = field(default_factory=list)
    horizons: dict[str, float] = field(default_factory=dict)
    unknown: list[str] = field(default_factory=list)
    uninspected: list[str] = field(default_factory=list)
    spinning_up: list[str] = field(default_factory=list)
    reconstruction: ReconstructionReport = field(default_factory=ReconstructionReport)


def gather(
    directory: ClusterDirectory,
    processes: Iterable[Mapping[str, Any]],
    daemons: Iterable[Mapping[str, Any]],
    *,
    deadline_s: float = DEADLINE_S,
    is_local: bool = False,
    probed: ProbedDrives = "none",
) -> ClusterSnapshot:
    """Returns a snapshot of the cluster. Blocks for `deadline_s`, or up to twice DRIVE_PROBE_S for probes, and for
    another NEEDED_DOWN_AFTER_S if that decides whether there is an outage.

    processes: The rows of the supervisor's response.
    daemons: The entries of daemons.recon, with their "daemon" and "node".
    is_local: The servers and the state of other machines are left out.
    probed: The drives to probe.

    A drive or file that cannot be read is reported in the snapshot instead of raising an error.
    """
    rows = list(processes)
    alive = {row.get("pid") for row in rows}
    process_facts = tuple(process_snapshots(rows))
    daemon_facts = tuple(daemon_snapshot(row, alive) for row in daemons)
    try:
        servers = [server for server in scan_servers(directory) if server.node != "-"]
    except ConfigError as error:
        text = f"the configuration cannot be read: {directory.etc}: {error.problems[0]}"
        return ClusterSnapshot(process_facts, daemon_facts, unknown=(("", text),), uninspected=("this machine",))
    rings = load_rings(servers)
    inspections = _inspections(directory, servers, rings, DRIVE_SHARE * deadline_s)
    own_rings = next(iter(rings.values())) if rings else load_rings_in(directory.etc)  # A proxy may have no drives.
    members, coordinator, departed = _membership(directory)
    gone = {(address, "") for each in departed for address in each.node.server_addresses}
    with ThreadPoolExecutor(3) as pool:
        identities = pool.submit(_wrong_servers, process_facts, servers, rings, is_local)
        probes = pool.submit(_probe, directory, own_rings, servers, _lost(process_facts, servers, ()) | gone, probed)
        view = pool.submit(OtherNodes) if is_local else pool.submit(_remote_nodes, directory, set(inspections))
        found = call_with_timeout(inspections, deadline_s)
    wrong, results, elsewhere = identities.result(), probes.result(), view.result()
    disks = tuple(disk for each in found.values() for disk in each.disks)
    # A slow inspection alone does not make replicas count as lost, because this process may only be busy.
    unresponsive = [node for node in inspections if node not in found]
    node_at = {server.address: server.node for server in servers}
    lost = _lost(process_facts, servers, disks) | {(address, "") for address in wrong} | gone
    full = _places_of(servers, (disk for disk in disks if disk.is_full))
    names, policies = members | node_at, configured_policies(directory)
    results = {place: each for place, each in results.items() if lost.isdisjoint([place, (place[0], "")])}
    count_replicas = partial(
        available_replica_counts,
        own_rings,
        strong=strong_rings(directory),
        policies=policies,
        stale=[each for disk in disks for each in disk.stale],
    )
    silent_s = {address: elsewhere.silent_s[name] for address, name in names.items() if name in elsewhere.silent_s}
    spinning_up = {(at, drive) for at, node in node_at.items() if node in found for drive in found[node].spinning_up}
    late = {place: results.pop(place) for place in sorted(late_places(directory.run, results, silent_s, time.time()))}
    late = {place: each for place, each in late.items() if place not in spinning_up}
    if late and probed == "all":
        down = {*lost, *late, *(place for place, each in results.items() if each.is_lost)}
        if request_impact((), count_replicas(down)).state == "failing":
            results |= _probe_patiently(directory, late)
            late = {place: each for place, each in late.items() if place not in results}
    hardware = [ProbedDisks(names.get(at[0], at[0][0]), at, each.disks) for at, each in results.items() if each.disks]
    largest = largest_uploads(results, own_rings, policies)
    results = with_full_drives(results, largest)
    unexplained = {place: each for place, each in results.items() if each.is_lost or place not in full}
    full |= {place for place, each in results.items() if each.access is DriveAccess.READ_ONLY}
    lost |= {place for place, each in results.items() if each.is_lost and place[0] in node_at}
    lost_elsewhere = _lost_elsewhere(results, elsewhere, node_at) if probed == "all" else frozenset()
    running = {process.node for process in process_facts if process.state == "ready"}
    settled = {node: dict(each) for node, each in elsewhere.digests.items() if node not in elsewhere.updating}
    late_text = f"its drives did not respond within {deadline_s:g} s"
    return ClusterSnapshot(
        process_facts,
        daemon_facts,
        disks,
        tuple(fact for each in found.values() for fact in each.replication),
        tuple(count_replicas(lost | lost_elsewhere)),
        _digests_by_ring(_local_digests(servers) | settled),
        (
            *((node, text) for node, each in found.items() for text in each.unknown),
            *elsewhere.unknown,
            *((node, f"the state of node {node} is unknown: {late_text}") for node in unresponsive),
        ),
        lost,
        elsewhere.stale_partitions,
        tuple((node_at.get(address, ""), text) for address, text in wrong.items()),
        tuple(count_replicas(lost | lost_elsewhere | full)) if full else (),
        elsewhere,
        combined_report(each.reconstruction for node, each in found.items() if node in running),
        _reclaim_horizon([each.horizons for each in found.values()]),
        (
            *probe_failures(unexplained, names),
            *late_probes(late, names),
            *(removal_failure(each.node.name, each.obstacle) for each in departed),
        ),
        lost_elsewhere,
        full,
        (*unresponsive, *(name for each in found.values() for name in each.uninspected)),
        spare_copies(own_rings, policies),
        frozenset(names.get(at, at[0]) for (at, _), each in late.items() if each.access is DriveAccess.UNREACHABLE),
        min(largest.values(), default=None),
        "" if coordinator in directory.node_names() else coordinator,
        local_change(directory) or elsewhere.change or _moving(own_rings),
        _last_change_s(directory.etc) + RINGS_LOADED_S,
        tuple(hardware),
    )


def process_snapshots(rows: Sequence[Mapping[str, Any]]) -> Iterator[ProcessSnapshot]:
    """Parses the rows of the supervisor's response."""
    ready = {(row.get("role"), row.get("node")) for row in rows if row.get("state") == "ready"}
    for row in rows:
        role, node, state = (str(row.get(key)) for key in ("role", "node", "state"))
        is_new = state == "starting" and row.get("restarts") == 0
        yield ProcessSnapshot(role, node, state, is_replacement=is_new and (role, node) in ready)


def _moving(rings: Mapping[str, Ring]) -> RingChange | None:
    """Returns the change that the rings themselves show. They reach a node before the view that describes them."""
    return RingChange(ChangeSteps()) if any(ring.moves for ring in rings.values()) else None


def _last_change_s(etc: Path) -> float:
    with suppress(OSError):
        return max((path.stat().st_mtime for path in presence.matching(etc, "*.ring.gz")), default=0.0)
    return 0.0


def _probe(
    directory: ClusterDirectory,
    rings: Mapping[str, Ring],
    servers: Sequence[ServerFile],
    stopped: Collection[DrivePlace],
    probed: ProbedDrives,
) -> dict[DrivePlace, ProbeResult]:
    """Probes the drives in the rings, except those of the local servers that are not running."""
    devices = (device for ring in rings.values() for device in ring.devices if device is not None)
    places = {((device.ip, device.port), device.device) for device in devices} if probed != "none" else set()
    local = {server.address for server in servers}
    places = {each for each in places if (each[0], "") not in stopped and (probed == "all" or each[0] in local)}
    # A report for another node has no time for a second attempt, and that node probes these drives too.
    attempts = 2 if probed == "all" else 1
    try:
        return probe_drives(identity_of(load_cluster(directory.etc)), places, DRIVE_PROBE_S, attempts=attempts)
    except ConfigError, OSError:
        return {}


def _probe_patiently(directory: ClusterDirectory, late: Collection[DrivePlace]) -> dict[DrivePlace, ProbeResult]:
    """Waits for drives on which requests depend for as long as a request would. A timeout then shows an outage."""
    try:
        results = probe_drives(identity_of(load_cluster(directory.etc)), late, NEEDED_DOWN_AFTER_S)
    except ConfigError, OSError:
        return {}
    late_places(directory.run, results, {}, time.time(), is_final=True)
    return results


def _lost_elsewhere(
    results: Mapping[DrivePlace, ProbeResult], view: OtherNodes, local: Container[Address]
) -> frozenset[DrivePlace]:
    """Returns the unavailable drives of other machines. The coordinator's view stands in for missing probes."""
    responding = {address for (address, _), each in results.items() if each.access is not DriveAccess.UNREACHABLE}
    unprobed = (
        (address, drive)
        for address, drive in view.lost or ()
        if (address, drive) not in results and (drive or address not in responding)
    )
    return frozenset({*unprobed, *(place for place, each in results.items() if each.is_lost and place[0] not in local)})


def _membership(directory: ClusterDirectory) -> tuple[dict[Address, str], str, Sequence[DepartedNode]]:
    """Returns the node of each storage server of a multi-node cluster, its ring coordinator and its departed nodes."""
    try:
        members = read_members(directory.etc)
    except DomainError, OSError:  # The state of the other nodes is then reported as unknown.
        members = None
    if members is None:
        return {}, "", ()
    names = {address: node.name for node in members.nodes for address in node.server_addresses}
    return names, members.holding.name, members.departed


def _local_digests(servers: Sequence[ServerFile]) -> dict[str, dict[str, str]]:
    """Returns the ring digests of each local node. A shared file is read once, because a step may replace it."""
    by_directory = {
        swift_dir: {path.name: _digest(path) for path in presence.matching(swift_dir, "*.ring.gz")}
        for swift_dir in {server.swift_dir for server in servers}
    }
    found: dict[str, dict[str, str]] = {server.node: {} for server in servers}
    for server in sorted(servers, key=lambda each: each.swift_dir):
        found[server.node] |= by_directory[server.swift_dir]
    return found


def _reclaim_horizon(by_node: Sequence[Mapping[str, float]]) -> float | None:
    """Returns the horizon of the kind of server that is furthest behind. A stopped node's own value is outdated."""
    by_kind = ([horizons[kind] for horizons in by_node if kind in horizons] for kind in _KINDS)
    return min((max(times) for times in by_kind if times), default=None)


def _places_of(servers: Sequence[ServerFile], disks: Iterable[DriveSnapshot]) -> frozenset[tuple[Address, str]]:
    """Returns drives in the form of ClusterSnapshot.lost."""
    return frozenset((server.address, disk.device) for disk in disks for server in servers if server.node == disk.node)


def _inspections(
    directory: ClusterDirectory, servers: Iterable[ServerFile], rings: Rings, drive_deadline_s: float
) -> dict[str, Callable[[], _NodeInspection]]:
    """Returns a function for each local node that inspects its drives."""
    by_node: dict[str, list[ServerFile]] = {}
    for server in servers:
        by_node.setdefault(server.node, []).append(server)
    caches = recon_directories(directory)
    return {
        node: partial(_inspect_node, files, caches.get(node, directory.cache(node)), rings, drive_deadline_s)
        for node, files in by_node.items()
    }


def _wrong_servers(
    processes: Iterable[ProcessSnapshot], servers: Sequence[ServerFile], rings: Rings, is_local: bool
) -> dict[Address, str]:
    """Returns a message for each address in the rings that another server has taken. Running local servers are not
    probed."""
    ready = {(process.role, process.node) for process in processes if process.state == "ready"}
    devices = [device for by_name in rings.values() for ring in by_name.values() for device in ring.devices if device]
    addresses = {(device.ip, device.port) for device in devices}
    addresses -= {server.address for server in servers if (server.role, server.node) in ready}
    if is_local:
        addresses &= {server.address for server in servers}
    if not addresses:
        return {}
    try:
        identity = identity_of(load_cluster(servers[0].swift_dir))
    except ConfigError:
        return {}
    found = wrong_servers(identity, addresses, PROBE_S)
    return {address: f"{format_address(address)}: {reason}" for address, reason in found.items()}


def _remote_nodes(directory: ClusterDirectory, local: Collection[str]) -> OtherNodes:
    """Returns the known state of the nodes on other machines, which is empty in a single-machine cluster."""
    if not presence.exists(directory.members_file):
        return OtherNodes()
    return remote_node_states(directory, local)


def daemon_snapshot(row: Mapping[str, Any], alive: Iterable[object]) -> DaemonSnapshot:
    """Parses an entry of daemons.recon, which may lack fields if another release wrote it. `alive` has the running
    pids."""
    counts = row.get("counts")
    counts = counts if isinstance(counts, dict) else {}
    return DaemonSnapshot(
        str(row.get("node")),
        str(row.get("daemon")),
        str(row.get("state")),
        _number(row.get("started")),
        _number(row.get("elapsed")),
        _number(row.get("interval")) or 0.0,
        bool(row.get("is_complete", True)),
        row.get("pid") in set(alive),
        int(max(0.0, (_number(counts.get("handoffs")) or 0) - (_number(counts.get("partitions_removed")) or 0))),
        _number(row.get("resting_until")) or 0.0,
        _lasting(row.get("lasting")),
    )


def _lasting(entry: object) -> LastingFailures | None:
    if not isinstance(entry, dict):
        return None
    first_s, last_s = (_number(entry.get(name)) or 0.0 for name in ("first_s", "last_s"))
    return LastingFailures(first_s, last_s, entry.get("is_refused") is True)


def _inspect_node(files: Sequence[ServerFile], cache: Path, rings: Rings, drive_deadline_s: float) -> _NodeInspection:
    found = _NodeInspection()
    node = files[0].node
    for kind in _KINDS:
        try:
            entries = recon.read(recon.recon_file(cache, kind))
        except OSError as error:
            found.unknown.append(f"{node}: {recon.recon_file(cache, kind)} cannot be read ({error.strerror})")
            continue
        if kind == "object":
            found.reconstruction = ReconstructionReport.of(entries)
        if (last := _number(entries.get("replication_last"))) is not None:
            found.replication.append(ReplicationSnapshot(node, kind, last))
        if horizon_s := _number(entries.get(recon.RECLAIM_HORIZON)):
            found.horizons[kind] = horizon_s
    guards = inspecting_guards(files)
    failed, weights, hardware = failed_drives.read(cache), _weights(files, rings), recorded_hardware(cache)

    def look(path: Path, mount_check: bool) -> DriveSnapshot:
        # This comes first, because even a reader of a packed index changes the files of its drive.
        if (is_mounted(path) or not mount_check) and (problem := drive_problem(guards, path.name)):
            return DriveSnapshot(node, path.name, f"refused: {problem}")
        fact = inspect_drive(node, path, mount_check, may_estimate=True)
        sets = list(BackfillCounter(cache, SystemClock()).stale_sets(files, rings, path.name))
        stale = (
            StaleReplicas(ring, device.id, tuple(nlargest(STALE_LISTED, map(int, own))))
            for ring, device, own in sets
            if own
        )
        reserved = max((each.reserve.bytes_of(fact.size) for each in files if each.devices == path.parent), default=0)
        stale_count = sum(len(own) for *_, own in sets)
        return replace(fact, stale_partitions=stale_count, stale=tuple(stale), reserved=reserved)

    for root, mount_check in sorted({(server.devices, server.settings.mount_check) for server in files}):
        calls = {str(root / name): partial(look, root / name, mount_check) for name in weights if name not in failed}
        facts = call_on_drives(calls, drive_deadline_s)
        for name, by_ring in sorted(weights.items()):
            fact = facts.get(str(root / name))
            if name in failed:
                fact = DriveSnapshot(
                    node, name, f"out of service ({failed[name]}); it returns automatically when it works again"
                )
            if fact is None:
                if (wake_stamps.age_s(cache, wake_stamps.of_drive(name)) or 0.0) <= AWAKE_S:
                    found.unknown.append(f"drive {node}/{name} did not respond within {drive_deadline_s:g} s")
                else:
                    found.spinning_up.append(name)
                found.uninspected.append(f"{node}/{name}")
            else:
                fact = replace(fact, hardware=hardware.get(name))
                found.disks.append(replace(fact, is_drained=not any(by_ring.values()), rings=frozenset(by_ring)))
    return found


def _weights(files: Sequence[ServerFile], rings: Rings) -> dict[str, dict[str, float]]:
    """Returns the devices that the rings place at these servers, each with its weight by ring."""
    found: dict[str, dict[str, float]] = {}
    for server in files:
        for name, ring in rings[server.swift_dir].items():
            if name.partition("-")[0] == server.role.partition("-")[0]:
                for device in devices_of_server(ring, server.address):
                    found.setdefault(device.device, {})[name] = device.weight
    return found


def _lost(
    processes: Sequence[ProcessSnapshot], servers: Sequence[ServerFile], disks: Iterable[DriveSnapshot]
) -> frozenset[tuple[Address, str]]:
    """Returns the unavailable replicas, in the form of ClusterSnapshot.lost."""
    ready = {(process.role, process.node) for process in processes if process.state == "ready"}
    lost = {(server.address, "") for server in servers if (server.role, server.node) not in ready}
    return _places_of(servers, (disk for disk in disks if disk.problem)) | lost


def available_replica_counts(
    rings: Mapping[str, Ring],
    lost: Collection[tuple[Address, str]],
    strong: Collection[str] = (),
    policies: Policies | None = None,
    stale: Collection[StaleReplicas] = (),
) -> Iterator[MissingReplicas]:
    """Yields a count for each ring that has unavailable replicas.

    `lost` has the form of ClusterSnapshot.lost, and may combine the values of several machines. `strong` names the
    rings that have strong consistency.
    """
    lost = frozenset(lost)
    schemes = {policy.ring_name: policy.erasure for policy in policies or ()}
    for name, ring in rings.items():
        if not (gone := unavailable_ids(ring, lost)):
            continue
        short = copies_missing(ring, gone)
        if short or any(move.source in gone for move in ring.moves.values()):
            yield MissingReplicas(
                name,
                len(ring.rows),
                dict(short),
                name in strong,
                schemes.get(name),
                accepts_half=policies is not None and policies.has_erasure_coding and not name.startswith("object"),
                fewest_in_sync=fewest_serving(name, ring, gone, stale) if name in strong else None,
                usable_drives=sum(
                    each is not None and each.weight > 0 and each.id not in gone for each in ring.devices
                ),
                partition_count=ring.partition_count,
            )


def load_rings(servers: Iterable[ServerFile]) -> Rings:
    """Loads the readable rings of each swift_dir. The comparison of digests reports the unreadable ones."""
    return {swift_dir: load_rings_in(swift_dir) for swift_dir in sorted({server.swift_dir for server in servers})}


def load_rings_in(swift_dir: Path) -> dict[str, Ring]:
    found = {}
    for path in presence.matching(swift_dir, "*.ring.gz"):
        with suppress(RingFileError):
            found[path.name.removesuffix(".ring.gz")] = load_shared(path)
    return found


def _digests_by_ring(by_node: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, str]]:
    names = sorted({name for digests in by_node.values() for name in digests})
    return {name: {node: digests.get(name, "") for node, digests in by_node.items()} for name in names}


def _digest(path: Path) -> str:
    try:
        return hashlib.sha256(path.read_bytes()).hexdigest()
    except OSError:
        return ""


def _number(value: object) -> float | None:
    """Returns a finite number, or else None. Python's JSON parser accepts NaN and Infinity."""
    if isinstance(value, bool) or not isinstance(value, int | float) or not abs(value) <= 1e18:
        return None
    return float(value)
