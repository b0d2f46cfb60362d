"""The FormatInspector of the packed engine (storage/inspection.py). It covers the log; the files have their own."""

import os
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from pathlib import Path

from objstore.core.timestamp import Timestamp
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import PACKED, DriveDirectories
from objstore.storage.engine import TIMESTAMP, data_headers
from objstore.storage.packed.head import HEAD, Head
from objstore.storage.packed.index import Index, index_path
from objstore.storage.packed.local_reader import ReadOnlyLog
from objstore.storage.packed.records import ADDED, FIELDS, HEADER, HEADER_BYTES, ONLY, Record, decode, placed
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, entries_of
from objstore.storage.packed.volumes import Descriptor, UnknownVersion, present_volumes, read_manifest, scan
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import DATA, DURABLE, resolve
from objstore.storage.stored_file import COPY_SUFFIX, PackedRecord, StoredFile

_COPY_BYTES_MAX = 16 << 20
_BLOCK_BYTES = 512
_REPLAYED_BYTES_MAX = 128 << 10
_TAIL_SAMPLE_RECORDS = 200
_SAMPLED_RECORDS_MAX = 1000
"""The number of records of each volume that a sample may look at."""


class PackedInspector:
    never_copied = (f"{PACKED}/***",)

    def partitions(self, top: Path) -> list[str]:
        directory = str(top / PACKED)
        return list(_partitions(directory, Fs().content(f"{directory}/{HEAD}"))) if presence.lexists(directory) else []

    def estimated_partitions(self, top: Path) -> list[str]:
        """Works like partitions(), but reads only a few records of a long tail."""
        directory = str(top / PACKED)
        head = Head.decode(Fs().content(f"{directory}/{HEAD}") or b"") if presence.lexists(directory) else None
        if head is not None and not head.is_rebuilding and head.end - head.checkpoint > _REPLAYED_BYTES_MAX:
            with suppress(OSError, KeyError, UnknownVersion):  # partitions() explains what is wrong.
                return list(map(str, _sampled_partitions(directory, head)))
        return self.partitions(top)

    def estimated_bytes(self, top: Path, sampled: int, entries_max: int) -> int | None:
        try:
            volumes = present_volumes(str(top / PACKED)).values()
            return sum((top / PACKED / volume.name).stat().st_blocks for volume in volumes) * _BLOCK_BYTES
        except FileNotFoundError, NotADirectoryError:
            return 0
        except OSError, UnknownVersion:
            return None

    def sample_names(self, drive: Path, count: int) -> Iterator[tuple[Path, str, str]]:
        for top in ("objects", "objects-*"):
            for path, key, _, record in islice(_intact_records(drive, top), count):
                yield path, record.path, key.hex()

    def sample_timestamps(self, drive: Path, count: int) -> Iterator[tuple[str, Timestamp]]:
        for _, _, name, _ in islice(_intact_records(drive, "objects*"), count):
            yield name, _timestamp_of(name)

    def records(self, drive: Path, policy_index: int, hash_hex: str) -> list[PackedRecord]:
        view = ReadOnlyLog(Fs(), DriveDirectories(str(drive)).packed(policy_index)).view()
        if view is None:
            return []
        key, found = bytes.fromhex(hash_hex), []
        partition = str(int.from_bytes(key[:4]) >> 32 - view.index.progress().power)
        for name, entry in sorted(entries_of(view.row(key)).items()):
            record = view.read(key, name.encode(), entry.position, entry.size)
            stored = _described(name, record, hash_hex, partition, policy_index)
            volume = Path(view.directory, view.volumes[entry.position >> OFFSET_BITS].name)
            found.append(PackedRecord(name, volume, entry.position & OFFSET_MASK, stored))
        return found

    def read_copy(self, path: Path) -> StoredFile:
        """Describes a record that was copied to the quarantine. Its body may be damaged, but not its metadata."""
        with open(path, "rb") as file:
            data = file.read(_COPY_BYTES_MAX)
        if len(data) < HEADER_BYTES:
            raise DamagedObject("the record is incomplete")
        salt, _, _, kind, name_size, metadata_size, _, metadata_crc, body_crc, key, ticks = HEADER.unpack_from(data)
        name, body_at = path.name.removesuffix(COPY_SUFFIX), HEADER_BYTES + name_size + metadata_size
        if data[HEADER_BYTES : HEADER_BYTES + name_size] != name.encode() or not resolve([name]).names:
            raise DamagedObject("the header of the record is damaged")
        # The header's checksum depends on the record's former offset, so the metadata is decoded with a new header.
        header = placed(
            salt, 0, FIELDS.pack(kind, name_size, metadata_size, 0, metadata_crc, 0, key, ticks) + name.encode()
        )
        record = decode(header + data[len(header) : body_at], 0, key, name.encode())
        return _described(name, record._replace(body=data[body_at:], body_crc=body_crc), key.hex(), "", None)


