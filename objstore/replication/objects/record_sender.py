"""The sending side of an SSYNC session with records (core/wire/replication/records.py), for the packed objects of many
partitions.

The requested objects are read in the order of their positions on the drive, a frame at a time. The next frame is read
while the peer stores the previous one. As in any session (ssync_sender.py), a corrupt body is never sent.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from objstore.backend.peers.duplex import DuplexRequest, open_duplex
from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.core.errors import DeviceUnavailable
from objstore.core.wire.replication import records, ssync
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.core.wire.replication.ssync import BadLine, WantedParts
from objstore.core.wire.request import of_policy
from objstore.http.client.errors import PeerError
from objstore.http.status import HTTPStatus
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.ssync_sender import (
    CorruptBody,
    SsyncPartition,
    SsyncResult,
    SsyncSender,
    check_error,
    end_updates,
    expect,
    offer_line,
    send_object,
)
from objstore.ring.model import ReplicaLocation
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import ObjectReplica

BUSY = HTTPStatus.TOO_MANY_REQUESTS
"""The status of the failure that stands for :BUSY:."""
FRAME_RECORDS = 256
FRAME_BYTES = 5 << 19
"""A frame ends at either limit. The peer commits it as one batch, for which its clients' writes may have to wait.

The largest packed object still fits between this size and records.FRAME_BYTES_MAX.
"""

Offers = Mapping[str, Sequence[ObjectReplica]]
"""The objects to offer, by partition."""
_Request = tuple[str, ObjectReplica, WantedParts]
"""A partition, an offered object and the parts of it that the peer wants."""


@dataclass(slots=True)
class _Frame:
    """The result of one read.

    count: The number of objects that were visited.
    sent: The number of objects in `content`.
    others: The partition and hash of each object that must go through send_object(), which also quarantines a
    damaged one.
    """

    content: bytes
    count: int
    sent: int
    others: list[tuple[str, str]]


@dataclass(slots=True)
class RecordSession:
    """One session, which offers objects to a peer and sends those that it requests.

    source: The source of any of the partitions.
    holds_back: Selects requested objects that are not sent. They are collected in `held`.
    """

    source: DriveSource
    packed: PackedObjects
    offers: Offers
    holds_back: Callable[[ObjectReplica], bool]
    held: dict[str, list[ObjectReplica]] = field(default_factory=dict)

    def run(self, sender: SsyncSender, node: ReplicaLocation) -> SsyncResult:
        """Returns the result, whose `in_sync` is empty. Errors of the peer are returned, never raised."""
        headers, path = [of_policy(self.source.subject.policy_index), records.REQUESTED], f"/{next(iter(self.offers))}"
        try:
            session = open_duplex(sender.caller, node, ssync.METHOD, path, headers, sender.timeout_s)
        except PeerError as error:
            return SsyncResult(failure=NodeFailure.of_error(node, error))
        if isinstance(session, NodeFailure):
            return SsyncResult(failure=session)
        try:
            if not is_ready(session):
                return SsyncResult(failure=NodeFailure(f"{name_of(node)}: busy with other transfers", BUSY))
            wanted, pairs = self._exchange(session)
            session.send(ssync.encode(ssync.UPDATES_START))
            sent = self._send(session, wanted, pairs)
            end_updates(session)
        except BadLine as error:
            return SsyncResult(failure=NodeFailure.of_lie(node, str(error)))
        except (PeerError, OSError, DeviceUnavailable, CorruptBody, ssync.LineBreak) as error:
            return SsyncResult(sent_bytes=session.sent, failure=NodeFailure.of_error(node, error))
        finally:
            session.close()
        return SsyncResult(sent=sent, sent_bytes=session.sent)

    def _exchange(self, session: DuplexRequest) -> tuple[Mapping[str, WantedParts], list[tuple[str, str]]]:
        """Returns the peer's requests by hash, and the partition and hash of each object to send."""
        wanted, pairs = {}, []
        for partition, replica, parts in _requested(session, self.offers):
            if self.holds_back(replica):
                self.held.setdefault(partition, []).append(replica)
            else:
                wanted[replica.hash_hex] = parts
                pairs.append((partition, replica.hash_hex))
        return wanted, pairs

    def _send(self, session: DuplexRequest, wanted: Mapping[str, WantedParts], pairs: list[tuple[str, str]]) -> int:
        """Returns the number of objects sent."""
        source = self.source
        ordered = source.threads.read(source.device, self.packed.in_storage_order, pairs) if pairs else []
        others = sorted(set(pairs) - set(ordered)) if len(ordered) < len(pairs) else []
        sent = done = 0
        while done < len(ordered):
            some = ordered[done : done + FRAME_RECORDS]
            frame = source.threads.read(source.device, _read_frame, self.packed, some, wanted)
            send_frame(session, frame.content, source)
            done, sent = done + frame.count, sent + frame.sent
            others += frame.others
        for partition, hash_hex in others:
            session.send(ssync.encode(records.PARTITION + partition))
            subject = SsyncPartition(source.subject.policy_index, partition)
            sent += send_object(session, wanted[hash_hex], replace(source, subject=subject))
        return sent


