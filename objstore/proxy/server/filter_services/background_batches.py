"""Stores events in the background and in batches, for requests that must not fail because of them."""

import logging
from collections.abc import Callable
from contextlib import suppress

from objstore.http.wsgi.events import EventQueueError
from objstore.runtime import green

WAITING_MAX = 2000
"""The most items that wait for the next batch. Further ones are dropped."""
_WARNING_INTERVAL_S = 60.0
_log = logging.getLogger("objstore.events")


class BackgroundBatches[T]:
    """One batch is stored at a time, by a green thread that ends when nothing is left.

    what: Names the items in the log.
    store: Stores a batch. If it raises EventQueueError, the batch is dropped.
    gather_s: The time for which a batch builds up.
    """

    def __init__(self, what: str, store: Callable[[list[T]], None], gather_s: float = 0.0) -> None:
        self._what = what
        self._store = store
        self._gather_s = gather_s
        self._waiting: list[T] = []
        self._next = green.Future()
        self._current: green.Future | None = None
        self._began_s = 0.0
        self._dropped = 0
        self._warned_until_s = 0.0

    def add(self, item: T) -> None:
        if len(self._waiting) >= WAITING_MAX:
            self._drop(1, "too many are waiting to be stored")
            return
        self._waiting.append(item)
        if self._current is None:
            self._current, self._began_s = self._next, green.monotonic()
            green.spawn(self._run)

    def wait(self, timeout_s: float) -> None:
        """Waits until all items are stored or dropped. It does not wait behind a batch that has exceeded timeout_s."""
        if self._current is not None and green.monotonic() - self._began_s < timeout_s:
            with suppress(green.TimedOut):
                (self._next if self._waiting else self._current).wait(timeout_s)

    def _run(self) -> None:
        while self._waiting:
            green.sleep(self._gather_s)
            batch, done = self._waiting, self._next
            self._waiting, self._next = [], green.Future()
            self._current, self._began_s = done, green.monotonic()
            try:
                self._store(batch)
            except EventQueueError as error:
                self._drop(len(batch), str(error))
            except Exception:  # The boundary of the green thread.
                _log.exception("unexpected error in storing %s", self._what)
            done.set()
        self._current = None

    def _drop(self, count: int, problem: str) -> None:
        self._dropped += count
        if (now_s := green.monotonic()) >= self._warned_until_s:
            _log.warning("count=%d problem=%r: %s were dropped", self._dropped, problem, self._what)
            self._dropped, self._warned_until_s = 0, now_s + _WARNING_INTERVAL_S
