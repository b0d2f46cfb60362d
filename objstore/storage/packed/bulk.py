"""The PackedObjects of the packed engine (storage/packing.py)."""

import os
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from hashlib import blake2b

from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.wire.fragments import HAS_MARKER
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.runtime.disk import presence
from objstore.storage.address import is_suffix
from objstore.storage.files import removal
from objstore.storage.files.relinking import file_names
from objstore.storage.fragments import parts_to_verify
from objstore.storage.outbox import intent_markers
from objstore.storage.packed import extents
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.hashes import expired_keys
from objstore.storage.packed.objects import ObjectParts
from objstore.storage.packed.rows import ENTRY, ENTRY_BYTES, committed_index, entries_of, names_of
from objstore.storage.packed.sums import EMPTY
from objstore.storage.packed.view import LogView
from objstore.storage.packing import DIGEST_BYTES, RecordSize, records_of, without_indexes
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import DamagedObject, ObjectReplica, ScrubResult, replica_of
from objstore.storage.resolve import DATA, resolve

NS_PER_TICK = 1_000_000_000 // TICKS_PER_SECOND
_DIGESTS_AT_ONCE, _SUFFIXES_AT_ONCE = 128, 32
_ROWS_PER_LOOK = 4
"""The number of rows that cost a scrub about as much as one directory."""
_LOOKS_PER_QUERY = 4
"""The number of directories that cost a scrub about as much as the query for a partition's rows."""


