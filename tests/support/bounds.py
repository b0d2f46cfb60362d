"""Resource bounds for fuzz tests: each example uses less than a second of CPU, and the process does not grow.

The bounds use the thread's CPU time instead of elapsed time, so that a busy machine does not fail a test.
"""

import functools
import gc
import resource
import time
import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import greenlet

CPU_S_MAX = 1.0
GROWTH_KB_MAX = 50 * 1024
STALL_S_MAX = 0.5


@contextmanager
def a_second() -> Iterator[None]:
    started = time.thread_time()
    yield
    used = time.thread_time() - started
    assert used < CPU_S_MAX, f"{used:.2f} s of CPU for one input"


def each_within_a_second(test: Callable[..., None]) -> Callable[..., None]:
    """Decorates a test under @given so that each example must finish within a second of CPU time."""

    @functools.wraps(test)
    def bounded(*args: object, **kwargs: object) -> None:
        with a_second():
            test(*args, **kwargs)

    return bounded


@contextmanager
def memory() -> Iterator[None]:
    """Bounds the growth of this process's peak memory within the block."""
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    yield
    grown = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before
    assert grown < GROWTH_KB_MAX, f"{grown} KiB more at the peak"


@contextmanager
def no_stall(most_s: float = STALL_S_MAX) -> Iterator[None]:
    """Asserts that no green thread uses more than most_s of CPU without yielding to other requests."""
    last_s, longest_s = time.thread_time(), 0.0

    def switched(*_: object) -> None:
        nonlocal last_s, longest_s
        now_s = time.thread_time()
        last_s, longest_s = now_s, max(longest_s, now_s - last_s)

    # A full collection would spend time on everything that earlier tests have left in this process.
    was_collecting = gc.isenabled()
    gc.disable()
    previous = greenlet.settrace(switched)
    try:
        yield
        switched()
    finally:
        greenlet.settrace(previous)
        if was_collecting:
            gc.enable()
    assert longest_s < most_s, f"{longest_s:.2f} s of CPU without yielding"


@contextmanager
def allocations(most_bytes: int) -> Iterator[None]:
    """Bounds the peak of Python's allocations in the block. Unlike memory(), it is slow but independent of other
    tests."""
    tracemalloc.start()
    try:
        yield
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < most_bytes, f"{peak >> 10} KiB allocated at the peak"
