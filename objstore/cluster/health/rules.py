"""The rules that derive a cluster's health from a snapshot of its state. This module does no I/O.

DATA AT RISK: Some partition has at most one available replica, or no spare fragment, or fewer than a quorum, so the
next fault would lose or hide acknowledged data. It also applies when a node has not replicated for a week.

DEGRADED: The cluster needs attention, but every partition can survive another fault. An unknown state is also degraded.

OK: There is no problem.

An outage outranks all three. diagnosis.py derives it from the replicas that requests need.
"""

import enum
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from objstore.backend.consistency.quorum import required_replicas
from objstore.backend.daemon.audit_record import Verification
from objstore.backend.daemon.event_backlogs import EventBacklog
from objstore.backend.daemon.failure_history import LastingFailures
from objstore.backend.daemon.reconstruction_report import ReconstructionReport
from objstore.backend.daemon.replication_lags import ReplicationLag
from objstore.backend.daemon.sharding_reports import ShardingReport
from objstore.cluster.health.availability import COORDINATOR, DrivePlace, ProbedDisks, ProbeFailure
from objstore.cluster.health.wording import daemon_work, process_title, ring_content, with_short_accounts
from objstore.cluster.state.change_steps import ChangeSteps
from objstore.cluster.state.config_summary import UNCONFIRMED, ConfigSummary
from objstore.core.account_names import short_account
from objstore.core.names import quoted
from objstore.core.policy import ErasureScheme
from objstore.ring.model import Ring
from objstore.runtime.host.block_devices import DriveHardware
from objstore.runtime.net.listen import Address

STATE_UNKNOWN = "the state of other nodes is unknown"
NEAR_FULL = 0.90
"""The used share of a drive at which it is reported, so that drives can be added before uploads are refused."""
FULL = 0.99
"""The used share above which uploads are refused with the default fallocate_reserve."""
PENDING_AGE_MAX_S = 600.0
"""Two updater passes at Swift's default interval. An older async pending has been tried without success."""
PENDING_COUNT_MAX = 10_000
EMPTY_BESIDE = 32
"""An empty drive is reported if another drive has this many partitions. With fewer, it may be empty by chance."""
EVENT_AGE_MAX_S = 300.0
"""A restart of a target, or the recovery of an interrupted write, takes less time than this."""
BUCKET_LAG_MAX_S = 900.0
SHARDING_STALL_MAX_S = 900.0
REPLICATION_AGE_MAX_S = 26 * 3600.0
"""The replicators of an idle cluster run once a day."""
RECLAIM_AGE_S = 7 * 86_400.0
"""The default age at which tombstones are reclaimed. A node that has not replicated for longer puts data at risk."""
HORIZON_AGE_MAX_S = 4 * 3600.0
"""Deletions stop ageing when the reclaim horizon is this old, or sooner with a low reclaim_age (storage/reclaim.py)."""
OVERDUE_MIN_S = 60.0
BACK_OFF_MAX_S = 600.0
"""The longest back-off of a daemon whose pass failed completely, as in backend/daemon/runner.py."""
AUDIT_FAILURE_SHOWN_S = 3600.0
"""An audit's pass can take days, so a lasting failure is reported for this long, and not until the next pass ends."""
CATCH_UP_S = 3600.0
"""The time after a start in which replication may finish the pass that has become due while the node was off."""
PARTITIONS_COUNTED = 1 << 18
"""In a ring with more partitions than this, only every n-th is counted, so that counting takes well under a second."""


class ClusterHealth(enum.StrEnum):
    OK = "OK"
    DEGRADED = "DEGRADED"
    DATA_AT_RISK = "DATA AT RISK"


@dataclass(frozen=True, slots=True)
class HealthProblem:
    """One reason why the cluster is not OK.

    severity: DEGRADED or DATA_AT_RISK.
    what: A keyword for scripts.
    node: The affected node, or "" if the problem is not specific to one.
    text: A one-line message for the user.
    """

    severity: ClusterHealth
    what: str
    node: str
    text: str


@dataclass(frozen=True, slots=True)
class ProcessSnapshot:
    """A supervised process. `state` is starting, ready, waiting, held or draining (runtime/process/supervisor.py).

    is_replacement: Whether a reload is starting it, while the process that it replaces still serves.
    """

    role: str
    node: str
    state: str
    is_replacement: bool = False


