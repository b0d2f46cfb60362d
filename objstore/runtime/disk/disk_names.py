"""The names of the disks below a drive, which show whether two drives would fail together (core/disks.py)."""

import os
from contextlib import suppress
from pathlib import Path

from objstore.core.disks import DriveDisks
from objstore.runtime.disk.shared_space import SpacePool
from objstore.runtime.host.block_devices import mount_of, whole_disks

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


def drive_disks(path: Path) -> DriveDisks:
    """Returns disk_names() with the ID of this host. It raises nothing, but blocks for as long as the drive stalls."""
    host, names = "", frozenset[str]()
    with suppress(OSError):
        host = _BOOT_ID.read_text().strip()
        names = disk_names(path)
    return DriveDisks(host, names)


def disk_names(path: Path, root: Path = Path("/")) -> frozenset[str]:
    """Returns names that are equal for all directories of this machine that depend on the same disk.

    A pool of ZFS and a tmpfs count as one disk each. The result is empty if the file system hides its disks, as NFS,
    FUSE and a container's overlay do. The arguments and errors are those of hardware_of().
    """
    _, block = mount_of(path, root)
    if block is None:
        pool = SpacePool.of(path, root / "proc/self/mountinfo")
        return frozenset([f"{pool.kind}:{pool.name}"] if pool.kind in ("zfs", "tmpfs") else [])
    # The mount table names only one of the devices of a Btrfs.
    members = [each for own in root.glob(f"sys/fs/btrfs/*/devices/{block.name}") for each in own.parent.iterdir()]
    disks = {disk for member in members or [block] for disk in whole_disks(member.resolve(strict=True))}
    found = [_names_of_disk(disk, root) for disk in disks]
    return frozenset().union(*found) if all(found) else frozenset()


def _names_of_disk(disk: Path, root: Path) -> frozenset[str]:
    """Follows a loop device to its file, which a container may be unable to see."""
    try:
        image = Path(os.fsdecode((disk / "loop/backing_file").read_bytes().removesuffix(b"\n")))
    except FileNotFoundError:
        return frozenset([disk.name])
    with suppress(FileNotFoundError, PermissionError):
        return disk_names(image, root)
    return frozenset()
