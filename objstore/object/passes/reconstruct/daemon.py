"""The object reconstructor, which gives every primary of an erasure-coded partition its own fragment of each object.

A pass has two main stages. The first finds out what is missing, at a cost that follows the changes: partitions that are
cached as in sync need a check of change tokens, changed ones an exchange of digests, and only those that differ a
survey, unless their rebuild is the share of other members (shares.py). The second stage repairs, in the order of how
many more fragments an object can lose. It ends after a time budget, so that a failure during a long rebuild changes the
order. The pass ends with the backfill of stale drives, which can thus confirm what it has just rebuilt.

A handoff copies each fragment to the primary of its index, and removes it once that has confirmed it, as the replicator
does with objects. A crash at any point leaves too many fragments, never too few. See
doc/decisions/0043-reconstruction.md.
"""

import logging
import math
import random
from collections import Counter, deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from objstore.backend.daemon import recon
from objstore.backend.daemon.pass_ import (
    DEFERRED,
    FAILURES,
    UNDELIVERED,
    Counts,
    Pass,
    PassJob,
    PassReport,
    PassScope,
    RestRule,
    all_but,
)
from objstore.backend.peers.failure import NodeFailure
from objstore.core.change_tokens import is_same
from objstore.core.errors import DeviceUnavailable, DomainError
from objstore.core.policy import policy_directory
from objstore.core.wire.replication.fragments import PARTITIONS_MAX, FragmentSummary
from objstore.object.passes.drive_jobs import (
    ObjectBackfillJob,
    UnavailableDriveJob,
    backfill_jobs,
    groups,
    is_ahead,
    is_settled,
    out_of_service,
    place,
)
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.reconstruct.inspection import Irregularities, WriteInspector
from objstore.object.passes.reconstruct.jobs import (
    FragmentHandoffJob,
    FragmentRepairJob,
    FragmentSurveyJob,
    SummaryJob,
    TakeoverJob,
)
from objstore.object.passes.reconstruct.partition import (
    COLLECTED_MAX,
    MemberPartition,
    Urgency,
    repair_together,
    tolerance_among,
)
from objstore.object.passes.reconstruct.prepared import PreparedVersions
from objstore.object.passes.reconstruct.report import POSTPONED, PROGRESS, STATS, PartitionHealth, PassFindings
from objstore.object.passes.reconstruct.shares import known_members, takeover_urgency
from objstore.object.passes.reconstruct.transfers import FragmentTransfers
from objstore.object.passes.replicate.handoff import Handoff
from objstore.object.passes.replicate.transfer import TransferResult
from objstore.object.passes.unchanged import ObjectTokenCheckJob, UnchangedPartitions
from objstore.replication.backfill import Backfill
from objstore.replication.fragments.plan import index_of
from objstore.replication.fragments.push import BYTES, COPIED, REBUILT
from objstore.replication.fragments.survey import NONE_KNOWN, KnownMembers
from objstore.replication.horizon import HorizonTracker
from objstore.replication.objects.leftover_files import LeftoverFiles
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories

NAME = "object-reconstructor"
REPAIR_BUDGET_S = 300.0
REPAIR_BUDGET_FACTOR = 10
"""The second stage may also take this many times as long as the first, which bounds the share of repeated surveys."""
PROGRESS_EVERY_S = 5.0
REPAIRED_PARTITIONS_MAX = 512
TAKEOVER_PARTITIONS = 128
"""The partitions of one TakeoverJob. They share sessions, but other members may repair some of them meanwhile."""
_log = logging.getLogger(f"objstore.{NAME}")

ReconstructJob = (
    ObjectTokenCheckJob
    | SummaryJob
    | FragmentSurveyJob
    | FragmentRepairJob
    | TakeoverJob
    | FragmentHandoffJob
    | ObjectBackfillJob
    | UnavailableDriveJob
)
_SecondStageJob = FragmentRepairJob | TakeoverJob | FragmentHandoffJob
_PartitionsJob = SummaryJob | TakeoverJob | FragmentSurveyJob | FragmentRepairJob


class _Digests(NamedTuple):
    """The summaries of a partition. `own` is None if it is unreadable, and `others` has those that have arrived."""

    partition: MemberPartition
    responding: list[ReplicaLocation]
    own: FragmentSummary | None
    others: list[tuple[ReplicaLocation, FragmentSummary]]

    @property
    def known(self) -> KnownMembers:
        return known_members(self.own, {node.id: each for node, each in self.others}) if self.own else NONE_KNOWN


