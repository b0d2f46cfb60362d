"""The service through which filters, daemons and commands reach the queues of events (core/wire/event_queue.py)."""

from collections.abc import Sequence
from typing import Protocol

from objstore.core.errors import DomainError
from objstore.core.events.record import ObjectEvent
from objstore.core.events.watchers import EventWatcher
from objstore.core.hashing import HashSecrets
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.event_queue import QueuedEvent, TargetRegistry
from objstore.http.wsgi.environ import Environ

EVENTS = "objstore.events"
"""The EventService. It is set before the first filter runs."""


class EventQueueError(DomainError):
    """A queue is full, or too few of its replicas respond. The message is fit for clients."""


class TooManyWatchers(EventQueueError):
    """An account or a worker has reached its limit of watchers."""


class WatchEnded(DomainError):
    """A watcher gets no more events. The message says why."""


class EventWatch(Protocol):
    """The events of one watcher. The caller must close it."""

    watcher: EventWatcher

    def take(self, timeout_s: float) -> list[ObjectEvent]:
        """Returns the next events, or none after timeout_s. Raises WatchEnded."""

    def close(self) -> None: ...


class WatchService(Protocol):
    """The clients that listen to events (core/events/watchers.py). No method performs authorization."""

    def publish(self, marks: str, event: ObjectEvent, *, waits: bool) -> None:
        """Sends an event to its watchers, if that is possible. `marks` is the result of marks_in().

        waits: Wait briefly until the event is stored, so that the client's next change cannot overtake it.
        """

    def watch(self, wanted: EventWatcher) -> EventWatch:
        """Registers a watcher for the requests that begin after this call. Raises EventQueueError."""

    def keep_marked(self, watcher: EventWatcher, marks: str) -> None:
        """Renews the mark of the watcher's bucket or account if `marks` ends soon. Raises EventQueueError."""


class EventService(Protocol):
    """The targets and their queues. Every method raises EventQueueError, and none performs authorization."""

    @property
    def watches(self) -> WatchService: ...

    @property
    def secrets(self) -> HashSecrets:
        """The secrets with which the addresses of targets are encrypted."""

    def offer(self, target: str, event: ObjectEvent) -> None:
        """Queues an event in the background. It is dropped if that fails, or if the backlog is half full."""

    def watchers(self, environ: Environ, account: str = "") -> list[EventWatcher]:
        """Reads the watchers of one account or of all, including those whose leases have ended."""

    def new_entry(self, environ: Environ, target: str, event: ObjectEvent) -> QueuedEvent | None:
        """Returns an entry that is not stored yet, or None if the target was removed or does not serve the account."""

    def with_sealed_etag(self, event: ObjectEvent) -> ObjectEvent:
        """Returns an event whose ETag is encrypted for the queue. entries() decrypts it."""

    def with_sealed_metadata(self, event: ObjectEvent) -> ObjectEvent:
        """Returns an event whose metadata is encrypted for the queue. entries() decrypts it."""

    def check_space(self, environ: Environ, target: str) -> None:
        """Raises EventQueueError if the target's backlog is full and the target refuses further events."""

    def store(self, environ: Environ, rows: Sequence[ContainerUpdate]) -> None:
        """Makes rows of one container durable on a quorum of its replicas."""

    def registry(self, environ: Environ) -> TargetRegistry:
        """Reads the targets, never from a cache."""

    def entries(
        self, environ: Environ, target: str, marker: str, limit: int, *, prefix: str = ""
    ) -> tuple[list[QueuedEvent], int]:
        """Returns the oldest entries whose names follow `marker`, and the size of the whole backlog."""
