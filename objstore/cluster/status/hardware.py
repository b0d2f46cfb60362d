"""The mount point, model and serial number of each drive, by which an operator finds a failed one.

A dead or unmounted drive no longer tells them, so the node records them while the drive is usable
(admin/node/drive_keeper.py). They are in hardware.recon in its recon cache:

    {"<drive>": {"mount_point": "/mnt/b", "disks": [{"device": "/dev/sdb", "model": "…", "serial": "…"}]}}
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from objstore.backend.daemon import recon
from objstore.runtime.host.block_devices import DriveHardware, PhysicalDisk, hardware_of

RECON_KIND = "hardware"
DRIVES_SHOWN = 5


class HardwareRecorder:
    """Keeps the record of one drive up to date. While the same file system stays in use, that costs one stat()."""

    def __init__(self, drive: Path, cache: Path) -> None:
        self._drive = drive
        self._file = recon.recon_file(cache, RECON_KIND)
        self._recorded: tuple[int, int] | None = None

    def observe(self, *, is_usable: bool) -> None:
        """Records the hardware of a usable drive. After an error, the next call tries again."""
        if not is_usable:
            self._recorded = None  # A replacement often gets the same device number.
            return
        with suppress(OSError):
            status = os.stat(self._drive)
            if self._recorded != (identity := (status.st_dev, status.st_ino)):
                recon.merge(self._file, {self._drive.name: hardware_to_json(hardware_of(self._drive))})
                self._recorded = identity


def recorded_hardware(cache: Path) -> dict[str, DriveHardware]:
    """Returns the records of a node by drive, or {} if they cannot be read."""
    try:
        entries = recon.read(recon.recon_file(cache, RECON_KIND))
    except OSError:
        return {}
    return {drive: found for drive, entry in entries.items() if (found := _parsed(entry))}


def hardware_to_json(hardware: DriveHardware | None) -> dict[str, Any] | None:
    if hardware is None:
        return None
    return {"mount_point": hardware.mount_point, "disks": [disk._asdict() for disk in hardware.disks]}


def failed_drive_lines(report: Mapping[str, Any]) -> list[str]:
    """Returns the lines of `objstore status` for the failed drives whose hardware is known."""
    lines = [
        f"Failed:   drive {row['node']}/{row['drive']} was last seen at {_described(hardware)}"
        for row in report.get("failed_drives", ())
        if (hardware := _parsed(row["hardware"]))
    ]
    more = [f"Failed:   {len(lines) - DRIVES_SHOWN} more; --json lists them all"] if len(lines) > DRIVES_SHOWN else []
    return [line if line.isprintable() else repr(line)[1:-1] for line in lines[:DRIVES_SHOWN]] + more


def _described(hardware: DriveHardware) -> str:
    def described(disk: PhysicalDisk) -> str:
        known = {"model": disk.model, "serial number": disk.serial}
        return ", ".join([f"on {disk.device}", *(f"{name} {value}" for name, value in known.items() if value)])

    return f"{hardware.mount_point} {'; '.join(map(described, hardware.disks))}".rstrip()


def _parsed(entry: Any) -> DriveHardware | None:
    """Returns None for an entry that is missing or malformed."""
    try:
        disks = (PhysicalDisk(*(str(disk[name]) for name in PhysicalDisk._fields)) for disk in entry["disks"])
        return DriveHardware(str(entry["mount_point"]), tuple(disks))
    except KeyError, TypeError:
        return None
