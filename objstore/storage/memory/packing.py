"""The PackedObjects of the memory engine, in which every object with a small body counts as packed."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from hashlib import blake2b

from objstore.core.policy import PACKED_BYTES_MAX
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.runtime.checksum import crc32c, parse_crc
from objstore.storage.engine import CRC_HEADER
from objstore.storage.fragments import parts_to_verify
from objstore.storage.memory.stored_partition import MemoryPartition
from objstore.storage.packing import DIGEST_BYTES, records_of, without_indexes
from objstore.storage.replicas import DamagedObject, ObjectReplica, OpenReplica, ScrubResult


@dataclass(frozen=True, slots=True)
class MemoryPacking:
    """One policy on one drive. The first two functions take the name of a partition."""

    partition: Callable[[str], MemoryPartition]
    hashes: Callable[[str], Mapping[str, str]]
    partitions: Callable[[], list[str]]

    def digests(self, partitions: Iterable[int]) -> Iterator[bytes]:
        for partition in partitions:
            hashes = sorted(without_indexes(self.hashes(str(partition))).items())
            yield blake2b(ascii(hashes).encode(), digest_size=DIGEST_BYTES).digest()

    def inventory(self, partition: str) -> list[ObjectReplica]:
        stored = self.partition(partition)
        found = [each for suffix in stored.suffixes() for each in stored.inventory(suffix)]
        return [each for each in found if self._is_packed(partition, each.hash_hex)]

    def is_all_packed(self, partition: str) -> bool:
        return not self.file_suffixes(partition)

    def file_suffixes(self, partition: str) -> set[str]:
        return {each[-3:] for each in self.partition(partition).scan()[0] if not self._is_packed(partition, each)}

    def in_storage_order(self, objects: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
        return sorted(each for each in objects if self._is_packed(*each))

    def read(self, objects: Sequence[tuple[str, str]]) -> Iterator[list[ReplicatedRecord] | None]:
        for partition, hash_hex in objects:
            opened = None
            with suppress(DamagedObject):
                stored = self.partition(partition)
                first, *others = parts_to_verify(*stored.live_sets([hash_hex]))
                opened = None if others else stored.open_replica(hash_hex, first)
            yield records_of(opened, int(partition)) if opened is not None and _is_small_and_intact(opened) else None

    def remove_confirmed(self, partition: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        return self.partition(partition).remove_confirmed("", confirmed, unsafe_since_ns)

    def scrub(self, partition: str) -> ScrubResult:
        return ScrubResult()  # The engine's overlooked() covers every object.

    def irregular_since(self, partition: str, fragment_index: int, since_ns: int) -> Iterator[str]:
        return self.partition(partition).changed_since(since_ns)

    def extents(self, first: int) -> Iterator[int]:
        """Each partition is an extent."""
        return iter(sorted(int(each) for each in self.partitions() if int(each) >= first))

    def objects_in(self, extent: int) -> list[tuple[str, str]]:
        return self.in_storage_order((str(extent), each) for each in self.partition(str(extent)).scan()[0])

    def partitions_with_files(self) -> list[str]:
        return self.partitions()

    def scan_files(self, partition: str) -> tuple[list[str], list[OSError]]:
        return [each for each in self.partition(partition).scan()[0] if not self._is_packed(partition, each)], []

    def _is_packed(self, partition: str, hash_hex: str) -> bool:
        stored = self.partition(partition)
        (live,) = stored.live_sets([hash_hex])
        return bool(live.names) and (stored.stored_size(hash_hex) or 0) <= PACKED_BYTES_MAX


def _is_small_and_intact(opened: OpenReplica) -> bool:
    if opened.data is None or opened.body is None:
        return True
    stated = parse_crc(opened.data.get(CRC_HEADER))
    return opened.size <= PACKED_BYTES_MAX and stated == crc32c(opened.body.pread(opened.size, 0))
