"""Which folders draw on the same free space, and which files would not free theirs.

Device numbers do not tell: each subvolume of Btrfs and each dataset of ZFS has its own.
"""

import fcntl
import os
import re
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple, Self

from objstore.runtime.disk import presence

MOUNTS = Path("/proc/self/mountinfo")
_WITH_SHARED_EXTENTS = frozenset({"bcachefs", "btrfs", "ocfs2", "xfs"})
_FIEMAP, _LAST, _SHARED = 0xC020660B, 0x1, 0x2000
_REQUEST, _EXTENT = struct.Struct("=QQIII4x"), struct.Struct("=Q8xQ16xI12x")
_EXTENTS_AT_ONCE = 64


class SpacePool(NamedTuple):
    """The space behind a folder.

    name: It is equal for all folders that draw on the same space.
    kind: The type of the file system.
    has_snapshots: The folder's dataset of ZFS has snapshots. ZFS does not show which blocks they keep.
    """

    name: str
    kind: str
    has_snapshots: bool = False

    @classmethod
    def of(cls, folder: Path, mounts: Path = MOUNTS) -> Self:
        """Raises OSError."""
        real, found = folder.resolve(), list[tuple[Path, str, str, str]]()
        for line in os.fsdecode(mounts.read_bytes()).split("\n")[:-1]:
            _, _, device, _, point, *_, kind, source, _ = map(_unescaped, line.split(" "))
            if real.is_relative_to(point):
                found.append((Path(point), device, kind, source))
        if not found:  # The root of a chroot is not listed.
            return cls(str(real.stat().st_dev), "")
        place, device, kind, source = max(reversed(found), key=lambda each: len(each[0].parts))
        if kind == "zfs":
            return cls(source.partition("/")[0], kind, bool(presence.matching(place / ".zfs/snapshot", "*")))
        return cls(device, kind)

    def freed_bytes(self, file: str) -> int:
        """Returns the space that the removal of a file would free. Raises OSError."""
        status = os.lstat(file)
        if status.st_nlink > 1 or self.has_snapshots:
            return 0
        shared_bytes = sum(_shared_extents(file)) if self.kind in _WITH_SHARED_EXTENTS else 0
        return max(status.st_blocks * 512 - shared_bytes, 0)


def _shared_extents(path: str) -> Iterator[int]:
    """Yields the size of each extent that a snapshot or another file has too."""
    with open(path, "rb", buffering=0) as file:
        offset, flags = 0, 0
        while not flags & _LAST:
            request = _REQUEST.pack(offset, (1 << 63) - 1 - offset, 0, 0, _EXTENTS_AT_ONCE)
            buffer = bytearray(request + bytes(_EXTENT.size * _EXTENTS_AT_ONCE))
            fcntl.ioctl(file, _FIEMAP, buffer)
            if not (count := _REQUEST.unpack_from(buffer)[3]):
                return
            for start, size_bytes, flags in _EXTENT.iter_unpack(buffer[_REQUEST.size :][: count * _EXTENT.size]):
                offset = start + size_bytes
                if flags & _SHARED:
                    yield size_bytes


def _unescaped(field: str) -> str:
    """The kernel writes white space and backslashes in octal."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), field)
