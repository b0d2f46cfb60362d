"""The BodySink (http/body.py) for a client's socket, which counts and limits the bytes of a response body.

The response head is held back until the first bytes of the body, so that both leave in one send. A body cannot exceed
its Content-Length, and a shortfall is known at the end.
"""

from objstore.core.errors import ClientDisconnected, ClientTooSlow
from objstore.http.transport.stream import MORE, Stream
from objstore.runtime.green import TimedOut, monotonic

Data = bytes | bytearray | memoryview


class BodyTooLong(Exception):
    """An application produced more bytes than its Content-Length."""


class ClientSink:
    """The sink for one response.

    head_sent_at: The monotonic time at which the head was sent, or None before that.
    sent: The number of body bytes sent.
    left: The number of bytes that Content-Length still allows.
    """

    __slots__ = ("head_sent_at", "sent", "left", "is_broken", "has_begun", "_head", "_stream", "_timeout_s")

    def __init__(self, stream: Stream, timeout_s: float) -> None:
        self.head_sent_at: float | None = None
        self.sent = 0
        self.left: int | None = None
        self.is_broken = False
        self.has_begun = False
        self._head = b""
        self._stream = stream
        self._timeout_s = timeout_s

    def begin(self, head: bytes, content_length: int | None) -> None:
        """Queues the head, which is sent with the first bytes of the body or by flush()."""
        self.has_begun = True
        self._head = head
        self.left = content_length

    def send(self, data: Data) -> None:
        size = len(data)
        self._take(size)
        self._raw_send(data)
        self.sent += size

    def send_framed(self, data: bytes, size: int) -> None:
        """Sends a chunk with its framing. size is the number of body bytes in it."""
        self._raw_send(data)
        self.sent += size

    def sendfile(self, fd: int, offset: int, count: int) -> None:
        self._take(count)
        try:
            self._send_head(MORE if count else 0)
            self._stream.sendfile(fd, offset, count, self._timeout_s)
        except (OSError, TimedOut) as error:
            raise self._failed(error) from None
        self.sent += count

    def splice(self, pipe_fd: int, count: int) -> None:
        self._take(count)
        try:
            self._send_head(MORE if count else 0)
            self._stream.send_pipe(pipe_fd, count, self._timeout_s)
        except (OSError, TimedOut) as error:
            raise self._failed(error) from None
        self.sent += count

    def flush(self) -> None:
        """Sends the head if it has not been sent with a body."""
        if self._head:
            self._raw_send(b"")

    def _take(self, count: int) -> None:
        if self.left is not None:
            if count > self.left:
                self.is_broken = True
                raise BodyTooLong(f"cannot send {count} more bytes: only {self.left} remain of Content-Length")
            self.left -= count

    def _raw_send(self, data: Data) -> None:
        try:
            if self._head:
                head, self._head = self._head, b""
                self.head_sent_at = monotonic()
                if len(data) <= 65536:
                    self._stream.send(b"".join((head, data)) if data else head, self._timeout_s)
                    return
                self._stream.send(head, self._timeout_s, MORE)
            self._stream.send(data, self._timeout_s)
        except (OSError, TimedOut) as error:
            raise self._failed(error) from None

    def _send_head(self, flags: int) -> None:
        if self._head:
            head, self._head = self._head, b""
            self.head_sent_at = monotonic()
            self._stream.send(head, self._timeout_s, flags)

    def _failed(self, error: OSError | TimedOut) -> Exception:
        self.is_broken = True
        if isinstance(error, TimedOut):
            return ClientTooSlow(f"the client read nothing for {self._timeout_s:g} s")
        return ClientDisconnected(f"the client disconnected: {error.strerror or error}")
