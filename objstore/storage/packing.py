"""An optional capability of an engine: bulk access to the small objects that it packs into shared files.

Replication and audit use it to work on many partitions at once, at a cost that does not depend on the number of
suffixes. An object counts as packed if its live data or tombstone is. Like the rest of the contract (engine.py), every
call may block on the drive, and raises OSError or DeviceUnavailable if the drive fails.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from objstore.storage.replicas import ObjectReplica, OpenReplica

DIGEST_BYTES = 16


class PackedObjects(Protocol):
    """The packed objects of one policy on one drive. Engine.packed() returns it."""

    @property
    def is_packing(self) -> bool:
        """Whether new small objects are packed. If not, the drive is being converted to files."""

    def digests(self, partitions: Iterable[int]) -> Iterator[bytes]:
        """Lazily yields DIGEST_BYTES bytes that summarize each partition, including the objects that are not packed.

        Equal digests of two replicas imply equal suffix hashes. Replicas that store the same objects in the same forms
        have equal digests. The replicator needs the digest of every partition that has changed, in every pass.
        """

    def inventory(self, partition: str) -> list[ObjectReplica]:
        """Returns the packed objects of a partition, as StoredPartition.inventory() would, in any order.

        It omits tombstones that have reached the reclaim age.
        """

    def is_all_packed(self, partition: str) -> bool:
        """Returns whether inventory() covers the whole partition. False is always a safe result."""

    def in_storage_order(self, objects: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
        """Sorts pairs of a partition and a hash by their position on the drive, and omits those that are not packed."""

    def read(self, objects: Sequence[tuple[str, str]]) -> Iterator[OpenReplica | None]:
        """Lazily reads and verifies the objects that pairs of a partition and a hash name. Bodies are in memory.

        It yields None for an object that has changed, is damaged or has files. StoredPartition.open_replica() deals
        with those.
        """

    def remove_confirmed(self, partition: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        """Works like StoredPartition.remove_confirmed(), for objects of any suffixes and forms, with one sync."""


def packing(packed: PackedObjects | None) -> PackedObjects | None:
    """Returns the result of Engine.packed() if the engine packs new objects, and None otherwise."""
    return packed if packed is not None and packed.is_packing else None