class _EqualPartition(NamedTuple):
    """A partition that has the same digest on all members that have responded, with their change tokens."""

    partition: MemberPartition
    responding: list[ReplicaLocation]
    own_token: bytes
    tokens: list[tuple[ReplicaLocation, bytes]]


@dataclass
class ObjectReconstructor(Pass[ReconstructJob]):
    """The Pass of the object reconstructor.

    backfills: The backfill of each erasure-coded policy, by its index.
    memory: The recon cache, or None to keep no state and to report no progress.
    tracker: None if the reclaim horizon is not maintained.
    """

    transfers: FragmentTransfers
    devices: Devices
    rings: ObjectRings
    here: LocalServer
    prepared: PreparedVersions
    backfills: Mapping[int, Backfill]
    clock: Clock
    memory: Path | None
    fs: Fs = field(default_factory=Fs)
    random: random.Random = field(default_factory=random.Random)
    name: str = NAME
    tracker: HorizonTracker | None = None
    rest_rule = RestRule(all_but("unchanged", "hashmatch", "surveyed"))

    def __post_init__(self) -> None:
        self._leftovers = LeftoverFiles()
        engines = self.transfers.engines
        self._unchanged = UnchangedPartitions(
            NAME, engines, self.devices, self.here, self.clock, self.random, self.memory
        )
        self._inspector = WriteInspector(self.clock)
        self._first_stage: deque[ReconstructJob] = deque()
        self._second_stage: list[_SecondStageJob] = []
        self._stale: list[tuple[str, int]] = []
        self._findings = PassFindings(self.transfers.schemes)
        self._scope = PassScope()
        self._started_s = self._reported_s = self._deadline_s = -math.inf

    # Job discovery

    def jobs(self, scope: PassScope) -> Iterator[ReconstructJob]:
        self._scope, self._started_s = scope, self.clock.monotonic()
        self._first_stage, self._second_stage, self._stale = deque(), [], []
        self._deadline_s = math.inf
        self._findings = PassFindings(self.transfers.schemes)
        self.prepared.begin_pass()
        every = self.rings.reload()
        rings = {i: ring for i, ring in every.items() if i in self.transfers.schemes and scope.has_policy(i)}
        # A node that no ring names may have an unrecognized address, and must not take itself for a handoff.
        if not rings or not any(map(self.here.has_any_of, every.values())):
            return
        devices = [device for device in self.devices.names() if scope.has_device(device)]
        for policy_index, ring in rings.items():
            for device in devices:
                if any(backfill_jobs(self.backfills[policy_index], self.here, device, policy_index, ring)):
                    self._stale.append((device, policy_index))
                try:
                    yield from self._of_device(device, policy_index, ring)
                    is_whole = is_settled(self.transfers.engines[policy_index], device, policy_index, ring)
                    if self.tracker is not None and scope.partitions is None and is_whole:
                        self.tracker.covered.add((policy_directory("objects", policy_index), device))
                except DeviceUnavailable:
                    continue
                except (DomainError, OSError) as error:
                    yield UnavailableDriveJob(place(device, policy_index), device, str(error))
        yield from out_of_service(self.transfers.threads, self.here, scope, rings.values(), self.devices.all_names())

    def further_jobs(self) -> Iterator[ReconstructJob]:
        if self._first_stage:
            while self._first_stage:
                yield self._first_stage.popleft()
            return
        if not self._second_stage:
            yield from self._backfill_jobs()
            return
        if self._deadline_s == math.inf:
            now_s = self.clock.monotonic()
            self._deadline_s = now_s + max(REPAIR_BUDGET_S, REPAIR_BUDGET_FACTOR * (now_s - self._started_s))
        # The runner keeps the order only within a drive, so it gets one urgency at a time.
        urgency = min(job.urgency for job in self._second_stage)
        jobs = [job for job in self._second_stage if job.urgency == urgency]
        self._second_stage = [job for job in self._second_stage if job.urgency != urgency]
        self.random.shuffle(jobs)
        yield from _combined(jobs)

    def _backfill_jobs(self) -> Iterator[ObjectBackfillJob]:
        """Reads the sync states again, because they and the rings may have changed during the pass."""
        stale, self._stale = self._stale, []
        for device, policy_index in stale:
            ring = self.rings.current(policy_index)
            assert ring is not None, "a ring that has been loaded is never lost"
            yield from backfill_jobs(self.backfills[policy_index], self.here, device, policy_index, ring)

    def _of_device(self, device: str, policy_index: int, ring: Ring) -> Iterator[ReconstructJob]:
        unchanged, others, overlooked = self._unchanged.split(device, policy_index, ring, self._scope)
        where, changed = place(device, policy_index), []
        if unchanged:
            yield ObjectTokenCheckJob(f"{where}: unchanged", device, policy_index, tuple(unchanged))
        for partition in others:
            if self._own(device, ring, partition) is None:
                # A handoff's fragment saves a rebuild, so it comes before the objects that lack a single fragment.
                urgency = Urgency(self.transfers.schemes[policy_index].parity_fragments - 2, True)
                self._second_stage.append(
                    FragmentHandoffJob(f"{where}/{partition}", device, policy_index, partition, urgency)
                )
            elif partition in overlooked:
                yield FragmentSurveyJob(f"{where}/{partition}", device, policy_index, partition, overlooked[partition])
            else:
                changed.append(partition)
        yield from _summary_jobs(device, policy_index, changed)

    def _own(self, device: str, ring: Ring, partition: int) -> ReplicaLocation | None:
        """Returns the drive as a member of a partition, or None if it is none."""
        members = ring.members(partition) if partition < ring.partition_count else ()
        return next((each for each in members if self.here.is_device(each, device)), None)

    # Job execution

    def run(self, job: ReconstructJob) -> Counts:
        counts: Counter[str] = Counter()
        if isinstance(job, UnavailableDriveJob):
            self._fail(counts, job, job.reason)
            return counts
        index, transfers = job.policy_index, self.transfers
        if self.rings.is_outdated(index) or is_ahead(
            transfers.threads, transfers.engines[index], job.device, index, self.rings.seen.get(index)
        ):
            return {DEFERRED: 1}
        if isinstance(job, ObjectBackfillJob):
            return job.run(self.backfills[job.policy_index], self.transfers.threads)
        try:
            ring = self.rings.current(job.policy_index)
            assert ring is not None, "a ring that has been loaded is never lost"
            if isinstance(job, ObjectTokenCheckJob):
                self._check_tokens(job, ring, counts)
            elif isinstance(job, TakeoverJob) and self.clock.monotonic() > self._deadline_s:
                counts[DEFERRED] += 1
            elif isinstance(job, SummaryJob | TakeoverJob):
                self._compare(job, ring, counts)
            elif isinstance(job, FragmentHandoffJob):
                self._revert(job, ring, counts)
            elif isinstance(job, FragmentRepairJob):
                self._repair(job, ring, counts)
            elif (partition := self._partition(job, job.partition, ring, counts)) is not None:
                self._survey(job, replace(partition, known=job.known))
        except (DomainError, OSError) as error:
            self._fail(counts, job, str(error))
        return +counts

    def _partition(self, job: _PartitionsJob, number: int, ring: Ring, counts: Counter[str]) -> MemberPartition | None:
        """Returns None if a new ring has taken the partition from the drive. The next pass then hands it off."""
        if (own := self._own(job.device, ring, number)) is None:
            return None
        local = self.transfers.local(job.device, job.policy_index)
        return MemberPartition(
            self.transfers, local, number, own, ring.members(number), self.clock, self.random, counts
        )

    def _check_tokens(self, job: ObjectTokenCheckJob, ring: Ring, counts: Counter[str]) -> None:
        found = self._unchanged.check(job, self.transfers.hash_calls, self.transfers.absences)
        for failure in found.failures:
            self._fail(counts, job, failure.reason)
            counts[POSTPONED] += failure.is_postponed
        scheme = self.transfers.schemes[job.policy_index]
        for partition in job.partitions if found.silent else ():
            if partition < ring.partition_count:
                left = tolerance_among(
                    scheme, (each for each in ring.members(partition) if each.id not in found.silent)
                )
                self._note_health(counts, job, partition, PartitionHealth(left))
        self._first_stage.extend(_summary_jobs(job.device, job.policy_index, sorted(found.changed)))
        counts["unchanged"] += len(job.partitions) - len(found.changed)

    def _compare(self, job: SummaryJob | TakeoverJob, ring: Ring, counts: Counter[str]) -> None:
        """Exchanges digests, and acts on each partition that differs on a member that responds."""
        partitions = [each for number in job.partitions if (each := self._partition(job, number, ring, counts))]
        if not partitions:
            return
        transfers, local = self.transfers, partitions[0].local
        compared, failures = self._digests(partitions)
        for failure in failures:
            self._fail(counts, job, failure.reason)
            counts[POSTPONED] += failure.is_postponed
        equal: list[_EqualPartition] = []
        later: dict[Urgency, list[int]] = {}
        taken: list[MemberPartition] = []
        for digests in compared:
            partition, responding, own, remotes = digests
            number = partition.number
            tokens = [(node, remote.token) for node, remote in remotes if own and remote.digest == own.digest]
            same, stale = {node.id for node, _ in tokens}, {node.id for node, each in remotes if not each.is_in_sync}
            if own is not None and len(tokens) == len(responding) - 1:
                equal.append(_EqualPartition(partition, responding, own.token, tokens))
            elif isinstance(job, TakeoverJob):
                taken.append(replace(partition, known=digests.known))
            elif urgency := takeover_urgency(partition.scheme, number, partition.own, responding, same, stale):
                later.setdefault(urgency, []).append(number)
            else:
                self._queue_survey(job, number, digests.known)
        for urgency, numbers in later.items():
            self._second_stage += _takeover_jobs(job.device, job.policy_index, numbers, urgency)
        while equal and isinstance(job, TakeoverJob):
            # Another member has just repaired it. An inspection would delay the backfill, so the next pass makes it.
            self._conclude(job, equal.pop(), None)
        while equal:
            wanted = [(each.partition.number, index_of(each.partition.own)) for each in equal]
            inspected = transfers.threads.run(job.device, self._inspector.inspect_leading, local, wanted)
            for found in inspected:
                self._conclude(job, equal.pop(0), found)
        if taken and isinstance(job, TakeoverJob):
            self._take_over(job, taken)

    def _digests(self, partitions: Sequence[MemberPartition]) -> tuple[list[_Digests], list[NodeFailure]]:
        """Exchanges the digests of partitions of one drive. Also returns the failures of the other members."""
        local, indexes = partitions[0].local, {each.number: index_of(each.own) for each in partitions}
        own = self.transfers.own_summaries(local, indexes, self.clock)
        members = {each.number: each.members for each in partitions if each.number in own}
        responses = self.transfers.summaries(local.policy_index, partitions[0].own.id, members)
        silent = {number: each for number, each in responses.items() if isinstance(each, NodeFailure)}
        found = []
        for partition in partitions:
            responding = [each for each in partition.members if each.id not in silent]
            others = [
                (node, remote)
                for node in responding
                if isinstance(response := responses.get(node.id), Mapping)
                and (remote := response.get(partition.number))
            ]
            found.append(_Digests(partition, responding, own.get(partition.number), others))
        return found, list(silent.values())

    def _conclude(self, job: SummaryJob | TakeoverJob, equal: _EqualPartition, found: Irregularities | None) -> None:
        """Acts on the inspection of a partition whose digests are equal."""
        partition = equal.partition
        if found is not None and found.prepared:
            self.prepared.settle(partition, found.prepared)
        if found is not None and found.has_foreign:
            self._queue_survey(job, partition.number)
            return
        partition.counts["hashmatch"] += 1
        health = PartitionHealth(tolerance_among(partition.scheme, equal.responding))
        self._note_health(partition.counts, job, partition.number, health)
        if found is not None and not found.prepared and len(equal.responding) == len(partition.members):
            self._remember(partition, equal.own_token, equal.tokens)

    def _queue_survey(self, job: SummaryJob | TakeoverJob, number: int, known: KnownMembers = NONE_KNOWN) -> None:
        key = f"{place(job.device, job.policy_index)}/{number}"
        self._first_stage.append(FragmentSurveyJob(key, job.device, job.policy_index, number, known=known))

    def _survey(self, job: FragmentSurveyJob, partition: MemberPartition) -> None:
        before = self._token(partition)
        found = partition.assess(job.overlooked)
        partition.counts["surveyed"] += 1
        self._note_health(partition.counts, job, job.partition, found.health)
        for urgency, count in found.needs.items():
            share = 0 if urgency.is_takeover else count
            self._findings.total += share
            key = f"{job.key}: tolerance {urgency.tolerance}{', takeover' if urgency.is_takeover else ''}"
            self._second_stage.append(
                FragmentRepairJob(
                    key, job.device, job.policy_index, job.partition, urgency, share, is_for_stale=any(job.known)
                )
            )
        irregular = self._inspect(partition, may_skip=not found.has_prepared)
        is_regular = irregular is not None and not any(irregular)
        if is_regular and found.tokens is not None and is_same(self._token(partition), before):
            self._remember(partition, before, found.tokens)
            engine = partition.local.engine
            self.transfers.threads.run(
                job.device, self._leftovers.pack, engine, job.device, job.policy_index, job.partition
            )

    def _inspect(self, partition: MemberPartition, *, may_skip: bool) -> Irregularities | None:
        """Inspects the partition's recent writes, and settles the prepared versions that are due."""
        local = partition.local
        inspect = partial(self._inspector.inspect, local, partition.number, index_of(partition.own), may_skip=may_skip)
        found = self.transfers.threads.run(local.device, inspect)
        if found is not None and found.prepared:
            self.prepared.settle(partition, found.prepared)
        return found

    def _repair(self, job: FragmentRepairJob, ring: Ring, counts: Counter[str]) -> None:
        shares = {each.partition: each.share for each in (job, *job.more)}
        partitions = [each for number in shares if (each := self._partition(job, number, ring, counts))]
        counted = 0

        def advance(to: int) -> None:
            nonlocal counted
            to = max(counted, min(to, sum(shares.values())))
            self._findings.done, counted = self._findings.done + to - counted, to
            self._report_progress()

        if not partitions:
            return
        advance(0)
        if job.is_for_stale and self._has_time(job):
            # The surveys report the members that do not respond.
            partitions = [replace(each.partition, known=each.known) for each in self._digests(partitions)[0]]
        found = repair_together(
            partitions, job.urgency, lambda: advance(counts[REBUILT] + counts[COPIED]), partial(self._has_time, job)
        )
        counts[DEFERRED] += len(partitions) - len(found)
        for number, after in found.items():
            self._note_health(counts, job, number, after.health)
        # Other nodes may have done some of it.
        advance(sum(max(0, shares[number] - each.needs[job.urgency]) for number, each in found.items()))

    def _take_over(self, job: TakeoverJob, partitions: Sequence[MemberPartition]) -> None:
        """Makes all repairs that this member can, which the surveys that it has skipped would have queued."""
        urgency = Urgency(partitions[0].scheme.parity_fragments, True)
        found = repair_together(partitions, urgency, self._report_progress, partial(self._has_time, job))
        for partition in partitions:
            if (after := found.get(partition.number)) is None:
                partition.counts[DEFERRED] += 1
            else:
                self._note_health(partition.counts, job, partition.number, after.health)
                self._inspect(partition, may_skip=not after.has_prepared)

    def _has_time(self, job: FragmentRepairJob | TakeoverJob) -> bool:
        return self.clock.monotonic() <= self._deadline_s and not self.rings.is_outdated(job.policy_index)

    def _revert(self, job: FragmentHandoffJob, ring: Ring, counts: Counter[str]) -> None:
        if job.partition >= ring.partition_count:
            self._fail(counts, job, "the ring has no such partition, so it is skipped")
            return
        if self._own(job.device, ring, job.partition) is not None:
            return

        def note(result: TransferResult) -> None:
            counts.update(result.counts)
            if result.failure is not None:
                counts[UNDELIVERED] += 1
                self._fail(counts, job, result.failure.reason)

        subject, drive = SsyncPartition(job.policy_index, str(job.partition)), self.devices.path(job.device)
        transfers = self.transfers
        handoff = Handoff(
            job.device, subject, DriveDirectories(drive), self.fs, transfers, transfers.absences, counts, note
        )
        handoff.revert(ring.members(job.partition), handoff_delete=0)

    def _token(self, partition: MemberPartition) -> bytes:
        local = partition.local
        tokens = partial(local.engine.change_tokens, local.device, local.policy_index, (partition.number,))
        return self.transfers.threads.run(local.device, tokens, self.clock.now().seconds)[0]

    def _remember(
        self, partition: MemberPartition, own: bytes, others: Sequence[tuple[ReplicaLocation, bytes]]
    ) -> None:
        if (cache := self._unchanged.cache(partition.local.device, partition.local.policy_index)) is not None:
            cache.note(partition.number, own, others)

    def _fail(self, counts: Counter[str], job: PassJob, reason: str) -> None:
        counts[FAILURES] += 1
        _log.warning("job=%s: %s", job.key, reason)

    # Reporting

    def _note_health(
        self,
        counts: Counter[str],
        job: ObjectTokenCheckJob | _PartitionsJob,
        partition: int,
        health: PartitionHealth,
    ) -> None:
        """Records a partition's state, unless a member may have refused a request only for its partition power."""
        index = job.policy_index
        is_doubling = self.rings.seen[index].next_part_power is not None or self.rings.is_outdated(index)
        if not (is_doubling and counts[POSTPONED]):
            self._findings.note(index, job.device, partition, health)

    def _report_progress(self) -> None:
        """Writes the progress and the current tolerance every few seconds, because a pass may take hours."""
        if self.memory is None or not self._scope.is_everything:
            return
        if self.clock.monotonic() - self._reported_s < PROGRESS_EVERY_S:
            return
        self._reported_s = self.clock.monotonic()
        policies, progress = self._findings.policies(), self._findings.progress(self.clock.now().seconds)

        def entries(known: Mapping[str, object]) -> dict[str, object]:
            stats = known.get(STATS)
            return {STATS: {**(stats if isinstance(stats, dict) else {}), "policies": policies}, PROGRESS: progress}

        with suppress(OSError):  # The runner logs it if the recon cache cannot be written.
            self.transfers.threads.run("", recon.change, recon.recon_file(self.memory, "object"), entries)

    def finished(self, report: PassReport) -> Mapping[str, object]:
        self._unchanged.save(self.transfers.threads)
        if not self.transfers.schemes:
            return {}
        if self.tracker is not None:
            self.tracker.finished(report, self.rings.by_directory())
        if not self._scope.is_everything:
            return {}
        counted = {name: count for name, count in report.counts.items() if name != FAILURES}
        stats = dict.fromkeys((REBUILT, COPIED, BYTES), 0) | counted | {"failure": report.counts.get(FAILURES, 0)}
        ended_s = report.started_s + report.elapsed_s
        return {
            STATS: {**stats, "start": report.started_s, "policies": self._findings.policies()},
            PROGRESS: self._findings.progress(ended_s),
            "object_reconstruction_time": report.elapsed_s / 60,
            "object_reconstruction_last": ended_s,
        }


