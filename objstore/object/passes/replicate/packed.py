"""The replicator's bulk work on the packed objects of a drive: comparing and pushing many partitions at once.

This is an accelerator. Whatever it cannot settle goes through the comparison of suffix hashes (daemon.py).
"""

import logging
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from objstore.backend.daemon.pass_ import FAILURES, PassJob
from objstore.backend.peers.failure import NodeFailure
from objstore.core.errors import DomainError
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.object.passes.replicate.transfer import ObjectTransfers
from objstore.replication.objects.bulk_push import PushResult
from objstore.replication.objects.digest_exchange import MatchingPartition
from objstore.replication.objects.packed_digests import Comparison, Summaries, compare, summarise_packed
from objstore.ring.model import ReplicaLocation

_log = logging.getLogger("objstore.object-replicator")

Peers = Mapping[int, Sequence[ReplicaLocation]]
"""The other replicas, by partition."""


@dataclass(frozen=True, slots=True)
class PackedPrimariesJob(PassJob):
    """The replication of several partitions for which the drive was a primary when the job was created."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class PackedHandoffsJob(PassJob):
    """The replication of several handoff partitions, whose packed objects are pushed together."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(slots=True)
class BulkReplication:
    """The bulk work of one job.

    counts: The work done so far.
    matching: The partitions whose replicas were all found equal.
    """

    job: PackedPrimariesJob | PackedHandoffsJob
    transfers: ObjectTransfers
    absences: TimedOutServers
    counts: Counter[str] = field(default_factory=Counter)
    matching: dict[int, MatchingPartition] = field(default_factory=dict)

    def synchronise(self, peers: Peers) -> list[int]:
        """Pushes what the other primaries lack. Returns the partitions that need a comparison of suffix hashes.

        Raises DeviceUnavailable or OSError for the local drive.
        """
        found = self._compare(peers)
        pushed: set[int] = set()
        busy: set[int] = set()
        for node in _nodes(peers):
            if lacking := found.differing(node):
                if self._push(node, lacking).is_busy:
                    busy.add(node.id)
                pushed.update(lacking)
        # Digests that still differ show files, different forms of one object, or objects that only the peer has.
        after = self._compare({partition: peers[partition] for partition in sorted(pushed)})
        # A comparison of suffix hashes would hash every object only to meet the same failure. It is needed for an
        # unavailable drive, however, because it pushes to a handoff instead.
        away = {number: each for number, each in (found.failures | after.failures).items() if not each.is_unmounted}
        self.counts[FAILURES] += len(away) + len(busy - away.keys())
        for failure in away.values():
            _log.warning("job=%s: %s", self.job.key, failure.reason)
        left = []
        for partition, nodes in peers.items():
            unmatched = {node.id for node in nodes if partition in found.unmatched[node.id]}
            same = len(nodes) - len(unmatched)
            if partition in pushed:
                unmatched = {number for number in unmatched if partition in after.unmatched[number]}
            if unmatched - away.keys() - busy:
                left.append(partition)
            else:
                self.counts["attempted"] += 1
                self.counts["success"] += not unmatched
                self.counts["hashmatch"] += same
        return left

    def push_to_primaries(self, primaries: Peers) -> None:
        """Pushes the packed objects of handoff partitions. The confirmation of each partition must follow."""
        for node in _nodes(primaries):
            self._push(node, [each for each, nodes in primaries.items() if node.id in (other.id for other in nodes)])

    def _compare(self, peers: Peers) -> Comparison:
        transfers, device, policy_index = self.transfers, self.job.device, self.job.policy_index
        own = partial(summarise_packed, transfers.engines[policy_index], transfers.clock, device, policy_index)
        found = compare(partial(transfers.threads.run, device, own), peers, self._request_summaries)
        self.matching |= found.matching
        return found

    def _request_summaries(self, node: ReplicaLocation, partitions: Sequence[int]) -> Summaries | NodeFailure:
        if (absent := self.absences.of(node)) is not None:
            return absent
        response = self.transfers.calls.packed_summaries(node, self.job.policy_index, partitions)
        self.absences.note(node, response if isinstance(response, NodeFailure) else None)
        return response

    def _push(self, node: ReplicaLocation, partitions: Sequence[int]) -> PushResult:
        """Only logs errors, because the individual jobs of these partitions meet and count those that persist."""
        if self.absences.of(node) is not None:
            return PushResult()
        try:
            pushed = self.transfers.push_packed(node, self.job.device, self.job.policy_index, partitions)
        except (DomainError, OSError) as error:
            _log.warning("job=%s: %s", self.job.key, error)
            return PushResult()
        self.counts.update(pushed.counts)
        if pushed.failure is not None:
            self.absences.note(node, pushed.failure)
            _log.log(
                logging.INFO if pushed.is_busy else logging.WARNING, "job=%s: %s", self.job.key, pushed.failure.reason
            )
        return pushed


def _nodes(peers: Peers) -> list[ReplicaLocation]:
    return list({node.id: node for nodes in peers.values() for node in nodes}.values())