def _described(name: str, record: Record, hash_hex: str, partition: str, policy_index: int | None) -> StoredFile:
    path, headers, body, crc = record
    timestamp = _timestamp_of(name)
    if not name.endswith(DATA):
        return StoredFile(path, {TIMESTAMP: timestamp.internal, **headers}, 0, None, hash_hex, partition, policy_index)
    headers = data_headers(timestamp, headers, len(body), crc)
    return StoredFile(path, headers, len(body), [body].__iter__, hash_hex, partition, policy_index)


@lru_cache(maxsize=256)
def _partitions(directory: str, head: bytes | None) -> tuple[str, ...]:
    """The head is part of the cache's key, so that status costs nothing while a drive is idle."""
    view = ReadOnlyLog(Fs(), directory).view()
    return () if view is None else tuple(map(str, view.partitions(view.index.progress().power)))


def _sampled_partitions(directory: str, head: Head) -> set[int]:
    """Returns the partitions of the index, and those of the tail's first records in the last volume."""
    index = Index.open(index_path(directory, head.epoch))
    power = index.progress().power
    volume = (read_manifest(Fs(), directory) or {})[head.end >> OFFSET_BITS]
    file = Descriptor(os.open(f"{directory}/{volume.name}", os.O_RDONLY))
    start = max(head.checkpoint, volume.number << OFFSET_BITS) & OFFSET_MASK
    records = islice(scan(file.fd, volume.salt, start, head.end & OFFSET_MASK), _TAIL_SAMPLE_RECORDS)
    keys = (key for _, _, kind, key, *_ in records if kind in (ONLY, ADDED))
    return index.partitions(power) | {int.from_bytes(key[:4]) >> 32 - power for key in keys}


def _intact_records(drive: Path, top: str) -> Iterator[tuple[Path, bytes, str, Record]]:
    """Yields the volume, key, name and content of some records. It needs no index, and skips what it cannot read."""
    for directory in sorted(drive.glob(f"{top}/{PACKED}")):
        with suppress(OSError, UnknownVersion):
            for volume in present_volumes(str(directory)).values():
                file = Descriptor(os.open(directory / volume.name, os.O_RDONLY))
                for offset, size, kind, key, name, *_ in islice(
                    scan(file.fd, volume.salt, 0, volume.size), _SAMPLED_RECORDS_MAX
                ):
                    if kind in (ONLY, ADDED) and not name.endswith(DURABLE.encode()):
                        with suppress(DamagedObject):
                            record = decode(os.pread(file.fd, size, offset), offset, key, name)
                            yield directory / volume.name, key, name.decode(), record


def _timestamp_of(name: str) -> Timestamp:
    live = resolve([name])
    file = live.data or live.tombstone or live.meta or next(iter((*live.fragments, *live.markers)), None)
    assert file is not None, "only the names of resolve.py are stored"
    return file.timestamp
