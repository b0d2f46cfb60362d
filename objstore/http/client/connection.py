"""The client's side of one HTTP/1.1 exchange with a peer.

A PeerConnection belongs to one green thread at a time and carries one exchange. The caller calls send_request(), send()
for more of the body, and read_head(), then reads the body and calls release(). The try_ methods never wait, so one
green thread can feed many peers with green.wait_any, and wait for the first of many responses with wait_for_head(). The
only header that is added to a request is the pool's cluster identity (http/client/peer_identity.py).
"""

import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol

from objstore.core.wire.protocol import OWN_PROTOCOL
from objstore.http.body import BodySink
from objstore.http.client.errors import BadResponse, PeerBroken, PeerError, PeerTimedOut
from objstore.http.client.handshake import CallerHandshake
from objstore.http.client.peer_identity import PeerVerifier
from objstore.http.protocol.framing import (
    BodyDecoder,
    ChunkedDecoder,
    ClosedEarly,
    FramingError,
    FramingLimits,
    LengthDecoder,
    UntilCloseDecoder,
)
from objstore.http.protocol.head import (
    RESPONSE_LIMITS,
    HeadError,
    HeadScanner,
    ResponseHead,
    head_bytes,
    parse_response,
)
from objstore.http.status import HTTPStatus
from objstore.http.transport.body_reader import BodyReader
from objstore.http.transport.pipes import PIPE_BYTES, pipe
from objstore.http.transport.stream import PeerStream
from objstore.http.transport.tls import TlsStream
from objstore.runtime import green
from objstore.runtime.concurrency.watch import Watch, wait_any_readable
from objstore.runtime.green import TimedOut, monotonic

_RECEIVE_BYTES = 65536
_FINAL = HTTPStatus.OK
PIECES_AT_MOST = 64
"""The most pieces in one send. This is far below the kernel's limit (IOV_MAX, 1024)."""
_FRAMING = FramingLimits()
_SPLICE = os.SPLICE_F_NONBLOCK | os.SPLICE_F_MOVE

Address = tuple[str, int]


class ConnectionKeeper(Protocol):
    """The pool that takes a connection back after a complete exchange."""

    def park(self, address: Address, stream: PeerStream) -> None: ...


class ResponseSource(Protocol):
    """Anything on which a response can arrive."""

    @property
    def watch(self) -> Watch: ...


