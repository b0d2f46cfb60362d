"""Sends a large body ahead of its write, so that the write takes the way of a small one (core/wire/staging.py).

    open     A StreamedUpload finds the servers.
    relay    It sends them the body, or its fragments.
    stage    The proxy ends the body, and waits until it is on the drives.
    close    The proxy releases the body when the last attempt of the write has ended.

The write goes only to the drives that have the body. It gets its timestamp after the transfer, and can be repeated.
"""

from collections.abc import Sequence
from typing import NamedTuple

from objstore.backend.peers.exchange import BackendExchange, BackendRequest, wait_for_completed
from objstore.backend.peers.sinks import Piece, UploadSink, UploadSinks
from objstore.core.wire.object_put import CRC_FOOTER, Framing, commit_document, mime_epilogue
from objstore.core.wire.staging import METHOD, StagedBody
from objstore.http.client.errors import PeerBroken, PeerTimedOut
from objstore.http.protocol.framing import LAST_CHUNK, chunk
from objstore.http.status import HTTPStatus
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.write.replicated_write import FINAL_TIMEOUT_S
from objstore.proxy.server.write.update_targets import Headers, RequestPlan
from objstore.proxy.server.write.upload import StreamedUpload
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.checksum import crc_text


class StagedObject(NamedTuple):
    """An object whose body is on the drives.

    holders: The drive of each slot, or None if it has none.
    bodies: What the drive of each slot has. The source of a moving replica has the body of its destination.
    """

    size: int
    holders: Sequence[ReplicaLocation | None]
    bodies: Sequence[StagedBody]

    def candidates(self) -> WriteCandidates:
        return WriteCandidates(list(self.holders), iter(()), ())


def staging_plan(path: str, headers: Headers, framing: Framing) -> RequestPlan:
    request = BackendRequest(METHOD, path, [*headers, *framing.headers()])
    return lambda servers: [request] * len(servers)


class StagedUpload:
    """An upload that was opened with a staging_plan(). Call stage() after its relay(), and close() in any case."""

    def __init__(self, upload: StreamedUpload) -> None:
        self.upload = upload
        self._staged: UploadSinks | None = None

    def stage(self) -> StagedObject | None:
        """Returns None if too few drives have the body."""
        upload, sinks = self.upload, self.upload.sinks
        bodies = [StagedBody(upload.boundary, *each) for each in upload.sent_bodies()]

        def ending(sink: UploadSink) -> Sequence[Piece]:
            footers = {CRC_FOOTER: crc_text(bodies[sink.replica].crc)}
            return chunk(mime_epilogue(upload.boundary, footers)), LAST_CHUNK

        sinks.drop_ended()
        sinks.push(ending)
        self._await_drives(sinks)
        self._staged = sinks
        if not upload.write.has_quorum_of(sink.exchange for sink in sinks.live):
            return None
        holders = {sink.exchange.slot: sink.exchange.node for sink in sinks.live}
        count = max(len(bodies), max(holders) + 1)
        return StagedObject(upload.size, [holders.get(slot) for slot in range(count)], bodies)

    def _await_drives(self, sinks: UploadSinks) -> None:
        """Waits for the second 100 Continue of each server. After a quorum, the rest get the time of a stalled sink."""
        write = self.upload.write
        pending: dict[BackendExchange, UploadSink] = {sink.exchange: sink for sink in sinks.live}
        for exchange in pending:
            exchange.head = None
        deadline_s = green.monotonic() + max(write.times.answer_s, FINAL_TIMEOUT_S)
        while pending and sinks.is_enough:
            completed = wait_for_completed(list(pending), deadline_s)
            for exchange in completed or list(pending):
                sink, head = pending.pop(exchange), exchange.head
                if head is None:
                    exchange.fail(exchange.failure or PeerTimedOut("the body is not on the drive in time"))
                elif head.status == HTTPStatus.CONTINUE:
                    continue
                elif head.status < HTTPStatus.INTERNAL_SERVER_ERROR:
                    exchange.fail(PeerBroken(f"responded with {head.status} to the end of the body"))
                sinks.live.remove(sink)
                write.record(exchange)
            if write.has_quorum_of(sink.exchange for sink in sinks.live if sink.exchange not in pending):
                deadline_s = min(deadline_s, green.monotonic() + max(write.times.lend_s, write.times.post_quorum_s))

    def close(self) -> None:
        """Releases the body. The servers respond only so that their connections can be used again."""
        sinks = self._staged
        try:
            if sinks is not None and sinks.is_enough:
                sinks.push_to_all((chunk(commit_document(self.upload.boundary)), LAST_CHUNK))
                self._await_release(sinks)
        finally:
            self.upload.abandon()

    def _await_release(self, sinks: UploadSinks) -> None:
        pending = {sink.exchange: sink for sink in sinks.live}
        for exchange in pending:
            exchange.connection.mark_request_whole()
            exchange.expect_final()
        deadline_s = green.monotonic() + self.upload.write.times.post_quorum_s
        while completed := wait_for_completed(list(pending), deadline_s):
            for exchange in completed:
                sinks.live.remove(pending.pop(exchange))
                exchange.discard()
