"""The drives of a storage node: directories under one root, which must be mount points if mount_check is set.

Every backend request names a drive. path() returns its directory or raises an error that explains why the drive is
unusable. The server then responds with 507, and the caller tries another replica.

An unmounted drive must never be written to. Data in the empty mount point would fill the root file system, and would be
hidden when the drive is mounted again. See doc/formats/names.md.
"""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from urllib.parse import quote

from objstore.core.errors import DeviceUnavailable, DriveFull
from objstore.runtime.disk import presence
from objstore.runtime.disk.drive_folders import note_drive
from objstore.runtime.disk.drive_guards import guard_of


@dataclass(frozen=True, slots=True)
class Reserve:
    """Free space that uploads may not use, in bytes or as a percentage of the file system. 0 reserves nothing."""

    amount: float
    is_percent: bool = False

    @classmethod
    def parse(cls, text: str) -> Reserve:
        """Parses a text such as '10000000' (bytes) or '1%'. Raises ValueError."""
        text = text.strip()
        if text.endswith("%"):
            percent = float(text[:-1])
            if not 0 <= percent <= 100:
                raise ValueError(f"{text} is not between 0% and 100%")
            return cls(percent, is_percent=True)
        size_bytes = int(text or "0")
        if size_bytes < 0:
            raise ValueError(f"{text} is less than 0 bytes")
        return cls(size_bytes)

    def bytes_of(self, size_bytes: int) -> float:
        """Returns the reserved bytes of a file system of this size."""
        return self.amount * size_bytes / 100 if self.is_percent else self.amount

    def halved(self) -> Reserve:
        """Returns half of the reserve. A reserve of 100% stays, because it is meant to refuse everything."""
        return self if self.is_percent and self.amount == 100 else Reserve(self.amount / 2, self.is_percent)


NO_RESERVE = Reserve(0)
FREE_SPACE_CACHE_S = 0.2
"""How long a measurement of free space is reused. Other processes may write a few hundred megabytes in that time."""
_EXHAUSTED_BYTES, _EXHAUSTED_INODES = 1 << 20, 8
"""File systems refuse writes shortly before their counts reach zero, and a failed write returns what it took."""

LINKED_DATA = "objstore-data"
"""The directory that holds the data on a linked drive (cluster/setup/linked_drives.py)."""

MOUNT_CACHE_S = 1.0
"""How long a directory that was a mount point is assumed to remain one, provided that it is the same directory."""


@dataclass(frozen=True, slots=True)
class _Mounted:
    """A cached mount check.

    identity: The (st_dev, st_ino) of a directory that was a mount point.
    until: The time at which the entry expires, in monotonic seconds.
    """

    identity: tuple[int, int]
    until: float


