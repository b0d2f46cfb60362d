"""Dedicated file systems for a node's drive, which tests can unmount, fill, or make return EIO. Requires root.

with Mount(image_directory, point, "ext4", size_bytes) as disk:
    disk.unmount(); disk.mount()
    disk.lose_the_blocks_of(file)    reading the file returns EIO, as on a drive with bad blocks
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.support.packages import programs


class CannotMount(pytest.skip.Exception):
    """Mounting is not possible here, for the given reason. A test that does not catch this is skipped."""


class Mount:
    """A file system at `point`, which is created if necessary.

    kind: tmpfs, which loses its data when unmounted, or ext4 on a loop device, whose image is kept.
    """

    def __init__(self, images: Path, point: Path, kind: str, size_bytes: int) -> None:
        self.point = point
        self._kind = kind
        self._size_bytes = size_bytes
        self.image = images / f"{point.name}-{point.parent.name}.img"

    def __enter__(self) -> Mount:
        if os.geteuid() != 0:
            raise CannotMount("only root may mount file systems: run this as root")
        self.point.mkdir(parents=True, exist_ok=True)
        if self._kind == "ext4":
            self.make_anew()
        self.mount()
        return self

    def __exit__(self, *_: object) -> None:
        if os.path.ismount(self.point):
            self.unmount()

    def make_anew(self) -> None:
        """Creates an empty file system, as on a replaced drive. It must not be mounted."""
        maker = programs({"mkfs.ext4": "e2fsprogs"})["mkfs.ext4"]
        self.image.unlink(missing_ok=True)
        with open(self.image, "wb") as image:
            image.truncate(self._size_bytes)
        # Without a journal and lazy table initialization, nothing writes to the file system in the background.
        _run([str(maker), "-q", "-O", "^has_journal", "-E", "lazy_itable_init=0", "-m", "0", str(self.image)])

    def mount(self) -> None:
        if self._kind == "tmpfs":
            _run(["mount", "-t", "tmpfs", "-o", f"size={self._size_bytes}", "none", str(self.point)])
        else:
            _run(["mount", "-o", "loop,errors=continue", str(self.image), str(self.point)])

    def unmount(self) -> None:
        """Unmounts immediately, even with open files, as when a drive is pulled."""
        _run(["umount", "--lazy", str(self.point)])

    def lose_the_blocks_of(self, file: Path) -> None:
        """Makes reads of this file return EIO, by shrinking the device so that it ends before the file's blocks."""
        first = _first_byte_on_device(file)
        os.sync()
        with open(file, "rb") as opened:
            os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        with open(self.image, "r+b") as image:
            image.truncate(first)


def _first_byte_on_device(file: Path) -> int:
    """Returns the offset of the file's first extent, using FIEMAP."""
    import array
    import fcntl
    import struct

    request = array.array("B", struct.pack("=QQLLLL", 0, (1 << 64) - 1, 1, 0, 1, 0) + bytes(56))
    with open(file, "rb") as opened:
        fcntl.ioctl(opened.fileno(), 0xC020660B, request)
    physical: int = struct.unpack_from("=QQ", request, 32)[1]
    return physical


def _run(command: list[str]) -> None:
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    if done.returncode != 0:
        raise CannotMount(f"{' '.join(command)}: {done.stderr.strip()}")
