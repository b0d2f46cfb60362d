"""The body of a large record, which stays in its volume until it is read.

An open file keeps its content, but a record does not: compaction may move it, and erases it once it is dead. Every read
therefore verifies the blocks that it touches. If they do not match, the object is opened again in the careful way,
which finds a moved record, and quarantines a damaged one.
"""

from collections.abc import Callable

from objstore.core.http.ranges import ByteSpan
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.runtime.host.kernel import read_cached
from objstore.storage.block_checksums import BlockChecksums
from objstore.storage.body import StoredBody, VolatileBody
from objstore.storage.packed.volumes import Descriptor

Reopen = Callable[[], StoredBody]
"""Returns the same body, verified and in memory. Raises Corrupt, or OSError if it has been replaced."""


class RecordBody(VolatileBody):
    """A StoredBody whose reads return only verified bytes. It begins at `offset` in the volume `file`."""

    __slots__ = ("_checksums", "_file", "_fs", "_offset", "_reopen")

    def __init__(self, fs: Fs, file: Descriptor, offset: int, checksums: BlockChecksums, reopen: Reopen) -> None:
        self._fs = fs
        self._file: Descriptor | None = file
        self._offset = offset
        self._checksums = checksums
        self._reopen = reopen

    @property
    def fd(self) -> int | None:
        return None

    def pread(self, count: int, offset: int) -> bytes:
        buffer = bytearray(self._available(count, offset))
        self.preadinto(memoryview(buffer), offset)
        return bytes(buffer)

    def preadinto(self, view: memoryview, offset: int) -> int:
        count = self._read_verified(view, offset, self._read_waiting)
        return self._reopen().preadinto(view, offset) if count is None else count

    def pread_cached(self, count: int, offset: int) -> bytes | None:
        buffer = bytearray(self._available(count, offset))
        return None if self.readinto_cached(memoryview(buffer), offset) is None else bytes(buffer)

    def readinto_cached(self, buffer: memoryview, offset: int) -> int | None:
        """Also returns None if the bytes do not match their checksums."""
        return self._read_verified(buffer, offset, _read_cached)

    def crc32c(self) -> int:
        return crc32c(self.pread(self._checksums.size, 0))

    def close(self) -> None:
        self._file = None

    def _available(self, count: int, offset: int) -> int:
        return max(0, min(count, self._checksums.size - offset))

    def _read_waiting(self, fd: int, view: memoryview, offset: int) -> bool:
        if _read_cached(fd, view, offset):
            return True
        data = self._fs.read_at(fd, len(view), offset)
        view[: len(data)] = data
        return len(data) == len(view)

    def _read_verified(self, view: memoryview, offset: int, fill: Callable[[int, memoryview, int], bool]) -> int | None:
        file, count = self._file, self._available(len(view), offset)
        assert file is not None, "the body is closed"
        is_intact = not count or self._checksums.read_verified(
            view[:count], ByteSpan(offset, offset + count), lambda part, at: fill(file.fd, part, self._offset + at)
        )
        return count if is_intact else None


def _read_cached(fd: int, view: memoryview, offset: int) -> bool:
    try:
        return read_cached(fd, view, offset) == len(view)
    except OSError:  # The data is not cached, or the file system has no non-blocking reads.
        return False
