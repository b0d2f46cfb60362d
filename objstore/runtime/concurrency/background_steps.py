"""Pauses between the long steps of background work, which a busy machine needs for its clients."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from objstore.runtime import green

WORKING_SHARE = 0.4
"""The share of the time in which the work runs on a busy machine."""
_IDLE_SHARE_MIN = 0.25
_PAUSE_MAX_S = 30.0


class BackgroundSteps:
    """The steps follow each other at once for as long as the processors have time left."""

    def __init__(self) -> None:
        self._resume_s = 0.0

    @contextmanager
    def step(self) -> Iterator[None]:
        if (pause_s := self._resume_s - green.monotonic()) > 0:
            green.sleep(pause_s)
        started_s, before = green.monotonic(), processor_ticks()
        yield
        ended_s, after = green.monotonic(), processor_ticks()
        idle, total = after[0] - before[0], after[1] - before[1]
        if idle <= _IDLE_SHARE_MIN * total:
            self._resume_s = ended_s + min((ended_s - started_s) * (1 / WORKING_SHARE - 1), _PAUSE_MAX_S)


def processor_ticks() -> tuple[int, int]:
    """Returns the idle time and the total time of all processors, or zeros if they are unknown. See proc_stat(5)."""
    try:
        with open("/proc/stat", "rb") as file:
            ticks = [int(each) for each in file.readline().split()[1:9]]
    except OSError:
        return 0, 0
    return ticks[3], sum(ticks)
