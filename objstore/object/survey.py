"""Surveys: which of many partitions are alike on all their primaries, by one question to each (wire/summaries.py).

What a survey does not find alike, for whatever reason, is compared by itself.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from objstore.core.errors import DomainError
from objstore.ring.model import Node
from objstore.runtime.clock import Clock
from objstore.storage.engine import Engine
from objstore.storage.partitions import PartitionPlaces
from objstore.wire.summaries import Summary

PATIENCE_S = 2.0
"""Then no further partition is summarised: one that is not in memory may take longer than who asks waits."""


class Alike(NamedTuple):
    """The stamps of the copies of such a partition."""

    own: bytes
    others: Sequence[tuple[Node, bytes]]


def summarise(
    engine: Engine, places: PartitionPlaces, clock: Clock, device: str, policy_index: int, partitions: Sequence[int]
) -> dict[int, Summary]:
    """Of the first so many; up to one that cannot be read. Blocks: for a native thread."""
    found = {}
    until_s = clock.monotonic() + PATIENCE_S
    try:
        stamps = places.stamps(device, policy_index, partitions, clock.now().seconds)
        for partition, stamp in zip(partitions, stamps, strict=True):
            found[partition] = Summary.of(stamp, engine.hashes(device, policy_index, str(partition), relist=True))
            if clock.monotonic() > until_s:
                break
    except (DomainError, OSError):
        pass  # Whoever asks about that one alone hears why.
    return found


def survey(
    own: Mapping[int, Summary],
    peers: Mapping[int, Sequence[Node]],
    ask: Callable[[Node, Sequence[int]], Mapping[int, Summary]],
) -> dict[int, Alike]:
    """own, peers: by partition. ask: for as many summaries as a node gives."""
    shared: dict[int, tuple[Node, list[int]]] = {}
    for partition in own:
        for node in peers[partition]:
            shared.setdefault(node.id, (node, []))[1].append(partition)
    said = {number: ask(node, partitions) for number, (node, partitions) in shared.items()}
    alike = {}
    for partition, summary in own.items():
        others = [(node, said[node.id].get(partition)) for node in peers[partition]]
        stamps = [(node, other.stamp) for node, other in others if other and other.digest == summary.digest]
        if len(stamps) == len(others):
            alike[partition] = Alike(summary.stamp, stamps)
    return alike