class PeerConnection:
    """One exchange with one peer. After an error, the caller must call close()."""

    __slots__ = (
        "fd",
        "is_reused",
        "has_answer_begun",
        "_keeper",
        "_address",
        "_stream",
        "_scanner",
        "_held",
        "_reader",
        "_method",
        "_keeps_alive",
        "_unsent",
        "_is_drained",
        "_may_upgrade",
        "_is_closed",
        "_identity",
        "_is_identified",
        "_handshake",
        "_start_sender",
        "_sender",
    )

    def __init__(
        self,
        home: ConnectionKeeper,
        address: Address,
        stream: PeerStream,
        *,
        is_reused: bool,
        peer: PeerVerifier | None = None,
    ) -> None:
        self.fd = stream.fd
        self.is_reused = is_reused
        self.has_answer_begun = False
        self._keeper = home
        self._address = address
        self._stream = stream
        self._scanner = HeadScanner(RESPONSE_LIMITS)
        self._held = b""
        self._reader: BodyReader | None = None
        self._method = ""
        self._keeps_alive = False
        self._unsent: int | None = 0
        # The connection was idle a moment ago, so nothing is buffered and any new data raises an edge.
        self._is_drained = True
        self._may_upgrade = False
        self._is_closed = False
        self._identity = peer
        self._is_identified = True
        self._handshake: CallerHandshake | None = None
        self._start_sender: Callable[[], green.Task] | None = None
        self._sender: green.Task | None = None

    def identify(self) -> None:
        """Checks the server behind a new connection, now or when it first responds. Raises WrongServer."""
        if self._identity is not None:
            self._is_identified = self._identity.check_before_request()

    def authenticate(self, handshake: CallerHandshake | None) -> None:
        """Makes a new connection prove the cluster key before its first request.

        Sending that request or reading its response head may then raise AuthenticationFailed.
        """
        self._handshake = handshake

    def _is_authenticated(self) -> bool:
        """Advances the handshake, and returns whether it has finished."""
        if self._handshake is not None:
            self._stream.watch.is_readable = False
            try:
                self._adopt(self._handshake.advance())
            except OSError as error:
                raise self._broken(error) from None
            except TimedOut:
                raise PeerTimedOut(f"{self._peer}: accepted no data after the handshake") from None
            self._is_drained = True
        return self._handshake is None

    def _adopt(self, stream: PeerStream | None) -> None:
        if stream is not None:
            self._stream, self._handshake = stream, None
            if self._start_sender is not None:
                self._sender, self._start_sender = self._start_sender(), None

    # Sending

    def send_request(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes = b"", *, timeout_s: float
    ) -> None:
        """Sends the head and the body in one call. target is percent-encoded. Raises ValueError for an invalid
        header."""
        headers = list(headers)
        self._method = method
        self._unsent = 0
        for name, value in headers:
            # The lengths are compared first because that is cheaper, and only two of about twenty headers matter.
            if len(name) == 14 and name.lower() == "content-length":
                self._unsent = int(value)
            elif len(name) == 17 and name.lower() == "transfer-encoding":
                self._unsent = None
        if self._identity is not None:
            headers.append(self._identity.header)
            if not self.is_reused:
                headers.append(OWN_PROTOCOL)
        head = head_bytes(f"{method} {target} HTTP/1.1", headers)
        self._count(len(body))
        self._send(head + body if body else head, timeout_s)

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float) -> None:
        """Sends more of the body verbatim. The caller supplies any chunk framing."""
        self._count(len(data))
        self._send(data, timeout_s)

    def send_in_background(self, body: bytes, timeout_s: float) -> None:
        """Sends the rest of the request without waiting for the peer, until the connection is closed or released.

        A failure is not reported. The caller finds the peer's early response, a broken connection or no response.
        """
        start = partial(green.spawn, self._send_quietly, body, timeout_s)
        if self._handshake is None:
            self._sender = start()
        else:
            self._start_sender = start

    def _send_quietly(self, body: bytes, timeout_s: float) -> None:
        with suppress(PeerError):
            self._send(body, timeout_s)
            self._count(len(body))

    def _stop_sender(self) -> None:
        if self._sender is not None:
            self._sender.kill()

    def try_send(self, data: bytes | bytearray | memoryview) -> int:
        """Sends without waiting, and returns how many bytes the kernel accepted. That is 0 if its buffer is full."""
        if not self._is_authenticated():
            return 0
        try:
            sent = self._stream.try_send(data)
        except OSError as error:
            raise self._broken(error) from None
        self._count(sent)
        return sent

    def try_send_pieces(self, pieces: Sequence[bytes | memoryview]) -> int:
        """Works like try_send() on a sequence of at most PIECES_AT_MOST pieces."""
        if not self._is_authenticated():
            return 0
        try:
            sent = self._stream.try_send_pieces(pieces)
        except OSError as error:
            raise self._broken(error) from None
        self._count(sent)
        return sent

    def mark_request_whole(self) -> None:
        """Records that the last chunk of a chunked request has been sent, so that the connection can be reused."""
        if self._unsent is None:
            self._unsent = 0

    def _count(self, sent: int) -> None:
        if self._unsent is not None:
            self._unsent -= sent

    def _send(self, data: bytes | bytearray | memoryview, timeout_s: float) -> None:
        try:
            if self._handshake is None:
                self._stream.send(data, timeout_s)
            else:
                self._adopt(self._handshake.send(data, timeout_s))
        except OSError as error:
            raise self._broken(error) from None
        except TimedOut:
            raise self._timed_out("accepted no data", timeout_s) from None

    def switch_protocols(self, method: str, protocol: str, timeout_s: float) -> PeerStream | None:
        """Requests an upgrade to another protocol (http/protocol/lines.py).

        Returns the stream, which then belongs to the caller, or None if the peer declines.
        """
        self.send_request(
            method, "/", [("Host", "localhost"), ("Connection", "Upgrade"), ("Upgrade", protocol)], timeout_s=timeout_s
        )
        self._may_upgrade = True
        head = self.read_head(timeout_s)
        if head.status == HTTPStatus.SWITCHING_PROTOCOLS and head.headers.get("upgrade") == protocol and not self._held:
            self._is_closed = True
            return self._stream
        self.close()
        return None

    # Reading

    @property
    def is_quiet(self) -> bool:
        """Whether the hub has reported no data since the last read, so that another read attempt would be wasted."""
        if not self._is_drained or self._held:
            return False
        watch = self._stream.watch
        return not watch.is_readable and not watch.has_hung_up

    def try_read_head(self) -> ResponseHead | None:
        """Returns the next final or interim head if it has arrived. It waits only for a probe that identify()
        postponed, or to send a request that a handshake held back."""
        if self._handshake is not None and not self._is_authenticated():
            return None
        while True:
            data: bytes | None = self._held
            if data:
                self._held = b""
            else:
                self._stream.watch.is_readable = False
                try:
                    data = self._stream.try_recv(_RECEIVE_BYTES)
                except OSError as error:
                    raise self._broken(error) from None
                # A short read emptied the socket, unless TLS has returned only the first of several records.
                self._is_drained = data is None or (len(data) < _RECEIVE_BYTES and type(self._stream) is not TlsStream)
                if data is None:
                    return None
                if not data:
                    raise PeerBroken(f"{self._peer}: closed before its response was complete")
            self.has_answer_begun = True
            try:
                found = self._scanner.feed(data)
                if found is not None:
                    return self._begin(*found)
            except HeadError as error:
                raise BadResponse(f"{self._peer}: {error.reason}") from None

    def read_head(self, timeout_s: float) -> ResponseHead:
        """Waits for the next final or interim head. timeout_s covers the whole head."""
        head = self.try_read_head()
        if head is not None:
            return head
        deadline = monotonic() + timeout_s
        while head is None:
            if not self.wait_for_head(deadline):
                raise self._timed_out("no response head", timeout_s)
            head = self.try_read_head()
        return head

    @property
    def watch(self) -> Watch:
        return self._stream.watch

    def wait_for_head(self, deadline_s: float, others: Sequence[ResponseSource] = ()) -> bool:
        """Waits for data on this connection or one of the others, after try_read_head() found none on any of them.

        Returns False at the deadline, which is a time of green.monotonic.
        """
        if others:
            return wait_any_readable([self.watch, *[other.watch for other in others]], deadline_s)
        try:
            self._stream.wait_readable(deadline_s)
        except TimedOut:
            return False
        self._is_drained = False
        return True

    def _begin(self, data: bytes, rest: bytes) -> ResponseHead:
        head = parse_response(data, self._method)
        if self._identity is not None:
            self._identity.check_response(head.status, head.headers)
            if not self._is_identified:
                self._is_identified = self._identity.check_after_response()
        if head.status < _FINAL:
            if head.status == HTTPStatus.SWITCHING_PROTOCOLS and not self._may_upgrade:
                raise BadResponse(f"{self._peer}: switched protocols without a request to do so")
            self._held = rest
            return head
        self._reader = BodyReader(self._stream, _decoder(head), rest)
        self._keeps_alive = head.keeps_alive and (head.is_chunked or head.length is not None)
        return head

    def read(self, size: int, timeout_s: float) -> bytes:
        """Returns exactly size bytes of the body, or fewer at its end. timeout_s applies to each wait for progress."""
        assert self._reader is not None, "read_head() first"
        try:
            return self._reader.read(size, timeout_s)
        except (OSError, TimedOut, FramingError) as error:
            raise self._failed_body(error, timeout_s) from None

    def read_some(self, size: int, timeout_s: float) -> bytes:
        """Returns the available bytes, at least one, or b"" at the end of the body."""
        assert self._reader is not None, "read_head() first"
        try:
            return self._reader.read_some(size, timeout_s)
        except (OSError, TimedOut, FramingError) as error:
            raise self._failed_body(error, timeout_s) from None

    def readinto(self, view: memoryview, timeout_s: float) -> int:
        """Reads the available bytes and returns their number, which is 0 only at the end of the body."""
        assert self._reader is not None, "read_head() first"
        try:
            return self._reader.readinto(view, timeout_s)
        except (OSError, TimedOut, FramingError) as error:
            raise self._failed_body(error, timeout_s) from None

    def readline(self, limit: int, timeout_s: float) -> bytes:
        """Returns one line of the body with its LF, or less if the limit or the end of the body comes first."""
        assert self._reader is not None, "read_head() first"
        try:
            return self._reader.readline(limit, timeout_s)
        except (OSError, TimedOut, FramingError) as error:
            raise self._failed_body(error, timeout_s) from None

    def read_all(self, limit_bytes: int, timeout_s: float) -> bytes:
        """Returns the rest of the body. Raises BadResponse if it is longer than limit_bytes."""
        if self._reader is not None and self._reader.is_done:
            return b""
        data = self.read(limit_bytes + 1, timeout_s)
        if len(data) > limit_bytes:
            raise BadResponse(f"{self._peer}: the body is over {limit_bytes} bytes")
        return data

    def read_whole(self, length: int, timeout_s: float) -> memoryview:
        """Reads a body of known length into a new buffer. timeout_s is as in read()."""
        view = memoryview(bytearray(length))
        got = 0
        while got < length:
            count = self.readinto(view[got:], timeout_s)
            if not count:
                raise PeerBroken(f"{self._peer}: the body ends {length - got} bytes early")
            got += count
        return view

    def transfer(self, sink: BodySink, count: int, timeout_s: float) -> None:
        """Forwards the next count bytes of the body to a sink, by splice unless framing or TLS prevents it.

        Raises the sink's errors, PeerTimedOut, or PeerBroken if the body ends too early.
        """
        reader = self._reader
        assert reader is not None, "read_head() first"
        while count:
            if not reader.raw or isinstance(self._stream, TlsStream):
                data = self.read_some(min(count, _RECEIVE_BYTES), timeout_s)
                if not data:
                    raise PeerBroken(f"{self._peer}: the body ends {count} bytes early")
                sink.send(data)
                count -= len(data)
                continue
            with pipe() as (read_end, write_end):
                while count and reader.raw:
                    taken = self._splice(write_end, min(count, reader.raw, PIPE_BYTES), timeout_s)
                    reader.skip(taken)
                    sink.splice(read_end, taken)
                    count -= taken

    def _splice(self, write_end: int, count: int, timeout_s: float) -> int:
        try:
            while True:
                try:
                    taken = os.splice(self.fd, write_end, count, flags=_SPLICE)
                    break
                except BlockingIOError, InterruptedError:
                    self._stream.wait_readable(monotonic() + timeout_s)
        except OSError as error:
            raise self._broken(error) from None
        except TimedOut:
            raise self._timed_out("sent no more of the body", timeout_s) from None
        if not taken:
            raise PeerBroken(f"{self._peer}: closed in the middle of the body")
        return taken

    # Ending

    def release(self) -> None:
        """Returns the connection to the pool if the request and the response are complete, and otherwise closes it."""
        reader = self._reader
        if (
            not self._is_closed
            and self._keeps_alive
            and self._is_identified
            and self._unsent == 0
            and reader is not None
            and reader.is_done
            and not reader.rest
            and not self._stream.watch.has_hung_up
        ):
            self._is_closed = True
            self._keeper.park(self._address, self._stream)
        else:
            self.close()

    def close(self) -> None:
        """Closes the connection. The kernel keeps trying to deliver what was sent, even across a network partition."""
        if not self._is_closed:
            self._is_closed = True
            self._stop_sender()
            self._stream.close()

    def abort(self) -> None:
        """Closes the connection and discards the data that has not been delivered.

        This is for requests whose meaning depends on when they arrive. Late counts without a timestamp would be
        mistaken for newer than those that were sent since.
        """
        if not self._is_closed:
            self._is_closed = True
            self._stop_sender()
            self._stream.abort()

    @property
    def _peer(self) -> str:
        return f"{self._address[0]}:{self._address[1]}"

    def _broken(self, error: OSError) -> PeerBroken:
        return PeerBroken(f"{self._peer}: {error.strerror or error}")

    def _timed_out(self, what: str, timeout_s: float) -> PeerTimedOut:
        return PeerTimedOut(f"{self._peer}: {what} within {timeout_s:g} s")

    def _failed_body(self, error: Exception, timeout_s: float) -> PeerError:
        if isinstance(error, OSError):
            return self._broken(error)
        if isinstance(error, TimedOut):
            return self._timed_out("sent no more of the body", timeout_s)
        if isinstance(error, ClosedEarly):
            return PeerBroken(f"{self._peer}: {error}")
        return BadResponse(f"{self._peer}: {error}")


def _decoder(head: ResponseHead) -> BodyDecoder:
    if head.is_chunked:
        return ChunkedDecoder(_FRAMING)
    return UntilCloseDecoder() if head.length is None else LengthDecoder(head.length)
