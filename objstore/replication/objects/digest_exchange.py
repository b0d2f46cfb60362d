"""Digest exchange, which finds the partitions that match on all primaries with one request per peer
(wire/replication/summaries.py).

The replicas are not summarised at the same instant, so a client's write in between makes a partition look different.
Partitions that differ are therefore exchanged again. Each round is shorter than the one before, and meets fewer writes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.core.errors import DomainError
from objstore.peers.failure import NodeFailure
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.engine import Engine
from objstore.wire.replication.summaries import PartitionSummary

TIME_BUDGET_S = 2.0
"""The time after which no further partition is summarised. Uncached partitions could otherwise exceed the caller's
timeout."""
ROUNDS = 3

Summaries = Mapping[int, PartitionSummary]


class MatchingPartition(NamedTuple):
    """The change tokens of a partition whose replicas all match."""

    own: bytes
    others: Sequence[tuple[ReplicaLocation, bytes]]


@dataclass(slots=True)
class Comparison:
    """The result of compare().

    matching: The partitions whose replicas all matched in one round.
    differing: The partitions that never matched on a peer, or that it did not summarise, by the peer's drive ID.
    failures: The peers that failed, by drive ID. Their partitions are in `differing`.
    """

    matching: dict[int, MatchingPartition] = field(default_factory=dict)
    differing: dict[int, set[int]] = field(default_factory=dict)
    failures: dict[int, NodeFailure] = field(default_factory=dict)


def compare(
    own: Callable[[Sequence[int]], Summaries],
    peers: Mapping[int, Sequence[ReplicaLocation]],
    ask: Callable[[ReplicaLocation, Sequence[int]], Summaries | NodeFailure],
) -> Comparison:
    """Compares partitions with their peers, in up to ROUNDS rounds.

    own, ask: Return the summaries of the local drive and of a peer. Each may return only some of them.
    peers: The replicas to compare with, by partition.
    """
    found = Comparison()
    for partition, nodes in peers.items():
        for node in nodes:
            found.differing.setdefault(node.id, set()).add(partition)
    again = set(peers)

    def asked(node: ReplicaLocation, partitions: Sequence[int]) -> Summaries:
        response = found.failures.get(node.id) or ask(node, partitions)
        if isinstance(response, NodeFailure):
            found.failures[node.id] = response
            return {}
        for partition, summary in response.items():
            if summary.digest == local[partition].digest:
                found.differing[node.id].discard(partition)
            elif partition in found.differing[node.id]:
                again.add(partition)
        return response

    for _ in range(ROUNDS):
        local = own([partition for partition in peers if partition in again]) if again else {}
        again.clear()
        found.matching |= matching_partitions(local, peers, asked)
    return found


def summarise(
    engine: Engine,
    clock: Clock,
    device: str,
    policy_index: int,
    partitions: Sequence[int],
) -> dict[int, PartitionSummary]:
    """Returns the summaries of the leading partitions, up to the time budget or the first unreadable one.

    Blocks, so it must run in a native thread.
    """
    found = {}
    until_s = clock.monotonic() + TIME_BUDGET_S
    try:
        stamps = engine.change_tokens(device, policy_index, partitions, clock.now().seconds)
        packed = engine.packed(device, policy_index)
        for partition, stamp in zip(partitions, stamps, strict=True):
            if packed is None:
                hashes = engine.hashes(device, policy_index, str(partition), relist=True)
                found[partition] = PartitionSummary.of(stamp, hashes)
            else:
                found[partition] = PartitionSummary(stamp, packed.digest(str(partition)))
            if clock.monotonic() > until_s:
                break
    except (DomainError, OSError):
        pass  # The individual comparison of that partition reports the error.
    return found


def matching_partitions(
    own: Mapping[int, PartitionSummary],
    peers: Mapping[int, Sequence[ReplicaLocation]],
    ask: Callable[[ReplicaLocation, Sequence[int]], Mapping[int, PartitionSummary]],
) -> dict[int, MatchingPartition]:
    """Returns the partitions whose digests match on all peers.

    own, peers: The local summaries and the other primaries, by partition.
    ask: Requests summaries from a peer, which may return only some of them.
    """
    shared: dict[int, tuple[ReplicaLocation, list[int]]] = {}
    for partition in own:
        for node in peers[partition]:
            shared.setdefault(node.id, (node, []))[1].append(partition)
    received = {number: ask(node, partitions) for number, (node, partitions) in shared.items()}
    matching = {}
    for partition, summary in own.items():
        others = [(node, received[node.id].get(partition)) for node in peers[partition]]
        stamps = [(node, other.stamp) for node, other in others if other and other.digest == summary.digest]
        if len(stamps) == len(others):
            matching[partition] = MatchingPartition(summary.stamp, stamps)
    return matching
