"""A queue of green threads that each wait for a result from another green thread, with a common timeout.

A Future with a deadline costs two timers per wait. Here, all results of one iteration of the hub share one timer, and
one sweep finds all expired waiters. All waiters have the same timeout, so they expire in arrival order.
"""

import logging
from typing import Any

from objstore.runtime import green
from objstore.runtime.green import monotonic

SWEEP_S = 0.05
"""The default granularity of deadlines."""
_log = logging.getLogger("objstore.object")


class WaitTicket:
    """One wait. `outcome` is None until a result is set."""

    __slots__ = ("outcome", "until", "waiter")

    def __init__(self) -> None:
        self.outcome: Any = None
        self.until = 0.0
        self.waiter: Any = None


class WaitQueue:
    """The waiting green threads.

    timeout_s: The longest wait.
    grain_s: The granularity of that timeout.
    """

    def __init__(self, timeout_s: float, *, grain_s: float = SWEEP_S) -> None:
        self._timeout_s = timeout_s
        self._grain_s = grain_s
        self._waiting: dict[WaitTicket, None] = {}
        self._finished: list[WaitTicket] = []
        self._is_sweeping = False

    def wait(self, ticket: WaitTicket) -> Any:
        """Waits for the ticket's result and returns it, or None on timeout."""
        ticket.until = monotonic() + self._timeout_s
        ticket.waiter = green.current()
        self._waiting[ticket] = None
        if not self._is_sweeping:
            self._sweep_in(self._timeout_s)
        try:
            green.park()
        finally:
            ticket.waiter = None
            self._waiting.pop(ticket, None)
        return ticket.outcome

    def set_result(self, ticket: WaitTicket, outcome: Any) -> None:
        """Sets a result, which must not be None. The waiter resumes in the next iteration of the hub."""
        ticket.outcome = outcome
        if not self._finished:
            green.call_after(0, self._wake_finished)
        self._finished.append(ticket)

    def set_result_now(self, ticket: WaitTicket, outcome: Any) -> None:
        """Like set_result(), but resumes the waiter immediately. It must be called from a callback of the hub."""
        ticket.outcome = outcome
        _wake(ticket)

    def _wake_finished(self) -> None:
        finished, self._finished = self._finished, []
        for ticket in finished:
            _wake(ticket)

    def _sweep_in(self, seconds: float) -> None:
        self._is_sweeping = True
        green.call_after(max(seconds, self._grain_s), self._sweep)

    def _sweep(self) -> None:
        self._is_sweeping = False
        now = monotonic()
        late = []
        for ticket in self._waiting:
            if ticket.until > now:
                self._sweep_in(ticket.until - now)
                break
            late.append(ticket)
        for ticket in late:
            _wake(ticket)


def _wake(ticket: WaitTicket) -> None:
    waiter, ticket.waiter = ticket.waiter, None
    if waiter is None:
        return  # The waiter has timed out or was killed.
    try:
        waiter.switch()
    except KeyboardInterrupt, SystemExit:
        raise
    except BaseException as error:
        # A spawned waiter that ends with an error raises it here, in its parent. Its Task still reports it on join().
        _log.debug("a task ended with %r", error)
