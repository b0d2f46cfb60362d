"""Appending to pending files, whose descriptors stay open from one append to the next.

A Tail holds the lock file and the pending file of one database. Under the lock, both are compared with the files that
their paths refer to. If the directory was quarantined or created again, this is detected before anything is written,
and the tail is reopened. An open descriptor keeps its inode allocated, so equal inode numbers mean the same file.
"""

import os
from collections.abc import Callable, Sequence

from objstore.core.errors import DriveFull, NotFound
from objstore.db.location import Location
from objstore.runtime.disk.errors import NO_SPACE
from objstore.runtime.disk.fs import Fs

IDLE_TAILS = 64
"""The number of idle tails that a worker keeps open, with two descriptors each."""


class Tail:
    """The open lock file and pending file of one database, used by one thread at a time.

    The owner closes the tail. It is also closed when its last reference is dropped.

    synced_bytes: The size of the pending file after the last append.
    """

    __slots__ = ("_location", "_lock_fd", "_fd", "_lock_identity", "_identity", "_database_path", "synced_bytes")

    def __init__(self, location: Location, lock_fd: int, fd: int, database_path: str) -> None:
        self._location = location
        self._lock_fd = lock_fd
        self._fd = fd
        self._lock_identity = _identity_of(os.fstat(lock_fd))
        self._identity = _identity_of(os.fstat(fd))
        self._database_path = database_path
        self.synced_bytes = 0

    @classmethod
    def open(cls, fs: Fs, location: Location) -> Tail:
        """Opens the tail of a database. Raises NotFound if there is no database, or OSError."""
        database_path = location.current()
        if database_path is None:
            raise NotFound(location.hash)
        try:
            lock_fd = os.open(location.lock_path, os.O_RDWR | os.O_CREAT, 0o755)
        except FileNotFoundError, NotADirectoryError:
            raise NotFound(location.hash) from None
        try:
            fd = os.open(location.pending_path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        except BaseException:
            os.close(lock_fd)
            raise
        tail = cls(location, lock_fd, fd, database_path)
        # The file's name must be durable too, or its rows are lost in a power failure. An existing name may not be
        # durable if its creator was killed, so the directory is synced every time.
        fs.sync_directory(location.directory)
        return tail

    @property
    def device_path(self) -> str:
        return self._location.device_path

    @property
    def directory(self) -> str:
        return self._location.directory

    def append(self, fs: Fs, records: Sequence[bytes], timeout_s: float) -> int | None:
        """Appends records in one write, makes them durable, and returns the new size of the file.

        Returns None without writing if the paths now refer to other files; the caller then opens a new tail. A partial
        write is undone. Raises NotFound if the database no longer exists, LockTimeout, InsufficientStorage or OSError.
        """
        fs.acquire(self._lock_fd, self._location.lock_path, timeout_s)
        try:
            size_bytes = self._size_bytes()
            if size_bytes is None:
                return None
            data = b"".join(records)
            try:
                fs.write(self._fd, data)
                fs.sync_data(self._fd)
            except OSError as error:
                fs.truncate(self._fd, size_bytes)
                if error.errno in NO_SPACE:
                    reason = f"no space for pending rows: {error.strerror}"
                    raise DriveFull(self._location.pending_path, reason) from error
                raise
            self.synced_bytes = size_bytes + len(data)
            return self.synced_bytes
        finally:
            fs.release(self._lock_fd)

    def _size_bytes(self) -> int | None:
        """Returns the pending file's size, or None if the paths refer to other files. The caller holds the lock."""
        try:
            if _identity_of(os.stat(self._location.lock_path)) != self._lock_identity:
                return None
            found = os.stat(self._location.pending_path)
            if _identity_of(found) != self._identity:
                return None
            os.stat(self._database_path)
        except FileNotFoundError, NotADirectoryError:
            # The older of two database files is removed when a container finishes sharding.
            if self._location.current() is None:
                raise NotFound(self._location.hash) from None
            return None
        return found.st_size

    def close(self) -> None:
        """Closes both files. May be called twice."""
        for fd in (self._fd, self._lock_fd):
            if fd >= 0:
                os.close(fd)
        self._fd = self._lock_fd = -1

    def __del__(self) -> None:
        self.close()


class Tails:
    """A pool of idle tails, one for each database, which evicts the least recently used. Used only on the event loop.

    evict: Receives each evicted tail and has to close it.
    """

    def __init__(self, limit: int = IDLE_TAILS, evict: Callable[[Tail], None] = Tail.close) -> None:
        self._evict = evict
        self._limit = limit
        self._idle: dict[str, Tail] = {}

    def take(self, location: Location) -> Tail | None:
        return self._idle.pop(location.directory, None)

    def synced_bytes(self, location: Location) -> int:
        """Returns the size up to which this process has last synced a pending file, or 0."""
        tail = self._idle.get(location.directory)
        return 0 if tail is None else tail.synced_bytes

    def give(self, tail: Tail) -> None:
        self._idle[tail.directory] = tail
        if len(self._idle) > self._limit:
            self._evict(self._idle.pop(next(iter(self._idle))))

    def close(self) -> None:
        """Evicts all idle tails."""
        while self._idle:
            self._evict(self._idle.popitem()[1])


def _identity_of(status: os.stat_result) -> tuple[int, int]:
    return status.st_dev, status.st_ino
