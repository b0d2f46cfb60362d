"""The events for which no request fails: those of reads, and all that go to watchers.

They have no intents, and are lost if their queue is unavailable. See doc/decisions/0036-events.md.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent, event_time, with_metadata
from objstore.core.events.watchers import BUCKET_CREATED, BUCKET_REMOVED, marks_in
from objstore.http.status import is_success
from objstore.http.wsgi.environ import ExchangeOutcome
from objstore.http.wsgi.events import EventService
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.event_details import (
    change_name,
    event_of,
    is_done,
    of_change,
    of_read,
    size_in,
)
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.request_events import RequestEvents, has_long_body
from objstore.runtime.clock import Clock


def watched(
    request: ObjectRequest,
    execute: Callable[[], SubResponse],
    read: Callable[[ObjectRequest], SubResponse],
    clock: Clock,
) -> SubResponse:
    """Executes a PUT or DELETE, and sends its event to those who watch the bucket when it ends."""
    events, marks = RequestEvents(request), marks_in(request.info.sysmeta, clock.now().seconds)
    if not (marks or has_long_body(request)):
        return execute()
    event = event_of(request, change_name(request), "", clock.now())._replace(agent=events.agent)
    response = execute()
    if not is_done(event, response) or not events.has_queues:
        return response
    marks = marks_in(events.bucket_sysmeta(), clock.now().seconds) or marks
    if marks:
        size, stored = event.size, response.headers
        if event.name in rules.CREATED_EVENTS and (size is None or event.version is not None):
            head = read(request.of_system("HEAD", event.version or ""))
            head.discard()
            size, stored = size_in(head), {**head.headers, **stored}
            event = with_metadata(event, head.headers) if head.is_success else event
        queues = events.queues
        event = of_change(queues, event, response.headers, size, stored, clock, request.imported_id)
        queues.watches.publish(marks, event, waits=True)
    return response


def note_bucket_change(request: ObjectRequest, clock: Clock) -> None:
    """Tells the watchers of an account that a PUT has created a bucket, or that a DELETE has removed it."""
    events, now, (_, account, bucket, _) = RequestEvents(request), clock.now(), request.path
    if marks := marks_in(events.account_sysmeta(), now.seconds):
        name = BUCKET_CREATED if request.method == "PUT" else BUCKET_REMOVED
        event = ObjectEvent(name, account or "", bucket or "", "", "", now.internal, event_time(now))
        events.queues.watches.publish(marks, events.with_client(event)._replace(agent=events.agent), waits=True)


def accessed(request: ObjectRequest, execute: Callable[[], SubResponse], clock: Clock) -> SubResponse:
    """Executes a GET or HEAD. If it is the client's own, its event is queued after the client has had the response."""
    events, sysmeta = RequestEvents(request), request.info.sysmeta
    name = events.read_name
    matching: list[rules.NotificationRule] = []
    with suppress(ValueError):  # Damaged rules fail the bucket's changes, which shows the problem.
        matching = rules.matching_rules(sysmeta, name, request.path.obj or "")
    marks = marks_in(sysmeta, clock.now().seconds)
    if not (name and (matching or marks)):
        return execute()
    event, queues = event_of(request, name, "", clock.now()), events.queues
    callbacks = events.after_response()
    response = execute()
    if response.is_success:
        # A conditional request may read its object twice.
        callbacks[:] = [each for each in callbacks if not isinstance(each, _Access)]
        callbacks.append(_Access(queues, of_read(queues, event, response), matching, marks, events.agent))
    return response


@dataclass(frozen=True, slots=True)
class _Access:
    """The Finish callback that sends the event of a read."""

    queues: EventService
    event: ObjectEvent
    matching: list[rules.NotificationRule]
    marks: str
    agent: str

    def __call__(self, outcome: ExchangeOutcome) -> None:
        if is_success(outcome.status):
            for rule in self.matching:
                self.queues.offer(rule.target, self.event._replace(rule=rule.id))
            if self.marks:
                self.queues.watches.publish(self.marks, self.event._replace(agent=self.agent), waits=False)
