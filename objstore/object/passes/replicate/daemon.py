"""The object replicator, which pushes the objects on this node's drives to the drives that the rings assign them to.

The basic job is one partition of one policy on one drive. A primary compares suffix hashes with the other primaries,
and pushes what they lack. Partitions that are cached as in sync share one job, which checks their change tokens with
each peer (replication/in_sync_cache.py). Changed partitions first go through a digest exchange, many per job, and only
those that differ are compared individually (replication/objects/digest_exchange.py). A drive that packs small objects
first compares and pushes those in bulk (packed.py), which usually leaves nothing for these steps.

A handoff pushes everything to all primaries and then removes its own replica:

1. It takes the partition's replication lock, so that it cannot mistake its own replica for another one.
2. It offers a batch of objects to every primary, sends those that a primary requests, and offers them again.
3. A primary has confirmed an object only if it requests nothing of it in a confirming session. The object is then
   readable and synced there (object/handlers/ssync.py).
4. An object that every primary has confirmed is removed, if it has not changed since it was offered.

The source of a moving replica (ring/moves.py) acts as a primary until the ring no longer lists the move.

A crash at any point leaves too many replicas, never too few. Digests decide only what is compared, never what is
removed. See doc/formats/replication.md.
"""

from __future__ import annotations

import logging
import random
from collections import Counter, deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import chain
from pathlib import Path

from objstore.consistency.sync_state import STALE_PARTITIONS
from objstore.core.change_tokens import is_same
from objstore.core.errors import DeviceUnavailable, DomainError
from objstore.core.policy import Policies, policy_directory
from objstore.daemon.pass_ import FAILURES, Counts, PassJob, PassReport, PassScope
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.replicate.maintenance import MaintenanceJob
from objstore.object.passes.replicate.packed import BulkReplication, PackedHandoffsJob, PackedPrimariesJob
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.object.passes.replicate.transfer import ObjectTransfers, TransferResult
from objstore.peers.failure import NodeFailure
from objstore.peers.node_client import Reply
from objstore.peers.object_replication import RemoteHashes, ReplicateCalls
from objstore.replication.backfill import Backfill, StalePartitions
from objstore.replication.in_sync_cache import InSyncCache
from objstore.replication.objects.digest_exchange import MatchingPartition, matching_partitions, summarise
from objstore.replication.objects.plan import batches, confirmations_needed, differing, removable, role_of
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.replication.scrub import Scrubber
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_partition
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Engines, StoredPartition
from objstore.storage.outbox.intent_markers import boot_id, unsafe_since
from objstore.storage.packing import packing
from objstore.storage.replicas import ObjectReplica
from objstore.wire.replication.summaries import PACKED_PARTITIONS_MAX, PARTITIONS_MAX, PartitionSummary

_log = logging.getLogger("objstore.object-replicator")
_LOCK_TIMEOUT_S = 5.0
_NOTHING_DONE = dict.fromkeys(("attempted", "hashmatch", "remove", "rsync", "success", "suffix_sync"), 0)
"""The counters that recon tools expect even if they are zero."""
CONFIRMED_AT_ONCE = 500
"""The number of a handoff's objects per batch. A primary opens and syncs each one before it confirms the batch."""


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
class ObjectTokenCheckJob(PassJob):
    """A check of change tokens with the peers, for partitions that are cached as in sync and have not changed
    locally."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class DigestExchangeJob(PassJob):
    """A digest exchange for partitions whose replicas probably match. The drive was their primary when the job was
    created."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class ObjectBackfillJob(PassJob):
    """The backfill of a drive that may lack data that it has acknowledged."""

    policy_index: int
    lacking: StalePartitions


@dataclass(frozen=True, slots=True)
class UnavailableDriveJob(PassJob):
    """A job that reports a drive that the pass cannot read, so that the pass counts as incomplete."""

    reason: str


ReplicateJob = (
    PartitionJob
    | ObjectTokenCheckJob
    | DigestExchangeJob
    | PackedPrimariesJob
    | PackedHandoffsJob
    | ObjectBackfillJob
    | UnavailableDriveJob
    | MaintenanceJob
)


