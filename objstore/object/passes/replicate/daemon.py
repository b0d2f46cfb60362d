"""The object replicator, which pushes the objects on this node's drives to the drives that the rings assign them to.

The basic job is one partition of one policy on one drive. A primary compares suffix hashes with the other primaries,
and pushes what they lack. Partitions that are cached as in sync share one job, which checks their change tokens with
each peer (replication/in_sync_cache.py). Changed partitions are first compared and pushed in bulk (packed.py), which
usually leaves nothing. The rest go through a digest exchange, many per job, and only those that still differ are
compared individually (replication/objects/digest_exchange.py). A handoff pushes everything to all primaries and then
removes its own replica (handoff.py).

The source of a moving replica (ring/moves.py) acts as a primary until the ring no longer lists the move. Of an
erasure-coded policy, the replicator only maintains the engine and follows the partition power (relink.py),
and leaves the fragments to the reconstructor.

A crash at any point leaves too many replicas, never too few. Digests decide only what is compared, never what is
removed. See doc/formats/replication.md.
"""

import logging
import random
from collections import Counter, deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import product
from pathlib import Path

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
from objstore.backend.peers.object_replication import RemoteHashes, ReplicateCalls
from objstore.core.change_tokens import is_same
from objstore.core.errors import DeviceUnavailable, DomainError
from objstore.core.policy import Policies
from objstore.core.wire.replication.summaries import PACKED_PARTITIONS_MAX, PARTITIONS_MAX, PartitionSummary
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
from objstore.object.passes.replicate.handoff import Handoff
from objstore.object.passes.replicate.maintenance import STEPS, MaintenanceJob
from objstore.object.passes.replicate.markers import MarkerJob
from objstore.object.passes.replicate.packed import BulkReplication, PackedHandoffsJob, PackedPrimariesJob
from objstore.object.passes.replicate.relink import RelinkJob
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.object.passes.replicate.transfer import ObjectTransfers, TransferResult
from objstore.object.passes.unchanged import ObjectTokenCheckJob, UnchangedPartitions
from objstore.replication.backfill import Backfill
from objstore.replication.horizon import HorizonTracker
from objstore.replication.losses.sweep import MarkerSweep
from objstore.replication.objects.digest_exchange import MatchingPartition, matching_partitions, summarise
from objstore.replication.objects.leftover_files import LeftoverFiles
from objstore.replication.objects.plan import differing, role_of
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk import ballast, presence
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Engines

_log = logging.getLogger("objstore.object-replicator")
_NOTHING_DONE = dict.fromkeys(("attempted", "hashmatch", "remove", "rsync", "success", "suffix_sync"), 0)
"""The counters that recon tools expect even if they are zero."""


@dataclass(frozen=True, slots=True)
class PartitionJob(PassJob):
    """The replication of one partition.

    partition: Its number in decimal.
    overlooked: The suffixes with out-of-band changes, whose cached hashes are invalid.
    """

    policy_index: int
    partition: str
    overlooked: tuple[str, ...] = ()

    @property
    def subject(self) -> SsyncPartition:
        return SsyncPartition(self.policy_index, self.partition)


@dataclass(frozen=True, slots=True)
class DigestExchangeJob(PassJob):
    """A digest exchange for partitions whose replicas probably match. The drive was their primary when the job was
    created."""

    policy_index: int
    partitions: tuple[int, ...]


ReplicateJob = (
    PartitionJob
    | ObjectTokenCheckJob
    | DigestExchangeJob
    | PackedPrimariesJob
    | PackedHandoffsJob
    | ObjectBackfillJob
    | UnavailableDriveJob
    | MaintenanceJob
    | MarkerJob
    | RelinkJob
)


@dataclass(frozen=True, slots=True)
class HandoffOptions:
    """The options for handoffs.

    handoffs_first: Whether handoff partitions are replicated before all others.
    handoff_delete: The number of primaries that must confirm an object before a handoff removes it. 0 means all.
    """

    handoffs_first: bool = False
    handoff_delete: int = 0


