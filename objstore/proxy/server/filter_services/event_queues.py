"""The proxy's implementation of EventService. It reads and writes the rows of wire/event_queue.py with the same quorums
as any other container."""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import urlencode

from objstore.core.events.record import ObjectEvent
from objstore.core.events.targets import REFUSE, EventTarget
from objstore.core.events.watchers import EventWatcher
from objstore.core.hashing import HashSecrets
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.event_queue import (
    EVENTS_ACCOUNT,
    REGISTRY,
    WATCHERS,
    QueuedEvent,
    TargetRegistry,
    queue_of,
    queued_event,
    registry_of,
    watcher_of,
)
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.events import EventQueueError
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed, rows_of
from objstore.proxy.server.filter_services.background_batches import BackgroundBatches
from objstore.proxy.server.filter_services.event_watches import EventWatches
from objstore.proxy.server.filter_services.system_rows import store_rows
from objstore.proxy.server.services import Services, uses_replication
from objstore.runtime.process import shutdown
from objstore.runtime.sealed_text import opened_text, sealed_text

TARGETS_CACHED_S = 5.0
BACKLOG_CACHED_S = 1.0
"""A backlog can exceed its limit by the events of this many seconds."""
_WARNING_INTERVAL_S = 60.0
_GATHER_S = 0.1


