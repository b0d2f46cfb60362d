"""Compares many partitions of a drive with their other replicas, by digests that need no suffix hashes
(core/wire/replication/summaries.py).

The replicas are not summarised at the same instant, so a client's write in between makes a partition look different.
Partitions that differ are therefore compared again. Each round is shorter than the one before, and meets fewer writes.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from objstore.backend.peers.failure import NodeFailure
from objstore.core.errors import DomainError
from objstore.core.wire.replication.summaries import PartitionSummary
from objstore.replication.objects import digest_exchange
from objstore.replication.objects.digest_exchange import MatchingPartition, matching_partitions
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.engine import Engine
from objstore.storage.packing import EMPTY_DIGEST

ROUNDS = 4
"""The number of times that a partition may differ before the difference is believed."""

Summaries = Mapping[int, PartitionSummary]


@dataclass(slots=True)
class Comparison:
    """The result of compare(). Peers are identified by their drive IDs.

    matching: The partitions whose replicas all matched in one round.
    unmatched: By peer, the partitions that matched in no round.
    failures: The peers that failed.
    unreadable: The peers that could not read the first partition of a request, and so gave no digest.
    """

    matching: dict[int, MatchingPartition] = field(default_factory=dict)
    unmatched: dict[int, set[int]] = field(default_factory=dict)
    failures: dict[int, NodeFailure] = field(default_factory=dict)
    unreadable: set[int] = field(default_factory=set)

    def differing(self, node: ReplicaLocation) -> list[int]:
        """Returns the unmatched partitions of a peer that has provided digests, and none for any other peer."""
        return [] if node.id in self.failures or node.id in self.unreadable else sorted(self.unmatched[node.id])


def compare(
    own: Callable[[Sequence[int]], Summaries],
    peers: Mapping[int, Sequence[ReplicaLocation]],
    ask: Callable[[ReplicaLocation, Sequence[int]], Summaries | NodeFailure],
) -> Comparison:
    """Compares partitions with their peers.

    own, ask: Return the summaries of the local drive and of a peer. Each may return only the leading ones.
    peers: The replicas to compare with, by partition.
    """
    found, rounds = Comparison(), Counter[tuple[int, int]]()
    for partition, nodes in peers.items():
        for node in nodes:
            found.unmatched.setdefault(node.id, set()).add(partition)

    def is_open(node: ReplicaLocation, partition: int) -> bool:
        is_usable = node.id not in found.failures and node.id not in found.unreadable
        return is_usable and partition in found.unmatched[node.id] and rounds[node.id, partition] < ROUNDS

    def asked(node: ReplicaLocation, partitions: Sequence[int]) -> Summaries:
        # A peer that has already matched is asked again with the others, so that one round yields all tokens.
        if node.id in found.failures or node.id in found.unreadable:
            return {}
        response = ask(node, partitions)
        if isinstance(response, NodeFailure):
            found.failures[node.id] = response
            return {}
        if not response:
            found.unreadable.add(node.id)
        for partition, summary in response.items():
            # A write in between seldom explains an empty replica, and a new drive has thousands of them.
            rounds[node.id, partition] += ROUNDS if summary.digest == EMPTY_DIGEST else 1
            if summary.digest == local[partition].digest:
                found.unmatched[node.id].discard(partition)
        return response

    waiting = list(peers)
    while waiting and (local := own(waiting)):
        before = rounds.total()
        found.matching |= matching_partitions(local, peers, asked)
        waiting = [each for each in waiting if any(is_open(node, each) for node in peers[each])]
        if rounds.total() == before:
            break
    return found


def summarise_packed(
    engine: Engine, clock: Clock, device: str, policy_index: int, partitions: Sequence[int]
) -> dict[int, PartitionSummary]:
    """Works like digest_exchange.summarise(), with the digests of storage/packing.py.

    Raises DeviceUnavailable or OSError if the drive as a whole cannot be read.
    """
    found: dict[int, PartitionSummary] = {}
    packed = engine.packed(device, policy_index)
    until_s = clock.monotonic() + digest_exchange.TIME_BUDGET_S
    stamps = engine.change_tokens(device, policy_index, partitions, clock.now().seconds)
    try:
        for partition, stamp, digest in zip(partitions, stamps, packed.digests(partitions), strict=True):
            found[partition] = PartitionSummary(stamp, digest)
            if clock.monotonic() > until_s:
                break
    except DomainError, OSError:
        pass  # The individual comparison of that partition reports the error.
    return found
