"""The read-only drive reports of recon: which drives are mounted, how full they are, and what their audits found."""

import os
import re
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

from objstore.backend.daemon.audit_record import Verification, verification_of
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.disk import failed_drives, presence
from objstore.runtime.disk.damage_census import kind_of_datadir, marked_hashes
from objstore.runtime.disk.devices import is_mounted
from objstore.runtime.disk.drive_guards import guard_of
from objstore.runtime.disk.drive_health import DRIVES
from objstore.storage.quarantine import quarantined

DEADLINE_S = 1.5
"""A drive that takes longer, or is out of service, is reported as not mounted."""
_OBJECTS = re.compile(r"objects(?:-(\d+))?\Z")


class ReconDrives:
    """The drives under `root`. With `mount_check`, a drive only counts as mounted if it is a mount point."""

    def __init__(self, root: Path, mount_check: bool) -> None:
        self._root = root
        self._mount_check = mount_check
        self._guard = guard_of(root)

    def names(self) -> list[str]:
        """Returns the sorted names of all drives under the root, usable or not. Raises OSError."""
        return sorted(filter(self._guard.is_drive, os.listdir(self._root)))

    def is_mounted(self, name: str) -> bool:
        """Returns whether a drive is mounted. The result is also False if the mounted drive belongs elsewhere."""
        path = self._root / name
        return (is_mounted(path) if self._mount_check else presence.is_usable_dir(path)) and not self._guard.problem(
            name
        )

    def unmounted(self) -> list[dict[str, object]]:
        return [{"device": name, "mounted": False} for name, found in self._each(self.is_mounted).items() if not found]

    def usage(self) -> list[dict[str, object]]:
        """Returns the bytes of each drive. size, used and avail are "" for an unmounted or unresponsive drive."""
        return [found or _unknown_usage(name) for name, found in self._each(self._usage).items()]

    def verifications(self, kind: str, now_s: float) -> dict[str, Verification]:
        """Returns the oldest verification on each mounted drive that has data of a kind. Raises OSError."""

        def read(name: str) -> Verification | None:
            path = self._root / name
            return verification_of(path, now_s, kind, expects_records=True) if self.is_mounted(name) else None

        return {name: found for name, found in self._each(read).items() if found is not None}

    def _each[T](self, probe: Callable[[str], T]) -> dict[str, T | None]:
        """Calls probe(name) for all drives concurrently. A drive that fails, times out or is out of service gives
        None."""

        def unless_failing(name: str) -> T | None:
            try:
                return probe(name)
            except OSError:
                return None

        failed = {} if DRIVES.report_directory is None else failed_drives.read(DRIVES.report_directory)
        paths = {name: str(self._root / name) for name in self.names()}
        calls = {path: partial(unless_failing, name) for name, path in paths.items() if name not in failed}
        found = call_on_drives(calls, DEADLINE_S)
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

    def damaged(self) -> dict[str, dict[str, int]]:
        """Returns the number of objects and databases with damage markers, by drive and kind. Raises OSError."""
        found = self._each(lambda name: Counter(kind_of_datadir(each) for each, _ in marked_hashes(self._root / name)))
        return {name: dict(counts) for name, counts in found.items() if counts is not None}

    def quarantined(self) -> dict[str, object]:
        """Returns the number of quarantined items by kind. Objects are counted both in total and by policy index."""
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
