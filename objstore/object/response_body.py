"""The response body of a stored object: all of it, a range, or several ranges with their framing.

The body is sent in pieces, each after its verification (verification.py). A thread of the drive verifies the next piece
while the hub sends the current one, by sendfile from the page cache that the thread has filled. At a damaged piece, the
connection is closed before Content-Length is reached, and the proxy continues from another replica.

A large replica that is not in the page cache is sent from a buffer instead (direct_read.py).

A large packed body is read and verified before the response begins, as far as the response needs it.

The creator of a body owns it, and close() closes the object. If a filter has to see the bytes, the body can be iterated
instead of transferred.
"""

import os
from collections.abc import Iterator, Sequence

from objstore.core.errors import Corrupt, DomainError
from objstore.core.http.ranges import ByteSpan
from objstore.http.body import BodySink
from objstore.object.direct_read import DirectRead
from objstore.object.verification import BodyVerification, BodyVerifier
from objstore.runtime.green import spawn
from objstore.storage.engine import StoredObject

TINY_BYTES = 1 << 16
"""A response up to this size is sent from memory. A larger one is sent from the object's file."""
READ_BYTES = 1 << 18
"""The size of each read of a body that is not sent by sendfile."""


class StoredResponseBody:
    """A TransferBody. Call prepare() in a thread of the drive before the response begins.

    parts: Spans of the object and the framing between them, or None for the whole object.
    drops_cache: Whether close() drops the object from the page cache.
    """

    __slots__ = ("_direct", "_drops_cache", "_held", "_parts", "_stored", "_threads", "_verification", "_verifier")

    def __init__(
        self,
        stored: StoredObject,
        verification: BodyVerification,
        parts: Sequence[bytes | ByteSpan] | None = None,
        *,
        drops_cache: bool = False,
    ) -> None:
        self._stored = stored
        self._threads = verification.threads
        self._verification = verification
        self._direct: DirectRead | None = None
        self._verifier = BodyVerifier(stored, verification, is_whole=parts is None)
        self._parts = parts or ([ByteSpan(0, stored.size)] if stored.size else [])
        self._drops_cache = drops_cache
        self._held: list[bytes | memoryview] | None = None

    def prepare(self, reader_verifies_seals: bool = False, *, may_bypass_cache: bool = False) -> StoredResponseBody:
        """Verifies the first piece, so that damage there can still become a status. Raises Corrupt or OSError.

        may_bypass_cache: The body may borrow a buffer, which only close() returns.
        """
        if self._stored.is_volatile:
            self._held = self._read_parts()
            return self
        for part in self._parts:
            if isinstance(part, ByteSpan):
                if may_bypass_cache and len(self._parts) == 1:
                    self._direct = DirectRead.begin(self._stored, self._verification, part)
                if self._direct is None:
                    self._verifier.prepare(part, reader_verifies_seals)
                break
        return self

    @property
    def is_verified(self) -> bool:
        """Whether every byte is verified before it is sent."""
        return self._held is not None or self._direct is not None or self._verifier.is_strict

    @property
    def needs_scan(self) -> bool:
        """Whether the first piece has to wait for a scan, which only a green thread may do."""
        return self._verifier.needs_scan

    def transfer(self, sink: BodySink) -> None:
        if self.needs_scan:
            sink.send(b"")  # This sends the head. A proxy that waited for it would take the server for unresponsive.
        fd = self._stored.body.fd
        for piece in self._pieces():
            if not isinstance(piece, ByteSpan):
                sink.send(piece)
            elif fd is not None:
                sink.sendfile(fd, piece.start, piece.size)
            else:
                for data in self._bytes_of(piece):
                    sink.send(data)

    def __iter__(self) -> Iterator[bytes]:
        for piece in self._pieces():
            if not isinstance(piece, ByteSpan):
                yield bytes(piece)
            else:
                yield from self._bytes_of(piece)

    def close(self) -> None:
        """Closes the object in a thread, because closing the last descriptor of a replaced file frees its blocks."""
        direct, self._direct = self._direct, None
        if direct is not None:
            direct.close()
        if self._held is None:
            self._verifier.close(self._close)

    def _read_parts(self) -> list[bytes | memoryview]:
        """Reads one run of bytes that contains all spans, and closes the object."""
        spans = [part for part in self._parts if isinstance(part, ByteSpan)]
        start = min(span.start for span in spans)
        data = memoryview(bytearray(max(span.stop for span in spans) - start))
        self._stored.body.preadinto(data, start)
        self._stored.close()
        return [
            part if isinstance(part, bytes) else data[part.start - start : part.stop - start] for part in self._parts
        ]

    def _pieces(self) -> Iterator[bytes | memoryview | ByteSpan]:
        for part in self._held or self._direct or self._parts:
            if not isinstance(part, ByteSpan):
                yield part
                continue
            start, stop = part.start, self._verifier.verify(part)
            while stop < part.stop:
                ahead = spawn(self._verify_ahead, ByteSpan(stop, part.stop))
                try:
                    yield ByteSpan(start, stop)
                    outcome = ahead.join()
                except BaseException:
                    ahead.kill()
                    raise
                if isinstance(outcome, Exception):
                    raise outcome
                start, stop = stop, outcome
            yield ByteSpan(start, stop)

    def _verify_ahead(self, span: ByteSpan) -> int | Exception:
        """Returns an expected error instead of raising it, which a green thread would report as a crash."""
        try:
            return self._verifier.verify(span)
        except (DomainError, OSError) as error:
            return error

    def _bytes_of(self, span: ByteSpan) -> Iterator[bytes]:
        stored, offset = self._stored, span.start
        while offset < span.stop:
            count = min(READ_BYTES, span.stop - offset)
            data = self._threads.read_short(stored.address.device, stored.body.pread, count, offset)
            if not data:
                raise Corrupt(stored.address.name, f"the file ends at {offset}, before {span.stop}")
            yield data
            offset += len(data)

    def _close(self) -> None:
        fd = self._stored.body.fd
        try:
            if self._drops_cache and fd is not None:
                os.posix_fadvise(fd, 0, self._stored.size, os.POSIX_FADV_DONTNEED)
        finally:
            self._stored.close()
