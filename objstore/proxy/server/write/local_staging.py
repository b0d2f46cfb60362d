"""Stages a body on the drives of the proxy's own machine, which read it from the proxy's memory (core/wire/staging.py).

    receive    The proxy reads the whole body into shared memory, as one copy for all replicas or as its archives.
    stage      One round of records has every primary write its part to a staged file.

This is only a shortcut for staged_upload.py. If any primary lacks the body afterwards, the caller streams it from
memory instead, so handoffs and full drives keep one implementation.
See doc/decisions/0046-shared-memory-uploads.md.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from functools import cache
from mmap import PAGESIZE
from urllib.parse import unquote

from objstore.backend.consistency.quorum import majority
from objstore.core.errors import BodyTooLarge, ClientDisconnected
from objstore.core.policy import ERASURE_CODING
from objstore.core.wire.shared_upload import WINDOW_BYTES
from objstore.core.wire.staging import StagedBody, StageRecord
from objstore.core.wire.write_batches import DECLINED
from objstore.http.body import RequestBody
from objstore.http.client.write_channels import RecordCall, WriteChannel, wait_for_quorum
from objstore.http.status import HTTPStatus
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.batched_write import staged_lane
from objstore.proxy.server.write.replicated_write import FINAL_TIMEOUT_S
from objstore.proxy.server.write.staged_upload import StagedObject
from objstore.proxy.server.write.upload import BLOCK_BYTES, BodyDigest, new_boundary
from objstore.runtime import green
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.shared_memory.file_pool import MemoryFilePool
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile
from objstore.storage.erasure.encoder import Encoder
from objstore.storage.erasure.layout import Layout

OBJECT_BYTES_MIN, OBJECT_BYTES_MAX = 1 << 20, 24 << 20
"""A larger object gains more from being written while it arrives than it loses by the fixed cost of a stream."""
MEMORY_BYTES_MAX = 192 << 20
"""The shared memory of one worker. It has room for ten parts of 8 MiB on 2+2, which the AWS clients send at once."""
_FILE_STEP_BYTES = 2 << 20
"""The size of a huge page."""
_TIMED_BYTES = 4 << 20
"""A drive gets its timeouts again for each block of this size, as it does in a stream."""
_own_addresses = cache(local_addresses)


class LocalStaging:
    """The local uploads of one worker."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._files = MemoryFilePool(MEMORY_BYTES_MAX, services.logger)

    @contextmanager
    def upload(self, place: RingLocation, length: int) -> Iterator[LocalUpload | None]:
        """Provides an upload, or None if the body must be streamed. Leaving the block releases the staged bodies."""
        if not OBJECT_BYTES_MIN < length <= OBJECT_BYTES_MAX or not _local_channels(self._services, place):
            yield None
            return
        copies = _Archives(Layout(place.erasure, length)) if place.policy_type == ERASURE_CODING else _Replicas(length)
        with ExitStack() as memory:
            file = memory.enter_context(self._files.borrowed(_rounded_up(copies.memory_bytes, _FILE_STEP_BYTES)))
            if file is None:
                yield None
                return
            with closing(LocalUpload(self._services, place, file, copies, memory.close)) as upload:
                yield upload

    def window(self, place: RingLocation, length: int | None) -> AbstractContextManager[SharedMemoryFile | None]:
        """Provides the window of a streamed upload (window_sink.py), or None if no server could use it."""
        if (length or 0) <= WINDOW_BYTES or place.policy_type == ERASURE_CODING:
            return nullcontext()
        is_local = any(node.address[0] in _own_addresses() for node in place.primaries)
        return self._files.borrowed(WINDOW_BYTES) if is_local else nullcontext()


def _local_channels(services: Services, place: RingLocation) -> list[WriteChannel | None]:
    """Returns the channel of each primary, if it is open. Returns [] if a primary is unhealthy or out of reach."""
    primaries, timeout_s = list(place.primaries), place.settings.conn_timeout
    if not all(node.address[0] in _own_addresses() for node in primaries) or place.writing().slots != primaries:
        return []
    found = [services.caller.pool.write_channel(node.address, timeout_s) for node in primaries]
    return found if all(channel is None or channel.may_share_memory for channel in found) else []


