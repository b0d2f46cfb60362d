"""The drives of a server or daemon, where a drive that is out of service counts as unavailable.

Handlers and passes already skip a drive that is not mounted. A drive whose circuit breaker is open (drive_health.py) is
skipped in the same way, without a system call.

The checks of Devices.path() can block on the drive, so they run in one of its threads. For CHECKED_S afterwards, the
hub verifies only that the drive's directory is unchanged, which a local file system serves from memory.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from objstore.core.errors import DomainError
from objstore.runtime import green
from objstore.runtime.disk import ballast
from objstore.runtime.disk.cached_fs import is_local
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import FREE_SPACE_CACHE_S, Devices
from objstore.runtime.disk.drive_health import DRIVES
from objstore.runtime.disk.fs import Fs

CHECKED_S = 1.0


class _Checked(NamedTuple):
    path: str
    identity: tuple[int, int, int]
    until: float


class GuardedDevices(Devices):
    def __init__(self, root: Path | str, mount_check: bool) -> None:
        super().__init__(Path(root).absolute(), mount_check)
        self._threads = DeviceThreads(1, self.root)
        self._checked: dict[str, _Checked] = {}
        self._has_room_until: dict[str, float] = {}

    def path(self, device: str) -> str:
        self._threads.check(device)
        if green.is_in_pool():
            return super().path(device)
        known = self._checked.get(device)
        if known is not None and green.monotonic() < known.until and _identity(known.path) == known.identity:
            return known.path
        return self._threads.read_short(device, self._check, device)

    def is_in_memory(self, device: str) -> bool:
        """Returns whether the hub may call stat() or statvfs() on the drive's directory now."""
        known = self._checked.get(device)
        return known is not None and green.monotonic() < known.until

    def make_room(self, device: str) -> None:
        """Frees some of the drive's ballast if a deletion needs that. Any error is left to the deletion itself."""
        if (now := green.monotonic()) < self._has_room_until.get(device, 0.0):
            return
        with suppress(DomainError, OSError):
            path = self.path(device)
            if not self.is_in_memory(device) or ballast.is_needed(path):
                self._threads.run_short(device, ballast.release, Fs(), path)
            self._has_room_until[device] = now + FREE_SPACE_CACHE_S

    def close(self) -> None:
        """Ends the threads that check the drives."""
        self._threads.close()

    def _check(self, device: str) -> str:
        self._checked.pop(device, None)
        identity = _identity(f"{self.root}/{device}")
        path = super().path(device)
        if identity is not None and is_local(path):
            self._checked[device] = _Checked(path, identity, green.monotonic() + CHECKED_S)
        return path

    def _may_be_device(self, entry: os.DirEntry[str]) -> bool:
        # Only a symbolic link needs a call to the drive to find out whether it is a directory.
        drive = DRIVES.find(entry.path) if entry.is_symlink() else None
        return (drive is not None and bool(drive.problem)) or super()._may_be_device(entry)


def _identity(path: str) -> tuple[int, int, int] | None:
    try:
        status = os.stat(path)
    except OSError, ValueError:
        return None
    return status.st_dev, status.st_ino, status.st_ctime_ns
