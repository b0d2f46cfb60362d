"""An anonymous file in memory, which its owner maps and which another process of the same user can map too.

The other process opens it through /proc, so the kernel decides whether it may. The file's random name proves that it is
the intended one, and not whatever a process with the same pid has open on another machine or in another container.
"""

import mmap
import os
import re
import secrets
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Self

from objstore.runtime.host.kernel import memfd_create, replace_mapping, use_huge_pages

_PREFIX = "objstore-"
_MAP_FLAGS = mmap.MAP_SHARED | mmap.MAP_POPULATE
_ADDRESS = re.compile(r"([0-9]{1,10})/([0-9]{1,10})/([0-9a-f]{32})")


class SharedMemoryFile:
    """A file in huge pages, because direct I/O from small ones is slower. It is closed with its last reference.

    address: The text that open_memory_file() and read_memory_file() take.
    """

    def __init__(self, size_bytes: int) -> None:
        """Blocks. Raises OSError."""
        name = secrets.token_hex(16)
        fd = memfd_create(_PREFIX + name)
        self._close_fd = weakref.finalize(self, os.close, fd)
        self._close_fd.atexit = False
        self._fd = fd
        self.address = f"{os.getpid()}/{fd}/{name}"
        self.grow(size_bytes)

    def grow(self, size_bytes: int) -> Self:
        """Enlarges the file, and keeps its pages but not their content. Blocks. Raises OSError."""
        os.ftruncate(self._fd, size_bytes)
        use_huge_pages(self._fd, size_bytes)
        self._region = mmap.mmap(-1, size_bytes, mmap.MAP_PRIVATE)
        replace_mapping(self._region, self._fd)
        self.size_bytes = size_bytes
        self.writable_view = memoryview(self._region)
        self.view = self.writable_view.toreadonly()
        return self

    @property
    def is_closed(self) -> bool:
        return not self._close_fd.alive

    def close(self) -> None:
        """Closes and unmaps the file now. Remaining views read zeros, and another process keeps its own mapping."""
        self._close_fd()
        replace_mapping(self._region, None)


def open_memory_file(address: str, wanted_bytes: int) -> tuple[mmap.mmap, int] | None:
    """Maps up to wanted_bytes of another process's file for writing, and returns the mapping and the file's size.

    Returns None if the address names no such file within reach.
    """
    try:
        with _opened(address, os.O_RDWR) as (fd, size_bytes):
            return mmap.mmap(fd, min(size_bytes, wanted_bytes), _MAP_FLAGS), size_bytes
    except OSError:
        return None


def read_memory_file(address: str, offset: int, size_bytes: int) -> mmap.mmap | None:
    """Maps a range of another process's file for reading. Returns None if the range is out of reach."""
    try:
        with _opened(address, os.O_RDONLY) as (fd, _):
            return mmap.mmap(fd, size_bytes, _MAP_FLAGS, mmap.PROT_READ, offset=offset)
    except OSError, OverflowError, ValueError:
        return None


@contextmanager
def _opened(address: str, flags: int) -> Iterator[tuple[int, int]]:
    """Provides a descriptor of the file with this address, and its size. Raises OSError."""
    found = _ADDRESS.fullmatch(address)
    if found is None:
        raise FileNotFoundError(address)
    link, target = f"/proc/{found[1]}/fd/{found[2]}", f"/memfd:{_PREFIX}{found[3]} (deleted)"
    if os.readlink(link) != target:
        raise FileNotFoundError(address)
    # The owner may have reused the descriptor meanwhile. O_PATH holds on to a file without opening it.
    held = os.open(link, os.O_PATH)
    try:
        own_link = f"/proc/self/fd/{held}"
        if os.readlink(own_link) != target:
            raise FileNotFoundError(address)
        fd = os.open(own_link, flags)
    finally:
        os.close(held)
    try:
        yield fd, os.fstat(fd).st_size
    finally:
        os.close(fd)
