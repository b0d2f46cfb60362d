"""The interface through which the ring coordinator calls many nodes in parallel."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Protocol, TypeVar

AT_ONCE = 64
"""Maximum number of threads. With more nodes than this, some nodes share a thread and are called in sequence."""
T = TypeVar("T")


class ParallelCaller(Protocol):
    """A function that runs calls in parallel and returns, by key, the results that arrived within the deadline."""

    def __call__(self, asked: Mapping[str, Callable[[], T]], deadline_s: float, /) -> dict[str, T]: ...
