"""The push of packed objects to a peer, many partitions per session (record_sender.py).

All packed objects of a partition are offered, without comparing suffix hashes first. Nearly every suffix has a single
object, so an offer costs about as much as a suffix hash would. The files of a partition go with them if they are
few, so that they need no comparison and no session of their own.

A peer that requests a very recent write is probably about to receive it from the proxy. Such a write is offered again
after a pause, and is sent only if the peer still lacks it.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.backend.peers.failure import NodeFailure
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.plan import BATCH_OBJECTS, SMALL_BYTES, SMALL_OBJECTS
from objstore.replication.objects.record_sender import BUSY, Offers, RecordSession
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import ObjectReplica

SETTLE_S = 1.0
"""The time within which a proxy's write normally reaches all its replicas."""
BUSY_ATTEMPTS = 5
SESSION_FILE_BYTES = 128 << 20
"""A session ends after the partition with which its files reach this size, because it keeps other senders away."""


@dataclass(slots=True)
class PushResult:
    """The result of a push.

    complete: The partitions for which the peer now has everything that this drive had when the push began.
    """

    complete: set[int] = field(default_factory=set)
    counts: Counter[str] = field(default_factory=Counter)
    failure: NodeFailure | None = None

    @property
    def is_busy(self) -> bool:
        """Whether the push has failed only because other peers are pushing to the same drive."""
        return self.failure is not None and self.failure.status == BUSY


class _Inventory(NamedTuple):
    """The objects to offer of a partition, whether these are all that it has, and the size of those that are files."""

    replicas: list[ObjectReplica]
    is_complete: bool
    file_bytes: int = 0


@dataclass(frozen=True, slots=True)
class BulkPush:
    """Pushes from one drive to one peer. Its methods raise DeviceUnavailable or OSError for the local drive.

    source: The source of any partition of the drive.
    sleep: A green sleep function.
    files_max, file_bytes_max: The limits up to which a partition's files are pushed too. rsync is better for more.
    """

    sender: SsyncSender
    node: ReplicaLocation
    source: DriveSource
    packed: PackedObjects
    clock: Clock
    sleep: Callable[[float], object]
    files_max: int = SMALL_OBJECTS
    file_bytes_max: int = SMALL_BYTES

    def partitions(self, partitions: Sequence[int], is_overdue: Callable[[], bool] = bool) -> PushResult:
        """Pushes what the peer lacks of these partitions, except for files that are many or large.

        is_overdue: Returns whether no further session may begin.
        """
        result = PushResult()
        for offers, complete in self._sessions(partitions):
            if offers and not self._offer(offers, result):
                break
            result.complete.update(complete)
            if is_overdue():
                break
        return result

    def objects(self, replicas: Sequence[ObjectReplica]) -> PushResult:
        """Pushes those of these objects, which are in the source's partition, that the peer lacks."""
        result = PushResult()
        self._offer({self.source.subject.partition: replicas}, result)
        return result

    def _offer(self, offers: Offers, result: PushResult) -> bool:
        """Returns whether the peer now has all the objects."""
        began_s = self.clock.monotonic()
        held = self._run_session(offers, self._is_in_flight, result)
        if held:
            self.sleep(max(0.0, began_s + SETTLE_S - self.clock.monotonic()))
            held = self._run_session(held, lambda replica: False, result)
        return held is not None

    def _is_in_flight(self, replica: ObjectReplica) -> bool:
        return abs(self.clock.now().seconds - (replica.times.meta or replica.times.data).seconds) < SETTLE_S

    def _run_session(
        self, offers: Offers, holds_back: Callable[[ObjectReplica], bool], result: PushResult
    ) -> Offers | None:
        """Returns the requested objects that were held back, or None if the session failed."""
        session = RecordSession(self.source, self.packed, offers, holds_back)
        for _ in range(BUSY_ATTEMPTS):
            outcome = session.run(self.sender, self.node)
            result.failure = outcome.failure
            if not result.is_busy:
                break
        result.counts.update(ssync=1, objects=outcome.sent, bytes=outcome.sent_bytes)
        return session.held if outcome.failure is None else None

    def _sessions(self, partitions: Sequence[int]) -> Iterator[tuple[Offers, list[int]]]:
        """Lazily yields the offers of each session, with the partitions that it completes."""
        offers: dict[str, Sequence[ObjectReplica]] = {}
        complete: list[int] = []
        free_count, size_bytes = BATCH_OBJECTS, 0
        for partition in partitions:
            replicas, is_complete, file_bytes = self.source.threads.read(
                self.source.device, self._inventory, str(partition)
            )
            while len(replicas) > free_count:
                if free_count:
                    offers[str(partition)], replicas = replicas[:free_count], replicas[free_count:]
                yield offers, complete
                offers, complete, free_count, size_bytes = {}, [], BATCH_OBJECTS, 0
            if replicas:
                offers[str(partition)] = replicas
                free_count -= len(replicas)
            if is_complete:
                complete.append(partition)
            if (size_bytes := size_bytes + file_bytes) >= SESSION_FILE_BYTES:
                yield offers, complete
                offers, complete, free_count, size_bytes = {}, [], BATCH_OBJECTS, 0
        yield offers, complete

    def _inventory(self, partition: str) -> _Inventory:
        packed, source = self.packed, self.source
        # An object may change its form during the inventory, so the files are looked for both before and after it.
        before, replicas = packed.file_suffixes(partition), packed.inventory(partition)
        suffixes = before | packed.file_suffixes(partition)
        if not suffixes or len(suffixes) > self.files_max:
            return _Inventory(replicas, not suffixes)
        stored = source.engine.partition(source.device, source.subject.policy_index, partition)
        seen = {each.hash_hex for each in replicas}
        files = [each for suffix in sorted(suffixes) for each in stored.inventory(suffix) if each.hash_hex not in seen]
        if len(files) > self.files_max or (size_bytes := stored.body_bytes(files)) > self.file_bytes_max:
            return _Inventory(replicas, False)
        return _Inventory(replicas + files, True, size_bytes)
