"""The reconstructor's access to its own drives and to the other members of their partitions."""

from collections import Counter
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.fragment_calls import FragmentCalls
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.hashing import HashSecrets
from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.fragments import PARTITIONS_MAX, FragmentSummary, Holding
from objstore.core.wire.replication.ssync import Purpose
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.object.passes.replicate.transfer import TransferResult
from objstore.replication.fragments.local import LocalFragments, holdings_of
from objstore.replication.fragments.plan import index_of
from objstore.replication.fragments.push import Delivery, FragmentPush, PushOutcome
from objstore.replication.fragments.survey import Survey
from objstore.replication.objects.drive_source import BandwidthLimit, DriveSource
from objstore.replication.objects.ssync_sender import SsyncPartition, SsyncSender
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.engine import Engines
from objstore.storage.replicas import ObjectReplica

CONFIRMING = Purpose(is_confirming=True)


@dataclass(frozen=True, slots=True)
class FragmentTransfers:
    """The engines and clients of one reconstructor.

    schemes: The scheme of each erasure-coded policy, by its index.
    throttle: The limit that all transfers share, or None.
    """

    schemes: Mapping[int, ErasureScheme]
    engines: Engines
    secrets: HashSecrets
    threads: DeviceThreads
    hash_calls: ReplicateCalls
    calls: FragmentCalls
    sender: SsyncSender
    absences: TimedOutServers
    throttle: BandwidthLimit | None

    def local(self, device: str, policy_index: int) -> LocalFragments:
        return LocalFragments(self.engines[policy_index], device, policy_index)

    def source(self, device: str, subject: SsyncPartition) -> DriveSource:
        engine = self.engines[subject.policy_index]
        return DriveSource(engine, self.secrets, self.threads, device, subject, self.throttle)

    def survey(
        self, local: LocalFragments, partition: int, own: ReplicaLocation, members: Sequence[ReplicaLocation]
    ) -> Survey:
        return Survey(local, self.threads, self.hash_calls, self.calls, self.absences, partition, own, members)

    def summaries(
        self, policy_index: int, own: int, members: Mapping[int, Sequence[ReplicaLocation]]
    ) -> dict[int, Mapping[int, FragmentSummary] | NodeFailure]:
        """Asks each other member about all the partitions that it shares with the drive whose ID is `own`.

        members: The members by partition.
        Returns the responses by drive ID, as FragmentCalls.summaries() does.
        """
        shared: dict[int, tuple[ReplicaLocation, dict[int, int]]] = {}
        for partition, nodes in members.items():
            for node in nodes:
                if node.id != own:
                    shared.setdefault(node.id, (node, {}))[1][partition] = index_of(node)

        def ask(node: ReplicaLocation, indexes: dict[int, int]) -> Mapping[int, FragmentSummary] | NodeFailure:
            found: dict[int, FragmentSummary] = {}
            # A response ends when the member's time is up.
            while left := _following(indexes, found):
                more = self.absences.call(node, partial(self.calls.summaries, node, policy_index, left, own))
                if isinstance(more, NodeFailure):
                    return more
                if not more:
                    break
                found |= more
            return found

        return {number: ask(node, indexes) for number, (node, indexes) in shared.items()}

    def own_summaries(
        self, local: LocalFragments, indexes: Mapping[int, int], clock: Clock
    ) -> dict[int, FragmentSummary]:
        """Works like LocalFragments.summaries(), but only an unreadable partition ends it early."""
        found: dict[int, FragmentSummary] = {}
        while left := _following(indexes, found):
            if not (more := self.threads.run(local.device, local.summaries, left, clock)):
                break
            found |= more
        return found

    def deliver(
        self,
        node: ReplicaLocation,
        device: str,
        subject: SsyncPartition,
        deliveries: Sequence[Delivery],
        purpose: Purpose | None = None,
    ) -> PushOutcome:
        """Works like FragmentPush.deliver(), unless the member's server has recently timed out."""
        if (absent := self.absences.of(node)) is not None:
            return PushOutcome(failure=absent)
        scheme = self.schemes[subject.policy_index]
        push = FragmentPush(scheme, self.sender, self.calls, self.source(device, subject), node)
        outcome = push.deliver(deliveries, purpose)
        self.absences.note(node, outcome.failure)
        return outcome

    def confirm(
        self, node: ReplicaLocation, device: str, subject: SsyncPartition, batch: Sequence[ObjectReplica]
    ) -> TransferResult:
        """Copies to a primary the tombstones of a handoff, and its fragments with that primary's index.

        The result confirms every object of which the primary now has all that, intact and synced.
        """
        count = self.schemes[subject.policy_index].fragment_count
        holdings = holdings_of(batch)
        parts = [_parts_for(hash_hex, holding, index_of(node)) for hash_hex, holding in holdings.items()]
        confirmed = {
            each for each, (versions, _) in holdings.items() if all(f.index < count for f in versions.fragments)
        }
        counts: Counter[str] = Counter()
        # A session takes one offer for each object.
        while deliveries := [each.pop() for each in parts if each]:
            outcome = self.deliver(node, device, subject, deliveries)
            counts.update(outcome.counts)
            if outcome.failure is None:
                outcome = self.deliver(node, device, subject, deliveries, CONFIRMING)
            if outcome.failure is not None:
                unsure = {each.hash_hex for some in (deliveries, *parts) for each in some}
                return TransferResult(counts, frozenset(confirmed - unsure), outcome.failure)
            confirmed -= {each.hash_hex for each in deliveries} - outcome.present
        return TransferResult(counts, frozenset(confirmed))


def _following(indexes: Mapping[int, int], done: Container[int]) -> dict[int, int]:
    """Returns as many of the remaining partitions as one request takes."""
    return dict(islice(((each, index) for each, index in indexes.items() if each not in done), PARTITIONS_MAX))


def _parts_for(hash_hex: str, holding: Holding, index: int) -> list[Delivery]:
    """Returns what a handoff owes to the primary with this index, newest first."""
    found = [Delivery(hash_hex, holding, each) for each in holding.versions.fragments if each.index == index]
    return found + ([] if holding.versions.deleted is None else [Delivery(hash_hex, holding, None)])