@dataclass(frozen=True, slots=True)
class DaemonSnapshot:
    """A daemon's report about itself (backend/daemon/runner.py).

    started_s, elapsed_s: The start and duration of its last pass, or None before the first.
    is_current: Whether the process that wrote the report is still running.
    handoffs: The number of handoff partitions that its last pass found and did not remove.
    resting_until_s: The time until which it is suspended if the cluster stays idle, or 0.
    lasting: The failures that later passes have not overcome, if there are any.
    """

    node: str
    name: str
    state: str
    started_s: float | None
    elapsed_s: float | None
    interval_s: float
    is_complete: bool
    is_current: bool = True
    handoffs: int = 0
    resting_until_s: float = 0.0
    lasting: LastingFailures | None = None


class RingChange(NamedTuple):
    """A change of the rings that is in progress."""

    steps: ChangeSteps
    is_paused: bool = False


class StaleReplicas(NamedTuple):
    """Partitions for which a drive is not in sync in one ring. Of many, only the last to be backfilled are listed."""

    ring: str
    device_id: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class DriveSnapshot:
    """The state of a drive.

    problem: Why the drive cannot be used, or "" if it can. With a problem, the measurements keep their defaults.
    size, avail: Its total and available bytes.
    partitions: The number of partitions of all kinds. A packed log that awaits recovery counts as one.
    pending: The number of async pendings, counted up to a bound. `is_bound_reached` is true if there are more.
    pending_oldest_s: The time at which the oldest async pending was written.
    is_drained: Whether the drive has no weight in any ring.
    stale_partitions: The number of partitions of all kinds for which it is not in sync yet
    (backend/consistency/sync_state.py).
    file_system: The name of its file system or pool, which several drives may share, or None if it is unknown.
    lacks_inodes: Whether its file system has no free inodes.
    reserved: The bytes that uploads must leave free.
    rings: The names of the rings that have the drive.
    labelled_s: The time at which its servers last labelled it, as they do when they take it into use, or None.
    verification: The oldest verification of its data, or None if it has no data.
    hardware: Its mount point and disks when it was last usable, or None if it has never been.
    damaged: The data directory and the hash of the objects and databases with damage markers, up to a bound.
    """

    node: str
    device: str
    problem: str = ""
    size: int = 0
    avail: int = 0
    partitions: int = 0
    quarantined: int = 0
    pending: int = 0
    is_bound_reached: bool = False
    pending_oldest_s: float | None = None
    is_drained: bool = False
    stale_partitions: int = 0
    file_system: str | None = None
    stale: tuple[StaleReplicas, ...] = ()
    lacks_inodes: bool = False
    reserved: float = 0.0
    rings: frozenset[str] = frozenset()
    labelled_s: float | None = None
    verification: Verification | None = None
    hardware: DriveHardware | None = None
    damaged: tuple[tuple[str, str], ...] = ()

    @property
    def is_full(self) -> bool:
        return self.lacks_inodes or self.used_share >= FULL or (self.size > 0 and self.avail <= self.reserved)

    @property
    def used_share(self) -> float:
        return 1 - self.avail / self.size if self.size else 0.0


@dataclass(frozen=True, slots=True)
class ReplicationSnapshot:
    """The time at which a node's account, container or object replicator finished its last pass."""

    node: str
    kind: str
    last_s: float


@dataclass(frozen=True, slots=True)
class MissingReplicas:
    """The partitions of a ring that have unavailable replicas.

    expected: The number of replicas of a complete partition.
    short: The number of partitions, by their number of available replicas.
    is_strong: Whether the ring has strong consistency, whose quorum is a majority.
    scheme: The scheme, if the replicas are the fragments of an erasure-coded policy.
    accepts_half: Whether this is a database ring that can be read from half of its replicas.
    fewest_in_sync: With strong consistency, the fewest replicas that count towards the quorum of any partition. Stale
    and moving replicas can make it lower than the keys of `short`.
    usable_drives: The number of available drives in the ring that can be handoffs, or None if it is unknown.
    partition_count: The number of all partitions of the ring, or 0 if it is unknown.
    """

    ring: str
    expected: int
    short: Mapping[int, int]
    is_strong: bool = False
    scheme: ErasureScheme | None = None
    accepts_half: bool = False
    fewest_in_sync: int | None = None
    usable_drives: int | None = None
    partition_count: int = 0

    @property
    def fewest(self) -> int:
        """The fewest replicas that can serve any partition."""
        return min([*self.short, self.expected if self.fewest_in_sync is None else self.fewest_in_sync])


