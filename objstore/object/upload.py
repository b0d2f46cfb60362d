"""Receives the body of one upload, hashes it and passes it to the engine, without blocking the hub.

A body shorter than one block stays in memory until its metadata is known. It is then written and made durable in one
step, as short work (runtime/disk/device_threads.py). A longer body is written block by block in a thread of the drive,
while the next block is received into a second buffer. The buffers are page-aligned for direct I/O, and are reused.
"""

import hashlib
import mmap
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from types import TracebackType
from typing import Protocol, Self

from objstore.core.errors import BodyTooLarge, ClientDisconnected, ClientTooSlow
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import Fragment
from objstore.runtime import green
from objstore.runtime.checksum import EMPTY, crc32c
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.green import ThreadJob
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Engine, StagingWriter, Writer


class BodySource(Protocol):
    def read_some(self, size: int) -> bytes:
        """Returns between 1 and `size` bytes, or b"" at the end."""

    def readinto(self, buffer: memoryview) -> int:
        """Reads at least one byte and returns the count, or 0 at the end."""


LARGE = 4
"""The factor by which blocks are larger for uploads that fill at least two such blocks. Each block costs a thread
switch, and time in which the drive is idle."""
LARGE_AT_ONCE = 16
"""The number of concurrent uploads per process that get large blocks. With more uploads, small blocks keep a drive busy
and need less memory."""
KEPT_BYTES = 32 << 20
"""The limit on the memory of idle buffers. It is enough for four large uploads."""
KEPT_S = 5.0
"""The idle buffers are freed when no upload has ended during a period of this length."""


class BufferPool:
    """A pool of page-aligned buffers. Allocating fresh memory costs more than receiving into it and writing it.

    large_at_once: The number of uploads that may use large buffers at the same time.
    kept_bytes: The limit on the memory of idle buffers.
    """

    def __init__(self, large_at_once: int = LARGE_AT_ONCE, kept_bytes: int = KEPT_BYTES) -> None:
        self._large_left = large_at_once
        self._kept_left = kept_bytes
        self._spare: dict[int, list[memoryview]] = {}
        self._cancel_expiry: Callable[[], None] = lambda: None

    @contextmanager
    def pair(self, size_bytes: int, length: int | None) -> Iterator[tuple[memoryview, memoryview]]:
        """Provides two buffers, of `size_bytes` or large ones, for an upload of the given length (None if unknown)."""
        is_large = self._large_left > 0 and length is not None and length >= 2 * LARGE * size_bytes
        if is_large:
            size_bytes *= LARGE
        self._large_left -= is_large
        try:
            first, second = self._take(size_bytes), self._take(size_bytes)
            try:
                yield first, second
            except BaseException:
                # The buffers are not reused, because a thread may still be using them. The error's traceback would keep
                # their pages until the next garbage collection.
                for block in (first, second):
                    assert isinstance(block.obj, mmap.mmap)
                    block.obj.madvise(mmap.MADV_DONTNEED)
                raise
            self._give(first)
            self._give(second)
            self._cancel_expiry()
            self._cancel_expiry = green.call_after(KEPT_S, self.clear)
        finally:
            self._large_left += is_large

    def clear(self) -> None:
        """Frees the idle buffers."""
        self._kept_left += sum(size_bytes * len(blocks) for size_bytes, blocks in self._spare.items())
        self._spare.clear()

    def _take(self, size_bytes: int) -> memoryview:
        spare = self._spare.get(size_bytes)
        if spare:
            self._kept_left += size_bytes
            return spare.pop()
        return aligned_buffer(size_bytes)

    def _give(self, block: memoryview) -> None:
        if len(block) <= self._kept_left:
            self._kept_left -= len(block)
            self._spare.setdefault(len(block), []).append(block)


