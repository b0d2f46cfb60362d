"""Disk calls of servers and daemons: each runs in a native thread of its drive, behind the drive's circuit breaker.

The hub makes no call that can wait for a drive, so a hung drive occupies only its own threads (drive_health.py).

                  changes the disk: a started call is awaited      only reads: abandoned when the breaker opens
    short work    run_short()                                      read_short()
    long work     run(), start()                                   read()

Short work is a few system calls, as a rule on a warm cache. The hub blocks for it, for HOLD_S at most or until the
thread starts to wait for a sync or a lock. The thread then does not compete for the interpreter's lock after each
system call, which would cost more than the work. Short reads, short writes and long work have separate threads, so
that a cached read never queues behind syncs.

All of these raise DeviceUnavailable while the drive is out of service. In a thread of a pool they call the function
directly. A function may be given the name of a drive or, without `root`, its absolute path.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from typing import ParamSpec, TypeVar

from objstore.core.errors import DeviceUnavailable
from objstore.runtime import green
from objstore.runtime.drive_health import DRIVES, Call, Drive
from objstore.runtime.green import Job, ThreadPool, monotonic

P = ParamSpec("P")
T = TypeVar("T")

SHORT_THREADS = 32
"""For the short reads of a drive, and as many for its short writes; started on demand. A small write keeps its thread
during its syncs, so this bounds the writes that can share a commit of the file system's journal."""
HOLD_S = 0.003
NO_HOLD_S = 0.05
"""After the hub has blocked for HOLD_S in vain, it does not block for that drive for this long: a drive that has to
seek takes at most 6 % of the hub's time."""


class _Threads:
    """The threads of one drive. drive: None for the threads that serve all names that are not drives."""

    __slots__ = ("drive", "long", "reads", "writes", "hold_from")

    def __init__(self, drive: Drive | None, size: int) -> None:
        self.drive = drive
        self.long = ThreadPool(size)
        self.reads = ThreadPool(SHORT_THREADS)
        self.writes = ThreadPool(SHORT_THREADS)
        self.hold_from = 0.0


class DeviceThreads:
    """size: threads of each drive for long work. root: the directory that holds the drives (Devices.root)."""

    def __init__(self, size: int, root: str = "") -> None:
        self._size = size
        self._root = root
        self._threads: dict[str, _Threads] = {}
        self._of_no_drive = _Threads(None, size)

    def run(self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call a function in a thread of the drive and wait for it (green)."""
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self.start(device, function, *args, **kwargs).join()

    def start(self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> Job[T]:
        """As run(), without waiting yet."""
        return self._start(device, partial(function, *args, **kwargs), Call(), is_short=False)

    def read(self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """As run(), for a function that may go on after its caller has left: it changes nothing but caches, and
        under locks of its own."""
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(device, partial(function, *args, **kwargs), Call(is_read=True), is_short=False).join()

    def run_short(self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(device, partial(function, *args, **kwargs), Call(), is_short=True).join()

    def read_short(self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(
            device, partial(function, *args, **kwargs), Call(is_read=True, is_timed=True), is_short=True
        ).join()

    def open_short(self, device: str, function: Callable[[], T], close: Callable[[T], object]) -> T:
        """As read_short(), for a result that has to be closed: if the caller has left, close() gets it."""
        if green.is_in_pool():
            return function()
        job = self._start(device, function, Call(is_read=True, is_timed=True), is_short=True)
        try:
            return job.join()
        except BaseException:
            job.discard(lambda value: self.release_later(device, partial(close, value)))
            raise

    def check(self, device: str) -> None:
        """Raises DeviceUnavailable while the drive is out of service."""
        drive = self._of(device).drive
        if drive is not None:
            drive.check()

    def release(self, device: str, close: Callable[[], object]) -> None:
        """Close something that is open on a drive; closing can wait for the disk too. Never refused: while the drive
        is out of service, this returns at once and close() runs when a thread is free."""
        if green.is_in_pool():
            close()
            return
        job = self._start(device, close, Call(is_cleanup=True), is_short=True)
        drive = self._of(device).drive
        if (drive is None or not drive.problem) and green.may_wait():
            with suppress(DeviceUnavailable, OSError):
                job.join()

    def release_later(self, device: str, close: Callable[[], object]) -> None:
        """As release(), without waiting."""
        self._of(device).reads.start(close)

    @contextmanager
    def holding(self, device: str, manager: AbstractContextManager[T]) -> Iterator[T]:
        """Enter and leave a context manager, such as a file lock, in the drive's threads."""
        value = self.run_short(device, manager.__enter__)
        try:
            yield value
        finally:
            self.release(device, partial(manager.__exit__, None, None, None))

    def _start(self, device: str, function: Callable[[], T], call: Call, *, is_short: bool) -> Job[T]:
        threads = self._of(device)
        drive = threads.drive
        if drive is not None and not call.is_cleanup:
            drive.check()
        # A lock is not released by the threads that may all be waiting for it.
        short = threads.reads if call.is_read or call.is_cleanup else threads.writes
        if not is_short:
            job = threads.long.start(function)
        elif monotonic() < threads.hold_from or short.busy >= SHORT_THREADS:
            job = short.start(function)
        else:
            job, is_in_time = short.start_holding(function, HOLD_S)
            if not is_in_time:
                threads.hold_from = monotonic() + NO_HOLD_S
        if drive is not None:
            drive.track(job, call)
        return job

    def _of(self, device: str) -> _Threads:
        threads = self._threads.get(device)
        if threads is None:
            drive = None if self._root and "/" in device else DRIVES.find(os.path.join(self._root, device))
            if drive is None:
                return self._of_no_drive
            threads = self._threads.setdefault(device, _Threads(drive, self._size))
        return threads
