"""Request and response bodies that move in small pieces, at the pace of a limit on bandwidth."""

from collections.abc import Iterable, Iterator
from typing import Any

from objstore.http.body import BodySink, RequestBody
from objstore.proxy.middleware.limits.throttle.request import RequestThrottle


class PacedInput:
    """A RequestBody (http/body.py). It is installed before the request's limits are known, and there may be none."""

    __slots__ = ("_body", "_throttle")

    def __init__(self, body: RequestBody, throttle: RequestThrottle) -> None:
        self._body = body
        self._throttle = throttle

    def read(self, size: int = -1) -> bytes:
        most = self._throttle.piece_bytes
        if not most or 0 <= size <= most:
            return self._paced(self._body.read(size))
        pieces = []
        while size and (piece := self._paced(self._body.read(most if size < 0 else min(size, most)))):
            pieces.append(piece)
            size -= len(piece)
        return b"".join(pieces)

    def read_some(self, size: int) -> bytes:
        return self._paced(self._body.read_some(min(size, self._throttle.piece_bytes or size)))

    def readline(self, limit: int = -1) -> bytes:
        return self._paced(self._body.readline(limit))

    def readinto(self, buffer: memoryview) -> int:
        size = self._body.readinto(buffer[: self._throttle.piece_bytes or None])
        if size:
            self._throttle.pace(size)
        return size

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        self._body.begin_next_sequence(headers)

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        self._body.continue_with(headers)

    def _paced(self, piece: bytes) -> bytes:
        if piece:
            self._throttle.pace(len(piece))
        return piece


def paced_response(body: Iterable[bytes], throttle: RequestThrottle) -> Iterable[bytes]:
    """Returns the body of a response, paced by the request's limits."""
    if hasattr(body, "transfer"):
        return _PacedTransfer(body, throttle)
    if isinstance(body, tuple | list) and (size_bytes := sum(map(len, body))) <= throttle.piece_bytes:
        throttle.pace(size_bytes)
        return body
    return _PacedPieces(body, throttle)


class _PacedPieces:
    __slots__ = ("_body", "_throttle")

    def __init__(self, body: Any, throttle: RequestThrottle) -> None:
        self._body = body
        self._throttle = throttle

    def __iter__(self) -> Iterator[bytes]:
        for data in self._body:
            if not self._throttle.piece_bytes:
                yield data
                continue
            for start, size in _paced_ranges(len(data), self._throttle):
                yield data[start : start + size]

    def close(self) -> None:
        if hasattr(self._body, "close"):
            self._body.close()


class _PacedTransfer(_PacedPieces):
    __slots__ = ()

    def transfer(self, sink: BodySink) -> None:
        self._body.transfer(_PacedSink(sink, self._throttle))


class _PacedSink:
    __slots__ = ("_sink", "_throttle")

    def __init__(self, sink: BodySink, throttle: RequestThrottle) -> None:
        self._sink = sink
        self._throttle = throttle

    def send(self, data: bytes | bytearray | memoryview) -> None:
        for start, size in _paced_ranges(len(data), self._throttle):
            self._sink.send(memoryview(data)[start : start + size])

    def sendfile(self, fd: int, offset: int, count: int) -> None:
        for start, size in _paced_ranges(count, self._throttle):
            self._sink.sendfile(fd, offset + start, size)

    def splice(self, pipe_fd: int, count: int) -> None:
        for _, size in _paced_ranges(count, self._throttle):
            self._sink.splice(pipe_fd, size)


def _paced_ranges(count: int, throttle: RequestThrottle) -> Iterator[tuple[int, int]]:
    """Divides a number of bytes into pieces, and yields the start and the size of each when it is due."""
    most = throttle.piece_bytes
    for start in range(0, count, most):
        size = min(most, count - start)
        throttle.pace(size)
        yield start, size
