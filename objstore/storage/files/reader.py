"""Opens an object: resolves its files, merges its metadata, and makes the checks that do not read the body.

Another process may replace the object between the listing of its directory and the opening of a file. The reader then
lists the directory again, a bounded number of times. If a file's size, name or metadata differs from what was written,
the reader raises an error and the engine quarantines the object.
"""

import errno
import os
from collections.abc import Callable
from typing import NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.runtime.checksum import crc32c_of_file
from objstore.runtime.disk.fs import Fs
from objstore.runtime.host.kernel import read_cached
from objstore.storage import metadata_merge
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_LENGTH, CONTENT_TYPE_TIMESTAMP, Absent, StoredObject
from objstore.storage.files import metadata
from objstore.storage.files.checksums import FileChecksums
from objstore.storage.files.metadata import BadMetadata, Metadata, OverflowMissing
from objstore.storage.fragments import Wanted, focused
from objstore.storage.replicas import DamagedObject, NameMismatch
from objstore.storage.resolve import LiveSet, ObjectFile, overflow_name, resolve

MAX_LISTINGS = 5
"""The maximum number of times that a reader lists the directory of an object that is changing concurrently."""


class FileBody:
    """The body of an open .data file."""

    __slots__ = ("_fd", "_size")

    def __init__(self, fd: int, size: int) -> None:
        self._fd: int | None = fd
        self._size = size

    @property
    def fd(self) -> int | None:
        return self._fd

    def pread(self, count: int, offset: int) -> bytes:
        assert self._fd is not None, "the body is closed"
        return os.pread(self._fd, count, offset)

    def preadinto(self, view: memoryview, offset: int) -> int:
        """Reads like pread(), but into the caller's buffer. Returns the number of bytes read."""
        assert self._fd is not None, "the body is closed"
        return os.preadv(self._fd, [view], offset)

    def pread_cached(self, count: int, offset: int) -> bytes | None:
        buffer = bytearray(count)
        got = self.readinto_cached(memoryview(buffer), offset)
        return bytes(buffer) if got == count else None

    def readinto_cached(self, buffer: memoryview, offset: int) -> int | None:
        assert self._fd is not None, "the body is closed"
        try:
            return read_cached(self._fd, buffer, offset)
        except OSError as error:
            if error.errno == errno.EAGAIN:
                return None
            if error.errno in (errno.EOPNOTSUPP, errno.EINVAL):
                return os.preadv(self._fd, [buffer], offset)  # This file system has no non-blocking reads.
            raise

    def crc32c(self) -> int:
        assert self._fd is not None, "the body is closed"
        return crc32c_of_file(self._fd, self._size)

    def close(self) -> None:
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None


class _Open(NamedTuple):
    """A .data file that was opened and checked."""

    fd: int
    size: int
    metadata: Metadata


def open_object(fs: Fs, directory: str, address: ObjectAddress, wanted: Wanted = None) -> StoredObject | Absent:
    """Opens the object in a hash directory. Raises DamagedObject, NameMismatch or OSError."""
    for attempt in range(MAX_LISTINGS):
        try:
            names = fs.names(directory)
        except FileNotFoundError, NotADirectoryError:
            return Absent()
        live = resolve(names)
        shown = live if wanted is None else focused(live, wanted)
        if shown.data is None:
            return Absent.of(live)
        try:
            return _open_live(fs, directory, address, shown, shown.data).among(live, shown.data)
        except (FileNotFoundError, OverflowMissing) as error:
            # The object was replaced after the listing. On the last attempt, assume that a file is really missing.
            if attempt == MAX_LISTINGS - 1:
                raise DamagedObject(str(error)) from None
        except BadMetadata as error:
            raise DamagedObject(error.reason) from None
    raise AssertionError("the last attempt returns or raises")


def close_object(found: StoredObject | Absent) -> None:
    if not isinstance(found, Absent):
        found.close()


def read_metadata(fs: Fs, directory: str, name: str, fd: int | None = None) -> Metadata:
    """Returns the metadata of one file, which may be open as `fd`. Raises BadMetadata or FileNotFoundError."""
    if fd is not None:
        return _metadata_of(fs, fd, directory, name)
    fd = fs.open_read(f"{directory}/{name}")
    try:
        return _metadata_of(fs, fd, directory, name)
    finally:
        os.close(fd)


def _open_live(fs: Fs, directory: str, address: ObjectAddress, live: LiveSet, data: ObjectFile) -> StoredObject:
    opened = _open_data(fs, directory, address, data.name)
    try:
        headers, content_type_at = effective_headers(
            lambda name: read_metadata(fs, directory, name).headers, live, data, opened.metadata.headers
        )
    except BaseException:
        os.close(opened.fd)
        raise
    return StoredObject(
        address=address,
        timestamp=live.meta.timestamp if live.meta else data.timestamp,
        data_timestamp=data.timestamp,
        content_type_timestamp=content_type_at,
        size=opened.size,
        headers=headers,
        body=FileBody(opened.fd, opened.size),
        checksum_store=FileChecksums(fs, opened.fd, directory, data.name, opened.size, opened.metadata.headers),
    )


def _open_data(fs: Fs, directory: str, address: ObjectAddress, name: str) -> _Open:
    fd = fs.open_read(f"{directory}/{name}")
    try:
        size = os.fstat(fd).st_size
        found = _metadata_of(fs, fd, directory, name)
        if found.name != address.name:
            raise NameMismatch(found.name)
        stated = found.headers.get(CONTENT_LENGTH)
        if stated != str(size):
            raise DamagedObject(f"{name} holds {size} bytes, but its metadata says {stated}")
    except BaseException:
        os.close(fd)
        raise
    return _Open(fd, size, found)


def effective_headers(
    headers_of: Callable[[str], dict[str, str]], live: LiveSet, data: ObjectFile, headers: dict[str, str]
) -> tuple[dict[str, str], Timestamp]:
    """Returns the effective headers and the time at which their content type was set.

    headers_of: Returns the headers of a POST, given its name.
    """
    if live.meta is None:
        return metadata_merge.without_timestamps(headers), data.timestamp
    posted = headers_of(live.meta.name)
    typed, typed_by = posted, live.meta
    if live.content_type_meta is not None:
        typed, typed_by = headers_of(live.content_type_meta.name), live.content_type_meta
    newest = metadata_merge.posted_type(typed, typed_by.content_type or _stated(typed), data.timestamp)
    if newest is None:
        return metadata_merge.merged(headers, posted, None, data.timestamp), data.timestamp
    return metadata_merge.merged(headers, posted, newest[0], data.timestamp), newest[1]


def _stated(headers: dict[str, str]) -> Timestamp | None:
    """Returns the content type's timestamp from the metadata, for .meta files whose name does not contain it."""
    text = headers.get(CONTENT_TYPE_TIMESTAMP)
    return Timestamp.parse(text) if text else None


def _metadata_of(fs: Fs, fd: int, directory: str, name: str) -> Metadata:
    def side_file(checksum: str) -> bytes | None:
        return fs.content(f"{directory}/{overflow_name(name, checksum)}")

    return metadata.read(fs, fd, side_file)


def live_in(directory: str, others: tuple[str, ...] = ()) -> LiveSet:
    """Returns the live set of a hash directory, which need not exist, and of other names. Raises OSError."""
    try:
        names = os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return resolve(others)
    return resolve({*names, *others} if others else names)
