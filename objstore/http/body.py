"""The interfaces of request and response bodies, including response bodies that bypass Python's memory.

A WSGI response body is an iterable of bytes. If it also has transfer(), it is a TransferBody. The server calls that
method with a BodySink for the client's socket, so that a file is sent by sendfile and a peer's response by splice.
Filters pass such a body on unchanged. A filter that needs the bytes iterates over it, which always works as well.

A body that cannot be completed raises from transfer() or from its iterator. The server then closes the connection short
of Content-Length, so a wrong body never appears complete.
"""

from collections.abc import Iterator
from typing import Protocol, runtime_checkable

from objstore.core.errors import DomainError


class BodySink(Protocol):
    """The destination of a body.

    Every method waits, in its green thread, until the kernel has all the bytes, or raises ClientDisconnected or
    ClientTooSlow.
    """

    def send(self, data: bytes | bytearray | memoryview) -> None: ...

    def sendfile(self, fd: int, offset: int, count: int) -> None:
        """Sends count bytes of a file, starting at offset."""

    def splice(self, pipe_fd: int, count: int) -> None:
        """Sends count bytes that are already in a pipe."""


class CountingSink:
    """A sink that counts the bytes that it passes on."""

    __slots__ = ("_sink", "count")

    def __init__(self, sink: BodySink) -> None:
        self._sink = sink
        self.count = 0

    def send(self, data: bytes | bytearray | memoryview) -> None:
        self._sink.send(data)
        self.count += len(data)

    def sendfile(self, fd: int, offset: int, count: int) -> None:
        self._sink.sendfile(fd, offset, count)
        self.count += count

    def splice(self, pipe_fd: int, count: int) -> None:
        self._sink.splice(pipe_fd, count)
        self.count += count


@runtime_checkable
class TransferBody(Protocol):
    """A body that can send itself. The caller either calls transfer() or iterates, once, and always calls close()."""

    def transfer(self, sink: BodySink) -> None: ...

    def __iter__(self) -> Iterator[bytes]: ...

    def close(self) -> None: ...


class BodyInterrupted(DomainError):
    """A body ended early after sent_bytes correct bytes. The caller may resume from there on another replica."""

    def __init__(self, sent_bytes: int) -> None:
        super().__init__(f"the body was interrupted after {sent_bytes} bytes")
        self.sent_bytes = sent_bytes


class RequestBody(Protocol):
    """The interface of environ["wsgi.input"] in our server.

    Every read can raise ClientDisconnected, ClientTooSlow, or BadRequest for invalid chunked framing. A body is never
    truncated silently.
    """

    def read(self, size: int = -1) -> bytes:
        """Returns exactly size bytes, or fewer at the end of the body. A size of -1 reads everything."""

    def read_some(self, size: int) -> bytes:
        """Returns the available bytes, at least one and at most size, or b"" at the end."""

    def readline(self, limit: int = -1) -> bytes:
        """Returns one line with its LF, but at most limit bytes and never more than 64 KiB."""

    def readinto(self, buffer: memoryview) -> int:
        """Reads the available bytes and returns their number, or 0 at the end. It waits only if none are available."""

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        """Sends another 100 Continue with these headers, and starts a second chunked body in the same request."""

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        """Sets the headers of the 100 Continue that the first read sends. It must be called before any read."""
