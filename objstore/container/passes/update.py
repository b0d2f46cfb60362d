"""container-updater: finds containers whose account does not know their counts, and reports them.

The container server reports changes itself within seconds (container/reports.py); this pass finds what that missed:
a process that ended, an account server that was away. A job is one database that has changed since it was last found
in order. The report goes to all primaries of the account, and the database notes it when all have acknowledged. An
account of which most replicas did not is left alone for a while.

What all have acknowledged is reported again at growing intervals, by the first of the container's primaries more often
than by the others: a replicator that was just bringing one account server the counts of another may have put older ones
there after the report, which nobody can tell from newer ones, and which the replicas then agree on.

A database on a handoff is not reported: it may be behind, and is gone before it could correct itself, while the
primaries believe that the account knows their counts. They report once the replicator has brought it home.
See doc/formats/databases.md and doc/formats/servers.md.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from objstore.config.settings import reads
from objstore.container.account_update import update_of
from objstore.container.passes.seen import Look, Seen, look
from objstore.container.passes.update_settings import ContainerUpdaterSettings
from objstore.container.reported import (
    IN_DOUBT,
    facts,
    is_acknowledged_by_all,
    is_acknowledged_by_majority,
    is_in_doubt,
    needs_report,
)
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.errors import DeviceUnavailable, DomainError, NotFound
from objstore.core.hashing import HashSecrets
from objstore.daemon import recon
from objstore.daemon.interleave import interleaved
from objstore.daemon.pass_ import FAILURES, Counts, Job, PassReport, Scope
from objstore.daemon.surroundings import Surroundings
from objstore.db import on_disk
from objstore.db.connection import IDLE_CONNECTIONS_OF_A_WALK
from objstore.db.container import KIND, ContainerBroker, ContainerInfo
from objstore.db.database import Database, Databases
from objstore.db.location import CONTAINERS, Location
from objstore.http.status import is_success
from objstore.peers.account_rows import AccountRows
from objstore.peers.node_client import NodeClient, Timeouts
from objstore.peers.unresponsive import UnresponsiveServers
from objstore.ring.local import belongs_elsewhere, rank_of
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.devices import Devices
from objstore.runtime.netinfo import local_addresses
from objstore.wire.account_update import OVERRIDE_DELETED
from objstore.wire.container_change import ABANDONED_S

_log = logging.getLogger("objstore.container-updater")
AGAIN_PER_PASS = 10
"""Of what should be known, so many are reported again in a pass: after ten thousand containers were made in an hour,
all of them fall due in the next ones, and nobody is in a hurry."""
_SETTLED = "container_updater_settled"
"""In recon: when the last pass began that left nothing to do."""


@dataclass(frozen=True, slots=True)
class ReportContainer(Job):
    """before: how the database stood when it was found. is_again: it is reported though it should be known."""

    location: Location
    before: Look
    is_again: bool = False


@dataclass(frozen=True, slots=True)
class CannotRead(Job):
    reason: str


UpdateJob = ReportContainer | CannotRead


@dataclass(slots=True)
class ContainerUpdater:
    """ring: gives the account ring of this moment. suppression_s: how long an account that does not acknowledge is left
    alone. is_handoff(device, partition): whether its containers belong on other devices. rank(device, partition): its
    place among the partition's primaries. is_strong: whether consistency is. shards: reports the counts of a shard to
    its root as well."""

    devices: Devices
    databases: Databases
    secrets: HashSecrets
    ring: Callable[[], Ring]
    peers: AccountRows
    clock: Clock
    suppression_s: float = 60.0
    seen: Seen = field(default_factory=Seen)
    is_handoff: Callable[[str, int], bool] = lambda device, partition: False
    rank: Callable[[str, int], int] = lambda device, partition: 0
    name: str = "container-updater"
    is_strong: bool = False
    shards: ShardUpkeep | None = None
    _suppressed_until: dict[str, float] = field(default_factory=dict, init=False)
    _again_left: int = field(default=0, init=False)

    # Finding

    def jobs(self, scope: Scope) -> Iterator[UpdateJob]:
        self._forget_suppressed()
        self._again_left = AGAIN_PER_PASS
        found: set[str] = set()
        names = [name for name in self.devices.all_names() if scope.has_device(name)]
        yield from interleaved(self._jobs_of(name, scope, found) for name in names)
        if scope.is_everything:
            self.seen.forget_others(found)

    def _jobs_of(self, device: str, scope: Scope, found: set[str]) -> Iterator[UpdateJob]:
        try:
            path = self.devices.path(device)
            partitions = [each for each in on_disk.partitions(path, CONTAINERS) if scope.has_partition(each)]
            now_s = self.clock.now().seconds
            stamps = on_disk.stamps(path, CONTAINERS, partitions, now_s)
            for partition, stamp in zip(partitions, stamps, strict=True):
                place = f"{path}/{CONTAINERS}/{partition}"
                known = self.seen.quiet(place, stamp, now_s)
                if known is not None:
                    found.update(known)
                elif not self.is_handoff(device, partition):
                    locations = tuple(on_disk.locations(path, CONTAINERS, partition))
                    found.update(location.directory for location in locations)
                    jobs = [job for location in locations if (job := self._job_of(device, location)) is not None]
                    yield from jobs
                    if not jobs:
                        self.seen.note_quiet(place, stamp, now_s, tuple(each.directory for each in locations))
        except (OSError, DeviceUnavailable) as error:
            yield CannotRead(f"{device}/{CONTAINERS}", device, str(error))

    def _job_of(self, device: str, location: Location) -> ReportContainer | None:
        """None when there is no database, or nothing to look for in it."""
        before = look(location)
        if before is None:
            return None
        if self.seen.was_settled(location, before):
            self._remember(device, location, before, self.clock.now().seconds)
        is_again = self.seen.is_unchanged(location, before)
        if is_again:
            if self._again_left <= 0 or not self.seen.is_due(location, self.clock.now().seconds):
                return None
            self._again_left -= 1
        return ReportContainer(f"{device}/{location.partition}/{location.hash}", device, location, before, is_again)

    # Doing

    def run(self, job: UpdateJob) -> Counts:
        if isinstance(job, CannotRead):
            _log.error("device=%s error=%r: its containers cannot be read", job.device, job.reason)
            return {FAILURES: 1}
        now_s = self.clock.now().seconds
        try:
            return self._update(job, now_s)
        except NotFound:
            return {}
        except DomainError as error:
            _log.warning("container=%s error=%r: not reported to its account", job.key, error)
            return {FAILURES: 1}

    def finished(self, report: PassReport) -> Mapping[str, object]:
        is_whole = report.is_complete and not report.counts.get("suppressed")
        return {"container_updater_sweep": report.elapsed_s, **({_SETTLED: report.started_s} if is_whole else {})}

    def _update(self, job: ReportContainer, now_s: float) -> Counts:
        broker = ContainerBroker(Database(self.databases, job.location))
        info = broker.info()
        if self.secrets.hash_path(info.account, info.container) != job.location.hash:
            # Reporting it would overwrite what another container's account knows.
            _log.error("container=%s name=%r: does not belong where it lies", job.key, info.path)
            return {FAILURES: 1}
        if not needs_report(info) and not job.is_again:
            self._remember(job.device, job.location, job.before, now_s)
            return {"no_changes": 1}
        if self.is_strong and info.is_revived and not broker.database.look(_is_abandoned, job.location, now_s):
            return {"suppressed": 1}
        if self._suppressed_until.get(info.account, 0.0) > self.clock.monotonic():
            return {"suppressed": 1}
        successes, replicas = self._report(info)
        is_root_updated = self.shards is None or self.shards.report_counts(broker, info)
        if not needs_report(info):
            # Whoever was away, or has no such account any more, was sent it once.
            self._remember(job.device, job.location, job.before, now_s)
            return {"asked": 1, "again": 1}
        if not (is_root_updated and is_acknowledged_by_all(successes, replicas)):
            if not is_in_doubt(info):
                broker.reported(*IN_DOUBT)
            if not is_acknowledged_by_majority(successes, replicas):
                self._suppressed_until[info.account] = self.clock.monotonic() + self.suppression_s
            return {"asked": 1, FAILURES: 1}
        broker.reported(*facts(info))
        return {"asked": 1, "success": 1}

    def _remember(self, device: str, location: Location, before: Look, now_s: float) -> None:
        self.seen.remember(location, before, now_s, self.rank(device, int(location.partition)))

    def _report(self, info: ContainerInfo) -> tuple[int, int]:
        """(replicas of the account that acknowledged, all of them)."""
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
def factory(surroundings: Surroundings[ContainerUpdaterSettings]) -> ContainerUpdater:
    settings, cluster = surroundings.settings, surroundings.cluster
    databases = Databases(KIND, _log, idle_connections=IDLE_CONNECTIONS_OF_A_WALK)
    ring = ReloadingRing(cluster.swift_dir / "account.ring.gz")
    calls = NodeClient(
        "container-updater", Timeouts(settings.conn_timeout, settings.node_timeout), unresponsive=UnresponsiveServers()
    )
    containers = ReloadingRing(cluster.swift_dir / "container.ring.gz")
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
        seen=Seen(again_s=settings.tell_again_after, settled_s=_settled_s(settings.recon_directory)),
        is_handoff=lambda device, partition: belongs_elsewhere(containers.current, addresses, port, device, partition),
        rank=lambda device, partition: rank_of(containers.current, addresses, port, device, partition),
        is_strong=cluster.is_strong,
        shards=ShardUpkeep(calls, lambda: containers.current, cluster.secrets, surroundings.clock),
    )


def _is_abandoned(location: Location, now_s: float) -> bool:
    """Whether a database has been left alone for so long that nothing will be taken back from it."""
    found = look(location)
    return found is not None and abs(now_s - found.newest_ns / 1e9) >= ABANDONED_S


def _settled_s(recon_directory: Path) -> float:
    """When the last pass began that left nothing to do, also of a process before this one; 0.0 for never."""
    try:
        return float(recon.read(recon.recon_file(recon_directory, KIND.server)).get(_SETTLED, 0.0))
    except (OSError, TypeError, ValueError):
        return 0.0
