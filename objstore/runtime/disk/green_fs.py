"""The file system of servers and daemons, whose disk calls run in the threads of each drive (device_threads.py).

A thread unblocks the hub before it waits for a sync, a lock or data that is not in memory. Related syncs are submitted
together.
"""

from __future__ import annotations

import os
import threading
import time
import weakref
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager

from objstore.core.errors import LockTimeout
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sync import sync_all
from objstore.runtime.host.kernel import read_cached


class GreenFs(Fs):
    def __init__(self) -> None:
        super().__init__(_pause)
        self._queues: weakref.WeakValueDictionary[str, _Queue] = weakref.WeakValueDictionary()
        self._queues_lock = threading.Lock()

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

    def lock(self, path: str, timeout_s: float) -> AbstractContextManager[None]:
        lock = super().lock(path, timeout_s)
        return self._queued(lock, path, timeout_s) if green.is_in_pool() else lock

    @contextmanager
    def _queued(self, lock: AbstractContextManager[None], path: str, timeout_s: float) -> Iterator[None]:
        """Queues this process's threads for a lock, so that they do not poll for a file lock that one of them holds."""
        with self._queues_lock:
            queue = self._queues.get(path)
            if queue is None:
                queue = self._queues[path] = _Queue()
        if not queue.lock.acquire(blocking=False):
            green.release_hub()
            if not queue.lock.acquire(timeout=timeout_s):
                raise LockTimeout(path, timeout_s)
        try:
            with lock:
                yield
        finally:
            queue.lock.release()


class _Queue:
    """The in-process lock of one path. It exists only while a thread holds it or waits for it."""

    __slots__ = ("lock", "__weakref__")

    def __init__(self) -> None:
        self.lock = threading.Lock()


def _pause(seconds: float) -> None:
    if green.is_in_pool():
        green.release_hub()
        time.sleep(seconds)
    else:
        green.sleep(seconds)