@dataclass(frozen=True, slots=True)
class ReplicationRules:
    """The options for handoffs.

    handoffs_first: Whether handoff partitions are replicated before all others.
    handoff_delete: The number of primaries that must confirm an object before a handoff removes it. 0 means all.
    """

    handoffs_first: bool = False
    handoff_delete: int = 0


@dataclass
class ObjectReplicator:
    """The Pass of the object replicator.

    random: Shuffles the partitions, so that two nodes do not process them in step.
    memory: A directory for state that survives a restart, or None to keep none.
    catching_up: The backfill for each policy index.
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
    rules: ReplicationRules = ReplicationRules()
    random: random.Random = field(default_factory=random.Random)
    memory: Path | None = None
    catching_up: Mapping[int, Backfill] = field(default_factory=dict)
    name: str = "object-replicator"
    fs: Fs = field(default_factory=Fs)

    def __post_init__(self) -> None:
        self._scope = PassScope()
        self.absences = TimedOutServers(self.clock)
        self._patrol: Scrubber[tuple[str, ...]] = Scrubber(self.clock.monotonic)
        self._agreements: dict[tuple[str, int], InSyncCache] = {}
        self._cached_rings: dict[int, Ring] = {}
        self._changed: deque[ReplicateJob] = deque()

    # Job discovery

    def jobs(self, scope: PassScope) -> Iterator[ReplicateJob]:
        self._scope = scope
        self._changed.clear()
        rings = self.rings.seen
        if not any(self.here.has_any_of(ring) for ring in rings.values()):
            return  # finished() logs this.
        devices = [device for device in self.devices.names() if scope.has_device(device)]
        left_out = [device for device in self.devices.all_names() if device not in devices]
        yield from self._out_of_service(scope, rings.values(), among=left_out)
        later: list[ReplicateJob] = []
        for policy in self.policies:
            ring = rings.get(policy.index)
            if ring is None or not scope.has_policy(policy.index) or _is_growing(ring):
                continue
            for device in devices:
                yield from self._backfill_jobs(device, policy.index, ring)
                try:
                    for job in self._of_device(device, policy.index, ring, scope):
                        if self.rules.handoffs_first and not self._is_handoff(job, ring):
                            later.append(job)
                        else:
                            yield job
                except DeviceUnavailable:
                    continue
                except OSError as error:
                    yield UnavailableDriveJob(_place(device, policy.index), device, str(error))
        yield from later
        yield from self._maintenance_jobs(scope, devices)
        yield from self._out_of_service(scope, rings.values(), among=devices)

    def _maintenance_jobs(self, scope: PassScope, devices: Sequence[str]) -> Iterator[MaintenanceJob]:
        for policy in self.policies:
            if scope.partitions is None and scope.has_policy(policy.index) and policy.has_packed_objects:
                for device in devices:
                    yield MaintenanceJob(f"{_place(device, policy.index)}: maintenance", device, policy.index)

    def _out_of_service(
        self, scope: PassScope, rings: Collection[Ring], among: Sequence[str]
    ) -> Iterator[UnavailableDriveJob]:
        for device in filter(scope.has_device, among):
            try:
                self.threads.check(device)
            except DeviceUnavailable as error:
                if any(self.here.id_of(ring, device) is not None for ring in rings):
                    yield UnavailableDriveJob(device, device, str(error))

    def _backfill_jobs(self, device: str, policy_index: int, ring: Ring) -> Iterator[ObjectBackfillJob]:
        own, catching_up = self.here.id_of(ring, device), self.catching_up.get(policy_index)
        if own is None or catching_up is None:
            return
        try:
            lacking = catching_up.lacking(device, ring, own)
        except OSError as error:
            _log.warning("device=%s: cannot store the sync state: %s", device, error)
            return
        if lacking is not None:
            yield ObjectBackfillJob(f"{_place(device, policy_index)}: backfill", device, policy_index, lacking)

    def further_jobs(self) -> Iterator[ReplicateJob]:
        while self._changed:
            yield self._changed.popleft()

    def _of_device(self, device: str, policy_index: int, ring: Ring, scope: PassScope) -> Iterator[ReplicateJob]:
        engine = self.engines[policy_index]
        found = [int(name) for name in engine.partitions(device, policy_index) if is_partition(name)]
        partitions = sorted(filter(scope.has_partition, found))
        agreements = self._cache_of(device, policy_index, ring)
        stamps = engine.change_tokens(device, policy_index, partitions, self.clock.now().seconds)
        overlooked = self._scrub(device, policy_index, partitions)
        equal: list[int] = []
        others: list[int] = []
        for partition, stamp in zip(partitions, stamps, strict=True):
            is_equal = partition not in overlooked and agreements.holds(partition, stamp)
            (equal if is_equal else others).append(partition)
        if equal:
            yield ObjectTokenCheckJob(f"{_place(device, policy_index)}: unchanged", device, policy_index, tuple(equal))
        self.random.shuffle(others)
        is_packing = self._is_packing(device, policy_index)
        to_exchange, handoffs = [], []
        for partition in others:
            is_primary = self._peers(device, ring, partition) is not None
            if is_packing and not is_primary and partition < ring.partition_count:
                handoffs.append(partition)
            elif partition in overlooked or not is_primary:
                yield _partition_job(device, policy_index, partition, overlooked.get(partition, ()))
            else:
                to_exchange.append(partition)
        for some in _groups(handoffs, PARTITIONS_MAX):
            yield PackedHandoffsJob(f"{_place(device, policy_index)}: handoff {some[0]}", device, policy_index, some)
        yield from self._comparison_jobs(device, policy_index, to_exchange)

    def _comparison_jobs(self, device: str, policy_index: int, partitions: Sequence[int]) -> Iterator[ReplicateJob]:
        if not self._is_packing(device, policy_index):
            yield from _digest_jobs(device, policy_index, partitions)
            return
        # Adjacent partitions are adjacent in the index, so only the groups are shuffled.
        groups = list(_groups(sorted(partitions), PACKED_PARTITIONS_MAX))
        self.random.shuffle(groups)
        for some in groups:
            yield PackedPrimariesJob(f"{_place(device, policy_index)}: packed {some[0]}", device, policy_index, some)

    def _is_packing(self, device: str, policy_index: int) -> bool:
        try:
            return packing(self.engines[policy_index].packed(device, policy_index)) is not None
        except DeviceUnavailable:
            return False  # The drive's jobs report this.

    def _peers(self, device: str, ring: Ring, partition: int) -> Sequence[ReplicaLocation] | None:
        """Returns the other primaries, or None if the drive is not a primary."""
        if partition >= ring.partition_count:
            return None
        role = role_of(ring.members(partition), lambda node: self.here.is_device(node, device))
        return None if role.is_handoff else role.peers

    def _cache_of(self, device: str, policy_index: int, ring: Ring) -> InSyncCache:
        """Returns the drive's in-sync cache. A new ring clears it, because it may name different replicas."""
        if self._cached_rings.get(policy_index) is not ring:
            self._cached_rings[policy_index] = ring
            for key in [key for key in self._agreements if key[1] == policy_index]:
                del self._agreements[key]
        agreements = self._agreements.get((device, policy_index))
        if agreements is None:
            agreements = InSyncCache(self.clock.monotonic, self.random.uniform)
            self._agreements[device, policy_index] = agreements
            if self.memory is not None:
                memory = self._cache_path(self.memory, device, policy_index)
                agreements.load(memory, partial(self._primaries_with, device, ring))
        return agreements

    def _primaries_with(self, device: str, ring: Ring, partition: int) -> Sequence[ReplicaLocation]:
        """Returns a partition's primaries if the drive is one of them, and nothing otherwise.

        A handoff must revert its data, even if the partition was in sync under the previous ring.
        """
        found = ring.members(partition)
        return found if any(self.here.is_device(node, device) for node in found) else ()

    def _cache_path(self, directory: Path, device: str, policy_index: int) -> Path:
        return directory / f"{self.name}-{device}-{policy_index}.agreements"

    def _scrub(self, device: str, policy_index: int, partitions: list[int]) -> dict[int, tuple[str, ...]]:
        def look(partition: int, is_quick: bool) -> tuple[tuple[str, ...], int]:
            try:
                found = self.engines[policy_index].overlooked(device, policy_index, str(partition), is_quick=is_quick)
            except (DomainError, OSError):
                return (), 1  # The partition then has no change token either, so its job reports the error.
            return found.suffixes, found.looks

        if not partitions:
            return {}
        place = DriveDirectories(self.devices.path(device)).data(policy_index)
        return dict(self._patrol.walk(place, partitions, look))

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
        if isinstance(job, MaintenanceJob):
            return job.run(self.engines[job.policy_index], self.threads, self.clock)
        if isinstance(job, ObjectBackfillJob):
            return self._backfill(job)
        if isinstance(job, DigestExchangeJob):
            return self._exchange_digests(job)
        if isinstance(job, PackedPrimariesJob):
            return self._synchronise_packed(job)
        if isinstance(job, PackedHandoffsJob):
            return self._revert_packed(job)
        return self._compare(job) if isinstance(job, ObjectTokenCheckJob) else self._replicate(job)

    def _backfill(self, job: ObjectBackfillJob) -> Counts:
        try:
            run = partial(self.threads.run, job.device)
            return {STALE_PARTITIONS: self.catching_up[job.policy_index].catch_up(job.device, job.lacking, run)}
        except OSError as error:
            _log.warning("job=%s: %s", job.key, error)
            return {STALE_PARTITIONS: len(job.lacking.partitions), FAILURES: 1}

    def _compare(self, job: ObjectTokenCheckJob) -> Counts:
        """Checks the peers' change tokens, and queues jobs for the partitions that have changed."""

        def ask(node: ReplicaLocation, partition: int, question: bytes) -> Reply | NodeFailure:
            absent = self.absences.of(node)
            if absent is not None:
                return absent
            response = self.calls.stamps(node, job.policy_index, partition, question)
            self.absences.note(node, response if isinstance(response, NodeFailure) else None)
            return response

        found = self._agreements[job.device, job.policy_index].compare(job.partitions, ask)
        for failure in found.failures:
            _log.warning("job=%s: %s", job.key, failure.reason)
        self._changed.extend(self._comparison_jobs(job.device, job.policy_index, [*found.changed]))
        count = len(job.partitions) - len(found.changed)
        return {"attempted": count, "success": count, "hashmatch": found.same, FAILURES: len(found.failures)}

    def _exchange_digests(self, job: DigestExchangeJob) -> Counts:
        matching = self._matching(job)
        counts = Counter(attempted=len(matching), success=len(matching))
        agreements = self._agreements.get((job.device, job.policy_index))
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
        if (agreements := self._agreements.get((job.device, job.policy_index))) is not None:
            for partition, matching in bulk.matching.items():
                agreements.note(partition, matching.own, matching.others)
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
        number, agreements = int(job.partition), self._agreements.get((job.device, job.policy_index))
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
        """Pushes a handoff's data to the primaries, and removes the objects that they have confirmed."""
        counts["handoffs"] += 1
        engine, run = self.engines[job.policy_index], self.threads.run
        partition = engine.partition(job.device, job.policy_index, job.partition)
        with self.threads.holding(job.device, partition.replicating(_LOCK_TIMEOUT_S)):
            # Hashing removes superseded and reclaimable files, so that they are not offered.
            old = run(job.device, engine.overlooked, job.device, job.policy_index, job.partition)
            self._hashes(job, old.suffixes, relist=True)
            for batch in self._handoff_batches(job, partition):
                self._revert_batch(job, partition, primaries, batch, counts)
            if not counts[FAILURES]:
                counts["partitions_removed"] += run(job.device, partition.remove_if_empty)

    def _handoff_batches(self, job: PartitionJob, partition: StoredPartition) -> Iterator[list[ObjectReplica]]:
        """Lazily yields the packed objects, and then the others."""
        packed = self.engines[job.policy_index].packed(job.device, job.policy_index)
        replicas = [] if packed is None else self.threads.run(job.device, packed.inventory, job.partition)
        for first in range(0, len(replicas), CONFIRMED_AT_ONCE):
            yield replicas[first : first + CONFIRMED_AT_ONCE]
        if packed is not None and self.threads.run(job.device, packed.is_all_packed, job.partition):
            return
        seen = {replica.hash_hex for replica in replicas}
        found = self.deliverer.inventories(job.device, partition, self.threads.run(job.device, partition.suffixes))
        others = ((suffix, [each for each in listed if each.hash_hex not in seen]) for suffix, listed in found)
        yield from batches(others, CONFIRMED_AT_ONCE)

    def _revert_batch(
        self,
        job: PartitionJob,
        partition: StoredPartition,
        primaries: tuple[ReplicaLocation, ...],
        batch: list[ObjectReplica],
        counts: Counter[str],
    ) -> None:
        confirmed = []
        for node in primaries:
            absent = self.absences.of(node)
            if absent is None:
                delivery = self.deliverer.confirm(node, job.device, job.subject, batch)
                self.absences.note(node, delivery.failure)
            else:
                delivery = TransferResult(failure=absent)
            self._note(counts, job, delivery)
            confirmed.append(delivery.confirmed)
        needed = confirmations_needed(len(primaries), self.rules.handoff_delete)
        if by_suffix := removable(batch, confirmed, needed):
            counts["remove"] += self.threads.run(job.device, self._remove, job, partition, by_suffix)

    def _remove(
        self, job: PartitionJob, partition: StoredPartition, by_suffix: Mapping[str, list[ObjectReplica]]
    ) -> int:
        """Removes confirmed objects, in a native thread. Recent writes whose container update is not yet safe wait for
        the next pass."""
        since_ns = partial(unsafe_since, self.fs, DriveDirectories(self.devices.path(job.device)), boot_id())
        packed = self.engines[job.policy_index].packed(job.device, job.policy_index)
        if packed is not None:
            return packed.remove_confirmed(job.partition, list(chain(*by_suffix.values())), since_ns())
        return sum(partition.remove_confirmed(suffix, replicas, since_ns()) for suffix, replicas in by_suffix.items())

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
            self._fail(counts, job, delivery.failure.reason)

    def _fail(self, counts: Counter[str], job: PassJob, reason: str) -> None:
        counts[FAILURES] += 1
        _log.warning("job=%s: %s", job.key, reason)

    # Reporting

    def finished(self, report: PassReport) -> Mapping[str, object]:
        self.deliverer.forget_failures()
        if self.memory is not None:
            for (device, policy_index), agreements in self._agreements.items():
                with suppress(OSError):
                    # The file is in the recon cache, not on the drive.
                    self.threads.run("", agreements.save, self._cache_path(self.memory, device, policy_index))
        for policy in self.policies:
            self.rings.current(policy.index)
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
    return PartitionJob(f"{_place(device, policy_index)}/{partition}", device, policy_index, str(partition), overlooked)


def _digest_jobs(
    device: str, policy_index: int, partitions: Sequence[int]
) -> Iterator[DigestExchangeJob | PartitionJob]:
    for some in _groups(partitions, PARTITIONS_MAX):
        if len(some) == 1:
            yield _partition_job(device, policy_index, some[0])
        else:
            yield DigestExchangeJob(f"{_place(device, policy_index)}: {some[0]} and others", device, policy_index, some)


def _groups(partitions: Sequence[int], size: int) -> Iterator[tuple[int, ...]]:
    for first in range(0, len(partitions), size):
        yield tuple(partitions[first : first + size])


def _place(device: str, policy_index: int) -> str:
    return f"{device}/{policy_directory('objects', policy_index)}"


def _is_growing(ring: Ring) -> bool:
    """Returns whether the partition power is being increased. Objects are then linked into two partitions, and must not
    be moved."""
    return ring.next_part_power is not None
