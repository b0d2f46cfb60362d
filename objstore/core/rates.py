"""Rate limits that depend on a container's size, interpolated linearly between the points of a table. Pure.

Below the first point there is no limit, and above the last point its rate applies. Source: Swift admin guide, "Rate
limiting".
"""

from bisect import bisect_right
from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class RateTable:
    """A table of (objects, requests per second) points, sorted by objects."""

    points: tuple[tuple[int, float], ...]

    @classmethod
    def of(cls, points: Iterable[tuple[int, float]]) -> RateTable:
        return cls(tuple(sorted(points)))

    def rate(self, objects: int) -> float | None:
        """Returns the requests per second for a container of this size, or None if there is no limit."""
        index = bisect_right(self.points, (objects, float("inf")))
        if index == 0:
            return None
        size, rate = self.points[index - 1]
        if index == len(self.points):
            return rate
        next_size, next_rate = self.points[index]
        return rate + (next_rate - rate) * (objects - size) / (next_size - size)


def wait_ms(running_ms: int, now_ms: int, cost_ms: int, slack_ms: int) -> int | None:
    """Returns how long a request has to wait for its slot.

    running_ms: The counter after this request's cost was added, which is the time at which its slot ends.

    Returns None if the counter is more than the slack behind the clock, and has to be reset to the current time. An
    idle client can therefore burst by up to the slack, and never by more.
    """
    if now_ms - running_ms > slack_ms:
        return None
    return max(0, running_ms - now_ms - cost_ms)
