"""Streams a body that is large, or of unknown length, to all replicas at once.

    open     Sends STAGE with Expect: 100-continue to each primary. A primary that fails, or is unresponsive for
             `lend_s`, gets a handoff.
    relay    Hashes each block once and sends it to all servers that sent 100 (peers/sinks.py). A quorum must remain.

replicated_write.py selects the servers, and staged_upload.py ends the body after the relay.
"""

import hashlib
import secrets
from dataclasses import dataclass, field

from objstore.backend.peers.exchange import BackendExchange
from objstore.backend.peers.shared_sink import sink_of
from objstore.backend.peers.sinks import UploadSink, UploadSinks
from objstore.core.errors import BodyTooLarge, ClientDisconnected
from objstore.core.wire.object_put import mime_preamble
from objstore.core.wire.shared_upload import SHARED_MEMORY, WINDOW_BYTES
from objstore.http.body import RequestBody
from objstore.http.protocol.framing import chunk
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.window_sink import WindowSink
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile

BLOCK_BYTES = 1 << 20
_FILL_S = 1.0
_CRLF = b"\r\n"


def new_boundary() -> str:
    return secrets.token_hex(32)


@dataclass(slots=True)
class BodyDigest:
    """The size and checksums of the bytes relayed so far."""

    size: int = 0
    crc: int = 0
    md5: hashlib._Hash = field(default_factory=lambda: hashlib.md5(usedforsecurity=False))

    def update(self, block: memoryview) -> None:
        self.md5.update(block)
        self.size += len(block)
        self.crc = crc32c(block, self.crc)

    @property
    def etag(self) -> str:
        return self.md5.hexdigest()


class StreamedUpload:
    """The upload of an object in a replicated policy. Call open() and relay(), and then abandon() in any case."""

    def __init__(self, write: ReplicatedWrite, boundary: str) -> None:
        """Takes a write whose requests have the headers of a Framing with this boundary."""
        self.write = write
        self.digest = BodyDigest()
        self.is_open = False
        self.boundary = boundary
        self.window: SharedMemoryFile | None = None
        """The file that the requests have proposed as shared memory. relay() receives the body into it."""
        self._sinks: UploadSinks | None = None

    @property
    def etag(self) -> str:
        return self.digest.etag

    @property
    def size(self) -> int:
        """The number of bytes that relay() has read."""
        return self.digest.size

    @property
    def sinks(self) -> UploadSinks:
        """The servers to which relay() has sent the body."""
        assert self._sinks is not None
        return self._sinks

    def sent_bodies(self) -> list[tuple[int, int]]:
        """Returns the size and the CRC32C of what relay() has sent to each slot."""
        return [(self.digest.size, self.digest.crc)] * self.write.replicas.count

    def open(self, whom: WriteCandidates) -> bool:
        """Returns True if a quorum is waiting for the body; otherwise `write` gives the reason."""
        self.is_open = self.write.open(whom)
        return self.is_open

    def relay(self, body: RequestBody, limit_bytes: int, length: int | None = None) -> bool:
        """Sends the whole body to the servers. Returns False if the quorum was lost.

        length: The size of the body in bytes, or None if unknown. A body of known length is sent as one chunk, so that
        it reaches the servers' buffers without chunk headers in between.

        Raises BodyTooLarge, and any error from reading the body.
        """
        sinks = self._sinks = self._open_sinks(length)
        before = chunk(mime_preamble(self.boundary))
        head = (b"%x\r\n" % length,) if length else ()
        sinks.push(lambda sink: () if sink.frames_object else (before, *head))
        if self.window is None:
            memory = memoryview(bytearray(BLOCK_BYTES if length is None else min(BLOCK_BYTES, max(length, 1))))
        else:
            memory = self.window.writable_view[:WINDOW_BYTES]
        most = limit_bytes if length is None else min(length, limit_bytes)
        while sinks.is_enough:
            start = 0 if self.window is None else self.digest.size % WINDOW_BYTES
            size = _fill(body, block := memory[start : (start // BLOCK_BYTES + 1) * BLOCK_BYTES])
            if not size:
                return self._end_of_body(sinks, length)
            if self.digest.size + size > most:
                raise BodyTooLarge(most)
            filled = block[:size]
            self.digest.update(filled)
            sinks.push_to_all((filled,) if length is not None else (b"%x\r\n" % size, filled, _CRLF))
            # Yield, because a client that sends faster than the proxy hashes would starve all other green threads.
            green.sleep(0)
        return False

    def _end_of_body(self, sinks: UploadSinks, length: int | None) -> bool:
        if length:
            if self.digest.size < length:
                # The servers would treat the next bytes as the rest of the body.
                raise ClientDisconnected(f"the body ended after {self.digest.size} of {length} bytes")
            sinks.push(lambda sink: () if sink.frames_object else (_CRLF,))
        return True

    def _open_sinks(self, length: int | None) -> UploadSinks:
        """`length` is the number of bytes that each server stores, if it is known."""
        sinks = [self._sink_of(exchange, length) for exchange in self.write.begin_body()]
        times = self.write.times
        return UploadSinks(
            sinks,
            self.write.quorum.quorum,
            times.lend_s,
            times.answer_s,
            lambda sink, _: self.write.replicas.failed(sink.exchange),
            is_seat_shared=self.write.seats is not None,
        )

    def _sink_of(self, exchange: BackendExchange, length: int | None) -> UploadSink:
        assert exchange.head is not None
        if length and self.window is not None and exchange.head.headers.get(SHARED_MEMORY) == self.window.address:
            return WindowSink(exchange, self.boundary, length, WINDOW_BYTES)
        return sink_of(exchange, self.boundary, length)

    def abandon(self) -> None:
        """Breaks off the upload to every server that lacks part of the body. Such a server keeps nothing."""
        self.write.abandon()
        if self._sinks is not None:
            self._sinks.close()


def _fill(body: RequestBody, block: memoryview) -> int:
    """Reads as much of a block as the client sends promptly. Returns the size, which is 0 at the end of the body.

    A slow client's bytes are forwarded after a second, so that the servers do not time out.
    """
    size = body.readinto(block)
    if not size:
        return 0
    hurry_s = green.monotonic() + _FILL_S
    while size < len(block) and green.monotonic() < hurry_s:
        more = body.readinto(block[size:])
        if not more:
            break
        size += more
    return size
