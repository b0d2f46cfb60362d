"""Waits for an rsync process, and ends it when the receiving drive goes out of service.

The rsync daemon knows nothing of a drive's circuit breaker. While it waits for a hung drive, the transfer occupies one
of the replicator's jobs and a thread of the sending drive. The sender therefore polls the peer's storage server.
"""

import subprocess
import threading
from collections.abc import Callable
from contextlib import suppress
from math import ceil

from objstore.runtime.concurrency.stalls import unless_stalled

PEER_CHECK_S = 5.0
"""The time between two requests to the peer's server. A shorter transfer causes no request."""
CANCELLED = "rsync was stopped because the receiving drive is unavailable"
_STEP_S = 0.25


def watching_peer[T](transfer: Callable[[threading.Event], T], is_drive_unavailable: Callable[[], bool]) -> T:
    """Returns transfer(cancelled), and sets that event if the peer reports its drive as unavailable meanwhile."""
    cancelled = threading.Event()

    def check() -> None:
        if not cancelled.is_set() and is_drive_unavailable():
            cancelled.set()

    return unless_stalled(lambda: transfer(cancelled), check, interval_s=PEER_CHECK_S)


def exit_code(child: subprocess.Popen[bytes], timeout_s: float, cancelled: threading.Event | None) -> int | None:
    """Returns the exit code, or None if the process was killed at the timeout or on cancellation. Blocks."""
    steps = max(1, ceil(timeout_s / _STEP_S))
    for _ in range(steps):
        with suppress(subprocess.TimeoutExpired):
            return child.wait(timeout_s / steps)
        if cancelled is not None and cancelled.is_set():
            break
    child.kill()
    child.wait()
    return None
