"""Decides when the waiting records of a process's write channels are sent.

A batch costs a server several times as much as a record, so records should travel together. They leave in rounds: the
next round begins when the batches of the last one have their results and the event loop has stopped producing records.
Batches therefore grow with the load, and a record that finds no round in progress leaves without a timer.

A slow drive must not set the pace, so a round ends without its slow batches, and later rounds do not wait for them.
"""

from collections.abc import Callable, Iterable
from typing import Protocol

from objstore.runtime import green

ROUND_S = 0.05
"""The longest time for which a round delays the next one."""
_SLOW = 4
"""A batch is slow if it takes this many times as long as most batches of its round."""
_GATHERING_MAX = 4
"""The number of iterations of the event loop for which a round waits while each of them adds records."""


class BatchSource(Protocol):
    def flush(self) -> Iterable[object]:
        """Sends the waiting records, and returns the lanes for whose results the next round should wait."""


class RoundPacer:
    """The rounds of all channels of one pool. Only the hub's thread may use it."""

    __slots__ = ("_due", "_awaited", "_minority", "_began_s", "_limit_s", "_is_starting", "_has_news", "_cancel_limit")

    def __init__(self) -> None:
        self._due: dict[BatchSource, None] = {}
        self._awaited: set[object] = set()
        self._minority = 0
        self._began_s = self._limit_s = 0.0
        self._is_starting = False
        self._has_news = False
        self._cancel_limit: Callable[[], None] | None = None

    def note_waiting(self, source: BatchSource) -> None:
        """Has the next round flush a source."""
        self._due[source] = None
        self._has_news = True
        if not self._is_starting:
            self._proceed()

    def note_done(self, lane: object) -> None:
        """Records that a lane's batch has its results."""
        if lane in self._awaited:
            self._awaited.remove(lane)
            if len(self._awaited) == self._minority:
                self._limit_s = min(self._limit_s, self._began_s + _SLOW * (green.monotonic() - self._began_s))
                self._cancel_timer()
        if self._due and not self._is_starting:
            self._proceed()

    def _proceed(self) -> None:
        if not self._awaited:
            self._cancel_timer()
            self._is_starting = True
            green.call_soon(self._gather)
        elif self._cancel_limit is None:
            self._cancel_limit = green.call_after(max(0.0, self._limit_s - green.monotonic()), self._stop_waiting)

    def _cancel_timer(self) -> None:
        if self._cancel_limit is not None:
            self._cancel_limit()
            self._cancel_limit = None

    def _stop_waiting(self) -> None:
        self._cancel_limit = None
        self._awaited.clear()
        self._proceed()

    def _gather(self, iterations: int = 0) -> None:
        if self._has_news and iterations < _GATHERING_MAX:
            self._has_news = False
            green.call_soon(lambda: self._gather(iterations + 1))
            return
        due, self._due, self._is_starting = self._due, {}, False
        for source in due:
            self._awaited.update(source.flush())
        self._began_s = green.monotonic()
        self._minority, self._limit_s = (len(self._awaited) - 1) // 2, self._began_s + ROUND_S
