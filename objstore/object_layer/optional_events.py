"""The events for which no request fails: those of reads, and all that go to watchers.

They have no intents, and are lost if their queue is unavailable. See doc/decisions/0036-events.md.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent, event_time
from objstore.core.events.watchers import BUCKET_CREATED, BUCKET_REMOVED, marks_in
from objstore.core.names import ClientPath
from objstore.http.status import is_success
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, ExchangeOutcome, InfoService
from objstore.http.wsgi.events import EVENTS, EventService
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.event_details import (
    change_name,
    event_of,
    is_done,
    of_change,
    of_read,
    size_in,
    with_client,
)
from objstore.object_access.request import ObjectRequest
from objstore.object_access.subrequests import internal_environ, path_of
from objstore.runtime.clock import Clock

_LONG_BODY_BYTES = 1 << 20
_AGENT_MAX = 256
_OF_S3_READS = {
    "s3:GetObjectAttributes": rules.ATTRIBUTES,
    "s3:GetObjectVersionAttributes": rules.ATTRIBUTES,
    "s3:GetObjectRetention": rules.RETENTION,
    "s3:GetObjectLegalHold": rules.LEGAL_HOLD,
}
"""The events of the S3 operations that read their object with a subrequest, by action."""


def is_long_upload(environ: Environ) -> bool:
    """Returns whether a watcher may well appear while the request's body arrives."""
    length = environ.get("CONTENT_LENGTH") or ""
    return int(length[:18]) > _LONG_BODY_BYTES if length.isdecimal() else "HTTP_TRANSFER_ENCODING" in environ


def watched(
    request: ObjectRequest,
    execute: Callable[[], SubResponse],
    read: Callable[[ObjectRequest], SubResponse],
    clock: Clock,
) -> SubResponse:
    """Executes a PUT or DELETE, and sends its event to those who watch the bucket when it ends."""
    environ, marks = request.environ, marks_in(request.info.sysmeta, clock.now().seconds)
    if not (marks or is_long_upload(environ)):
        return execute()
    event = event_of(request, change_name(request), "", clock.now())._replace(agent=_agent(environ))
    response = execute()
    if not is_done(event, response) or EVENTS not in environ:
        return response
    infos: InfoService = environ[keys.INFO]
    marks = marks_in(infos.container(environ, event.account, event.bucket).sysmeta, clock.now().seconds) or marks
    if marks:
        size, stored = event.size, response.headers
        if event.name in rules.CREATED_EVENTS and (size is None or event.version is not None):
            path, version_id = path_of(request.path), event.version or ""
            head = read(request._replace(environ=internal_environ(environ, "HEAD", path), version_id=version_id))
            head.discard()
            size, stored = size_in(head), {**head.headers, **stored}
        queues: EventService = environ[EVENTS]
        queues.watches.publish(marks, of_change(queues, event, response.headers, size, stored, clock), waits=True)
    return response


def note_bucket_change(environ: Environ, path: ClientPath, clock: Clock) -> None:
    """Tells the watchers of an account that a PUT has created a bucket, or that a DELETE has removed it."""
    assert path.account is not None and path.container is not None
    infos: InfoService = environ[keys.INFO]
    now = clock.now()
    if marks := marks_in(infos.account(environ, path.account).sysmeta, now.seconds):
        name = BUCKET_CREATED if environ["REQUEST_METHOD"] == "PUT" else BUCKET_REMOVED
        event = ObjectEvent(name, path.account, path.container, "", "", now.internal, event_time(now))
        queues: EventService = environ[EVENTS]
        queues.watches.publish(marks, with_client(event, environ)._replace(agent=_agent(environ)), waits=True)


def accessed(request: ObjectRequest, execute: Callable[[], SubResponse], clock: Clock) -> SubResponse:
    """Executes a GET or HEAD. If it is the client's own, its event is queued after the client has had the response."""
    environ, sysmeta, name = request.environ, request.info.sysmeta, _access_name(request)
    matching: list[rules.NotificationRule] = []
    with suppress(ValueError):  # Damaged rules fail the bucket's changes, which shows the problem.
        matching = rules.matching_rules(sysmeta, name, request.path.obj or "")
    marks = marks_in(sysmeta, clock.now().seconds)
    if not (name and (matching or marks)):
        return execute()
    event, queues = event_of(request, name, "", clock.now()), environ[EVENTS]
    callbacks = environ.setdefault(keys.FINISH, [])
    response = execute()
    if response.is_success:
        # A conditional request may read its object twice.
        callbacks[:] = [each for each in callbacks if not isinstance(each, _Access)]
        callbacks.append(_Access(queues, of_read(queues, event, response), matching, marks, _agent(environ)))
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


def _access_name(request: ObjectRequest) -> str:
    """Returns the event of a read, or "" if it is a step of another request, such as that of a segment or a copy."""
    environ, path = request.environ, request.path
    if keys.SOURCE not in environ:
        return rules.GET if environ["REQUEST_METHOD"] == "GET" else rules.HEAD
    s3 = environ.get(keys.S3_REQUEST)
    return _OF_S3_READS.get(s3.action, "") if s3 and (s3.container, s3.obj) == (path.container, path.obj) else ""


def _agent(environ: Environ) -> str:
    agent: str = environ.get("HTTP_USER_AGENT", "")
    return agent[:_AGENT_MAX]
