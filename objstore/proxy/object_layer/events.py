"""Queues the event of a PUT or DELETE in a bucket with notification rules. See doc/decisions/0036-events.md.

Requests of both APIs, copies, bulk requests and completed uploads all reach the object service as one PUT or DELETE of
the visible object. Parts are addressed to a hidden container, and the moves of versions happen further inside.

1. An intent is stored when the request has been authorized and its body verified. If that fails, nothing is changed.
2. The change is made.
3. The event overwrites the intent, and only then does the client get its response.

A refused change withdraws its intent. If the outcome is unknown, the intent stays for the daemon to resolve
(jobs/notify/recovery.py).

optional_events.py has the events of reads and for watchers.
"""

import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent, with_metadata
from objstore.core.wire.event_queue import QueuedEvent
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.events import EventQueueError
from objstore.http.wsgi.response import Response, response_for_error
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.event_details import change_name, event_of, is_done, of_change, size_in
from objstore.proxy.adapter.permissions import require, write_denial
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.request_events import RequestEvents
from objstore.runtime.clock import Clock

_log = logging.getLogger("objstore.events")


def notified(
    request: ObjectRequest,
    execute: Callable[[], SubResponse],
    read: Callable[[ObjectRequest], SubResponse],
    clock: Clock,
) -> SubResponse:
    """Executes a PUT or DELETE, and queues its event for each rule that matches it. `read` executes a HEAD."""
    name = change_name(request)
    try:
        matching = rules.matching_rules(request.info.sysmeta, name, request.path.obj or "")
    except ValueError as error:
        damaged = EventQueueError(f"The bucket's notification rules cannot be read ({error}). Set them again.")
        return request.respond(_refusal(damaged))
    for rule in matching:
        change = _NotifiedChange(
            RequestEvents(request), rule.target, event_of(request, name, rule.id, clock.now()), clock
        )
        execute = partial(change.run, request, execute, read)
    return execute()


class _NotifiedChange:
    """One change and its entry in the target's queue."""

    def __init__(self, events: RequestEvents, target: str, event: ObjectEvent, clock: Clock) -> None:
        self._events = events
        self._target = target
        self._event = event
        self._clock = clock
        self._intent: QueuedEvent | None = None
        self._is_announced = False

    def run(
        self, request: ObjectRequest, execute: Callable[[], SubResponse], read: Callable[[ObjectRequest], SubResponse]
    ) -> SubResponse:
        is_restore, body = request.method == "PUT" and self._event.version is not None, None
        if request.method == "PUT" and not is_restore:
            request.before_commit(lambda: require(self._announce()))
            if self._event.size is None:
                body = self._events.count_body()
        elif write_denial(request.with_terms()) is None and (refused := self._announce()):
            return request.respond(refused)
        response = execute()
        if not is_done(self._event, response):
            self._withdraw(response.status)
        elif not is_restore:
            size = self._event.size if body is None else body.size
            return self._confirmed(request, response, size, response.headers)
        else:
            head = read(request.with_method("HEAD").authorized())
            head.discard()
            if head.is_success:
                self._event = with_metadata(self._event, head.headers)
            return self._confirmed(request, response, size_in(head), head.headers)
        return response

    def _announce(self) -> Response | None:
        """Stores the intent, and returns a response that refuses the change if that fails."""
        if self._is_announced:
            return None
        try:
            # The object may be encrypted. The daemon reads the ETag and the metadata from it.
            entry = self._events.new_entry(self._target, self._event._replace(etag=None, metadata=None))
            if entry is not None:
                self._events.check_space(self._target)
                self._intent = entry._replace(is_intent=True)
                self._events.store(self._intent.row())
        except EventQueueError as error:
            return _refusal(error)
        self._is_announced = True
        return None

    def _withdraw(self, status: int) -> None:
        """Removes the intent of a change that certainly had no effect. If that fails, the daemon removes it."""
        if self._intent is not None and status < HTTPStatus.INTERNAL_SERVER_ERROR:
            with suppress(EventQueueError):
                self._events.store(self._intent.removal(self._clock.now()))

    def _confirmed(
        self, request: ObjectRequest, response: SubResponse, size: int | None, stored: Mapping[str, str]
    ) -> SubResponse:
        """Stores the event and returns the response, or else an error, so that the client repeats the request."""
        event = of_change(
            self._events.queues, self._event, response.headers, size, stored, self._clock, request.imported_id
        )
        try:
            entry = self._intent or self._events.new_entry(self._target, event)
            if entry is not None:
                self._events.store(entry._replace(event=event, is_intent=False).row())
        except EventQueueError as error:
            _log.warning("bucket=%r key=%r: changed, but not acknowledged: %s", event.bucket, event.key, error)
            response.discard()
            return request.respond(_refusal(error))
        return response


def _refusal(error: EventQueueError) -> Response:
    return response_for_error(HTTPStatus.SERVICE_UNAVAILABLE, error)
