"""The body of a large object. It sends the parts in order, and opens later parts while earlier ones are being sent.

Consecutive small segments are fetched in batches if the pipeline supports that (batch.py). Other segments are fetched
individually. At most AHEAD_COUNT parts are prefetched, and prefetching pauses once AHEAD_BYTES are in flight.

The data of an opened segment above 64 KiB, and of a batch that is too large to buffer, stays in its connection until it
is sent. Memory use is therefore bounded for any segments, by the buffers of BATCHES_AHEAD batches and of the batch that
is being sent, plus AHEAD_COUNT times 64 KiB.

close() ends everything that is open or in flight, so a client that disconnects early leaks nothing (CVE-2016-0737,
CVE-2016-0738).
"""

from collections import deque
from collections.abc import Callable, Iterator
from typing import Protocol

from objstore.core.errors import DomainError
from objstore.http.body import BodySink
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.middleware.objects.segments.batch import Content, PieceBatch, PieceBatcher
from objstore.proxy.middleware.objects.segments.piece import Open, Part, SegmentPiece, try_open
from objstore.runtime import green
from objstore.runtime.concurrency.time_slice import TimeSlice

AHEAD_COUNT = 8
AHEAD_BYTES = 4 << 20
BATCHES_AHEAD = 2
_CERTAIN_BYTES = 1 << 16
"""Segments that start within this many bytes are opened before the response begins, so a failure gets a status."""


class SegmentRateLimiter:
    """A rate limiter for segments smaller than `under_bytes`.

    The first `after` such segments are not delayed. Later ones are limited to `per_s` per second, where 0 means no
    limit.
    """

    def __init__(self, under_bytes: int, after: int, per_s: float) -> None:
        self._under_bytes = under_bytes
        self._after = after
        self._interval_s = 1 / per_s if per_s else 0.0
        self._count = 0
        self._next_s = 0.0

    def wait(self, piece: SegmentPiece) -> None:
        if not self._interval_s or piece.size >= self._under_bytes:
            return
        self._count += 1
        if self._count <= self._after:
            return
        now_s = green.monotonic()
        if now_s < self._next_s:
            green.sleep(self._next_s - now_s)
        self._next_s = max(now_s, self._next_s) + self._interval_s


class PieceSource(Protocol):
    """The interface that opens pieces (source.py)."""

    @property
    def collection(self) -> PieceBatcher | None: ...

    def open(self, piece: SegmentPiece) -> SubResponse: ...


class _Fetch:
    """A piece that is being opened in its own green thread.

    The thread is never killed, because a read that ends between two responses would leave their connections open.
    """

    __slots__ = ("piece", "_found", "_is_closed", "_task")

    def __init__(self, piece: SegmentPiece, open_: Open) -> None:
        self.piece = piece
        self._found: SubResponse | DomainError | None = None
        self._is_closed = False
        self._task = green.spawn(self._fetch, open_)

    @property
    def size(self) -> int:
        return self.piece.span.size

    @property
    def pieces(self) -> tuple[SegmentPiece]:
        return (self.piece,)

    def wait(self) -> list[Content | DomainError | None]:
        self._task.join()
        return [self._found]

    def close(self) -> None:
        self._is_closed = True
        if isinstance(self._found, SubResponse):
            self._found.close()

    def _fetch(self, open_: Open) -> None:
        if not self._is_closed:
            self._found = try_open(open_, self.piece)
        if self._is_closed:
            self.close()


