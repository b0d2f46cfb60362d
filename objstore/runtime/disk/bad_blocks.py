"""Reads that get past the bad blocks of a drive that otherwise works. The caller's checksums then find the damage.

A page is bad if several reads of it fail with EIO. Many such pages in one read are more likely a failing drive or
cable, which is no evidence about the data, so that error is raised.
"""

import errno
import os

from objstore.runtime.disk.fs import Fs

PAGE_BYTES = 4096
_ATTEMPTS = 3
_BAD_PAGES_MAX = 8


def read_around(fd: int, size: int, offset: int) -> bytes:
    """Works like os.pread(), but returns zeros in place of bad pages."""
    try:
        return os.pread(fd, size, offset)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
    return b"".join(bytes(count) if data is None else data for _, count, data in _pages(fd, size, offset))


def content_around(fs: Fs, path: str) -> bytes | None:
    """Works like Fs.content(), but returns zeros in place of bad pages."""
    try:
        return fs.content(path)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
    fd = fs.open_read(path)
    try:
        return read_around(fd, os.fstat(fd).st_size, 0)
    finally:
        os.close(fd)


def beginning_around(path: str, size: int) -> bytes:
    """Returns the first bytes of a file, with zeros in place of bad pages. Raises OSError."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return read_around(fd, size, 0)
    finally:
        os.close(fd)


def overwrite_bad_pages(fs: Fs, fd: int, size: int, offset: int) -> None:
    """Writes zeros over the bad pages that a range touches. The kernel cannot change a part of a page without it."""
    start, end = offset - offset % PAGE_BYTES, offset + size + -(offset + size) % PAGE_BYTES
    for at, count, data in _pages(fd, end - start, start):
        if data is None:
            fs.write_at(fd, bytes(count), at)


def _pages(fd: int, size: int, offset: int) -> list[tuple[int, int, bytes | None]]:
    """Returns the offset, the size and the content of the range's part in each page. A bad one has no content."""
    found, bad_count, end = list[tuple[int, int, bytes | None]](), 0, min(offset + size, os.fstat(fd).st_size)
    while offset < end:
        count = min(end - offset, PAGE_BYTES - offset % PAGE_BYTES)
        found.append((offset, count, data := _read(fd, count, offset)))
        offset, bad_count = offset + count, bad_count + (data is None)
        if bad_count > _BAD_PAGES_MAX:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
    return found


def _read(fd: int, size: int, offset: int) -> bytes | None:
    for _ in range(_ATTEMPTS):
        try:
            return os.pread(fd, size, offset)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
    return None
