"""Digest exchange, which finds the partitions that match on all primaries with one request per peer
(core/wire/replication/summaries.py).

Any partition that is not found to match, for whatever reason, is then compared individually.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from objstore.core.errors import DomainError
from objstore.core.wire.replication.summaries import PartitionSummary
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.engine import Engine

TIME_BUDGET_S = 2.0
"""The time after which no further partition is summarised. Uncached partitions could otherwise exceed the caller's
timeout."""


class MatchingPartition(NamedTuple):
    """The change tokens of a partition whose replicas all match."""

    own: bytes
    others: Sequence[tuple[ReplicaLocation, bytes]]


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
        for partition, stamp in zip(partitions, stamps, strict=True):
            found[partition] = PartitionSummary.of(
                stamp, engine.hashes(device, policy_index, str(partition), relist=True)
            )
            if clock.monotonic() > until_s:
                break
    except DomainError, OSError:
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
