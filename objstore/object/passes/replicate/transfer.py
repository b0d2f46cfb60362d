"""Transfers a partition's objects to a peer, by rsync if that is available and the transfer is large, and by ssync
otherwise.

bring() serves replication between primaries. confirm() serves a handoff, which removes its replica once the peer has
confirmed it, and so always requests the confirmation by ssync. If a peer serves no rsync module, ssync is used for the
rest of the pass. If its rsync is busy, ssync is used for that transfer only.

rsync copies only files. Packed objects always go by ssync, as records.
"""

import logging
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.hashing import HashSecrets
from objstore.replication.objects.bulk_push import BulkPush, PushResult
from objstore.replication.objects.drive_source import BandwidthLimit, DriveSource, inventories
from objstore.replication.objects.plan import SMALL_BYTES, SMALL_OBJECTS, batches
from objstore.replication.objects.rsync import RsyncPush
from objstore.replication.objects.ssync_sender import SsyncPartition, SsyncResult, SsyncSender
from objstore.replication.rsync_login import may_use_rsync
from objstore.replication.rsync_process import watching_peer
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.engine import Engines, StoredPartition
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import ObjectReplica

_log = logging.getLogger("objstore.object-replicator")
USE_SSYNC = NodeFailure("rsync is unavailable")


@dataclass(frozen=True, slots=True)
class TransferResult:
    """The result of a transfer.

    counts: The work done.
    confirmed: The hashes that the peer has confirmed.
    failure: The error, or None.
    """

    counts: Counter[str] = field(default_factory=Counter)
    confirmed: frozenset[str] = frozenset()
    failure: NodeFailure | None = None


@dataclass(frozen=True, slots=True)
class SmallTransferLimits:
    """The number of objects and their total size up to which a transfer always uses ssync."""

    objects: int = SMALL_OBJECTS
    bytes: int = SMALL_BYTES