@dataclass(frozen=True, slots=True)
class OtherNodes:
    """The state of the nodes on other machines.

    digests: Ring digests, by node and then by ring file.
    unknown: A (node, message) pair for each thing that could not be determined.
    stale_partitions: The number of partitions that are not in sync yet, by node.
    count: The number of these nodes. Those that respond have an entry in `digests`.
    unavailable: The names of the drives that cannot be used, by node.
    lost: Those drives and the nodes that count as down, as in ClusterSnapshot.lost, or None if they are unknown.
    silent: The nodes that did not respond to the coordinator.
    configs: The summary of each responding node's configuration.
    damaged: The number of damage markers and known losses, for each node that has any.
    silent_s: The time since the last response, for the unresponsive nodes of which it is known.
    updating: The nodes whose digests are of another version than this node's, because new rings are being distributed.
    change: The change that the coordinator is executing.
    """

    digests: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    unknown: tuple[tuple[str, str], ...] = ()
    stale_partitions: Mapping[str, int] = field(default_factory=dict)
    count: int = 0
    unavailable: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    lost: frozenset[tuple[Address, str]] | None = frozenset()
    configs: Mapping[str, ConfigSummary] = field(default_factory=dict)
    silent: tuple[str, ...] = ()
    damaged: Mapping[str, int] = field(default_factory=dict)
    silent_s: Mapping[str, float] = field(default_factory=dict)
    updating: frozenset[str] = frozenset()
    change: RingChange | None = None


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """The collected state of a cluster.

    digests: Ring digests, by ring name and then by node. A missing file has the digest "".
    unknown: A (node, message) pair for each thing that could not be determined.
    lost: The (address, device) of each unavailable drive on this machine. The device "" means all drives at the
    address.
    stale_partitions: The number of partitions that are not in sync, by node on another machine. Those nodes have no
    entries in `disks`.
    wrong_servers: A (node, message) pair for each address in the rings at which another server responds. The node is ""
    for an address on another machine.
    writable: Like `copies`, but full drives count as unavailable too.
    reconstruction: The combined report of the nodes that are running on this machine.
    reclaim_horizon_s: The time up to which every drive is known to be replicated (replication/horizon.py), or None.
    probe_failures: The nodes and drives that have failed their probes, unless another field has the cause.
    lost_elsewhere: Like `lost`, for the drives of other machines that have failed their probes.
    read_only: The drives that are full or otherwise refuse writes, on all machines.
    uninspected: The nodes and drives of this machine that lack an entry in `disks`, because they did not respond.
    spare_copies: For each data directory, the replicas or fragments beyond those that a read needs.
    late: The nodes whose servers did not respond in time, but that do not count as down yet.
    largest_upload_bytes: The largest upload for which every probed drive has space, or None if that is unknown.
    coordinator: The name of the ring coordinator if it is another machine, or else "".
    rings_loaded_s: The time from which all nodes should have used the current rings.
    hardware: The disks below the drives that have responded to their probes.
    started_s: The time at which this machine's supervisor started. Work cannot be late for the time before that.
    """

    processes: tuple[ProcessSnapshot, ...] = ()
    daemons: tuple[DaemonSnapshot, ...] = ()
    disks: tuple[DriveSnapshot, ...] = ()
    replication: tuple[ReplicationSnapshot, ...] = ()
    copies: tuple[MissingReplicas, ...] = ()
    digests: Mapping[str, Mapping[str, str]] | None = None
    unknown: tuple[tuple[str, str], ...] = ()
    lost: frozenset[tuple[Address, str]] = frozenset()
    stale_partitions: Mapping[str, int] = field(default_factory=dict)
    wrong_servers: tuple[tuple[str, str], ...] = ()
    writable: tuple[MissingReplicas, ...] = ()
    others: OtherNodes = field(default_factory=OtherNodes)
    reconstruction: ReconstructionReport = field(default_factory=ReconstructionReport)
    reclaim_horizon_s: float | None = None
    probe_failures: tuple[ProbeFailure, ...] = ()
    lost_elsewhere: frozenset[DrivePlace] = frozenset()
    read_only: frozenset[DrivePlace] = frozenset()
    uninspected: tuple[str, ...] = ()
    spare_copies: Mapping[str, int] = field(default_factory=dict)
    late: frozenset[str] = frozenset()
    largest_upload_bytes: int | None = None
    coordinator: str = ""
    change: RingChange | None = None
    rings_loaded_s: float = 0.0
    hardware: tuple[ProbedDisks, ...] = ()
    started_s: float = 0.0

    @property
    def unreachable(self) -> set[str]:
        """The nodes with a server that did not respond to its probes."""
        return {failure.node for failure in self.probe_failures if failure.what == "unreachable"}

    @property
    def has_proxy(self) -> bool:
        """False if this machine has a proxy, but none of its workers is ready."""
        states = [process.state for process in self.processes if process.role == "proxy-server"]
        return not states or "ready" in states

    @property
    def stale(self) -> list[StaleReplicas]:
        return [each for disk in self.disks for each in disk.stale]


