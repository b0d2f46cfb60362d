"""The container-updater, which finds containers whose counts their account lacks, and reports them.

The container server reports changes within seconds (container/reporter.py). This pass finds the reports that were lost
because a process exited or an account server was down. A job is a few databases that have changed since they were last
found up to date. The report goes to all primaries of the account, and the database records it when all have
acknowledged. If no majority acknowledges, the account is skipped for a while. A container that its server has reported
since the last pass is left to that server, because a second reporter would merge its pending rows a second time. For
one pass, the same holds for a container with pending rows that have only just arrived.

An acknowledged report is repeated at growing intervals, more often by the container's first primary than by the others.
The reason is that an account replicator may overwrite a fresh report with another replica's older counts. Older counts
cannot be told from newer ones, so the account's replicas would converge on them.

A database on a handoff is not reported. It may be stale, and it would be removed before it could correct its report,
while the primaries assume that the account has their counts. The primaries report once the replicator has pushed the
database to them. See doc/formats/databases.md and doc/formats/servers.md.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import apsw

from objstore.backend.daemon import recon
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.interleave import interleaved
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.backend.peers.account_rows import AccountRows
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.container.account_update import update_of
from objstore.container.batch_reports import BATCH_CONTAINERS, BatchReports, read_stat
from objstore.container.passes.update.change_tracker import DatabaseChangeTracker
from objstore.container.passes.update.late_objects import LateObjects
from objstore.container.passes.update.settings import ContainerUpdaterSettings
from objstore.container.report_state import (
    IN_DOUBT,
    is_acknowledged_by_all,
    is_acknowledged_by_majority,
    is_deletion_undecided,
    is_in_doubt,
    needs_report,
)
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.errors import DeviceUnavailable, DomainError, NotFound
from objstore.core.hashing import HashSecrets
from objstore.core.wire.account_update import OVERRIDE_DELETED
from objstore.core.wire.container_change import ABANDONED_S
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import is_success
from objstore.replication.fragments.containers import ContainerChecks
from objstore.ring.local import belongs_elsewhere, rank_of
from objstore.ring.model import Ring
from objstore.ring.policy_rings import policy_ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db import damage, on_disk
from objstore.storage.db.connection import IDLE_CONNECTIONS_PER_PASS
from objstore.storage.db.container import acknowledged
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.container.stat import ContainerStat
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.location import CONTAINERS, Location
from objstore.storage.db.on_disk import FileSignature, file_signature
from objstore.storage.db.pending.journal import pending_bytes
from objstore.storage.db.replication.summary import container_stat_of

_log = logging.getLogger("objstore.container-updater")
REPEATS_PER_PASS = 10
"""The number of acknowledged reports that one pass repeats.

