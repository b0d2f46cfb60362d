"""Sends messages on a stream that many green threads share, without ever making one of them wait."""

from collections.abc import Callable

from objstore.http.transport.stream import PlainStream, Stream
from objstore.runtime import green


class QueuedSender:
    """Sends each message whole and in order. A green thread sends whatever the kernel does not accept at once.

    timeout_s: The longest wait for the peer to accept more data.
    on_failure: Is called if the peer is gone or has stopped reading. It must not block.
    """

    __slots__ = ("_stream", "_timeout_s", "_on_failure", "_queue")

    def __init__(self, stream: Stream, timeout_s: float, on_failure: Callable[[], None]) -> None:
        self._stream = stream
        self._timeout_s = timeout_s
        self._on_failure = on_failure
        self._queue: list[bytes | memoryview] = []

    def send(self, message: bytes, *more: bytes) -> None:
        """Sends a message, which may be given in a few pieces."""
        pieces, stream = (message, *more), self._stream
        if self._queue:
            self._queue += pieces
            return
        try:
            sent = stream.try_send_pieces(pieces) if type(stream) is PlainStream else stream.try_send(message)
        except OSError:
            self._on_failure()
            return
        for piece in pieces:
            # TLS can accept a message and still keep some of it in its own buffer.
            if sent < len(piece) or type(stream) is not PlainStream:
                self._queue.append(memoryview(piece)[sent:])
            sent = max(0, sent - len(piece))
        if self._queue:
            green.spawn(self._send_queue)

    def _send_queue(self) -> None:
        try:
            while self._queue:
                self._stream.send(self._queue[0], self._timeout_s)
                del self._queue[0]
        except OSError, green.TimedOut:
            self._on_failure()
