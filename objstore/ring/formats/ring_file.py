"""Reads, validates and writes ring files. A file is a gzip member whose plaintext begins with R1NG and a version.

This module never unpickles, so it rejects the pickled rings of the first Swift releases (version 0). Every problem with
a file is raised as a RingFileError. v1.py and v2.py implement the two format versions.
"""

import hashlib
import os
import struct
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import BinaryIO
from weakref import WeakValueDictionary

from objstore.core.errors import DomainError
from objstore.ring.formats import header_json, v1, v2
from objstore.ring.formats.gzip_member import GzipReader, GzipWriter
from objstore.ring.model import InvalidRing, Ring, RingHeader
from objstore.runtime.disk.fs import Fs

MAGIC = b"R1NG"
_FILE_MODE = 0o644
_BLOCK_BYTES = 1 << 16
_PREAMBLE = struct.Struct("!4sH")
_FORMATS = {v1.VERSION: v1, v2.VERSION: v2}
_shared: WeakValueDictionary[bytes, Ring] = WeakValueDictionary()
"""The rings that this process is using, by the digest of their files."""


class RingFileError(DomainError):
    """A ring file cannot be used. The message is one line with the path and the problem."""

    def __init__(self, path: str | Path, reason: str) -> None:
        super().__init__(f"{path}: {reason}")
        self.path = str(path)
        self.reason = reason


def load(path: str | Path) -> Ring:
    """Reads and fully validates a ring file. Raises RingFileError, also if the file cannot be opened."""
    return _opened(path, read)


def load_shared(path: str | Path) -> Ring:
    """Works like load(), but callers get the same instance for files with the same content.

    The daemons of a node follow its rings in about thirty places, and one table can take many megabytes.
    """
    return _opened(path, _read_shared)


def load_header(path: str | Path) -> RingHeader:
    """Reads only the header of a ring file, without reading or validating its table. Raises RingFileError."""
    return _opened(path, _read_header)


def read(file: BinaryIO) -> Ring:
    """Reads and validates a ring from an open file. Raises InvalidRing or OSError."""
    reader = GzipReader(file)
    ring: Ring = _format_of(reader).read(reader)
    return ring


def _read_shared(file: BinaryIO) -> Ring:
    digest = _digest(file)
    ring = _shared.get(digest)
    if ring is None:
        file.seek(0)
        ring = read(file)
        if _digest(file) == digest:  # `cp` overwrites a file in place.
            _shared[digest] = ring
    return ring


def _digest(file: BinaryIO) -> bytes:
    digest = hashlib.sha256()
    file.seek(0)
    for _ in range(0, os.fstat(file.fileno()).st_size, _BLOCK_BYTES):
        digest.update(file.read(_BLOCK_BYTES))
    return digest.digest()


def _read_header(file: BinaryIO) -> RingHeader:
    reader = GzipReader(file)
    return header_json.header_of(_format_of(reader).read_fields(reader))


def _opened[T](path: str | Path, read_from: Callable[[BinaryIO], T]) -> T:
    try:
        with open(path, "rb") as file:
            return read_from(file)
    except InvalidRing as error:
        raise RingFileError(path, f"bad ring file: {error}") from None
    except OSError as error:
        raise RingFileError(path, f"cannot be read: {error.strerror}") from error


def _format_of(reader: GzipReader) -> ModuleType:
    """Reads the preamble, and returns the module of the file's format version. Raises InvalidRing."""
    magic, version = _PREAMBLE.unpack(reader.read(_PREAMBLE.size, "preamble"))
    if magic != MAGIC:
        raise InvalidRing(f"is not a ring: its content begins with {magic!r}, expected {MAGIC!r}")
    if version not in _FORMATS:
        raise InvalidRing(f"is of format version {version}: this release reads versions 1 and 2")
    return _FORMATS[version]


def save(
    ring: Ring,
    path: str | Path,
    format_version: int = v1.VERSION,
    *,
    id_bytes: int = v2.DEFAULT_ID_BYTES,
    fs: Fs | None = None,
) -> None:
    """Writes a ring atomically, with mode 0644. Raises OSError or RingFileError.

    id_bytes: The size of a drive id: 2, 4 or 8. Version 1 supports only 2.
    """
    try:
        data = written(ring, Path(path).name, format_version, id_bytes=id_bytes)
    except InvalidRing as error:
        raise RingFileError(path, f"cannot be written: {error}") from None
    (fs or Fs()).replace_file(str(path), data, _FILE_MODE)


def written(
    ring: Ring, file_name: str, format_version: int = v1.VERSION, *, id_bytes: int = v2.DEFAULT_ID_BYTES
) -> bytes:
    """Returns the bytes of a ring file, which are equal for equal rings with the same file name.

    Raises InvalidRing if the ids do not fit.
    """
    writer = GzipWriter(file_name.removesuffix(".gz"))
    # The preamble is not compressed, so that the magic is visible near the start of the file, also to file(1).
    writer.write_stored(_PREAMBLE.pack(MAGIC, format_version))
    if format_version == v1.VERSION:
        return v1.write(writer, ring)
    if format_version == v2.VERSION:
        return v2.write(writer, ring, id_bytes)
    raise InvalidRing(f"format version is {format_version}: expected 1 or 2")
