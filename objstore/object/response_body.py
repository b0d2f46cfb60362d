"""The response bodies of stored objects, and their verification on the way to the client.

    verified_bytes()   a whole small object, verified before the first byte is sent
    VerifiedBody       a whole large object, by sendfile, one block behind a native thread that reads and verifies
                       the same blocks; the last block is sent only if the checksum of all blocks matches
    SpanBody           one range, by sendfile; a small object is verified first, and a large one cannot be
    MultipartBody      several ranges with MIME framing

Every read and close runs in a thread of the drive. The hub calls sendfile only for blocks that such a thread has just
loaded into the page cache. A corrupt object is quarantined, and the connection is closed before Content-Length is
reached.

The creator of a body owns it, and close() closes the object. If a filter has to see the bytes, the body can be iterated
instead of transferred.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Iterator

from objstore.core.errors import Corrupt
from objstore.core.http.ranges import ByteSpan, Multipart
from objstore.http.body import BodySink
from objstore.runtime.checksum import EMPTY, crc32c
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.green import spawn
from objstore.storage.engine import StoredObject

SMALL_BYTES = 1 << 20
"""Objects up to this size are read and verified in full before the response starts."""
TINY_BYTES = 1 << 16
"""Objects up to this size are sent from memory. Larger ones are sent from their file."""
BLOCK_BYTES = 4 << 20
"""The unit in which a large body is verified and sent."""
READ_BYTES = 1 << 18
_DEFAULT_THREADS = DeviceThreads(1)
"""For callers that pass no threads. The object server passes its own, which have the drives' circuit breakers."""

Quarantine = Callable[[StoredObject, str], None]
"""Quarantines an object. The string is the reason for the log."""


class BodyChecker:
    """A running checksum of a body, compared with its metadata. It uses CRC32C, or MD5 for objects without a CRC32C."""

    def __init__(self, stored: StoredObject, *, may_use_md5: bool) -> None:
        self._crc_expected = stored.crc32c
        self._etag = stored.etag
        self._crc = EMPTY
        self._md5 = None
        if self._crc_expected is None and may_use_md5:
            self._md5 = hashlib.md5(usedforsecurity=False)

    @property
    def checks_anything(self) -> bool:
        return self._crc_expected is not None or self._md5 is not None

    def update(self, data: bytes | memoryview) -> None:
        if self._crc_expected is not None:
            self._crc = crc32c(data, self._crc)
        elif self._md5 is not None:
            self._md5.update(data)

    @property
    def problem(self) -> str | None:
        """The mismatch after the whole body has been read, or None if the checksum matches."""
        if self._crc_expected is not None and self._crc != self._crc_expected:
            return f"CRC32C of the body is {self._crc:08x}, expected {self._crc_expected:08x}"
        if self._md5 is not None and self._md5.hexdigest() != self._etag:
            return f"MD5 of the body is {self._md5.hexdigest()}, expected {self._etag}"
        return None


def verified_bytes(stored: StoredObject, checker: BodyChecker, threads: DeviceThreads, quarantine: Quarantine) -> bytes:
    """Returns the whole body. Quarantines the object and raises Corrupt if it does not match its metadata."""
    data = threads.read_short(stored.address.device, _read_whole, stored, stored.size, 0)
    checker.update(data)
    _require_whole(stored, checker, len(data), quarantine)
    return data


def verify_body(stored: StoredObject, checker: BodyChecker, threads: DeviceThreads, quarantine: Quarantine) -> None:
    """Like verified_bytes(), for a body that is then sent from its file.

    It keeps no data, and so can use small reads, which cost a fraction of one large read.
    """
    count = threads.read_short(stored.address.device, _check, stored, checker, ByteSpan(0, stored.size), TINY_BYTES)
    _require_whole(stored, checker, count, quarantine)


def _check(stored: StoredObject, checker: BodyChecker, span: ByteSpan, read_bytes: int) -> int:
    """Reads a span through the checker, in a native thread. Returns the offset at which reading ended."""
    offset = span.start
    while offset < span.stop and (data := stored.body.pread(min(read_bytes, span.stop - offset), offset)):
        checker.update(data)
        offset += len(data)
    return offset


def _require_whole(stored: StoredObject, checker: BodyChecker, count: int, quarantine: Quarantine) -> None:
    problem = checker.problem if count == stored.size else f"{count} bytes of {stored.size} can be read"
    if problem is not None:
        quarantine(stored, problem)
        raise Corrupt(stored.address.name, problem)


def send_checked(
    sink: BodySink, stored: StoredObject, checker: BodyChecker, threads: DeviceThreads, quarantine: Quarantine
) -> None:
    """Verifies and sends a whole object of up to SMALL_BYTES. Raises Corrupt before it sends anything."""
    if stored.size <= TINY_BYTES or stored.body.fd is None:
        sink.send(verified_bytes(stored, checker, threads, quarantine))
        return
    verify_body(stored, checker, threads, quarantine)
    _send_span(sink, stored, ByteSpan(0, stored.size), threads)


def close(stored: StoredObject, threads: DeviceThreads) -> None:
    """Close an object. Closing the last descriptor of a replaced file frees its blocks, which waits for the disk."""
    threads.release(stored.address.device, stored.close)


