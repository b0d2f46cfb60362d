"""Streams an erasure-coded object to its servers, as upload.py does with a replicated one.

Each slot stands for one fragment index. The relay encodes each segment, and sends each server its fragment.
The proxy holds one segment and its fragments in memory, whatever the size of the object.
"""

from collections.abc import Sequence

from objstore.backend.peers.sinks import Piece, UploadSink, UploadSinks
from objstore.core.errors import BodyTooLarge, ClientDisconnected
from objstore.core.policy import ErasureScheme
from objstore.core.wire.object_put import mime_preamble
from objstore.http.body import RequestBody
from objstore.http.protocol.framing import chunk, chunk_head
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.upload import StreamedUpload
from objstore.runtime import green
from objstore.storage.erasure.encoder import EncodedFragment, Encoder
from objstore.storage.erasure.layout import Layout

KEEP_ALIVE_S = 5.0
"""While a slow client fills a segment, each server gets one withheld byte this often, so that it does not time out."""
_WITHHELD_BYTES = 80
_CRLF = b"\r\n"


class FragmentUpload(StreamedUpload):
    """The upload of an object in an erasure-coded policy."""

    def __init__(self, write: ReplicatedWrite, boundary: str, scheme: ErasureScheme) -> None:
        super().__init__(write, boundary)
        self._scheme = scheme
        self._encoder = Encoder(scheme, reuses_parity=True)
        self._withheld: dict[UploadSink, bytes] = {}

    @property
    def etag(self) -> str:
        return self._encoder.etag

    @property
    def size(self) -> int:
        return self._encoder.size

    def sent_bodies(self) -> list[tuple[int, int]]:
        archive_size = Layout(self._scheme, self.size).archive_size
        return [(archive_size, crc) for crc in self._encoder.archive_crcs]

    def relay(self, body: RequestBody, limit_bytes: int, length: int | None = None) -> bool:
        archive_size = Layout(self._scheme, length).archive_size if length else None
        sinks, encoder = self._open_sinks(archive_size), self._encoder
        self._sinks = sinks
        before = chunk(mime_preamble(self.boundary)) + (chunk_head(archive_size) if archive_size else b"")
        self._withheld = {sink: b"" if sink.frames_object else before for sink in sinks.live}
        segment_size = self._scheme.segment_size
        block = memoryview(bytearray(segment_size if length is None else min(segment_size, max(length, 1))))
        most = limit_bytes if length is None else min(length, limit_bytes)
        while sinks.is_enough and (size := self._fill(sinks, body, block)):
            if encoder.size + size > most:
                raise BodyTooLarge(most)
            if length is not None and size < min(segment_size, length - encoder.size):
                break
            self._send(sinks, encoder.encode(block[:size]), is_chunked=length is None)
            green.sleep(0)  # A client that sends faster than the proxy encodes would starve all other green threads.
        if sinks.is_enough and length and encoder.size < length:
            raise ClientDisconnected(f"the body ended after {encoder.size} of {length} bytes")
        sinks.push(lambda sink: () if sink.frames_object else (self._withheld[sink] + _CRLF * bool(length),))
        return sinks.is_enough

    def _fill(self, sinks: UploadSinks, body: RequestBody, block: memoryview) -> int:
        """Reads a whole segment, or the rest of the body, and returns its size."""
        size, due_s = 0, green.monotonic() + KEEP_ALIVE_S
        while size < len(block) and (count := body.readinto(block[size:])):
            size += count
            if green.monotonic() >= due_s:
                sinks.push(self._next_withheld)
                due_s = green.monotonic() + KEEP_ALIVE_S
        return size

    def _next_withheld(self, sink: UploadSink) -> Sequence[Piece]:
        withheld = self._withheld[sink]
        self._withheld[sink] = withheld[1:]
        return (withheld[:1],) if withheld else ()

    def _send(self, sinks: UploadSinks, fragments: Sequence[EncodedFragment], *, is_chunked: bool) -> None:
        def pieces(sink: UploadSink) -> Sequence[Piece]:
            header, payload = fragments[sink.replica]
            if sink.frames_object:
                return header, payload
            head = chunk_head(len(header) + len(payload)) if is_chunked else b""
            before = self._withheld[sink] + head + header
            self._withheld[sink] = bytes(payload[-_WITHHELD_BYTES:]) + _CRLF * is_chunked
            sent = payload[:-_WITHHELD_BYTES]
            return [before, sent] if sent else [before]

        sinks.push(pieces)
