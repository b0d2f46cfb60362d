"""The verification of a stored body on its way to a client, which the body's block checksums make possible.

A read asks its BodyVerifier for each piece before it sends it. The verifier reads the blocks that contain the piece,
which also loads them into the page cache for sendfile. It quarantines a damaged object and raises Corrupt.

A body without block checksums gets them from a scan, which compares all of it with its CRC32C or ETag:

    up to SMALL_BYTES      Each read scans it.
    up to AWAITED_BYTES    The first read starts a scan that stores the checksums. Reads wait for that scan.
    larger                 The same, but reads wait only for the first SCAN_WAIT_S of the scan. Until it has ended, a
                           range is not verified, and a whole body is verified only before its last piece.

A large fragment archive with seals is left to a reader that verifies them. That reader keeps it from quarantine while
the object needs its other segments (proxy/server/read/damaged_archives.py).
"""

import hashlib
import logging
import os
import random
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, NoReturn

from objstore.core.errors import Corrupt, DomainError
from objstore.core.http.ranges import ByteSpan
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.read_ahead import ReadAhead
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockChecksums, BlockHasher
from objstore.storage.engine import StoredObject
from objstore.storage.erasure.header import HEADER_BYTES, has_seal

SMALL_BYTES = 1 << 20
"""The most that is read as short work, and the size of a response's first piece."""
BLOCK_BYTES = 4 << 20
"""The size of the further pieces, and of the steps of a scan."""
READ_BYTES = 1 << 16
"""The size of one read. Such small reads stay in the CPU's cache, and cost a fraction of one large read."""
_LOADED_BYTES = 1 << 19
"""The size of one read that copies nothing."""
AWAITED_BYTES = 64 << 20
"""The largest body whose scan is always awaited. A hard disk reads it in half a second."""
SCAN_WAIT_S = 3.0
"""How long reads wait for the scan of a larger body. It is well below the 10 s after which a proxy gives up."""
SCANS_MAX = 2
"""A worker starts no scan of a larger body while it has this many on the same drive."""
REMEMBERED_MAX = 128
"""The number of scans whose results a worker keeps, so that they are not repeated if the drive cannot store them."""

Quarantine = Callable[[StoredObject, str], None]
"""Quarantines an object. The string is the reason for the log."""
_log = logging.getLogger("objstore.object")


class BodyChecker:
    """A running checksum of a body, compared with its metadata. It uses CRC32C, or MD5 for objects without a CRC32C."""

    def __init__(self, stored: StoredObject, *, may_use_md5: bool) -> None:
        self.blocks = BlockHasher()
        self._crc_expected = stored.crc32c
        self._etag = stored.etag.strip('"').lower()
        self._md5 = None
        if self._crc_expected is None and may_use_md5 and self._etag:
            self._md5 = hashlib.md5(usedforsecurity=False)

    @property
    def checks_anything(self) -> bool:
        return self._crc_expected is not None or self._md5 is not None

    def update(self, data: bytes | memoryview) -> None:
        self.blocks.update(data)
        if self._md5 is not None:
            self._md5.update(data)

    @property
    def problem(self) -> str | None:
        """The mismatch after the whole body has been read, or None if the checksum matches."""
        if self._crc_expected is not None and self.blocks.crc32c != self._crc_expected:
            return f"CRC32C of the body is {self.blocks.crc32c:08x}, expected {self._crc_expected:08x}"
        if self._md5 is not None and self._md5.hexdigest() != self._etag:
            return f"MD5 of the body is {self._md5.hexdigest()}, expected {self._etag}"
        return None


class BodyScan(NamedTuple):
    """A running scan. `result` gets the block checksums or an error, and reads need not wait beyond deadline_s."""

    stored: StoredObject
    result: green.Future
    deadline_s: float


