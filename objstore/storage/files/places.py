"""Finds the directory of an object by its hash, and keeps that true while the partition power rises.

The drive's record (storage/drive_power.py) names the power. After it has been raised, these rules apply:

1. An operation on an object first moves the object's directory to its new partition, and an operation on a partition
   first moves all of its objects. A sweep moves the rest. The engine therefore works only in the new places.
2. A write checks the record under the lock of its partition, and starts again if its object belongs elsewhere. A move
   takes the same lock, so no file is linked behind it.
3. A read checks the record afterwards, and starts again if the power has risen meanwhile.
4. A process works on partitions only while its ring has the drive's power.

See doc/formats/objects.md.
"""

import os
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from itertools import islice

from objstore.core.errors import LockTimeout, PowerMismatch
from objstore.core.part_power import PowerState, overlapping, partition_at
from objstore.runtime.clock import Clock
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress, is_partition
from objstore.storage.drive import DriveDirectories
from objstore.storage.drive_power import DrivePower, PowerRecord
from objstore.storage.files import relinking
from objstore.storage.files.hashes import LOCK_TIMEOUT_S
from objstore.storage.files.relinking import directory_of, file_names

STEP_OBJECTS = 64
"""The number of objects that share their syncs, and one hold of the partitions' locks."""


class ObjectMoved(Exception):
    """The partition power has risen since the object was placed. The engine starts its operation again."""


