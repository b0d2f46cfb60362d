"""The CRC32C that protects a body between its PUT and every later read, and the checksums that S3 clients use.

This is the only module that imports crc32c, anycrc and xxhash. Their C code runs at memory speed, ten or more times as
fast as MD5. Object metadata and footers hold the CRC32C as 8 lower-case hex digits.
"""

import hashlib
import importlib
import os
from collections.abc import Callable
from typing import Protocol

import anycrc
from crc32c import crc32c as _crc32c

BLOCK_BYTES = 1 << 18
"""The size of each read from a file: large enough to run at memory speed, and small enough to stay in the L2 cache."""

EMPTY = 0

_KEEP_GIL = 0
"""Winning the GIL back can take longer than the CRC32C of a block of several MiB."""
_CRC32, _CRC32C, _CRC64NVME = anycrc.Model("CRC32"), anycrc.Model("CRC32C"), anycrc.Model("CRC64-NVME")
_MODELS = {"crc32": _CRC32, "crc32c": _CRC32C, "crc64nvme": _CRC64NVME}


def crc32c(data: bytes | bytearray | memoryview, previous: int = EMPTY) -> int:
    """Returns the CRC32C of the bytes that `previous` covers, followed by `data`."""
    return _crc32c(data, previous, _KEEP_GIL)


def crc32(data: bytes | bytearray | memoryview, previous: int = EMPTY) -> int:
    """Returns the same CRC as zlib.crc32, in a third of the time."""
    return int(_CRC32.calc(data, previous))


def crc64nvme(data: bytes | bytearray | memoryview, previous: int = EMPTY) -> int:
    return int(_CRC64NVME.calc(data, previous))


CRCS = {"crc32": (crc32, 4), "crc32c": (crc32c, 4), "crc64nvme": (crc64nvme, 8)}
"""The function and the digest size in bytes of each CRC, by its name in S3."""
_XXHASHES = {"xxhash64": "xxh64", "xxhash3": "xxh3_64", "xxhash128": "xxh3_128"}
"""The library's name for each of S3's."""


class Hasher(Protocol):
    def update(self, data: bytes | memoryview, /) -> None: ...

    def digest(self) -> bytes: ...


class _Crc:
    """A CRC with the interface of a hashlib object."""

    __slots__ = ("_function", "_size", "value")

    def __init__(self, function: Callable[..., int], size: int) -> None:
        self._function = function
        self._size = size
        self.value = EMPTY

    def update(self, data: bytes | memoryview, /) -> None:
        self.value = self._function(data, self.value)

    def digest(self) -> bytes:
        return self.value.to_bytes(self._size, "big")


def hasher(algorithm: str) -> Hasher:
    """Returns a new hasher. `algorithm` is S3's name for it, in lower case."""
    if algorithm in CRCS:
        return _Crc(*CRCS[algorithm])
    if algorithm in _XXHASHES:
        # Few clients use these, so most processes never load the library.
        found: Hasher = getattr(importlib.import_module("xxhash"), _XXHASHES[algorithm])()
        return found
    return hashlib.new(algorithm, usedforsecurity=False)


def combined(kind: str, first: int, second: int, second_size: int) -> int:
    """Returns the CRC of two concatenated byte strings, from their CRCs and the size of the second.

    kind: crc32, crc32c or crc64nvme.
    """
    return int(_MODELS[kind].combine(first, second, second_size))


def crc32c_of_file(fd: int, size_bytes: int) -> int:
    """Returns the CRC32C of the first size_bytes of an open file, or of all of a shorter file. Raises OSError.

    The file is read and not mapped. A bad sector in a mapping kills the process with SIGBUS, while a read fails with
    EIO.
    """
    value, offset = EMPTY, 0
    while offset < size_bytes:
        block = os.pread(fd, min(BLOCK_BYTES, size_bytes - offset), offset)
        if not block:
            break
        value = crc32c(block, value)
        offset += len(block)
    return value


def crc_text(value: int) -> str:
    return f"{value:08x}"


def parse_crc(text: str | None) -> int | None:
    """Parses a CRC32C that crc_text() wrote. Returns None for None and for any other text."""
    if text is None or len(text) != 8:
        return None
    try:
        return int(text, 16)
    except ValueError:
        return None
