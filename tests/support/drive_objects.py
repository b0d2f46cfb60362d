"""The objects on one drive of a running cluster, whether they are files or packed records. Nothing is changed."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress, is_hash
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.packed.local_reader import ReadOnlyLog
from objstore.storage.packed.objects import ObjectParts, consistently, look_up
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, entries_of
from objstore.storage.replicas import DamagedObject

_RECOVERY_S = 20.0


class DriveObjects:
    """The objects of one policy on a drive. An object is named by its partition and its hash."""

    def __init__(self, drive: Path | str, policy_index: int = 0) -> None:
        layout = DeviceLayout(str(drive))
        self._top = layout.data(policy_index)
        self._log = ReadOnlyLog(Fs(), layout.packed(policy_index))

    def all(self) -> list[tuple[str, str]]:
        """Returns every object that has a directory or a record, including deleted ones."""
        return sorted({*_patiently(self._packed), *((part, name) for part, name, _ in hash_directories(self._top))})

    def packed_count(self) -> int:
        """Returns the number of objects that have a record, including deleted ones."""
        return len(_patiently(self._packed))

    def parts(self, partition: object, hash_hex: str) -> ObjectParts:
        directory = f"{self._top}/{partition}/{hash_hex[-3:]}/{hash_hex}"
        return _patiently(lambda: look_up(Fs(), self._log.view, bytes.fromhex(hash_hex), directory))

    def names(self, partition: object, hash_hex: str) -> list[str]:
        """Returns the sorted names of an object's files and records."""
        return list(self.parts(partition, hash_hex).names)

    def open(self, partition: object, hash_hex: str) -> StoredObject | Absent:
        """Raises DamagedObject."""
        address = ObjectAddress("", str(partition), 0, "", hash_hex)
        return consistently(lambda: self.parts(partition, hash_hex), lambda parts: parts.open(address))

    def body(self, partition: object, hash_hex: str) -> bytes | None:
        """Returns the live body, or None if there is none or it cannot be read."""
        with suppress(DamagedObject):
            found = self.open(partition, hash_hex)
            if not isinstance(found, Absent):
                with found:
                    return bytes(found.body.pread(found.size, 0))
        return None

    def body_place(self, partition: object, hash_hex: str, name: str) -> tuple[Path, int]:
        """Returns the file that has the body of a .data file or record, and the body's offset in it."""
        parts = self.parts(partition, hash_hex)
        entry, view = entries_of(parts.row).get(name), _patiently(self._log.view)
        if entry is None or view is None:
            return Path(parts.directory, name), 0
        volume = Path(view.directory, view.volumes[entry.position >> OFFSET_BITS].name)
        return volume, (entry.position & OFFSET_MASK) + entry.size - entry.body_size

    def bodies(self) -> list[bytes]:
        return [body for each in self.all() if (body := self.body(*each)) is not None]

    def partitions(self) -> set[str]:
        return {partition for partition, _ in self.all()} | set(filter(str.isdigit, listed(self._top)))

    def _packed(self) -> list[tuple[str, str]]:
        view = self._log.view()
        if view is None:
            return []
        power = view.index.progress().power
        return [(str(each), key.hex()) for each in view.partitions(power) for key in view.partition_rows(each, power)]


def hash_directories(top: str) -> Iterator[tuple[str, str, str]]:
    """Yields (partition, hash, directory), tolerating concurrent writes and removals."""
    for partition in listed(top):
        if partition.isdigit():
            for suffix in listed(f"{top}/{partition}"):
                if len(suffix) == 3:
                    for hash_hex in filter(is_hash, listed(f"{top}/{partition}/{suffix}")):
                        yield partition, hash_hex, f"{top}/{partition}/{suffix}/{hash_hex}"


def listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []


def _patiently[T](read: Callable[[], T]) -> T:
    """Repeats a read while a server is creating or recovering the log."""
    deadline = time.monotonic() + _RECOVERY_S
    while True:
        try:
            return read()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.02)
