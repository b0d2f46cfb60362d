"""Streams the bodies of several objects that arrive back to back in one response, without buffering them.

The bodies are consumed in order, and those not yet consumed wait in the connection. If the response breaks off, the
current body reports how many bytes it delivered and the later ones report none. The consumer then continues with a GET
(http.body.BodyInterrupted).
"""

from collections.abc import Iterator

from objstore.backend.peers.exchange import BackendExchange
from objstore.http.body import BodyInterrupted, BodySink, CountingSink
from objstore.http.client.errors import PeerBroken, PeerError
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.runtime import green

_CHUNK_BYTES = 65536


class MultiBodyResponse:
    """A response whose head has been read.

    sizes: The sizes of its bodies, in bytes.
    stall_s: How long the server may send nothing.
    """

    def __init__(self, exchange: BackendExchange, sizes: list[int], stall_s: float, faults: FaultLog) -> None:
        self._exchange = exchange
        self._left_bytes = sum(sizes)
        self._stall_s = stall_s
        self._faults = faults
        self._received_s = green.monotonic()
        self.bodies = [StreamedBody(self, size) for size in sizes]
        self._release_at_end()

    def transfer(self, sink: CountingSink, size: int) -> None:
        """Transfers the next `size` bytes. Raises PeerError, and any error of the sink."""
        self._exchange.connection.transfer(sink, size, self._stall_s)
        self._advance(size)

    def read_some(self, most: int) -> bytes:
        """Raises PeerError."""
        data = self._exchange.connection.read_some(min(most, _CHUNK_BYTES), self._stall_s)
        self._advance(len(data))
        return data

    @property
    def is_over(self) -> bool:
        """Whether no more bytes can be read."""
        return self._exchange.failure is not None or not self._left_bytes

    def broke(self, error: PeerError) -> None:
        """Records a failure. The server is not blamed if the proxy kept it waiting so long that it may have timed
        out."""
        waited_s = green.monotonic() - self._received_s
        self._exchange.fail(error)
        if waited_s <= 2 * self._stall_s:
            self._faults.failed(self._exchange.node, error)

    def give_up(self) -> None:
        if not self.is_over:
            self._left_bytes = 0
            self._exchange.connection.close()

    def _advance(self, size: int) -> None:
        self._left_bytes -= size
        self._received_s = green.monotonic()
        self._release_at_end()

    def _release_at_end(self) -> None:
        if not self._left_bytes:
            self._exchange.connection.release()


class StreamedBody:
    """A TransferBody of `size` bytes. Closing it unread also abandons the bodies that follow it."""

    __slots__ = ("_stream", "_missing")

    def __init__(self, arrivals: MultiBodyResponse, size: int) -> None:
        self._stream = arrivals
        self._missing = size

    def transfer(self, sink: BodySink) -> None:
        counted = CountingSink(sink)
        self._require()
        try:
            self._stream.transfer(counted, self._missing)
        except PeerError as error:
            self._stream.broke(error)
            raise BodyInterrupted(counted.count) from None
        self._missing = 0

    def __iter__(self) -> Iterator[bytes]:
        size = self._missing
        self._require()
        while self._missing:
            try:
                piece = self._stream.read_some(self._missing)
                if not piece:
                    raise PeerBroken("the response ended early")
            except PeerError as error:
                self._stream.broke(error)
                raise BodyInterrupted(size - self._missing) from None
            self._missing -= len(piece)
            yield piece

    def close(self) -> None:
        if self._missing:
            self._stream.give_up()

    def _require(self) -> None:
        if self._missing and self._stream.is_over:
            raise BodyInterrupted(0)