class ObjectPlaces:
    """The places of one policy's files on one drive. Its methods raise OSError or LockTimeout.

    ring_power: Returns the power of this process's ring, or None without a ring.
    """

    def __init__(
        self, fs: Fs, clock: Clock, drive_path: str, policy_index: int, ring_power: Callable[[], int | None]
    ) -> None:
        self.top = DriveDirectories(drive_path).data(policy_index)
        self._fs = fs
        self._clock = clock
        self._ring_power = ring_power
        self._record = PowerRecord(drive_path, policy_index)
        self._last: DrivePower | None = None
        self._has_found_no_files = False
        self._emptied: set[int] = set()

    def current(self, *, is_write: bool = False) -> DrivePower | None:
        """Returns the drive's placement, which it first raises to the ring's power.

        It is None for a drive without a record, unless the process has a ring and there are files or will be.
        """
        found, power = self._record.read(), self._ring_power()
        if power is not None:
            if found is None and (is_write or not self._has_found_no_files):
                found = relinking.observed_power(self.top, power)
                self._has_found_no_files = found is None and not is_write
                if not self._has_found_no_files:
                    found = self._try_to_replace(None, found or DrivePower(power, power))
            if found is not None and found.power < power:
                found = self._try_to_replace(found, found.raised(power))
        if found is not (last := self._last):
            if found is None or last is None or found[:2] != last[:2] or found.cursor > last.cursor:
                self._emptied = set()
            self._last = found
        return found

    # Objects

    def placed(self, address: ObjectAddress, *, is_write: bool = True) -> ObjectAddress:
        """Returns the address with the partition that has the object's files. The caller must hold no lock."""
        return self._placed(address, self.current(is_write=is_write), is_write)

    def is_current(self, address: ObjectAddress) -> bool:
        """Returns whether a result of placed() is still valid."""
        found = self.current()
        return found is None or address.partition == str(partition_at(address.hash_hex, found.power))

    def check(self, address: ObjectAddress) -> None:
        """Raises ObjectMoved unless is_current(). A write calls it under the lock of its partition."""
        if not self.is_current(address):
            raise ObjectMoved

    def change[T](
        self, address: ObjectAddress, change: Callable[[ObjectAddress], T], *, is_repeatable: bool = True
    ) -> T:
        """Calls change() with the placed address, and again if the object may have moved before the change ended.

        is_repeatable: If not, change() must do all its work under the lock, after check().
        """
        while True:
            address = self.placed(address)
            try:
                result = change(address)
            except ObjectMoved, FileNotFoundError:
                if self.is_current(address):
                    raise
            else:
                if not is_repeatable or self.is_current(address):
                    return result

    def read[T](
        self, address: ObjectAddress, read: Callable[[ObjectAddress], T], close: Callable[[T], object] = id
    ) -> T:
        """Calls read() with the placed address. close() receives any result that a move may have falsified."""
        found = self._last
        while True:
            result = read(self._placed(address, found, False))
            before, found = found, self.current()
            if found is before or (found is not None and before is not None and found[:2] == before[:2]):
                return result
            close(result)

    def files(self, address: ObjectAddress) -> tuple[str, tuple[str, ...]]:
        """Returns an object's directory, and the names of its files in any place. It takes no lock."""
        found, hash_hex = self._last, address.hash_hex
        while True:
            partition: int | str = address.partition
            strays: list[str] = []
            if found is not None:
                partition = partition_at(hash_hex, found.power)
                for source in self._sources(found, partition) if found.cursor else ():
                    strays += file_names(directory_of(self.top, source, hash_hex))
            directory = directory_of(self.top, partition, hash_hex)
            names = tuple(sorted({*strays, *file_names(directory)})) if strays else file_names(directory)
            before, found = found, self.current()
            if found == before:
                return directory, names

    def suffixes(self, address: ObjectAddress) -> list[str]:
        """Returns the suffix directories that may have an object's directory, with the one of its partition last."""
        found = self.current()
        if found is None:
            return [f"{self.top}/{address.partition}/{address.suffix}"]
        partition = partition_at(address.hash_hex, found.power)
        sources = [each for each in self._sources(found, partition) if each != partition] if found.cursor else []
        return [f"{self.top}/{each}/{address.suffix}" for each in (*sources, partition)]

    def _placed(self, address: ObjectAddress, found: DrivePower | None, is_write: bool) -> ObjectAddress:
        if found is None:
            return address
        hash_hex = address.hash_hex
        partition = partition_at(hash_hex, found.power)
        for source in self._sources(found, partition) if found.cursor else ():
            if source != partition:
                if is_write:
                    relinking.wait_for_writers(self._fs, self.top, source)
                if presence.is_dir(directory_of(self.top, source, hash_hex)):
                    self._move(found, source, [hash_hex])
        return address if address.partition == (name := str(partition)) else address._replace(partition=name)

    # Partitions

    def agreed(self) -> DrivePower | None:
        """Works like current(). Raises PowerMismatch if this process's ring has another power."""
        found, power = self.current(), self._ring_power()
        if power is None:
            return found
        if found is not None and found.power != power:
            raise PowerMismatch(self._record.path, found.power, power)
        return found or DrivePower(power, power)

    def gather(self, partition: str) -> Callable[[str], bool]:
        """Moves the objects of a partition into its directory. Raises PowerMismatch.

        Returns a test of whether a hash belongs there, which second links do not.
        """
        found = self.agreed()
        if found is None or not is_partition(partition):
            return lambda hash_hex: True
        number, power = int(partition), found.power
        for source in self._sources(found, number) if found.cursor else ():
            started_s = self._clock.monotonic()
            for _ in self._move_strays(found, source):
                time.sleep(self._clock.monotonic() - started_s)  # Clients get half of the drive's time.
                started_s = self._clock.monotonic()
        return lambda hash_hex: partition_at(hash_hex, power) == number

    def partitions(self, directories: list[str]) -> list[str]:
        """Returns the partitions whose objects may be in these directories."""
        found = self.current()
        if found is None or found.is_settled:
            return directories
        # The directories of the next power hold only second links.
        numbers = {int(name) for name in directories if is_partition(name) and int(name) >> found.power != 1}
        for number in [each for each in numbers if each < found.cursor and each not in self._emptied]:
            for power in range(max(found.lowest, number.bit_length()), found.power):
                numbers.update(overlapping(number, power, found.power))
        return list(map(str, numbers))

    def ungathered(self, partitions: Iterable[int]) -> Collection[int]:
        """Returns the partitions for which gather() may have work."""
        found = self.current()
        return () if found is None or not found.cursor else {each for each in partitions if self._sources(found, each)}

    # The whole drive

    def sweep(self, state: PowerState) -> Iterator[int]:
        """Implements Engine.relink()."""
        self.current(is_write=True)
        while (found := self.agreed()) is not None:
            if found.power != state.power:
                raise PowerMismatch(self._record.path, found.power, state.power)
            if found.cursor:
                # From the top down, so that objects arrive only in directories that have been emptied.
                for number in (each for each in relinking.partition_numbers(self.top) if 0 < each < found.cursor):
                    yield from self._move_strays(found, number)
                    yield 0
                    found, before = self._replace(found, found._replace(cursor=number)), found
                    if found != before._replace(cursor=number):
                        break  # Another process has changed the record.
                else:
                    yield from self._move_strays(found, 0)
                    self._replace(found, DrivePower(found.power, found.power))
            elif found.is_linked_ahead == (state.name == "prepared"):
                return
            elif found.is_linked_ahead:  # The increase has been cancelled.
                self._replace(found, found._replace(cursor=2 << found.power))
            else:
                self._replace(found, found._replace(is_linked_ahead=True))

    def _sources(self, found: DrivePower, partition: int) -> list[int]:
        return [each for each in found.sources(partition) if each not in self._emptied]

    def _move_strays(self, found: DrivePower, source: int) -> Iterator[int]:
        emptied = self._emptied
        if source in emptied:
            return
        relinking.wait_for_writers(self._fs, self.top, source)
        strays = (each for each in relinking.hashes_in(self.top, source) if found.is_stray(source, each))
        while some := list(islice(strays, STEP_OBJECTS)):
            self._move(found, source, some)
            yield len(some)
        relinking.wait_for_writers(self._fs, self.top, source)  # Another process may not have synced its moves yet.
        if self._has_power(found):
            emptied.add(source)

    def _move(self, found: DrivePower, source: int, hashes: list[str]) -> None:
        """Moves nothing if the power has risen again, because the sweep may already have passed the targets."""
        targets = {each: partition_at(each, found.power) for each in hashes}
        relinking.move(self._fs, self.top, source, targets, lambda: self._has_power(found))

    def _has_power(self, found: DrivePower) -> bool:
        return (now := self._record.read()) is not None and now.power == found.power

    def _try_to_replace(self, old: DrivePower | None, new: DrivePower) -> DrivePower:
        """On a full drive, the files stay where they are and can still be read."""
        with suppress(OSError, LockTimeout):
            return self._replace(old, new)
        return self._record.read() or old or DrivePower(new.lowest, new.lowest)

    def _replace(self, old: DrivePower | None, new: DrivePower) -> DrivePower:
        """Durably replaces the record, unless another process has changed it. Returns the record."""
        directory = os.path.dirname(self._record.path)
        with suppress(FileExistsError):
            os.mkdir(directory)  # Only the last level, so that the directory of a missing drive is not created.
            self._fs.sync_directory(os.path.dirname(directory))
        with self._fs.lock_directory(directory, LOCK_TIMEOUT_S):
            if (found := self._record.read()) not in (None, old):
                return found or new
            self._fs.replace_file(self._record.path, new.encode())
        return new
