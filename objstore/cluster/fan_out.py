"""Parallel calls to many nodes, with a bounded number of threads."""

import threading
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import Protocol

from objstore.runtime.concurrency.timed_calls import call_with_timeout

AT_ONCE = 64
"""Maximum number of threads. With more nodes than this, some nodes share a thread and are called in sequence."""
SMALL_CLUSTER_NODES = 64
"""The most nodes that tell each other about all others unasked. That work grows with the square of their number."""


class ParallelCaller(Protocol):
    """A function that runs calls in parallel and returns, by key, the results that arrived within the deadline."""

    def __call__[T](self, asked: Mapping[str, Callable[[], T]], deadline_s: float, /) -> dict[str, T]: ...


def call_each[K: Hashable, T](
    call: Callable[[K], T],
    targets: Iterable[K],
    deadline_s: float,
    *,
    threads: int = AT_ONCE,
    at_once: ParallelCaller = call_with_timeout,
) -> dict[K, T]:
    """Calls a function for each target, in their order, and returns the results that arrive within the deadline.

    A slow target occupies one thread and delays no other. No call starts after the deadline. `call` must not raise.
    """
    waiting = deque(targets)
    results: dict[K, T] = {}
    lock = threading.Lock()

    def work() -> None:
        while True:
            with lock:
                if not waiting:
                    return
                target = waiting.popleft()
            results[target] = call(target)

    at_once({str(number): work for number in range(min(threads, len(waiting)))}, deadline_s)
    with lock:
        waiting.clear()
    return results.copy()
