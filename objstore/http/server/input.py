"""The server's environ["wsgi.input"], which implements RequestBody (http/body.py)."""

from collections.abc import Callable, Iterable, Iterator
from typing import cast

from objstore.core.errors import BadRequest, ClientDisconnected, ClientTooSlow, DomainError
from objstore.http.protocol.framing import ChunkedDecoder, ClosedEarly, FramingError, FramingLimits, LengthDecoder
from objstore.http.protocol.head import head_bytes
from objstore.http.server.minimum_rate import MinimumRateBody
from objstore.http.transport.body_reader import BodyReader
from objstore.http.transport.stream import RequestStream
from objstore.runtime.green import TimedOut

_PIECE_BYTES = 65536
_LINE_BYTES = 65536
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
_NO_BODY = BodyReader(cast(RequestStream, None), LengthDecoder(0), b"")
"""The reader that all requests without a body share. It never touches a stream."""


class RequestInput:
    """A request body. Reads raise ClientDisconnected, ClientTooSlow or BadRequest. The first read sends 100 Continue.

    failure: The error of a failed read. Every later read raises it too, and the connection cannot be reused.
    owes_continue: Whether the client is still waiting for 100 Continue.
    """

    __slots__ = (
        "failure",
        "owes_continue",
        "_stream",
        "_reader",
        "_limits",
        "_timeout_s",
        "_continue_headers",
        "_received_before",
        "_rate",
    )

    def __init__(
        self,
        stream: RequestStream,
        content_length: int | None,
        first: bytes,
        limits: FramingLimits,
        timeout_s: float,
        *,
        expects_continue: bool,
        rate: MinimumRateBody | None = None,
    ) -> None:
        """content_length is None for a chunked body, and first holds the bytes that were received with the head."""
        self.failure: DomainError | None = None
        self.owes_continue = expects_continue and content_length != 0
        self._stream = stream
        self._limits = limits
        self._timeout_s = timeout_s
        self._continue_headers: list[tuple[str, str]] = []
        self._received_before = 0
        self._rate = rate
        if content_length == 0 and not first:
            self._reader = _NO_BODY
        else:
            decoder = ChunkedDecoder(limits) if content_length is None else LengthDecoder(content_length)
            self._reader = BodyReader(stream, decoder, first)

    # State for the server

    @property
    def received(self) -> int:
        """The number of body bytes that reads have returned."""
        return self._received_before + self._reader.received

    @property
    def is_done(self) -> bool:
        return self._reader.is_done

    @property
    def remaining(self) -> int | None:
        return self._reader.remaining

    @property
    def unreceived_bytes(self) -> int:
        """The number of bytes not yet received, if they can be skipped without decoding them, and otherwise 0."""
        return 0 if self.owes_continue or self.failure is not None else self._reader.unreceived_bytes

    @property
    def rest(self) -> bytes:
        """The bytes after a completely read body, which begin the next request."""
        return self._reader.rest

    # RequestBody

    def read(self, size: int = -1) -> bytes:
        """Returns exactly size bytes, or fewer at the end. -1 reads everything, so check Content-Length first."""
        if size < 0:
            return b"".join(iter(lambda: self.read(_PIECE_BYTES), b""))
        return self._reading(lambda: self._reader.read(size, self._timeout_s))

    def read_some(self, size: int) -> bytes:
        """Returns the available bytes, at least one, or b"" at the end."""
        return self._reading(lambda: self._reader.read_some(size, self._timeout_s))

    def readinto(self, buffer: memoryview) -> int:
        return self._reading(lambda: self._reader.readinto(buffer, self._timeout_s))

    def readline(self, limit: int = -1) -> bytes:
        """Returns one line with its LF, but at most limit bytes and never more than 64 KiB."""
        most = _LINE_BYTES if limit < 0 else min(limit, _LINE_BYTES)
        return self._reading(lambda: self._reader.readline(most, self._timeout_s))

    def readlines(self, hint: int = -1) -> list[bytes]:
        return list(self)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.readline, b"")

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        self._continue_headers = headers

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        """Sends another 100 Continue and starts a second chunked body. The first must have been read to its end."""
        reader = self._reader
        assert reader.is_done, "the first sequence is not read to its end"
        self.send_continue(headers)
        self._received_before += reader.received
        self._reader = BodyReader(self._stream, ChunkedDecoder(self._limits), reader.rest)

    # For a body whose content arrives by other means

    def send_continue(self, headers: Iterable[tuple[str, str]] = ()) -> None:
        """Sends another 100 Continue."""
        self._continue_headers, self.owes_continue = list(headers), True
        self._reading(lambda: None)

    def count_bypassed(self, size_bytes: int) -> None:
        """Counts bytes towards the metrics and the minimum rate as if they had been read."""
        self._received_before += size_bytes
        if self._rate is not None:
            self._rate.credit(size_bytes)

    def _reading[T](self, read: Callable[[], T]) -> T:
        if self.failure is not None:
            raise self.failure
        try:
            if self.owes_continue:
                self.owes_continue = False
                self._send_continue()
            return read()
        except ClosedEarly as error:
            self.failure = ClientDisconnected(f"the client {error}")
        except FramingError as error:
            self.failure = BadRequest(str(error))
        except OSError as error:
            self.failure = ClientDisconnected(f"the client disconnected: {error.strerror or error}")
        except TimedOut:
            self.failure = ClientTooSlow(
                f"the client sent nothing for {self._timeout_s:g} s, or fell below the minimum rate"
            )
        raise self.failure

    def _send_continue(self) -> None:
        headers = self._continue_headers
        data = head_bytes("HTTP/1.1 100 Continue", headers) if headers else CONTINUE
        self._stream.send(data, self._timeout_s)
