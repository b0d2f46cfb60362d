"""Which drives fail together, because they are on one file system or disk. Pure.

A drive whose disks are unknown may share them with any other drive of its machine, so all those drives count as one.
"""

from collections.abc import Hashable, Mapping
from typing import NamedTuple


class DriveDisks(NamedTuple):
    """The hardware below a drive.

    host: The ID of the running kernel, which all containers of a machine share.
    names: The disks on which the drive depends, by their names on that host. There are none if they are unknown.
    """

    host: str
    names: frozenset[str]


def disk_groups[K: Hashable](addresses: Mapping[K, str], disks: Mapping[K, DriveDisks]) -> list[set[K]]:
    """Returns the groups of two or more drives that count as one.

    addresses: The IP address of each drive to consider.
    disks: The hardware of the drives that have reported it.
    """
    host_at = {address: disks[drive].host for drive, address in addresses.items() if drive in disks}
    hosts = {drive: disks[drive].host if drive in disks else host_at.get(ip, ip) for drive, ip in addresses.items()}
    unchecked = {host for drive, host in hosts.items() if drive not in disks or not disks[drive].names}
    by_disk: dict[tuple[str, str], set[K]] = {}
    for drive, host in hosts.items():
        for name in ("",) if host in unchecked else disks[drive].names:
            by_disk.setdefault((host, name), set()).add(drive)
    # A volume that spans two disks joins their groups.
    group_of: dict[K, set[K]] = {}
    for drives in by_disk.values():
        joined = drives.union(*(group_of.get(drive, ()) for drive in drives))
        group_of |= dict.fromkeys(joined, joined)
    return [group for group in {id(each): each for each in group_of.values()}.values() if len(group) > 1]
