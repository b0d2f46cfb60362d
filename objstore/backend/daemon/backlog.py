"""A bounded queue between job discovery and the workers, which spreads the workers over the drives.

All methods must be called from green threads of one hub.
"""

from collections import deque

from objstore.backend.daemon.pass_ import PassJob, due_order
from objstore.runtime.green import Semaphore


class Backlog[J: PassJob]:
    """A queue of at most `size` jobs. take() returns the oldest job of the drive that has the fewest running jobs.

    Among such drives, it prefers the one whose job is due first.
    """

    def __init__(self, size: int) -> None:
        assert size > 0
        self._free_slots = Semaphore(size)
        self._items = Semaphore(0)
        self._waiting: dict[str, deque[J]] = {}
        self._running: dict[str, int] = {}
        self._is_closed = False

    def put(self, job: J) -> None:
        """Adds a job. Waits while the queue is full."""
        assert not self._is_closed
        self._free_slots.acquire()
        self._waiting.setdefault(job.device, deque()).append(job)
        self._items.release()

    def close(self) -> None:
        """Ends the input. take() then returns the remaining jobs, followed by None."""
        self._is_closed = True
        self._items.release()

    def take(self) -> J | None:
        """Waits for the next job, and returns None at the end. The caller must call done() for each job."""
        self._items.acquire()
        if not self._waiting:
            assert self._is_closed
            # Wake the next worker, so that it sees the end too.
            self._items.release()
            return None
        device = min(self._waiting, key=lambda name: (self._running.get(name, 0), due_order(self._waiting[name][0])))
        jobs = self._waiting[device]
        job = jobs.popleft()
        if not jobs:
            del self._waiting[device]
        self._running[device] = self._running.get(device, 0) + 1
        self._free_slots.release()
        return job

    def done(self, job: J) -> None:
        left = self._running[job.device] - 1
        if left:
            self._running[job.device] = left
        else:
            del self._running[job.device]
