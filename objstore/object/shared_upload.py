"""The server's side of an upload whose sender writes into the server's memory (core/wire/shared_upload.py)."""

import logging
from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import cache
from typing import NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.wire.object_put import FramedBody
from objstore.core.wire.shared_upload import BLOCK_COUNT, WINDOW_BYTES
from objstore.http.server.input import RequestInput
from objstore.object.upload import LARGE_AT_ONCE
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.shared_memory.file_pool import MemoryFilePool
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile, read_memory_file

BLOCK_BYTES = 4 << 20
"""Each block costs both processes a wake-up. An object of less than one block travels through the socket."""


class SharedMemoryFilePool:
    """The files that one process offers to senders."""

    def __init__(self, count_max: int = LARGE_AT_ONCE) -> None:
        self._files = MemoryFilePool(count_max * BLOCK_COUNT * BLOCK_BYTES, logging.getLogger("objstore.object"))

    def borrowed(self) -> AbstractContextManager[SharedMemoryFile | None]:
        """Works like MemoryFilePool.borrowed()."""
        return self._files.borrowed(BLOCK_COUNT * BLOCK_BYTES)


MEMORY_FILES = SharedMemoryFilePool()
_own_addresses = cache(local_addresses)


def is_worth_sharing(length: int, sender_ip: str) -> bool:
    """Returns whether the server should offer its memory for an object."""
    return length >= BLOCK_BYTES and sender_ip.removeprefix("::ffff:") in _own_addresses()


class SenderWindow(NamedTuple):
    """A sender's own file. It is unmapped with the last view."""

    address: str
    view: memoryview


def offered_memory(files: SharedMemoryFilePool, proposed: str | None) -> AbstractContextManager[OfferedMemory | None]:
    """Provides the window that the sender has proposed if it is within reach, and otherwise a file of the pool."""
    if proposed and (mapped := read_memory_file(proposed, 0, WINDOW_BYTES)) is not None:
        return nullcontext(SenderWindow(proposed, memoryview(mapped)))
    return files.borrowed()


OfferedMemory = SharedMemoryFile | SenderWindow


def shared_blocks(file: OfferedMemory, framed: FramedBody, body: RequestInput, length: int) -> Iterator[memoryview]:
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
