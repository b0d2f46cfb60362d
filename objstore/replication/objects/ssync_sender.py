"""The sending side of ssync: one session with one peer about some objects of a partition.

The sender validates everything that the peer sends. The peer may request only objects that were offered, and each only
once. A protocol error or a timeout ends the session as a failure. Bodies are verified against their CRC32C while they
are sent, so that a corrupt replica is never propagated. See doc/formats/replication.md.
"""

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from objstore.backend.peers.duplex import DuplexRequest, open_duplex
from objstore.backend.peers.exchange import BackendCaller
from objstore.backend.peers.failure import NodeFailure
from objstore.core.errors import DeviceUnavailable
from objstore.core.wire.replication import ssync
from objstore.core.wire.replication.ssync import BadLine, Offer, Purpose, WantedParts, encode_head
from objstore.core.wire.request import of_policy
from objstore.http.client.errors import BadResponse, PeerError
from objstore.ring.model import ReplicaLocation
from objstore.runtime.checksum import EMPTY, crc32c, parse_crc
from objstore.storage.engine import CONTENT_LENGTH, CRC_HEADER
from objstore.storage.replicas import ObjectReplica, OpenReplica

BLOCK_BYTES = 1 << 20


class SsyncSource(Protocol):
    """The files of the partition that is being sent. All methods yield to other green threads while they wait."""

    def open(self, hash_hex: str) -> OpenReplica | None:
        """Opens an object. Returns None if it no longer exists, or was found corrupt and quarantined."""

    def read(self, opened: OpenReplica, count: int, offset: int) -> bytes | memoryview:
        """Reads at most BLOCK_BYTES of the body. The result is valid until the next read. Raises OSError."""

    def close(self, opened: OpenReplica) -> None:
        """Closes an object that open() returned."""

    def damaged(self, opened: OpenReplica) -> None:
        """Quarantines an object whose body is corrupt."""


@dataclass(frozen=True, slots=True)
class SsyncPartition:
    """The partition that a session covers."""

    policy_index: int
    partition: str


@dataclass(frozen=True, slots=True)
class SsyncResult:
    """The result of a session.

    in_sync: The hashes of the offered objects that the peer did not request, because it has the same or a newer
    version.
    sent: The number of objects sent.
    failure: The reason if the session did not complete. The peer then may or may not have stored what was sent.
    """

    in_sync: frozenset[str] = frozenset()
    sent: int = 0
    sent_bytes: int = 0
    failure: NodeFailure | None = None


class CorruptBody(Exception):
    """The body does not match its metadata."""


@dataclass(frozen=True, slots=True)
class SsyncSender:
    """A client for ssync sessions.

    timeout_s: The timeout of each wait for the peer.
    confirm_timeout_s: The timeout in confirming sessions, in which the peer opens and syncs files before it responds.
    """

    caller: BackendCaller
    timeout_s: float
    confirm_timeout_s: float

    def synchronise(
        self,
        node: ReplicaLocation,
        subject: SsyncPartition,
        replicas: Sequence[ObjectReplica],
        source: SsyncSource,
        *,
        is_confirming: bool = False,
        is_urgent: bool = False,
        sends: bool = True,
    ) -> SsyncResult:
        """Offers objects to a peer, and sends those that it requests. Errors of the peer are returned, never raised.

        is_confirming, is_urgent: See wire.ssync.Purpose.
        sends: If False, the objects are offered but not sent.
        """
        headers = [
            of_policy(subject.policy_index),
            *Purpose(is_confirming, is_urgent).headers(),
        ]
        try:
            timeout_s = self.confirm_timeout_s if is_confirming else self.timeout_s
            found = open_duplex(self.caller, node, ssync.METHOD, f"/{subject.partition}", headers, timeout_s)
        except PeerError as error:
            return SsyncResult(failure=NodeFailure.of_error(node, error))
        if isinstance(found, NodeFailure):
            return SsyncResult(failure=found)
        try:
            return _run_session(node, found, replicas, source if sends else None)
        finally:
            found.close()


def offer_line(replica: ObjectReplica) -> str:
    return Offer(replica.hash_hex, *replica.times, is_deleted=replica.is_deleted).line()


