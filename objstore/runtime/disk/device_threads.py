"""The native threads in which servers and daemons make the disk calls of each drive, behind its circuit breaker.

The hub makes no call that can wait for a drive, so a hung drive occupies only its own threads (drive_health.py).

                  changes the disk: a started call is awaited      only reads: abandoned when the breaker opens
    short work    run_short()                                      read_short()
    a batch       run_batch()
    long work     run(), start()                                   read()

Short work is a few system calls, usually on a warm cache. The hub blocks for it, for at most HOLD_S or until the thread
starts to wait for a sync or a lock. The thread then does not compete for the GIL after each system call, which would
cost more than the work. Short reads, short writes and long work have separate threads, so that a cached read never
queues behind syncs.

All of these methods raise DeviceUnavailable while the drive is out of service. In a thread of a pool they call the
function directly. They take the name of a drive or, without `root`, its absolute path.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial

from objstore.core.errors import DeviceUnavailable
from objstore.runtime import green
from objstore.runtime.disk.drive_health import DRIVES, DriveBreaker, DriveCall
from objstore.runtime.green import ThreadJob, ThreadPool, monotonic

SHORT_THREADS = 32
"""The number of threads for the short reads of a drive, and again for its short writes. They start on demand. A small
write keeps its thread during its syncs, so this limits how many writes can share one journal commit."""
HOLD_S = 0.003
NO_HOLD_S = 0.05
"""After the hub has blocked for HOLD_S in vain, it does not block for that drive for this long. A drive that has to
seek therefore takes at most 6 % of the hub's time."""


class _Threads:
    """The threads of one drive. `drive` is None for the threads that serve all names that are not drives."""

    __slots__ = ("drive", "long", "reads", "writes", "hold_from")

    def __init__(self, drive: DriveBreaker | None, size: int) -> None:
        self.drive = drive
        self.long = ThreadPool(size)
        self.reads = ThreadPool(SHORT_THREADS)
        self.writes = ThreadPool(SHORT_THREADS)
        self.hold_from = 0.0


class DeviceThreads:
    """The thread pools of all drives.

    size: The number of threads per drive for long work.
    root: The directory that contains the drives (Devices.root).
    """

    def __init__(self, size: int, root: str = "") -> None:
        self._size = size
        self._root = root
        self._threads: dict[str, _Threads] = {}
        self._of_no_drive = _Threads(None, size)

    def run[**P, T](self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function in a thread of the drive, and suspends the green thread until it returns."""
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self.start(device, function, *args, **kwargs).join()

    def start[**P, T](self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> ThreadJob[T]:
        """Starts a function like run(), but returns without waiting for it."""
        return self._start(device, partial(function, *args, **kwargs), DriveCall(), is_short=False)

    def read[**P, T](self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Works like run(), for a function that may keep running after its caller has stopped waiting.

        The function must change nothing but caches, and must take its own locks to do so.
        """
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(device, partial(function, *args, **kwargs), DriveCall(is_read=True), is_short=False).join()

    def run_short[**P, T](self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(device, partial(function, *args, **kwargs), DriveCall(), is_short=True).join()

    def run_batch[**P, T](self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Works like run_short(), but does not block the hub.

        The writes of a batch share its system calls, and the hub has little to do until it ends. Waking the hub at the
        sync would cost more than competing with it.
        """
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(device, partial(function, *args, **kwargs), DriveCall(), is_short=True, holds=False).join()

    def read_short[**P, T](self, device: str, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        if green.is_in_pool():
            return function(*args, **kwargs)
        return self._start(
            device, partial(function, *args, **kwargs), DriveCall(is_read=True, is_timed=True), is_short=True
        ).join()

    def open_short[T](self, device: str, function: Callable[[], T], close: Callable[[T], object]) -> T:
        """Works like read_short(), for a result that must be closed.

        If the caller stops waiting, close() receives it.
        """
        if green.is_in_pool():
            return function()
        job = self._start(device, function, DriveCall(is_read=True, is_timed=True), is_short=True)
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

    def is_in_use(self, device: str) -> bool:
        """Returns whether any call is running in a thread of the drive, or is waiting for one."""
        threads = self._of(device)
        return bool(threads.reads.busy or threads.writes.busy or threads.long.busy)

    def release(self, device: str, close: Callable[[], object]) -> None:
        """Closes something that is open on a drive, because closing can block on the disk too.

        This call is never refused. While the drive is out of service, it returns immediately and close() runs when a
        thread is free.
        """
        if green.is_in_pool():
            close()
            return
        job = self._start(device, close, DriveCall(is_cleanup=True), is_short=True)
        drive = self._of(device).drive
        if (drive is None or not drive.problem) and green.may_wait():
            with suppress(DeviceUnavailable, OSError):
                job.join()

    def release_later(self, device: str, close: Callable[[], object]) -> None:
        """Works like release(), but does not wait."""
        self._of(device).reads.start(close)

    @contextmanager
    def holding[T](self, device: str, manager: AbstractContextManager[T]) -> Iterator[T]:
        """Enters and exits a context manager, such as a file lock, in the drive's threads."""
        value = self.run_short(device, manager.__enter__)
        try:
            yield value
        finally:
            self.release(device, partial(manager.__exit__, None, None, None))

    def close(self) -> None:
        """Ends all threads after their queued work."""
        for threads in (*self._threads.values(), self._of_no_drive):
            for pool in (threads.long, threads.reads, threads.writes):
                pool.close()

    def _start[T](
        self, device: str, function: Callable[[], T], call: DriveCall, *, is_short: bool, holds: bool = True
    ) -> ThreadJob[T]:
        threads = self._of(device)
        drive = threads.drive
        if drive is not None and not call.is_cleanup:
            drive.check()
        # Cleanup uses the read threads, because all write threads may be waiting for the lock that it releases.
        short = threads.reads if call.is_read or call.is_cleanup else threads.writes
        if not is_short:
            job = threads.long.start(function)
        elif not holds or monotonic() < threads.hold_from or short.busy >= SHORT_THREADS:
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
