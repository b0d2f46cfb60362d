"""Sequential reads of a file that reach a hard disk in large pieces.

By default, the kernel reads 128 KiB ahead. Concurrent transfers then take turns after each such piece, and the drive
spends most of its time seeking. A file that has made its reader wait for a seek is therefore requested WINDOW_BYTES at
a time. Other files are left to the kernel, because requested pages cost three times as much CPU time.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from time import monotonic

from objstore.runtime.disk import waits

WINDOW_BYTES = 4 << 20
"""A hard disk transfers this much in the time of three seeks."""
SEEK_S = 0.003
_ADVICE_BYTES = 512 << 10
"""The kernel cuts each advice down to the drive's largest request."""


class ReadAhead:
    """The reads of one file, which run in threads of its drive, one at a time. Without `fd`, nothing is requested.

    wanted_stop: The offset up to which the file will be read, if that takes several walks.
    """

    __slots__ = ("_fd", "_is_slow", "_requested", "wanted_stop")

    def __init__(self, fd: int | None, wanted_stop: int = 0) -> None:
        self.wanted_stop = wanted_stop
        self._fd = fd
        self._is_slow = False
        self._requested = range(0)

    def walk(self, start: int, stop: int, read: Callable[[int], int]) -> int:
        """Calls read() with consecutive offsets until `stop`, or until it returns 0. Returns the offset reached.

        read: Returns the number of bytes that it has read.
        """
        offset, wanted_stop = start, max(stop, self.wanted_stop)
        fd = self._fd if wanted_stop - start > _ADVICE_BYTES else None
        blocks, idle_s = (0, 0.0) if fd is None else (waits.blocks_read(), waits.idle_s())
        while offset < stop:
            began_s = monotonic()
            if not (count := read(offset)):
                break
            offset += count
            if fd is None:
                continue
            if not self._is_slow and monotonic() - began_s > SEEK_S:
                self._is_slow = waits.blocks_read() > blocks and waits.idle_s() - idle_s > SEEK_S
            if self._is_slow:
                self._request(fd, offset, wanted_stop)
        return offset

    def pread(self, read: Callable[[int, int], bytes], count: int, offset: int) -> bytes:
        """Calls read(count, offset) as the only step of a walk."""
        found = [b""]

        def step(at: int) -> int:
            found[0] = read(count, at)
            return len(found[0])

        self.walk(offset, offset + 1, step)
        return found[0]

    def _request(self, fd: int, offset: int, wanted_stop: int) -> None:
        """Requests the next window when half of the last one has been read, so that the drive works meanwhile."""
        first = self._requested.stop if offset in self._requested else offset
        if first - offset > WINDOW_BYTES // 2:
            return
        stop = max(first, min(wanted_stop, first + WINDOW_BYTES))
        self._requested = range(offset, stop)
        with suppress(OSError):  # The reads report whatever is wrong.
            for start in range(first, stop, _ADVICE_BYTES):
                os.posix_fadvise(fd, start, min(_ADVICE_BYTES, stop - start), os.POSIX_FADV_WILLNEED)
