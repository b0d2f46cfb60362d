"""Pauses between the long steps of background work, which a busy machine needs for its clients."""

import math
from collections.abc import Iterator
from contextlib import contextmanager

from objstore.runtime import green
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.host.procfs import processor_ticks

WORKING_SHARE = 0.25
"""The share of the time in which the work runs on a busy machine."""
REPAIR_FLOOR = 8 << 20
"""The bytes per second below which pauses never bring the repair of a drive."""
_IDLE_SHARE_MIN = 0.25
_GROWTH = 0.1
"""The share grows by this much with each measurement, so that a short lull does not lead to a saturated machine."""
_PAUSE_MAX_S = 30.0
_QUEUED_S = 3600.0
_MEASURED_S = 0.1
"""The kernel counts in steps of 10 ms, so a shorter interval says little."""


class BackgroundSteps:
    """The steps of one drive run one at a time, and without a pause for as long as the processors have time left.

    floor: The bytes per second below which a pause never brings a step of a known size. With math.inf, no step pauses.
    """

    def __init__(self, floor: float = 0.0) -> None:
        self._floor = floor
        self._turns = KeyedLock()
        self._resume_s: dict[str, float] = {}

    @contextmanager
    def step(self, device: str, size_bytes: int | None = None) -> Iterator[None]:
        """Raises LockTimeout."""
        with self._turns.held(device, _QUEUED_S):
            if (pause_s := self._resume_s.pop(device, 0.0) - green.monotonic()) > 0:
                green.sleep(pause_s)
            started_s, load = green.monotonic(), MachineLoad()
            yield
            ended_s = green.monotonic()
            pause_s = (ended_s - started_s) * (1 / load.working_share() - 1)
            if self._floor == math.inf or (self._floor and size_bytes is not None):
                pause_s = min(pause_s, (size_bytes or 0) / self._floor - (ended_s - started_s))
            self._resume_s[device] = ended_s + min(pause_s, _PAUSE_MAX_S)


class MachineLoad:
    """Observes whether the processors have time left. A native thread may use it."""

    def __init__(self) -> None:
        self._since_s, self._ticks, self._share = green.monotonic(), processor_ticks(), 1.0

    def working_share(self) -> float:
        """Returns the share of the time that background work may take, given the load since the last measurement."""
        if (now_s := green.monotonic()) - self._since_s >= _MEASURED_S:
            before, self._ticks, self._since_s = self._ticks, processor_ticks(), now_s
            is_idle = self._ticks.idle - before.idle > _IDLE_SHARE_MIN * (sum(self._ticks) - sum(before))
            self._share = min(self._share + _GROWTH, 1.0) if is_idle else WORKING_SHARE
        return self._share
