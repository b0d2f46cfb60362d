"""Delivers the queue of one target, oldest first. An entry is removed only after the target has confirmed it."""

import logging
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import islice

from objstore.core.events.record import event_message, minio_message
from objstore.core.events.targets import DROP, EventTarget
from objstore.core.wire.audit_batch import unpacked_batch
from objstore.core.wire.event_queue import QueuedEvent
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.notify.recovery import recovered_event
from objstore.jobs.notify.senders.interface import EventMessage, EventSender, SendFailure
from objstore.jobs.notify.settings import ContainerNotifierSettings
from objstore.proxy.authz.s3_acl import owner_of
from objstore.runtime.clock import Clock

PAGE = 200
BUSY_PAUSE_S = 0.1
"""The pause while events keep arriving. It lets a batch build up."""
RETRY_MIN_S, RETRY_MAX_S = 1.0, 10.0
POSTPONED_MAX_S = 60.0
"""The longest time for which an event that the target has rejected is passed over."""
_DROPPED_AT_ONCE = 5000
_DAMAGED = SendFailure("a batch of the audit log cannot be read", is_rejected=True)
_log = logging.getLogger("objstore.container-notifier")


class _TargetFailed(Exception):
    """The target cannot take events at present."""


@dataclass(slots=True)
class TargetDelivery:
    """The delivery to one target.

    connect: Creates the target's client. It raises ValueError.
    counts: The counters since the daemon last collected them.
    error: The last failure, or "" if the queue has been emptied since.
    """

    target: EventTarget
    connect: Callable[[], EventSender]
    client: InternalClient
    settings: ContainerNotifierSettings
    clock: Clock
    counts: Counter[str] = field(default_factory=Counter)
    error: str = ""
    _sender: EventSender | None = None
    _environ: Environ = field(default_factory=dict)
    _marker: str = ""
    _retry_s: float = 0.0
    _idle_s: float = 0.0
    _postponed: dict[str, float] = field(default_factory=dict)

    def step(self) -> float:
        """Processes one page of the queue, and returns the seconds to pause. They are 0 while more pages follow."""
        try:
            is_busy = self._process_page()
        except (EventQueueError, _TargetFailed) as error:
            self._marker, self._retry_s = "", min(max(2 * self._retry_s, RETRY_MIN_S), RETRY_MAX_S)
            self._note(str(error))
            return self._retry_s
        self._retry_s = 0.0
        if self._marker:
            return 0.0
        self._idle_s = min(
            BUSY_PAUSE_S if is_busy else max(2 * self._idle_s, BUSY_PAUSE_S), self.settings.poll_interval
        )
        return self._idle_s

    def close(self) -> None:
        if self._sender is not None:
            self._sender.close()
            self._sender = None

    def _process_page(self) -> bool:
        """Returns whether the page had an event that was due. Raises EventQueueError or _TargetFailed."""
        environ = self._environ = self._environ or self.client.services()
        queues: EventService = environ[EVENTS]

        def remove(entries: Sequence[QueuedEvent]) -> None:
            if entries:
                queues.store(environ, [entry.removal(self.clock.now()) for entry in entries])

        page, backlog = queues.entries(environ, self.target.name, self._marker, PAGE)
        if not page and not self._marker:
            self._note("")
        if self.target.when_full == DROP and (excess := backlog - self.target.backlog_limit) > 0:
            remove(oldest := queues.entries(environ, self.target.name, "", min(excess, _DROPPED_AT_ONCE))[0])
            _log.error("target=%s count=%d: events were dropped from the full backlog", self.target.name, len(oldest))
            self.counts["dropped"] += len(oldest)
            if len(oldest) == _DROPPED_AT_ONCE:
                self._marker = oldest[-1].name
                return True
            page = queues.entries(environ, self.target.name, "", PAGE)[0]
        self._marker = page[-1].name if len(page) == PAGE else ""
        due, void = self._due(page)
        remove(void)
        if due:
            self._send(due, remove)
        return any(not entry.audit_batch for entry in due)  # The audit log arrives in batches already.

    def _due(self, page: Sequence[QueuedEvent]) -> tuple[list[QueuedEvent], list[QueuedEvent]]:
        """Returns the entries to send, and the intents of changes that are not in effect."""
        now_s, elapsed_s = self.clock.now().seconds, self.clock.monotonic()
        self._postponed = {name: until_s for name, until_s in self._postponed.items() if until_s > elapsed_s}
        due: list[QueuedEvent] = []
        void: list[QueuedEvent] = []
        for entry in page:
            if entry.name in self._postponed:
                continue
            if entry.audit_batch:
                due.append(entry)
            elif entry.event is None:
                self._postpone(entry, f"the entry {entry.name} cannot be read by this release")
            elif not entry.is_intent:
                due.append(entry)
            elif now_s - entry.queued_at.seconds >= self.settings.recovery_delay:
                try:
                    event = recovered_event(self.client, entry.event)
                except EventQueueError as error:
                    self._postpone(entry, str(error))
                    continue
                (void if event is None else due).append(entry._replace(event=event))
        return due, void

    def _send(self, due: Sequence[QueuedEvent], remove: Callable[[Sequence[QueuedEvent]], None]) -> None:
        try:
            self._sender = self._sender or self.connect()
        except ValueError as error:
            raise _TargetFailed(str(error)) from None
        messages = [self._messages(entry) for entry in due]
        results = iter(self._sender.send([message for some in messages for message in some]))
        failures = [
            next(filter(None, list(islice(results, len(some)))), None) if some else _DAMAGED for some in messages
        ]
        confirmed = [entry for entry, failure in zip(due, failures, strict=True) if failure is None]
        self.counts["delivered"] += len(confirmed)
        self.counts["recovered"] += sum(entry.is_intent for entry in confirmed)
        self.counts["retried"] += len(due) - len(confirmed)
        remove(confirmed)
        for entry, failure in zip(due, failures, strict=True):
            if failure is not None and failure.is_rejected:
                self._postpone(entry, failure.reason)
        reasons = [failure.reason for failure in failures if failure is not None and not failure.is_rejected]
        if reasons:
            raise _TargetFailed(reasons[0])
        if not confirmed and len(due) > 1:
            # A target that rejects everything gets one page a second, which also bounds the postponed entries.
            self._retry_s = 0.0
            raise _TargetFailed(self.error)
        if not self._postponed:
            self._note("")

    def _messages(self, entry: QueuedEvent) -> list[EventMessage]:
        """Returns the messages of an entry. A webhook gets a batch of the audit log whole, and a broker each line."""
        if (event := entry.event) is not None:
            encode = minio_message if self.target.has_minio_format else event_message
            return [EventMessage(f"{event.bucket}/{event.key}", encode(event, owner_of(event.account)))]
        lines = unpacked_batch(entry.audit_batch) or b""
        if lines and self.target.kind == "webhook":
            return [EventMessage("audit", lines, "application/x-ndjson")]
        return [EventMessage("audit", line) for line in lines.splitlines()]

    def _postpone(self, entry: QueuedEvent, reason: str) -> None:
        """Passes over an entry for as long as it has waited already, so that it does not hold up the others."""
        age_s = self.clock.now().seconds - entry.queued_at.seconds
        self._postponed[entry.name] = self.clock.monotonic() + min(max(age_s, RETRY_MIN_S), POSTPONED_MAX_S)
        self._note(reason)

    def _note(self, error: str) -> None:
        """Records the state of the target, and logs when it begins or ceases to fail."""
        if error and not self.error:
            _log.warning("target=%s problem=%r: events are not delivered; will retry", self.target.name, error)
        elif self.error and not error:
            _log.info("target=%s: events are delivered again", self.target.name)
        self.error = error[:300]
