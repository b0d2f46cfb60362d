"""The framing of HTTP/1.1 bodies, without I/O: Content-Length, chunked, and until close (RFC 9112 sections 6 and 7).

The caller feeds received bytes to a decoder, which returns the pieces of body in them. While `raw` is positive and
nothing is buffered, the next `raw` bytes on the connection are plain body. The caller may receive them directly into
its own buffer, or splice them, and then calls skip(). The end of a chunked body is either certain or an error; it is
never guessed.
"""

import re
from dataclasses import dataclass

LAST_CHUNK = b"0\r\n\r\n"
_CHUNK_LINE = re.compile(rb"([0-9A-Fa-f]{1,15})[ \t]*(?:;([\t\x20-\x7e\x80-\xff]*))?")
_TRAILER = re.compile(rb"([!#$%&'*+\-.^_`|~0-9A-Za-z\x80-\xff]+):[\t\x20-\x7e\x80-\xff]*")


class FramingError(Exception):
    """The bytes do not conform to the framing that the head declared."""


class ClosedEarly(FramingError):
    """The peer closed before the end of the body."""


@dataclass(frozen=True, slots=True)
class FramingLimits:
    """Limits on chunked framing.

    chunk_line_bytes: The length of one chunk size with its extensions.
    extension_bytes: The total length of all extensions in one body.
    """

    chunk_line_bytes: int = 256
    extension_bytes: int = 16384
    trailer_count: int = 32
    trailer_bytes: int = 8192


def chunk(data: bytes) -> bytes:
    """Returns a whole chunk. Empty data would end the body."""
    return b"%x\r\n%b\r\n" % (len(data), data)


def chunk_head(size: int) -> bytes:
    """Returns the line that precedes a chunk's data, which CRLF must follow. A size of 0 would end the body."""
    assert size > 0
    return b"%x\r\n" % size


class LengthDecoder:
    """A body of Content-Length bytes."""

    __slots__ = ("raw", "is_done")

    def __init__(self, length: int) -> None:
        self.raw = length
        self.is_done = not length

    def feed(self, data: bytes) -> tuple[list[bytes], bytes]:
        """Returns the pieces of body and the bytes after its end."""
        if len(data) <= self.raw:
            self.skip(len(data))
            return [data], b""
        piece, rest = data[: self.raw], data[self.raw :]
        self.skip(self.raw)
        return [piece], rest

    def skip(self, count: int) -> None:
        """Accounts for count bytes of `raw` that the caller consumed directly."""
        assert count <= self.raw
        self.raw -= count
        self.is_done = not self.raw

    def end_of_stream(self) -> None:
        """Handles the peer's close. Raises FramingError if the body is incomplete."""
        if self.raw:
            raise ClosedEarly(f"closed {self.raw} bytes before the end of the body")


class UntilCloseDecoder:
    """A response body that ends when the connection closes, as in HTTP/1.0 or without any framing header."""

    __slots__ = ("is_done",)
    raw = 1 << 62

    def __init__(self) -> None:
        self.is_done = False

    def feed(self, data: bytes) -> tuple[list[bytes], bytes]:
        return [data], b""

    def skip(self, count: int) -> None:
        pass

    def end_of_stream(self) -> None:
        self.is_done = True


class ChunkedDecoder:
    """A chunked body. Trailers are validated, bounded and kept separate; they never become headers.

    raw: The remaining bytes of the current chunk if they are next on the connection, otherwise 0.
    trailers: The (name, value) pairs in order, once is_done is true.
    """

    __slots__ = ("raw", "is_done", "trailers", "_limits", "_held", "_state", "_extension_bytes", "_trailer_bytes")

    def __init__(self, limits: FramingLimits) -> None:
        self.raw = 0
        self.is_done = False
        self.trailers: list[tuple[bytes, bytes]] = []
        self._limits = limits
        self._held = b""
        self._state = _SIZE
        self._extension_bytes = 0
        self._trailer_bytes = 0

    def feed(self, data: bytes) -> tuple[list[bytes], bytes]:
        """Returns the pieces of body and the bytes after the last chunk and the trailers. Raises FramingError."""
        pieces: list[bytes] = []
        if self._held:
            data = self._held + data
            self._held = b""
        position = 0
        while not self.is_done:
            if self.raw:
                piece = data[position : position + self.raw]
                if not piece:
                    return pieces, b""
                pieces.append(piece)
                position += len(piece)
                self.raw -= len(piece)
                continue
            end = data.find(b"\n", position)
            if end < 0:
                self._hold(data[position:])
                return pieces, b""
            self._line(data[position : end + 1])
            position = end + 1
        return pieces, data[position:]

    def skip(self, count: int) -> None:
        assert count <= self.raw
        self.raw -= count

    def end_of_stream(self) -> None:
        raise ClosedEarly("closed in the middle of a chunked body")

    def _hold(self, data: bytes) -> None:
        if self._state is _CRLF and data not in (b"", b"\r"):
            raise FramingError("a chunk is longer than its declared size")
        limit = self._limits.trailer_bytes if self._state is _TRAILERS else self._limits.chunk_line_bytes
        if len(data) > limit:
            raise FramingError(f"a line of chunked framing is over {limit} bytes")
        if b"\r" in data[:-1]:
            raise FramingError("a bare CR in chunked framing")
        self._held = data

    def _line(self, line: bytes) -> None:
        if line[-2:] != b"\r\n" or b"\r" in line[:-2]:
            raise FramingError("a line of chunked framing does not end in CRLF")
        text = line[:-2]
        if self._state is _SIZE:
            self._size(text)
        elif self._state is _CRLF:
            if text:
                raise FramingError("a chunk is longer than its declared size")
            self._state = _SIZE
        elif text:
            self._trailer(text)
        else:
            self.is_done = True

    def _size(self, text: bytes) -> None:
        found = _CHUNK_LINE.fullmatch(text)
        if found is None or len(text) > self._limits.chunk_line_bytes:
            raise FramingError(f"not a chunk size: {text[:40]!r}")
        self._extension_bytes += len(found[2] or b"")
        if self._extension_bytes > self._limits.extension_bytes:
            raise FramingError(f"chunk extensions over {self._limits.extension_bytes} bytes in total")
        self.raw = int(found[1], 16)
        self._state = _CRLF if self.raw else _TRAILERS

    def _trailer(self, text: bytes) -> None:
        self._trailer_bytes += len(text)
        if len(self.trailers) >= self._limits.trailer_count or self._trailer_bytes > self._limits.trailer_bytes:
            raise FramingError("too many or too large trailers")
        found = _TRAILER.fullmatch(text)
        if found is None:
            raise FramingError(f"not a trailer: {text[:40]!r}")
        name = found[1].lower()
        if name in _NEVER_TRAILERS:
            raise FramingError(f"{name.decode('latin-1')} may not be a trailer")
        self.trailers.append((name, text[len(name) + 1 :].strip(b" \t")))


_SIZE, _CRLF, _TRAILERS = "size", "crlf", "trailers"
_NEVER_TRAILERS = frozenset(
    b"authorization connection content-encoding content-length content-range content-type cookie expect host "
    b"keep-alive proxy-authorization proxy-connection te trailer transfer-encoding upgrade x-auth-token "
    b"x-service-token x-storage-token x-timestamp x-trans-id".split()
)
"""Fields that frame, route or authorize (RFC 9110 6.5.1). Sending one as a trailer is an attempt at smuggling."""

BodyDecoder = LengthDecoder | ChunkedDecoder | UntilCloseDecoder
