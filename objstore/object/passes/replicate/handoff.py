"""The reversion of a handoff partition, which pushes everything to all primaries and then removes its own replica.

1. It takes the partition's replication lock, so that it cannot mistake its own replica for another one.
2. It offers a batch of objects to every primary, sends those that a primary requests, and offers them again.
3. A primary has confirmed an object only if it requests nothing of it in a confirming session. The object is then
   readable and synced there (object/handlers/ssync.py).
4. An object that every primary has confirmed is removed, if it has not changed since it was offered.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Protocol

from objstore.backend.daemon.pass_ import FAILURES
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.object.passes.replicate.transfer import TransferResult
from objstore.replication.objects.drive_source import inventories
from objstore.replication.objects.plan import batches, confirmations_needed, removable
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.ring.model import ReplicaLocation
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Engines, StoredPartition
from objstore.storage.outbox.intent_markers import boot_id, unsafe_since
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import ObjectReplica

LOCK_TIMEOUT_S = 5.0
CONFIRMED_AT_ONCE = 500
"""The number of a handoff's objects per batch. A primary opens and syncs each one before it confirms the batch."""


class Confirming(Protocol):
    """The transfers of the replicator or the reconstructor."""

    @property
    def engines(self) -> Engines: ...

    @property
    def threads(self) -> DeviceThreads: ...

    def confirm(
        self, node: ReplicaLocation, device: str, subject: SsyncPartition, batch: Sequence[ObjectReplica]
    ) -> TransferResult:
        """Pushes what a primary lacks of these objects. It confirms those of which it then has all that it should."""


@dataclass(frozen=True, slots=True)
class Handoff:
    """One handoff partition on one drive.

    counts: The job's counters, which revert() updates.
    note: Adds the result of a transfer to the counters, and logs its failure.
    """

    device: str
    subject: SsyncPartition
    drive: DriveDirectories
    fs: Fs
    transfers: Confirming
    absences: TimedOutServers
    counts: Counter[str]
    note: Callable[[TransferResult], None]

    def revert(self, primaries: Sequence[ReplicaLocation], handoff_delete: int) -> None:
        """Pushes the data to the primaries, and removes the objects that they have confirmed.

        Raises DomainError or OSError for the local drive.
        """
        counts, threads, device = self.counts, self.transfers.threads, self.device
        counts["handoffs"] += 1
        engine = self.transfers.engines[self.subject.policy_index]
        where = device, self.subject.policy_index, self.subject.partition
        partition = engine.partition(*where)
        with threads.holding(device, partition.replicating(LOCK_TIMEOUT_S)):
            # Hashing removes superseded and reclaimable files, so that they are not offered.
            old = threads.run(device, engine.overlooked, *where)
            threads.run(device, partial(engine.hashes, *where, old.suffixes, relist=True))
            for batch in self._batches(partition):
                self._revert_batch(primaries, batch, confirmations_needed(len(primaries), handoff_delete))
            if not counts[FAILURES]:
                is_removed = threads.run(device, partition.remove_if_empty)
                # A partition that had only packed objects has no directory to remove.
                is_removed = is_removed or (counts["remove"] > 0 and not threads.run(device, partition.suffixes))
                counts["partitions_removed"] += is_removed

    @property
    def _packed(self) -> PackedObjects:
        return self.transfers.engines[self.subject.policy_index].packed(self.device, self.subject.policy_index)

    def _batches(self, partition: StoredPartition) -> Iterator[list[ObjectReplica]]:
        """Lazily yields the packed objects, and then the others."""
        packed, threads = self._packed, self.transfers.threads
        replicas = threads.run(self.device, packed.inventory, self.subject.partition)
        for first in range(0, len(replicas), CONFIRMED_AT_ONCE):
            yield replicas[first : first + CONFIRMED_AT_ONCE]
        if threads.run(self.device, packed.is_all_packed, self.subject.partition):
            return
        seen = {replica.hash_hex for replica in replicas}
        found = inventories(threads, self.device, partition, threads.run(self.device, partition.suffixes))
        others = ((suffix, [each for each in listed if each.hash_hex not in seen]) for suffix, listed in found)
        yield from batches(others, CONFIRMED_AT_ONCE)

    def _revert_batch(self, primaries: Sequence[ReplicaLocation], batch: list[ObjectReplica], needed: int) -> None:
        confirmed = []
        for node in primaries:
            absent = self.absences.of(node)
            if absent is None:
                delivery = self.transfers.confirm(node, self.device, self.subject, batch)
                self.absences.note(node, delivery.failure)
            else:
                delivery = TransferResult(failure=absent)
            self.note(delivery)
            confirmed.append(delivery.confirmed)
        if by_suffix := removable(batch, confirmed, needed):
            self.counts["remove"] += self.transfers.threads.run(self.device, self._remove, by_suffix)

    def _remove(self, by_suffix: Mapping[str, list[ObjectReplica]]) -> int:
        """Removes confirmed objects, in a native thread. Recent writes whose container update is not yet safe wait for
        the next pass."""
        since_ns = unsafe_since(self.fs, self.drive, boot_id())
        return self._packed.remove_confirmed(self.subject.partition, list(chain(*by_suffix.values())), since_ns)
