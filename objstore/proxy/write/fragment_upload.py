"""Streams an erasure-coded object to its servers, as Swift's PUT with two phases (wire/object_put.py).

    open     As in upload.py, but each slot stands for one fragment index.
    relay    Encodes each segment, and sends each server its fragment.
    finish   Sends the footers, and waits until a quorum has prepared its archive. It then commits on all servers.

The proxy holds one segment and its fragments in memory, whatever the size of the object.
"""

from collections.abc import Callable, Sequence

from objstore.core.errors import BodyTooLarge, ClientDisconnected
from objstore.core.http.headers import title
from objstore.core.policy import ErasureScheme
from objstore.erasure.encoder import EncodedFragment, Encoder
from objstore.erasure.layout import Layout
from objstore.http.body import RequestBody
from objstore.http.client.errors import PeerTimedOut
from objstore.http.protocol.framing import LAST_CHUNK, chunk, chunk_head
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import BackendExchange, wait_for_completed
from objstore.peers.sinks import Piece, UploadSink, UploadSinks
from objstore.proxy.write.fragment_write import archive_metadata, ignore_later_changes, listed_values
from objstore.proxy.write.replicated_write import FINAL_TIMEOUT_S, ReplicatedWrite
from objstore.proxy.write.upload import StreamedUpload
from objstore.runtime import green
from objstore.runtime.checksum import crc_text
from objstore.wire.object_put import CRC_FOOTER, commit_document, mime_epilogue, mime_preamble

KEEP_ALIVE_S = 5.0
"""While a slow client fills a segment, each server gets one withheld byte this often, so that it does not time out."""
_WITHHELD_BYTES = 80
_CRLF = b"\r\n"


class FragmentUpload(StreamedUpload):
    """The ObjectUpload of an erasure-coded policy. new_write returns a further write with the policy's quorum."""

    def __init__(
        self, write: ReplicatedWrite, boundary: str, scheme: ErasureScheme, new_write: Callable[[], ReplicatedWrite]
    ) -> None:
        super().__init__(write, boundary)
        self._scheme = scheme
        self._new_write = new_write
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

    def finish(self, footers: dict[str, str], *, is_promised: bool = False) -> int:
        """Prepares and commits the object. A promise is used up by the first step, so is_promised changes nothing."""
        write, sinks = self.write, self._sinks
        assert sinks is not None
        sinks.drop_ended()
        if not sinks.is_enough:
            return write.status
        shares = self._shares(sinks)
        footers = footers | self._timestamp_footer
        sinks.push(lambda sink: (self._ending(sink, footers | shares.get(sink.exchange.slot, {})), LAST_CHUNK))
        if not self._is_prepared(sinks):
            # The servers keep what they have prepared, and a read may still commit it.
            write.replicas.unanswered.update(sink.exchange.node for sink in sinks.live)
            return write.status
        sinks.push_to_all((chunk(commit_document(self.boundary)), LAST_CHUNK))
        self._finish_write(sinks, shares)
        ignore_later_changes(write)
        return write.status

    def _ending(self, sink: UploadSink, footers: dict[str, str]) -> bytes:
        encoder, index = self._encoder, sink.replica
        metadata = archive_metadata(self._scheme, index, encoder.etag, encoder.size)
        footers = footers | {title(name): value for name, value in metadata.items()}
        if sink.offers.crc:
            footers[CRC_FOOTER] = crc_text(encoder.archive_crcs[index])
        else:
            footers |= listed_values(encoder.etag, encoder.size, [*footers, *dict(sink.exchange.request.headers)])
        return chunk(mime_epilogue(self.boundary, footers, is_last=False))

    def _is_prepared(self, sinks: UploadSinks) -> bool:
        """Waits until a quorum has sent its second 100 Continue. Servers that respond otherwise leave `sinks`."""
        write, prepared = self.write, self._new_write()
        pending: dict[BackendExchange, UploadSink] = {sink.exchange: sink for sink in sinks.live}
        for exchange in pending:
            exchange.head = None
        deadline_s = green.monotonic() + max(write.times.answer_s, FINAL_TIMEOUT_S)
        while pending and not prepared.quorum.has_success:
            completed = wait_for_completed(list(pending), deadline_s)
            if not completed:
                for exchange in pending:
                    exchange.fail(PeerTimedOut("no second 100 Continue"))
            for exchange in completed or list(pending):
                sink = pending.pop(exchange)
                if exchange.head is not None and exchange.head.status == HTTPStatus.CONTINUE:
                    prepared.count_as_stored(exchange)
                else:
                    sinks.live.remove(sink)
                    write.record(exchange)
            if not sinks.is_enough:
                deadline_s = min(deadline_s, green.monotonic() + write.times.post_quorum_s)
        return prepared.quorum.has_success
