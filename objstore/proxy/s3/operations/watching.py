"""ListenBucketNotification and ListenNotification, MinIO's operations that stream events to a client.

    GET /BUCKET?events=s3:ObjectCreated:*&events=…&prefix=…&suffix=…&ping=SECONDS       or GET /?events=…

The response has one line of JSON for each event, and does not end while the client may listen. Clients reconnect when
it ends. A listener on all buckets must be allowed to list them, and gets the events of those on which it may listen.
"""

import logging
import time
from collections.abc import Iterator, Sequence

from objstore.core.events.record import ObjectEvent, listener_message
from objstore.core.events.watchers import WATCH_TYPES, WATCHED, EventWatcher
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventWatch, TooManyWatchers, WatchEnded, WatchService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.authz.check import denial
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.s3.auth.authentication import AUTHENTICATION, Authentication
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.notification_document import event_type
from objstore.proxy.s3.protocol.query import EVENT_LIST, query_of
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX, S3Target
from objstore.runtime import green

TICK_S = 0.5
"""An idle response gets a space this often. A failed send shows that the client has left."""
CHECK_S, IDLE_CHECK_S = 1.0, 5.0
"""The greatest age of the client's authorization when it gets an event, and while it gets none."""
UNAVAILABLE_S = 30.0
"""The time for which events are held back while the client's rights cannot be read."""
_PING = b'{"Records":null}\n'
_HEADERS = {"content-type": "text/event-stream", "cache-control": "no-cache", "x-accel-buffering": "no"}
_log = logging.getLogger("objstore.s3")


def listen(call: S3Call) -> Response:
    _authorize(call)
    wanted, ping_s = _watcher_of(call), _ping_s(call)
    watches: WatchService = call.environ[EVENTS].watches
    try:
        watch = watches.watch(wanted)
    except EventQueueError as error:
        raise S3Error("SlowDown" if isinstance(error, TooManyWatchers) else "ServiceUnavailable", str(error)) from None
    return Response(HTTPStatus.OK, dict(_HEADERS), _EventStream(call, watch, ping_s))


def _watcher_of(call: S3Call) -> EventWatcher:
    """Returns what the request listens for. Raises S3Error."""
    types = {value for name, value, _ in query_of(call.environ).parameters if name == EVENT_LIST}
    events = frozenset[str]().union(*(WATCH_TYPES[event_type(name, WATCH_TYPES)] for name in sorted(types)))
    prefix, suffix = (call.query.get(name, "") for name in ("prefix", "suffix"))
    for name, text in (("prefix", prefix), ("suffix", suffix)):
        if len(text.encode("utf-8", "surrogateescape")) > KEY_BYTES_MAX:
            raise invalid_argument(name, None, f"The {name} can have at most {KEY_BYTES_MAX} bytes.")
    account = call.signed.key.account if call.signed and call.target.bucket is None else call.account
    return EventWatcher(account, call.target.bucket or "", tuple(sorted(events)), prefix, suffix)


def _ping_s(call: S3Call) -> int | None:
    text = call.query.get("ping")
    if text and not (text.isascii() and text.isdigit() and len(text) < 7 and int(text) > 0):
        raise invalid_argument("ping", text, "ping must be a number of seconds from 1 to 999999.")
    return int(text) if text else None


def _authorize(call: S3Call) -> None:
    """Raises S3Error unless the client may listen on the target of the call."""
    if call.target.bucket is not None:
        response = call.subrequest("HEAD", facts={keys.OBJECT_CALL: _authorization})
    elif call.signed is not None:
        response = call.request_account("HEAD")
    else:
        raise S3Error("AccessDenied")
    if not response.is_success:
        raise call.failure(response)
    response.discard()


def _authorization(objects: ObjectService, request: ObjectRequest) -> SubResponse:
    """Takes the place of a bucket's HEAD, so that the repeated checks send nothing to its servers."""
    denied = denial(Request(request.environ), request.info.read_acl, request.info)
    return request.respond(denied or Response(HTTPStatus.NO_CONTENT if request.info.exists else HTTPStatus.NOT_FOUND))