class BodyVerification:
    """What the verifiers of one worker share.

    md5_percent: The percentage of reads that scan a body which has no CRC32C.
    """

    def __init__(self, threads: DeviceThreads, quarantine: Quarantine, md5_percent: float = 100) -> None:
        self.threads = threads
        self._quarantine = quarantine
        self._md5_percent = md5_percent
        self._scans: dict[object, BodyScan] = {}
        self._remembered: dict[object, BlockChecksums] = {}

    def checker(self, stored: StoredObject) -> BodyChecker:
        return BodyChecker(stored, may_use_md5=random.uniform(0, 100) < self._md5_percent)

    def checksums(self, stored: StoredObject) -> BlockChecksums | None:
        """Returns a body's block checksums, or None if it needs a scan. Runs in a thread of the drive."""
        found, store, crc = None, stored.checksum_store, stored.crc32c
        if stored.size > BLOCK_BYTES_MIN:
            found = (None if store is None else store.load()) or self._remembered.get(_key(stored))
        if found is None and crc is not None and stored.size <= SMALL_BYTES:
            return BlockChecksums.of_one_block(stored.size, crc)
        return found

    def scan(self, stored: StoredObject, checker: BodyChecker) -> BodyScan | None:
        """Returns the scan of a body, and starts it if necessary. Returns None if the drive has too many."""
        key, device = _key(stored), stored.address.device
        if key not in self._scans:
            count = sum(each.stored.address.device == device for each in self._scans.values())
            if stored.size > AWAITED_BYTES and count >= SCANS_MAX:
                return None
            self._scans[key] = BodyScan(stored, green.Future(), green.monotonic() + SCAN_WAIT_S)
            green.spawn(self._run_scan, key, checker)
        return self._scans[key]

    def advance(self, stored: StoredObject, checker: BodyChecker, stop: int) -> None:
        """Reads a body through its checker up to `stop`. Raises Corrupt if it is short, or complete and wrong."""
        self.read(stored, ByteSpan(checker.blocks.size, stop), checker.update)
        if stop == stored.size and (problem := checker.problem) is not None:
            self.reject(stored, problem)

    def read(
        self, stored: StoredObject, span: ByteSpan, consume: Callable[[bytes], object], ahead: ReadAhead | None = None
    ) -> None:
        """Passes a span to consume(), in a thread of the drive. Raises Corrupt if the body ends early."""
        run = self.threads.read_short if span.size <= SMALL_BYTES else self.threads.read
        end = run(stored.address.device, _read_span, stored, span, consume, ahead or ReadAhead(stored.body.fd))
        if end < span.stop:
            self.reject(stored, f"{end} bytes of {stored.size} can be read")

    def reject(self, stored: StoredObject, problem: str) -> NoReturn:
        self._quarantine(stored, problem)
        raise Corrupt(stored.address.name, problem)

    def _run_scan(self, key: object, checker: BodyChecker) -> None:
        stored, result, _ = self._scans[key]
        try:
            while checker.blocks.size < stored.size:
                self.advance(stored, checker, min(stored.size, checker.blocks.size + BLOCK_BYTES))
            self._keep(key, stored, checker.blocks.checksums)
        except Exception as error:  # The reads that wait for the scan raise it.
            result.fail(error)
        else:
            result.set(checker.blocks.checksums)
        finally:
            del self._scans[key]

    def _keep(self, key: object, stored: StoredObject, checksums: BlockChecksums) -> None:
        if len(self._remembered) >= REMEMBERED_MAX:
            del self._remembered[next(iter(self._remembered))]
        self._remembered[key] = checksums
        if stored.checksum_store is None:
            return
        device = stored.address.device
        try:
            self.threads.run(device, stored.checksum_store.save, checksums)
        except (OSError, DomainError) as error:
            _log.warning(
                "object=%r device=%s: cannot store its block checksums: %s", stored.address.name, device, error
            )