class SegmentBody:
    """A TransferBody. Call begin(), then either transfer() or iterate once, and always call close()."""

    def __init__(
        self,
        parts: Iterator[Part],
        source: PieceSource,
        pace: SegmentRateLimiter | None = None,
        release: Callable[[], None] | None = None,
    ) -> None:
        """release: Called once, when the body is closed."""
        self._release = release
        self._parts = parts
        self._pushed_back: Part | None = None
        self._open = source.open
        self._batcher = source.collection
        self._rate_limiter = pace
        self._ahead: deque[bytes | _Fetch | PieceBatch] = deque()
        self._ahead_bytes = 0
        self._batches_ahead = 0
        self._current: _Fetch | PieceBatch | None = None

    def begin(self) -> None:
        """Opens the first parts. If one of them fails, closes everything and raises SegmentFailed."""
        try:
            self._fill()
            start = 0
            for part in list(self._ahead):
                if start >= _CERTAIN_BYTES:
                    break
                if isinstance(part, bytes):
                    start += len(part)
                    continue
                for piece, content in zip(part.pieces, part.wait(), strict=True):
                    if start < _CERTAIN_BYTES:
                        _required(content)
                    start += piece.span.size
        except BaseException:
            self.close()
            raise

    def transfer(self, sink: BodySink) -> None:
        for content in self._each():
            if isinstance(content, SubResponse):
                content.transfer(sink)
            else:
                sink.send(content)

    def __iter__(self) -> Iterator[bytes]:
        for content in self._each():
            if isinstance(content, SubResponse):
                yield from content.body
            else:
                yield bytes(content)

    def close(self) -> None:
        release, self._release = self._release, None
        if release is not None:
            release()
        current, self._current = self._current, None
        if current is not None:
            current.close()
        while self._ahead:
            part = self._ahead.popleft()
            if not isinstance(part, bytes):
                part.close()

    def _each(self) -> Iterator[Content]:
        turns = TimeSlice()
        while self._ahead or self._fill():
            turns.give()  # Inline data is sent without waiting for a server, so yield explicitly.
            part = self._ahead.popleft()
            if isinstance(part, bytes):
                self._ahead_bytes -= len(part)
                self._fill()
                yield part
                continue
            self._current = part
            self._ahead_bytes -= part.size
            self._batches_ahead -= isinstance(part, PieceBatch)
            yield from self._contents(part)
            current, self._current = self._current, None
            if current is not None:
                current.close()

    def _contents(self, part: _Fetch | PieceBatch) -> Iterator[Content]:
        """Yields the content of each piece of a part, while the following parts are prefetched."""
        for index, piece in enumerate(part.pieces):
            if self._rate_limiter is not None:
                self._rate_limiter.wait(piece)
            if not index:
                contents = part.wait()
                self._fill()
            yield _required(contents[index])

    def _fill(self) -> bool:
        """Starts to open the next parts, and returns whether any part is pending."""
        while len(self._ahead) < AHEAD_COUNT and self._ahead_bytes < AHEAD_BYTES:
            if self._batches_ahead >= BATCHES_AHEAD:
                break
            part = self._next_part()
            if part is None:
                break
            pending = part if isinstance(part, bytes) else self._start_fetch(part)
            self._ahead.append(pending)
            self._ahead_bytes += len(pending) if isinstance(pending, bytes) else pending.size
        return bool(self._ahead)

    def _start_fetch(self, piece: SegmentPiece) -> _Fetch | PieceBatch:
        """Starts to fetch a piece, in one batch with the following pieces if possible."""
        batcher = self._batcher
        if batcher is None or not batcher.takes((), piece):
            return _Fetch(piece, self._open)
        pieces = [piece]
        while (part := self._next_part()) is not None:
            if isinstance(part, bytes) or not batcher.takes(pieces, part):
                self._pushed_back = part
                break
            pieces.append(part)
        if len(pieces) == 1:
            return _Fetch(piece, self._open)
        self._batches_ahead += 1
        return PieceBatch(pieces, batcher, self._open)

    def _next_part(self) -> Part | None:
        pushed_back, self._pushed_back = self._pushed_back, None
        return next(self._parts, None) if pushed_back is None else pushed_back


def _required(content: Content | DomainError | None) -> Content:
    """Returns the content, or raises the error that occurred when it was opened."""
    if isinstance(content, DomainError):
        raise content
    assert content is not None, "a piece that is neither here nor failed"
    return content
