"""Primitives that wake another native thread without holding the GIL.

A woken thread often preempts the thread that woke it. If that thread still holds the GIL, as it does in
SimpleQueue.put() and Lock.release(), the two switch back and forth, and a job and its result cost six context switches.
The calls in this module release the GIL first, and need two.
"""

import ctypes
import os
import weakref
from collections import deque
from select import POLLIN, poll

_libc = ctypes.CDLL(None)


class Mailbox[T]:
    """An unbounded queue between native threads, on a POSIX semaphore."""

    def __init__(self) -> None:
        self._items: deque[T] = deque()
        self._count = (ctypes.c_long * 8)()  # Larger than sem_t in glibc and musl.
        _libc.sem_init(self._count, 0, 0)

    def put(self, item: T) -> None:
        self._items.append(item)
        _libc.sem_post(self._count)

    def get(self) -> T:
        """Blocks until there is an item."""
        while _libc.sem_wait(self._count) != 0:
            continue  # Interrupted by a signal.
        return self._items.popleft()


class WakeupEvent:
    """An event that one thread waits for with a timeout, and that any thread can signal."""

    def __init__(self) -> None:
        self._fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        weakref.finalize(self, os.close, self._fd).atexit = False
        self._poll = poll()
        self._poll.register(self._fd, POLLIN)

    def ring(self) -> None:
        os.eventfd_write(self._fd, 1)

    def wait(self, timeout_s: float) -> bool:
        """Waits up to timeout_s, and returns whether ring() was called since the last wait that returned True."""
        if not self._poll.poll(timeout_s * 1000):
            return False
        os.eventfd_read(self._fd)
        return True
