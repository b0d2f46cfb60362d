"""Reads regions of local files in chunks, for hashing and for uploads with progress reports."""

import hashlib
import os
from collections.abc import Callable, Iterator

from objstore.client.errors import ClientError

CHUNK_BYTES = 1 << 20


class FileChanged(ClientError):
    """A file has changed since its copy began."""


def pieces(descriptor: int, start: int, size_bytes: int) -> Iterator[bytes]:
    """Yields a region of a file in chunks. Raises FileChanged if the file has become shorter."""
    position, end = start, start + size_bytes
    while position < end:
        piece = os.pread(descriptor, min(CHUNK_BYTES, end - position), position)
        if not piece:
            raise FileChanged("the file became shorter while it was read")
        position += len(piece)
        yield piece


def md5_of(descriptor: int, start: int, size_bytes: int, check: Callable[[], None]) -> str:
    """Returns the hex MD5 of a region of a file. check() is called for each chunk, and may raise to cancel."""
    digest = hashlib.md5(usedforsecurity=False)
    for piece in pieces(descriptor, start, size_bytes):
        check()
        digest.update(piece)
    return digest.hexdigest()


class FileRegion:
    """A region of a file as a ReplayableBody (client/exchange.py).

    counted: Called with the size of each chunk that is sent. Before a retry, it is called with the negated total.
    """

    def __init__(self, descriptor: int, start: int, size_bytes: int, counted: Callable[[int], None]) -> None:
        self._descriptor = descriptor
        self._start = start
        self.size = size_bytes
        self._counted = counted
        self._sent = 0

    def pieces(self) -> Iterator[bytes]:
        self._counted(-self._sent)
        self._sent = 0
        for piece in pieces(self._descriptor, self._start, self.size):
            yield piece
            self._sent += len(piece)
            self._counted(len(piece))
