"""Batches of consecutive small pieces, each a whole object, that are fetched together in one green thread.

Pieces that a batch could not fetch are opened individually, several at a time. As for any other piece, a failure is
raised when the piece is due to be sent.

A small batch buffers its data. The data of a larger batch, up to BATCH_BYTES, stays in the connections until it is
sent.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from objstore.core.errors import DomainError
from objstore.core.http.ranges import ByteSpan
from objstore.http.body import BodyInterrupted, BodySink, TransferBody
from objstore.http.wsgi.environ import Environ, SmallObjectService
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.middleware.objects.segments.piece import Open, SegmentPiece, try_open
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

BATCH_BYTES = 16 << 20
_OPEN_CONCURRENCY = 8

Content = bytes | memoryview | SubResponse


class PieceBatcher:
    """The batching state of one body.

    Batching stops after the first batch that returns nothing, because it only wastes time for such segments or servers.
    """

    def __init__(self, service: SmallObjectService, environ: Environ, source: str) -> None:
        self._service = service
        self._environ = environ
        self._source = source
        self._is_useful = True

    def takes(self, pieces: Sequence[SegmentPiece], piece: SegmentPiece) -> bool:
        """Returns whether a piece can join the batch of the pieces before it."""
        return (
            self._is_useful
            and 0 < piece.size <= self._service.most_bytes
            and piece.span.size == piece.size
            and len(pieces) < self._service.most
            and sum(each.size for each in pieces) + piece.size <= BATCH_BYTES
        )

    def collect(self, pieces: Sequence[SegmentPiece]) -> Sequence[bytes | memoryview | TransferBody | None]:
        found = self._service.collect(self._environ, pieces, source=self._source)
        self._is_useful = any(content is not None for content in found)
        return found


class PieceBatch:
    """A batch in flight. wait() returns, for each piece in order, its content or the error from opening it."""

    def __init__(self, pieces: Sequence[SegmentPiece], collection: PieceBatcher, open_: Open) -> None:
        self.pieces = pieces
        self.size = sum(piece.size for piece in pieces)
        self._batcher = collection
        self._open = open_
        self._contents: list[Content | DomainError | None] = [None] * len(pieces)
        self._is_closed = False
        self._task = green.spawn(self._fetch)

    def wait(self) -> list[Content | DomainError | None]:
        self._task.join()
        return self._contents

    def close(self) -> None:
        """Closes the contents. Reads in flight finish first, because killing them would leave connections open."""
        self._is_closed = True
        if self._task.is_done:
            self._close_contents()

    def _close_contents(self) -> None:
        for content in self._contents:
            if isinstance(content, SubResponse):
                content.close()

    def _fetch(self) -> None:
        try:
            if not self._is_closed:
                self._collect()
        finally:
            if self._is_closed:
                self._close_contents()

    def _collect(self) -> None:
        collected = self._batcher.collect(self.pieces)
        self._contents[:] = [
            content
            if content is None or isinstance(content, (bytes, memoryview))
            else SubResponse("200 OK", [], _Resuming(content, piece, self._open))
            for content, piece in zip(collected, self.pieces, strict=True)
        ]
        missing = [index for index, content in enumerate(self._contents) if content is None]
        if missing:
            bounded_map(_OPEN_CONCURRENCY, self._open_one, missing)

    def _open_one(self, index: int) -> None:
        if not self._is_closed:
            self._contents[index] = try_open(self._open, self.pieces[index])


class _Resuming:
    """A TransferBody that arrives as part of a batch. If it is interrupted, the rest of the piece is opened
    separately."""

    def __init__(self, body: TransferBody, piece: SegmentPiece, open_: Open) -> None:
        self._body = body
        self._piece = piece
        self._open = open_
        self._rest: SubResponse | None = None

    def transfer(self, sink: BodySink) -> None:
        try:
            self._body.transfer(sink)
        except BodyInterrupted as broken:
            self._rest_after(broken).transfer(sink)

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._body
        except BodyInterrupted as broken:
            yield from self._rest_after(broken).body

    def close(self) -> None:
        self._body.close()
        if self._rest is not None:
            self._rest.close()

    def _rest_after(self, broken: BodyInterrupted) -> SubResponse:
        """Opens the part of the piece that was not sent. Raises SegmentFailed."""
        span = self._piece.span
        self._rest = self._open(replace(self._piece, span=ByteSpan(span.start + broken.sent_bytes, span.stop)))
        return self._rest
