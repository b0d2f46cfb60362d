"""Cooperative time slicing: long computations in the hub's thread yield regularly to other green threads."""

import itertools
import json
from collections.abc import Callable, Sequence
from typing import Any

from objstore.runtime import green

TIME_SLICE_S = 0.005
ROWS_PER_SLICE = 25
"""The number of database rows that are read or checked between two yields. A short request needs several iterations of
the hub, and waits for this many rows in each."""


class TimeSlice:
    __slots__ = ("_since_s",)

    def __init__(self) -> None:
        self._since_s = green.monotonic()

    def give(self) -> None:
        """Yields to the hub if TIME_SLICE_S has passed since the last yield. Call this frequently."""
        if green.monotonic() - self._since_s > TIME_SLICE_S:
            green.sleep(0)
            self._since_s = green.monotonic()


def yielding_json_loads(text: bytes) -> Any:
    """Parses JSON like json.loads, but yields to the hub after every ROWS_PER_SLICE objects."""
    counted = itertools.count(1)

    def yield_regularly(found: dict[str, Any]) -> dict[str, Any]:
        if next(counted) % ROWS_PER_SLICE == 0:
            green.sleep(0)
        return found

    return json.loads(text, object_hook=yield_regularly)


def yielding_map[T, R](function: Callable[[T], R], items: Sequence[T]) -> list[R]:
    """Returns function(item) for every item, and yields to the hub after every ROWS_PER_SLICE items."""
    results: list[R] = []
    for start in range(0, len(items), ROWS_PER_SLICE):
        if start:
            green.sleep(0)
        results += [function(item) for item in items[start : start + ROWS_PER_SLICE]]
    return results
