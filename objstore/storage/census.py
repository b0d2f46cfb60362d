"""Lists what a drive has of each object of a policy, in the order of the hashes and without reading any object.

Records come from the packed index, and files from their directories. Every call blocks on the drive, and
raises OSError, DeviceUnavailable or PowerMismatch.
"""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from heapq import nsmallest

from objstore.core.part_power import partition_at
from objstore.core.wire.check import DriveHolding
from objstore.storage.address import is_partition
from objstore.storage.engine import Engine, StoredPartition
from objstore.storage.packing import RecordIndex, RecordSize
from objstore.storage.resolve import resolve

BLOCK_BYTES = 512
"""The unit of st_blocks."""
_FILES_PER_RECORD = 0.2
"""The objects with files in a page, as a share of its limit. Each costs several system calls."""


@dataclass(frozen=True, slots=True)
class DriveCensus:
    """One policy on one drive. `power` is the partition power of its ring, and now_s the wall-clock time."""

    engine: Engine
    device: str
    policy_index: int
    power: int
    now_s: float

    def page(self, first: str, limit: int) -> tuple[list[DriveHolding], str | None]:
        """Returns the objects from a hash on, in order, and the hash at which more follow, if any do."""
        index = self._index()
        records, end = ({}, None) if index is None else index.records_from(first, limit)
        with_files, end = self._with_files(first, end, max(1, int(limit * _FILES_PER_RECORD)))
        hashes = sorted(each for each in {*records, *with_files} if end is None or each < end)
        found = (self._holding(each, records.get(each, ()), with_files.get(each)) for each in hashes)
        return [each for each in found if each is not None], end

    def look_up(self, hashes: Sequence[str]) -> list[DriveHolding]:
        """Returns those of the objects that the drive has."""
        index = self._index()
        records = {} if index is None else index.records_of(hashes)
        found = (self._holding(each, records.get(each, ()), self.partition_of(each)) for each in hashes)
        return [each for each in found if each is not None]

    def partition_of(self, hash_hex: str) -> StoredPartition:
        return self.engine.partition(self.device, self.policy_index, str(partition_at(hash_hex, self.power)))

    def _index(self) -> RecordIndex | None:
        packed = self.engine.packed(self.device, self.policy_index)
        return packed if isinstance(packed, RecordIndex) else None

    def _with_files(self, first: str, end: str | None, limit: int) -> tuple[dict[str, StoredPartition], str | None]:
        """Returns the objects outside the index in a range of hashes, and the end of the part that they cover."""
        engine, at = self.engine, (self.device, self.policy_index)
        packed = engine.packed(*at) if self._index() is not None else None
        placement = engine.placement(*at)
        names = engine.partitions(*at) if packed is None else packed.partitions_with_files()
        lowest, highest = partition_at(first, self.power), partition_at(end or "f" * 32, self.power)
        found: dict[str, StoredPartition] = {}
        for number in sorted(each for each in map(int, filter(is_partition, names)) if lowest <= each <= highest):
            partition = engine.partition(*at, str(number))
            if placement is not None and not placement.is_settled:
                partition.suffixes()  # This fetches the objects that are still placed by a lower power.
            hashes, errors = partition.scan() if packed is None else packed.scan_files(str(number))
            if errors:
                raise errors[0]
            own = (
                each
                for each in hashes
                if first <= each and (end is None or each < end) and partition_at(each, self.power) == number
            )
            for hash_hex in nsmallest(limit + 1 - len(found), own):
                if len(found) == limit:
                    return found, hash_hex
                found[hash_hex] = partition
        return found, end

    def _holding(
        self, hash_hex: str, records: Sequence[RecordSize], partition: StoredPartition | None
    ) -> DriveHolding | None:
        """`partition` is None if the object is known to have no files."""
        if partition is None and len(records) == 1:
            name, size_bytes, body_bytes, written_s = records[0]
            return DriveHolding(hash_hex, name, body_bytes, size_bytes, 0, max(0, int(self.now_s - written_s)))
        written_s = max((each.written_s for each in records), default=0.0)
        if partition is None:
            names, file_bytes = [each.name for each in records], 0
            data = resolve(names).data
            body_bytes = next((each.body_bytes for each in records if data and each.name == data.name), 0)
        else:
            names = list(partition.live_sets([hash_hex])[0].names)
            if not names:
                return None
            body_bytes = partition.stored_size(hash_hex) or 0
            file_bytes, changed_s = _measured(partition.location(hash_hex))
            written_s = max(written_s, changed_s)
        record_bytes = sum(each.size_bytes for each in records)
        age_s = max(0, int(self.now_s - written_s))
        return DriveHolding(hash_hex, " ".join(sorted(names)), body_bytes, record_bytes, file_bytes, age_s)


def _measured(directory: str) -> tuple[int, float]:
    """Returns the space of the live files in a hash directory, and the time of their last change."""
    try:
        names = os.listdir(directory)
        live = resolve(names)
        found = [os.lstat(f"{directory}/{name}") for name in {*names} - {*live.obsolete, *live.unexpected}]
    except FileNotFoundError, NotADirectoryError:
        return 0, 0.0
    return sum(each.st_blocks for each in found) * BLOCK_BYTES, max((each.st_ctime for each in found), default=0.0)
