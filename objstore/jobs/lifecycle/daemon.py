"""The Pass of the container-lifecycle daemon: which node scans a bucket, and when.

Nothing becomes due between two midnights, so a bucket is scanned once a day, and again if its rules change or if a scan
has left work. The primaries of the bucket's database take turns by day. A primary scans only if none of those before it
responds with the bucket's rules, so a node that is down delays nothing, and one whose daemon does not run delays the
removals by a day. If two nodes scan the same bucket, they only waste work.

discovery.py finds the buckets, scan.py lists one, and removal.py and transition.py apply what is due. snapshots.py
follows the schedules of snapshots. The containers of storage classes take turns like buckets, for sweep.py.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES, Counts, Pass, PassReport, PassScope, RestRule, all_but
from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.core.lifecycle.plan import LifecycleAction, LifecyclePlanner
from objstore.core.lifecycle.rules import DAY_S
from objstore.core.names import quoted
from objstore.core.snapshots import SNAPSHOTS_PREFIX
from objstore.core.stubs import BODIES_ACCOUNT
from objstore.core.version_names import BACKDATE_MAX_S
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed
from objstore.jobs.lifecycle.bucket import BucketReader, LifecycleBucket, RulesNotApplied
from objstore.jobs.lifecycle.candidate import CHANGED_SINCE, OTHER_TAGS, PROTECTED, UNREPLICATED
from objstore.jobs.lifecycle.clock import CorrectedClock
from objstore.jobs.lifecycle.discovery import (
    RULES_HEADER,
    TRASH_HEADER,
    ApplyLifecycle,
    BucketDiscovery,
    LifecycleJob,
    UnreadableContainerJob,
)
from objstore.jobs.lifecycle.removal import LifecycleRemover
from objstore.jobs.lifecycle.scan import SCANNED, BucketScan
from objstore.jobs.lifecycle.settings import ContainerLifecycleSettings
from objstore.jobs.lifecycle.snapshots import SnapshotUpkeep
from objstore.jobs.lifecycle.sweep import BodySweep
from objstore.ring.model import ReplicaLocation
from objstore.ring.reload import ReloadingRing
from objstore.runtime import confirmed_time
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.config.site import SiteFile
from objstore.runtime.net.interfaces import local_addresses

JOB_S = 20.0
RECHECK_DAYS = 30
"""The tags of objects that matched no rule are read again after this many days, in case a listing was out of date."""
_PEER_TIMEOUTS = Timeouts(1.0, 10.0)
_FILTERS = ("slo", "versioned_writes", "symlink")
_log = logging.getLogger("objstore.container-lifecycle")


class _LastScan(NamedTuple):
    """A finished scan without failures.

    started_s: The time as of which it planned.
    has_left_work: Whether it removed or moved versions, which can leave a delete marker to remove, or more versions.
    tags_checked_s: The `tags_checked_s` for the next scan.
    all_tags_checked_s: The start of the last scan that read all tags.
    """

    bucket: LifecycleBucket
    started_s: float
    has_left_work: bool
    tags_checked_s: float
    all_tags_checked_s: float


@dataclass(slots=True)
class ContainerLifecycle(Pass[LifecycleJob]):
    """The Pass of objstore-container-lifecycle.

    peers: A client of the container servers.
    now_s: Returns the time as of which objects are due.
    """

    settings: ContainerLifecycleSettings
    discovery: BucketDiscovery
    remover: LifecycleRemover
    peers: NodeClient
    clock: Clock
    now_s: Callable[[], float]
    name: str = "container-lifecycle"
    rest_rule = RestRule(all_but("buckets", SCANNED, OTHER_TAGS, PROTECTED, UNREPLICATED))
    _running: dict[ApplyLifecycle, BucketScan] = field(default_factory=dict, init=False)
    _last: dict[ApplyLifecycle, _LastScan] = field(default_factory=dict, init=False)
    _sweeps: dict[ApplyLifecycle, BodySweep] = field(default_factory=dict, init=False)
    _upkeep: dict[ApplyLifecycle, SnapshotUpkeep] = field(default_factory=dict, init=False)
    _scope: PassScope = field(default=EVERYTHING, init=False)
    _discovered_s: float = field(default=0.0, init=False)

    # Finding jobs

    def jobs(self, scope: PassScope) -> Iterator[LifecycleJob]:
        self._scope, self._discovered_s = scope, self.clock.monotonic()
        found = set()
        for job in self.discovery.jobs(scope):
            found.add(job)
            yield job
        for known in (self._running, self._last, self._sweeps, self._upkeep):
            for job in known.copy().keys() - found:
                known.pop(job, None)

    def further_jobs(self) -> Iterator[LifecycleJob]:
        """Yields the unfinished scans. While these go on, the other buckets are still checked at every interval."""
        unfinished = [*self._running, *(job for job, sweep in self._sweeps.items() if not sweep.is_finished)]
        if unfinished and self.clock.monotonic() - self._discovered_s >= self.settings.interval:
            return self.jobs(self._scope)
        return iter(unfinished)

    # Running jobs

    def run(self, job: LifecycleJob) -> Counts:
        if isinstance(job, UnreadableContainerJob):
            _log.error("job=%s problem=%r: the container could not be read", job.key, job.reason)
            return {FAILURES: 1}
        if job.bucket.startswith(SNAPSHOTS_PREFIX):
            return self._maintain_snapshots(job)
        counts: Counter[str] = Counter()
        if confirmed_time.is_suspended():  # Its tombstones could not be dated.
            self._running.pop(job, None)
            self._sweeps.pop(job, None)
            return counts
        try:
            if job.account == BODIES_ACCOUNT:
                self._sweep(job, counts)
            else:
                self._advance(job, self._running.pop(job, None), counts)
        except (RulesNotApplied, ListingFailed) as error:
            _log.warning(
                "account=%r bucket=%r problem=%r: lifecycle rules not applied", job.account, job.bucket, str(error)
            )
            counts[FAILURES] += 1
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns no recon values. `objstore status` shows the counts."""
        return {}

    def next_due_s(self, report: PassReport) -> float:
        """Returns the time of the next change that a schedule of snapshots requires, or else of the next day."""
        if confirmed_time.is_suspended():
            return 0.0
        day_s = self.settings.day_seconds
        return min([(report.started_s // day_s + 1) * day_s, *(each.due_s for each in self._upkeep.values())])

    def _maintain_snapshots(self, job: ApplyLifecycle) -> Counts:
        bucket, now_s = job.bucket.removeprefix(SNAPSHOTS_PREFIX), self.now_s()
        upkeep = self._upkeep.setdefault(job, SnapshotUpkeep(self.remover.client, job.account, bucket))
        day, primaries = int(now_s // self.settings.day_seconds), self.discovery.ring().primaries(job.partition)
        is_turn, until_s = primaries[day % len(primaries)].id == job.device_id, self.clock.monotonic() + JOB_S
        return upkeep.run(now_s, day if is_turn else None, lambda: self.clock.monotonic() < until_s)

    def _advance(self, job: ApplyLifecycle, scan: BucketScan | None, counts: Counter[str]) -> None:
        """Runs one slice of the bucket's scan, if it needs one. Raises RulesNotApplied or ListingFailed."""
        if scan is None and not self._is_responsible(job):
            return
        bucket = self.remover.read_bucket(job.account, job.bucket, job.partition)
        if scan is None or scan.bucket != bucket:
            scan = self._new_scan(job, bucket) if bucket is not None else None
        if scan is None:
            return
        until_s = self.clock.monotonic() + JOB_S
        scan.advance(self.settings.removal_concurrency, lambda: self.clock.monotonic() < until_s, counts)
        if scan.is_finished:
            counts["buckets"] += 1
            self._record(job, scan)
        else:
            self._running[job] = scan

    def _sweep(self, job: ApplyLifecycle, counts: Counter[str]) -> None:
        """Runs one slice of today's sweep of a container of bodies. Raises ListingFailed."""
        day, sweep = int(self.clock.now().seconds // self.settings.day_seconds), self._sweeps.pop(job, None)
        if sweep is None or (sweep.is_finished and sweep.day != day):
            if not self._is_responsible(job):
                return
            sweep = BodySweep(self.remover.listings, job.bucket, day, self.now_s() - self.settings.reclaim_age)
        until_s = self.clock.monotonic() + JOB_S
        sweep.advance(lambda: self.clock.monotonic() < until_s, counts)
        self._sweeps[job] = sweep

    def _is_responsible(self, job: ApplyLifecycle) -> bool:
        primaries = self.discovery.ring().primaries(job.partition)
        first = (job.partition + int(self.clock.now().seconds // DAY_S)) % len(primaries)
        order = [*primaries[first:], *primaries[:first]]
        position = next((index for index, node in enumerate(order) if node.id == job.device_id), None)
        if position is None:
            return False
        path = quoted(f"/{job.partition}/{job.account}/{job.bucket}")
        replies = (self.peers.request(node, "HEAD", path) for node in order[:position])
        if job.account == BODIES_ACCOUNT:
            return not any(isinstance(each, Reply) and each.is_success for each in replies)
        return not any(
            isinstance(each, Reply) and any(map(each.headers.get, (RULES_HEADER, TRASH_HEADER))) for each in replies
        )

    def _new_scan(self, job: ApplyLifecycle, bucket: LifecycleBucket) -> BucketScan | None:
        """Returns a scan from the beginning, or None if today's scan has left nothing to do."""
        day_s, now_s = self.settings.day_seconds, self.now_s()
        last, planner = self._last.get(job), LifecyclePlanner(now_s, day_s, bucket.rules.transition_minimum)
        if last is None or last.bucket != bucket or not 0 <= now_s - last.all_tags_checked_s < RECHECK_DAYS * day_s:
            self._last.pop(job, None)
            return BucketScan(bucket, planner, self.remover)
        if now_s // day_s == last.started_s // day_s and not last.has_left_work:
            return None
        return BucketScan(bucket, planner, self.remover, last.tags_checked_s)

    def _record(self, job: ApplyLifecycle, scan: BucketScan) -> None:
        counts, started_s, last = scan.counts, scan.planner.now_s, self._last.get(job)
        if counts[FAILURES]:
            if last is not None:
                self._last[job] = last._replace(has_left_work=True)
            return
        has_left_work = counts[LifecycleAction.REMOVE_VERSION.value] > 0 or counts[LifecycleAction.TRANSITION.value] > 0
        if counts[LifecycleAction.EXPIRE.value]:  # The expired version now counts among those that a rule keeps.
            has_left_work |= any(rule.kept_versions for rule in scan.bucket.rules.enabled)
        # A listing row can arrive late, so the next scan reads the tags of the last day's changes again.
        checked_s = started_s - self.settings.day_seconds
        if counts[CHANGED_SINCE] or counts[PROTECTED] or counts[UNREPLICATED] or has_left_work:
            checked_s = last.tags_checked_s if last is not None else 0.0
        all_checked_s = last.all_tags_checked_s if last is not None else started_s
        self._last[job] = _LastScan(scan.bucket, started_s, has_left_work, checked_s, all_checked_s)


@reads(ContainerLifecycleSettings)
def factory(context: DaemonContext[ContainerLifecycleSettings]) -> ContainerLifecycle:
    """Creates the pass. Raises ConfigError."""
    settings, clock = context.settings, context.clock
    ring = ReloadingRing(context.cluster.swift_dir / "container.ring.gz")
    ip, port = context.address
    agent = "objstore container-lifecycle"
    peers = NodeClient(
        "container-lifecycle",
        _PEER_TIMEOUTS,
        ConnectionPool(current_identity()),
        headers=OF_A_DAEMON,
        unresponsive=RecentTimeouts(clock.monotonic),
    )
    # A removal is final, and a tombstone from the future would outrank later uploads.
    corrected = CorrectedClock(
        clock, peers, lambda: [ReplicaLocation(device) for device in ring.current.devices if device is not None]
    )
    remover = LifecycleRemover(
        InternalClient(context.pipeline(settings.internal_client_conf_path, _FILTERS, decrypts=True), agent),
        InternalClient(context.pipeline(""), agent),
        BucketReader(peers, lambda: ring.current),
        corrected,
        min(BACKDATE_MAX_S, settings.reclaim_age / 4),
        SiteFile(context.cluster.swift_dir),
    )

    discovery = BucketDiscovery(context.devices, lambda: ring.current, local_addresses(ip), port, clock)
    return ContainerLifecycle(settings, discovery, remover, peers, clock, corrected.measure_s)
