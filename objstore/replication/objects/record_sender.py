"""The sending side of an SSYNC session with records (wire/replication/records.py), for the packed objects of many
partitions.

The requested objects are read in the order of their positions on the drive, a frame at a time. The next frame is read
while the peer stores the previous one. As in any session (ssync_sender.py), a corrupt body is never sent.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from objstore.core.errors import DeviceUnavailable
from objstore.http.client.api import PeerError
from objstore.peers.duplex import DuplexRequest, open_duplex
from objstore.peers.failure import NodeFailure
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.ssync_sender import (
    CorruptBody,
    SsyncPartition,
    SsyncResult,
    SsyncSender,
    end_updates,
    exchange_offers,
    send_object,
)
from objstore.ring.model import ReplicaLocation
from objstore.runtime.checksum import crc32c, parse_crc
from objstore.storage.engine import CRC_HEADER, TIMESTAMP, StoredPartition
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import DamagedObject, ObjectReplica, OpenReplica
from objstore.wire.replication import records, ssync
from objstore.wire.replication.records import Record
from objstore.wire.replication.ssync import BadLine, Offer, WantedParts
from objstore.wire.request import of_policy

FRAME_RECORDS = 256
FRAME_BYTES = 1 << 20
"""A frame ends at either limit. The peer commits it as one batch, for which its clients' writes may have to wait."""

Offers = Mapping[str, Sequence[ObjectReplica]]
"""The objects to offer, by partition."""


@dataclass(slots=True)
class _Frame:
    """The result of one read.

    count: The number of objects that were visited.
    sent: The number of objects in `content`.
    others: The partition and hash of each object that is damaged or does not fit into a record.
    """

    content: bytes
    count: int
    sent: int
    others: list[tuple[str, str]]


def send_records(
    sender: SsyncSender, node: ReplicaLocation, offers: Offers, source: DriveSource, packed: PackedObjects
) -> SsyncResult | None:
    """Offers objects to a peer, and sends those that it requests. Errors of the peer are returned, never raised.

    Returns None if the peer does not support records. The result's `in_sync` is empty.

    source: The source of any of the partitions.
    """
    headers = [of_policy(source.subject.policy_index), records.REQUESTED]
    try:
        session = open_duplex(sender.caller, node, ssync.METHOD, f"/{next(iter(offers))}", headers, sender.timeout_s)
    except PeerError as error:
        return SsyncResult(failure=NodeFailure.of_error(node, error))
    if isinstance(session, NodeFailure):
        return SsyncResult(failure=session)
    is_supported = records.HEADER in session.headers
    try:
        sent = _run_session(session, offers if is_supported else {}, source, packed)
    except BadLine as error:
        return SsyncResult(failure=NodeFailure.of_lie(node, str(error)))
    except (PeerError, OSError, DeviceUnavailable, CorruptBody, ssync.LineBreak) as error:
        return SsyncResult(sent_bytes=session.sent, failure=NodeFailure.of_error(node, error))
    finally:
        session.close()
    return SsyncResult(sent=sent, sent_bytes=session.sent) if is_supported else None


def _run_session(session: DuplexRequest, offers: Offers, source: DriveSource, packed: PackedObjects) -> int:
    lines = []
    for partition, replicas in offers.items():
        lines.append(records.PARTITION + partition)
        lines += [Offer(replica.hash_hex, *replica.times).line() for replica in replicas]
    partition_of = {replica.hash_hex: partition for partition, replicas in offers.items() for replica in replicas}
    wanted = exchange_offers(session, lines, partition_of)
    session.send(ssync.encode(ssync.UPDATES_START))
    pairs = [(partition_of[hash_hex], hash_hex) for hash_hex in wanted]
    ordered = source.threads.read(source.device, packed.in_storage_order, pairs) if pairs else []
    others = sorted(set(pairs) - set(ordered))  # A large object has replaced these since they were offered.
    sent = done = 0
    while done < len(ordered):
        frame = source.threads.read(source.device, _read_frame, source, ordered[done : done + FRAME_RECORDS], wanted)
        _send_frame(session, frame.content, source)
        done, sent = done + frame.count, sent + frame.sent
        others += frame.others
    for partition, hash_hex in others:
        session.send(ssync.encode(records.PARTITION + partition))
        subject = SsyncPartition(source.subject.policy_index, partition)
        sent += send_object(session, wanted[hash_hex], replace(source, subject=subject))
    end_updates(session)
    return sent


def _send_frame(session: DuplexRequest, content: bytes, source: DriveSource) -> None:
    if content:
        session.send(ssync.encode(f"{records.RECORDS}{len(content)}"))
    rest = memoryview(content)
    while rest:
        count = len(rest) if source.throttle is None else source.throttle.take(len(rest))
        session.send(rest[:count])
        session.flush()
        rest = rest[count:]


def _read_frame(source: DriveSource, objects: Sequence[tuple[str, str]], wanted: Mapping[str, WantedParts]) -> _Frame:
    """Reads the leading objects until a frame is full. Runs in a thread of the drive."""
    frame, pieces, size_bytes = _Frame(b"", 0, 0, []), [], 0
    handles: dict[str, StoredPartition] = {}
    for partition, hash_hex in objects:
        if partition not in handles:
            handles[partition] = source.engine.partition(source.device, source.subject.policy_index, partition)
        frame.count += 1
        encoded = _encoded(handles[partition], int(partition), wanted[hash_hex])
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


def _encoded(stored: StoredPartition, partition: int, wanted: WantedParts) -> bytes | None:
    """Returns an object's records, or b"" if it no longer exists.

    Returns None for an object that must go through send_object(), which also quarantines a damaged one.
    """
    try:
        opened = stored.open_replica(wanted.hash_hex)
    except DamagedObject:
        return None
    if opened is None:
        return b""
    try:
        found = _records(opened, partition, wanted)
    finally:
        opened.close()
    if found is None:
        return None
    encoded = [piece for record in found if (piece := record.encode()) is not None]
    return b"".join(encoded) if len(encoded) == len(found) else None


def _records(opened: OpenReplica, partition: int, wanted: WantedParts) -> list[Record] | None:
    times = opened.times
    if opened.data is None or opened.body is None:
        return [Record(partition, "DELETE", opened.name, {TIMESTAMP: times.data.internal})]
    found = []
    if wanted.data:
        if opened.size > records.BODY_BYTES_MAX:
            return None
        body = opened.body.pread(opened.size, 0)
        if len(body) != opened.size or parse_crc(opened.data.get(CRC_HEADER)) not in (None, crc32c(body)):
            return None
        found.append(Record(partition, "PUT", opened.name, {**opened.data, TIMESTAMP: times.data.internal}, body))
    if wanted.meta and opened.meta is not None and times.meta is not None:
        found.append(Record(partition, "POST", opened.name, {**opened.meta, TIMESTAMP: times.meta.internal}))
    return found
