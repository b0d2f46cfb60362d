"""Queues the event of a PUT or DELETE in a bucket with notification rules. See doc/decisions/0036-events.md.

Requests of both APIs, copies, bulk requests and completed uploads all reach the object service as one PUT or DELETE of
the visible object. Parts are addressed to a hidden container, and the moves of versions happen further inside.

1. An intent is stored when the request has been authorized and its body verified. If that fails, nothing is changed.
2. The change is made.
3. The event overwrites the intent, and only then does the client get its response.

A refused change withdraws its intent. If the outcome is unknown, the intent stays for the daemon to resolve
(container/passes/notify/recovery.py).

optional_events.py has the events of reads and for watchers.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from objstore.authz.check import denial
from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, response_for_error
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.object_access.event_details import change_name, event_of, is_done, of_change, size_in
from objstore.object_access.request import ObjectRequest
from objstore.runtime.clock import Clock
from objstore.wire.event_queue import QueuedEvent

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
        change = _NotifiedChange(request.environ, rule.target, event_of(request, name, rule.id, clock.now()), clock)
        execute = partial(change.run, request, execute, read)
    return execute()


class _NotifiedChange:
    """One change and its entry in the target's queue."""

    def __init__(self, environ: Environ, target: str, event: ObjectEvent, clock: Clock) -> None:
        self._environ = environ
        self._queues: EventService = environ[EVENTS]
        self._target = target
        self._event = event
        self._clock = clock
        self._intent: QueuedEvent | None = None
        self._is_announced = False

    def run(
        self, request: ObjectRequest, execute: Callable[[], SubResponse], read: Callable[[ObjectRequest], SubResponse]
    ) -> SubResponse:
        environ, info, body = self._environ, request.info, None
        is_restore = environ["REQUEST_METHOD"] == "PUT" and self._event.version is not None
        if environ["REQUEST_METHOD"] == "PUT" and not is_restore:
            others: BeforeCommit = environ.get(keys.BEFORE_COMMIT) or (lambda: None)
            environ[keys.BEFORE_COMMIT] = lambda: others() or self._announce()
            if self._event.size is None:
                body = environ["wsgi.input"] = _CountedBody(environ["wsgi.input"])
        elif denial(Request(dict(environ)), info.write_acl, info) is None and (refused := self._announce()):
            return call(refused, environ)
        response = execute()
        if not is_done(self._event, response):
            self._withdraw(response.status)
        elif not is_restore:
            size = self._event.size if body is None else body.size
            return self._confirmed(response, size, response.headers)
        else:
            head = read(request._replace(environ={**environ, "REQUEST_METHOD": "HEAD", keys.AUTHORIZE_OVERRIDE: True}))
            head.discard()
            return self._confirmed(response, size_in(head), head.headers)
        return response

    def _announce(self) -> Response | None:
        """Stores the intent, and returns a response that refuses the change if that fails."""
        if self._is_announced:
            return None
        try:
            # It is not known yet whether the object will be encrypted, and the daemon reads the ETag from the object.
            entry = self._queues.new_entry(self._environ, self._target, self._event._replace(etag=None))
            if entry is not None:
                self._queues.check_space(self._environ, self._target)
                self._intent = entry._replace(is_intent=True)
                self._queues.store(self._environ, [self._intent.row()])
        except EventQueueError as error:
            return _refusal(error)
        self._is_announced = True
        return None

    def _withdraw(self, status: int) -> None:
        """Removes the intent of a change that certainly had no effect. If that fails, the daemon removes it."""
        if self._intent is not None and status < HTTPStatus.INTERNAL_SERVER_ERROR:
            with suppress(EventQueueError):
                self._queues.store(self._environ, [self._intent.removal(self._clock.now())])

    def _confirmed(self, response: SubResponse, size: int | None, stored: Mapping[str, str]) -> SubResponse:
        """Stores the event and returns the response, or else an error, so that the client repeats the request."""
        event = of_change(self._queues, self._event, response.headers, size, stored, self._clock)
        try:
            entry = self._intent or self._queues.new_entry(self._environ, self._target, event)
            if entry is not None:
                self._queues.store(self._environ, [entry._replace(event=event, is_intent=False).row()])
        except EventQueueError as error:
            _log.warning("bucket=%r key=%r: changed, but not acknowledged: %s", event.bucket, event.key, error)
            response.discard()
            return call(_refusal(error), self._environ)
        return response


class _CountedBody:
    """A request body of unknown length, which counts its bytes."""

    def __init__(self, body: Any) -> None:
        self._body = body
        self.size = 0

    def read(self, size: int = -1) -> bytes:
        piece: bytes = self._body.read(size)
        self.size += len(piece)
        return piece

    def readinto(self, buffer: memoryview) -> int:
        count: int = self._body.readinto(buffer)
        self.size += count
        return count


def _refusal(error: EventQueueError) -> Response:
    return response_for_error(HTTPStatus.SERVICE_UNAVAILABLE, error)
