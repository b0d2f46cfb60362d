"""The Pass of the container-sharder, which plans the changes of each root and takes them through their steps.

The first primary of a root that responds does the work, and the next one joins in if the map does not change. The
daemon stores nothing but the map. A pass sends no request for a root that is settled.
"""

import logging
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import DEFERRED, FAILURES, Counts, Pass, PassReport, PassScope, RestRule, all_but
from objstore.backend.daemon.sharding_reports import SHARD_CHANGES, ShardingReport
from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.backend.peers.shards import ShardPeers
from objstore.container.passes.shard import planning
from objstore.container.passes.shard.discovery import RootDiscovery, ShardJob
from objstore.container.passes.shard.settings import ContainerSharderSettings
from objstore.container.passes.shard.shard_map import RANGES_MAX, ShardMap, StepKind
from objstore.container.passes.shard.steps import MapChanged, RootState, ShardingRefused, ShardSteps
from objstore.core.entry_bounds import routing_name
from objstore.core.errors import DomainError
from objstore.core.timestamp import Timestamp
from objstore.core.wire.request import OF_A_DAEMON
from objstore.core.wire.shard_range import ShardRange
from objstore.core.wire.sharding import NameSurvey
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.shard_maps import SHARD_MAPS
from objstore.replication.horizon import ReclaimHorizon
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.reclaim import retention_s

JOB_S = 30.0
POLL_S = 0.5
TOMBSTONES_LIFE_S = 6 * 3600.0
"""The time after which a merge that tombstones have postponed is considered again."""
_PEER_TIMEOUTS = Timeouts(1.0, 10.0)
_log = logging.getLogger("objstore.container-sharder")


@dataclass(slots=True)
class _Work:
    """What this daemon knows of a root that needs work.

    etag, changed_s: The register's ETag, and the monotonic time at which it was first seen.
    has_taken_over: Whether this node works although an earlier primary responds.
    """

    map: ShardMap
    changed_s: float
    etag: str = ""
    has_taken_over: bool = False

    def note(self, state: RootState) -> None:
        if state.etag != self.etag:
            self.changed_s = green.monotonic()
        self.map, self.etag = state.map, state.etag


