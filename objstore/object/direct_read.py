"""The first read of a large replica, which bypasses the page cache as its upload did.

Most large objects are read once in a long time, and new pages of the cache cost more than the read. A read whose first
page is not cached therefore uses direct I/O, and leaves only that page in the cache. If the same bytes are requested
again before the kernel has evicted it, that read goes through the cache, so an object that is in demand stays there.
See doc/decisions/0008-syncs-and-short-work.md.
"""

import errno
import os
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from mmap import PAGESIZE

from objstore.core.http.ranges import ByteSpan
from objstore.object.upload import aligned_buffer
from objstore.object.verification import SMALL_BYTES, BodyVerification
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.idle import IDLE_RESOURCES
from objstore.storage.block_checksums import BlockChecksums
from objstore.storage.engine import StoredObject

PIECE_BYTES = 2 << 20
"""The size of each read, which is that of a huge page."""
READS_MAX = 16
"""The number of direct reads in a process. Further ones use the page cache."""
_FS = Fs()


class ReadBuffers:
    """The buffers of a process's direct reads. Any thread may use it."""

    def __init__(self, count_max: int = READS_MAX) -> None:
        self._left = threading.Semaphore(count_max)
        self._idle: deque[memoryview] = deque()
        self._was_used = False
        IDLE_RESOURCES.add(self)

    def take(self) -> memoryview | None:
        """Returns a buffer, or None if all are in use. The caller must call give_back()."""
        if not self._left.acquire(blocking=False):
            return None
        self._was_used = True
        with suppress(IndexError):
            return self._idle.pop()
        return aligned_buffer(PIECE_BYTES)

    def give_back(self, buffer: memoryview | None) -> None:
        """`buffer` is None if it must not be reused."""
        if buffer is not None:
            self._idle.append(buffer)
        self._left.release()

    def release_idle(self) -> None:
        if not self._was_used:
            self._idle.clear()
        self._was_used = False


BUFFERS = ReadBuffers()


class DirectRead:
    """One span of a file, each piece of which is verified before it is returned. The owner must call close()."""

    def __init__(
        self,
        stored: StoredObject,
        verification: BodyVerification,
        checksums: BlockChecksums,
        span: ByteSpan,
        buffer: memoryview,
    ) -> None:
        self._stored = stored
        self._verification = verification
        self._checksums = checksums
        self._span = span
        self._buffer = buffer
        self._is_reusable = True
        self._piece = buffer[:0]

    @classmethod
    def begin(cls, stored: StoredObject, verification: BodyVerification, span: ByteSpan) -> DirectRead | None:
        """Reads the first piece, in a thread of the drive. Returns None if the read must use the page cache.

        Fragments always do, because a proxy on this node reads them from there. Raises Corrupt or OSError.
        """
        fd = stored.body.fd
        if fd is None or span.size <= SMALL_BYTES or stored.fragment is not None:
            return None
        if stored.body.pread_cached(1, span.start) is not None:
            return None
        checksums = verification.checksums(stored)
        if checksums is None or checksums.block_bytes > PIECE_BYTES or (buffer := BUFFERS.take()) is None:
            return None
        read = cls(stored, verification, checksums, span, buffer)
        try:
            green.release_hub()
            os.posix_fadvise(fd, span.start, 1, os.POSIX_FADV_WILLNEED)
            _FS.set_direct_io(fd, True)
            read._load(span.start)
        except BaseException:
            read.close()
            raise
        return read

    def __iter__(self) -> Iterator[memoryview]:
        """Yields pieces, each valid until the next is requested. Raises Corrupt, DeviceUnavailable or OSError."""
        position = self._span.start
        while True:
            yield self._piece
            if (position := position + len(self._piece)) == self._span.stop:
                return
            self._load(position)

    def close(self) -> None:
        BUFFERS.give_back(self._buffer if self._is_reusable else None)

    def _load(self, start: int) -> None:
        checksums, stored = self._checksums, self._stored
        first = start - start % checksums.block_bytes
        blocks = checksums.covering(ByteSpan(start, min(self._span.stop, first + len(self._buffer))))
        self._is_reusable = False  # After an error, a thread of a hung drive may still fill the buffer.
        crc = self._verification.threads.read(stored.address.device, self._read, blocks)
        self._is_reusable = True
        if crc != checksums.crc_before(blocks.stop):
            self._verification.reject(stored, f"bytes {blocks.start} to {blocks.stop - 1} do not match their CRC32C")
        self._piece = self._buffer[start - first : min(self._span.stop, blocks.stop) - first]

    def _read(self, blocks: ByteSpan) -> int | None:
        """Fills the buffer. Returns the body's CRC32C up to the end of the blocks, or None if the file is shorter."""
        body, whole_pages = self._stored.body, self._buffer[: blocks.size + -blocks.size % PAGESIZE]
        assert body.fd is not None
        try:
            count = body.preadinto(whole_pages, blocks.start)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            count = 0  # The drive needs another alignment.
        while count < blocks.size:
            _FS.set_direct_io(body.fd, False)
            if not (more := body.preadinto(whole_pages[count:], blocks.start + count)):
                return None
            count += more
        return crc32c(self._buffer[: blocks.size], self._checksums.crc_before(blocks.start))
