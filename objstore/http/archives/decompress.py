"""Decompresses an archive while other requests go on. A kilobyte can expand to gigabytes without any wait."""

import gzip
from collections.abc import Callable, Mapping
from typing import Any, Protocol
lazy import bz2

from objstore.runtime.concurrency.time_slice import TimeSlice

_PACKED_BYTES = 16 << 10


class Readable(Protocol):
    def read(self, size: int = -1, /) -> bytes: ...


FORMATS: Mapping[str, Callable[[Any], Readable]] = {
    "tar": lambda packed: packed,
    "tar.gz": lambda packed: _Yielding(gzip.open(_Yielding(packed))),  # type: ignore[call-overload]  # It never seeks.
    "tar.bz2": lambda packed: _Yielding(_Bunzip(_Yielding(packed))),
}
"""For each format, the function that takes a Readable and returns its plain tar file.

Its read() raises EOFError if the data is truncated, and zlib.error or OSError if it is invalid.
"""


class _Yielding:
    def __init__(self, source: Readable) -> None:
        self._source, self._turns = source, TimeSlice()

    def read(self, size: int = -1, /) -> bytes:
        self._turns.give()
        return self._source.read(size)


class _Bunzip:
    """Replaces bz2.open(), which takes a damaged stream after the first one for the end of the file."""

    def __init__(self, packed: Readable) -> None:
        self._packed, self._stream = packed, bz2.BZ2Decompressor()

    def read(self, size: int = -1, /) -> bytes:
        piece = b""
        while size and not piece:
            data = b""
            if self._stream.eof:
                data = self._stream.unused_data
                while not (data := data.lstrip(b"\0")):  # Tapes are padded with zeros.
                    if not (data := self._packed.read(_PACKED_BYTES)):
                        return b""
                self._stream = bz2.BZ2Decompressor()
            elif self._stream.needs_input and not (data := self._packed.read(_PACKED_BYTES)):
                raise EOFError("the compressed data ends early")
            piece = self._stream.decompress(data, size)
        return piece