@dataclass(slots=True)
class ContainerSharder(Pass[ShardJob]):
    """The Pass of objstore-container-sharder."""

    settings: ContainerSharderSettings
    discovery: RootDiscovery
    steps: ShardSteps
    clock: Clock
    name: str = "container-sharder"
    rest_rule = RestRule(all_but())
    _work: dict[str, _Work] = field(default_factory=dict, init=False)
    _visited: set[str] = field(default_factory=set, init=False)
    _reports: list[ShardingReport] = field(default_factory=list, init=False)
    _has_reported: bool = field(default=True, init=False)
    _tombstones: dict[str, int] = field(default_factory=dict, init=False)
    _indivisible: dict[str, int] = field(default_factory=dict, init=False)
    """The rows of each shard that is too large because of one key. It is surveyed again when it has grown."""
    _forget_s: float = field(default=0.0, init=False)

    def jobs(self, scope: PassScope) -> Iterator[ShardJob]:
        return self.discovery.jobs(scope)

    def run(self, job: ShardJob) -> Counts:
        if not self._has_work(*job.root):
            return {}
        self._visited.add(job.key)
        work = self._work.setdefault(job.key, _Work(job.root.map, green.monotonic()))
        counts, problem = Counter({"attempted": 1}), "its rows are being copied"
        try:
            if not self._is_responsible(job, work):
                return {}
            if self._advance(work, counts):
                del self._work[job.key]
                return counts + Counter({"success": 1})
            counts[DEFERRED] += 1
        except (MapChanged, ShardingRefused) as error:
            work.has_taken_over, problem = work.has_taken_over and isinstance(error, ShardingRefused), str(error)
            counts[DEFERRED] += 1
        except DomainError as error:
            _log.warning("container=%r problem=%r: sharding has not advanced; will retry", work.map.root, str(error))
            counts[FAILURES], problem = 1, str(error)
        sizes, stalled_s = (len(work.map.listed), len(work.map.changes)), green.monotonic() - work.changed_s
        self._reports.append(ShardingReport(work.map.root, *sizes, stalled_s, problem, self.clock.now().seconds))
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns Swift's statistics, and the unfinished work for status. An idle daemon reports only once."""
        self._work = {key: work for key, work in self._work.items() if key in self._visited}
        reports, self._reports, self._visited = self._reports, [], set()
        if green.monotonic() >= self._forget_s:
            self._tombstones, self._indivisible, self._forget_s = {}, {}, green.monotonic() + TOMBSTONES_LIFE_S
        is_needed, self._has_reported = bool(report.counts) or self._has_reported, bool(report.counts)
        names = {"attempted": "attempted", "success": "success", "deferred": DEFERRED, "failure": FAILURES}
        entries = {
            "sharding_stats": {name: report.counts.get(counter, 0) for name, counter in names.items()},
            "sharding_time": report.elapsed_s,
            "sharding_last": report.started_s + report.elapsed_s,
            SHARD_CHANGES: [each._asdict() for each in reports],
        }
        return entries if is_needed else {}

    def _has_work(self, shard_map: ShardMap, deleted_at: Timestamp | None) -> bool:
        if not shard_map.is_settled:
            return True
        return bool(self._candidates(shard_map)) if deleted_at is None else self.steps.is_reclaimable(deleted_at)

    def _candidates(self, shard_map: ShardMap) -> list[tuple[ShardRange, ...]]:
        due = planning.candidates(shard_map, self.settings.shard_size, self._tombstones)
        return [run for run in due if len(run) > 1 or run[0].object_count > self._indivisible.get(run[0].name, 0)]

    def _is_responsible(self, job: ShardJob, work: _Work) -> bool:
        if not job.position or work.has_taken_over:
            return True
        root, peers = work.map.root, self.steps.peers
        heads = peers.request(root, "HEAD", nodes=peers.place(root)[1][: job.position])
        if not any(isinstance(each, Reply) and each.is_success for each in heads):
            return True
        if (etag := self.steps.registers.read(root)[1]) != work.etag:
            work.etag, work.changed_s = etag, green.monotonic()
        work.has_taken_over = green.monotonic() - work.changed_s >= job.position * self.settings.takeover_time
        return work.has_taken_over

    def _advance(self, work: _Work, counts: Counter[str]) -> bool:
        """Begins the changes that are due, and performs steps for JOB_S. Returns whether no step is left.

        A change that fails or is refused does not hold up the others, so its error is raised last.
        """
        until_s, errors = green.monotonic() + JOB_S, list[DomainError]()
        while (state := self.steps.load(work.map.root)) is not None:
            work.note(state)
            work.note(state := self._plan(state, errors))
            is_idle = not any(state.map.steps())
            state = self._perform(work, state, until_s, counts, errors)
            if errors:
                raise errors[0]
            if is_idle or not state.map.shards or green.monotonic() >= until_s:
                return not any(state.map.steps())
        return True

    def _perform(
        self, work: _Work, state: RootState, until_s: float, counts: Counter[str], errors: list[DomainError]
    ) -> RootState:
        failed = set()
        while due := [step for step in state.map.steps() if step not in failed]:
            for step in due:
                known = len(errors)
                with _collected(errors):
                    state = self.steps.perform(state, step)
                if len(errors) > known:
                    failed.add(step)
                elif state.etag != work.etag:
                    work.note(state)
                    if step.kind is StepKind.ACTIVATE:
                        counts["merges" if len(step.change.sources) > 1 else "splits"] += 1
                    break
            else:
                green.sleep(0.0 if failed.issuperset(due) else POLL_S)
            if green.monotonic() >= until_s:
                break
        return state

    def _plan(self, state: RootState, errors: list[DomainError]) -> RootState:
        if state.deleted_at is not None:
            is_ready = state.map.shards and state.map.is_settled and self.steps.is_reclaimable(state.deleted_at)
            return self.steps.close(state) if is_ready and self.steps.is_gone(state.map) else state
        for sources in self._candidates(state.map):
            if max(len(state.map.changes), len(errors)) < planning.CHANGES_MAX:
                with _collected(errors):
                    state = self._begin(state, sources)
        return state

    def _begin(self, state: RootState, sources: Sequence[ShardRange]) -> RootState:
        """Begins a change if the sources themselves confirm the counts that they have reported."""
        size, count_max, bounds = self.settings.shard_size, planning.pieces_max(state.map), []
        if count_max < (2 if len(sources) == 1 else 0):
            raise ShardingRefused(f"it has reached the limit of {RANGES_MAX} shards; raise shard_size")
        surveyed = []
        for source in sources:
            survey = self.steps.peers.survey(source.name, planning.survey_step(size))
            surveyed.append(source._replace(object_count=survey.name_count))
            if len(sources) > 1:
                self._tombstones[source.name] = survey.tombstone_count
            elif not (bounds := _bounds_in(source, survey, size, count_max)) and survey.name_count > size:
                self._indivisible[source.name] = survey.name_count + planning.survey_step(size) - 1
        is_due = planning.is_due(surveyed, size, self._tombstones) and (bounds or len(sources) > 1)
        return self.steps.begin(state, sources, bounds) if is_due else state


def _bounds_in(source: ShardRange, survey: NameSurvey, shard_size: int, count_max: int) -> list[str]:
    """Returns the inner bounds of a split. In a bucket they are keys, so a long history is never divided."""
    points, newest = ([routing_name(source.name, name) for name in names] for names in (survey.points, survey.newest))
    points = [name for name in points if source.covers(name) and name != source.upper]
    return list(dict.fromkeys(planning.split_bounds(points, newest, shard_size, count_max)))


@contextmanager
def _collected(errors: list[DomainError]) -> Iterator[None]:
    """Collects an error that concerns only one change."""
    try:
        yield
    except MapChanged:
        raise
    except DomainError as error:
        errors.append(error)


@reads(ContainerSharderSettings)
def factory(context: DaemonContext[ContainerSharderSettings]) -> ContainerSharder:
    """Creates the pass. Raises ConfigError."""
    settings, clock, (ip, port) = context.settings, context.clock, context.address
    ring = ReloadingRing(context.cluster.swift_dir / "container.ring.gz")
    calls = NodeClient(
        context.name,
        _PEER_TIMEOUTS,
        ConnectionPool(current_identity()),
        headers=OF_A_DAEMON,
        unresponsive=RecentTimeouts(clock.monotonic),
    )
    registers = InternalClient(context.pipeline(""), "objstore container-sharder").services()[SHARD_MAPS]
    peers = ShardPeers(calls, lambda: ring.current, context.cluster.secrets)
    horizon = ReclaimHorizon(settings.recon_directory, "container", clock)
    return ContainerSharder(
        settings,
        RootDiscovery(context.devices, lambda: ring.current, local_addresses(ip), port, settings.shard_size, clock),
        ShardSteps(peers, registers, clock, lambda: retention_s(settings.reclaim_age, clock.now(), horizon())),
        clock,
    )
