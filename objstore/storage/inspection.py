"""Read-only inspection of the objects on a drive, for status, planning, the checks of new drives and the tools.

These callers have no engine: a drive may belong to no cluster yet, or to another one. Every engine that stores objects
on drives therefore has an inspector that recognizes its own format, and the functions here consult the inspectors.

`top` is the directory of one policy on one drive (drive.py). Any call blocks for as long as the drive stalls.
"""

import re
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import NamedTuple, Protocol

from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.partition_tree import bytes_of_partitions
from objstore.storage.drive import PACKED
from objstore.storage.files.inspection import FileInspector
from objstore.storage.files.salvage import open_file, scan_files
from objstore.storage.packed.inspection import PackedInspector
from objstore.storage.packed.salvage import open_record, scan_log
from objstore.storage.salvage import SalvagedWrite, ScanItem, WritePlace
from objstore.storage.stored_file import COPY_SUFFIX, PackedRecord, StoredFile


class FormatInspector(Protocol):
    """The functions of this module, for the objects in one engine's format."""

    @property
    def never_copied(self) -> tuple[str, ...]: ...

    def partitions(self, top: Path) -> list[str]: ...

    def estimated_bytes(self, top: Path, sampled: int, entries_max: int) -> int | None: ...

    def sample_names(self, drive: Path, count: int) -> Iterator[tuple[Path, str, str]]: ...

    def sample_timestamps(self, drive: Path, count: int) -> Iterator[tuple[str, Timestamp]]: ...


_LOCATION = re.compile(r"(.*)/objects(?:-([0-9]+))?/[0-9]+/[0-9a-f]{3}/([0-9a-f]{32})")
_TOP = re.compile(r"objects(?:-([0-9]+))?")
_MEASURED_MAX = 20_000
"""The files and directories that occupied_space() measures exactly. More are sampled, which bounds its cost."""
_FILES, _PACKED = FileInspector(), PackedInspector()
_INSPECTORS: tuple[FormatInspector, ...] = (_FILES, _PACKED)


def never_copied() -> list[str]:
    """Returns rsync patterns, relative to `top`, for the files that each drive creates for itself."""
    return [pattern for inspector in _INSPECTORS for pattern in inspector.never_copied]


def partitions(top: Path) -> list[str]:
    """Returns the partitions of a policy, in any order. Raises OSError, also if the directory is missing."""
    return list({name for inspector in _INSPECTORS for name in inspector.partitions(top)})


def estimated_partition_count(top: Path) -> int:
    """Counts partitions() at a fraction of its cost, but may overlook the last five minutes of packed writes."""
    return len({*_FILES.partitions(top), *_PACKED.estimated_partitions(top)})


def estimated_bytes(top: Path, sampled: int, entries_max: int) -> int | None:
    """Estimates the space that a policy's objects occupy. Returns None if the drive cannot be read.

    sampled: The number of partitions to measure, if an engine keeps no total.
    entries_max: The maximum number of files and directories that an engine may visit.
    """
    sizes = [inspector.estimated_bytes(top, sampled, entries_max) for inspector in _INSPECTORS]
    return None if None in sizes else sum(size or 0 for size in sizes)


class OccupiedSpace(NamedTuple):
    """Bytes on a drive. The packed log has no size for each partition, so `log_bytes` covers all of them."""

    file_bytes: int
    log_bytes: int


def occupied_space(top: Path, partitions: Collection[str]) -> OccupiedSpace:
    """Measures partitions in a ring's directory, which may be missing. Raises OSError."""
    log_bytes = _PACKED.estimated_bytes(top, 0, 0)
    if log_bytes is None:
        raise OSError(f"{top}: the packed log cannot be read")
    return OccupiedSpace(bytes_of_partitions(top, partitions, _MEASURED_MAX), log_bytes)


def sample_names(drive: Path, count: int) -> Iterator[tuple[Path, str, str]]:
    """Yields the file, the stored name and the hash of a few objects. Unreadable objects are skipped.

    count: The number of objects to read from policy 0, and from all other policies together.
    """
    for inspector in _INSPECTORS:
        yield from inspector.sample_names(drive, count)


def sample_timestamps(drive: Path, count: int) -> Iterator[tuple[str, Timestamp]]:
    """Yields the record name (resolve.py) and the timestamp of up to `count` writes in each format."""
    for inspector in _INSPECTORS:
        yield from inspector.sample_timestamps(drive, count)


def object_files(drive: Path) -> Iterator[Path]:
    """Yields the files of all policies whose metadata is in extended attributes. Both engines write such files."""
    return _FILES.object_files(drive)


def location(policy_index: int, partition: int, hash_hex: str) -> str:
    """Returns the directory, relative to a drive, of an object that is a file. It does not block.

    If hash_hex is "", this is the directory of the partition.
    """
    return _FILES.location(policy_index, partition, hash_hex)


def read_file(path: Path) -> StoredFile:
    """Describes an object's file or a quarantined record, given its absolute path. Raises DamagedObject or OSError."""
    return _PACKED.read_copy(path) if path.suffix == COPY_SUFFIX else _FILES.read_file(path)


def scan_writes(drive: Path) -> Iterator[ScanItem]:
    """Yields every write on a drive, of all policies and in both formats, and each part that cannot be read."""
    for top in sorted(drive.glob("objects*")):
        if found := _TOP.fullmatch(top.name):
            yield from scan_files(str(top), int(found[1] or 0))
            yield from scan_log(str(top / PACKED), int(found[1] or 0))


def open_write(place: WritePlace) -> SalvagedWrite:
    """Reads the metadata of a PUT or a POST that scan_writes() has found. Raises DamagedObject or OSError."""
    return open_record(place) if place.size else open_file(place)


def packed_records(drive: Path, policy_index: int, hash_hex: str) -> list[PackedRecord]:
    """Returns the live packed records of an object, the oldest first. Raises DamagedObject or OSError."""
    return _PACKED.records(drive, policy_index, hash_hex)


def packed_records_at(directory: Path) -> list[PackedRecord]:
    """Works like packed_records(), given the absolute form of an object's location(), which need not exist.

    The result is empty for any other path.
    """
    found = _LOCATION.fullmatch(str(directory))
    return packed_records(Path(found[1] or "/"), int(found[2] or 0), found[3]) if found else []
