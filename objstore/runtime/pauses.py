"""Notices that this process has missed some time, as it has if its machine was resumed from a snapshot with memory.

If the machine's wall clock was set on resuming, it has jumped. If not, it has fallen behind those of the other nodes,
which every handshake reports (core/wire/handshake.py). The connections from before the snapshot are broken, so the
process reaches no other node without a handshake. That is held until the process has been checked
(admin/node/rollback_watch.py).
"""

import math
import threading
import time
from collections.abc import Callable

from objstore.runtime import green

TICK_S = 2.0
GAP_S = 3.0
"""The shortest time whose loss is noticed by either comparison."""


class PauseGuard:
    """The state of one process.

    check: Blocks, and returns whether it has cleared the process. If not, the next handshake repeats it.
    """

    def __init__(self, check: Callable[[], bool], wall_s: Callable[[], float] = time.time) -> None:
        self._check = check
        self._wall_s = wall_s
        self._ticked_s = wall_s()
        self._leads_s: dict[str, float] = {}
        self._noticed = self._cleared = 0
        self._checked_s = -math.inf
        self._lock = threading.Lock()
        self._pool = green.ThreadPool(1)

    def tick(self) -> None:
        """Must be called every TICK_S."""
        now_s = self._wall_s()
        self._noticed += now_s - self._ticked_s > TICK_S + GAP_S
        self._ticked_s = now_s

    def meet(self, host: str, peer_time_s: float) -> None:
        """Takes a peer's wall clock, and waits for the check if time is missing. Raises the check's errors."""
        self.tick()
        lead_s = peer_time_s - self._wall_s()
        self._noticed += lead_s - self._leads_s.get(host, 0.0) > GAP_S
        self._leads_s[host] = lead_s
        if self._noticed == self._cleared:
            return
        if threading.current_thread() is threading.main_thread():
            self._pool.run(self._check_since, time.monotonic())
        else:
            self._check_since(time.monotonic())

    def _check_since(self, since_s: float) -> None:
        """The handshakes that were waiting when a check began share its result."""
        with self._lock:
            noticed, began_s = self._noticed, time.monotonic()
            if noticed != self._cleared and self._checked_s <= since_s:
                if self._check():
                    self._cleared = noticed
                self._checked_s = began_s


_guard: PauseGuard | None = None


def guard_with(check: Callable[[], bool]) -> None:
    """Guards this process's handshakes from now on. Only the first call has an effect."""
    global _guard
    if _guard is None:
        _guard = PauseGuard(check)
        green.spawn(_keep_ticking, _guard)


def meet(host: str, peer_time_s: float) -> None:
    """Works like PauseGuard.meet(), and does nothing in a process without a guard."""
    if _guard is not None:
        _guard.meet(host, peer_time_s)


def _keep_ticking(guard: PauseGuard) -> None:
    while True:
        green.sleep(TICK_S)
        guard.tick()
