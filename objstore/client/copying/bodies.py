"""Passes a body from the source to the destination, and computes its MD5 on the way."""

import hashlib
import http.client
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from itertools import accumulate
from typing import NamedTuple

from objstore.client.copying.stores import Source, SourceUnavailable
from objstore.client.copying.version import ObjectVersion
from objstore.client.errors import ClientError
from objstore.client.exchange import BytesBody, ReplayableBody, StreamingResponse

_PIECE_BYTES = 256 << 10
_HELD_BYTES_MAX = 16 << 20
"""A part up to this size waits in memory while its MD5 is computed. Most clients upload no larger ones."""
is_md5 = re.compile(r"[0-9a-f]{32}").fullmatch


class RelayedBody:
    """A request body that is read from the source. It can be sent only once.

    count: Is called with the size of each piece that is passed on.
    keeps_md5: Whether `md5` is valid after pieces(). It always is after digest().
    """

    def __init__(self, pieces: Iterable[bytes], size: int, count: Callable[[int], None] = lambda _: None) -> None:
        self.keeps_md5 = True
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
                if self.keeps_md5:
                    self._md5.update(piece)
                self._count(len(piece))
                left -= len(piece)
                yield piece
        except (OSError, http.client.HTTPException) as error:
            raise SourceUnavailable(f"reading from the source failed: {str(error) or type(error).__name__}") from None
        if left:
            raise SourceUnavailable(f"the source's response ended {left} bytes early")

    def digest(self) -> str:
        """Reads the body only for its MD5, which counts as no progress. Raises ClientError."""
        self._count, self.keeps_md5 = lambda _: None, True
        for _ in self.pieces():
            pass
        return self.md5


OpenSpan = Callable[[range], AbstractContextManager[RelayedBody]]
"""Opens a range of one version's bytes, which is not empty."""


class DigestedPart(NamedTuple):
    """is_reread: The MD5 is that of an earlier read, so a store that accepts the body proves that both agree."""

    body: ReplayableBody
    md5: str
    is_reread: bool = False


@contextmanager
def digested(open_span: OpenSpan, span: range, md5: str | None) -> Iterator[DigestedPart]:
    """Opens a range with its MD5, which must precede it in the request. `md5` is the one that the source has stored."""
    if md5 is None and len(span) <= _HELD_BYTES_MAX:
        content = b""
        if span:
            with open_span(span) as body:
                if body.size != len(span):
                    raise ClientError(f"the source has sent {body.size} bytes for a part of {len(span)}")
                content = b"".join(body.pieces())
        yield DigestedPart(BytesBody(content), hashlib.md5(content, usedforsecurity=False).hexdigest())
        return
    is_reread = md5 is None
    if md5 is None:
        with open_span(span) as body:
            md5 = body.digest()
    with open_span(span) as body:
        yield DigestedPart(body, md5, is_reread)


def stored_md5s(version: ObjectVersion) -> dict[range, str]:
    """Returns the MD5s that the source has stored for ranges of a version's bytes. No range is empty."""
    ends = zip(version.parts, accumulate(part.size_bytes for part in version.parts), strict=True)
    return {range(end - part.size_bytes, end): part.etag for part, end in ends if part.size_bytes}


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