class VerifiedBody:
    """The body of a whole large object."""

    def __init__(
        self, stored: StoredObject, checker: BodyChecker, threads: DeviceThreads, quarantine: Quarantine
    ) -> None:
        self._stored = stored
        self._checker = checker
        self._threads = threads
        self._quarantine = quarantine

    def transfer(self, sink: BodySink) -> None:
        fd = self._stored.body.fd
        for offset, count in self._checked_blocks():
            if fd is None:
                _send_span(sink, self._stored, ByteSpan(offset, offset + count), self._threads)
            else:
                sink.sendfile(fd, offset, count)

    def __iter__(self) -> Iterator[bytes]:
        for offset, count in self._checked_blocks():
            yield from _pieces(self._stored, ByteSpan(offset, offset + count), self._threads)

    def close(self) -> None:
        close(self._stored, self._threads)

    def _checked_blocks(self) -> Iterator[tuple[int, int]]:
        """Yields the offset and length of each block after it has been read and added to the checksum.

        The last block is yielded only if the checksum matches. The next block is read while the caller sends the
        current one.
        """
        offsets = range(0, self._stored.size, BLOCK_BYTES)
        self._read_ahead(0)
        for offset in offsets:
            count = min(BLOCK_BYTES, self._stored.size - offset)
            if offset + count == self._stored.size:
                self._require_match()
                yield offset, count
                return
            ahead = spawn(self._read_ahead, offset + count)
            try:
                yield offset, count
                ahead.join()
            except BaseException:
                ahead.kill()
                raise

    def _read_ahead(self, offset: int) -> None:
        block = ByteSpan(offset, min(offset + BLOCK_BYTES, self._stored.size))
        self._threads.read(self._stored.address.device, _check, self._stored, self._checker, block, READ_BYTES)

    def _require_match(self) -> None:
        problem = self._checker.problem
        if problem is not None:
            self._quarantine(self._stored, problem)
            raise Corrupt(self._stored.address.name, problem)


class SpanBody:
    """The body for one range of an object, without verification."""

    def __init__(self, stored: StoredObject, span: ByteSpan, threads: DeviceThreads = _DEFAULT_THREADS) -> None:
        self._stored = stored
        self._threads = threads
        self._span = span

    def transfer(self, sink: BodySink) -> None:
        _send_span(sink, self._stored, self._span, self._threads)

    def __iter__(self) -> Iterator[bytes]:
        return _pieces(self._stored, self._span, self._threads)

    def close(self) -> None:
        close(self._stored, self._threads)


class MultipartBody:
    """Several ranges of an object, framed as multipart/byteranges."""

    def __init__(self, stored: StoredObject, framing: Multipart, threads: DeviceThreads = _DEFAULT_THREADS) -> None:
        self._stored = stored
        self._threads = threads
        self._framing = framing

    def transfer(self, sink: BodySink) -> None:
        for head, span in self._framing.parts:
            sink.send(head)
            _send_span(sink, self._stored, span, self._threads)
        sink.send(self._framing.tail)

    def __iter__(self) -> Iterator[bytes]:
        for head, span in self._framing.parts:
            yield head
            yield from _pieces(self._stored, span, self._threads)
        yield self._framing.tail

    def close(self) -> None:
        close(self._stored, self._threads)


class CacheDroppingBody:
    """A wrapper that drops the object from the page cache when the body is closed."""

    def __init__(
        self,
        body: VerifiedBody | SpanBody | MultipartBody,
        stored: StoredObject,
        threads: DeviceThreads = _DEFAULT_THREADS,
    ) -> None:
        self._threads = threads
        self._body = body
        self._stored = stored

    def transfer(self, sink: BodySink) -> None:
        self._body.transfer(sink)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._body)

    def close(self) -> None:
        self._threads.release(self._stored.address.device, self._close)

    def _close(self) -> None:
        fd = self._stored.body.fd
        try:
            if fd is not None:
                os.posix_fadvise(fd, 0, self._stored.size, os.POSIX_FADV_DONTNEED)
        finally:
            self._body.close()


def _send_span(sink: BodySink, stored: StoredObject, span: ByteSpan, threads: DeviceThreads) -> None:
    """Sends a span. An object of up to SMALL_BYTES is already cached, because verify_body() has just read it."""
    fd = stored.body.fd
    if fd is None:
        for piece in _pieces(stored, span, threads):
            sink.send(piece)
        return
    for offset in range(span.start, span.stop, BLOCK_BYTES):
        count = min(BLOCK_BYTES, span.stop - offset)
        if stored.size > SMALL_BYTES:
            threads.read_short(stored.address.device, _load_into_cache, fd, offset, count)
        sink.sendfile(fd, offset, count)


def _load_into_cache(fd: int, offset: int, count: int) -> None:
    """Loads a range into the page cache. sendfile to /dev/null waits for the pages without copying them."""
    null = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
    try:
        end = offset + count
        while offset < end and (sent := os.sendfile(null, fd, offset, end - offset)):
            offset += sent
    finally:
        os.close(null)


def _pieces(stored: StoredObject, span: ByteSpan, threads: DeviceThreads) -> Iterator[bytes]:
    offset = span.start
    while offset < span.stop:
        data = threads.read_short(stored.address.device, stored.body.pread, min(READ_BYTES, span.stop - offset), offset)
        if not data:
            raise Corrupt(stored.address.name, f"the file ends at {offset}, before {span.stop}")
        yield data
        offset += len(data)


def _read_whole(stored: StoredObject, count: int, offset: int) -> bytes:
    data = stored.body.pread(count, offset)
    while len(data) < count:
        more = stored.body.pread(count - len(data), offset + len(data))
        if not more:
            break
        data += more
    return data