@dataclass
class ObjectReplicator(Pass[ReplicateJob]):
    """The Pass of the object replicator.

    random: Shuffles the partitions, so that two nodes do not process them in step.
    memory: A directory for state that survives a restart, or None to keep none.
    catching_up: The backfill for each policy index.
    tracker: None if the reclaim horizon is not maintained.
    sweeps: The sweep of damage markers for each policy index.
    """

    engines: Engines
    devices: Devices
    policies: Policies
    rings: ObjectRings
    here: LocalServer
    calls: ReplicateCalls
    deliverer: ObjectTransfers
    threads: DeviceThreads
    clock: Clock
    rules: HandoffOptions
    random: random.Random = field(default_factory=random.Random)
    memory: Path | None = None
    catching_up: Mapping[int, Backfill] = field(default_factory=dict)
    name: str = "object-replicator"
    rest_rule = RestRule(all_but("attempted", "success", "hashmatch", STEPS))
    fs: Fs = field(default_factory=Fs)
    tracker: HorizonTracker | None = None
    sweeps: Mapping[int, MarkerSweep] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._scope = PassScope()
        self.absences = TimedOutServers(self.clock)
        self._changed: deque[ReplicateJob] = deque()
        self._leftovers = LeftoverFiles()

    @cached_property
    def _unchanged(self) -> UnchangedPartitions:
        return UnchangedPartitions(
            self.name, self.engines, self.devices, self.here, self.clock, self.random, self.memory
        )

    # Job discovery

    def jobs(self, scope: PassScope) -> Iterator[ReplicateJob]:
        self._scope = scope
        self._changed.clear()
        rings = self.rings.reload()
        if not any(self.here.has_any_of(ring) for ring in rings.values()):
            return  # finished() logs this.
        devices = [device for device in self.devices.names() if scope.has_device(device)]
        left_out = [device for device in self.devices.all_names() if device not in devices]
        yield from out_of_service(self.threads, self.here, scope, rings.values(), among=left_out)
        yield from self._relink_jobs(scope, devices, rings)
        later: list[ReplicateJob] = []
        for policy in self.policies:
            ring = rings.get(policy.index)
            if ring is None or policy.erasure is not None or not scope.has_policy(policy.index):
                continue
            for device in devices:
                yield from backfill_jobs(self.catching_up.get(policy.index), self.here, device, policy.index, ring)
                try:
                    for job in self._of_device(device, policy.index, ring, scope):
                        if self.rules.handoffs_first and not self._is_handoff(job, ring):
                            later.append(job)
                        else:
                            yield job
                    is_whole = is_settled(self.engines[policy.index], device, policy.index, ring)
                    if self.tracker is not None and scope.partitions is None and is_whole:
                        self.tracker.covered.add((policy.directory("objects"), device))
                except DeviceUnavailable:
                    continue
                except (DomainError, OSError) as error:
                    yield UnavailableDriveJob(place(device, policy.index), device, str(error))
        yield from later
        yield from self._maintenance_jobs(scope, devices)
        for device in devices if scope.partitions is None else ():
            with suppress(DomainError, OSError):  # The other jobs report a failing drive.
                ballast.restore(Fs(), self.devices.path(device))
        yield from self._marker_jobs(scope, devices, rings)
        yield from out_of_service(self.threads, self.here, scope, rings.values(), among=devices)

    def _relink_jobs(
        self, scope: PassScope, devices: Sequence[str], rings: Mapping[int, Ring]
    ) -> Iterator[ReplicateJob]:
        for (policy_index, ring), device in product(rings.items(), devices):
            if scope.partitions is None and scope.has_policy(policy_index):
                try:
                    drive = DriveDirectories(self.devices.path(device))
                    if self.here.id_of(ring, device) is not None or presence.is_dir(drive.data(policy_index)):
                        job = RelinkJob(
                            f"{place(device, policy_index)}: relink", device, policy_index, ring.power_state, drive.path
                        )
                        yield from job.unless_quick(self.engines[policy_index], self.fs)
                except (DomainError, OSError) as error:
                    if ring.next_part_power is not None:  # Otherwise nothing waits for the drive's report.
                        yield UnavailableDriveJob(f"{place(device, policy_index)}: relink", device, str(error))

    def _maintenance_jobs(self, scope: PassScope, devices: Sequence[str]) -> Iterator[MaintenanceJob]:
        for policy in self.policies:
            if scope.partitions is None and scope.has_policy(policy.index):
                for device in devices:
                    yield MaintenanceJob(f"{place(device, policy.index)}: maintenance", device, policy.index)

    def _marker_jobs(self, scope: PassScope, devices: Sequence[str], rings: Mapping[int, Ring]) -> Iterator[MarkerJob]:
        for (index, ring), device in product(rings.items(), devices):
            markers = DriveDirectories(f"{self.devices.root}/{device}").markers(self.fs, index)
            if index in self.sweeps and scope.partitions is None and scope.has_policy(index) and markers.exist():
                yield MarkerJob(f"{place(device, index)}: markers", device, index, ring, self.here.id_of(ring, device))

    def further_jobs(self) -> Iterator[ReplicateJob]:
        while self._changed:
            yield self._changed.popleft()

    def _of_device(self, device: str, policy_index: int, ring: Ring, scope: PassScope) -> Iterator[ReplicateJob]:
        equal, others, overlooked = self._unchanged.split(device, policy_index, ring, scope)
        if equal:
            yield ObjectTokenCheckJob(f"{place(device, policy_index)}: unchanged", device, policy_index, tuple(equal))
        self.random.shuffle(others)
        to_exchange, handoffs = [], []
        for partition in others:
            is_primary = self._peers(device, ring, partition) is not None
            if not is_primary and partition < ring.partition_count:
                handoffs.append(partition)
            elif partition in overlooked or not is_primary:
                yield _partition_job(device, policy_index, partition, overlooked.get(partition, ()))
            else:
                to_exchange.append(partition)
        for some in groups(handoffs, PARTITIONS_MAX):
            yield PackedHandoffsJob(f"{place(device, policy_index)}: handoff {some[0]}", device, policy_index, some)
        yield from self._comparison_jobs(device, policy_index, to_exchange)

    def _comparison_jobs(self, device: str, policy_index: int, partitions: Sequence[int]) -> Iterator[ReplicateJob]:
        # Adjacent partitions are adjacent in the index, so only the groups are shuffled.
        adjacent = list(groups(sorted(partitions), PACKED_PARTITIONS_MAX))
        self.random.shuffle(adjacent)
        for some in adjacent:
            yield PackedPrimariesJob(f"{place(device, policy_index)}: packed {some[0]}", device, policy_index, some)

    def _peers(self, device: str, ring: Ring, partition: int) -> Sequence[ReplicaLocation] | None:
        """Returns the other primaries, or None if the drive is not a primary."""
        if partition >= ring.partition_count:
            return None
        role = role_of(ring.members(partition), lambda node: self.here.is_device(node, device))
        return None if role.is_handoff else role.peers

    def _is_handoff(self, job: ReplicateJob, ring: Ring) -> bool:
        if not isinstance(job, PartitionJob):
            return isinstance(job, PackedHandoffsJob)
        number = int(job.partition)
        return number < ring.partition_count and self._peers(job.device, ring, number) is None

    # Job execution

    def run(self, job: ReplicateJob) -> Counts:
        if isinstance(job, UnavailableDriveJob):
            _log.warning("job=%s: not replicated: %s", job.key, job.reason)
            return {FAILURES: 1}
        # Only the beginning of a pass reports a state, and the next step must not wait hours for that.
        index = job.policy_index
        if self.rings.has_new_state(index) or is_ahead(
            self.threads, self.engines[index], job.device, index, self.rings.seen.get(index)
        ):
            return {DEFERRED: 1}
        if isinstance(job, RelinkJob):
            return job.run(self.engines[job.policy_index], self.fs, self.threads, self.clock)
        if isinstance(job, MaintenanceJob):
            return job.run(self.engines[job.policy_index], self.threads, self.clock)
        if isinstance(job, MarkerJob):
            return job.run(self.sweeps[job.policy_index])
        if isinstance(job, ObjectBackfillJob):
            return job.run(self.catching_up[job.policy_index], self.threads)
        if isinstance(job, DigestExchangeJob):
            return self._exchange_digests(job)
        if isinstance(job, PackedPrimariesJob):
            return self._synchronise_packed(job)
        if isinstance(job, PackedHandoffsJob):
            return self._revert_packed(job)
        return self._compare(job) if isinstance(job, ObjectTokenCheckJob) else self._replicate(job)

    def _compare(self, job: ObjectTokenCheckJob) -> Counts:
        """Checks the peers' change tokens, and queues jobs for the partitions that have changed."""
        found = self._unchanged.check(job, self.calls, self.absences)
        for failure in found.failures:
            _log.warning("job=%s: %s", job.key, failure.reason)
        self._changed.extend(self._comparison_jobs(job.device, job.policy_index, [*found.changed]))
        count = len(job.partitions) - len(found.changed)
        return {"attempted": count, "success": count, "hashmatch": found.same, FAILURES: len(found.failures)}

    def _exchange_digests(self, job: DigestExchangeJob) -> Counts:
        matching = self._matching(job)
        counts = Counter(attempted=len(matching), success=len(matching))
        agreements = self._unchanged.cache(job.device, job.policy_index)
        for partition, found in matching.items():
            counts["hashmatch"] += len(found.others)
            if agreements is not None:
                agreements.note(partition, found.own, found.others)
        for partition in job.partitions:
            if partition not in matching:
                counts.update(self._replicate(_partition_job(job.device, job.policy_index, partition)))
        return counts

    def _matching(self, job: DigestExchangeJob) -> Mapping[int, MatchingPartition]:
        def ask(node: ReplicaLocation, partitions: Sequence[int]) -> Mapping[int, PartitionSummary]:
            if self.absences.of(node) is not None:
                return {}
            response = self.calls.summaries(node, job.policy_index, partitions)
            self.absences.note(node, response if isinstance(response, NodeFailure) else None)
            return {} if isinstance(response, NodeFailure) else response

        ring = self.rings.current(job.policy_index)
        if ring is None:
            return {}
        peers = {each: nodes for each in job.partitions if (nodes := self._peers(job.device, ring, each)) is not None}
        engine = self.engines[job.policy_index]
        own = self.threads.run(job.device, summarise, engine, self.clock, job.device, job.policy_index, [*peers])
        return matching_partitions(own, peers, ask)

    def _synchronise_packed(self, job: PackedPrimariesJob) -> Counts:
        ring = self.rings.current(job.policy_index)
        peers = {
            partition: nodes
            for partition in job.partitions
            if ring is not None and (nodes := self._peers(job.device, ring, partition)) is not None
        }
        bulk = BulkReplication(job, self.deliverer, self.absences)
        try:
            left = [*bulk.synchronise(peers), *(each for each in job.partitions if each not in peers)]
        except (DomainError, OSError) as error:
            self._fail(bulk.counts, job, str(error))
            return bulk.counts
        if (agreements := self._unchanged.cache(job.device, job.policy_index)) is not None:
            for partition, matching in bulk.matching.items():
                agreements.note(partition, matching.own, matching.others)
        engine = self.engines[job.policy_index]
        for partition in (each for each in left if each in peers):
            self.threads.run(job.device, self._leftovers.pack, engine, job.device, job.policy_index, partition)
        self.random.shuffle(left)
        self._changed.extend(_digest_jobs(job.device, job.policy_index, left))
        return bulk.counts

    def _revert_packed(self, job: PackedHandoffsJob) -> Counts:
        bulk = BulkReplication(job, self.deliverer, self.absences)
        if (ring := self.rings.current(job.policy_index)) is not None:
            is_here = partial(self.here.is_device, device=job.device)
            known = [each for each in job.partitions if each < ring.partition_count]
            bulk.push_to_primaries({each: role_of(ring.members(each), is_here).peers for each in known})
        for partition in job.partitions:
            bulk.counts.update(self._replicate(_partition_job(job.device, job.policy_index, partition)))
        return bulk.counts

    def _replicate(self, job: PartitionJob) -> Counts:
        counts: Counter[str] = Counter(attempted=1)
        ring = self.rings.current(job.policy_index)
        number = int(job.partition)
        if ring is None or number >= ring.partition_count:
            self._fail(counts, job, "the ring has no such partition, so it is skipped")
            return counts
        role = role_of(ring.members(number), lambda node: self.here.is_device(node, job.device))
        try:
            if role.is_handoff:
                self._revert(job, role.peers, counts)
            else:
                self._sync_primaries(job, ring, role.peers, counts)
        except (DomainError, OSError) as error:
            self._fail(counts, job, str(error))
        if not counts[FAILURES]:
            counts["success"] += 1
        return counts

    def _sync_primaries(
        self, job: PartitionJob, ring: Ring, peers: tuple[ReplicaLocation, ...], counts: Counter[str]
    ) -> None:
        """Pushes a primary's data to the other primaries. If a primary's drive is unavailable, a handoff is used
        instead."""
        number, agreements = int(job.partition), self._unchanged.cache(job.device, job.policy_index)
        before = self._change_token(job)
        if job.overlooked:
            engine = self.engines[job.policy_index]
            self.threads.run(job.device, engine.invalidate, job.device, job.policy_index, job.partition, job.overlooked)
        local = self._hashes(job, relist=True)
        equal: list[tuple[ReplicaLocation, bytes]] = []
        handoffs = (node for node in ring.handoffs(number) if not self.here.is_device(node, job.device))
        # An empty partition has nothing to push.
        waiting, left = deque(peers if local else ()), len(peers)
        while waiting:
            node = waiting.popleft()
            remote = self._remote_hashes(node, job)
            if isinstance(remote, NodeFailure):
                self._fail(counts, job, remote.reason)
                if remote.is_unmounted and left:
                    left -= 1
                    waiting.extend(filter(None, [next(handoffs, None)]))
                continue
            wanting = differing(local, remote.by_suffix)
            if wanting:
                # The local hashes may be the stale ones, because a file may have arrived since they were computed.
                local = self._hashes(job, wanting)
                wanting = differing(local, remote.by_suffix)
            if local == remote.by_suffix:
                equal.append((node, remote.stamp))
            if not wanting:
                counts["hashmatch"] += 1
                continue
            counts["suffix_sync"] += len(wanting)
            self._note(counts, job, self.deliverer.bring(node, job.device, job.subject, wanting))
        if (
            agreements is not None
            and len(equal) == len(peers if local else ())
            and is_same(self._change_token(job), before)
        ):
            agreements.note(number, before, equal)

    def _revert(self, job: PartitionJob, primaries: tuple[ReplicaLocation, ...], counts: Counter[str]) -> None:
        drive = DriveDirectories(self.devices.path(job.device))
        note = partial(self._note, counts, job)
        handoff = Handoff(job.device, job.subject, drive, self.fs, self.deliverer, self.absences, counts, note)
        handoff.revert(primaries, self.rules.handoff_delete)

    def _remote_hashes(self, node: ReplicaLocation, job: PartitionJob) -> RemoteHashes | NodeFailure:
        absent = self.absences.of(node)
        if absent is not None:
            return absent
        found = self.calls.suffix_hashes(node, job.policy_index, job.partition)
        self.absences.note(node, found if isinstance(found, NodeFailure) else None)
        return found

    def _hashes(self, job: PartitionJob, recalculate: tuple[str, ...] = (), *, relist: bool = False) -> dict[str, str]:
        engine = self.engines[job.policy_index]
        return self.threads.run(
            job.device,
            lambda: engine.hashes(job.device, job.policy_index, job.partition, recalculate, relist=relist),
        )

    def _change_token(self, job: PartitionJob) -> bytes:
        engine, now_s = self.engines[job.policy_index], self.clock.now().seconds
        (stamp,) = self.threads.run(
            job.device, engine.change_tokens, job.device, job.policy_index, (int(job.partition),), now_s
        )
        return stamp

    def _note(self, counts: Counter[str], job: PartitionJob, delivery: TransferResult) -> None:
        counts.update(delivery.counts)
        if delivery.failure is not None:
            counts[UNDELIVERED] += 1
            self._fail(counts, job, delivery.failure.reason)

    def _fail(self, counts: Counter[str], job: PassJob, reason: str) -> None:
        counts[FAILURES] += 1
        _log.warning("job=%s: %s", job.key, reason)

    # Reporting

    def finished(self, report: PassReport) -> Mapping[str, object]:
        self.deliverer.forget_failures()
        self._unchanged.save(self.threads)
        if self.tracker is not None:
            self.tracker.finished(report, self.rings.by_directory())
        if not any(self.here.has_any_of(ring) for ring in self.rings.seen.values()):
            _log.error(
                "no drive in the rings is at %s, so nothing is replicated; check bind_ip and bind_port", self.here
            )
        if not self._scope.is_everything:
            return {}
        ended_s, minutes = report.started_s + report.elapsed_s, report.elapsed_s / 60
        counted = {name: count for name, count in report.counts.items() if name != FAILURES}
        failures = report.counts.get(FAILURES, 0)
        stats = {**_NOTHING_DONE, **counted, "failure": failures, "start": report.started_s}
        return {
            "replication_stats": stats,
            "replication_time": minutes,
            "replication_last": ended_s,
            "object_replication_time": minutes,
            "object_replication_last": ended_s,
        }


def _partition_job(device: str, policy_index: int, partition: int, overlooked: tuple[str, ...] = ()) -> PartitionJob:
    return PartitionJob(f"{place(device, policy_index)}/{partition}", device, policy_index, str(partition), overlooked)


def _digest_jobs(
    device: str, policy_index: int, partitions: Sequence[int]
) -> Iterator[DigestExchangeJob | PartitionJob]:
    for some in groups(partitions, PARTITIONS_MAX):
        if len(some) == 1:
            yield _partition_job(device, policy_index, some[0])
        else:
            yield DigestExchangeJob(f"{place(device, policy_index)}: {some[0]} and others", device, policy_index, some)
