"""Measures how fast the calling thread can work, compared with an idle machine. Any thread may use this module.

The kernel counts how long a thread has run, and how long it has waited for a processor (schedstat in proc(5)). A thread
that waits for another one hardly runs, but each time that it wakes up it shows how long the queue for a time slice is.
Without these counters, the speed is always 1. See doc/decisions/0078-running-time.md.
"""

import math
import os
import threading
from time import monotonic

SLOWDOWN_MAX = 30.0
"""No timeout is stretched further, so that every wait keeps a bound."""
_SAMPLE_S = 0.05
"""The shortest time between two readings of the counters."""
_TIME_SLICE_NS = 2_000_000
"""The work that a thread could have done after waiting for a processor, even if it has done less."""
_MEMORY_S = 0.5
"""The time constant of the average. A single wakeup may be lucky."""


class _Samples(threading.local):
    at_s = -math.inf
    counters: tuple[int, int] | None = None
    slowdown = 0.0


_samples = _Samples()
os.register_at_fork(after_in_child=lambda: vars(_samples).clear())


def thread_speed() -> float:
    """Returns the recent speed, from 1 / SLOWDOWN_MAX to 1. It is 1 while the thread runs for longer than it waits."""
    samples, now_s = _samples, monotonic()
    if (elapsed_s := now_s - samples.at_s) >= _SAMPLE_S:
        before, after = samples.counters, scheduler_counters()
        samples.at_s, samples.counters = now_s, after
        if before is None or after is None:
            samples.slowdown = 0.0
        else:
            slowdown = min((after[1] - before[1]) / max(after[0] - before[0], _TIME_SLICE_NS), SLOWDOWN_MAX)
            samples.slowdown = slowdown + (samples.slowdown - slowdown) * math.exp(-elapsed_s / _MEMORY_S)
    return 1 / max(samples.slowdown, 1.0)


def scheduler_counters() -> tuple[int, int] | None:
    """Returns the nanoseconds for which this thread has run and has waited for a processor, or None if unknown."""
    try:
        with open("/proc/thread-self/schedstat", "rb", buffering=0) as file:
            ran_ns, waited_ns = map(int, file.read(128).split()[:2])
    except OSError, ValueError:
        return None
    return ran_ns, waited_ns
