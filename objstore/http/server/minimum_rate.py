"""Enforces a minimum rate for request bodies.

A client that trickles its body must not hold a connection, and the storage servers' resources for the upload,
indefinitely. Only time spent waiting for the client counts, and not time in which the application does not read. The
stream's own timeouts enforce the limit, so no watchdog is needed.
"""

from objstore.http.transport.stream import RequestStream
from objstore.runtime.green import TimedOut, monotonic


class MinimumRateBody:
    """The RequestStream of one request, with a budget of waiting time.

    Each byte adds 1 / bytes_per_s seconds to the budget, and reads raise TimedOut when it is exhausted. The budget
    never exceeds grace_s, so a fast start does not excuse a slow end.
    """

    __slots__ = ("_stream", "_bytes_per_s", "_grace_s", "_left_s")

    def __init__(self, stream: RequestStream, bytes_per_s: float, grace_s: float) -> None:
        """bytes_per_s must be positive. grace_s is the longest wait that is allowed without any bytes."""
        self._stream = stream
        self._bytes_per_s = bytes_per_s
        self._grace_s = grace_s
        self._left_s = grace_s

    def recv(self, size: int, timeout_s: float) -> bytes:
        started_s = monotonic()
        data = self._stream.recv(size, self._bounded(timeout_s))
        self._took(len(data), started_s)
        return data

    def recv_into(self, view: memoryview, timeout_s: float) -> int:
        started_s = monotonic()
        count = self._stream.recv_into(view, self._bounded(timeout_s))
        self._took(count, started_s)
        return count

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float) -> None:
        """Sends the 100 Continue."""
        self._stream.send(data, timeout_s)

    def credit(self, count: int) -> None:
        """Counts bytes that have not passed this stream."""
        self._took(count, monotonic())

    def _bounded(self, timeout_s: float) -> float:
        if self._left_s <= 0:
            raise TimedOut
        return min(timeout_s, self._left_s)

    def _took(self, count: int, started_s: float) -> None:
        self._left_s = min(self._grace_s, self._left_s + count / self._bytes_per_s - (monotonic() - started_s))
