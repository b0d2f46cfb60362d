"""The connection counts of a server's workers, by which they divide new connections evenly.

The workers accept from one socket, and the first to wake up tends to take a whole burst. Clients keep their connections
for a long time, so one worker would then be saturated while another is idle.
"""

import mmap

DEFER_S = 0.02
"""The time for which a worker leaves new connections to one that has fewer."""
UNAVAILABLE_S = 1.0
"""The time for which a worker accepts everything after the others have not taken a connection that it left to them."""
_LEAD = 2


class ConnectionShares:
    """The table of one server. It must be created before the workers are forked."""

    def __init__(self, worker_count: int) -> None:
        self.counts = memoryview(mmap.mmap(-1, 8 * max(1, worker_count))).cast("q")


class ConnectionShare:
    """One worker's view of the table."""

    def __init__(self, shares: ConnectionShares, index: int) -> None:
        self._counts = shares.counts
        self._index = index
        self._deferred: tuple[float, list[int]] | None = None
        self._not_before_s = 0.0
        self.note(0)

    def note(self, connection_count: int) -> None:
        self._counts[self._index] = connection_count

    def should_defer(self, now_s: float) -> bool:
        """Returns whether to leave a waiting connection to the other workers for DEFER_S."""
        others, deferred, self._deferred = self._counts.tolist(), self._deferred, None
        own = others.pop(self._index)
        if deferred is not None and deferred[1] == others and now_s - deferred[0] < UNAVAILABLE_S:
            self._not_before_s = now_s + UNAVAILABLE_S
        if now_s < self._not_before_s or own - min(others, default=own) < _LEAD:
            return False
        self._deferred = now_s, others
        return True
