"""The state of rate limits, in memory that all workers of a node share.

Nothing is locked, so that a stopped worker cannot block the others. If two workers charge one limit within the same
fraction of a microsecond, one charge is lost. Each value is aligned and eight bytes wide.
"""

import hashlib
import mmap
import zlib

from objstore.runtime.shared_memory.rows import Row

_CELLS = 1 << 15
_PROBES = 256
_MARKS = 1 << 14


class SharedPacing:
    """The table, which must be created before the workers are forked. Only the pages in use take memory."""

    def __init__(self) -> None:
        self._owners = memoryview(mmap.mmap(-1, 8 * _CELLS)).cast("Q")
        self._cells = memoryview(mmap.mmap(-1, 8 * _CELLS)).cast("d")
        self._marks = memoryview(mmap.mmap(-1, 8 * _MARKS)).cast("Q")

    def cell(self, name: str) -> Row:
        """Returns the number that belongs to a name in all workers, and is 0 at first.

        A name keeps its cell until the supervisor ends. If the table is full, the cell is private to this process.
        """
        owner = 1 | int.from_bytes(hashlib.blake2b(_encoded(name), digest_size=8).digest())
        for probe in range(_PROBES):
            index = ((owner >> 1) + probe) % _CELLS
            if self._owners[index] in (0, owner):
                self._owners[index] = owner
                return self._cells[index : index + 1]
        return memoryview(bytearray(8)).cast("d")

    def mark(self, text: str) -> None:
        """Remembers a text, until another one needs its place."""
        digest = zlib.crc32(_encoded(text))
        self._marks[digest % _MARKS] = digest + 1

    def take_mark(self, text: str) -> bool:
        """Returns whether a text is remembered, and forgets it."""
        digest = zlib.crc32(_encoded(text))
        if self._marks[digest % _MARKS] != digest + 1:
            return False
        self._marks[digest % _MARKS] = 0
        return True


def _encoded(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


_shared: SharedPacing | None = None


def create() -> SharedPacing:
    """Returns this process's table, which the first call creates."""
    global _shared
    if _shared is None:
        _shared = SharedPacing()
    return _shared
