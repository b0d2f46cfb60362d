"""Pauses between the long steps of background work, which a busy machine needs for its clients."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from objstore.runtime import green
from objstore.runtime.host.procfs import processor_ticks

WORKING_SHARE = 0.4
"""The share of the time in which the work runs on a busy machine."""
_IDLE_SHARE_MIN = 0.25
_PAUSE_MAX_S = 30.0
_MEASURED_S = 0.2
"""The kernel counts in steps of 10 ms, so a shorter interval says little."""


class BackgroundSteps:
    """The steps follow each other at once for as long as the processors have time left."""

    def __init__(self) -> None:
        self._resume_s = 0.0

    @contextmanager
    def step(self) -> Iterator[None]:
        if (pause_s := self._resume_s - green.monotonic()) > 0:
            green.sleep(pause_s)
        started_s, load = green.monotonic(), MachineLoad()
        yield
        ended_s = green.monotonic()
        self._resume_s = ended_s + min((ended_s - started_s) * (1 / load.working_share() - 1), _PAUSE_MAX_S)


class MachineLoad:
    """Observes whether the processors have time left. A native thread may use it."""

    def __init__(self) -> None:
        self._since_s, self._ticks, self._share = green.monotonic(), processor_ticks(), 1.0

    def working_share(self) -> float:
        """Returns the share of the time that background work may take, given the load since the last measurement."""
        if (now_s := green.monotonic()) - self._since_s >= _MEASURED_S:
            before, self._ticks, self._since_s = self._ticks, processor_ticks(), now_s
            is_idle = self._ticks.idle - before.idle > _IDLE_SHARE_MIN * (sum(self._ticks) - sum(before))
            self._share = 1.0 if is_idle else WORKING_SHARE
        return self._share
