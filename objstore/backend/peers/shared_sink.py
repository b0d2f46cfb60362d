"""The sink of a server on the same machine, which takes the object through its memory (core/wire/shared_upload.py)."""

from collections import deque
from collections.abc import Sequence
from mmap import mmap

from objstore.backend.peers.exchange import BackendExchange
from objstore.backend.peers.sinks import Piece, UploadSink
from objstore.core.wire.shared_upload import BLOCK_COUNT, SHARED_MEMORY, progress_line, shared_preamble
from objstore.http.client.errors import PeerBroken
from objstore.http.protocol.framing import chunk
from objstore.http.status import HTTPStatus
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s
from objstore.runtime.shared_memory.memory_file import open_memory_file

PROGRESS_S = 1.0
"""While a slow client fills a block, the server gets a line this often, so that it does not time out."""


def sink_of(exchange: BackendExchange, boundary: str, length: int | None) -> UploadSink:
    """Returns the sink of an exchange that has received 100 Continue. `length` is that of the server's object."""
    assert exchange.head is not None
    address = exchange.head.headers.get(SHARED_MEMORY)
    if length and address and (mapped := open_memory_file(address, length)) is not None:
        return SharedMemorySink(exchange, boundary, length, *mapped)
    return UploadSink(exchange)


class SharedMemorySink(UploadSink):
    """The first `length` bytes that it is offered must be the object, without framing. Later ones go to the socket."""

    __slots__ = (
        "_unwritten",
        "_length",
        "_memory",
        "_block_bytes",
        "_written",
        "_limit",
        "_line_due_s",
    )

    frames_object = True

    def __init__(self, exchange: BackendExchange, boundary: str, length: int, memory: mmap, file_bytes: int) -> None:
        super().__init__(exchange)
        self._unwritten: deque[memoryview] = deque()
        self._length = length
        self._memory = memory
        self._written, self._limit = 0, file_bytes
        self._block_bytes = self._limit // BLOCK_COUNT
        self._send_chunk(shared_preamble(boundary))

    @property
    def is_idle(self) -> bool:
        return not self._unwritten and not self._backlog

    @property
    def awaits_response(self) -> bool:
        return not self._backlog

    def offer(self, pieces: Sequence[Piece]) -> None:
        self._unwritten.extend(map(memoryview, filter(None, pieces)))
        self._progress_s = running_s()

    def advance(self) -> None:
        unwritten = self._unwritten
        while unwritten and self._written < self._length and (self._written < self._limit or self._take_release()):
            self._write(unwritten.popleft())
        if self._written == self._length:
            self.release()
            self._backlog += unwritten
            unwritten.clear()
        elif not unwritten and green.monotonic() >= self._line_due_s:
            self._send_chunk(progress_line(self._written))
        if self._backlog:
            super().advance()

    def release(self) -> None:
        self._memory.close()

    def _write(self, piece: memoryview) -> None:
        """Writes a piece up to the end of the current block, and puts its rest back."""
        free_bytes = min(self._block_bytes - self._written % self._block_bytes, self._length - self._written)
        start, count = self._written % len(self._memory), min(free_bytes, len(piece))
        self._memory[start : start + count] = piece[:count]
        self._written += count
        if count < len(piece):
            self._unwritten.appendleft(piece[count:])
        if count == free_bytes:
            self._send_chunk(progress_line(self._written))

    def _take_release(self) -> bool:
        """Returns whether the server has released another block. Raises PeerError."""
        head = self.exchange.connection.try_read_head()
        if head is None:
            return False
        if head.status != HTTPStatus.CONTINUE:
            raise PeerBroken(f"responded with {head.status} before the end of the body")
        self._limit += self._block_bytes
        self._progress_s = running_s()
        return True

    def _send_chunk(self, data: bytes) -> None:
        self._backlog.append(chunk(data))
        self._line_due_s = green.monotonic() + PROGRESS_S
