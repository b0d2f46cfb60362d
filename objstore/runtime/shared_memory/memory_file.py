"""An anonymous file in memory, which its owner maps and which another process of the same user can write to.

The other process opens it through /proc, so the kernel decides whether it may. The file's random name proves that it is
the intended one, and not whatever a process with the same pid has open on another machine or in another container.
"""

from __future__ import annotations

import mmap
import os
import re
import secrets
import weakref

from objstore.runtime.host.kernel import memfd_create, replace_mapping, use_huge_pages

_PREFIX = "objstore-"
_ADDRESS = re.compile(r"([0-9]{1,10})/([0-9]{1,10})/([0-9a-f]{32})")


class SharedMemoryFile:
    """A file in huge pages, because direct I/O from small ones is slower. It is closed with its last reference.

    address: The text that open_memory_file() takes.
    """

    def __init__(self, size_bytes: int) -> None:
        """Blocks. Raises OSError."""
        name = secrets.token_hex(16)
        fd = memfd_create(_PREFIX + name)
        self._close_fd = weakref.finalize(self, os.close, fd)
        self._close_fd.atexit = False
        os.ftruncate(fd, size_bytes)
        use_huge_pages(fd, size_bytes)
        self._region = mmap.mmap(-1, size_bytes, mmap.MAP_PRIVATE)
        replace_mapping(self._region, fd)
        self.view = memoryview(self._region).toreadonly()
        self.address = f"{os.getpid()}/{fd}/{name}"

    def close(self) -> None:
        """Closes and unmaps the file now. Remaining views read zeros, and another process keeps its own mapping."""
        self._close_fd()
        replace_mapping(self._region, None)


def open_memory_file(address: str, wanted_bytes: int) -> tuple[mmap.mmap, int] | None:
    """Maps up to wanted_bytes of another process's file for writing, and returns the mapping and the file's size.

    Returns None if the address names no such file within reach.
    """
    found = _ADDRESS.fullmatch(address)
    if found is None:
        return None
    link, target = f"/proc/{found[1]}/fd/{found[2]}", f"/memfd:{_PREFIX}{found[3]} (deleted)"
    try:
        if os.readlink(link) != target:
            return None
        # The owner may have reused the descriptor meanwhile. O_PATH holds on to a file without opening it.
        held = os.open(link, os.O_PATH)
        try:
            own_link = f"/proc/self/fd/{held}"
            if os.readlink(own_link) != target:
                return None
            size_bytes, flags = os.fstat(held).st_size, mmap.MAP_SHARED | mmap.MAP_POPULATE
            with open(own_link, "r+b", buffering=0) as file:
                return mmap.mmap(file.fileno(), min(size_bytes, wanted_bytes), flags), size_bytes
        finally:
            os.close(held)
    except OSError:
        return None
