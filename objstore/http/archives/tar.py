"""A streaming reader for the regular files of a tar archive. It retains nothing of the files that it has passed.

The cost of a hostile archive is proportional to its size, because the records that describe a file (long names and
attributes) are limited. The caller must reject names that contain `..`.

Extended attributes become object headers:

    SCHILY.xattr.user.mime_type, LIBARCHIVE.xattr.user.mime_type       Content-Type
    SCHILY.xattr.user.meta.NAME, LIBARCHIVE.xattr.user.meta.NAME       X-Object-Meta-NAME

If both forms are present, SCHILY takes precedence. Source: pax(1).
"""

import io
import re
import tarfile
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import IO, Any, Self

from objstore.http.archives.decompress import FORMATS, Readable
from objstore.runtime.concurrency.time_slice import TimeSlice

_DESCRIPTION_BYTES = 1 << 20
"""The limit on the total size of the headers and records that precede the content of one file."""
_RECORDS_MAX = 1024
"""The limit on the pax records that apply to one file, including the archive's global records."""
_GLOBAL_BYTES_MAX = 64 << 10
"""The limit on the size of an archive's global pax headers, which apply to every file that follows them."""
_NAME_CHARACTERS_MAX = 8192
"""Twice the maximum path length on Linux."""
_PAX_TYPES = (tarfile.XHDTYPE, tarfile.XGLTYPE, tarfile.SOLARIS_XHDTYPE)
_EXTENSION_TYPES = (*_PAX_TYPES, tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK)
"""The types of headers that describe the member whose header follows them."""
_RECORD_HEAD = re.compile(rb"([0-9]{1,8}) [^=]{1,4096}=")
_BROKEN = (tarfile.TarError, EOFError, zlib.error, OSError, ValueError, OverflowError, RecursionError, ImportError)
_TYPE, _META = "user.mime_type", "user.meta."


