"""Bounds for fuzzers: no example takes a second of CPU, and all of them together do not make the process grow.

CPU time of the thread, not time that passes: a busy machine fails nobody.
"""

from __future__ import annotations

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
    """Of a test under @given: every example is."""

    @functools.wraps(test)
    def bounded(*args: object, **kwargs: object) -> None:
        with a_second():
            test(*args, **kwargs)

    return bounded


@contextmanager
def memory() -> Iterator[None]:
    """Of this process: how far its peak rises inside."""
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    yield
    grown = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before
    assert grown < GROWTH_KB_MAX, f"{grown} KiB more at the peak"


@contextmanager
def no_stall(most_s: float = STALL_S_MAX) -> Iterator[None]:
    """No green thread uses more than most_s of CPU without yielding, so other requests never wait for longer."""
    last_s, longest_s = time.thread_time(), 0.0

    def switched(*_: object) -> None:
        nonlocal last_s, longest_s
        now_s = time.thread_time()
        last_s, longest_s = now_s, max(longest_s, now_s - last_s)

    # A full collection takes time for everything that earlier tests have left in this process.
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
    """The peak of what Python allocates inside. Unlike memory(), it does not depend on earlier tests; it is slow."""
    tracemalloc.start()
    try:
        yield
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < most_bytes, f"{peak >> 10} KiB allocated at the peak"
