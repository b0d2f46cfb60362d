"""The proxy's implementation of WatchService: it registers watchers, and puts events into the inboxes of their workers.

watch_inbox.py is the receiving side. Nothing here can fail a request.
"""

import os
from collections.abc import Sequence

from objstore.core.events.record import ObjectEvent
from objstore.core.events.watchers import WATCH_LEASE_S, WATCHED, EventWatcher, marked_until_s, watch_mark
from objstore.core.names import quoted
from objstore.core.wire.container_change import OF_METADATA
from objstore.core.wire.event_queue import INBOXES, QueuedEvent, inbox_entry_name, watcher_row
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.events import EventQueueError, EventService, EventWatch, TooManyWatchers
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.server.filter_services.background_batches import BackgroundBatches
from objstore.proxy.server.filter_services.watch_inbox import WatchInbox
from objstore.runtime.clock import Clock

ACCOUNT_WATCHERS_MAX = 500
"""The most watchers of one account in the cluster. Watchers that register at the same moment can exceed it."""
WORKER_WATCHERS_MAX = 1000
WATCHERS_CACHED_S = 5.0
PUBLISH_WAIT_S = 1.0
"""The longest time by which its event delays a change."""
MARK_S = 300.0
_LISTS_CACHED = 256
_ROWS_AT_ONCE = 1000


class EventWatches:
    """There is one instance per worker. `client` reaches the bare proxy."""

    def __init__(self, queues: EventService, client: InternalClient, clock: Clock) -> None:
        self._queues = queues
        self._client = client
        self._clock = clock
        self._lists: dict[tuple[str, str], tuple[float, Sequence[EventWatcher]]] = {}
        self._batches = BackgroundBatches[tuple[str, ObjectEvent]]("events for watchers", self._store)
        self._inbox: WatchInbox | None = None

    # Publishing

    def publish(self, marks: str, event: ObjectEvent, *, waits: bool) -> None:
        until_s, watchers = self._lists.get((event.account, marks), (0.0, ()))
        if self._clock.monotonic() < until_s and not any(each.seen(event) for each in watchers):
            return
        self._batches.add((marks, event))
        if waits:
            self.flush()

    def flush(self) -> None:
        self._batches.wait(PUBLISH_WAIT_S)

    def _store(self, batch: list[tuple[str, ObjectEvent]]) -> None:
        """Stores each event once for every worker that has a watcher for it. Raises EventQueueError."""
        rows = []
        for marks, event in batch:
            watchers, now = self._watchers(event.account, marks), self._clock.now()
            for inbox in {each.inbox for each in watchers if each.until_s > now.seconds and each.seen(event)}:
                rows.append(QueuedEvent(INBOXES, inbox_entry_name(inbox, now, os.urandom(6).hex()), event).row())
            if len(rows) >= _ROWS_AT_ONCE:
                self._queues.store({}, rows)
                rows = []
        if rows:
            self._queues.store({}, rows)

    def _watchers(self, account: str, marks: str) -> Sequence[EventWatcher]:
        until_s, watchers = self._lists.get((account, marks), (0.0, ()))
        if self._clock.monotonic() >= until_s:
            watchers = self._queues.watchers({}, account)
            if len(self._lists) >= _LISTS_CACHED:
                del self._lists[next(iter(self._lists))]
            self._lists[account, marks] = self._clock.monotonic() + WATCHERS_CACHED_S, watchers
        return watchers

    # Watching

    def watch(self, wanted: EventWatcher) -> EventWatch:
        registered, now_s = self._queues.watchers({}, wanted.account), self._clock.now().seconds
        if sum(each.until_s > now_s for each in registered) >= ACCOUNT_WATCHERS_MAX:
            raise TooManyWatchers(f"An account can have at most {ACCOUNT_WATCHERS_MAX} listeners for events.")
        if self._inbox is None or self._inbox.is_closed:
            self._inbox = WatchInbox(self._queues, self._clock)
        if len(self._inbox.watches) >= WORKER_WATCHERS_MAX:
            raise TooManyWatchers(f"A worker of the proxy can have at most {WORKER_WATCHERS_MAX} listeners for events.")
        watcher = wanted._replace(id=os.urandom(8).hex(), inbox=self._inbox.name, until_s=now_s + WATCH_LEASE_S)
        watch = self._inbox.add(watcher)
        try:
            # The row comes first, so that a writer that sees the new mark also finds the watcher.
            self._queues.store({}, [watcher_row(watcher)])
            self._mark(watcher)
        except BaseException:
            watch.close()
            raise
        return watch

    def keep_marked(self, watcher: EventWatcher, marks: str) -> None:
        if marked_until_s(marks) - self._clock.now().seconds < MARK_S / 2:
            self._mark(watcher)

    def _mark(self, watcher: EventWatcher) -> None:
        """Gives the bucket or the account a new mark, which every proxy sees when this returns."""
        kind = "container" if watcher.bucket else "account"
        path = f"/v1/{watcher.account}/{watcher.bucket}".removesuffix("/")
        mark = watch_mark(self._clock.now().seconds + MARK_S, os.urandom(4).hex())
        headers = {f"x-{kind}-sysmeta-{WATCHED}": mark, "x-backend-use-replication-network": "false"}
        response = self._client.request("POST", path, headers=dict([*headers.items(), OF_METADATA]))
        response.discard()
        if response.status != HTTPStatus.NO_CONTENT:
            raise EventQueueError(f"The {kind} {quoted(path)} could not be marked (status {response.status}).")
