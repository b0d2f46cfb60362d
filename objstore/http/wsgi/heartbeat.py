"""A response body for slow work: the status is sent at once, then a space at intervals, and finally a report.

The spaces keep gateways and clients from timing out. The real status of the work is part of the report. Copies and
manifests with ?heartbeat=on use this, as do bulk operations.
"""

from collections.abc import Callable, Iterator

from objstore.runtime import green

INTERVAL_S = 10.0


class HeartbeatBody:
    """A body that sends heartbeats until its work is done.

    work: Produces the report, in its own green thread. It must not raise.
    abandon: Called instead of work if the body is closed without being read.
    first: The bytes that are sent before the work has a result.
    """

    def __init__(
        self,
        work: Callable[[], bytes],
        *,
        abandon: Callable[[], None] | None = None,
        first: bytes = b" ",
        interval_s: float = INTERVAL_S,
    ) -> None:
        self._work = work
        self._abandon = abandon
        self._first = first
        self._interval_s = interval_s
        self._done = green.Future()
        self._task: green.Task | None = None

    def __iter__(self) -> Iterator[bytes]:
        self._task = green.spawn(self._run)
        if self._first:
            yield self._first
        while True:
            try:
                self._done.wait(self._interval_s)
                break
            except green.TimedOut:
                yield b" "
        yield self._task.join()

    def close(self) -> None:
        """Cancels unfinished work because the client has disconnected, as for an interrupted upload."""
        if self._task is None:
            if self._abandon is not None:
                self._abandon()
        elif not self._task.is_done:
            self._task.kill()

    def _run(self) -> bytes:
        try:
            return self._work()
        finally:
            self._done.set()