@dataclass
class ObjectTransfers:
    """The transports of the object replicator.

    rsync: None to use only ssync. It is never used for an engine that does not support it.
    bandwidth_kb_s: The limit for the bodies of one ssync session, like rsync's limit for one transfer. 0 means none.
    sleep: A green sleep function.
    """

    engines: Engines
    secrets: HashSecrets
    calls: ReplicateCalls
    in_band: SsyncSender
    threads: DeviceThreads
    rsync: RsyncPush | None
    region_of_here: int | None = None
    small: SmallTransferLimits = SmallTransferLimits()
    bandwidth_kb_s: int = 0
    clock: Clock = field(default_factory=SystemClock)
    sleep: Callable[[float], object] = green.sleep
    _without_rsync: set[tuple[str, int]] = field(default_factory=set)

    def bring(
        self, node: ReplicaLocation, device: str, subject: SsyncPartition, suffixes: Sequence[str]
    ) -> TransferResult:
        """Pushes everything in these suffixes that the peer lacks. Raises DeviceUnavailable or OSError for the local
        drive."""
        counts: Counter[str] = Counter()
        for batch in batches(self.inventories(device, self._partition(device, subject), suffixes)):
            if (failure := self._bring_both_forms(node, device, subject, batch, counts)) is not None:
                return TransferResult(counts, failure=failure)
        return TransferResult(counts)

    def confirm(
        self, node: ReplicaLocation, device: str, subject: SsyncPartition, batch: Sequence[ObjectReplica]
    ) -> TransferResult:
        """Pushes the objects that the peer lacks, and has it confirm the whole batch. Raises the same errors as
        bring()."""
        counts: Counter[str] = Counter()
        partition = self._partition(device, subject)
        uses_rsync = self._uses_rsync(node, partition)
        first = self._run_ssync(node, device, subject, batch, counts, is_confirming=True, sends=not uses_rsync)
        lacking = [replica for replica in batch if replica.hash_hex not in first.in_sync]
        if first.failure is not None or not lacking:
            return _delivered(counts, first.in_sync, first.failure)
        # rsync bypasses the server, so a request must first show that the peer has the same partition power.
        if uses_rsync and not self.calls.rehash(
            node, subject.policy_index, subject.partition, [lacking[0].hash_hex[-3:]]
        ):
            pushed = self._rsync_files(node, device, subject, self._by_form(device, subject, lacking)[1], counts)
            if pushed is not None and pushed is not USE_SSYNC:
                return TransferResult(counts, first.in_sync, pushed)
        # Sent objects are offered again, because only that response proves that they are readable and durable there.
        second = self._run_ssync(node, device, subject, lacking, counts, is_confirming=True)
        confirmed = first.in_sync | second.in_sync
        if second.sent and second.failure is None:
            third = self._run_ssync(node, device, subject, lacking, counts, is_confirming=True, sends=False)
            return _delivered(counts, confirmed | third.in_sync, third.failure)
        return _delivered(counts, confirmed, second.failure)

    def push_packed(
        self, node: ReplicaLocation, device: str, policy_index: int, partitions: Sequence[int]
    ) -> PushResult:
        """Pushes the packed objects of these partitions that the peer lacks. Raises the same errors as bring()."""
        subject = SsyncPartition(policy_index, str(partitions[0]))
        return self._bulk(node, device, subject).partitions(partitions)

    def inventories(
        self, device: str, partition: StoredPartition, suffixes: Sequence[str]
    ) -> Iterator[tuple[str, list[ObjectReplica]]]:
        """Lazily yields each suffix with its objects."""
        return inventories(self.threads, device, partition, suffixes)

    def forget_failures(self) -> None:
        """Forgets which peers lack rsync, so that the next pass tries it again."""
        self._without_rsync.clear()

    def _bring_both_forms(
        self,
        node: ReplicaLocation,
        device: str,
        subject: SsyncPartition,
        batch: Sequence[ObjectReplica],
        counts: Counter[str],
    ) -> NodeFailure | None:
        records, files = self._by_form(device, subject, batch)
        if records:
            pushed = self._bulk(node, device, subject).objects(records)
            counts.update(pushed.counts)
            if pushed.failure is not None:
                return pushed.failure
        if files and (failure := self._rsync_files(node, device, subject, files, counts)) is not USE_SSYNC:
            return failure
        return self._run_ssync(node, device, subject, files, counts).failure if files else None

    def _by_form(
        self, device: str, subject: SsyncPartition, replicas: Sequence[ObjectReplica]
    ) -> tuple[Sequence[ObjectReplica], Sequence[ObjectReplica]]:
        """Returns the objects that have records, and those that consist of files alone."""
        packed = self._packed(device, subject)
        pairs = [(subject.partition, replica.hash_hex) for replica in replicas]
        found = {hash_hex for _, hash_hex in self.threads.run(device, packed.in_storage_order, pairs)}
        files = [each for each in replicas if each.hash_hex not in found]
        return [each for each in replicas if each.hash_hex in found], files

    def _rsync_files(
        self,
        node: ReplicaLocation,
        device: str,
        subject: SsyncPartition,
        files: Sequence[ObjectReplica],
        counts: Counter[str],
    ) -> NodeFailure | None:
        """Works like _push(), but also returns USE_SSYNC if rsync is not used or the transfer is small."""
        partition = self._partition(device, subject)
        if not self._uses_rsync(node, partition) or self._is_small(device, partition, files):
            return USE_SSYNC
        return self._push(node, device, subject, sorted({replica.hash_hex[-3:] for replica in files}), counts)

    def _bulk(self, node: ReplicaLocation, device: str, subject: SsyncPartition) -> BulkPush:
        source, packed, small = self._source(device, subject), self._packed(device, subject), self.small
        return BulkPush(self.in_band, node, source, packed, self.clock, self.sleep, small.objects, small.bytes)

    def _packed(self, device: str, subject: SsyncPartition) -> PackedObjects:
        return self.engines[subject.policy_index].packed(device, subject.policy_index)

    def _source(self, device: str, subject: SsyncPartition) -> DriveSource:
        throttle = BandwidthLimit(self.bandwidth_kb_s, self.clock, self.sleep) if self.bandwidth_kb_s else None
        return DriveSource(self.engines[subject.policy_index], self.secrets, self.threads, device, subject, throttle)

    def _is_small(self, device: str, partition: StoredPartition, replicas: Sequence[ObjectReplica]) -> bool:
        if len(replicas) > self.small.objects:
            return False
        return self.threads.run(device, partition.body_bytes, replicas) <= self.small.bytes

    def _uses_rsync(self, node: ReplicaLocation, partition: StoredPartition) -> bool:
        if self.rsync is None or partition.rsync_directory is None or node.replication_address in self._without_rsync:
            return False
        return may_use_rsync(self.rsync.traffic)

    def _partition(self, device: str, subject: SsyncPartition) -> StoredPartition:
        return self.engines[subject.policy_index].partition(device, subject.policy_index, subject.partition)

    def _push(
        self, node: ReplicaLocation, device: str, subject: SsyncPartition, suffixes: Sequence[str], counts: Counter[str]
    ) -> NodeFailure | None:
        """Pushes by rsync. Returns None on success, USE_SSYNC if the peer's rsync is absent or busy, and the failure
        otherwise."""
        path = self._partition(device, subject).rsync_directory
        assert self.rsync is not None and path is not None, "only called where rsync is used"
        found = self.threads.run(device, self.engines[subject.policy_index].placement, device, subject.policy_index)
        if found is not None and not found.is_settled:
            return USE_SSYNC  # rsync copies whole directories, which may hold objects of other partitions now.
        is_far = self.region_of_here is not None and node.region != self.region_of_here
        try:
            command = self.rsync.command(node, subject.policy_index, subject.partition, suffixes, is_far=is_far)
        except ValueError as error:
            return NodeFailure(f"{name_of(node)}: {error}")

        def is_drive_unavailable() -> bool:
            # This request is a small write, so it also makes the server notice a drive on which only writes hang.
            failure = self.calls.rehash(node, subject.policy_index, subject.partition, suffixes[:1])
            return failure is not None and failure.is_unmounted

        pushed = watching_peer(partial(self.threads.run, device, self.rsync.run, command, path), is_drive_unavailable)
        counts["rsync"] += 1
        counts["files"] += pushed.file_count
        if pushed.has_no_daemon:
            self._without_rsync.add(node.replication_address)
            _log.warning("node=%s: no rsync daemon, using ssync: %s", name_of(node), pushed.failure)
            return USE_SSYNC
        if pushed.is_busy:
            _log.info("node=%s: rsync is busy, using ssync for this transfer: %s", name_of(node), pushed.failure)
            return USE_SSYNC
        # Rehash even after a failure, because some files may have arrived without the peer's knowledge.
        failure = self.calls.rehash(node, subject.policy_index, subject.partition, suffixes)
        return NodeFailure(f"{name_of(node)}: {pushed.failure}") if pushed.failure else failure

    def _run_ssync(
        self,
        node: ReplicaLocation,
        device: str,
        subject: SsyncPartition,
        batch: Sequence[ObjectReplica],
        counts: Counter[str],
        *,
        is_confirming: bool = False,
        sends: bool = True,
    ) -> SsyncResult:
        source = self._source(device, subject)
        outcome = self.in_band.synchronise(node, subject, batch, source, is_confirming=is_confirming, sends=sends)
        counts["ssync"] += 1
        counts["objects"] += outcome.sent
        counts["bytes"] += outcome.sent_bytes
        return outcome


def _delivered(counts: Counter[str], confirmed: Collection[str], failure: NodeFailure | None) -> TransferResult:
    return TransferResult(counts, frozenset(confirmed), failure)
