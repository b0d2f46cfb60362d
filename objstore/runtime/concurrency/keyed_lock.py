"""A keyed lock for the green threads of one process. Waiters acquire a key in the order of their arrival.

A caller acquires the key before it takes a lock that other processes see (flock). As a result, a green thread never
polls for a file lock that another green thread of the same process holds.
"""

from collections import deque

from objstore.core.errors import LockTimeout
from objstore.runtime.concurrency.running_time import wait_for
from objstore.runtime.green import Future, TimedOut


class KeyedLock:
    """One lock per key, which exists only while the key is held. Only the hub's thread may use it."""

    def __init__(self) -> None:
        self._waiters: dict[str, deque[Future]] = {}

    def __len__(self) -> int:
        """Returns the number of keys that are currently locked."""
        return len(self._waiters)

    def held(self, key: str, timeout_s: float) -> HeldKey:
        """Returns a context manager that holds the lock of a key. Entering it raises LockTimeout after timeout_s."""
        return HeldKey(self, key, timeout_s)

    def enter(self, key: str, timeout_s: float) -> None:
        """Acquires the lock of a key, which the caller must release with leave(). Raises LockTimeout."""
        waiters = self._waiters.get(key)
        if waiters is None:
            self._waiters[key] = deque()
            return
        granted = Future()
        waiters.append(granted)
        try:
            wait_for(granted, timeout_s)
        except BaseException as error:
            if granted.is_set:
                self.leave(key)
            else:
                waiters.remove(granted)
            if isinstance(error, TimedOut):
                raise LockTimeout(key, timeout_s) from None
            raise

    def leave(self, key: str) -> None:
        waiters = self._waiters[key]
        if waiters:
            waiters.popleft().set()
        else:
            del self._waiters[key]


class HeldKey:
    __slots__ = ("_lock", "_key", "_timeout_s")

    def __init__(self, gates: KeyedLock, key: str, timeout_s: float) -> None:
        self._lock = gates
        self._key = key
        self._timeout_s = timeout_s

    def __enter__(self) -> None:
        self._lock.enter(self._key, self._timeout_s)

    def __exit__(self, *_: object) -> None:
        self._lock.leave(self._key)
