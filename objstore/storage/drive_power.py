"""The partition power by which the object files of one policy are placed on a drive. See doc/formats/objects.md.

    <drive>/layout/objects[-N].files       <power> <lowest power> <cursor> <1 if files may be linked ahead, else 0>

All processes of a node go by this record, because they load a new ring at different times. The first one that sees a
higher power in the ring raises the record, and nothing lowers it.
"""

import os
from typing import NamedTuple

from objstore.core.part_power import HASH_BITS, partition_at
from objstore.core.policy import policy_directory
from objstore.runtime.disk.bad_blocks import beginning_around
from objstore.runtime.disk.drive_layout import DIRECTORY
from objstore.storage.address import ObjectAddress


class DrivePower(NamedTuple):
    """The placement of the hash directories. One that is in a partition of another power is a stray.

    power: The power whose partitions receive every write.
    lowest: The lowest power by which a directory may still be placed.
    cursor: No directory from this number on has strays that wait to be moved.
    is_linked_ahead: Whether files may have second links in the partitions of the next power.
    """

    power: int
    lowest: int
    cursor: int = 0
    is_linked_ahead: bool = False

    @property
    def is_settled(self) -> bool:
        return not (self.cursor or self.is_linked_ahead)

    def raised(self, power: int) -> DrivePower:
        highest = min(self.power + self.is_linked_ahead, power - 1)
        return DrivePower(power, self.lowest, 1 << highest)

    def sources(self, partition: int) -> list[int]:
        """Returns the directories, lowest first, that may have objects of a partition, or strays in its place."""
        numbers = {partition >> steps for steps in range(self.power - self.lowest + 1)}
        return sorted(number for number in numbers if number < self.cursor)

    def has_in_place(self, address: ObjectAddress) -> bool:
        """Returns whether all files of an object are in the partition of its address."""
        partition = partition_at(address.hash_hex, self.power)
        return address.partition == str(partition) and not (self.cursor and self.sources(partition))

    def is_stray(self, directory: int, hash_hex: str) -> bool:
        """Returns False also for a hash that no increase has left behind, because its object may be long deleted."""
        powers = range(self.lowest, self.power + self.is_linked_ahead + 1)
        return directory != partition_at(hash_hex, self.power) and any(
            directory == partition_at(hash_hex, power) for power in powers
        )

    def encode(self) -> bytes:
        return b"%d %d %d %d\n" % self


class PowerRecord:
    """The record of one drive and policy, as one process reads it."""

    def __init__(self, drive_path: str, policy_index: int) -> None:
        self.path = f"{drive_path}/{DIRECTORY}/{policy_directory('objects', policy_index)}.files"
        self._known: tuple[tuple[int, ...], DrivePower | None] = (), None

    def read(self) -> DrivePower | None:
        """Returns None if the file is missing or damaged. An unchanged file costs one stat(). Raises OSError."""
        try:
            status = os.stat(self.path)
            signature, (known_signature, found) = (status.st_ino, status.st_mtime_ns, status.st_size), self._known
            if signature != known_signature:
                found = _parsed(beginning_around(self.path, 64))
                self._known = signature, found
        except FileNotFoundError, NotADirectoryError:
            return None
        return found


def _parsed(content: bytes) -> DrivePower | None:
    try:
        power, lowest, cursor, is_linked_ahead = map(int, content.split())
    except ValueError:
        return None
    is_valid = 0 <= lowest <= power <= HASH_BITS and cursor >= 0
    return DrivePower(power, lowest, cursor, bool(is_linked_ahead)) if is_valid else None
