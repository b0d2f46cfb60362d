"""Dedicated file systems for a node's drive, which tests can unmount, fill, or make return EIO. Requires root.

with Mount(image_directory, point, "ext4", size_bytes) as disk:
    disk.unmount(); disk.mount()
    disk.lose_the_blocks_of(file)    reading the file returns EIO, as on a drive with bad blocks
"""

import itertools
import os
import shutil
import subprocess
import threading
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.packages import programs


class CannotMount(pytest.skip.Exception):
    """Mounting is not possible here, for the given reason. A test that does not catch this is skipped."""


class Mount:
    """A file system at `point`, which is created if necessary.

    kind: tmpfs, which loses its data when unmounted, or ext4 on a loop device, whose image is kept. For any
        other kind, the caller creates the image.
    inodes: The number of inodes of a tmpfs.
    """

    def __init__(self, images: Path, point: Path, kind: str, size_bytes: int, inodes: int = 0) -> None:
        self.point = point
        self._kind = kind
        self._size_bytes = size_bytes
        self._inodes = inodes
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
        quiet = ["-O", "^has_journal", "-E", "lazy_itable_init=0"]
        # Blocks have the size that they have on a drive. With the 1 KiB that mkfs gives a small image, SQLite allocates
        # only a part of each page that it maps (doc/formats/packed.md).
        _run([str(maker), "-q", "-b", "4096", *quiet, "-m", "0", str(self.image)])

    def mount(self) -> None:
        if self._kind == "tmpfs":
            options = f"size={self._size_bytes}" + (f",nr_inodes={self._inodes}" if self._inodes else "")
            _run(["mount", "-t", "tmpfs", "-o", options, "none", str(self.point)])
        else:
            options = "loop,errors=continue" if self._kind == "ext4" else "loop"
            _run(["mount", "-o", options, str(self.image), str(self.point)])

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


class Filler:
    """Another program, which takes all free "blocks" or "inodes" of file systems, and whatever becomes free later."""

    def __init__(self, points: Iterable[Path], takes: str = "blocks") -> None:
        self._directories = [point / "filler" for point in points]
        self._take = {"blocks": self._take_blocks, "inodes": self._take_inodes}[takes]
        self._numbers = itertools.count()
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._keep_full)

    def __enter__(self) -> Filler:
        for directory in self._directories:
            directory.mkdir()
        self._fill()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()
        for directory in self._directories:
            shutil.rmtree(directory)

    def _keep_full(self) -> None:
        while not self._done.wait(0.005):
            self._fill()

    def _fill(self) -> None:
        for directory in self._directories:
            self._take(directory)

    def _take_blocks(self, directory: Path) -> None:
        with open(directory / "blocks", "ab", buffering=0) as file:
            for block in (bytes(1 << 18), bytes(1024)):
                with suppress(OSError):
                    while True:
                        file.write(block)

    def _take_inodes(self, directory: Path) -> None:
        with suppress(OSError):
            while True:
                (directory / str(next(self._numbers))).touch()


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
