"""Sends the same body to several servers from one green thread, without blocking on any of them.

A sink is an exchange that has received 100 Continue, together with the unsent part of the current block. push() offers
a block to all sinks and returns when it is in every socket's buffer. A sink that accepts nothing for `stall_s` is
dropped if enough others remain. Blocks are views of the caller's buffer, shared by all sinks, and the caller can reuse
the buffer after push().
"""

from collections import deque
from collections.abc import Callable, Sequence
from itertools import islice

from objstore.backend.peers.exchange import BackendExchange
from objstore.http.client.connection import PIECES_AT_MOST
from objstore.http.client.errors import PeerBroken, PeerError, PeerTimedOut
from objstore.http.status import HTTPStatus
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s

Piece = bytes | memoryview


class UploadSink:
    """One recipient of the body. Its exchange has completed with 100 Continue."""

    __slots__ = ("exchange", "_backlog", "_progress_s")

    frames_object = False
    """Whether the sink itself sends what precedes the object and what ends its chunk (shared_sink.py)."""

    def __init__(self, exchange: BackendExchange) -> None:
        self.exchange = exchange
        self._backlog: deque[Piece] = deque()
        self._progress_s = running_s()

    @property
    def replica(self) -> int:
        """The number of the replica or fragment. The source of a moving replica has that of its destination."""
        shares = self.exchange.node.shares
        return self.exchange.slot if shares is None else shares

    @property
    def is_idle(self) -> bool:
        return not self._backlog

    @property
    def awaits_response(self) -> bool:
        """Whether a sink that is not idle waits for its socket to become readable rather than writable."""
        return False

    @property
    def stalled_since_s(self) -> float:
        """The running time (runtime/concurrency/running_time.py) of the last progress."""
        return self._progress_s

    def offer(self, pieces: Sequence[Piece]) -> None:
        self._backlog.extend(pieces)
        self._progress_s = running_s()

    def advance(self) -> None:
        """Sends as much as the kernel accepts now. Raises PeerError."""
        connection = self.exchange.connection
        while self._backlog:
            sent = connection.try_send_pieces(list(islice(self._backlog, PIECES_AT_MOST)))
            if sent == 0:
                return
            self._progress_s = running_s()
            self._consume(sent)

    def release(self) -> None:
        """Frees what the sink holds besides its connection."""

    def _consume(self, sent: int) -> None:
        while sent:
            piece = self._backlog[0]
            if sent < len(piece):
                self._backlog[0] = memoryview(piece)[sent:]
                return
            sent -= len(piece)
            self._backlog.popleft()


class UploadSinks:
    """The sinks of one upload, which fails if fewer than `needed` remain. on_lost is called for each dropped sink."""

    def __init__(
        self,
        sinks: Sequence[UploadSink],
        needed: int,
        stall_s: float,
        patience_s: float,
        on_lost: Callable[[UploadSink, PeerError], None],
        *,
        is_seat_shared: bool,
    ) -> None:
        """Stores the sinks and their limits.

        stall_s: The timeout for a sink that the quorum does not need.
        patience_s: The timeout for a sink that it does need.
        is_seat_shared: Two of the sinks count as one, so that a quorum may take one more than `needed`.
        """
        self._indispensable = needed + is_seat_shared
        self.live = list(sinks)
        self._needed = needed
        self._stall_s = stall_s
        self._timeout_s = patience_s
        self._on_lost = on_lost

    @property
    def is_enough(self) -> bool:
        return len(self.live) >= self._needed

    def push_to_all(self, pieces: Sequence[Piece]) -> None:
        """Calls push() with the same pieces for every sink."""
        self.push(lambda _: pieces)

    def push(self, pieces_of: Callable[[UploadSink], Sequence[Piece]]) -> None:
        """Offers a block to every sink and waits until each has accepted it or is dropped. Check is_enough
        afterwards."""
        for sink in self.live:
            sink.offer(pieces_of(sink))
        waiting = self._advance(self.live)
        while waiting and self.is_enough:
            limit_s = self._stall_s if len(self.live) > self._indispensable else self._timeout_s
            wait_s = max(0.0, min(sink.stalled_since_s for sink in waiting) + limit_s - running_s())
            readers = [sink.exchange.connection.fd for sink in waiting if sink.awaits_response]
            writers = [sink.exchange.connection.fd for sink in waiting if not sink.awaits_response]
            green.wait_any(readers, writers, wait_s)
            waiting = self._advance(waiting)
            self._drop_stalled(waiting, limit_s)
            waiting = [sink for sink in waiting if sink in self.live]

    def drop_ended(self) -> None:
        """Drops the sinks that have closed or already responded. The kernel accepts bytes even for a dead peer."""
        for sink in list(self.live):
            try:
                head = sink.exchange.connection.try_read_head()
            except PeerError as error:
                self._lose(sink, error)
                continue
            if head is not None and head.status >= HTTPStatus.OK:
                self._lose(sink, PeerBroken(f"responded with {head.status} before the end of the body"))

    def close(self) -> None:
        """Abandons the upload. The servers see it end early and keep nothing."""
        for sink in self.live:
            sink.release()
            sink.exchange.discard()
        self.live.clear()

    def _advance(self, sinks: Sequence[UploadSink]) -> list[UploadSink]:
        """Sends to each sink, and returns those that still have unsent data."""
        waiting = []
        for sink in list(sinks):
            try:
                sink.advance()
            except PeerError as error:
                self._lose(sink, error)
                continue
            if not sink.is_idle:
                waiting.append(sink)
        return waiting

    def _drop_stalled(self, sinks: Sequence[UploadSink], limit_s: float) -> None:
        now_s = running_s()
        for sink in sinks:
            # Recompute the limit for each sink: after one is dropped, the quorum may need the next.
            limit_now_s = self._stall_s if len(self.live) > self._indispensable else self._timeout_s
            if now_s - sink.stalled_since_s >= limit_now_s:
                self._lose(sink, PeerTimedOut(f"accepted no data for {limit_now_s:g} s"))

    def _lose(self, sink: UploadSink, error: PeerError) -> None:
        self.live.remove(sink)
        sink.release()
        sink.exchange.fail(error)
        self._on_lost(sink, error)
