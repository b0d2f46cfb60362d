"""The file system of servers and daemons, whose disk calls run in the threads of each drive (device_threads.py).

A thread unblocks the hub before it waits for a sync, a lock or data that is not in memory. Related syncs are submitted
together.
"""

import os
import threading
import time
import weakref
from collections import deque
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass

from objstore.core.errors import LockTimeout
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sync import sync_all
from objstore.runtime.host.kernel import read_cached
from objstore.runtime.host.thread_speed import thread_speed

_QUEUES_KEPT = 64
"""The number of in-process locks that outlive their use, because the same paths are soon locked again."""
_LOCK_STEP_S = 0.1
"""A wait for a lock is counted in such steps, so that it leaves out the time in which the process could not run."""
SLOW_TO_FREE_BYTES = 8 << 20
"""Freeing the blocks of a file can take a millisecond for each MiB."""
_FREED_AT_ONCE = 16
_SPARE_SHARE = 0.1
"""On a drive with less free space, the next write may need the space of a discarded file."""


class GreenFs(Fs):
    def __init__(self) -> None:
        super().__init__(_pause)
        self._queues: weakref.WeakValueDictionary[str, threading.Lock] = weakref.WeakValueDictionary()
        self._recent_queues: deque[threading.Lock] = deque(maxlen=_QUEUES_KEPT)
        self._queues_lock = threading.Lock()
        self._freeing = threading.Semaphore(_FREED_AT_ONCE)

    def read_at(self, fd: int, count: int, offset: int) -> bytes:
        buffer = bytearray(count)
        try:
            if read_cached(fd, memoryview(buffer), offset) == count:
                return bytes(buffer)
            green.release_hub()
        except BlockingIOError:
            green.release_hub()
        except OSError:
            pass  # Not every file system has non-blocking reads, and any other error will recur.
        return os.pread(fd, count, offset)

    def sync(self, fd: int) -> None:
        green.release_hub()
        super().sync(fd)

    def sync_data(self, fd: int) -> None:
        green.release_hub()
        super().sync_data(fd)

    def sync_together(self, fds: Sequence[int]) -> None:
        if fds:
            green.release_hub()
            sync_all(fds)

    def sync_with_directory(self, fd: int, directory: str) -> None:
        directory_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            self.sync_together((fd, directory_fd))
        finally:
            os.close(directory_fd)

    def sync_directory(self, path: str) -> None:
        self.sync_directories((path,))

    def sync_directories(self, paths: Sequence[str]) -> None:
        fds: list[int] = []
        try:
            for path in paths:
                fds.append(os.open(path, os.O_RDONLY | os.O_DIRECTORY))
            self.sync_together(fds)
        finally:
            for fd in fds:
                os.close(fd)

    def discard(self, path: str) -> None:
        """Holds a large file open while its name is removed. The kernel frees it when another thread closes it."""
        fd = self._hold_if_slow_to_free(path)
        try:
            self.unlink(path)
        finally:
            if fd is not None:
                self._free_later(fd)

    def _hold_if_slow_to_free(self, path: str) -> int | None:
        with suppress(OSError):  # unlink() reports an error that matters.
            if os.lstat(path).st_size >= SLOW_TO_FREE_BYTES:
                free_bytes, total_bytes = self.free_space(path)
                if free_bytes >= _SPARE_SHARE * total_bytes:
                    return os.open(path, os.O_PATH | os.O_CLOEXEC)
        return None

    def _free_later(self, fd: int) -> None:
        """Closes a file in a new thread, or in this one if too many are being freed."""

        def free() -> None:
            os.close(fd)
            self._freeing.release()

        if self._freeing.acquire(blocking=False):
            try:
                return threading.Thread(target=free, daemon=True).start()
            except RuntimeError:  # No thread can be started.
                self._freeing.release()
        os.close(fd)

    def lock(self, path: str, timeout_s: float) -> AbstractContextManager[None]:
        lock = super().lock(path, timeout_s)
        if not green.is_in_pool():
            return lock
        with self._queues_lock:
            queue = self._queues.get(path)
            if queue is None:
                queue = self._queues[path] = threading.Lock()
                self._recent_queues.append(queue)
        return _QueuedLock(queue, lock, path, timeout_s)


@dataclass(slots=True)
class _QueuedLock:
    """Queues this process's threads for a lock, so that they do not poll for a file lock that one of them holds."""

    queue: threading.Lock
    file_lock: AbstractContextManager[None]
    path: str
    timeout_s: float

    def __enter__(self) -> None:
        if not self.queue.acquire(False):
            green.release_hub()
            left_s = self.timeout_s
            while not self.queue.acquire(timeout=min(self.timeout_s, _LOCK_STEP_S)):
                if (left_s := left_s - _LOCK_STEP_S * thread_speed()) <= 0:
                    raise LockTimeout(self.path, self.timeout_s)
        try:
            self.file_lock.__enter__()
        except BaseException:
            self.queue.release()
            raise

    def __exit__(self, *_: object) -> None:
        try:
            self.file_lock.__exit__(None, None, None)
        finally:
            self.queue.release()


def _pause(seconds: float) -> None:
    if green.is_in_pool():
        green.release_hub()
        time.sleep(seconds)
    else:
        green.sleep(seconds)
