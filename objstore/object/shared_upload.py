"""The server's side of an upload whose sender writes into the server's memory (wire/shared_upload.py)."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache

from objstore.core.errors import BadRequest
from objstore.http.server.input import RequestInput
from objstore.object.upload import KEPT_S, LARGE_AT_ONCE
from objstore.runtime import green
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile
from objstore.wire.object_put import FramedBody
from objstore.wire.shared_upload import BLOCK_COUNT

BLOCK_BYTES = 4 << 20
"""Each block costs both processes a wake-up. An object of less than one block travels through the socket."""
RETRY_S = 60.0
"""The time for which a process creates no file after the kernel has refused one."""
_CREATION_S = 0.25
"""The longest time for which a 100 Continue waits while the kernel looks for huge pages."""
_log = logging.getLogger("objstore.object")


class SharedMemoryFilePool:
    """The files that one process offers to senders. They are reused, because new pages cost more than filling them."""

    def __init__(self, count_max: int = LARGE_AT_ONCE) -> None:
        self._left = count_max
        self._idle: list[SharedMemoryFile] = []
        self._thread = green.ThreadPool(1)
        self._retry_at_s = 0.0
        self._cancel_expiry: Callable[[], None] = lambda: None

    @contextmanager
    def borrowed(self) -> Iterator[SharedMemoryFile | None]:
        """Provides a file, or None if too many are in use or the kernel has none to give."""
        self._left -= 1
        file = None
        try:
            file = None if self._left < 0 else self._idle.pop() if self._idle else self._create()
            yield file
        except BaseException:
            # The file is not reused, because its sender may still write to it. The error's traceback refers to it,
            # and would keep it until the next garbage collection.
            if file is not None:
                file.close()
            raise
        finally:
            self._left += 1
        if file is not None:
            self._idle.append(file)
            self._cancel_expiry()
            self._cancel_expiry = green.call_after(KEPT_S, self._idle.clear)

    def _create(self) -> SharedMemoryFile | None:
        if green.monotonic() < self._retry_at_s:
            return None
        is_queued = self._thread.busy > 0
        job = self._thread.start(SharedMemoryFile, BLOCK_COUNT * BLOCK_BYTES)
        try:
            with green.deadline(_CREATION_S):
                return job.join()
        except (OSError, green.TimedOut):
            job.cancel()
            # In a burst of uploads, the time runs out in the queue although the kernel has pages to give.
            if job.error is not None or not is_queued:
                if not self._retry_at_s:
                    reason = job.error or "no huge pages in time"
                    _log.info("reason=%r: large uploads use sockets while shared memory is unavailable", str(reason))
                self._retry_at_s = green.monotonic() + RETRY_S
            return None


MEMORY_FILES = SharedMemoryFilePool()
_own_addresses = cache(local_addresses)


def is_worth_sharing(length: int, sender_ip: str) -> bool:
    """Returns whether the server should offer its memory for an object."""
    return length >= BLOCK_BYTES and sender_ip.removeprefix("::ffff:") in _own_addresses()


def shared_blocks(file: SharedMemoryFile, framed: FramedBody, body: RequestInput, length: int) -> Iterator[memoryview]:
    """Yields the object's blocks. The sender may overwrite each as soon as the caller asks for the next.

    An empty block stands for progress within a block, so that the caller can enforce its deadline.
    Raises ClientDisconnected, ClientTooSlow or BadRequest.
    """
    size, arrived = len(file.view), 0
    block_bytes = size // BLOCK_COUNT
    for start in range(0, length, block_bytes):
        end = min(start + block_bytes, length)
        while arrived < end:
            before, arrived = arrived, framed.read_progress()
            if not before <= arrived <= end:
                raise BadRequest(f"the sender reports {arrived} bytes in shared memory; expected {before} to {end}")
            body.count_bypassed(arrived - before)
            yield file.view[start % size :][: end - start if arrived == end else 0]
        if start + size < length:
            body.send_continue()
    framed.end_shared_object()
