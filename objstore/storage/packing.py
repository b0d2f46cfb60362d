"""Bulk access to the small objects that an engine packs into shared files.

Replication and audit use it to work on many partitions at once, at a cost that does not depend on the number of
suffixes. An object counts as packed if its live data or tombstone is. Like the rest of the contract (engine.py), every
call may block on the drive, and raises OSError or DeviceUnavailable if the drive fails.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import blake2b
from typing import NamedTuple, Protocol, runtime_checkable

from objstore.core.wire.fragments import NO_COMMIT, split_digest
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.runtime.checksum import crc32c
from objstore.storage.replicas import ObjectReplica, OpenReplica, ScrubResult

DIGEST_BYTES = 16
EMPTY_DIGEST = blake2b(b"((0, 0), [], b'')", digest_size=DIGEST_BYTES).digest()
"""The packed engine's digest of a partition without objects."""


class PackedObjects(Protocol):
    """The packed objects of one policy on one drive. Engine.packed() returns it."""

    def digests(self, partitions: Iterable[int]) -> Iterator[bytes]:
        """Lazily yields DIGEST_BYTES bytes that summarize each partition, including the objects that are not packed.

        Equal digests of two replicas imply equal suffix hashes. Replicas that store the same objects in the same forms
        have equal digests. The replicator needs the digest of every partition that has changed, in every pass.
        A digest ignores the indexes of fragments.
        """

    def inventory(self, partition: str) -> list[ObjectReplica]:
        """Returns the packed objects of a partition, as StoredPartition.inventory() would, in any order.

        It omits tombstones that have reached the reclaim age.
        """

    def is_all_packed(self, partition: str) -> bool:
        """Returns whether inventory() covers the whole partition. False is always a safe result."""

    def file_suffixes(self, partition: str) -> set[str]:
        """Returns at least the suffixes with objects that inventory() omits, without a scan of them."""

    def in_storage_order(self, objects: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
        """Sorts pairs of a partition and a hash by their position on the drive, and omits those that are not packed."""

    def read(self, objects: Sequence[tuple[str, str]]) -> Iterator[list[ReplicatedRecord] | None]:
        """Lazily reads and verifies the objects that pairs of a partition and a hash name, and yields their records.

        It yields None for an object that has changed, is damaged, has files or has several fragments.
        StoredPartition.open_replica() deals with those.
        """

    def remove_confirmed(self, partition: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        """Works like StoredPartition.remove_confirmed(), for objects of any suffixes and forms, with one sync."""

    def scrub(self, partition: str) -> ScrubResult:
        """Works like Engine.overlooked() for packed objects. Their only finding is a tombstone that has expired."""

    def irregular_since(self, partition: str, fragment_index: int, since_ns: int) -> Iterator[str]:
        """Works like StoredPartition.changed_since(), but may omit objects that have no fragment, or just a committed
        one with this index."""

    def extents(self, first: int) -> Iterator[int]:
        """Lazily yields the numbers of the extents from `first` on. An extent is a small, contiguous part of the drive.

        Every object that has records belongs to one extent, and may move to one with a higher number.
        """

    def objects_in(self, extent: int) -> list[tuple[str, str]]:
        """Reads an extent, and returns the partition and hash of its objects, including damaged ones, in its order."""

    def partitions_with_files(self) -> list[str]:
        """Works like Engine.partitions(), but may omit partitions that have only records."""

    def scan_files(self, partition: str) -> tuple[list[str], list[OSError]]:
        """Works like StoredPartition.scan(), but omits objects that have only records."""


class RecordSize(NamedTuple):
    """A live record. `name` is the one that its file would have, and written_s is the wall-clock time of its write."""

    name: str
    size_bytes: int
    body_bytes: int
    written_s: float


@runtime_checkable
class RecordIndex(Protocol):
    """An optional capability of PackedObjects: the live records by the hash of their object, without reading them."""

    def records_from(self, first: str, limit: int) -> tuple[dict[str, list[RecordSize]], str | None]:
        """Returns those of about `limit` objects from a hash on, and the hash at which more follow, if any do."""

    def records_of(self, hashes: Sequence[str]) -> dict[str, list[RecordSize]]: ...


def without_indexes(suffix_hashes: Mapping[str, str]) -> dict[str, str]:
    """Returns suffix hashes that do not say which index each hash of fragments belongs to."""
    return {suffix: ",".join(sorted(split_digest(text).values())) for suffix, text in suffix_hashes.items()}


def records_of(opened: OpenReplica, partition: int) -> list[ReplicatedRecord]:
    """Returns the records of an object whose body is small and has been verified."""
    times = opened.times
    if opened.data is None or opened.body is None:
        return [ReplicatedRecord(partition, "DELETE", times.data.internal, opened.name, {})]
    body = opened.body.pread(opened.size, 0)
    is_prepared = opened.fragment is not None and not opened.fragment.is_committed
    headers = {**opened.data, NO_COMMIT: "True"} if is_prepared else opened.data
    found = [ReplicatedRecord(partition, "PUT", times.data.internal, opened.name, headers, body, crc32c(body))]
    if opened.meta is not None and times.meta is not None:
        found.append(ReplicatedRecord(partition, "POST", times.meta.internal, opened.name, opened.meta))
    return found
