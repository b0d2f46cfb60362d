"""Passes a body from the source to the destination, and computes its MD5 on the way."""

from __future__ import annotations

import hashlib
import http.client
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager

from objstore.client.errors import ClientError
from objstore.client.exchange import StreamingResponse
from objstore.copying.stores import Source, SourceUnavailable
from objstore.copying.version import ObjectVersion

_PIECE_BYTES = 256 << 10
is_md5 = re.compile(r"[0-9a-f]{32}").fullmatch


class RelayedBody:
    """A request body that is read from the source. It can be sent only once.

    count: Is called with the size of each piece.
    """

    def __init__(self, pieces: Iterable[bytes], size: int, count: Callable[[int], None] = lambda _: None) -> None:
        self.size = size
        self._pieces = pieces
        self._count = count
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._is_used = False

    @classmethod
    def of(cls, response: StreamingResponse, count: Callable[[int], None] = lambda _: None) -> RelayedBody:
        if response.size is None:
            raise ClientError("the source's response has no Content-Length")
        return cls(response.pieces(_PIECE_BYTES), response.size, count)

    @property
    def md5(self) -> str:
        return self._md5.hexdigest()

    def pieces(self) -> Iterator[bytes]:
        """Raises ClientError if the source's body is incomplete, which also aborts the request to the destination."""
        if self._is_used:
            raise ClientError("the destination asked for the body a second time")
        self._is_used, left = True, self.size
        try:
            for piece in self._pieces:
                self._md5.update(piece)
                self._count(len(piece))
                left -= len(piece)
                yield piece
        except (OSError, http.client.HTTPException) as error:
            raise SourceUnavailable(f"reading from the source failed: {str(error) or type(error).__name__}") from None
        if left:
            raise SourceUnavailable(f"the source's response ended {left} bytes early")

    def digest(self) -> str:
        """Reads the body only for its MD5. Raises ClientError."""
        for _ in self.pieces():
            pass
        return self.md5


OpenSpan = Callable[[range], AbstractContextManager[RelayedBody]]
"""Opens a range of one version's bytes, which is not empty."""


@contextmanager
def opened(source: Source, version: ObjectVersion, span: range | None = None) -> Iterator[RelayedBody]:
    """Opens a version's body, or a range of it."""
    with source.open(version, span) as pieces:
        yield RelayedBody(pieces, version.size_bytes if span is None else len(span))


def md5_of(source: Source, version: ObjectVersion) -> str:
    """Returns the MD5 that proves a copy to be intact. It reads the body unless the ETag is that MD5."""
    if is_md5(version.etag):
        return version.etag
    with opened(source, version) as body:
        return body.digest()