def overall_health(found: Iterable[HealthProblem]) -> ClusterHealth:
    """Returns the highest severity among the problems, or OK if there are none."""
    severities = {reason.severity for reason in found}
    return next(
        (worst for worst in (ClusterHealth.DATA_AT_RISK, ClusterHealth.DEGRADED) if worst in severities),
        ClusterHealth.OK,
    )


def health_problems(facts: ClusterSnapshot, now_s: float) -> list[HealthProblem]:
    """Returns all health problems, the most severe first. `now_s` is in seconds since the epoch."""
    found = [
        *_replica_problems(facts.copies),
        *(_degraded("wrong-server", node, text) for node, text in facts.wrong_servers),
        *_process_problems(facts.processes),
        *(_degraded(*failure) for failure in facts.probe_failures),
        *(reason for disk in facts.disks for reason in _drive_problems(disk, now_s, facts.started_s)),
        # A drive that a change has added is empty at first. One that has lost its data is also backfilling.
        *(_empty_drive_problems(facts.disks) if facts.change is None else ()),
        *(reason for daemon in facts.daemons if (reason := _daemon_problem(daemon, now_s, facts)) is not None),
        *filter(None, (_replication_problem(last, now_s, facts.started_s) for last in facts.replication)),
        *(_backfill_problem(node, f"node {node}") for node, count in facts.stale_partitions.items() if count),
        *_reclaim_problems(facts, now_s),
        *_ring_problems(facts.digests or {}),
        *(HealthProblem(ClusterHealth.DEGRADED, "unknown", node, text) for node, text in facts.unknown),
    ]
    found = [naming_coordinator(each, facts.coordinator) for each in found]
    return sorted(found, key=lambda reason: reason.severity is not ClusterHealth.DATA_AT_RISK)


def naming_coordinator(problem: HealthProblem, coordinator: str) -> HealthProblem:
    """Adds that an unresponsive node is the ring coordinator, whose loss needs another fix than that of other nodes."""
    is_missing = problem.what in ("unreachable", "reclaim-node") or problem.text.startswith("the state of node ")
    is_coordinator = is_missing and coordinator and problem.node == coordinator
    return replace(problem, text=f"{problem.text}; {COORDINATOR}") if is_coordinator else problem


def certificate_problem(node: str, role: str, text: str, *, is_rejected: bool) -> HealthProblem:
    """Returns the problem with a certificate of the proxy or the console. Only the first can cause an outage."""
    what = "certificate-rejected" if is_rejected and role == "proxy-server" else "certificate"
    return _degraded(what, node, f"{process_title(role)}{_at(node or '-')}: {text}")


def site_problem(text: str) -> HealthProblem:
    """The text may contain the name of a bucket or an object."""
    text = with_short_accounts(text)
    return _degraded("site", "", f"second site: {(text if text.isprintable() else repr(text)[1:-1])[:500]}")


def config_problem(node: str, text: str) -> HealthProblem:
    """Returns the problem for a message of cluster/configuration/agreement.py."""
    return _degraded("unconfirmed" if UNCONFIRMED in text else "config", node, text)


def damaged_file_problem(node: str, text: str) -> HealthProblem:
    """Returns the problem for a damaged or missing file in DIR/etc."""
    return _degraded("damaged-file", node, text)