class _EventStream:
    """The body of the response."""

    def __init__(self, call: S3Call, watch: EventWatch, ping_s: int | None) -> None:
        self._call = call
        self._watch = watch
        self._ping_s = ping_s
        self._checked_s = green.monotonic()
        self._allowed: dict[str, bool] = {}
        """Whether the client may listen on each bucket that has had an event since the last check."""

    def __iter__(self) -> Iterator[bytes]:
        is_stopping = self._call.environ.get(keys.IS_STOPPING, bool)
        pinged_s = green.monotonic()
        events: list[ObjectEvent] = []
        yield b" "
        while not is_stopping():
            try:
                events = events or self._watch.take(TICK_S)
                piece, events = self._lines(events), []
            except (WatchEnded, EventQueueError, S3Error) as error:
                if self._ends_with(error):
                    break
                piece = b""
                green.sleep(TICK_S)
            if not piece and self._ping_s is not None and green.monotonic() - pinged_s >= self._ping_s:
                piece, pinged_s = _PING, green.monotonic()
            yield piece or b" "
        yield _PING  # MinIO's clients parse the last line even if it has only spaces.

    def close(self) -> None:
        self._watch.close()

    def _ends_with(self, error: WatchEnded | EventQueueError | S3Error) -> bool:
        is_refusal = isinstance(error, S3Error) and error.status < HTTPStatus.INTERNAL_SERVER_ERROR
        if not (is_refusal or isinstance(error, WatchEnded) or green.monotonic() - self._checked_s > UNAVAILABLE_S):
            return False
        level, path = logging.INFO if is_refusal else logging.WARNING, self._call.environ["PATH_INFO"]
        _log.log(level, "path=%r problem=%r: the listener for events is disconnected", path, str(error))
        return True

    def _lines(self, events: Sequence[ObjectEvent]) -> bytes:
        """Returns the messages that the client may have. Raises S3Error or EventQueueError."""
        call, watcher = self._call, self._watch.watcher
        if green.monotonic() - self._checked_s >= (CHECK_S if events else IDLE_CHECK_S):
            self._check(watcher)
        owner = call.owner_of(watcher.account)
        shown = [event for event in events if watcher.bucket or not event.key or self._may_listen_on(event.bucket)]
        return b"".join(listener_message(event, owner) + b"\n" for event in shown)

    def _check(self, watcher: EventWatcher) -> None:
        """Authorizes the client again, and keeps writers looking for it. Raises S3Error or EventQueueError."""
        began_s, call = green.monotonic(), self._current_call(watcher.bucket or None)
        _authorize(call)
        if watcher.bucket:
            sysmeta = call.bucket_info.sysmeta
        else:
            sysmeta = call.environ[keys.INFO].account(call.environ, watcher.account).sysmeta
        call.environ[EVENTS].watches.keep_marked(watcher, sysmeta.get(WATCHED, ""))
        self._checked_s, self._allowed = began_s, {}

    def _may_listen_on(self, bucket: str) -> bool:
        if bucket not in self._allowed:
            try:
                _authorize(self._current_call(bucket))
                self._allowed[bucket] = True
            except S3Error as error:
                if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                    raise
                self._allowed[bucket] = False
        return self._allowed[bucket]

    def _current_call(self, bucket: str | None) -> S3Call:
        """Returns the client's request for a bucket, with the identity that its key has now. Raises S3Error."""
        call = self._call
        environ, signed = {**call.environ, keys.FINISH: []}, call.signed
        if signed is not None:
            authentication: Authentication = environ[AUTHENTICATION]
            signed = signed._replace(key=authentication.still_valid(signed.key, environ, time.time()))
            signed.key.identify(environ)
        return call.repeated(environ, S3Target(bucket), signed, self._watch.watcher.account)


OPERATIONS = {("GET", "bucket", EVENT_LIST): listen, ("GET", "service", EVENT_LIST): listen}
