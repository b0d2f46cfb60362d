"""A pool of files in memory (memory_file.py), which are reused because new pages cost more than filling them."""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from objstore.runtime import green
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile

KEPT_S = 5.0
"""The idle files are freed when none has been returned during a period of this length."""
RETRY_S = 60.0
"""The time for which a pool creates no file after the kernel has refused one."""
_CREATION_S = 0.25
"""The longest time for which an upload waits while the kernel looks for huge pages."""


class MemoryFilePool:
    """The files of one process, which have at most bytes_max in all. Only the hub's thread may use it."""

    def __init__(self, bytes_max: int, logger: logging.Logger) -> None:
        self._left_bytes = bytes_max
        """The size that further borrowers can get. The idle files are a part of it."""
        self._logger = logger
        self._idle: list[SharedMemoryFile] = []
        self._thread = green.ThreadPool(1)
        self._retry_at_s = 0.0
        self._cancel_expiry: Callable[[], None] = lambda: None

    @contextmanager
    def borrowed(self, size_bytes: int) -> Iterator[SharedMemoryFile | None]:
        """Provides a file of at least this size, or None if too many are in use or the kernel has none to give.

        The file is not reused if the block closes it or raises an error, because another process may still use it.
        """
        if size_bytes > self._left_bytes:
            yield None
            return
        file = self._take_idle(size_bytes)
        size_bytes = max(size_bytes, 0 if file is None else file.size_bytes)
        self._left_bytes -= size_bytes
        try:
            if file is None or file.size_bytes < size_bytes:
                smaller, file = file, None  # A thread may still be enlarging it after an error, so it is not closed.
                file = self._create(size_bytes, smaller)
            yield file
        except BaseException:
            if file is not None:
                file.close()  # The error's traceback would keep it until the next garbage collection.
            raise
        finally:
            self._left_bytes += size_bytes
        if file is not None and not file.is_closed:
            self._idle.append(file)
            self._cancel_expiry()
            self._cancel_expiry = green.call_after(KEPT_S, self._idle.clear)

    def _take_idle(self, size_bytes: int) -> SharedMemoryFile | None:
        """Removes the smallest idle file that has this size, or else the largest one."""
        self._idle.sort(key=_size_of)
        index = next((index for index, file in enumerate(self._idle) if file.size_bytes >= size_bytes), -1)
        return self._idle.pop(index) if self._idle else None

    def _create(self, size_bytes: int, smaller: SharedMemoryFile | None) -> SharedMemoryFile | None:
        if green.monotonic() < self._retry_at_s:
            return None
        while sum(map(_size_of, self._idle)) > self._left_bytes:
            self._idle.pop(0).close()
        is_queued = self._thread.busy > 0
        job = self._thread.start(SharedMemoryFile if smaller is None else smaller.grow, size_bytes)
        try:
            with green.deadline(_CREATION_S):
                return job.join()
        except OSError, green.TimedOut:
            job.cancel()
            # In a burst of uploads, the time runs out in the queue although the kernel has pages to give.
            if job.error is not None or not is_queued:
                if not self._retry_at_s:
                    reason = str(job.error or "no huge pages in time")
                    self._logger.info("reason=%r: large uploads use sockets while shared memory is unavailable", reason)
                self._retry_at_s = green.monotonic() + RETRY_S
            return None


def _size_of(file: SharedMemoryFile) -> int:
    return file.size_bytes
