"""The decisions of object replication, computed from digests and roles. Pure.

A drive that the ring names for a partition is one of its primaries. Each primary pushes its data to the others, so
every transfer goes in one direction. Any other drive holds the partition as a handoff, either because a primary was
unavailable or because of a rebalance. A handoff pushes everything to every primary, and removes each object after all
of them have confirmed it. See doc/formats/replication.md.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from objstore.ring.model import ReplicaLocation
from objstore.storage.replicas import ObjectReplica

BATCH_OBJECTS = 10_000
"""The number of a partition's objects that are processed together. It bounds the memory of a pass."""

SMALL_OBJECTS = 50
SMALL_BYTES = 64 << 20
"""Transfers within these limits use ssync even if rsync is configured.

A small ssync session ends before an rsync process has started, whereas rsync is better for many objects or bytes. With
one 16 MiB object per partition on 2 busy cores, benchmarks/replication.py measured 2.9 to 3.3 s for 0.6 GB by rsync,
and 2.6 to 3.3 s for 0.7 GB by ssync.
"""


@dataclass(frozen=True, slots=True)
class PartitionRole:
    """A drive's role for a partition.

    is_handoff: Whether the ring does not name this drive for the partition.
    peers: The primaries on other drives.
    """

    is_handoff: bool
    peers: tuple[ReplicaLocation, ...]


def role_of(primaries: Sequence[ReplicaLocation], is_here: Callable[[ReplicaLocation], bool]) -> PartitionRole:
    """Returns the role of the drive for which `is_here` is true."""
    peers = tuple(node for node in primaries if not is_here(node))
    return PartitionRole(len(peers) == len(primaries), peers)


def differing(local: Mapping[str, str], remote: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the sorted local suffixes that are different or missing on the remote replica."""
    return tuple(sorted(suffix for suffix, digest in local.items() if remote.get(suffix) != digest))


def confirmations_needed(primary_count: int, handoff_delete: int) -> int:
    """Returns the number of primaries that must confirm an object before a handoff removes it.

    handoff_delete: The setting of that name. 0 stands for auto, which means all primaries.
    """
    return min(handoff_delete, primary_count) if handoff_delete > 0 else primary_count


def removable(
    replicas: Iterable[ObjectReplica], confirmed: Sequence[Collection[str]], needed: int
) -> dict[str, list[ObjectReplica]]:
    """Returns the objects that may be removed, by suffix. `confirmed` holds the hashes that each primary has
    confirmed."""
    assert needed > 0, "nothing is removed without a confirmation"
    found: dict[str, list[ObjectReplica]] = {}
    for replica in replicas:
        if sum(replica.hash_hex in hashes for hashes in confirmed) >= needed:
            found.setdefault(replica.hash_hex[-3:], []).append(replica)
    return found


def batches(
    by_suffix: Iterable[tuple[str, list[ObjectReplica]]], most: int = BATCH_OBJECTS
) -> Iterator[list[ObjectReplica]]:
    """Lazily yields batches of whole suffixes, each with at least `most` objects except the last. No batch is empty."""
    gathered: list[ObjectReplica] = []
    for _, replicas in by_suffix:
        gathered += replicas
        if len(gathered) >= most:
            yield gathered
            gathered = []
    if gathered:
        yield gathered
