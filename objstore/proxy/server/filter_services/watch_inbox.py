"""The inbox of one proxy worker, from which a green thread hands events to the worker's watchers.

The thread also renews their leases. It ends with the last watcher, and a later watcher gets a new inbox. The
container-notifier removes the rows that are left behind (jobs/notify/abandoned.py).
"""

import logging
import os
from collections import deque
from collections.abc import Sequence
from contextlib import suppress

from objstore.core.events.record import ObjectEvent
from objstore.core.events.watchers import WATCH_LEASE_S, EventWatcher
from objstore.core.wire.event_queue import INBOXES, watcher_removal, watcher_row
from objstore.http.wsgi.events import EventQueueError, EventService, WatchEnded
from objstore.runtime import green
from objstore.runtime.clock import Clock

HELD_EVENTS_MAX = 20_000
"""The most events that wait for the clients of a worker. Beyond it, the watcher with the most of them is ended."""
_PAGE = 1000
_TAKEN_AT_ONCE = 100
_PAUSE_MIN_S, _PAUSE_MAX_S = 0.05, 0.5
_RENEWAL_S = WATCH_LEASE_S / 3
_log = logging.getLogger("objstore.events")


class InboxWatch:
    """Implements EventWatch."""

    def __init__(self, inbox: WatchInbox, watcher: EventWatcher) -> None:
        self.watcher = watcher
        self.events: deque[ObjectEvent] = deque()
        self._inbox = inbox
        self._arrival = green.Future()
        self._problem = ""

    def take(self, timeout_s: float) -> list[ObjectEvent]:
        if not (self.events or self._problem):
            self._arrival = green.Future()
            with suppress(green.TimedOut):
                self._arrival.wait(timeout_s)
        if self._problem:
            raise WatchEnded(self._problem)
        return [self.events.popleft() for _ in range(min(len(self.events), _TAKEN_AT_ONCE))]

    def close(self) -> None:
        self._inbox.remove(self)

    def put(self, event: ObjectEvent) -> None:
        self.events.append(event)
        self._wake()

    def end(self, problem: str) -> None:
        self._problem = problem
        self.events.clear()
        self.close()
        self._wake()

    def _wake(self) -> None:
        if not self._arrival.is_set:
            self._arrival.set()


class WatchInbox:
    def __init__(self, queues: EventService, clock: Clock) -> None:
        self.name = os.urandom(8).hex()
        self.watches: dict[str, InboxWatch] = {}
        self.is_closed = False
        self._queues = queues
        self._clock = clock
        self._task: green.Task | None = None
        self._handed_out: dict[str, None] = {}
        """The names of the latest entries. A failed removal or a replica that lags lists them again."""

    def add(self, watcher: EventWatcher) -> InboxWatch:
        watch = self.watches[watcher.id] = InboxWatch(self, watcher)
        self._task = self._task or green.spawn(self._run)
        return watch

    def remove(self, watch: InboxWatch) -> None:
        if self.watches.pop(watch.watcher.id, None) is not None:
            self.is_closed = not self.watches
            green.spawn(self._unregister, watch.watcher)

    def _unregister(self, watcher: EventWatcher) -> None:
        with suppress(EventQueueError):  # The lease ends the registration.
            self._queues.store({}, [watcher_removal(watcher, self._clock.now())])

    def _run(self) -> None:
        pause_s = _PAUSE_MIN_S
        while not self.is_closed:
            try:
                self._renew()
                count = self._receive()
            except EventQueueError as error:
                _log.debug("inbox=%s problem=%r: the events of watchers cannot be read", self.name, str(error))
                count = 0
            except Exception:  # The boundary of the green thread.
                _log.exception("inbox=%s: unexpected error", self.name)
                count = 0
            pause_s = _PAUSE_MIN_S if count else min(2 * pause_s, _PAUSE_MAX_S)
            green.sleep(0 if count == _PAGE else pause_s)

    def _renew(self) -> None:
        """Renews all leases when the first one is due, and ends those that have lapsed. Raises EventQueueError."""
        now_s = self._clock.now().seconds
        for watch in [each for each in self.watches.values() if each.watcher.until_s <= now_s]:
            watch.end("its lease could not be renewed, so events may be missing")
        watches = list(self.watches.values())
        if any(each.watcher.until_s - now_s < WATCH_LEASE_S - _RENEWAL_S for each in watches):
            renewed = [each.watcher._replace(until_s=now_s + WATCH_LEASE_S) for each in watches]
            self._queues.store({}, [watcher_row(each) for each in renewed])
            for watch, watcher in zip(watches, renewed, strict=True):
                watch.watcher = watcher

    def _receive(self) -> int:
        """Hands out one page of the inbox, and returns the number of new entries. Raises EventQueueError."""
        page = self._queues.entries({}, INBOXES, "", _PAGE, prefix=f"{self.name}/")[0]
        new = [entry for entry in page if entry.name not in self._handed_out]
        self._handed_out = dict.fromkeys([*self._handed_out, *(entry.name for entry in new)][-2 * _PAGE :])
        # The names have the clocks of different nodes, but the timestamps decide the order of a key's changes.
        self._hand_out(sorted((entry.event for entry in new if entry.event is not None), key=lambda event: event.at))
        if page:
            self._queues.store({}, [entry.removal(self._clock.now()) for entry in page])
        return len(new)

    def _hand_out(self, events: Sequence[ObjectEvent]) -> None:
        for start in range(0, len(events), _TAKEN_AT_ONCE):
            for watch in list(self.watches.values()):
                for event in filter(None, map(watch.watcher.seen, events[start : start + _TAKEN_AT_ONCE])):
                    watch.put(event)
            green.sleep(0)  # The clients that keep up take their events now.
            while sum(len(each.events) for each in self.watches.values()) > HELD_EVENTS_MAX:
                max(self.watches.values(), key=lambda each: len(each.events)).end("the client reads too slowly")
