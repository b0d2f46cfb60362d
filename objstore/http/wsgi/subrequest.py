"""Subrequests, which a filter sends to the rest of its pipeline in the same process, without a socket or parsing.

A child environ inherits its parent's services (cache, info, authorization and transaction id). It inherits only a few
headers, mainly those that identify the client, and the filter adds what it needs. The filter names itself in `source`,
so that the access log can distinguish a subrequest from a client's request.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from objstore.core.errors import BodyTooLarge, ClientDisconnected, DomainError
from objstore.core.http.headers import cached_lowered, environ_key
from objstore.core.memo import by_name
from objstore.core.names import quoted, text_of
from objstore.http.body import BodySink
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.free_space import USES_RESERVE_KEY, is_part_of_deletion

_NOT_INHERITED = frozenset(
    {
        "CONTENT_TYPE",
        "CONTENT_LENGTH",
        "QUERY_STRING",
        "wsgi.input",
        keys.ACL,
        keys.AUTHORIZE_OVERRIDE,
        keys.BEFORE_COMMIT,
        keys.CONDITION,
        keys.CONTENT_TYPE_PARAMETERS,
        keys.COPIES_TAGS,
        keys.COPY_SOURCE,
        keys.ACCESS_REASON,
        keys.ENTRY_TERMS,
        keys.NEVER_EXPIRES,
        keys.OBJECT_CALL,
        keys.NAMED_BY_TIME,
        keys.OPERATION,
        keys.OWNER,
        keys.PART,
        keys.PATH,
        keys.RAW_TARGET,
        keys.SEGMENTS,
        keys.ACCEPTS_ROWS,
        keys.UPLOAD_FOOTERS,
    }
)
_INHERITED_HEADERS = frozenset(
    {
        "HTTP_HOST",
        "HTTP_REFERER",
        "HTTP_USER_AGENT",
        "HTTP_X_AUTH_TOKEN",
        "HTTP_X_BACKEND_ALLOW_RESERVED_NAMES",
        "HTTP_X_NEWEST",
        "HTTP_X_SERVICE_TOKEN",
        "HTTP_X_STORAGE_TOKEN",
        "HTTP_X_TRANS_ID",
    }
)


class BytesInput:
    """A wsgi.input for bytes that are already in memory."""

    __slots__ = ("_data", "_position")

    def __init__(self, data: bytes = b"") -> None:
        self._data = data
        self._position = 0

    def read(self, size: int = -1) -> bytes:
        end = len(self._data) if size < 0 else self._position + size
        piece = self._data[self._position : end]
        self._position += len(piece)
        return piece

    def readinto(self, buffer: memoryview) -> int:
        piece = self.read(len(buffer))
        buffer[: len(piece)] = piece
        return len(piece)

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        raise AssertionError("a body in memory has one sequence")

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        """Does nothing, because no client is waiting for 100 Continue."""


class IteratorInput:
    """A wsgi.input for pieces from an iterator. It buffers only the remainder of one piece.

    The body is never truncated silently. An exception from the iterator propagates from read(), and an end before
    length_bytes, if that is known, raises ClientDisconnected.
    """

    __slots__ = ("_pieces", "_rest", "_missing")

    def __init__(self, pieces: Iterable[bytes], length_bytes: int = 0) -> None:
        self._pieces = iter(pieces)
        self._rest = memoryview(b"")
        self._missing = length_bytes

    def read(self, size: int = -1) -> bytes:
        """Returns exactly size bytes, or fewer at the end."""
        found: list[bytes] = []
        missing = size
        while missing and self._fill():
            piece = bytes(self._take_rest(missing if size >= 0 else len(self._rest)))
            missing -= len(piece)
            found.append(piece)
        return found[0] if len(found) == 1 else b"".join(found)

    def readinto(self, buffer: memoryview) -> int:
        if not len(buffer) or not self._fill():
            return 0
        piece = self._take_rest(len(buffer))
        buffer[: len(piece)] = piece
        return len(piece)

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        raise AssertionError("an internal body has one sequence")

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        """Does nothing, because no client is waiting for 100 Continue."""

    def _fill(self) -> bool:
        while not self._rest:
            piece = next(self._pieces, None)
            if piece is None:
                if self._missing > 0:
                    raise ClientDisconnected
                return False
            self._missing -= len(piece)
            self._rest = memoryview(piece)
        return True

    def _take_rest(self, size: int) -> memoryview:
        piece, self._rest = self._rest[:size], self._rest[size:]
        return piece


def child_environ(
    parent: Environ,
    method: str,
    path: str,
    *,
    source: str,
    query: str = "",
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    authorized: bool = False,
) -> Environ:
    """Returns the environ for a subrequest on behalf of `parent`.

    path: A percent-decoded WSGI string.
    headers: The names may be in any case.
    authorized: Skip authorization, because the caller has already performed it.
    """
    parent.setdefault(keys.FINISH, [])  # Parent and child must share this list with the server.
    environ = parent.copy()
    for key in filter(_is_not_inherited, parent):
        del environ[key]
    if is_part_of_deletion(parent):
        environ[USES_RESERVE_KEY] = "yes"
    environ["REQUEST_METHOD"] = method
    environ["PATH_INFO"] = path
    environ["QUERY_STRING"] = query
    environ[keys.RAW_TARGET] = quoted(text_of(path)) + (f"?{query}" if query else "")
    environ[keys.SOURCE] = source
    environ["wsgi.input"] = BytesInput(body or b"")
    if body is not None:
        environ["CONTENT_LENGTH"] = str(len(body))
    for name, value in (headers or {}).items():
        environ[environ_key(name)] = value
    if authorized:
        environ[keys.AUTHORIZE_OVERRIDE] = True
    return environ


@by_name
def _is_not_inherited(key: str) -> bool:
    return key in _NOT_INHERITED or (key.startswith("HTTP_") and key not in _INHERITED_HEADERS)


class SubResponse:
    """The response to a subrequest, with lower-case header names.

    The caller reads it, iterates over its body or passes `body` on, and must always close it.

    error: The cause of an error response, if it came from call_with_errors() and a filter or the proxy gave one.
    """

    __slots__ = ("status", "status_line", "header_list", "body", "error")

    def __init__(self, status_line: str, header_list: list[tuple[str, str]], body: Iterable[bytes]) -> None:
        self.status = int(status_line[:3])
        self.status_line = status_line
        self.header_list = header_list
        self.body = body
        self.error: DomainError | None = None

    @property
    def headers(self) -> dict[str, str]:
        return {cached_lowered(name): value for name, value in self.header_list}

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300

    def read(self, limit_bytes: int) -> bytes:
        """Reads the whole body and closes the response. Raises BodyTooLarge above limit_bytes."""
        pieces: list[bytes] = []
        size = 0
        try:
            for piece in self.body:
                size += len(piece)
                if size > limit_bytes:
                    raise BodyTooLarge(limit_bytes)
                pieces.append(piece)
        finally:
            self.close()
        return b"".join(pieces)

    def transfer(self, sink: BodySink) -> None:
        """Sends the body to a sink, by the body's own transfer() if it has one."""
        transfer = getattr(self.body, "transfer", None)
        if transfer is not None:
            transfer(sink)
            return
        for piece in self.body:
            sink.send(piece)

    def discard(self, limit_bytes: int = 65536) -> None:
        """Reads a short body to its end, so that the underlying connections can be reused. A long body is dropped."""
        with suppress(BodyTooLarge):
            self.read(limit_bytes)

    def close(self) -> None:
        close = getattr(self.body, "close", None)
        if close is not None:
            close()


