"""Keeps one request body from occupying a worker.

A green thread only yields when it has to wait, and it never waits for a client that sends faster than its body is
processed. That is easy for a client to arrange, for example with chunks of one byte. Every reader of a request body
receives it through this stream, so each of them yields regularly without any code of its own.
"""

from objstore.http.transport.stream import RequestStream
from objstore.runtime.concurrency.time_slice import TimeSlice


class YieldingBody:
    """The RequestStream of one request. Before each receive, it yields to other requests if it has run long enough."""

    __slots__ = ("_stream", "_turns")

    def __init__(self, stream: RequestStream) -> None:
        self._stream = stream
        self._turns = TimeSlice()

    def recv(self, size: int, timeout_s: float) -> bytes:
        self._turns.give()
        return self._stream.recv(size, timeout_s)

    def recv_into(self, view: memoryview, timeout_s: float) -> int:
        self._turns.give()
        return self._stream.recv_into(view, timeout_s)

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float) -> None:
        self._stream.send(data, timeout_s)
