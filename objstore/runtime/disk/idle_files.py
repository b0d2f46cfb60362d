"""Closes the files that a process keeps open on a drive but no longer uses, so that the drive can be unmounted."""

import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

IDLE_S = 2.0
"""Files are closed after one to two times this long without use."""


class IdleFiles[T]:
    """Holds a value whose files are closed with its last reference. Any thread may use it.

    While it holds a value, it has a native thread of its own, because closing a file may wait for a hung drive.

    idle_s: The time without get() after which the value is dropped, or None to keep it.
    on_drop: Is called with an idle value, in that thread.
    """

    def __init__(self, idle_s: float | None, on_drop: Callable[[T], object]) -> None:
        self._idle_s = idle_s
        # A method of the owner forms a cycle, which without a watch would keep the files open until it is collected.
        self._on_drop = None if idle_s is None else on_drop
        self._value: T | None = None
        self._is_used = self._is_watched = False
        self._mutex = threading.Lock()

    def get(self) -> T | None:
        self._is_used = True
        return self._value

    def set(self, value: T | None) -> None:
        with self._mutex:
            previous, self._value, self._is_used = self._value, value, True
            if value is not None and self._idle_s is not None and not self._is_watched:
                start_watch(weakref.ref(self), self._idle_s)
                self._is_watched = True
        del previous  # Its files are closed outside the mutex.

    def drop_if_idle(self) -> bool:
        """Drops the value unless it was used since the previous call. Returns whether the watch has ended."""
        with self._mutex:
            if self._is_used:
                self._is_used = False
                return False
            value, self._value, self._is_watched = self._value, None, False
        if value is not None and self._on_drop is not None:
            self._on_drop(value)
        return True


def start_watch(files: weakref.ref[IdleFiles[Any]], idle_s: float) -> None:
    threading.Thread(target=watch, args=(files, idle_s), name="idle files", daemon=True).start()


def watch(files: weakref.ref[IdleFiles[Any]], idle_s: float) -> None:
    while (found := files()) is not None and not found.drop_if_idle():
        del found
        time.sleep(idle_s)
