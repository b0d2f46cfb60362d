"""The physical disks that hold a directory, as Linux describes them in sysfs and in udev's database.

The sources are those of lsblk, which container images often lack. No privileges are needed.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from objstore.runtime.host import procfs

TEXT_MAX = 100
_VPD_HEADER_BYTES = 4
"""In SCSI's page 0x80 of vital product data, the serial number follows a header of this size."""


class PhysicalDisk(NamedTuple):
    """device: Its name at the time of the inspection, such as /dev/sdb. A model or serial that is unknown is ""."""

    device: str
    model: str
    serial: str


class DriveHardware(NamedTuple):
    """disks: Several for RAID or LVM, and none if the file system has no block device, like ZFS, NFS and tmpfs."""

    mount_point: str
    disks: tuple[PhysicalDisk, ...]


def hardware_of(path: Path, root: Path = Path("/")) -> DriveHardware:
    """Inspects the file system of `path`. Blocks for as long as the drive stalls.

    Raises OSError, also if a disk has vanished while its file system is still mounted.
    root: The directory that has proc, sys and run.
    """
    point, block = mount_of(path, root)
    disks = {} if block is None else dict.fromkeys(whole_disks(block))
    return DriveHardware(point, tuple(_described(disk, root) for disk in disks))


def mount_of(path: Path, root: Path) -> tuple[str, Path | None]:
    """Returns the mount point, and the directory of the block device in sysfs if there is one."""
    real, number = Path(os.path.realpath(path)), os.stat(path).st_dev
    mounts = [(source, point) for source, point in procfs.mounts(root / "proc") if real.is_relative_to(point)]
    # Of several mounts at one point, the last hides the others.
    source, point = max(reversed(mounts), key=lambda mount: len(mount[1]), default=("", "/"))
    block = root / "sys/dev/block" / f"{os.major(number)}:{os.minor(number)}"
    if not os.major(number):  # Such a number belongs to no block device, but btrfs names one as its source.
        block = root / "sys/class/block" / Path(os.path.realpath(source)).name
        if not (source.startswith("/dev/") and block.exists()):
            return point, None
    return point, block.resolve(strict=True) if block.parent.exists() else None


def whole_disks(block: Path) -> Iterator[Path]:
    """Follows a partition to its disk, and a mapped device or an array to its members."""
    if (block / "partition").exists():
        yield from whole_disks(block.parent)
    elif members := sorted(block.glob("slaves/*")):
        for member in members:
            yield from whole_disks(member.resolve(strict=True))
    else:
        yield block


def _described(disk: Path, root: Path) -> PhysicalDisk:
    """Prefers udev's values, because the kernel shortens the model of a SATA disk to 16 characters."""
    udev: dict[str, str] = {}
    with suppress(OSError):
        for line in (root / "run/udev/data" / f"b{_text(disk / 'dev')}").read_text(errors="replace").splitlines():
            key, _, value = line.removeprefix("E:").partition("=")
            udev[key] = _printable(value)
    serial = (
        udev.get("ID_SCSI_SERIAL")
        or udev.get("ID_SERIAL_SHORT")
        or _text(disk / "device/serial")
        or _text(disk / "serial")
        or _text(disk / "device/vpd_pg80", _VPD_HEADER_BYTES)
    )
    model = udev.get("ID_MODEL", "").replace("_", " ") or _text(disk / "device/model")
    return PhysicalDisk(f"/dev/{disk.name}", model, serial)


def _text(path: Path, skipped_bytes: int = 0) -> str:
    try:
        return _printable(path.read_bytes()[skipped_bytes:].decode(errors="replace"))
    except OSError:
        return ""


def _printable(text: str) -> str:
    return " ".join("".join(filter(str.isprintable, text)).split())[:TEXT_MAX]
