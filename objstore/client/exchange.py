"""One request and its response on a pooled connection. Retries are left to client/session.py."""

from __future__ import annotations

import http.client
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from html.parser import HTMLParser
from typing import Protocol
from urllib.parse import urlsplit

from objstore.client.connections import Connections
from objstore.client.errors import ClientError
from objstore.client.login import ApiRequest

AGENT = "objstore-client"
_REASON_CHARACTERS = 200


class ReplayableBody(Protocol):
    """A request body that can be read again from the start."""

    @property
    def size(self) -> int: ...

    def pieces(self) -> Iterable[bytes]: ...


@dataclass(frozen=True, slots=True)
class BytesBody:
    """A ReplayableBody that is held in memory."""

    data: bytes = b""

    @property
    def size(self) -> int:
        return len(self.data)

    def pieces(self) -> Iterable[bytes]:
        return (self.data,) if self.data else ()


class StreamingResponse:
    """A response whose body is either loaded into `body` or read in chunks.

    size: The length of the body, or None if the response does not state it.
    """

    def __init__(
        self, connection: http.client.HTTPConnection, connections: Connections, *, is_last: bool = False
    ) -> None:
        """Waits for the response head. is_last prevents reuse of the connection. Raises OSError or HTTPException."""
        self._connection = connection
        self._connections = connections
        self._response = connection.getresponse()
        self.status = self._response.status
        self.headers = _headers(self._response)
        length = self.headers.get("content-length", "")
        self.size = int(length) if length.isascii() and length.isdigit() else None
        self.body = b""
        self._is_last = is_last or self._response.will_close

    def load(self) -> None:
        """Reads the whole body. Raises OSError or HTTPException."""
        try:
            self.body = self._response.read()
        finally:
            self.close()

    def pieces(self, at_once_bytes: int) -> Iterator[bytes]:
        """Yields the body in chunks. A truncated body ends without an error. Raises OSError or HTTPException."""
        left = self.size
        while piece := self._response.read(at_once_bytes):
            left = None if left is None else left - len(piece)
            yield piece
        self._is_last |= bool(left)

    def close(self) -> None:
        """Returns the connection to the pool if the body was read to its end, and closes it otherwise."""
        is_whole = self._response.isclosed() and not self._is_last
        self._response.close()
        if is_whole:
            self._connections.keep(self._connection)
        else:
            self._connections.drop(self._connection)


def exchange(connections: Connections, question: ApiRequest, body: ReplayableBody | None = None) -> StreamingResponse:
    """Sends a request and returns the response once its head has arrived.

    Raises OSError, HTTPException or ClientError.
    """
    connection = connections.take(question.url)
    is_cut = False
    try:
        try:
            _send(connection, question, body)
        except (BrokenPipeError, ConnectionResetError):
            # A server that rejects a body early sends its response and closes. That response may still be readable.
            if body is None or connection.sock is None:
                raise
            is_cut = True
        return StreamingResponse(connection, connections, is_last=is_cut)
    except BaseException as error:
        connections.drop(connection)
        if isinstance(error, ValueError) and not isinstance(error, OSError):
            # http.client's message would show the value, which may be a secret. (A certificate error has both types.)
            raise ClientError(
                f"{question.method}: a header or the URL contains characters that are not allowed in a request"
            ) from None
        raise


def _send(connection: http.client.HTTPConnection, request: ApiRequest, body: ReplayableBody | None) -> None:
    parts = urlsplit(request.url)
    connection.putrequest(
        request.method, (parts.path or "/") + (f"?{parts.query}" if parts.query else ""), skip_accept_encoding=True
    )
    sent = {"User-Agent": AGENT, **request.headers}
    if body is not None:
        sent["Content-Length"] = str(body.size)
    elif request.method in ("PUT", "POST", "COPY"):
        sent["Content-Length"] = "0"
    for name, value in sent.items():
        connection.putheader(name, value.encode("utf-8", "surrogateescape"))
    connection.endheaders()
    for piece in body.pieces() if body is not None else ():
        connection.send(piece)


def _headers(response: http.client.HTTPResponse) -> dict[str, str]:
    return {
        name.lower(): value.encode("latin-1", "replace").decode("utf-8", "replace")
        for name, value in response.getheaders()
    }


class _Text(HTMLParser):
    """A parser that collects the text of a short HTML page, without its tags."""

    def __init__(self) -> None:
        super().__init__()
        self.found: list[str] = []

    def handle_data(self, data: str) -> None:
        self.found.append(data)


def reason(reading: StreamingResponse) -> str:
    """Returns the explanation in the body of an error response as one line, or '' if there is none.

    Text that an HTML page repeats, such as its title and heading, appears once.
    """
    text = reading.body[: 4 * _REASON_CHARACTERS].decode("utf-8", "replace")
    if reading.headers.get("content-type", "").startswith("text/html"):
        parser = _Text()
        parser.feed(text)
        text = " ".join(dict.fromkeys(piece.strip() for piece in parser.found))
    line = " ".join(text.split())
    return f" ({line[:_REASON_CHARACTERS]})" if line else ""
