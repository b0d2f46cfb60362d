"""The blocking HTTP client, which sends one request and reads its response. Retries are left to the caller.

exchange() streams on a pooled connection, with a timeout for each socket operation. Commands use it for proxies and
consoles. exchange_once() uses a connection of its own, with an overall deadline and a limit on the response's size.
Nodes use it for agents (cluster/trust/channel.py) and to probe storage servers.

urllib3 is too slow to start for a command: with version 2.8, `objstore ls` takes a quarter more processor time.
"""

import http.client
import io
import socket
import ssl
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from html.parser import HTMLParser
from typing import Any, Protocol
from urllib.parse import urlsplit

from objstore.client.connections import Connections
from objstore.client.errors import ChannelError, ClientError
from objstore.client.login import ApiRequest
from objstore.runtime.net.listen import Address, format_address

AGENT = "objstore-client"
_REASON_CHARACTERS = 200
_HEAD_BYTES_MAX = 1 << 18
_SEND_BYTES = 1 << 16
CONNECT_S = 5.0
"""The kernel accepts a connection however busy the peer is, so a request that may take minutes need not wait longer."""
_CLOSED_BY_PEER = (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError, ssl.SSLZeroReturnError)
"""The errors of sending to a peer that has closed the connection, without and with TLS."""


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


class StreamingResponse(Protocol):
    """A response whose body is either loaded into `body` or read in chunks.

    size: The length of the body, or None if the response does not state it.
    """

    status: int
    headers: dict[str, str]
    size: int | None
    body: bytes

    def load(self) -> None:
        """Reads the whole body. Raises OSError or HTTPException."""

    def pieces(self, at_once_bytes: int) -> Iterator[bytes]:
        """Yields the body in chunks. A truncated body may end without an error. Raises OSError or HTTPException."""

    def close(self) -> None:
        """Returns the connection to the pool if the body was read to its end, and closes it otherwise."""


class Transport(Protocol):
    """Connections that replace the blocking ones of a session, for example in a daemon."""

    def exchange(self, question: ApiRequest, body: ReplayableBody | None) -> StreamingResponse:
        """See the function exchange()."""

    def close(self) -> None: ...


class BlockingResponse:
    """See StreamingResponse."""

    def __init__(self, connection: http.client.HTTPConnection, connections: Connections, *, is_last: bool) -> None:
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
        try:
            self.body = self._response.read()
        finally:
            self.close()

    def pieces(self, at_once_bytes: int) -> Iterator[bytes]:
        left = self._response.length
        while piece := self._response.read(at_once_bytes):
            left = None if left is None else left - len(piece)
            yield piece
        self._is_last |= bool(left)

    def close(self) -> None:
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
    parts, is_cut = urlsplit(question.url), False
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    try:
        try:
            _send(connection, question.method, target, {"User-Agent": AGENT, **question.headers}, body)
        except _CLOSED_BY_PEER:
            # A server that rejects a body early sends its response and closes. That response may still be readable.
            if body is None or connection.sock is None:
                raise
            is_cut = True
        return BlockingResponse(connection, connections, is_last=is_cut)
    except BaseException as error:
        connections.drop(connection)
        if isinstance(error, ValueError) and not isinstance(error, OSError):
            # http.client's message would show the value, which may be a secret. (A certificate error has both types.)
            raise ClientError(
                f"{question.method}: a header or the URL contains characters that are not allowed in a request"
            ) from None
        raise


@dataclass(frozen=True, slots=True)
class BoundedResponse:
    """A complete response from exchange_once(). `local_ip` is the local address of the connection."""

    status: int
    body: bytes
    local_ip: str
    headers: Mapping[str, str] = field(default_factory=dict)


def exchange_once(
    address: Address,
    method: str,
    target: str,
    headers: Mapping[str, str],
    body: bytes = b"",
    *,
    deadline: float,
    body_max: int,
    secure: Callable[[socket.socket], socket.socket] | None = None,
) -> BoundedResponse:
    """Sends a request on a new connection and reads the whole response. Raises ChannelError or OSError.

    deadline: The value of time.monotonic() at which TimeoutError is raised.
    secure: Authenticates the peer before the request is sent, and returns the socket to use, which may have TLS.
    """
    peer = format_address(address)
    with socket.create_connection(address, min(CONNECT_S, _remaining_s(deadline))) as plain:
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.settimeout(_remaining_s(deadline))
        with secure(plain) if secure else nullcontext(plain) as sock:
            connection = http.client.HTTPConnection(*address)
            connection.sock = _BoundedSocket(sock, peer, deadline)
            # A peer may refuse a request before it has read a large body. Its response gives the reason, if it arrives.
            with suppress(*_CLOSED_BY_PEER):
                _send(connection, method, target, {"Host": peer, "Connection": "close", **headers}, BytesBody(body))
            return read_response(sock, peer, deadline, body_max)


def read_response(sock: socket.socket, peer: object, deadline: float, most: int) -> BoundedResponse:
    """Reads a response whose body may have `most` bytes. Raises ChannelError, which names `peer`, or OSError."""
    bounded: Any = _BoundedSocket(sock, peer, deadline)  # http.client is annotated to accept only real sockets.
    with http.client.HTTPResponse(bounded) as response:
        try:
            response.begin()
            if response.length is None:
                raise ChannelError(f"{peer}: the response has no Content-Length")
            if response.length > most:
                raise ChannelError(f"{peer}: the response exceeds {most} bytes")
            bounded.allowed_bytes = response.length
            # A 204 or 304 has no body, but http.client would read one if the response claims to be chunked.
            body = response.read() if response.length else b""
        except http.client.HTTPException as error:
            raise ChannelError(f"{peer}: the response is not valid HTTP ({str(error)[:80]!r})") from None
        return BoundedResponse(response.status, body, str(sock.getsockname()[0]), _headers(response))


class _BoundedSocket(io.RawIOBase):
    """A socket for http.client that enforces a deadline, so that a peer that trickles bytes cannot block the caller."""

    def __init__(self, sock: socket.socket, peer: object, deadline: float) -> None:
        self._sock, self._peer, self._deadline = sock, peer, deadline
        self.allowed_bytes = _HEAD_BYTES_MAX

    def sendall(self, data: bytes) -> None:
        view = memoryview(data)
        while view:
            self._sock.settimeout(_remaining_s(self._deadline))
            view = view[self._sock.send(view[:_SEND_BYTES]) :]

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self.allowed_bytes:
            raise http.client.HTTPException(f"headers over {_HEAD_BYTES_MAX} bytes in total")
        self._sock.settimeout(_remaining_s(self._deadline))
        count = self._sock.recv_into(buffer, min(len(buffer), self.allowed_bytes))
        if not count:
            raise ChannelError(f"{self._peer}: the connection closed before the response was complete")
        self.allowed_bytes -= count
        return count


def _remaining_s(deadline: float) -> float:
    left_s = deadline - time.monotonic()
    if left_s <= 0:
        raise TimeoutError
    return left_s


def _send(
    connection: http.client.HTTPConnection,
    method: str,
    target: str,
    headers: Mapping[str, str],
    body: ReplayableBody | None,
) -> None:
    connection.putrequest(method, target, skip_host="Host" in headers, skip_accept_encoding=True)
    sent = dict(headers)
    if body is not None:
        sent["Content-Length"] = str(body.size)
    elif method in ("PUT", "POST", "COPY"):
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
