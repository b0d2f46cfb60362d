"""Reads what one drive has of an erasure-coded policy, for its own reconstructor or for another member's."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from objstore.core.errors import DomainError
from objstore.core.timestamp import ZERO
from objstore.core.wire.fragments import split_digest
from objstore.core.wire.replication.fragments import RECORD_BODY_BYTES, RECORDS_BYTES, FragmentSummary, Holding
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.replication.objects.digest_exchange import TIME_BUDGET_S
from objstore.runtime.checksum import parse_crc
from objstore.runtime.clock import Clock
from objstore.storage.engine import CRC_HEADER, Engine, StoredPartition
from objstore.storage.packing import PackedObjects, records_of
from objstore.storage.replicas import DamagedObject, ObjectReplica
from objstore.storage.resolve import LiveSet, resolve, versions_of


@dataclass(frozen=True, slots=True)
class LocalFragments:
    """One policy on one drive. Its methods block, and raise DeviceUnavailable or OSError."""

    engine: Engine
    device: str
    policy_index: int

    def partition(self, number: int | str) -> StoredPartition:
        return self.engine.partition(self.device, self.policy_index, str(number))

    def summaries(self, indexes: Mapping[int, int], clock: Clock) -> dict[int, FragmentSummary]:
        """Returns the tokens and digests of the leading partitions, up to the time budget or the first unreadable one.

        indexes: The drive's fragment index, by partition.
        """
        found: dict[int, FragmentSummary] = {}
        until_s = clock.monotonic() + TIME_BUDGET_S
        tokens = self.engine.change_tokens(self.device, self.policy_index, list(indexes), clock.now().seconds)
        try:
            for partition, token, digest in zip(indexes, tokens, self._packed.digests(indexes), strict=True):
                found[partition] = FragmentSummary(token, digest)
                if clock.monotonic() > until_s:
                    break
        except DomainError, OSError:
            pass  # The survey of that partition reports the error.
        return found

    def hashes(self, partition: int, recalculate: Sequence[str] = ()) -> dict[str, str]:
        return self.engine.hashes(self.device, self.policy_index, str(partition), recalculate, relist=True)

    def inventory(self, partition: int, suffixes: Iterable[str]) -> dict[str, Holding]:
        """Returns what the drive has of each object in these suffixes, by hash."""
        stored = self.partition(partition)
        return holdings_of(replica for suffix in suffixes for replica in stored.inventory(suffix))

    def irregular_since(self, partition: int, index: int, since_ns: int) -> Iterator[str]:
        """Yields the hashes of the changed objects that may be anything but a committed fragment with this index."""
        return self._packed.irregular_since(str(partition), index, since_ns)

    def has_only(self, partition: int, index: int) -> bool:
        """Returns whether all fragments of a partition have this index, which its digest may not show."""
        return all(split_digest(each).keys() <= {None, index} for each in self.hashes(partition).values())

    def holdings(self, partition: int, hashes: Sequence[str]) -> dict[str, Holding]:
        return dict(zip(hashes, map(holding_of, self.partition(partition).live_sets(hashes)), strict=True))

    def records(
        self, partition: int, hashes: Sequence[str], elsewhere: Mapping[str, int] = frozendict()
    ) -> dict[str, list[ReplicatedRecord]]:
        """Returns verified records of the tombstones and small, committed fragments among these objects, by hash.

        It stops reading when their bodies exceed RECORDS_BYTES. elsewhere: The partitions of objects in other ones.
        """
        found, size_bytes = {}, 0
        for hash_hex, some in self._read_records({each: elsewhere.get(each, partition) for each in hashes}):
            if some:
                found[hash_hex] = some
                size_bytes += len(some[0].body)
            if size_bytes > RECORDS_BYTES:
                break
        return found

    def in_storage_order(self, partitions: Mapping[str, int]) -> list[str]:
        """Returns the hashes of those objects that have records, in the order of the log."""
        pairs = zip(map(str, partitions.values()), partitions, strict=True)
        return [hash_hex for _, hash_hex in self._packed.in_storage_order(pairs)]

    @property
    def _packed(self) -> PackedObjects:
        return self.engine.packed(self.device, self.policy_index)

    def _read_records(self, partitions: Mapping[str, int]) -> Iterator[tuple[str, list[ReplicatedRecord]]]:
        left, packed = dict(partitions), self._packed
        ordered = packed.in_storage_order((str(partition), each) for each, partition in partitions.items())
        for (_, hash_hex), some in zip(ordered, packed.read(ordered), strict=True):
            if some:
                del left[hash_hex]
                yield hash_hex, some
        for hash_hex, partition in left.items():
            yield hash_hex, _records(self.partition(partition), partition, hash_hex)


def holding_of(live: LiveSet) -> Holding:
    return Holding(versions_of(live), live.content_type or ZERO)


def holdings_of(replicas: Iterable[ObjectReplica]) -> dict[str, Holding]:
    return {replica.hash_hex: holding_of(resolve(replica.names)) for replica in replicas}


def _records(stored: StoredPartition, partition: int, hash_hex: str) -> list[ReplicatedRecord]:
    """Returns no records for a fragment that is large or damaged. The request that then streams it deals with that."""
    try:
        opened = stored.open_replica(hash_hex)
        if opened is None:
            return []
        try:
            is_prepared = opened.fragment is not None and not opened.fragment.is_committed
            found = [] if is_prepared or opened.size > RECORD_BODY_BYTES else records_of(opened, partition)
        finally:
            opened.close()
    except DamagedObject:
        return []
    stated = parse_crc((opened.data or {}).get(CRC_HEADER))
    return found if found and stated in (None, found[0].crc) and len(found[0].body) == opened.size else []
