"""Tracks rows that are about to be submitted for delivery, so that the next request can include them.

A handler announces its row's targets before the slow part of a write, which is syncing the object's file. A sender
waits briefly for the rows announced for its target, and does not wait if there are none. A single row is thus sent at
once, while a busy server sends many rows per request. An announced row that does not arrive, because its drive is full
or slow, delays the others by at most the timeout.
"""

from collections.abc import Iterable

from objstore.object.updates.wait_queue import WaitQueue, WaitTicket
from objstore.runtime.green import call_after


class ExpectedRows[Target]:
    """The announced rows, by target. Only the hub's thread may use it.

    patience_s: The longest wait for announced rows.
    """

    def __init__(self, patience_s: float) -> None:
        self._waiters = WaitQueue(patience_s, grain_s=patience_s)
        self._announced: dict[Target, int] = {}
        self._waiting: dict[Target, WaitTicket] = {}
        self._quiet: list[Target] = []

    def announced(self, targets: Iterable[Target]) -> RowAnnouncement[Target]:
        """Returns a context manager that announces one row for each target.

        The caller must submit the rows in the same iteration of the hub in which it leaves the block, or not at all.
        """
        return RowAnnouncement(self, targets)

    def wait(self, target: Target) -> None:
        """Waits until no row is announced for the target, or until the timeout. Only one green thread may wait for each
        target."""
        if target not in self._announced:
            return
        ticket = self._waiting[target] = WaitTicket()
        try:
            self._waiters.wait(ticket)
        finally:
            self._waiting.pop(target, None)

    def _announce(self, target: Target) -> None:
        self._announced[target] = self._announced.get(target, 0) + 1

    def _arrived(self, target: Target) -> None:
        left = self._announced[target] - 1
        if left:
            self._announced[target] = left
            return
        del self._announced[target]
        if target in self._waiting:
            # Wake in the hub's next iteration, because this row has yet to be submitted and more may be announced.
            if not self._quiet:
                call_after(0, self._wake_quiet)
            self._quiet.append(target)

    def _wake_quiet(self) -> None:
        quiet, self._quiet = self._quiet, []
        for target in quiet:
            ticket = self._waiting.get(target)
            if ticket is not None and target not in self._announced:
                self._waiters.set_result_now(ticket, True)


class RowAnnouncement[Target]:
    __slots__ = ("_arrivals", "_targets")

    def __init__(self, arrivals: ExpectedRows[Target], targets: Iterable[Target]) -> None:
        self._arrivals = arrivals
        self._targets = targets

    def __enter__(self) -> None:
        for target in self._targets:
            self._arrivals._announce(target)

    def __exit__(self, *_: object) -> None:
        for target in self._targets:
            self._arrivals._arrived(target)