class EventQueues:
    """There is one instance per worker. `proxy` is the bare proxy application."""

    def __init__(self, services: Services, proxy: WSGIApp) -> None:
        self._services = services
        self._client = InternalClient(proxy, "objstore events")
        self._targets: dict[str, EventTarget] = {}
        self._targets_until_s = 0.0
        self._backlogs: dict[str, tuple[float, int]] = {}
        self._warned_until_s = 0.0
        self._offers: dict[str, BackgroundBatches[ObjectEvent]] = {}
        self.watches = EventWatches(self, self._client, services.clock)
        shutdown.register(self.flush)

    @property
    def secrets(self) -> HashSecrets:
        return self._services.cluster.secrets

    def new_entry(self, environ: Environ, target: str, event: ObjectEvent) -> QueuedEvent | None:
        known = self._targets.get(target)
        # A cached refusal is never used, because it would lose the events of a target that has just been added.
        if known is None or not known.serves(event.account):
            known = self.registry(environ).targets.get(target)
        elif self._services.clock.monotonic() >= self._targets_until_s:
            self._targets_until_s = self._services.clock.monotonic() + TARGETS_CACHED_S
            try:
                known = self.registry(environ).targets.get(target)
            except EventQueueError:
                pass  # The cached target stays in use, and the queue's own replicas decide whether the write succeeds.
        if known is not None and not known.serves(event.account):
            return None
        return self._entry(target, event)

    def _entry(self, target: str, event: ObjectEvent) -> QueuedEvent:
        return QueuedEvent(target, f"{self._services.clock.now().normal}-{os.urandom(6).hex()}", event)

    def with_sealed_etag(self, event: ObjectEvent) -> ObjectEvent:
        sealed = event.etag and sealed_text(self.secrets, _purpose("etag", event), event.etag)
        return event._replace(etag=None, sealed_etag=sealed)

    def with_sealed_metadata(self, event: ObjectEvent) -> ObjectEvent:
        text = json.dumps(event.metadata, ensure_ascii=False)
        sealed = sealed_text(self.secrets, _purpose("metadata", event), text)
        return event._replace(metadata=None, sealed_metadata=sealed)

    def check_space(self, environ: Environ, target: str) -> None:
        known, now_s = self._targets.get(target), self._services.clock.monotonic()
        if known is None or known.when_full != REFUSE:
            return
        if (backlog := self._backlog(environ, target)) < known.backlog_limit:
            return
        if now_s >= self._warned_until_s:
            self._warned_until_s = now_s + _WARNING_INTERVAL_S
            self._services.logger.error(
                "target=%s backlog=%d: writes are refused because the backlog of events is full; see: objstore events "
                "list",
                target,
                backlog,
            )
        raise EventQueueError(f"The backlog of the event target {target} is full. Try again later.")

    def _backlog(self, environ: Environ, target: str) -> int:
        until_s, backlog = self._backlogs.get(target, (0.0, 0))
        if (now_s := self._services.clock.monotonic()) >= until_s:
            self._backlogs[target] = now_s + BACKLOG_CACHED_S, backlog
            backlog = self.entries(environ, target, "", 1)[1]
            self._backlogs[target] = now_s + BACKLOG_CACHED_S, backlog
        return backlog

    def offer(self, target: str, event: ObjectEvent) -> None:
        if target not in self._offers:
            store = partial(self._store_offers, target)
            self._offers[target] = BackgroundBatches(f"access events for {target}", store, _GATHER_S)
        self._offers[target].add(event)

    def flush(self) -> None:
        """Waits briefly for the events that are being stored in the background."""
        self.watches.flush()
        for batches in list(self._offers.values()):
            batches.wait(shutdown.TIMEOUT_S)

    def _store_offers(self, target: str, events: list[ObjectEvent]) -> None:
        """Reads get only half of the backlog, so that they never cause a change to be refused or its event dropped."""
        accounts = {event.account: event for event in events}
        served = {account for account, event in accounts.items() if self.new_entry({}, target, event) is not None}
        rows = [self._entry(target, event).row() for event in events if event.account in served]
        known = self._targets.get(target)
        space = len(rows) if known is None or not rows else known.backlog_limit // 2 - self._backlog({}, target)
        if rows and space > 0:
            self.store({}, rows[:space])
            until_s, backlog = self._backlogs.get(target, (0.0, 0))
            self._backlogs[target] = until_s, backlog + len(rows[:space])
        if len(rows) > max(space, 0):
            raise EventQueueError(f"The backlog of the event target {target} is half full.")

    def store(self, environ: Environ, rows: Sequence[ContainerUpdate]) -> None:
        status = store_rows(self._services, environ, rows)
        if status != HTTPStatus.ACCEPTED:
            raise _unavailable(rows[0].container, status)

    def registry(self, environ: Environ) -> TargetRegistry:
        registry = registry_of(self._listing(environ, REGISTRY, {})[0])
        self._targets = registry.targets
        self._targets_until_s = self._services.clock.monotonic() + TARGETS_CACHED_S
        return registry

    def watchers(self, environ: Environ, account: str = "") -> list[EventWatcher]:
        return list(map(watcher_of, self._listing(environ, WATCHERS, {"prefix": account and f"{account}/"})[0]))

    def entries(
        self, environ: Environ, target: str, marker: str, limit: int, *, prefix: str = ""
    ) -> tuple[list[QueuedEvent], int]:
        limit = min(limit, self._services.cluster.limits.container_listing_limit)
        rows, count = self._listing(environ, queue_of(target), {"marker": marker, "limit": limit, "prefix": prefix})
        return [self._opened(queued_event(target, row)) for row in rows], count

    def _opened(self, entry: QueuedEvent) -> QueuedEvent:
        event, secrets = entry.event, self.secrets
        with suppress(ValueError):  # An event without these fields is better than one that is never delivered.
            if event is not None and event.sealed_etag:
                etag = opened_text(secrets, _purpose("etag", event), event.sealed_etag)
                event = event._replace(etag=etag, sealed_etag=None)
            if event is not None and event.sealed_metadata:
                metadata = json.loads(opened_text(secrets, _purpose("metadata", event), event.sealed_metadata))
                event = event._replace(metadata=metadata, sealed_metadata=None)
        return entry._replace(event=event)

    def _listing(self, environ: Environ, container: str, query: dict[str, object]) -> tuple[list[dict[str, Any]], int]:
        """Returns one page of a container, and the number of all its rows."""
        path = f"/v1/{EVENTS_ACCOUNT}/{container}"
        headers = {"x-backend-use-replication-network": str(uses_replication(environ)).lower()}
        response = self._client.request("GET", path, query=urlencode({"format": "json", **query}), headers=headers)
        if response.status == HTTPStatus.NOT_FOUND:
            response.discard()
            return [], 0
        try:
            return rows_of(response, path), int(response.headers.get("x-container-object-count", "0"))
        except ListingFailed:
            raise _unavailable(container, response.status) from None


def _purpose(field: str, event: ObjectEvent) -> str:
    """Gives each change its own key, because one key is safe for only 2**32 random nonces."""
    return f"objstore event {field} {event.at}"


def _unavailable(container: str, status: int) -> EventQueueError:
    where = f"{EVENTS_ACCOUNT}/{container}"
    return EventQueueError(f"Too few container servers of the event queue {where} are available (status {status}).")
