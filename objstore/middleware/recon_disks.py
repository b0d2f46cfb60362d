"""What recon says of a node's disks: which are mounted, how full they are, what lies in quarantine. Only reads."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TypeVar

from objstore.runtime import failed_drives
from objstore.runtime.at_once import of_drives
from objstore.runtime.drive_guards import guard_of
from objstore.runtime.drive_health import DRIVES
from objstore.storage.quarantine import quarantined

T = TypeVar("T")

DEADLINE_S = 1.5
"""A drive that takes longer, or is out of service, is reported as not mounted."""
_OBJECTS = re.compile(r"objects(?:-(\d+))?\Z")


class Disks:
    """The device directories under `root`. mount_check: one counts as mounted only if it is a mount point."""

    def __init__(self, root: Path, mount_check: bool) -> None:
        self._root = root
        self._mount_check = mount_check
        self._guard = guard_of(root)

    def names(self) -> list[str]:
        """Every drive under the root, usable or not, sorted. Raises OSError."""
        return sorted(filter(self._guard.is_drive, os.listdir(self._root)))

    def is_mounted(self, name: str) -> bool:
        """False also if the drive that is mounted there belongs elsewhere."""
        path = self._root / name
        return (os.path.ismount(path) if self._mount_check else path.is_dir()) and not self._guard.problem(name)

    def unmounted(self) -> list[dict[str, object]]:
        return [{"device": name, "mounted": False} for name, found in self._each(self.is_mounted).items() if not found]

    def usage(self) -> list[dict[str, object]]:
        """Bytes of each device; size, used and avail are "" of one that is not mounted or does not answer."""
        return [found or _unknown_usage(name) for name, found in self._each(self._usage).items()]

    def _each(self, look: Callable[[str], T]) -> dict[str, T | None]:
        """look(name) of all drives at once; None for a drive that fails, is late or is out of service."""

        def unless_failing(name: str) -> T | None:
            try:
                return look(name)
            except OSError:
                return None

        failed = {} if DRIVES.report_directory is None else failed_drives.read(DRIVES.report_directory)
        paths = {name: str(self._root / name) for name in self.names()}
        calls = {path: partial(unless_failing, name) for name, path in paths.items() if name not in failed}
        found = of_drives(calls, DEADLINE_S)
        return {name: found.get(path) for name, path in paths.items()}

    def _usage(self, name: str) -> dict[str, object]:
        if self.is_mounted(name):
            try:
                status = os.statvfs(self._root / name)
            except OSError:
                pass
            else:
                size, avail = status.f_blocks * status.f_frsize, status.f_bavail * status.f_frsize
                used = size - status.f_bfree * status.f_frsize
                return {"device": name, "mounted": True, "size": size, "used": used, "avail": avail}
        return _unknown_usage(name)

    def quarantined(self) -> dict[str, object]:
        """Entries in quarantine by kind; objects by policy index too, and as a sum."""
        accounts = containers = 0
        policies: dict[str, int] = {}
        for found in self._each(lambda name: quarantined(self._root / name)).values():
            for kind, count in (found or {}).items():
                if kind == "accounts":
                    accounts += count
                elif kind == "containers":
                    containers += count
                elif matched := _OBJECTS.match(kind):
                    index = matched[1] or "0"
                    policies[index] = policies.get(index, 0) + count
        return {
            "objects": sum(policies.values()),
            "containers": containers,
            "accounts": accounts,
            "policies": {index: {"objects": count} for index, count in sorted(policies.items())},
        }


def _unknown_usage(name: str) -> dict[str, object]:
    return {"device": name, "mounted": False, "size": "", "used": "", "avail": ""}
