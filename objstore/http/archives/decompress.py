"""Streaming decompression of gzip and bzip2 files.

A file may consist of several complete streams: bgzip and pbzip2 write one per block, and `cat a.gz b.gz` one per file.
The streams are read as one, and zero padding between and after them, as on tapes, is skipped. Whatever the compression
ratio, no more data is held in memory than the caller requested.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable
from typing import Protocol

from objstore.runtime import green

_PACKED_BYTES = 16 << 10
_YIELD_BYTES = 1 << 20
"""The reader yields to other requests after this much output. A kilobyte can expand to gigabytes without any wait for
the network."""


class Readable(Protocol):
    def read(self, size: int = -1, /) -> bytes: ...


class Decompressor(Protocol):
    """A decompressor for one stream. `needs_input` is true if it can produce no output without more input."""

    @property
    def eof(self) -> bool: ...

    @property
    def needs_input(self) -> bool: ...

    @property
    def unused_data(self) -> bytes: ...

    def decompress(self, data: bytes, max_length: int) -> bytes: ...


class DecompressingReader:
    """A reader of decompressed data. `begin` creates the decompressor for each stream."""

    def __init__(self, packed: Readable, begin: Callable[[], Decompressor]) -> None:
        self._packed = packed
        self._begin = begin
        self._part: Decompressor | None = None
        self._input = b""
        self._since_yield = 0

    def read(self, size: int) -> bytes:
        """Returns exactly `size` bytes, or fewer at the end of the file.

        Raises EOFError if a stream is truncated, and zlib.error or OSError for invalid data. Exceptions from the
        compressed file propagate.
        """
        found: list[bytes] = []
        while size and (piece := self._piece(size)):
            found.append(piece)
            size -= len(piece)
            self._since_yield += len(piece)
        if self._since_yield >= _YIELD_BYTES:
            self._since_yield = 0
            green.sleep(0)
        return b"".join(found)

    def _piece(self, most: int) -> bytes:
        """Returns at most `most` bytes, or b"" at the end of the file."""
        while (part := self._part or self._next()) is not None:
            if part.needs_input and not self._input and not self._fill():
                raise EOFError("the compressed data ends early")
            data, self._input = (self._input, b"") if part.needs_input else (b"", self._input)
            piece = part.decompress(data, most)
            if part.eof:
                self._input = part.unused_data
                self._part = None
            if piece:
                return piece
        return b""

    def _next(self) -> Decompressor | None:
        """Returns the decompressor for the next stream, or None at the end of the file."""
        while not (rest := self._input.lstrip(b"\0")):
            if not self._fill():
                return None
        self._input = rest
        self._part = self._begin()
        return self._part

    def _fill(self) -> bool:
        self._input = self._packed.read(_PACKED_BYTES)
        return bool(self._input)


class Gunzip:
    """A Decompressor for gzip. It retains the input that zlib returns as unconsumed."""

    def __init__(self) -> None:
        self._zlib = zlib.decompressobj(16 + zlib.MAX_WBITS)

    @property
    def eof(self) -> bool:
        return self._zlib.eof

    @property
    def needs_input(self) -> bool:
        return not self._zlib.unconsumed_tail

    @property
    def unused_data(self) -> bytes:
        return self._zlib.unused_data

    def decompress(self, data: bytes, max_length: int) -> bytes:
        return self._zlib.decompress(self._zlib.unconsumed_tail + data, max_length)


def bunzip() -> Decompressor:
    """Returns a Decompressor for bzip2. Raises ImportError on builds of Python without bz2."""
    import bz2

    return bz2.BZ2Decompressor()
