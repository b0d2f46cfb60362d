"""The leases that this node's servers have granted on account and container info.

A proxy caches the info of accounts and containers (ACLs, storage policy) instead of fetching it for every request. The
server that provides the info records the lease's expiry in memory that all its workers share. When a proxy changes the
account or container, the server reports how long other lessees may still use the old info, and the proxy acknowledges
the change only after that. A lessee's own lease does not delay its change.

Two names can share a table entry, which at worst delays a change briefly. A server that has just started does not know
its earlier leases, so it assumes one until the longest possible lease would have expired.
"""

import time
import zlib
from collections.abc import Callable
from functools import cache

from objstore.runtime.shared_memory.rows import Row, SharedRows

_PLACES = 4096
_SEVERAL = -1.0
"""Stored as the lessee when there is more than one."""


class Leases:
    """The lease table. Create it before forking workers. A lessee (`holder`) is a number from 1 to 2^52."""

    def __init__(self, place_count: int = _PLACES) -> None:
        self._count = place_count
        self._rows = SharedRows(2 * place_count)
        self._own: Row | None = None
        self._started_s = time.monotonic()

    def grant(self, name: str, holder: int, life_s: float) -> Callable[[float], None]:
        """Records a lease. Call this before reading the info, so that a concurrent change sees the lease.

        Returns a function that shortens the lease, for info that turns out to be valid for less time.
        """
        own = self._own
        if own is None:
            own = self._own = self._rows.take()
        place, now_s = self._place(name), time.monotonic()
        before = own[place], own[place + self._count]
        until_s = max(before[0], now_s + life_s)
        # Write the lessee first, so that a reader does not attribute the new expiry to the old lessee.
        own[place + self._count] = float(holder) if before[0] < now_s or before[1] == holder else _SEVERAL
        own[place] = until_s

        def shorten(life_s: float) -> None:
            if own[place] == until_s:  # No other lease has been granted since.
                own[place] = max(before[0], now_s + life_s)

        return shorten

    def left_s(self, name: str, holder: int, life_s: float) -> float:
        """Returns the seconds until the leases of all other lessees expire. life_s is the duration of a lease."""
        place, now_s = self._place(name), time.monotonic()
        until_s = self._started_s + life_s
        for row in self._rows.rows():
            if row[place + self._count] != holder:
                until_s = max(until_s, row[place])
        return max(0.0, until_s - now_s)

    def _place(self, name: str) -> int:
        return zlib.crc32(name.encode("utf-8", "surrogateescape")) % self._count


@cache
def create() -> Leases:
    """Returns the process's table. Call it before forking, so that workers share it."""
    return Leases()