class LocalUpload:
    """One body. Call receive() and stage(), and close() in any case. give_back returns the file to its pool."""

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        file: SharedMemoryFile,
        copies: _Replicas | _Archives,
        give_back: Callable[[], None],
    ) -> None:
        self._services = services
        self._place = place
        self._file = file
        self._give_back = give_back
        self._copies = copies
        self._calls: list[RecordCall] = []
        self.pieces: list[memoryview] = []
        """The body, until stage() has succeeded."""

    @property
    def etag(self) -> str:
        return self._copies.etag

    def receive(self, body: RequestBody) -> None:
        """Reads the whole body. Raises BodyTooLarge, ClientDisconnected, and any error of the body."""
        for pieces in self._copies.fill(self._file.writable_view, body):
            self.pieces += pieces
            green.sleep(0)  # A client that sends faster than the proxy hashes would starve all other green threads.
        if body.readinto(memoryview(bytearray(1))):
            raise BodyTooLarge(self._copies.length)

    def stage(self, policy_index: int) -> StagedObject | None:
        """Returns None unless every primary has the body."""
        place, token = self._place, new_boundary()
        channels, bodies, path = _local_channels(self._services, place), [], unquote(place.path, "latin-1")
        if not channels or None in channels:
            return None
        for slot, (node, channel) in enumerate(zip(place.primaries, filter(None, channels), strict=True)):
            offset, size, crc = self._copies.part(slot)
            bodies.append(staged := StagedBody(token, size, crc))
            fields = StageRecord(path, staged, self._file.address, offset).fields
            if (call := channel.submit(staged_lane(node, policy_index, staged), fields, is_slow=True)) is None:
                return None
            self._calls.append(call)
        self._await_drives(-(-bodies[0].size // _TIMED_BYTES))
        for call in self._calls:
            if call.status == DECLINED:
                call.channel.may_share_memory = False
        if any(call.status != HTTPStatus.CREATED for call in self._calls):
            self._release()
            return None
        self._give_back()
        return StagedObject(self._copies.length, place.primaries, bodies)

    def _await_drives(self, block_count: int) -> None:
        """Waits for the results. A minority gets at least the time of a stalled stream."""
        settings = self._place.settings
        timeout_s = min(block_count * settings.node_timeout, FINAL_TIMEOUT_S)
        grace_s = block_count * max(settings.lend_timeout, settings.post_quorum_timeout)
        wait_for_quorum(self._calls, majority(len(self._calls)), timeout_s, grace_s)

    def _release(self) -> None:
        for call in self._calls:
            call.channel.confirm(call)

    def close(self) -> None:
        self._release()
        if not all(call.status for call in self._calls):
            self._file.close()  # A server may still be reading it, so it must not get another body.


class _Replicas:
    """The memory of a replicated object, which has the body once."""

    def __init__(self, length: int) -> None:
        self.length = self.memory_bytes = length
        self._digest = BodyDigest()

    @property
    def etag(self) -> str:
        return self._digest.etag

    def fill(self, memory: memoryview, body: RequestBody) -> Iterator[list[memoryview]]:
        """Reads the body one block at a time, and yields the places of its bytes."""
        for start in range(0, self.length, BLOCK_BYTES):
            _read_exactly(body, block := memory[start : min(start + BLOCK_BYTES, self.length)], start, self.length)
            self._digest.update(block)
            yield [block]

    def part(self, slot: int) -> tuple[int, int, int]:
        """Returns the offset, the size and the CRC32C of what the drive of a slot stores."""
        return 0, self.length, self._digest.crc


class _Archives:
    """The memory of an erasure-coded object, which has one archive after the other. It works like _Replicas."""

    def __init__(self, layout: Layout) -> None:
        self.length = layout.size
        self._layout = layout
        self._stride = _rounded_up(layout.archive_size, PAGESIZE)  # Direct I/O needs aligned memory.
        self.memory_bytes = self._stride * layout.scheme.fragment_count
        self._encoder = Encoder(layout.scheme, reuses_parity=True)

    @property
    def etag(self) -> str:
        return self._encoder.etag

    def fill(self, memory: memoryview, body: RequestBody) -> Iterator[list[memoryview]]:
        layout = self._layout
        block = memoryview(bytearray(layout.segment_size(0)))
        for number in range(layout.segment_count):
            segment, payloads = block[: layout.segment_size(number)], []
            _read_exactly(body, segment, self._encoder.size, self.length)
            for index, (header, payload) in enumerate(self._encoder.encode(segment)):
                fragment = memory[index * self._stride + layout.archive_offset(number) :]
                fragment[: len(header)] = header
                fragment[len(header) : len(header) + len(payload)] = payload
                unpadded_size = min(len(payload), max(0, len(segment) - index * len(payload)))
                payloads.append(fragment[len(header) :][:unpadded_size])
            yield payloads[: layout.scheme.data_fragments]

    def part(self, slot: int) -> tuple[int, int, int]:
        return slot * self._stride, self._layout.archive_size, self._encoder.archive_crcs[slot]


def _read_exactly(body: RequestBody, block: memoryview, start: int, length: int) -> None:
    """Fills a block with the bytes from `start` on of a body that has this length. Raises ClientDisconnected."""
    size = 0
    while size < len(block):
        if not (count := body.readinto(block[size:])):
            raise ClientDisconnected(f"the body ended after {start + size} of {length} bytes")
        size += count


def _rounded_up(size: int, step: int) -> int:
    return -(-size // step) * step
