"""One request and its response: calls the WSGI application and frames its output (RFC 9112 section 6, PEP 3333).

Only this module decides the framing. It drops an application's Transfer-Encoding and enforces its Content-Length. A
body of unknown length is chunked (HTTP/1.1) or ended by closing (HTTP/1.0). Responses to HEAD, 204 and 304 never have a
body. The application's iterable is always closed, and an incomplete body closes the connection.
"""

import logging
import time
from collections.abc import Callable, Iterator
from email.utils import formatdate
from typing import Any, Protocol

from objstore.core.errors import BadRequest, ClientDisconnected, ClientTooSlow, Corrupt
from objstore.core.http.headers import FIELD_NAME
from objstore.http.protocol.framing import LAST_CHUNK, chunk
from objstore.http.protocol.head import RequestHead, encode_lines, head_bytes
from objstore.http.protocol.lines import LineResponder
from objstore.http.server.input import CONTINUE, RequestInput
from objstore.http.server.sink import ClientSink
from objstore.http.status import HTTPStatus, status_line
from objstore.http.wsgi.environ import FINISH, NOTE, Environ, Recorder, WSGIApp, outcome_of
from objstore.http.wsgi.write_channel import Lanes
from objstore.runtime.concurrency import cohorts
from objstore.runtime.concurrency.time_slice import TimeSlice
from objstore.runtime.green import monotonic

_PLAIN, _LENGTH, _DATE, _CONNECTION, _CODING = range(5)
_ROLES = {
    "content-length": _LENGTH,
    "date": _DATE,
    "connection": _CONNECTION,
    "transfer-encoding": _CODING,
    "keep-alive": _CODING,
}
_roles_by_name: dict[str, int] = {}
_NAMES_CACHED = 4096
_CLIENT_FAULTS = {ClientTooSlow: HTTPStatus.REQUEST_TIMEOUT, ClientDisconnected: HTTPStatus.BAD_REQUEST}
"""The statuses for errors in reading the request body that the application did not handle. Any other one is 400."""
_WITHOUT_BODY = ("204", "304")
Headers = list[tuple[str, str]]


class ExchangeOwner(Protocol):
    """The part of the server that an exchange uses.

    discard_bytes: The most bytes of an unread request body that are discarded to keep the connection.
    note: Receives the statistics of every exchange.
    """

    logger: logging.Logger
    is_draining: bool
    discard_bytes: int
    note: Recorder | None


