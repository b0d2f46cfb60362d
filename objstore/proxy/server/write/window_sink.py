"""The sink of a server that reads a streamed object from the proxy's own memory (core/wire/shared_upload.py).

The proxy receives each block into the window, a file in memory that all such servers share. The sink copies nothing. It
reports the progress, and stays busy until its server has released the place of the next byte.
"""

from collections.abc import Sequence

from objstore.backend.peers.exchange import BackendExchange
from objstore.backend.peers.shared_sink import PROGRESS_S
from objstore.backend.peers.sinks import Piece, UploadSink
from objstore.core.wire.shared_upload import BLOCK_COUNT, progress_line, shared_preamble
from objstore.http.client.errors import PeerBroken
from objstore.http.protocol.framing import chunk
from objstore.http.status import HTTPStatus
from objstore.runtime import green


class WindowSink(UploadSink):
    """The first `length` bytes that it is offered must be in the window, and no piece of them may span two blocks."""

    __slots__ = ("_length", "_block_bytes", "_written", "_limit", "_line_due_s")

    frames_object = True

    def __init__(self, exchange: BackendExchange, boundary: str, length: int, window_bytes: int) -> None:
        super().__init__(exchange)
        self._length = length
        self._block_bytes = window_bytes // BLOCK_COUNT
        self._written, self._limit = 0, window_bytes
        self._line_due_s = green.monotonic() + PROGRESS_S
        self._backlog.append(chunk(shared_preamble(boundary)))

    @property
    def is_idle(self) -> bool:
        return not self._backlog and not self._needs_release

    @property
    def awaits_response(self) -> bool:
        return not self._backlog

    @property
    def _needs_release(self) -> bool:
        return self._written == self._limit < self._length

    def offer(self, pieces: Sequence[Piece]) -> None:
        if pieces and self._written < self._length:
            self._written += sum(map(len, pieces))
            pieces, now_s = (), green.monotonic()
            if self._written == self._length or not self._written % self._block_bytes or now_s >= self._line_due_s:
                pieces, self._line_due_s = (chunk(progress_line(self._written)),), now_s + PROGRESS_S
        super().offer(pieces)

    def advance(self) -> None:
        super().advance()
        if self._needs_release and (head := self.exchange.connection.try_read_head()) is not None:
            if head.status != HTTPStatus.CONTINUE:
                raise PeerBroken(f"responded with {head.status} before the end of the body")
            self._limit += self._block_bytes