def event_problem(node: str, queue: EventBacklog, now_s: float, started_s: float = 0.0) -> HealthProblem | None:
    """Returns the problem with the backlog of an event target, to which this node delivers."""
    age_s = 0.0 if queue.oldest_s is None else now_s - queue.oldest_s
    is_full = queue.backlog >= queue.limit
    if not is_full and min(age_s, now_s - started_s) <= EVENT_AGE_MAX_S:
        return None
    text = f"the event target {queue.target} has a {'full ' if is_full else ''}backlog of {queue.backlog}"
    text += f"; the oldest event has waited {duration(age_s)}" + (f" ({queue.error})" if queue.error else "")
    return _degraded("events", node, text)


def lag_problem(node: str, lag: ReplicationLag, uptime_s: float) -> HealthProblem | None:
    """Returns the problem with a destination of a replicated bucket, about which this node reports."""
    found = [f"is {duration(lag.behind_s)} behind"] if min(lag.behind_s, uptime_s) > BUCKET_LAG_MAX_S else []
    found += [f"has failed for {lag.failed_count} of its changes"] if lag.failed_count else []
    text = f"the replication of {quoted(short_account(lag.bucket))} to {quoted(lag.destination)} {' and '.join(found)}"
    return (
        _degraded("replicated-bucket", node, text + (f" ({with_short_accounts(lag.error)})" if lag.error else ""))
        if found
        else None
    )


def sharding_problem(node: str, report: ShardingReport) -> HealthProblem | None:
    """Returns the problem with the split or merge of a bucket, on which this node works."""
    if report.stalled_s <= SHARDING_STALL_MAX_S:
        return None
    text = f"the sharding of {quoted(short_account(report.bucket))} has not advanced for {duration(report.stalled_s)}"
    return _degraded("sharding", node, text + (f" ({with_short_accounts(report.problem)})" if report.problem else ""))


