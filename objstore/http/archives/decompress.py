"""Decompresses an archive while other requests go on. A kilobyte can expand to gigabytes without any wait."""

from __future__ import annotations

import gzip
from collections.abc import Callable, Mapping
from typing import Any, Protocol
lazy import bz2

from objstore.runtime.concurrency.time_slice import TimeSlice


class Readable(Protocol):
    def read(self, size: int = -1, /) -> bytes: ...


FORMATS: Mapping[str, Callable[[Any], Readable]] = {
    "tar": lambda packed: packed,
    "tar.gz": lambda packed: _Yielding(gzip.open(_Yielding(packed))),
    "tar.bz2": lambda packed: _Yielding(bz2.open(_Yielding(packed))),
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