def _run_session(
    node: ReplicaLocation, session: DuplexRequest, replicas: Sequence[ObjectReplica], source: SsyncSource | None
) -> SsyncResult:
    in_sync: frozenset[str] = frozenset()
    sent = 0
    try:
        offers = [offer_line(replica) for replica in replicas]
        wanted = exchange_offers(session, offers, {replica.hash_hex for replica in replicas})
        in_sync = frozenset(replica.hash_hex for replica in replicas if replica.hash_hex not in wanted)
        session.send(ssync.encode(ssync.UPDATES_START))
        for each in wanted.values() if source is not None else ():
            assert source is not None
            sent += send_object(session, each, source)
        end_updates(session)
    except BadLine as error:
        return SsyncResult(failure=NodeFailure.of_lie(node, str(error)))
    except (PeerError, OSError, DeviceUnavailable, CorruptBody, ssync.LineBreak) as error:
        return SsyncResult(in_sync, sent, session.sent, NodeFailure.of_error(node, error))
    return SsyncResult(in_sync, sent, session.sent)


def exchange_offers(
    session: DuplexRequest, offers: Sequence[str], offered: Container[str]
) -> Mapping[str, WantedParts]:
    """Sends the lines that offer these hashes, and returns the peer's requests by hash. Raises BadLine or PeerError."""
    session.send(ssync.encode(ssync.MISSING_START, *offers, ssync.MISSING_END))
    expect(session, ssync.MISSING_START)
    wanted: dict[str, WantedParts] = {}
    while (line := session.read_line()) != ssync.MISSING_END:
        check_error(line)
        each = WantedParts.parse(line)
        if each.hash_hex not in offered or each.hash_hex in wanted:
            raise BadLine(f"the peer requested {each.hash_hex}, which was not offered or was already requested")
        wanted[each.hash_hex] = each
    return wanted


def end_updates(session: DuplexRequest) -> None:
    """Ends a session, and waits until the peer has stored everything. Raises BadLine or PeerError."""
    session.send(ssync.encode(ssync.UPDATES_END))
    expect(session, ssync.UPDATES_START)
    expect(session, ssync.UPDATES_END)
    session.end()


def send_object(session: DuplexRequest, wanted: WantedParts, source: SsyncSource) -> int:
    """Sends the current version of one object. Returns 1, or 0 if the object no longer exists."""
    opened = source.open(wanted.hash_hex)
    if opened is None:
        return 0
    try:
        if opened.data is None:
            session.send(encode_head("DELETE", opened.name, {"x-timestamp": opened.times.data.internal}))
            return 1
        if wanted.data:
            headers = {**opened.data, "x-timestamp": opened.times.data.internal, CONTENT_LENGTH: str(opened.size)}
            session.send(encode_head("PUT", opened.name, headers))
            _send_body(session, opened, source)
        if wanted.meta and opened.meta is not None and opened.times.meta is not None:
            headers = {**opened.meta, "x-timestamp": opened.times.meta.internal}
            session.send(encode_head("POST", opened.name, headers))
        return 1
    finally:
        source.close(opened)


def _send_body(session: DuplexRequest, opened: OpenReplica, source: SsyncSource) -> None:
    assert opened.data is not None, "there is a body"
    stated, crc = parse_crc(opened.data.get(CRC_HEADER)), EMPTY
    offset = 0
    while offset < opened.size:
        data = source.read(opened, min(BLOCK_BYTES, opened.size - offset), offset)
        if not data:
            source.damaged(opened)
            raise CorruptBody(f"{opened.name!r}: the body ends {opened.size - offset} bytes early")
        offset += len(data)
        crc = crc32c(data, crc)
        if offset == opened.size and stated is not None and crc != stated:
            source.damaged(opened)  # The last block is withheld, so the peer discards the object.
            raise CorruptBody(f"{opened.name!r}: CRC32C of the body is {crc:08x}, expected {stated:08x}")
        session.send(data)


def expect(session: DuplexRequest, expected: str) -> None:
    """Reads a line. Raises BadLine or PeerError unless it is this one."""
    line = session.read_line()
    if not line:  # The response begins with an empty line.
        line = session.read_line()
    if line != expected:
        check_error(line)
        raise BadLine(f"expected {expected}, got {line[:80]!r}")


def check_error(line: str) -> None:
    """Raises PeerError if the line reports an error."""
    if line.startswith(ssync.ERROR):
        raise BadResponse(f"the peer reported {line[:200]!r}")
