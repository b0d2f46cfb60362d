"""An object's body on its way from an object server to the client, resumed from another replica after a failure.

The body is spliced where possible. If the server fails, stalls or reaches a damaged block in mid-body, the proxy
requests the rest from another replica with the same ETag and data timestamp, and the client notices nothing.

There is one exception: a server that has not verified each byte before sending it, and then reports that the object is
gone. It has found its copy corrupt, and the bytes already sent may be wrong, so the proxy truncates the response.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from objstore.backend.peers.exchange import BackendExchange
from objstore.core.errors import DomainError
from objstore.http.body import BodySink, CountingSink
from objstore.http.client.errors import PeerError
from objstore.http.status import HTTPStatus

CHUNK_BYTES = 1 << 18
"""The largest piece of a body that is iterated, as the source of a copy is."""
_RESUMES_AT_MOST = 12
_CONTENT_RANGE = re.compile(r"bytes (\d+)-(\d+)/(\d+)\Z")


class BodyLost(DomainError):
    """The rest of a body is unavailable, so the client gets a truncated response."""

    def __init__(self, name: str, sent_bytes: int, missing_bytes: int) -> None:
        super().__init__(f"{name!r}: truncated after {sent_bytes} bytes, {missing_bytes} missing")
        self.name = name


@dataclass(frozen=True, slots=True)
class Extent:
    """The byte range of the object that the client gets, from `start` up to but excluding `stop`."""

    start: int
    stop: int

    @classmethod
    def of(cls, status: int, headers: dict[str, str], length: int) -> Extent | None:
        """Returns the extent of a response, or None if its body is multipart rather than a single range."""
        if status != HTTPStatus.PARTIAL_CONTENT:
            return cls(0, length)
        matched = _CONTENT_RANGE.match(headers.get("content-range", ""))
        return cls(int(matched[1]), int(matched[2]) + 1) if matched else None


Resume = Callable[[BackendExchange, int, int], "BackendExchange | None"]
"""Takes the failed exchange and the first and last byte. Returns an exchange for that range, or None to truncate."""


class ObjectBody:
    """A TransferBody. length is the number of bytes that the client expects."""

    __slots__ = ("_exchange", "_length", "_extent", "_resume", "_stall_s", "_name", "_sent")

    def __init__(
        self, exchange: BackendExchange, length: int, extent: Extent | None, resume: Resume, stall_s: float, name: str
    ) -> None:
        self._exchange = exchange
        self._length = length
        self._extent = extent
        self._resume = resume
        self._stall_s = stall_s
        self._name = name
        self._sent = 0

    def transfer(self, sink: BodySink) -> None:
        counted = CountingSink(sink)
        for _ in range(_RESUMES_AT_MOST):
            before = counted.count
            try:
                self._exchange.connection.transfer(counted, self._length - self._sent, self._stall_s)
                self._sent = self._length
                return
            except PeerError as error:
                self._sent += counted.count - before
                self._recover(error)
        raise BodyLost(self._name, self._sent, self._length - self._sent)

    def __iter__(self) -> Iterator[bytes]:
        for _ in range(_RESUMES_AT_MOST):
            try:
                while self._sent < self._length:
                    size = min(CHUNK_BYTES, self._length - self._sent)
                    piece = self._exchange.connection.read_some(size, self._stall_s)
                    if not piece:
                        break
                    self._sent += len(piece)
                    yield piece
                return
            except PeerError as error:
                self._recover(error)
        raise BodyLost(self._name, self._sent, self._length - self._sent)

    def close(self) -> None:
        if self._exchange.failure is not None:
            return
        if self._sent == self._length:
            # The end of a chunked body must be read before the connection can be reused.
            try:
                self._exchange.connection.read_some(1, self._stall_s)
            except PeerError:
                pass
        self._exchange.connection.release()

    def _recover(self, error: PeerError) -> None:
        broken = self._exchange
        broken.fail(error)
        found = None
        if self._extent is not None and self._sent < self._length:
            found = self._resume(broken, self._extent.start + self._sent, self._extent.stop - 1)
        if found is None:
            raise BodyLost(self._name, self._sent, self._length - self._sent)
        self._exchange = found