@dataclass(frozen=True, slots=True)
class BulkAccess:
    drive: PolicyDrive
    rules: Callable[[], CleaningRules]

    def digests(self, partitions: Iterable[int]) -> Iterator[bytes]:
        first, partitions = self.drive.log.checked_view(), list(partitions)
        marks = self._change_marks(first, partitions)
        with_files = self.drive.may_have_files(partitions)
        group: dict[int, dict[str, str]] = {}
        suffix_count = 0
        for partition in partitions:
            # Hashing files can be slow, and the caller stops when its time is up.
            if partition in group or len(group) >= _DIGESTS_AT_ONCE or suffix_count >= _SUFFIXES_AT_ONCE:
                yield from self._digests(group, marks)
                group, suffix_count = {}, 0
            group[partition] = self._file_hashes(str(partition)) if partition in with_files else {}
            suffix_count += len(group[partition])
        yield from self._digests(group, marks)

    def _change_marks(self, view: LogView | None, partitions: list[int]) -> dict[int, object]:
        """Returns a value for each partition that changes with its records."""
        if view is None:
            return dict.fromkeys(partitions)
        log, positions = (view.identity, view.head.epoch), view.last_changes(partitions, self.drive.power())
        return {partition: (log, position) for partition, position in zip(partitions, positions, strict=True)}

    def _digests(self, file_hashes: dict[int, dict[str, str]], marks: dict[int, object]) -> Iterator[bytes]:
        """Yields the digests of the partitions whose files have been hashed since their marks were taken.

        An object gains its new form before it loses the old one, and either move changes the partition's records. The
        files of such a partition are hashed again after the log is read, so a move in either direction is covered.
        """
        view = self.drive.log.view() if file_hashes else None
        sums = {} if view is None else view.sums_of(list(file_hashes), self.drive.power())
        changed = [each for each, mark in self._change_marks(view, list(file_hashes)).items() if mark != marks[each]]
        for partition, before in file_hashes.items():
            hashes = self._file_hashes(str(partition)) if partition in changed else before
            # Files that have changed in between yield a digest that no other replica has.
            salt = b"" if hashes == before else os.urandom(DIGEST_BYTES)
            state = sums.get(partition, EMPTY), sorted(without_indexes(hashes).items()) if hashes else [], salt
            yield blake2b(repr(state).encode(), digest_size=DIGEST_BYTES).digest()

    def inventory(self, partition: str) -> list[ObjectReplica]:
        file_suffixes, found = self.file_suffixes(partition), []
        rows = self.drive.partition_rows(partition)
        expired = set(expired_keys(rows, self.rules()))
        for key, row in rows.items():
            hash_hex, packed = key.hex(), names_of(row)
            files = file_names(self.drive.directory(partition, hash_hex)) if hash_hex[-3:] in file_suffixes else ()
            names = tuple(sorted({*packed, *files})) if files or len(packed) > 1 else packed
            live = resolve(names)
            if live.fragments:
                is_packed = any(file.name in packed for file in (*live.fragments, live.tombstone) if file is not None)
            else:
                base = live.data or live.tombstone
                is_packed = base is not None and base.name in packed and key not in expired
            if is_packed and (replica := replica_of(hash_hex, names)):
                found.append(replica)
        return found

    def is_all_packed(self, partition: str) -> bool:
        return not self.file_suffixes(partition)

    def file_suffixes(self, partition: str) -> set[str]:
        self.drive.places.gather(partition)
        return set(filter(is_suffix, file_names(f"{self.drive.top}/{partition}")))

    def in_storage_order(self, objects: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
        view, by_key = self.drive.log.view(), {bytes.fromhex(each[1]): each for each in objects}
        rows = {} if view is None else view.rows_of(list(by_key))
        return [by_key[key] for _, key in sorted((ENTRY.unpack_from(row)[0], key) for key, row in rows.items() if row)]

    def read(self, objects: Sequence[tuple[str, str]]) -> Iterator[list[ReplicatedRecord] | None]:
        drive, keys = self.drive, [bytes.fromhex(hash_hex) for _, hash_hex in objects]
        file_suffixes = {partition: self.file_suffixes(partition) for partition in {each[0] for each in objects}}
        view = drive.log.view()
        rows = {} if view is None else view.rows_of(keys)
        for (partition, hash_hex), key in zip(objects, keys, strict=True):
            has_files = hash_hex[-3:] in file_suffixes[partition] and file_names(drive.directory(partition, hash_hex))
            row = rows.get(key)
            yield None if view is None or has_files or not row else self._records(view, int(partition), key, row)

    def remove_confirmed(self, partition: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        drive, confirmed = self.drive, list(confirmed)
        # Superseded files go first, or they would become live when the records are removed.
        file_suffixes = self.file_suffixes(partition)
        for replica in confirmed:
            if replica.hash_hex[-3:] in file_suffixes:
                drive.settle(drive.address(partition, replica.hash_hex))
        removed, in_files = self._remove_records(partition, confirmed, unsafe_since_ns)
        by_suffix = defaultdict[str, list[ObjectReplica]](list)
        for replica in in_files:
            by_suffix[replica.hash_hex[-3:]].append(replica)
        for suffix, replicas in by_suffix.items():
            removed += removal.remove_confirmed(drive.fs, f"{drive.top}/{partition}", suffix, replicas, unsafe_since_ns)
        return removed

    def scrub(self, partition: str) -> ScrubResult:
        rows = self.drive.partition_rows(partition)
        suffixes = {key.hex()[-3:] for key in expired_keys(rows, self.rules())}
        return ScrubResult(tuple(sorted(suffixes)), _LOOKS_PER_QUERY + len(rows) // _ROWS_PER_LOOK)

    def irregular_since(self, partition: str, fragment_index: int, since_ns: int) -> Iterator[str]:
        drive = self.drive
        found = {
            key.hex()
            for key, row in drive.partition_rows(partition).items()
            if b"#" in row and is_written_since(row, since_ns) and committed_index(row) != fragment_index
        }
        if self.file_suffixes(partition):
            found.update(drive.files.partition(drive.device, drive.policy_index, partition).changed_since(since_ns))
        return iter(sorted(found))

    def extents(self, first: int) -> Iterator[int]:
        view = self.drive.log.checked_view()
        return iter(()) if view is None else extents.numbers(view, first)

    def objects_in(self, extent: int) -> list[tuple[str, str]]:
        view = self.drive.log.checked_view()
        if view is None:
            return []
        power = self.drive.power()
        return [(str(int.from_bytes(key[:4]) >> 32 - power), key.hex()) for key in extents.keys_in(view, extent, power)]

    def partitions_with_files(self) -> list[str]:
        return self.drive.files.partitions(self.drive.device, self.drive.policy_index)

    def scan_files(self, partition: str) -> tuple[list[str], list[OSError]]:
        return self.drive.files.partition(self.drive.device, self.drive.policy_index, partition).scan()

    def records_from(self, first: str, limit: int) -> tuple[dict[str, list[RecordSize]], str | None]:
        view = self.drive.log.checked_view()
        rows, end = ({}, None) if view is None else view.rows_from(bytes.fromhex(first), limit)
        return _record_sizes(rows), None if end is None else end.hex()

    def records_of(self, hashes: Sequence[str]) -> dict[str, list[RecordSize]]:
        view = self.drive.log.checked_view()
        return {} if view is None else _record_sizes(view.rows_of(list(map(bytes.fromhex, hashes))))

    def _records(self, view: LogView, partition: int, key: bytes, row: bytes) -> list[ReplicatedRecord] | None:
        position, size, _, _, name_size = ENTRY.unpack_from(row)
        try:
            if len(row) == ENTRY_BYTES + name_size and row.endswith(b".data") and b"#" not in row[ENTRY_BYTES:]:
                name = row[ENTRY_BYTES:]
                return [
                    ReplicatedRecord(
                        partition, "PUT", name[: -len(DATA)].decode(), *view.read(key, name, position, size)
                    )
                ]
            parts = ObjectParts(self.drive.fs, key, row, view.read, "", ())
            first, *others = parts_to_verify(parts.live)
            opened = None if others else parts.open_replica(first)
        except DamagedObject:
            return None
        if opened is None:
            return None
        first_record, *later = records_of(opened, partition)
        if parts.live.markers:
            first_record = first_record._replace(headers={**first_record.headers, HAS_MARKER: "True"})
        return [first_record, *later]

    def _remove_records(
        self, partition: str, confirmed: list[ObjectReplica], unsafe_since_ns: int | None
    ) -> tuple[int, list[ObjectReplica]]:
        """Returns the number of objects that are gone, and the files that remain to be removed."""
        drive = self.drive
        if not confirmed or drive.log.view() is None:
            return 0, confirmed
        removed, in_files = 0, []
        with drive.log.begin() as transaction:
            for replica in confirmed:
                parts = drive.look_within(transaction, drive.address(partition, replica.hash_hex))
                if not parts.row or not drive.holds(partition, parts.key):
                    in_files.append(replica)
                    continue
                if parts.names != replica.names or not replica.is_understood or parts.live.obsolete:
                    continue
                if unsafe_since_ns is not None and (
                    is_written_since(parts.row, unsafe_since_ns)
                    or (parts.files and intent_markers.changed_ns(parts.directory) >= unsafe_since_ns)
                ):
                    continue
                transaction.keep(parts.key)
                if parts.files:
                    in_files.append(ObjectReplica(replica.hash_hex, replica.times, parts.files))
                else:
                    removed += 1
        return removed, in_files

    def _file_hashes(self, partition: str) -> dict[str, str]:
        drive = self.drive
        drive.places.gather(partition)
        if not presence.exists(f"{drive.top}/{partition}"):
            return {}
        return drive.files.hashes(drive.device, drive.policy_index, partition, relist=True)


def _record_sizes(rows: dict[bytes, bytes]) -> dict[str, list[RecordSize]]:
    return {
        key.hex(): [
            RecordSize(name, entry.size, entry.body_size, entry.written_ticks / TICKS_PER_SECOND)
            for name, entry in entries_of(row).items()
        ]
        for key, row in rows.items()
        if row
    }


def is_written_since(row: bytes, since_ns: int) -> bool:
    """Returns whether a record of the row may have been written at or after a wall-clock time."""
    # entries_of() would decode every name, and the recovery after a crash calls this for every row of the index.
    at = 0
    while at < len(row):
        _, _, _, written_ticks, name_size = ENTRY.unpack_from(row, at)
        if (written_ticks + 1) * NS_PER_TICK > since_ns:
            return True
        at += ENTRY_BYTES + name_size
    return False
