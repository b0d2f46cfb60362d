"""Reads one message body from a stream. A decoder identifies the body's bytes, and this module delivers them."""

from collections import deque
from io import BytesIO

from objstore.http.protocol.framing import BodyDecoder, LengthDecoder
from objstore.http.transport.stream import RequestStream

_RECEIVE_BYTES = 65536
_LINE_BYTES = 256
"""The receive size when a chunk header is expected between large chunks. Bytes that arrive with the header must be
copied, whereas the rest of the chunk can go directly to the reader."""
_NO_PIECES: deque[bytes] = deque()
"""The queue that all readers share until they buffer something. It always stays empty."""


class BodyReader:
    """A reader for one body. Large unframed parts are received directly into the caller's buffer.

    Reads raise OSError, TimedOut, or FramingError for invalid framing or an early close.

    received: The number of body bytes returned so far.
    rest: The bytes that followed the body, once it is done.
    """

    __slots__ = ("_stream", "_decoder", "_pieces", "_start", "_held", "_receive_bytes", "received", "rest")

    def __init__(self, stream: RequestStream, decoder: BodyDecoder, first: bytes) -> None:
        """first holds the bytes that were received with the head."""
        self._stream = stream
        self._decoder = decoder
        # A deque takes half a KiB, so it is created only for a body that arrives in pieces. Most do not.
        self._pieces: deque[bytes] = _NO_PIECES
        self._start = 0
        is_done = decoder.is_done
        self._held = b"" if is_done else first
        self._receive_bytes = _RECEIVE_BYTES
        self.received = 0
        self.rest = first if is_done else b""

    @property
    def is_done(self) -> bool:
        """Whether the whole body has been returned."""
        return self._decoder.is_done and not self._pieces

    @property
    def remaining(self) -> int | None:
        """The number of bytes still to be returned, or None if the length is unknown."""
        if isinstance(self._decoder, LengthDecoder):
            return self._decoder.raw + sum(map(len, self._pieces)) - self._start  # raw includes the held bytes.
        return None

    def read(self, size: int, timeout_s: float) -> bytes:
        """Returns exactly size bytes, or fewer at the end."""
        if self._held and (whole := self._short_body(size)):
            return whole
        piece = self.read_some(size, timeout_s) if size else b""
        if len(piece) in (0, size) or self.is_done:
            return piece
        # A list of the pieces would take a hundred times the size of a body that arrives byte by byte.
        joined = BytesIO()
        while piece:
            size -= joined.write(piece)
            piece = self.read_some(size, timeout_s) if size else b""
        return joined.getvalue()

    def read_some(self, size: int, timeout_s: float) -> bytes:
        """Returns the available bytes, at least one and at most size, or b"" at the end."""
        if self._held and (whole := self._short_body(size)):
            return whole
        while not self._pieces:
            decoder = self._decoder
            if decoder.is_done:
                return b""
            if decoder.raw and not self._held:
                data = self._stream.recv(min(size, decoder.raw, 1 << 20), timeout_s)
                if not data:
                    decoder.end_of_stream()
                    return b""
                self.skip(len(data))
                return data
            self._receive(timeout_s)
        return self._take(size)

    def _short_body(self, size: int) -> bytes:
        """Returns the whole body if it arrived with the head and has at most size bytes, and otherwise b""."""
        held, decoder = self._held, self._decoder
        if type(decoder) is not LengthDecoder or len(held) != decoder.raw or len(held) > size:
            return b""
        self._held = b""
        decoder.skip(len(held))
        self.received += len(held)
        return held

    def readinto(self, view: memoryview, timeout_s: float) -> int:
        """Reads the available bytes and returns their number, which is 0 only at the end."""
        while not self._pieces:
            decoder = self._decoder
            if decoder.is_done:
                return 0
            if decoder.raw and not self._held:
                count = self._stream.recv_into(view[: decoder.raw], timeout_s)
                if not count:
                    decoder.end_of_stream()
                    return 0
                self.skip(count)
                return count
            self._receive(timeout_s)
        piece = self._take(len(view))
        view[: len(piece)] = piece
        return len(piece)

    def readline(self, limit: int, timeout_s: float) -> bytes:
        """Returns one line with its LF, or less if the limit or the end comes first."""
        line = bytearray()
        while len(line) < limit:
            if not self._pieces:
                if self._decoder.is_done:
                    break
                self._receive(timeout_s)
                continue
            piece = self._pieces[0]
            most = limit - len(line)
            end = piece.find(b"\n", self._start, self._start + most) + 1
            line += self._take(end - self._start if end else most)
            if end:
                break
        return bytes(line)

    @property
    def unreceived_bytes(self) -> int:
        """The number of body bytes that have not been received, or 0 if the length is unknown."""
        decoder = self._decoder
        return max(0, decoder.raw - len(self._held)) if isinstance(decoder, LengthDecoder) else 0

    @property
    def raw(self) -> int:
        """The number of unframed body bytes that are next on the stream. It is 0 while anything is buffered."""
        return 0 if self._pieces or self._held else self._decoder.raw

    def skip(self, count: int) -> None:
        """Accounts for count bytes of `raw` that were taken directly from the stream."""
        decoder = self._decoder
        decoder.skip(count)
        self.received += count
        if not decoder.raw:
            self._receive_bytes = _LINE_BYTES

    def _receive(self, timeout_s: float) -> None:
        if self._held:
            held, self._held = self._held, b""
            self._feed(held)
        else:
            size, self._receive_bytes = self._receive_bytes, _RECEIVE_BYTES
            self._feed_or_end(self._stream.recv(size, timeout_s))

    def _feed_or_end(self, data: bytes) -> None:
        if data:
            self._feed(data)
        else:
            self._decoder.end_of_stream()

    def _feed(self, data: bytes) -> None:
        pieces, rest = self._decoder.feed(data)
        if self._pieces is _NO_PIECES:
            self._pieces = deque()
        # Small chunks are joined, so that readers do their work once for each receive and not once for each chunk.
        if joined := b"".join(pieces):
            self._pieces.append(joined)
        self.rest = rest

    def _take(self, size: int) -> bytes:
        piece, start = self._pieces[0], self._start
        if len(piece) - start <= size:
            self._pieces.popleft()
            self._start = 0
            taken = piece[start:] if start else piece
        else:
            # The piece is kept whole, so that small reads do not copy its remainder.
            self._start = start + size
            taken = piece[start : start + size]
        self.received += len(taken)
        return taken
