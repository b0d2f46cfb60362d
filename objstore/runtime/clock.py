"""The clock seam: wall time for timestamps, monotonic time for deadlines. Tests pass a SimClock."""

from __future__ import annotations

import time
from typing import Protocol

from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp


class Clock(Protocol):
    def now(self) -> Timestamp:
        """Wall time."""

    def monotonic(self) -> float:
        """Seconds that never go back; only differences mean something."""


class SystemClock:
    def now(self) -> Timestamp:
        return Timestamp(time.time_ns() // 10_000)

    monotonic = staticmethod(time.monotonic)


class DatingClock:
    """A clock of one process that dates writes: no two of its moments are the same, however fast they are asked for. A
    clock that is set back by a second or more is followed: it was wrong before."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._last_ticks = 0
        self.monotonic = clock.monotonic

    def now(self) -> Timestamp:
        ticks = self._clock.now().ticks
        if 0 <= self._last_ticks - ticks < TICKS_PER_SECOND:
            ticks = self._last_ticks + 1
        self._last_ticks = ticks
        return Timestamp(ticks)
