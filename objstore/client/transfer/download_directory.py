"""The destination of downloads, which confines all files to one directory.

Each directory on a path is opened relative to its parent, without following links, so neither an object name nor an
existing link can lead outside. An incomplete file is named .objstore-<name>-<etag>.part. An interrupted download can
therefore resume, and a download of another version does not reuse its data.
"""

import errno
import fcntl
import hashlib
import os
import re
import stat
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from objstore.client.errors import ClientError
from objstore.runtime.host.writes import write_all

PART_NAME = re.compile(r"\.objstore-[0-9a-f]{16}-[0-9A-Za-z]*\.part")
_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


class PartialFile:
    """A file that is being downloaded. It stays after its `with` block unless commit() or discard() is called."""

    def __init__(self, directory: int, name: str, descriptor: int, final: str) -> None:
        self._directory = directory
        self._name = name
        self._final = final
        self.descriptor = descriptor

    @property
    def size_bytes(self) -> int:
        return os.fstat(self.descriptor).st_size

    def write(self, data: bytes, position: int) -> None:
        write_all(self.descriptor, data, position)

    def restart(self) -> None:
        """Discards the content."""
        os.ftruncate(self.descriptor, 0)

    def commit(self, size_bytes: int, mtime_ns: int | None) -> None:
        """Syncs the file and renames it, which atomically replaces any file with the final name.

        Data beyond size_bytes is not from this download, and is cut off.
        """
        os.ftruncate(self.descriptor, size_bytes)
        if mtime_ns is not None:
            os.utime(self.descriptor, ns=(mtime_ns, mtime_ns))
        try:
            os.fsync(self.descriptor)
        except OSError:
            self.restart()  # The next attempt would verify the cached pages, which no later sync writes.
            raise
        os.rename(self._name, self._final, src_dir_fd=self._directory, dst_dir_fd=self._directory)

    def discard(self) -> None:
        os.unlink(self._name, dir_fd=self._directory)


class DownloadDirectory:
    """The directory `root`, which is created with its parents if it is missing."""

    def __init__(self, root: str) -> None:
        self._root = root

    def shown(self, parts: Sequence[str]) -> str:
        return str(Path(self._root, *parts))

    @contextmanager
    def existing(self, parts: Sequence[str]) -> Iterator[int | None]:
        """Yields a descriptor for reading the existing file, or None if there is no regular file at the path."""
        try:
            with self._directory(parts[:-1], makes=False) as directory:
                descriptor = os.open(
                    parts[-1], os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC | os.O_NONBLOCK, dir_fd=directory
                )
        except OSError:
            yield None
            return
        try:
            yield descriptor if stat.S_ISREG(os.fstat(descriptor).st_mode) else None
        finally:
            os.close(descriptor)

    def make_directory(self, parts: Sequence[str]) -> None:
        """Creates a directory and its parents. Raises OSError."""
        with self._directory(parts, makes=True):
            pass

    @contextmanager
    def part(self, parts: Sequence[str], etag: str) -> Iterator[PartialFile]:
        """Opens and locks the partial file of a download. Raises ClientError if it is in use, or OSError."""
        digest = hashlib.sha256("/".join(parts[-1:]).encode()).hexdigest()[:16]
        name = f".objstore-{digest}-{_plain(etag)}.part"
        with self._directory(parts[:-1], makes=True) as directory:
            _check_free(directory, parts[-1], self.shown(parts))
            flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
            descriptor = os.open(name, flags, 0o666, dir_fd=directory)
            try:
                try:
                    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    raise ClientError(f"{self.shown(parts)}: another download to this file is in progress") from None
                if not _is_named(descriptor, name, directory):
                    raise ClientError(f"{self.shown(parts)}: another download to this file has just ended; try again")
                yield PartialFile(directory, name, descriptor, parts[-1])
            finally:
                os.close(descriptor)

    @contextmanager
    def _directory(self, parts: Sequence[str], *, makes: bool) -> Iterator[int]:
        if makes:
            os.makedirs(self._root, exist_ok=True)
        # The root itself may be a link, because the user has named it explicitly.
        descriptor = os.open(self._root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            for index, part in enumerate(parts):
                below = _opened(descriptor, part, makes, self.shown(parts[: index + 1]))
                os.close(descriptor)
                descriptor = below
            yield descriptor
        finally:
            os.close(descriptor)


def _opened(directory: int, name: str, makes: bool, shown: str) -> int:
    if makes:
        try:
            os.mkdir(name, dir_fd=directory)
        except FileExistsError:
            pass
    try:
        return os.open(name, _DIRECTORY, dir_fd=directory)
    except OSError as error:
        if error.errno in (errno.ELOOP, errno.ENOTDIR):
            raise OSError(error.errno, "expected a directory but found a link or a file", shown) from None
        raise


def _check_free(directory: int, name: str, shown: str) -> None:
    """Raises OSError if a file cannot be renamed to this name."""
    try:
        status = os.stat(name, dir_fd=directory, follow_symlinks=False)
    except FileNotFoundError:
        return
    if stat.S_ISDIR(status.st_mode):
        raise OSError(errno.EISDIR, "the destination is a directory", shown)


def _is_named(descriptor: int, name: str, directory: int) -> bool:
    """Returns whether an open file still has its name. Another copy may have finished between open and lock."""
    try:
        status = os.stat(name, dir_fd=directory, follow_symlinks=False)
    except FileNotFoundError:
        return False
    opened = os.fstat(descriptor)
    return (status.st_dev, status.st_ino) == (opened.st_dev, opened.st_ino)


def _plain(etag: str) -> str:
    """Returns an ETag in a form that is safe in a file name, whatever characters the cluster uses."""
    is_plain = etag.isascii() and etag.isalnum() and len(etag) <= 64
    return etag if is_plain else hashlib.sha256(etag.encode("utf-8", "surrogateescape")).hexdigest()[:32]