If ten thousand containers were created in an hour, all of them become due in the next hours, and none is urgent.
"""
SERVER_REPORT_S = 30.0
"""The time within which a container server reports a change, even if it is busy."""
_CLEAN_PASS_KEY = "container_updater_settled"
"""The recon key for the start time of the last pass that left no work undone."""
_LEFT_TO_SERVER = "left_to_server"


@dataclass(frozen=True, slots=True)
class ReportContainer(PassJob):
    """A job that reports one container.

    before: The signature of the database's files when the job was created.
    is_again: The container is reported although the account has acknowledged its counts.
    """

    location: Location
    before: FileSignature
    is_again: bool = False


@dataclass(frozen=True, slots=True)
class ReportContainers(PassJob):
    """A job that reports several containers of one drive, with one request for those of the same account."""

    each: tuple[ReportContainer, ...]


@dataclass(frozen=True, slots=True)
class UnreadableContainersJob(PassJob):
    reason: str


UpdateJob = ReportContainer | ReportContainers | UnreadableContainersJob


@dataclass(slots=True)
class ContainerUpdater(Pass[UpdateJob]):
    """The Pass of the container-updater.

    ring: Returns the current account ring.
    suppression_s: How long an account that does not acknowledge is skipped.
    is_handoff(device, partition): Returns whether the drive is a handoff for the partition.
    rank(device, partition): Returns the drive's index among the partition's primaries.
    is_misplaced(location): Returns whether the replicator has yet to move a database to the ring's partition power.
    is_strong: The cluster has strong consistency.
    shards: Also reports the counts of a shard to its root.
    late_objects: Empties the containers that have rows although their deletion is confirmed.
    batches: None to report every container in a job of its own.
    server_report_s: The age up to which pending rows are left to the container server for one pass.
    """

    devices: Devices
    databases: Databases
    secrets: HashSecrets
    ring: Callable[[], Ring]
    peers: AccountRows
    clock: Clock
    suppression_s: float = 60.0
    seen: DatabaseChangeTracker = field(default_factory=DatabaseChangeTracker)
    is_handoff: Callable[[str, int], bool] = lambda device, partition: False
    rank: Callable[[str, int], int] = lambda device, partition: 0
    name: str = "container-updater"
    rest_rule = RestRule(all_but("no_changes", "asked", "again"))
    is_strong: bool = False
    shards: ShardUpkeep | None = None
    late_objects: LateObjects | None = None
    batches: BatchReports | None = None
    is_misplaced: Callable[[Location], bool] = lambda location: False
    server_report_s: float = 0.0
    _suppressed_until: dict[str, float] = field(default_factory=dict, init=False)
    _repeats_left: int = field(default=0, init=False)
    _left_now: set[str] | None = field(default=None, init=False)
    """The directories whose new rows this pass has left to their server, or None if no further pass follows."""
    _left_before: set[str] = field(default_factory=set, init=False)

    # Finding jobs

    def jobs(self, scope: PassScope) -> Iterator[UpdateJob]:
        self._forget_suppressed()
        self._repeats_left = REPEATS_PER_PASS
        self._left_before, self._left_now = self._left_now or set(), None if scope.is_once else set()
        found: set[str] = set()
        names = [name for name in self.devices.all_names() if scope.has_device(name)]
        yield from interleaved(self._batched(self._jobs_of(name, scope, found)) for name in names)
        if scope.is_everything:
            self.seen.forget_others(found)

    def _batched(self, jobs: Iterator[UpdateJob]) -> Iterator[UpdateJob]:
        some: list[ReportContainer] = []
        for job in jobs:
            if self.batches is None or not isinstance(job, ReportContainer):
                yield job
                continue
            some.append(job)
            if len(some) == BATCH_CONTAINERS:
                yield ReportContainers(some[0].key, some[0].device, tuple(some))
                some = []
        if some:
            yield ReportContainers(some[0].key, some[0].device, tuple(some))

    def _jobs_of(self, device: str, scope: PassScope, found: set[str]) -> Iterator[UpdateJob]:
        try:
            path = self.devices.path(device)
            partitions = [each for each in on_disk.partitions(path, CONTAINERS) if scope.has_partition(each)]
            now_s = self.clock.now().seconds
            tokens = on_disk.change_tokens(path, CONTAINERS, partitions, now_s)
            for partition, token in zip(partitions, tokens, strict=True):
                place = f"{path}/{CONTAINERS}/{partition}"
                known = self.seen.quiet(place, token, now_s, may_repeat=self._repeats_left > 0)
                if known is not None:
                    found.update(known)
                elif not self.is_handoff(device, partition):
                    locations = tuple(on_disk.locations(path, CONTAINERS, partition))
                    found.update(location.directory for location in locations)
                    placed = [location for location in locations if not self.is_misplaced(location)]
                    jobs = [job for location in placed if (job := self._job_of(device, location)) is not None]
                    yield from jobs
                    if not jobs and len(placed) == len(locations):
                        self.seen.note_quiet(place, token, now_s, tuple(each.directory for each in locations))
        except (OSError, DeviceUnavailable) as error:
            yield UnreadableContainersJob(f"{device}/{CONTAINERS}", device, str(error))

    def _job_of(self, device: str, location: Location) -> ReportContainer | None:
        """Returns the job for a database, or None if there is no database or no reason to open it."""
        before = file_signature(location)
        if before is None or damage.loss_of(self.databases.fs, location):  # An incomplete replica has wrong counts.
            return None
        if self.seen.predates_clean_pass(location, before):
            self._remember(device, location, before, self.clock.now().seconds)
        is_again = self.seen.is_unchanged(location, before)
        if is_again:
            if self._repeats_left <= 0 or not self.seen.is_due(location, self.clock.now().seconds):
                return None
            self._repeats_left -= 1
        return ReportContainer(f"{device}/{location.partition}/{location.hash}", device, location, before, is_again)

    # Running jobs

    def run(self, job: UpdateJob) -> Counts:
        if isinstance(job, UnreadableContainersJob):
            _log.error("device=%s error=%r: the drive's containers cannot be read", job.device, job.reason)
            return {FAILURES: 1}
        if isinstance(job, ReportContainers):
            return self._update_many(job)
        now_s = self.clock.now().seconds
        try:
            return self._update(job, now_s)
        except NotFound:
            return {}
        except DomainError as error:
            return _failed(job, error)

    def _update_many(self, batch: ReportContainers) -> Counts:
        """Settles the containers that need no report or that a batch covers, and runs the jobs of the others."""
        assert self.batches is not None, "else there is no such job"
        counts: Counter[str] = Counter()
        now_s, left = self.clock.now().seconds, []
        read, device = self.databases.threads.read, batch.each[0].location.device_path
        found = read(device, lambda: list(map(_look_at, batch.each)))
        for job, (stat, report, has_pending) in zip(batch.each, found, strict=True):
            is_reported = self.seen.note_report(job.location, report) and (stat is None or needs_report(stat))
            if is_reported or (has_pending and self._may_leave(job, now_s)):
                counts[_LEFT_TO_SERVER] += 1
                continue
            broker = ContainerBroker(Database(self.databases, job.location))
            try:
                info = stat or read_stat(broker)
            except NotFound:
                continue
            except (DomainError, apsw.Error, OSError) as error:
                counts.update(_failed(job, error))
                continue
            if needs_report(info) or job.is_again or not self._is_ordinary(job, info):
                left.append((job, broker, info))
            else:
                self._remember(job.device, job.location, job.before, now_s)
                counts["no_changes"] += 1
        due = [(job, broker, info) for job, broker, info in left if not self._is_suppressed(info)]
        settled = dict.fromkeys(self.batches.send((broker, info) for _, broker, info in due), True)
        if self.shards is not None:
            ordinary = [(broker, info) for job, broker, info in due if self._is_ordinary(job, info)]
            settled |= self.shards.report_many(self.batches.announce(ordinary))
        for job, broker, info in left:
            if broker not in settled:
                try:
                    counts.update(self.run(job))
                except (apsw.Error, OSError) as error:
                    counts.update(_failed(job, error))
            elif needs_report(info):
                counts.update(("asked", "success" if settled[broker] else FAILURES))
            else:
                self._remember(job.device, job.location, job.before, now_s)
                counts.update(("asked", "again"))
        # The next pass must not take these reports for the server's.
        for job, report in read(device, lambda: [(each, _last_report(each)) for each, _, _ in left]):
            self.seen.note_report(job.location, report)
        return counts

    def _may_leave(self, job: ReportContainer, now_s: float) -> bool:
        """Returns whether the server is probably about to report a container. The next pass does not assume that."""
        directory, is_new = job.location.directory, abs(now_s - job.before.newest_ns / 1e9) < self.server_report_s
        if self._left_now is None or directory in self._left_before or not is_new:
            return False
        self._left_now.add(directory)
        return True

    def _is_ordinary(self, job: ReportContainer, info: ContainerStat) -> bool:
        """Returns whether a database is in its place, and is not a deleted container with rows."""
        is_in_place = self.secrets.hash_path(info.account, info.container) == job.location.hash
        return is_in_place and not (info.is_deleted and info.object_count)

    def _is_suppressed(self, info: ContainerStat) -> bool:
        return self._suppressed_until.get(info.account, 0.0) > self.clock.monotonic()

    def finished(self, report: PassReport) -> Mapping[str, object]:
        is_clean = report.is_complete and not (report.counts.get("suppressed") or report.counts.get(_LEFT_TO_SERVER))
        return {
            "container_updater_sweep": report.elapsed_s,
            **({_CLEAN_PASS_KEY: report.started_s} if is_clean else {}),
        }

    def _update(self, job: ReportContainer, now_s: float) -> Counts:
        broker = ContainerBroker(Database(self.databases, job.location))
        info = broker.info()
        if self.secrets.hash_path(info.account, info.container) != job.location.hash:
            # A report would overwrite the account's row for another container.
            _log.error("container=%s name=%r: the database's path does not match its name", job.key, info.path)
            return {FAILURES: 1}
        if info.is_deleted and info.object_count and self.late_objects is not None:
            is_due = broker.database.read_in_thread(_is_abandoned, job.location, now_s)
            return {"suppressed": 1, "rolled_back": self.late_objects.roll_back(broker, info) if is_due else 0}
        if not needs_report(info) and not job.is_again:
            self._remember(job.device, job.location, job.before, now_s)
            return {"no_changes": 1}
        if (
            self.is_strong
            and is_deletion_undecided(info)
            and not broker.database.read_in_thread(_is_abandoned, job.location, now_s)
        ):
            return {"suppressed": 1}
        if self._is_suppressed(info):
            return {"suppressed": 1}
        successes, replicas = self._report(info)
        is_root_updated = self.shards is None or self.shards.report_counts(broker, info)
        if not needs_report(info):
            # A repeated report is sent only once, even if a replica was down or no longer has the account.
            self._remember(job.device, job.location, job.before, now_s)
            return {"asked": 1, "again": 1}
        if not (is_root_updated and is_acknowledged_by_all(successes, replicas)):
            if not is_in_doubt(info):
                broker.reported(*IN_DOUBT)
            if not is_acknowledged_by_majority(successes, replicas):
                self._suppressed_until[info.account] = self.clock.monotonic() + self.suppression_s
            return {"asked": 1, FAILURES: 1}
        broker.acknowledge(info)
        return {"asked": 1, "success": 1}

    def _remember(self, device: str, location: Location, before: FileSignature, now_s: float) -> None:
        self.seen.remember(location, before, now_s, self.rank(device, int(location.partition)))

    def _report(self, info: ContainerStat) -> tuple[int, int]:
        """Sends the report. Returns the number of account replicas that acknowledged it, and the number of all."""
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(info.account))
        nodes = ring.primaries(partition)
        headers = {**update_of(info).headers(), OVERRIDE_DELETED: "yes"}
        tasks = [
            green.spawn(self.peers.report, node, partition, info.account, info.container, headers) for node in nodes
        ]
        return sum(is_success(task.join()) for task in tasks), len(nodes)

    def _forget_suppressed(self) -> None:
        now = self.clock.monotonic()
        for account in [account for account, until in self._suppressed_until.items() if until <= now]:
            self._suppressed_until.pop(account, None)


@reads(ContainerUpdaterSettings)
def factory(surroundings: DaemonContext[ContainerUpdaterSettings]) -> ContainerUpdater:
    settings, cluster = surroundings.settings, surroundings.cluster
    databases = Databases(KIND, _log, idle_connections=IDLE_CONNECTIONS_PER_PASS)
    ring = ReloadingRing(cluster.swift_dir / "account.ring.gz")
    calls = NodeClient(
        "container-updater",
        Timeouts(settings.conn_timeout, settings.node_timeout),
        ConnectionPool(current_identity()),
        unresponsive=UnresponsiveServers.of(current_identity()),
    )
    containers = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    object_rings = {policy.index: policy_ring(cluster.swift_dir, policy) for policy in cluster.policies}
    ip, port = surroundings.address
    addresses = local_addresses(ip)
    return ContainerUpdater(
        surroundings.devices,
        databases,
        cluster.secrets,
        lambda: ring.current,
        AccountRows(calls),
        surroundings.clock,
        settings.account_suppression_time,
        seen=DatabaseChangeTracker(
            again_s=settings.tell_again_after,
            settled_s=_last_clean_pass_s(settings.recon_directory),
            started_s=surroundings.clock.now().seconds,
        ),
        is_handoff=lambda device, partition: belongs_elsewhere(containers.current, addresses, port, device, partition),
        is_misplaced=lambda location: location.is_of_other_power(containers.current.part_power),
        rank=lambda device, partition: rank_of(containers.current, addresses, port, device, partition),
        is_strong=cluster.is_strong,
        shards=ShardUpkeep(calls, lambda: containers.current, cluster.secrets, surroundings.clock),
        late_objects=LateObjects(
            ContainerChecks(calls, containers, cluster.secrets), lambda index: object_rings[index].current
        ),
        batches=BatchReports(AccountRows(calls), lambda: ring.current, cluster.secrets),
        server_report_s=SERVER_REPORT_S,
    )


def _failed(job: ReportContainer, error: Exception) -> Counts:
    _log.warning("container=%s error=%r: not reported to its account", job.key, error)
    return {FAILURES: 1}


def _look_at(job: ReportContainer) -> tuple[ContainerStat | None, bytes, bool]:
    """Returns the stat row if that needs no merge, the last report, and whether the database has pending rows."""
    return container_stat_of(job.location), _last_report(job), bool(pending_bytes(job.location))


def _last_report(job: ReportContainer) -> bytes:
    return acknowledged.fingerprint(job.location.new_path)


def _is_abandoned(location: Location, now_s: float) -> bool:
    """Returns whether a database has been unchanged for so long that no proxy is still changing it."""
    found = file_signature(location)
    return found is not None and abs(now_s - found.newest_ns / 1e9) >= ABANDONED_S


def _last_clean_pass_s(recon_directory: Path) -> float:
    """Returns the start time of the last pass that left no work undone, also in an earlier process, or 0.0."""
    try:
        return float(recon.read(recon.recon_file(recon_directory, KIND.server)).get(_CLEAN_PASS_KEY, 0.0))
    except OSError, TypeError, ValueError:
        return 0.0
