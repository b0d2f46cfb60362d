"""A request body that aborts the upload with 413 once it exceeds the remaining quota.

Both quota filters install it as `wsgi.input`. The reader discards the data received so far, as it does for any
interrupted body.
"""

from collections.abc import Callable

from objstore.core.quota import EXCEEDED, QuotaExceeded
from objstore.http.body import RequestBody
from objstore.http.wsgi.environ import Environ


class QuotaBody:
    """A wrapper for a RequestBody (http/body.py). Reads raise QuotaExceeded after more than left_bytes.

    at_end: Is called once with the body's size, before the read returns that reaches its end or left_bytes.
    """

    __slots__ = ("_body", "_allowed", "_left", "_error", "_at_end")

    def __init__(
        self,
        body: RequestBody,
        left_bytes: int,
        reason: QuotaExceeded | str = EXCEEDED,
        at_end: Callable[[int], object] | None = None,
    ) -> None:
        self._body = body
        self._allowed = self._left = left_bytes
        self._at_end = at_end
        self._error = QuotaExceeded(left_bytes, reason) if isinstance(reason, str) else reason

    def read(self, size: int = -1) -> bytes:
        piece = self._body.read(self._left + 1 if size < 0 else size)
        self._count(len(piece), size < 0 or len(piece) < size)
        return piece

    def read_some(self, size: int) -> bytes:
        piece = self._body.read_some(size)
        self._count(len(piece), not piece)
        return piece

    def readline(self, limit: int = -1) -> bytes:
        piece = self._body.readline(limit)
        self._count(len(piece), not piece)
        return piece

    def readinto(self, buffer: memoryview) -> int:
        size = self._body.readinto(buffer)
        self._count(size, not size and len(buffer) > 0)
        return size

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        self._body.begin_next_sequence(headers)

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        self._body.continue_with(headers)

    def _count(self, size: int, is_end: bool) -> None:
        self._left -= size
        if self._left < 0:
            raise self._error
        if self._at_end is not None and (is_end or not self._left):
            at_end, self._at_end = self._at_end, None
            at_end(self._allowed - self._left)


def limit_body_to_quota(environ: Environ, left_bytes: int, reason: QuotaExceeded | str) -> None:
    """Limits the body of an upload of unknown length to left_bytes."""
    environ["wsgi.input"] = QuotaBody(environ["wsgi.input"], left_bytes, reason)
