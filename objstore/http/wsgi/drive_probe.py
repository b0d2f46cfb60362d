"""The handler of PROBE (core/wire/probe.py), which the account, container and object servers share.

It writes nothing, so frequent readiness checks neither wear a drive nor keep it spinning.
"""

import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from objstore.core.disks import DriveDisks
from objstore.core.errors import DeviceUnavailable, InsufficientStorage
from objstore.core.wire.probe import READABLE, STALE, DriveSpace, Staleness, disk_headers
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices, Reserve
from objstore.runtime.disk.disk_names import drive_disks

StalenessOf = Callable[[str], Staleness | None]
_DISKS_KEPT_S = 60.0
"""The disks of a file system change only when a volume is moved or extended."""


class DriveProbeHandler:
    def __init__(self, devices: Devices, reserve: Reserve, staleness: Sequence[StalenessOf]) -> None:
        """`staleness` has a function for each data directory."""
        self._staleness = staleness
        self._devices = devices
        self._reserve = reserve
        self._threads = DeviceThreads(1, devices.root)
        self._disks: dict[str, tuple[int, float, DriveDisks]] = {}

    def __call__(self, request: Request) -> Response:
        """Raises DeviceUnavailable for a drive that cannot even be read."""
        device = request.path.removeprefix("/")
        path = self._devices.path(device)
        try:
            problem = self._threads.read_short(device, write_problem, path, self._reserve)
            space = self._threads.read_short(device, drive_space, path, self._reserve).headers()
            space |= disk_headers(self._threads.read_short(device, self._disks_of, path))
            space |= self._threads.read_short(device, self._stale_header, device)
        except OSError as error:
            raise DeviceUnavailable(device, str(error)) from None
        if problem:
            return plain(HTTPStatus.INSUFFICIENT_STORAGE, problem, {READABLE: "yes", **space})
        return plain(HTTPStatus.NO_CONTENT, headers=space)

    def _stale_header(self, device: str) -> dict[str, str]:
        found = {staleness(device) for staleness in self._staleness}
        return next(({STALE: worst} for worst in Staleness if worst in found), {})

    def _disks_of(self, path: str) -> DriveDisks:
        """Raises OSError if the drive cannot be read."""
        number, known = os.stat(path).st_dev, self._disks.get(path)
        if known is None or known[0] != number or time.monotonic() > known[1]:
            known = self._disks[path] = number, time.monotonic() + _DISKS_KEPT_S, drive_disks(Path(path))
        return known[2]


def drive_space(path: str, reserve: Reserve) -> DriveSpace:
    """Returns the free space above the reserve. Raises OSError."""
    status = os.statvfs(path)
    kept = reserve.amount * status.f_blocks * status.f_frsize / 100 if reserve.is_percent else reserve.amount
    return DriveSpace(max(0, status.f_bavail * status.f_frsize - int(kept)), str(os.stat(path).st_dev))


def write_problem(path: str, reserve: Reserve) -> str:
    """Returns the reason why no file can be created on a drive, or "". Raises OSError."""
    status = os.statvfs(path)
    if status.f_flag & os.ST_RDONLY or not os.access(path, os.W_OK):
        return "the drive is read-only"
    # Some file systems, such as Btrfs, have no fixed number of inodes and report 0 for both counts.
    if (status.f_blocks and not status.f_bavail) or (status.f_files and not status.f_favail):
        return "the drive has no free blocks or no free inodes"
    try:
        Devices.check_reserve(path, 0, reserve)
    except InsufficientStorage as error:
        return str(error)
    return ""
