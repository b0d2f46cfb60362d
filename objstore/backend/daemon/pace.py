"""A rate limiter that computes delays from times that the caller supplies, and the due time that ends such a delay.

The runner uses it to pace jobs. Passes use their own instances for smaller units, such as the rows of one container or
the bytes of one file. The proxy uses it for the limits of users and buckets.
"""

from typing import NamedTuple

from objstore.runtime.clock import Clock

BURST_S = 0.5
"""The time for which unused allowance is saved. A burst after a pause is limited to this many seconds' worth."""


class DueTime(NamedTuple):
    """A time by both clocks. The monotonic one stops while a machine sleeps, and the wall clock can be set back.

    slack_s: The time by which work may be late, so that an idle drive need not wake for it.
    """

    monotonic_s: float
    wall_s: float
    slack_s: float = 0.0

    @classmethod
    def now(cls, clock: Clock) -> DueTime:
        return cls(clock.monotonic(), clock.now().seconds)

    def plus(self, seconds: float) -> DueTime:
        return DueTime(self.monotonic_s + seconds, self.wall_s + seconds, self.slack_s)

    def wait_s(self, clock: Clock) -> float:
        """Returns the seconds until the first of the clocks reaches this time, or 0.0 if one has."""
        return max(0.0, min(self.monotonic_s - clock.monotonic(), self.wall_s - clock.now().seconds))


class Pacer:
    """A rate limiter. It is not thread-safe.

    per_second: The allowed rate. 0 means no limit.
    burst_s: The time for which unused allowance is saved.
    cell: The place of its state, which is one number. Pacers that have the same cell share the rate.
    """

    __slots__ = ("_per_second", "_burst_s", "_free_at")

    def __init__(self, per_second: float, burst_s: float = BURST_S, cell: memoryview[float] | None = None) -> None:
        assert per_second >= 0
        self._per_second = per_second
        self._burst_s = burst_s
        self._free_at = [float("-inf")] if cell is None else cell

    def charge(self, now: float, amount: float = 1) -> None:
        """Records that `amount` units were used at `now`, in monotonic seconds."""
        if self._per_second and amount > 0:
            self._free_at[0] = max(self._free_at[0], now - self._burst_s) + amount / self._per_second

    def wait_s(self, now: float) -> float:
        """Returns the seconds until the next unit is allowed, or 0.0 if it is allowed now."""
        return max(0.0, self._free_at[0] - now)

    def allowance(self, now: float) -> int | None:
        """Returns the number of units allowed now, so that the rate holds over the burst time. None means no limit."""
        if not self._per_second:
            return None
        if self.wait_s(now) > 0:
            return 0
        idle_s = min(self._burst_s, now - self._free_at[0])
        return max(1, int(idle_s * self._per_second))