class ServerExchange:
    """One request and its response on a server connection.

    is_reusable: After run(), whether the connection can carry another request.
    lines: The responder if the connection has switched to the line protocol, otherwise None.
    lanes: The server's lanes if the connection has become a write channel, otherwise None.
    """

    __slots__ = (
        "is_reusable",
        "lines",
        "lanes",
        "_head",
        "_input",
        "_sink",
        "_host",
        "_may_keep",
        "_logger",
        "_status",
        "_headers",
        "_is_chunked",
        "_has_body",
        "_is_complete",
        "_started_at",
    )

    def __init__(
        self,
        head: RequestHead,
        body: RequestInput,
        sink: ClientSink,
        host: ExchangeOwner,
    ) -> None:
        self.is_reusable = False
        self.lines: LineResponder | None = None
        self.lanes: Lanes | None = None
        self._head = head
        self._input = body
        self._sink = sink
        self._host = host
        self._logger = host.logger
        self._may_keep = head.keeps_alive
        self._status = ""
        self._headers: Headers = []
        self._is_chunked = False
        self._has_body = True
        self._is_complete = False
        self._started_at = monotonic()

    def run(self, app: WSGIApp, environ: Environ) -> None:
        """Runs the application and sends its response. It raises only exceptions that kill a green thread."""
        try:
            self._respond(app, environ)
            self._is_complete = True
            cohorts.next_stage()
        except (BadRequest, ClientDisconnected, ClientTooSlow) as error:
            self._logger.debug("method=%s path=%r: %s", self._head.method, self._head.path, error)
            self._send_failure(_CLIENT_FAULTS.get(type(error), HTTPStatus.BAD_REQUEST))
        except Corrupt as error:
            self._logger.warning(
                "method=%s path=%r: the response is cut: %s", self._head.method, self._head.path, error
            )
            self._send_failure(HTTPStatus.INTERNAL_SERVER_ERROR)
        except Exception:  # This is the server's request boundary. No application error can end a worker.
            self._logger.exception("method=%s path=%r: the application failed", self._head.method, self._head.path)
            self._send_failure(HTTPStatus.INTERNAL_SERVER_ERROR)
        finally:
            self.is_reusable = self._is_complete and self._may_keep
            self._finish(environ)

    # The application's side

    def _start_response(
        self, status: str, headers: Headers, exc_info: tuple[Any, BaseException, Any] | None = None
    ) -> Callable[[bytes], None]:
        if exc_info is not None:
            if self._sink.head_sent_at is not None:
                raise exc_info[1]
        elif self._status:
            raise RuntimeError("start_response was called twice")
        self._status = status
        self._headers = headers
        return self._write

    def _write(self, data: bytes) -> None:
        """Implements the write() callable of PEP 3333, which legacy applications use."""
        if not self._sink.has_begun:
            self._begin(None)
        self._send_piece(data)

    def _respond(self, app: WSGIApp, environ: Environ) -> None:
        result = app(environ, self._start_response)
        try:
            if self._status and isinstance(result, (tuple, list)) and not self._sink.has_begun:
                self._send_whole(result)
                return
            if isinstance(result, LineResponder):
                self._switch_protocols()
                self.lines = result
                return
            if isinstance(result, Lanes):
                self._switch_protocols()
                self.lanes = result
                return
            transfer = getattr(result, "transfer", None)
            if transfer is not None and self._status and not self._sink.has_begun:
                self._begin(None)
                if self._has_body and not self._is_chunked:
                    transfer(self._sink)
                    self._end()
                    return
            self._send_pieces(iter(result))
        finally:
            close = getattr(result, "close", None)
            if close is not None:
                close()

    # Sending

    def _switch_protocols(self) -> None:
        head = [("Connection", "Upgrade"), *self._headers]
        self._sink.begin(head_bytes(f"HTTP/1.1 {self._status}", head), None)
        self._sink.flush()

    def _send_whole(self, pieces: list[bytes] | tuple[bytes, ...]) -> None:
        body = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        self._begin(len(body))
        if self._has_body and body:
            self._send_piece(body)
        self._end()

    def _send_pieces(self, pieces: Iterator[bytes]) -> None:
        first = b""
        if not self._status:
            # A generator calls start_response when its first piece is requested.
            first = next(pieces, b"")
        if not self._sink.has_begun:
            self._begin(None)
        if self._has_body:
            if first:
                self._send_piece(first)
            turns = TimeSlice()
            for piece in pieces:
                if piece:
                    self._send_piece(piece)
                turns.give()
        self._end()

    def _send_piece(self, data: bytes) -> None:
        if not self._has_body:
            return
        if self._is_chunked:
            size = len(data)
            if size:
                self._sink.send_framed(chunk(data), size)
        else:
            self._sink.send(data)

    def _end(self) -> None:
        sink = self._sink
        if self._has_body:
            if self._is_chunked:
                sink.send_framed(LAST_CHUNK, 0)
            elif sink.left:
                sink.flush()
                raise BodyTooShort(f"the body ended {sink.left} bytes before its Content-Length")
        sink.flush()

    def _begin(self, body_size: int | None) -> None:
        """Decides framing and keep-alive, and passes the head to the sink. body_size is None if it is unknown."""
        status = self._status
        if not status:
            raise RuntimeError("the application never called start_response")
        lines = [f"HTTP/1.1 {status}"]
        length: int | None = None
        has_date = closes = False
        for name, value in self._headers:
            role = _roles_by_name.get(name)
            if role is None:
                role = _role(name)
            if role:
                if role == _LENGTH:
                    length = int(value)
                elif role == _DATE:
                    has_date = True
                else:
                    closes = closes or (role == _CONNECTION and "close" in value.lower())
                    continue
            lines.append(f"{name}: {value}")
        self._has_body = self._head.method != "HEAD" and status[:3] not in _WITHOUT_BODY
        if length is None and self._has_body:
            if body_size is not None:
                length = body_size
                lines.append(f"Content-Length: {length}")
            elif self._head.is_http11:
                self._is_chunked = True
                lines.append("Transfer-Encoding: chunked")
            else:
                closes = True
        if not has_date:
            lines.append(f"Date: {http_date()}")
        interim = b""
        if self._head.expects_continue and self._head.content_length == 0:
            # botocore, and thus the aws command, remembers a final response that came in place of a 100 and misreads
            # the next response on that connection. A refusal gets no 100, because that would tell a proxy to rely on
            # this server.
            if status.startswith("2"):
                interim = CONTINUE
            else:
                closes = True
        self._may_keep = self._may_keep and not closes and not self._host.is_draining and self._request_can_end()
        if not self._may_keep:
            lines.append("Connection: close")
        elif "keep-alive" in self._head.fields.get("HTTP_CONNECTION", "").lower():
            # HTTP/1.0 clients need this header, and some HTTP/1.1 clients that send it expect it as well.
            lines.append("Connection: keep-alive")
        self._sink.begin(interim + encode_lines(lines), length if self._has_body else None)

    def _request_can_end(self) -> bool:
        """Returns whether the unread rest of the request can be skipped.

        A client that is waiting for 100 Continue may or may not send the body after a final response, so the start of
        the next request would be ambiguous.
        """
        body = self._input
        if body.is_done:
            return True
        if body.owes_continue or body.failure is not None:
            return False
        remaining = body.remaining
        return remaining is None or remaining <= self._host.discard_bytes

    # Failures

    def _send_failure(self, status: int) -> None:
        """Sends an empty error response unless a response has begun. The connection closes in either case."""
        self._may_keep = False
        sink = self._sink
        if sink.head_sent_at is not None or sink.is_broken:
            return
        self._status = status_line(status)
        self._headers = [("Content-Length", "0")]
        self._is_chunked = False
        try:
            self._begin(0)
            sink.left = 0
            sink.flush()
        except ClientDisconnected, ClientTooSlow:
            pass

    def _finish(self, environ: Environ) -> None:
        callbacks, note, note_of = environ.get(FINISH), self._host.note, environ.get(NOTE)
        if not callbacks and note is None and note_of is None:
            return
        ended = (
            self._head.method,
            self._status,
            self._is_complete,
            self._input.received,
            self._sink.sent,
            self._started_at,
            self._sink.head_sent_at,
            monotonic(),
        )
        if note is not None:
            note(ended)
        if note_of is not None:
            note_of(environ, ended)
        if not callbacks:
            return
        outcome = outcome_of(*ended[1:])
        for callback in callbacks:
            try:
                callback(outcome)
            except Exception:  # The exchange is over, and one failing callback must not prevent the others.
                self._logger.exception("path=%r: a finish callback failed", self._head.path)


class BodyTooShort(Exception):
    """An application produced fewer bytes than its Content-Length."""


def _role(name: str) -> int:
    if FIELD_NAME.fullmatch(name) is None:
        raise ValueError(f"not a header name: {name[:80]!r}")
    role = _ROLES.get(name.lower(), _PLAIN)
    if len(_roles_by_name) < _NAMES_CACHED:
        _roles_by_name[name] = role
    return role


_date = (0, "")


def http_date() -> str:
    """Returns the value of the Date header, which is computed once per second."""
    global _date
    now = int(time.time())
    if _date[0] != now:
        _date = (now, formatdate(now, usegmt=True))
    return _date[1]
