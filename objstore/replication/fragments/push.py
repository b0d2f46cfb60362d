"""Pushes fragments, commits, tombstones and POSTs to one member of a partition, by SSYNC.

Everything is offered first, so a fragment is read or rebuilt only if the member still lacks it. The offer of a
committed version commits it on a member that has it prepared. Small fragments travel as records
(core/wire/replication/records.py), whose sources are read in bulk too. All others are ordinary subrequests. A session
with records may cover many partitions. One that confirms or is urgent has none.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from objstore.backend.consistency.quorum import fragment_read_quorum
from objstore.backend.peers.duplex import DuplexRequest, open_duplex
from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.backend.peers.fragment_calls import FragmentCalls
from objstore.core.errors import DeviceUnavailable
from objstore.core.http.headers import title
from objstore.core.policy import ErasureScheme
from objstore.core.wire.fragments import FRAGMENT_INDEX, NO_COMMIT, SSYNC_INDEX, Fragment
from objstore.core.wire.replication import records, ssync
from objstore.core.wire.replication.fragments import RECORDS_MAX, Holding
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.core.wire.replication.ssync import BadLine, Offer, Purpose, WantedParts
from objstore.core.wire.request import of_policy
from objstore.http.client.errors import PeerError
from objstore.replication.fragments.local import LocalFragments
from objstore.replication.fragments.plan import index_of
from objstore.replication.fragments.rebuild import CannotRebuild, rebuilt_record
from objstore.replication.fragments.source import FragmentSource
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.record_sender import (
    BUSY,
    FRAME_BYTES,
    encode_wanted,
    exchange_record_offers,
    is_ready,
    send_frame,
)
from objstore.replication.objects.ssync_sender import (
    CorruptBody,
    SsyncSender,
    SsyncSource,
    end_updates,
    exchange_offers,
    send_object,
)
from objstore.ring.model import ReplicaLocation
from objstore.storage.erasure.header import BadFragment

REBUILT, COPIED, BYTES = "rebuilt", "copied", "bytes"
_BUSY_ATTEMPTS = 20
_OPENED_AHEAD, _AHEAD_BELOW_BYTES = 3, 32 << 20
"""So many objects are opened while one below this size is sent, because the seeks on k drives take as long as that."""


class Delivery(NamedTuple):
    """One object to push.

    holding: What the local drive has of it.
    fragment: The local fragment to copy or to rebuild from. None stands for the tombstone.
    sources: The other members that may have fragments of that version, in the order in which they are tried.
    place: Its partition and the member's fragment index there, if they may differ from those of the push.
    """

    hash_hex: str
    holding: Holding
    fragment: Fragment | None
    sources: Sequence[ReplicaLocation] = ()
    place: tuple[int, int] | None = None

    def offer(self, index: int) -> str:
        versions, typed = self.holding
        if self.fragment is None:
            return Offer(self.hash_hex, versions.times.data, is_deleted=True).line()
        timestamp, _, is_committed = self.fragment
        posted = versions.posted if is_committed else None
        return Offer(self.hash_hex, timestamp, posted, typed if typed.is_set() else None, is_committed, index).line()


@dataclass(slots=True)
class PushOutcome:
    """The result of a push.

    present: The hashes that the member did not request, because it has the same or something newer.
    sent: The hashes that it has stored.
    problems: Why single objects could not be sent.
    failure: Why the push as a whole has ended early.
    rebuilt: The hashes in `sent` whose fragment existed nowhere.
    """

    present: set[str] = field(default_factory=set)
    sent: set[str] = field(default_factory=set)
    counts: Counter[str] = field(default_factory=Counter)
    problems: list[str] = field(default_factory=list)
    failure: NodeFailure | None = None
    rebuilt: set[str] = field(default_factory=set)


class _BrokenObject(Exception):
    """An object has failed in mid-body, which ends its session."""


def _unguarded(source: SsyncSource) -> SsyncSource:
    return source


@dataclass(frozen=True, slots=True)
class FragmentPush:
    """Pushes from a drive to one member. Errors of the member are returned, never raised.

    guard: Wraps the source of each object that is sent as a subrequest.
    """

    scheme: ErasureScheme
    sender: SsyncSender
    calls: FragmentCalls
    drive: DriveSource
    node: ReplicaLocation
    guard: Callable[[SsyncSource], SsyncSource] = _unguarded

    def deliver(self, deliveries: Sequence[Delivery], purpose: Purpose | None = None) -> PushOutcome:
        """Offers objects with different hashes, and sends those that the member requests.

        A confirming push sends nothing. An object that fails in mid-body does not keep the others from being sent.
        """
        outcome, waiting, attempts = PushOutcome(), {each.hash_hex: each for each in deliveries}, 0
        while waiting:
            try:
                outcome.failure = self._run_session(waiting, purpose or Purpose(), outcome)
            except _BrokenObject as error:
                outcome.problems.append(str(error))
                continue
            attempts += outcome.failure is not None
            if outcome.failure is not None and (outcome.failure.status != BUSY or attempts >= _BUSY_ATTEMPTS):
                break
        return outcome

    def _run_session(self, waiting: dict[str, Delivery], purpose: Purpose, outcome: PushOutcome) -> NodeFailure | None:
        """Runs one session, and removes from `waiting` what is done or cannot be sent. Raises _BrokenObject."""
        sender, (partition, index) = self.sender, self._place(next(iter(waiting.values())))
        headers = [of_policy(self.drive.subject.policy_index), (title(SSYNC_INDEX), str(index)), *purpose.headers()]
        has_records = not any(purpose)
        headers += [records.REQUESTED] if has_records else []
        timeout_s = sender.timeout_s if purpose.is_urgent else sender.confirm_timeout_s
        try:
            session = open_duplex(sender.caller, self.node, ssync.METHOD, f"/{partition}", headers, timeout_s)
        except PeerError as error:
            return NodeFailure.of_error(self.node, error)
        if isinstance(session, NodeFailure):
            return session
        try:
            if has_records and not is_ready(session):
                return NodeFailure(f"{name_of(self.node)}: busy with other transfers", BUSY)
            covered = [each for each in waiting.values() if has_records or self._place(each)[0] == partition]
            wanted = self._exchange(session, covered, outcome, has_records)
            session.send(ssync.encode(ssync.UPDATES_START))
            sent = [] if purpose.is_confirming else self._send(session, wanted, waiting, outcome, has_records)
            end_updates(session)
        except BadLine as error:
            return NodeFailure.of_lie(self.node, str(error))
        except (PeerError, OSError, DeviceUnavailable) as error:
            return NodeFailure.of_error(self.node, error)
        finally:
            outcome.counts[BYTES] += session.sent
            session.close()
        outcome.sent.update(sent)
        for each in (waiting[hash_hex] for hash_hex in sent if wanted[hash_hex].data):
            if each.fragment is not None and each.fragment.index == self._place(each)[1]:
                outcome.counts[COPIED] += 1
            elif each.fragment is not None:
                outcome.counts[REBUILT] += 1
                outcome.rebuilt.add(each.hash_hex)
        for each in covered:
            waiting.pop(each.hash_hex, None)
        return None

    def _place(self, delivery: Delivery) -> tuple[int, int]:
        return delivery.place or (int(self.drive.subject.partition), index_of(self.node))

    def _exchange(
        self, session: DuplexRequest, deliveries: Sequence[Delivery], outcome: PushOutcome, has_records: bool
    ) -> Mapping[str, WantedParts]:
        lines, offers = defaultdict[str, list[tuple[str, str]]](list), {}
        for each in deliveries:
            partition, index = self._place(each)
            offers[each.hash_hex] = each.offer(index)
            lines[str(partition)].append((each.hash_hex, offers[each.hash_hex]))
        if has_records:
            wanted: Mapping[str, WantedParts] = {each.hash_hex: each for each in exchange_record_offers(session, lines)}
        else:
            wanted = exchange_offers(session, list(offers.values()), offers)
        outcome.present |= offers.keys() - wanted.keys()
        return wanted

    def _send(
        self,
        session: DuplexRequest,
        wanted: Mapping[str, WantedParts],
        waiting: dict[str, Delivery],
        outcome: PushOutcome,
        has_records: bool,
    ) -> list[str]:
        """Returns the hashes of the objects that were sent."""
        sent: dict[str, None] = {}
        deliveries = [each for each in waiting.values() if each.hash_hex in wanted]
        for first in range(0, len(deliveries) if has_records else 0, RECORDS_MAX):
            some = deliveries[first : first + RECORDS_MAX]
            # Large fragments need several rounds, each of which is bounded in size.
            while some and (done := self._send_records(session, self._records(some, wanted), wanted)):
                sent |= dict.fromkeys(done)
                some = [each for each in some if each.hash_hex not in sent]
        others = [(each, self._source(each, wanted[each.hash_hex])) for each in deliveries if each.hash_hex not in sent]
        try:
            for number, (each, source) in enumerate(others):
                _open_ahead(others[number : number + 1 + _OPENED_AHEAD])
                if each.place is not None and has_records:
                    session.send(ssync.encode(f"{records.PARTITION}{each.place[0]}"))
                try:
                    if send_object(session, wanted[each.hash_hex], self.guard(source)):
                        sent[each.hash_hex] = None
                except (CannotRebuild, CorruptBody, ssync.LineBreak) as error:
                    del waiting[each.hash_hex]
                    if source.has_begun:
                        raise _BrokenObject(str(error)) from None
                    outcome.problems.append(str(error))
        finally:
            for _, source in others:
                source.abandon()
        return list(sent)

    def _source(self, delivery: Delivery, parts: WantedParts) -> FragmentSource:
        partition, index = self._place(delivery)
        drive = replace(self.drive, subject=replace(self.drive.subject, partition=str(partition)))
        wanted_index = index if parts.data else None
        return FragmentSource(self.scheme, drive, self.calls, delivery.fragment, wanted_index, delivery.sources)

    def _send_records(
        self, session: DuplexRequest, found: Mapping[str, list[ReplicatedRecord]], wanted: Mapping[str, WantedParts]
    ) -> list[str]:
        sent, frame = [], bytearray()
        for hash_hex, some in found.items():
            if (encoded := encode_wanted(some, wanted[hash_hex])) is None:
                continue
            if len(frame) >= FRAME_BYTES or len(frame) + len(encoded) > records.FRAME_BYTES_MAX:
                send_frame(session, bytes(frame), self.drive)
                frame.clear()
            sent.append(hash_hex)
            frame += encoded
        send_frame(session, bytes(frame), self.drive)
        return sent

    def _records(
        self, deliveries: Sequence[Delivery], wanted: Mapping[str, WantedParts]
    ) -> dict[str, list[ReplicatedRecord]]:
        """Returns the records of the objects that are small and can be copied or rebuilt in bulk, by hash."""
        drive, indexes = self.drive, {each.hash_hex: self._place(each)[1] for each in deliveries}
        local = LocalFragments(drive.engine, drive.device, drive.subject.policy_index)
        placed = {each.hash_hex: self._place(each)[0] for each in deliveries}
        own = drive.threads.read(drive.device, local.records, int(drive.subject.partition), list(placed), placed)
        found = {each.hash_hex: own[each.hash_hex] for each in deliveries if _is_of(own.get(each.hash_hex), each)}
        to_rebuild = [
            each
            for each in deliveries
            if each.hash_hex in found and wanted[each.hash_hex].data
            if each.fragment and each.fragment.index != indexes[each.hash_hex]
        ]
        gathered = self._gather(to_rebuild, {each.hash_hex: found[each.hash_hex][0] for each in to_rebuild})
        for hash_hex, sources in gathered.items():
            rest = found.pop(hash_hex)[1:]
            # What fails here is sent as a subrequest, which can replace a damaged source.
            with suppress(CannotRebuild, BadFragment):
                found[hash_hex] = [rebuilt_record(self.scheme, sources, indexes[hash_hex]), *rest]
        return found

    def _gather(
        self, deliveries: Sequence[Delivery], own: Mapping[str, ReplicatedRecord]
    ) -> dict[str, list[ReplicatedRecord]]:
        """Returns the local record of each object, followed by those of up to k - 1 other members."""
        subject, needed = self.drive.subject, fragment_read_quorum(self.scheme)
        gathered = {hash_hex: [record] for hash_hex, record in own.items()}
        hashes = {record.name: hash_hex for hash_hex, record in own.items()}
        for node in {node.id: node for each in deliveries for node in each.sources}.values():
            lacking = (each for each in deliveries if len(gathered[each.hash_hex]) < needed)
            wanted = {each.hash_hex for each in lacking if any(source.id == node.id for source in each.sources)}
            reply = wanted and self.calls.records(node, subject.policy_index, int(subject.partition), sorted(wanted))
            for record in reply if isinstance(reply, list) else ():
                if (hash_hex := hashes.get(record.name, "")) in wanted:
                    wanted.remove(hash_hex)
                    gathered[hash_hex].append(record)
        return gathered


def _open_ahead(following: Sequence[tuple[Delivery, FragmentSource]]) -> None:
    """The sources of an object must not wait for so long that their servers give up."""
    for position, (each, source) in enumerate(following if len(following) > 1 else ()):
        source.open_ahead(each.hash_hex)
        if not position and source.size_ahead() >= _AHEAD_BELOW_BYTES:
            return


def _is_of(found: Sequence[ReplicatedRecord] | None, delivery: Delivery) -> bool:
    """Returns whether the drive's records are still those of what was offered."""
    if not found or delivery.fragment is None:
        return found is not None and found[0].method == "DELETE"
    timestamp, index, is_committed = delivery.fragment
    first = found[0]
    is_same = (first.timestamp, first.headers.get(FRAGMENT_INDEX)) == (timestamp.internal, str(index))
    return is_same and is_committed and NO_COMMIT not in first.headers