class _Resumed:
    """A body whose first piece had to be read to obtain the response's head."""

    __slots__ = ("_first", "_rest", "_body")

    def __init__(self, first: bytes | None, rest: Iterator[bytes], body: Any) -> None:
        self._first = first
        self._rest = rest
        self._body = body

    def __iter__(self) -> Iterator[bytes]:
        if self._first is not None:
            yield self._first
        yield from self._rest

    def close(self) -> None:
        close = getattr(self._body, "close", None)
        if close is not None:
            close()


def call(app: WSGIApp, environ: Environ) -> SubResponse:
    """Runs a request through `app` and returns the response. The application's exceptions propagate."""
    head: list[Any] = []

    def start_response(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> None:
        head[:] = (status, headers)

    body = app(environ, start_response)
    if not head:
        pieces = iter(body)
        body = _Resumed(next(pieces, None), pieces, body)
    return SubResponse(head[0], head[1], body)


def call_with_errors(app: WSGIApp, environ: Environ) -> SubResponse:
    """Runs a request like call(), and sets the response's `error`.

    The cause travels in the environ, so it survives filters that rebuild a response or drop its body. A filter that
    changes the status has handled the error, and the cause is then discarded.
    """
    reported: list[tuple[int, DomainError]] = []
    environ[keys.ERRORS] = reported
    response = call(app, environ)
    for status, error in reported:
        if status == response.status:
            response.error = error
    return response