def copies_missing(ring: Ring, gone: Collection[int]) -> Counter[int]:
    """Counts the partitions that have a replica on one of the device ids in `gone`, by their number of remaining
    replicas."""
    short: Counter[int] = Counter()
    gone = frozenset(gone)
    if not gone:
        return short
    step = max(1, ring.partition_count // PARTITIONS_COUNTED)
    rows = [row[::step] for row in ring.rows]
    last = len(rows[-1])  # The last row may be shorter than the others.
    # Group partitions by their devices first. There are far fewer groups than partitions, and Counter runs in C.
    places = Counter(zip(*(row[:last] for row in rows), strict=True))
    places += Counter(zip(*(row[last:] for row in rows[:-1]), strict=True))
    for primaries, count in places.items():
        if not gone.isdisjoint(primaries):
            short[len(set(primaries) - gone)] += count * step
    return short


def is_at_risk(left: int, expected: int, *, is_strong: bool = False) -> bool:
    """Returns whether a partition with `left` replicas is one fault away from loss, or already below its quorum."""
    return left < expected and (left <= 1 or left < required_replicas(expected, is_strong=is_strong))


def _replica_problems(copies: Iterable[MissingReplicas]) -> Iterator[HealthProblem]:
    for fact in copies:
        for left, count in sorted(fact.short.items()):
            at_risk = is_at_risk(left, fact.expected, is_strong=fact.is_strong)
            at_risk = at_risk if fact.scheme is None else left <= fact.scheme.data_fragments
            severity = ClusterHealth.DATA_AT_RISK if at_risk else ClusterHealth.DEGRADED
            noun = "replica" if fact.scheme is None else "fragment"
            available = f"no available {noun}" if not left else f"{left} of {fact.expected} {noun}s available"
            text = f"{_share(count, fact.partition_count)} the {ring_content(fact.ring)} have {available}"
            yield HealthProblem(severity, "copies", "", text)


def _share(count: int, total: int) -> str:
    """Formats the share of the data that is in some of the partitions. Names are spread evenly over them."""
    if not total:
        return "some of"
    if count >= total:
        return "all of"
    return "less than 1% of" if 100 * count < total else f"about {100 * count // total}% of"


def _process_problems(processes: Iterable[ProcessSnapshot]) -> Iterator[HealthProblem]:
    by_node: dict[str, dict[str, list[str]]] = {}
    for process in processes:
        if process.state != "draining" and process.role != "supervisor" and not process.is_replacement:
            by_node.setdefault(process.node, {}).setdefault(process.role, []).append(process.state)
    for node, roles in by_node.items():
        states = {state for each in roles.values() for state in each}
        if states == {"held"}:
            yield _degraded(
                "node", node, f"node {node} is stopped; start it with: objstore node start --cluster DIR {node}"
            )
            continue
        for role, each in roles.items():
            down = [state for state in each if state != "ready"]
            is_starting = set(down) == {"starting"}
            # The nodes of a directory share one daemon process, which is replaced when any of them stops or starts.
            if down and not (is_starting and role in ("daemons", "steps")):
                part = "" if len(down) == len(each) else f" in {len(down)} of {len(each)} processes"
                how = "starting" if is_starting else "not ready"
                yield _degraded("process", node, f"{process_title(role)}{_at(node)} is {how}{part}; see objstore logs")


def _drive_problems(disk: DriveSnapshot, now_s: float, started_s: float) -> Iterator[HealthProblem]:
    where = f"drive {disk.node}/{disk.device}"
    if disk.problem:
        yield _degraded("disk", disk.node, f"{where} is {disk.problem}")
        return
    used = disk.used_share
    if disk.is_full:
        how = "no free inodes" if disk.lacks_inodes else f"{used:.1%} used"
        yield _degraded("full", disk.node, f"{where} is full ({how}) and refuses uploads; add drives")
    elif used >= NEAR_FULL:
        yield _degraded("near-full", disk.node, f"{where} is nearly full ({used:.1%} used); add drives")
    if disk.quarantined:
        yield _degraded(
            "quarantined",
            disk.node,
            f"{where} has {_count(disk.quarantined, 'item')} in quarantine; see the node's log for details",
        )
    if disk.stale_partitions:
        yield _backfill_problem(disk.node, where)
    if disk.verification is not None and (left_s := disk.verification.left_s) is not None and left_s < 0:
        age = disk.verification.age_s
        how = "has never been verified completely" if age is None else f"was last verified {duration(age)} ago"
        yield _degraded("unverified", disk.node, f"{where} {how}, and is overdue by {duration(-left_s)}")
    oldest = disk.pending_oldest_s
    age_s = 0.0 if oldest is None else now_s - oldest
    if min(age_s, now_s - started_s) > PENDING_AGE_MAX_S or disk.pending > PENDING_COUNT_MAX:
        least = "at least " if disk.is_bound_reached else ""
        yield _degraded(
            "async-pending",
            disk.node,
            f"{where} has {least}{_count(disk.pending, 'pending listing update')}; the oldest has waited "
            f"{duration(age_s)}",
        )


def _backfill_problem(node: str, where: str) -> HealthProblem:
    text = f"{where} is backfilling; until it ends, strongly consistent requests to its data need all other replicas"
    return _degraded("votes", node, text)  # The kind has this name in the released output of `status --json`.


def _empty_drive_problems(disks: Iterable[DriveSnapshot]) -> Iterator[HealthProblem]:
    """Reports drives that were replaced, emptied or wrongly mounted. Their replicas are missing until replication
    refills them.

    A drive is compared only with those whose data it should share. The own drives of an unused policy are all empty.
    """
    usable = [disk for disk in disks if not disk.problem]
    filled = {disk.rings for disk in usable if disk.partitions >= EMPTY_BESIDE}
    for disk in usable:
        if not disk.partitions and not disk.is_drained and any(rings <= disk.rings for rings in filled):
            text = (
                f"drive {disk.node}/{disk.device} is empty, unlike the others; replication will fill it from any copies"
            )
            yield _degraded("empty", disk.node, text)


def _daemon_problem(daemon: DaemonSnapshot, now_s: float, facts: ClusterSnapshot) -> HealthProblem | None:
    where = f"{daemon_work(daemon.name)} on {daemon.node}"
    if not daemon.is_current or daemon.started_s is None or daemon.elapsed_s is None:
        return None  # There has been no pass yet, or the process is down, which is reported separately.
    late_s = now_s - max(daemon.started_s + max(daemon.elapsed_s, daemon.interval_s), daemon.resting_until_s)
    allowed_s = max(OVERDUE_MIN_S, daemon.interval_s) + (0.0 if daemon.is_complete else BACK_OFF_MAX_S)
    if daemon.state == "waiting" and late_s > allowed_s:
        return _degraded("overdue", daemon.node, f"{where}: the next pass is overdue by {duration(late_s)}")
    name = daemon.name.partition(" #")[0]
    if name.endswith(("-replicator", "-reconstructor")) and daemon.started_s < facts.rings_loaded_s:
        return None  # The nodes had different rings during that pass.
    if (lasting := daemon.lasting) is not None:
        # A drive may since have been taken into use in place of a failed one.
        since_s = max((disk.labelled_s or 0.0 for disk in facts.disks), default=0.0)
        if name.endswith("-auditor") and daemon.state == "running":
            # The running pass repeats what the last one has missed. Data that it misses too is reported as unverified.
            since_s = max(since_s, now_s - AUDIT_FAILURE_SHOWN_S)
        if lasting.last_s >= since_s:
            failing = f"its passes have kept failing for {duration(max(0.0, lasting.last_s - lasting.first_s))}"
            cause = "another server has refused its requests" if lasting.is_refused else failing
            return _degraded("pass-failed", daemon.node, f"{where}: {cause}")
    # The data that a failed job has left behind is part of that failure.
    if daemon.handoffs and daemon.is_complete and facts.change is None:
        return _degraded("handoffs", daemon.node, f"{where}: the last pass left some data on temporary drives")
    return None


def _replication_problem(fact: ReplicationSnapshot, now_s: float, started_s: float) -> HealthProblem | None:
    if now_s - started_s <= CATCH_UP_S:
        return None
    age_s = now_s - fact.last_s
    text = f"the replication of {ring_content(fact.kind)} on {fact.node} finished its last pass {duration(age_s)} ago"
    if age_s > RECLAIM_AGE_S:
        text += "; no node reclaims deletions until it succeeds"
        return HealthProblem(ClusterHealth.DATA_AT_RISK, "replication", fact.node, text)
    return _degraded("replication", fact.node, text) if age_s > REPLICATION_AGE_MAX_S else None


def _reclaim_problems(facts: ClusterSnapshot, now_s: float) -> Iterator[HealthProblem]:
    """Reports the unavailable drives and nodes for which all deletions have stopped ageing.

    An old horizon alone is no problem. It is normal for the first hours after the cluster was stopped.
    """
    horizon_s = facts.reclaim_horizon_s
    if horizon_s is None or now_s - horizon_s <= HORIZON_AGE_MAX_S:
        return
    others = facts.others
    servers = [each for each in facts.processes if each.role.endswith("-server") and each.node != "-"]
    nodes = {each.node for each in servers} - {each.node for each in servers if each.state != "held"}
    if others.count > len(others.digests) and others.lost is not None:
        nodes |= {node for node, _ in others.unknown if node} - {*others.digests, *(each.node for each in servers)}
    drives = {(disk.node, disk.device) for disk in facts.disks if disk.problem}
    drives |= {(node, name) for node, names in others.unavailable.items() for name in names if name}
    age = duration(now_s - horizon_s)
    effect = f"is unavailable, so no node reclaims deletions; all drives were last replicated {age} ago"
    yield from (_degraded("reclaim", node, f"drive {node}/{name} {effect}") for node, name in sorted(drives))
    yield from (_degraded("reclaim-node", node, f"node {node} {effect}") for node in sorted(nodes))


def _ring_problems(digests: Mapping[str, Mapping[str, str]]) -> Iterator[HealthProblem]:
    for ring, by_node in digests.items():
        usual = Counter(by_node.values()).most_common(1)[0][0] if by_node else ""
        for node, digest in by_node.items():
            if digest != usual:
                how = "differs from the other nodes'" if digest else "is missing or cannot be read"
                yield _degraded("ring", node, f"{node}: its {ring} {how}; copy the current one there")
        if by_node and not usual:
            yield _degraded("ring", "", f"{ring} is missing or cannot be read on most nodes")


def duration(seconds: float) -> str:
    """Formats an approximate duration: 90 → 90 s, 7200 → 2 h."""
    steps: tuple[tuple[float, Callable[[float], str]], ...] = (
        (120, lambda value: f"{value:.0f} s"),
        (7200, lambda value: f"{value / 60:.0f} min"),
        (172_800, lambda value: f"{value / 3600:.0f} h"),
    )
    return next((shown(seconds) for limit, shown in steps if seconds < limit), f"{seconds / 86_400:.0f} days")


def _degraded(what: str, node: str, text: str) -> HealthProblem:
    return HealthProblem(ClusterHealth.DEGRADED, what, node, text)


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def _at(node: str) -> str:
    return "" if node == "-" else f" on {node}"