def is_ready(session: DuplexRequest) -> bool:
    """Waits until the peer has reserved its drive, or reports that it is busy. Raises BadLine or PeerError."""
    line = session.read_line() or session.read_line()  # The response begins with an empty line.
    if line not in (records.READY, records.BUSY):
        check_error(line)
        raise BadLine(f"expected {records.READY} or {records.BUSY}, got {line[:80]!r}")
    return line == records.READY


def _requested(session: DuplexRequest, offers: Offers) -> Iterator[_Request]:
    """Sends the offers, and yields the peer's requests. Raises BadLine or PeerError."""
    lines = {partition: [(each.hash_hex, offer_line(each)) for each in some] for partition, some in offers.items()}
    offered = {each.hash_hex: (partition, each) for partition, replicas in offers.items() for each in replicas}
    return ((*offered[parts.hash_hex], parts) for parts in exchange_record_offers(session, lines))


def exchange_record_offers(
    session: DuplexRequest, offers: Mapping[str, Sequence[tuple[str, str]]]
) -> Iterator[WantedParts]:
    """Works like _requested(), given pairs of a hash and its offer by partition."""
    lines = [
        (partition, pairs[first : first + records.OFFERS_PER_LINE])
        for partition, pairs in offers.items()
        for first in range(0, len(pairs), records.OFFERS_PER_LINE)
    ]
    session.send(ssync.encode(ssync.MISSING_START))
    for partition, pairs in lines:
        session.send(ssync.encode(records.encode_offers(partition, [offer for _, offer in pairs])))
    session.send(ssync.encode(ssync.MISSING_END))
    expect(session, ssync.MISSING_START)
    for _, pairs in lines:
        yield from filter(None, records.parse_wanted(session.read_line(), [hash_hex for hash_hex, _ in pairs]))
    expect(session, ssync.MISSING_END)


def send_frame(session: DuplexRequest, content: bytes, source: DriveSource) -> None:
    if content:
        session.send(ssync.encode(f"{records.RECORDS}{len(content)}"))
    rest = memoryview(content)
    while rest:
        count = len(rest) if source.throttle is None else source.throttle.take(len(rest))
        session.send(rest[:count])
        session.flush()
        rest = rest[count:]


def _read_frame(packed: PackedObjects, objects: Sequence[tuple[str, str]], wanted: Mapping[str, WantedParts]) -> _Frame:
    """Reads the leading objects until a frame is full. Runs in a thread of the drive."""
    frame, pieces, size_bytes = _Frame(b"", 0, 0, []), [], 0
    for (partition, hash_hex), found in zip(objects, packed.read(objects), strict=True):
        frame.count += 1
        encoded = None if found is None else encode_wanted(found, wanted[hash_hex])
        if encoded is None or size_bytes + len(encoded) > records.FRAME_BYTES_MAX:
            frame.others.append((partition, hash_hex))
            continue
        pieces.append(encoded)
        frame.sent += bool(encoded)
        size_bytes += len(encoded)
        if size_bytes >= FRAME_BYTES:
            break
    frame.content = b"".join(pieces)
    return frame


def encode_wanted(found: Sequence[ReplicatedRecord], wanted: WantedParts) -> bytes | None:
    """Returns the wanted records of an object, or None if one exceeds their format."""
    encoded = b""
    for record in found:
        if record.method == "DELETE" or (wanted.data if record.method == "PUT" else wanted.meta):
            if (piece := record.encode()) is None:
                return None
            encoded += piece
    return encoded
