"""The pauses by which incoming replication yields a drive to clients, unless the cluster has `prefer = repair`.

Priorities cannot do that: most I/O schedulers ignore them, and the receiving server also serves the clients. Every
SSYNC session passes through here, whichever daemon or server sends it, and a pause holds up its sources too.
"""

from collections import defaultdict
from collections.abc import Callable

from objstore.runtime import green
from objstore.runtime.concurrency.background_steps import WORKING_SHARE

PAUSE_MIN_S = 0.5
"""The drive would spend a shorter pause on the writes that are under way."""
PAUSE_MAX_S = 1.5
"""A sender must not time out during a pause."""


class ReceivingPace:
    """The pauses of one server's drives. Replication keeps WORKING_SHARE of the time in which clients use a drive.

    is_in_use: Returns whether a client's request is waiting for the drive with this name.
    """

    def __init__(
        self,
        is_in_use: Callable[[str], bool],
        monotonic: Callable[[], float] = green.monotonic,
        sleep: Callable[[float], object] = green.sleep,
    ) -> None:
        self._is_in_use = is_in_use
        self._monotonic = monotonic
        self._sleep = sleep
        self._owed_s = defaultdict[str, float](float)

    def of_session(self, device: str) -> Callable[[], None]:
        """Returns the function that a new session calls before each read. It sleeps when a pause is due."""
        since_s = self._monotonic()

        def step() -> None:
            nonlocal since_s
            if self._is_in_use(device):
                self._owed_s[device] += (self._monotonic() - since_s) * (1 / WORKING_SHARE - 1)
                if self._owed_s[device] >= PAUSE_MIN_S:
                    self._sleep(min(self._owed_s.pop(device), PAUSE_MAX_S))
            since_s = self._monotonic()

        return step