class Devices:
    """The drives under `root`. With mount_check, each must be a mount point and not a plain directory."""

    def __init__(self, root: Path | str, mount_check: bool, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._root = str(root)
        if ".." in self._root.split("/"):
            # `objstore up` writes the root relative to the ini file. Resolve ".." once, not in every system call.
            self._root = os.path.realpath(self._root)
        self._mount_check = mount_check
        self._guard = guard_of(self._root)
        self._monotonic = monotonic
        self._mounted: dict[str, _Mounted] = {}

    @property
    def root(self) -> str:
        """The directory that contains one directory per drive."""
        return self._root

    def path(self, device: str) -> str:
        """Returns the directory of a drive.

        Raises DeviceUnavailable if the drive is missing, not mounted or rejected by the guard, or if the name is
        unsafe.
        """
        if not is_safe_name(device):
            raise DeviceUnavailable(device, f"not a device name under {self._root}")
        path = f"{self._root}/{device}"
        if self._mount_check:
            if not self._is_mounted(path):
                raise DeviceUnavailable(device, f"not mounted under {self._root}")
        elif not presence.is_usable_dir(path):
            raise DeviceUnavailable(device, f"no such directory under {self._root}")
        if problem := self._guard.problem(device):
            raise DeviceUnavailable(device, problem)
        note_drive(path)
        return path

    def _is_mounted(self, path: str) -> bool:
        """Returns whether a path is a mount point, and caches the result because os.path.ismount is expensive.

        The check is repeated periodically and whenever the directory's identity changes. Unmounting a drive uncovers a
        different directory, so it is detected immediately.
        """
        try:
            found = os.stat(path)
        except OSError:
            return False
        known = self._mounted.get(path)
        now = self._monotonic()
        if known is not None and known.identity == (found.st_dev, found.st_ino) and now < known.until:
            return True
        if not is_mounted(path):
            self._mounted.pop(path, None)
            return False
        self._mounted[path] = _Mounted((found.st_dev, found.st_ino), now + MOUNT_CACHE_S)
        return True

    def names(self) -> list[str]:
        """Returns the sorted names of the usable drives, which are those that path() accepts."""
        usable = []
        for name in self.all_names():
            try:
                self.path(name)
            except DeviceUnavailable:
                continue
            usable.append(name)
        return usable

    def all_names(self) -> list[str]:
        """Returns the sorted names of all directories that may be drives, usable or not. Raises OSError."""
        with os.scandir(self._root) as entries:
            found = [entry.name for entry in entries if is_safe_name(entry.name) and self._may_be_device(entry)]
        return sorted(filter(self._guard.is_drive, found))

    def _may_be_device(self, entry: os.DirEntry[str]) -> bool:
        """Returns whether an entry is a directory. If the check fails, the entry may be a failing drive and counts."""
        try:
            return entry.is_dir()
        except OSError:
            return True

    @staticmethod
    def check_reserve(device_path: str, incoming_bytes: int, reserve: Reserve) -> None:
        """Raises DriveFull if writing incoming_bytes would leave no more free space than the reserve.

        Deletes skip this check, because they must work on a full drive.
        """
        if reserve.amount:
            _refuse_below(reserve, device_path, *_space(device_path), incoming_bytes)


class FreeSpaceTracker:
    """A reserve check like Devices.check_reserve that is cheap enough for many uploads per second.

    The tracker measures free space periodically. Between measurements it subtracts the bytes passed to take(), so those
    writes are never undercounted.
    """

    def __init__(self, reserve: Reserve, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._reserve = reserve
        self._monotonic = monotonic
        self._known: dict[str, _Measured] = {}

    def check(self, device_path: str, incoming_bytes: int) -> None:
        """Raises DriveFull if writing incoming_bytes would leave no more free space than the reserve."""
        self._measured(device_path, incoming_bytes)

    def take(self, device_path: str, incoming_bytes: int) -> None:
        """Checks like check(), and counts the bytes as written because the caller is about to write them."""
        measured = self._measured(device_path, incoming_bytes)
        if measured is not None:
            measured.free_bytes -= incoming_bytes

    def _measured(self, device_path: str, incoming_bytes: int) -> _Measured | None:
        if not self._reserve.amount:
            return None
        now = self._monotonic()
        known = self._known.get(device_path)
        if known is None or now >= known.until:
            known = self._known[device_path] = _Measured(*_space(device_path), now + FREE_SPACE_CACHE_S)
        _refuse_below(self._reserve, device_path, known.free_bytes, known.size_bytes, incoming_bytes)
        return known


@dataclass(slots=True)
class _Measured:
    free_bytes: int
    size_bytes: int
    until: float


def is_mounted(path: str | Path) -> bool:
    """Returns whether a drive is a mount point, or a link to one or to the data directory of a linked drive."""
    if not presence.is_symlink(path):
        return os.path.ismount(path)
    target = os.path.realpath(path)
    return presence.is_usable_dir(target) if os.path.basename(target) == LINKED_DATA else os.path.ismount(target)


def is_exhausted(path: str | Path) -> bool:
    """Returns whether a file system has so few free blocks or inodes that any write may fail. Raises OSError."""
    status = os.statvfs(path)
    return lacks_inodes(status) or (status.f_blocks > 0 and status.f_bavail * status.f_frsize < _EXHAUSTED_BYTES)


def lacks_inodes(status: os.statvfs_result) -> bool:
    # Some file systems, such as Btrfs, have no fixed number of inodes and report 0 for both counts.
    return status.f_files > 0 and status.f_favail < _EXHAUSTED_INODES


def _space(path: str) -> tuple[int, int]:
    """Returns the bytes available to an unprivileged user and the total bytes of the file system of `path`.

    Without inodes nothing counts as free. An upload would otherwise fail halfway, on some of its drives.
    """
    status = os.statvfs(path)
    return 0 if lacks_inodes(status) else status.f_bavail * status.f_frsize, status.f_blocks * status.f_frsize


def _refuse_below(reserve: Reserve, device_path: str, free_bytes: int, size_bytes: int, incoming_bytes: int) -> None:
    left, unit = float(free_bytes - incoming_bytes), " bytes"
    if reserve.is_percent:
        left, unit = (left * 100 / size_bytes if size_bytes else 0.0), "%"
    if left <= reserve.amount:
        raise DriveFull(
            os.path.basename(device_path),
            f"{left:.10g}{unit} would be free, fallocate_reserve keeps {reserve.amount:.10g}{unit}",
        )


@lru_cache(maxsize=1024)
def is_safe_name(device: str) -> bool:
    """Returns whether a drive name is a single path component that percent-encoding leaves unchanged."""
    return device not in ("", ".", "..") and quote(device, safe="") == device
