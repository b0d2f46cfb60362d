"""Running time: monotonic time without the time that was lost because this process could not run.

Timeouts of waits for responses count running time, so that a slow machine responds slowly instead of failing. Leases,
promises and all else whose expiry another process relies on must use the monotonic clock.

While a green thread waits, a timer ticks. The time by which a tick is late is lost, because the process was stopped,
throttled or busy. The rest counts at the thread's speed (host/thread_speed.py), which is also that of the servers on
this machine. An idle machine loses no time. See doc/decisions/0078-running-time.md.
"""

import math
import os
import threading
from typing import Any

from objstore.runtime import green
from objstore.runtime.host.thread_speed import thread_speed

TICK_S = 0.1
_LATE_S = 0.01
"""Timers are this late on an idle machine too."""


class LostTime(threading.local):
    """The lost time of each thread's hub.

    waiter_count: The number of green threads for which the timer must keep ticking.
    """

    waiter_count = 0
    _total_s = 0.0
    _due_s = -math.inf
    """The time of the next measurement, or -inf while the timer is off."""

    def total_s(self) -> float:
        """Returns the seconds that were lost so far, and keeps measuring for at least one more tick."""
        if (now_s := green.monotonic()) >= self._due_s:
            if self._due_s == -math.inf:
                green.call_after(TICK_S, self._tick)
                self._due_s = now_s + TICK_S
            else:
                self._measure(now_s)
        return self._total_s

    def _tick(self) -> None:
        if (now_s := green.monotonic()) >= self._due_s:
            self._measure(now_s)
        if self.waiter_count:
            green.call_after(self._due_s - now_s, self._tick)
        else:
            self._due_s = -math.inf

    def _measure(self, now_s: float) -> None:
        late_s, self._due_s = now_s - self._due_s, now_s + TICK_S
        self._total_s += TICK_S * (1 - thread_speed()) + (late_s if late_s > _LATE_S else 0.0)


LOST = LostTime()
os.register_at_fork(after_in_child=lambda: vars(LOST).clear())


def running_s() -> float:
    """Returns the running time of this thread's hub. A measurement can set it back by less than a tick."""
    return green.monotonic() - LOST.total_s()


def monotonic_at(running_time_s: float) -> float:
    """Returns the monotonic time at which a running time is reached, unless more time is lost."""
    return running_time_s + LOST.total_s()


def wait_for(future: green.Future, timeout_s: float) -> Any:
    """Works like future.wait(), with a timeout in running time."""
    until_s = running_s() + timeout_s
    LOST.waiter_count += 1
    try:
        while True:
            try:
                return future.wait(timeout_s)
            except green.TimedOut:
                if future.is_set:
                    return future.wait()
                if (left_s := until_s - running_s()) < _LATE_S:
                    raise
                timeout_s = max(left_s, TICK_S)
    finally:
        LOST.waiter_count -= 1
