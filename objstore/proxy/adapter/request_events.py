"""The event queues as one request uses them, and the parts of that request which events depend on."""

from collections.abc import Mapping
from typing import Any

from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.event_queue import QueuedEvent
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Finish, InfoService
from objstore.http.wsgi.events import EVENTS, EventService
from objstore.proxy.adapter.event_details import with_client
from objstore.proxy.adapter.request import ObjectRequest

_LONG_BODY_BYTES = 1 << 20
_AGENT_MAX = 256
_OF_S3_READS = {
    "s3:GetObjectAttributes": rules.ATTRIBUTES,
    "s3:GetObjectVersionAttributes": rules.ATTRIBUTES,
    "s3:GetObjectRetention": rules.RETENTION,
    "s3:GetObjectLegalHold": rules.LEGAL_HOLD,
}
"""The events of the S3 operations that read their object with a subrequest, by action."""


class RequestEvents:
    """The methods that use a queue raise EventQueueError."""

    def __init__(self, request: ObjectRequest) -> None:
        self._request, self._environ = request, request.environ

    @property
    def has_queues(self) -> bool:
        """A daemon's pipeline may have none."""
        return EVENTS in self._environ

    @property
    def queues(self) -> EventService:
        queues: EventService = self._environ[EVENTS]
        return queues

    def new_entry(self, target: str, event: ObjectEvent) -> QueuedEvent | None:
        return self.queues.new_entry(self._environ, target, event)

    def check_space(self, target: str) -> None:
        self.queues.check_space(self._environ, target)

    def store(self, row: ContainerUpdate) -> None:
        self.queues.store(self._environ, [row])

    def bucket_sysmeta(self) -> Mapping[str, str]:
        """Returns the bucket's current system metadata, or none if that cannot be read."""
        infos: InfoService = self._environ[keys.INFO]
        return infos.container(
            self._environ, self._request.path.account or "", self._request.path.container or ""
        ).sysmeta

    def account_sysmeta(self) -> Mapping[str, str]:
        infos: InfoService = self._environ[keys.INFO]
        return infos.account(self._environ, self._request.path.account or "").sysmeta

    def with_client(self, event: ObjectEvent) -> ObjectEvent:
        return with_client(event, self._environ)

    @property
    def agent(self) -> str:
        return (self._request.header("user-agent") or "")[:_AGENT_MAX]

    @property
    def read_name(self) -> str:
        """The event of a read, or "" if it is a step of another request, such as that of a segment or a copy."""
        if keys.SOURCE not in self._environ:
            return rules.GET if self._request.method == "GET" else rules.HEAD
        s3, path = self._environ.get(keys.S3_REQUEST), self._request.path
        return _OF_S3_READS.get(s3.action, "") if s3 and (s3.container, s3.obj) == (path.container, path.obj) else ""

    def after_response(self) -> list[Finish]:
        """Returns the callbacks that run when the client has had its response. Call it before the request's steps."""
        callbacks: list[Finish] = self._environ.setdefault(keys.FINISH, [])
        return callbacks

    def count_body(self) -> CountedBody:
        body = self._environ["wsgi.input"] = CountedBody(self._environ["wsgi.input"])
        return body


def has_long_body(request: ObjectRequest) -> bool:
    """Returns whether a watcher may well appear while the request's body arrives."""
    length = request.environ.get("CONTENT_LENGTH") or ""
    return int(length[:18]) > _LONG_BODY_BYTES if length.isdecimal() else "HTTP_TRANSFER_ENCODING" in request.environ


class CountedBody:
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