def aligned_buffer(size_bytes: int) -> memoryview:
    """Allocates page-aligned memory, in huge pages if the kernel has them.

    Huge pages make receiving and writing a sixth cheaper. The mapping is private, because shared memory has no huge
    pages by default.
    """
    memory = mmap.mmap(-1, size_bytes, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    with suppress(OSError):  # EINVAL means that the kernel has no huge pages.
        memory.madvise(mmap.MADV_HUGEPAGE)
    return memoryview(memory)


BLOCKS = BufferPool()


class UploadReceiver:
    """One upload. Call copy() once and then commit(). Leaving the `with` block before the commit discards the data.

    length: The expected number of bytes, or None if it is unknown.
    counts_md5: Whether to compute the MD5. It is False if the sender supplies the ETag.
    writer: An upload that has already begun. It is closed with this one.
    """

    def __init__(
        self,
        engine: Engine,
        threads: DeviceThreads,
        clock: Clock,
        address: ObjectAddress,
        length: int | None,
        *,
        block_bytes: int,
        timeout_s: float,
        counts_md5: bool,
        writer: Writer | None = None,
    ) -> None:
        self._engine = engine
        self._threads = threads
        self._clock = clock
        self._address = address
        self._length = length
        self._block_bytes = block_bytes
        self._timeout_s = timeout_s
        self._deadline = 0.0
        self._blocks = BLOCKS
        self._md5 = hashlib.md5(usedforsecurity=False) if counts_md5 else None
        self._whole: bytes | None = None
        self._writer = writer
        self._received = 0
        self._crc = EMPTY

    @property
    def size(self) -> int:
        return self._received

    @property
    def crc32c(self) -> int:
        return self._crc if self._writer is None else self._writer.crc32c

    @property
    def md5(self) -> str | None:
        """The hex digest of the body, or None if it was not computed."""
        return None if self._md5 is None else self._md5.hexdigest()

    def copy(self, source: BodySource) -> None:
        """Receives the whole body. Raises ClientDisconnected, ClientTooSlow, BodyTooLarge or InsufficientStorage."""
        self._deadline = self._clock.monotonic() + self._timeout_s
        may_keep = self._writer is None
        if may_keep and self._length is not None and self._length < self._block_bytes:
            self._keep(self._read_all(source, self._length))
        else:
            with self._blocks.pair(self._block_bytes, self._length) as (block, spare):
                count = self._fill(source, block)
                if may_keep and count < len(block):
                    self._keep(bytes(block[:count]))
                else:
                    self._stream(source, block, spare, count)
        if self._length is not None and self._received < self._length:
            raise ClientDisconnected(f"received {self._received} of {self._length} bytes")

    def copy_blocks(self, blocks: Iterable[memoryview]) -> None:
        """Works like copy(), for a body that is already in page-aligned blocks. Each is written before the next."""
        self._deadline = self._clock.monotonic() + self._timeout_s
        writer = self._begun()
        for block in blocks:
            self._count(len(block))
            if block:
                self._run_to_its_end(self._address.device, self._write_block, writer, block)

    def take(self, resume: Callable[[], Writer]) -> None:
        """Works like copy(), for a body that is already on the drive. resume() runs in a thread of the drive."""
        self._writer = self._run(resume).__enter__()
        self._received = self._writer.size

    def share(self, writer: StagingWriter) -> None:
        """Ends the body of the writer with which this upload was created."""
        self._run_to_its_end(self._address.device, writer.share)

    def _begun(self) -> Writer:
        if self._writer is None:
            self._writer = self._run(self._engine.create, self._address, self._length).__enter__()
        return self._writer

    def _keep(self, whole: bytes) -> None:
        """Keeps a body that is shorter than one block in memory."""
        self._whole = whole
        self._crc = crc32c(whole)
        self._hash(whole)

    def _read_all(self, source: BodySource, length: int) -> bytes:
        """Reads a body of known length. It usually arrives in one piece, together with the headers."""
        pieces: list[bytes] = []
        while piece := source.read_some(length + 1 - self._received):
            self._count(len(piece))
            pieces.append(piece)
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def _count(self, count: int) -> None:
        if self._clock.monotonic() > self._deadline:
            raise ClientTooSlow(f"the upload took more than {self._timeout_s:g} s")
        self._received += count
        if self._length is not None and self._received > self._length:
            raise BodyTooLarge(self._length)

    def commit(
        self,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        order: WriteOrder,
        fragment: Fragment | None = None,
    ) -> None:
        """Durably stores the received body as the object.

        Raises InsufficientStorage, Promised or LostPromise. After Promised, the call may be retried.
        """
        device = self._address.device
        if self._writer is None:
            assert self._whole is not None, "nothing was copied"
            self._threads.run_short(device, self._store, self._whole, timestamp, headers, order, fragment)
            return
        self._run_to_its_end(device, self._commit_writer, self._writer, timestamp, headers, order, fragment)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._writer is not None:
            self._threads.release(self._address.device, partial(self._writer.__exit__, kind, error, trace))

    def _fill(self, source: BodySource, block: memoryview) -> int:
        """Receives until the block is full or the body ends, and returns the number of bytes received."""
        filled = 0
        while filled < len(block):
            count = source.readinto(block[filled:])
            if count == 0:
                break
            self._count(count)
            filled += count
        return filled

    def _stream(self, source: BodySource, current: memoryview, spare: memoryview, count: int) -> None:
        """Writes the body block by block. `current` already has the first `count` bytes."""
        writer = self._begun()
        while count:
            writing = self._threads.start(self._address.device, self._write_block, writer, current[:count])
            try:
                count = self._fill(source, spare)
                writing.join()
            except BaseException:
                _wait_out(writing)
                raise
            current, spare = spare, current

    def _write_block(self, writer: Writer, data: memoryview) -> None:
        writer.write(data)
        self._hash(data)

    def _hash(self, data: bytes | memoryview) -> None:
        if self._md5 is not None:
            self._md5.update(data)

    def _store(
        self,
        data: bytes | memoryview,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        order: WriteOrder,
        fragment: Fragment | None,
    ) -> None:
        self._engine.store(
            self._address, data, self._crc, timestamp, headers,
            order=order, fragment=fragment,
        )  # fmt: skip

    def _commit_writer(
        self,
        writer: Writer,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        order: WriteOrder,
        fragment: Fragment | None,
    ) -> None:
        writer.commit(timestamp, headers, order=order, fragment=fragment)

    def _run[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        return self._threads.run(self._address.device, function, *args, **kwargs)

    def _run_to_its_end(self, device: str, function: Callable[..., None], *args: object) -> None:
        """Like _run(), but waits for the native thread even if this green thread is killed.

        The native thread uses a descriptor that is closed, and may be reused for another file, as soon as the caller
        leaves.
        """
        job = self._threads.start(device, function, *args)
        try:
            job.join()
        except BaseException:
            _wait_out(job)
            raise


def _wait_out(job: ThreadJob[None]) -> None:
    """Waits for a job to end, and ignores its result."""
    try:
        job.join()
    except Exception:  # Any error of the job.
        return  # The caller raises the earlier error.
