"""The operator's changes to the targets of events.

Targets are rows in a replicated container (wire/event_queue.py). A change therefore reaches every node, including those
that are down or join later, and needs only swift.conf, the rings and a quorum of container servers.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from objstore.cluster.local.identity import identity_of
from objstore.config.cluster import load_cluster
from objstore.container.passes.notify.addresses import TargetAddress, seal, unseal
from objstore.container.passes.notify.senders.interface import EventMessage
from objstore.container.passes.notify.senders.table import sender_for
from objstore.core.events.record import probe_message
from objstore.core.events.targets import EventTarget
from objstore.http.client.peer_identity import calling_as
from objstore.http.wsgi.events import EVENTS, EventService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.app import app_factory
from objstore.runtime.clock import SystemClock
from objstore.wire.event_queue import TargetRegistry, target_row

_TIMEOUT_S = 10.0
_DISCARDED_AT_ONCE = 5000


class EventTargets:
    """The targets of the cluster whose swift.conf and rings are in `swift_dir`. Methods raise EventQueueError."""

    def __init__(self, swift_dir: Path) -> None:
        """Raises ConfigError or RingFileError."""
        cluster = load_cluster(swift_dir)
        with calling_as(identity_of(cluster)):
            proxy = app_factory({"swift_dir": str(swift_dir)})
        self._secrets = cluster.secrets
        self._clock = SystemClock()
        self._environ = InternalClient(proxy.at_the_edge(proxy), "objstore events").services()
        self._queues: EventService = self._environ[EVENTS]

    def registry(self) -> TargetRegistry:
        return self._queues.registry(self._environ)

    def address(self, target: EventTarget) -> TargetAddress:
        """Raises ValueError."""
        return unseal(target, self._secrets)

    def backlog(self, name: str) -> tuple[int, float | None]:
        """Returns the number of undelivered events, and the time at which the oldest was queued."""
        oldest, count = self._queues.entries(self._environ, name, "", 1)
        return count, oldest[0].queued_at.seconds if oldest else None

    def put(self, target: EventTarget, address: TargetAddress) -> None:
        """Adds a target, or replaces the one of that name and keeps its backlog."""
        self._store(replace(target, sealed=seal(target.name, address, self._secrets)))

    def remove(self, target: EventTarget) -> int:
        """Removes a target, discards its backlog, and returns the number of discarded events."""
        self._store(EventTarget(target.name, target.kind, is_removed=True))
        count, marker = 0, ""
        while entries := self._queues.entries(self._environ, target.name, marker, _DISCARDED_AT_ONCE)[0]:
            self._queues.store(self._environ, [entry.removal(self._clock.now()) for entry in entries])
            count, marker = count + len(entries), entries[-1].name
        return count

    def probe(self, address: TargetAddress) -> str:
        """Sends a test message from this machine. Returns the reason of its failure, or "". Raises ValueError."""
        sender = sender_for(address, _TIMEOUT_S)
        try:
            (failure,) = sender.send([EventMessage("test", probe_message(self._clock.now()))])
        finally:
            sender.close()
        return "" if failure is None else failure.reason

    def _store(self, target: EventTarget) -> None:
        self._queues.store(self._environ, [target_row(target, self._clock.now())])