class BodyVerifier:
    """The verification of one read. Call prepare() in a thread of the drive, and then verify() in a green thread.

    Both raise Corrupt or OSError.

    is_whole: Whether the response has the whole body, rather than ranges.
    """

    __slots__ = (
        "_ahead", "_checker", "_checksums", "_is_whole", "_scan", "_shared", "_verified", "needs_scan", "stored",
    )  # fmt: skip

    def __init__(self, stored: StoredObject, shared: BodyVerification, *, is_whole: bool) -> None:
        self.stored = stored
        self.needs_scan = False
        self._shared = shared
        self._is_whole = is_whole
        self._checksums: BlockChecksums | None = None
        self._checker: BodyChecker | None = None
        self._scan: BodyScan | None = None
        self._verified = range(0)
        self._ahead = ReadAhead(stored.body.fd)

    def prepare(self, first: ByteSpan, reader_verifies_seals: bool = False) -> None:
        """Finds the checksums, and verifies the start of the first span unless that needs a long scan."""
        stored, shared = self.stored, self._shared
        self._ahead.wanted_stop = first.stop
        if reader_verifies_seals and stored.size > SMALL_BYTES and self._has_seal(first):
            return
        self._checksums = shared.checksums(stored)
        if self._checksums is not None:
            self.verify(ByteSpan(first.start, min(first.stop, first.start + SMALL_BYTES)))
        elif not (checker := shared.checker(stored)).checks_anything:
            return
        elif stored.size <= SMALL_BYTES:
            shared.advance(stored, checker, stored.size)
            self._checksums, self._verified = checker.blocks.checksums, range(stored.size)
        else:
            self._checker = checker if self._is_whole else None
            self.needs_scan = True

    @property
    def is_strict(self) -> bool:
        """Whether every byte is verified before it is sent, so that a response that breaks off was right so far."""
        return self._checksums is not None or (self.needs_scan and self.stored.size <= AWAITED_BYTES)

    def verify(self, span: ByteSpan) -> int:
        """Verifies the next piece of a span, and returns the offset at which it ends.

        A span of up to SMALL_BYTES is one piece.
        """
        if span.start < self._verified.start or self._verified.stop < min(span.stop, span.start + SMALL_BYTES):
            self._consult_scan()
            piece = ByteSpan(span.start, min(span.stop, span.start + BLOCK_BYTES))
            if self._checksums is not None:
                piece = self._checksums.covering(piece)
                self._verify_blocks(self._checksums, piece)
            elif self._checker is not None:
                self._shared.advance(self.stored, self._checker, piece.stop)
            else:
                device = self.stored.address.device
                self._shared.threads.read_short(device, _load_into_cache, self.stored, piece, self._ahead)
            self._verified = range(piece.start, piece.stop)
        return min(span.stop, self._verified.stop)

    def close(self, close: Callable[[], None]) -> None:
        """Calls close() in a thread of the drive, as soon as no scan reads the object."""
        scan = self._scan
        if scan is not None and scan.stored is self.stored and not scan.result.is_set:
            green.spawn(self._close_after, scan, close)
        else:
            self._shared.threads.release(self.stored.address.device, close)

    def _has_seal(self, first: ByteSpan) -> bool:
        pread = self.stored.body.pread
        return has_seal(pread(HEADER_BYTES, 0) if first.start else self._ahead.pread(pread, HEADER_BYTES, 0))

    def _verify_blocks(self, checksums: BlockChecksums, blocks: ByteSpan) -> None:
        crc = checksums.crc_before(blocks.start)

        def add(data: bytes) -> None:
            nonlocal crc
            crc = crc32c(data, crc)

        self._shared.read(self.stored, blocks, add, self._ahead)
        if crc != checksums.crc_before(blocks.stop):
            self._shared.reject(self.stored, f"bytes {blocks.start} to {blocks.stop - 1} do not match their CRC32C")

    def _consult_scan(self) -> None:
        """Takes the block checksums from the scan, if it has ended. The first call starts or joins it, and waits."""
        if self.needs_scan:
            stored, is_strict, self.needs_scan = self.stored, self.is_strict, False
            scan = self._scan = self._shared.scan(stored, BodyChecker(stored, may_use_md5=True))
            if scan is not None:
                with suppress(green.TimedOut):
                    scan.result.wait(None if is_strict else max(0.0, scan.deadline_s - green.monotonic()))
            if not self._is_whole and (scan is None or not scan.result.is_set):
                _log.warning(
                    "object=%r device=%s: a range is sent unverified, because the object has no block checksums yet",
                    stored.address.name, stored.address.device,
                )  # fmt: skip
        if self._scan is not None and self._scan.result.is_set:
            self._checksums = self._scan.result.wait()

    def _close_after(self, scan: BodyScan, close: Callable[[], None]) -> None:
        with suppress(Exception):  # Any error of the scan, which no longer concerns this read.
            scan.result.wait()
        self._shared.threads.release(self.stored.address.device, close)


def intact_block(stored: StoredObject) -> bytes | None:
    """Returns a body of one block if it matches its CRC32C. This is a shortcut: None leaves it to a BodyVerifier."""
    if stored.size > BLOCK_BYTES_MIN:
        return None
    data = stored.body.pread(stored.size, 0)
    return data if len(data) == stored.size and crc32c(data) == stored.crc32c else None


def _key(stored: StoredObject) -> object:
    """Returns a value that identifies the content of a body on one drive."""
    return stored.address, stored.data_timestamp, stored.fragment_index, stored.size, stored.etag, stored.crc32c


def _read_span(stored: StoredObject, span: ByteSpan, consume: Callable[[bytes], object], ahead: ReadAhead) -> int:
    """Returns the offset at which reading ended."""

    def read(offset: int) -> int:
        if data := stored.body.pread(min(READ_BYTES, span.stop - offset), offset):
            consume(data)
        return len(data)

    return ahead.walk(span.start, span.stop, read)


def _load_into_cache(stored: StoredObject, span: ByteSpan, ahead: ReadAhead) -> None:
    """Loads a span into the page cache. sendfile to /dev/null waits for the pages without copying them."""
    if (fd := stored.body.fd) is None:
        return
    null = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
    try:
        ahead.walk(span.start, span.stop, lambda at: os.sendfile(null, fd, at, min(_LOADED_BYTES, span.stop - at)))
    finally:
        os.close(null)