class ArchiveError(Exception):
    """The archive, or the rest of it, cannot be read. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class ArchiveMember:
    """A regular file in an archive. Its content is only readable until the next member is requested.

    name: The name as text, without a leading / or ./.
    size: The size in bytes.
    records: Its pax records.
    """

    name: str
    size: int
    headers: Mapping[str, str]
    content: IO[bytes]
    records: Mapping[str, str] = field(default_factory=dict)

    def pieces(self, size: int) -> Iterator[bytes]:
        """Yields the content. Raises ArchiveError if the archive is truncated."""
        left = self.size
        while left:
            try:
                piece = self.content.read(min(size, left))
            except _BROKEN as error:
                raise ArchiveError(str(error)) from None
            if not piece:
                raise ArchiveError(f"unexpected end of data in {self.name!r}")
            left -= len(piece)
            yield piece


class _Source:
    """The stream that tarfile reads, with look-ahead.

    left: The number of bytes that may still be read from the underlying stream, or None for no limit.
    """

    def __init__(self, stream: Any) -> None:
        self._stream = stream
        self._peeked = bytearray()
        self.left: int | None = None

    def peek(self, size: int) -> bytes:
        """Returns the bytes that follow those of earlier peek() calls. read() returns all of them again."""
        data = self._read_stream(size)
        self._peeked += data
        return data

    def read(self, size: int) -> bytes:
        if not self._peeked:
            return self._read_stream(size)
        data = bytes(self._peeked[:size])
        del self._peeked[:size]
        return data

    def _read_stream(self, size: int) -> bytes:
        if self.left is not None:
            self.left -= size
            if self.left < 0:
                raise tarfile.ReadError(f"the description of a file is longer than {_DESCRIPTION_BYTES} bytes")
        data: bytes = self._stream.read(size)
        return data

    def tell(self) -> int:
        return int(self._stream.tell()) - len(self._peeked)

    def seek(self, position: int) -> None:
        self._stream.seek(position)

    def close(self) -> None:
        self._stream.close()


class _Header(tarfile.TarInfo):
    """A TarInfo that has the archive check all headers of a member before tarfile parses the first of them.

    fromtarfile() is the only public method that tarfile calls for each member. It calls neither that nor frombuf() for
    the header that follows an extension header, so the check looks ahead.
    """

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        assert isinstance(archive, _Archive)
        archive.check_headers()
        return super().fromtarfile(archive)


def _record_count(data: bytes, size: int) -> int:
    """Returns the number of records in a pax header of `size` bytes. Raises tarfile.ReadError.

    data: The header's data, including its padding.
    """
    count = position = 0
    while position < size and data[position : position + 1] != b"\0" and count <= _RECORDS_MAX:
        head = _RECORD_HEAD.match(data, position)
        end = position + int(head[1]) if head is not None else 0
        if head is None or not head.end() < end <= size or data[end - 1 : end] != b"\n":
            raise tarfile.ReadError("a pax header has a malformed record")
        count, position = count + 1, end
    if count <= _RECORDS_MAX and data[position:].strip(b"\0"):
        raise tarfile.ReadError("a pax header has data after its last record")
    return count


class _Archive(tarfile.TarFile):
    """A TarFile that reads concatenated archives (`cat a.tar b.tar`) and limits the headers of each member.

    The limit applies to the bytes that tarfile reads, not to the sizes that headers declare, because Python versions
    differ in where those sizes are visible.
    """

    tarinfo = _Header

    def __init__(self, name: Any, mode: Any, fileobj: Any, **options: Any) -> None:
        self._source = _Source(fileobj)
        self._record_count = self._global_bytes = 0
        super().__init__(name, mode, self._source, **options)  # type: ignore[arg-type]  # Nothing is written.

    def check_headers(self) -> None:
        """Checks the headers of the next member without consuming them.

        Raises tarfile.ReadError if a header is damaged, truncated or over a limit. By itself, tarfile would silently
        treat a damaged or truncated header as the end of the archive.
        """
        while (block := self._source.peek(tarfile.BLOCKSIZE)).strip(b"\0"):
            try:
                header = tarfile.TarInfo.frombuf(block, self.encoding, self.errors)
            except tarfile.HeaderError as error:
                raise tarfile.ReadError(f"invalid header: {error}") from None
            if header.size < 0:
                raise tarfile.ReadError("a header has a negative size")
            if header.type not in _EXTENSION_TYPES:
                return
            self._check_extension(header)

    def _check_extension(self, header: tarfile.TarInfo) -> None:
        """Peeks at the data of an extension header. Raises tarfile.ReadError if it is malformed or over a limit."""
        if header.type == tarfile.XGLTYPE:
            self._global_bytes += header.size
            if self._global_bytes > _GLOBAL_BYTES_MAX:
                raise tarfile.ReadError(f"the global pax headers are longer than {_GLOBAL_BYTES_MAX} bytes")
        data = self._source.peek(header.size + -header.size % tarfile.BLOCKSIZE)
        if header.type in _PAX_TYPES:
            self._record_count += _record_count(data, header.size)
            if self._record_count > _RECORDS_MAX:
                raise tarfile.ReadError(f"a file has more than {_RECORDS_MAX} pax records")

    def next(self) -> tarfile.TarInfo | None:
        self._source.left = _DESCRIPTION_BYTES
        self._record_count = len(self.pax_headers)
        try:
            while (info := super().next()) is None and self.offset < self._source.tell():
                # The archive ended with a block of zeros. More zeros or another archive may follow.
                self.offset = self._source.tell()
                self.pax_headers = {}
                self._record_count = self._global_bytes = 0
            return info
        finally:
            self._source.left = None


def members(source: Readable, format_: str, *, with_directories: bool = False) -> Iterator[ArchiveMember]:
    """Yields the regular files in order. `format_` is a key of FORMATS.

    with_directories: Also yield each directory, as an empty file whose name ends with a slash.

    Raises ArchiveError. Exceptions from `source` that do not indicate a broken archive propagate unchanged.
    """
    try:
        with _Archive.open(
            mode="r|",
            fileobj=FORMATS[format_](source),  # type: ignore[call-overload]  # It is only read.
            encoding="utf-8",
            errors="surrogateescape",
        ) as archive:
            turns = TimeSlice()
            while (info := archive.next()) is not None:
                turns.give()
                archive.members = []  # tarfile would otherwise keep every header of the archive.
                if info.isreg():
                    content = archive.extractfile(info)
                    assert content is not None
                    name, records = _relative_name(info.name), info.pax_headers
                    yield ArchiveMember(name, info.size, _headers(records), content, records)
                elif with_directories and info.isdir():
                    yield ArchiveMember(_relative_name(f"{info.name}/"), 0, {}, io.BytesIO(), info.pax_headers)
    except _BROKEN as error:
        raise ArchiveError(str(error) or type(error).__name__) from None


def _relative_name(name: str) -> str:
    if len(name) > _NAME_CHARACTERS_MAX:
        raise ArchiveError(f"the name of a file is longer than {_NAME_CHARACTERS_MAX} characters")
    while name.startswith(("/", "./")):
        name = name.partition("/")[2]
    return name


def _headers(attributes: Mapping[str, str]) -> dict[str, str]:
    found = {}
    # The sort order lets SCHILY attributes overwrite LIBARCHIVE attributes.
    for key, text in sorted(attributes.items()):
        tool, _, name = key.partition(".xattr.")
        if tool not in ("LIBARCHIVE", "SCHILY") or any(character in text for character in "\r\n\0"):
            continue
        if name == _TYPE:
            found["content-type"] = text
        elif name.startswith(_META) and len(name) > len(_META):
            found[f"x-object-meta-{name[len(_META) :]}"] = text
    return found