def _combined(jobs: Sequence[_SecondStageJob]) -> Iterator[_SecondStageJob]:
    """Joins the repairs of a drive that are equally urgent, up to the number that is put in order at a time."""
    groups_of: dict[tuple[str, int, Urgency], list[list[FragmentRepairJob]]] = {}
    for job in jobs:
        if isinstance(job, FragmentRepairJob):
            own = groups_of.setdefault((job.device, job.policy_index, job.urgency), [[]])
            if len(own[-1]) >= REPAIRED_PARTITIONS_MAX or sum(each.share for each in own[-1]) >= COLLECTED_MAX:
                own.append([])
            own[-1].append(job)
        else:
            yield job
    for first, *more in (group for own in groups_of.values() for group in own):
        yield replace(first, more=tuple(more), is_for_stale=any(each.is_for_stale for each in (first, *more)))


def _summary_jobs(device: str, policy_index: int, partitions: Sequence[int]) -> Iterator[SummaryJob]:
    for some in groups(partitions, PARTITIONS_MAX):
        yield SummaryJob(f"{place(device, policy_index)}: {some[0]} and others", device, policy_index, some)


def _takeover_jobs(
    device: str, policy_index: int, partitions: Sequence[int], urgency: Urgency
) -> Iterator[TakeoverJob]:
    for some in groups(partitions, TAKEOVER_PARTITIONS):
        key = f"{place(device, policy_index)}: takeover of {some[0]} and others"
        yield TakeoverJob(key, device, policy_index, some, urgency)
