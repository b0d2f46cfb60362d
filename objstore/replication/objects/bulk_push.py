"""The push of packed objects to a peer, many partitions per session.

All packed objects of a partition are offered, without comparing suffix hashes first. Nearly every suffix has a single
object, so an offer costs about as much as a suffix hash would. The replicator and the backfill call this for the
partitions whose digests differ.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from objstore.peers.failure import NodeFailure
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.plan import BATCH_OBJECTS
from objstore.replication.objects.record_sender import Offers, send_records
from objstore.replication.objects.ssync_sender import SsyncSender
from objstore.ring.model import ReplicaLocation
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import ObjectReplica


@dataclass(slots=True)
class BulkResult:
    """The result of a push.

    complete: The partitions for which the peer now has everything that this drive had when the push began.
    """

    complete: set[int] = field(default_factory=set)
    counts: Counter[str] = field(default_factory=Counter)
    failure: NodeFailure | None = None


def push_packed(
    sender: SsyncSender,
    node: ReplicaLocation,
    partitions: Sequence[int],
    source: DriveSource,
    is_overdue: Callable[[], bool] = bool,
) -> BulkResult:
    """Pushes the packed objects that a peer lacks. Raises DeviceUnavailable or OSError for the local drive.

    It pushes nothing if the engine does not pack or the peer does not support records.

    source: The source of any of the partitions.
    is_overdue: Returns whether no further session may begin.
    """
    result = BulkResult()
    packed = source.engine.packed(source.device, source.subject.policy_index)
    if packed is None:
        return result
    for offers, complete in _sessions(source, packed, partitions):
        if offers:
            outcome = send_records(sender, node, offers, source, packed)
            if outcome is None:
                break
            result.counts.update(ssync=1, objects=outcome.sent, bytes=outcome.sent_bytes)
            result.failure = outcome.failure
            if outcome.failure is not None:
                break
        result.complete.update(complete)
        if is_overdue():
            break
    return result


def _sessions(
    source: DriveSource, packed: PackedObjects, partitions: Sequence[int]
) -> Iterator[tuple[Offers, list[int]]]:
    """Lazily yields the offers of each session, with the partitions that it completes."""
    offers: dict[str, Sequence[ObjectReplica]] = {}
    complete: list[int] = []
    room = BATCH_OBJECTS
    for partition in partitions:
        replicas, is_all_packed = source.threads.read(source.device, _inventory, packed, str(partition))
        while len(replicas) > room:
            offers[str(partition)], replicas = replicas[:room], replicas[room:]
            yield offers, complete
            offers, complete, room = {}, [], BATCH_OBJECTS
        if replicas:
            offers[str(partition)] = replicas
            room -= len(replicas)
        if is_all_packed:
            complete.append(partition)
    yield offers, complete


def _inventory(packed: PackedObjects, partition: str) -> tuple[list[ObjectReplica], bool]:
    # An object may change its form during the inventory, so the files are looked for both before and after it.
    was_all_packed = packed.is_all_packed(partition)
    return packed.inventory(partition), was_all_packed and packed.is_all_packed(partition)
