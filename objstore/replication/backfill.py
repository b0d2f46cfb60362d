"""Backfill, by which a stale replica becomes in sync (backend/consistency/sync_state.py).

A drive's replicator maintains the drive's sync state, and requests any data that the drive may lack from the other
primaries.

Each pass compares the sync state with the ring. A partition that is no longer assigned to the drive becomes stale,
because the drive will have missed writes if the partition returns. A stale partition becomes in sync when all its other
primaries have confirmed that the drive has everything that they have (core/wire/consistency/backfill.py). That is
sufficient: every acknowledged write is on a majority, so if one replica has lost it, another has it. The others need
not be in sync themselves. If too many of them have replaced lost drives, however, the partition stays stale until that
loss is accepted (losses/inheritance.py).

On an erasure-coded policy, the reconstructor takes the replicator's place, and decides by its own survey instead
(object/passes/reconstruct/catch_up.py).

While a replica moves (ring/moves.py), its source stays in sync and counts as one of those primaries. The destination is
backfilled twice. Proxies do not depend on it while it is stale, so it may miss a request that is in flight when it
becomes in sync. The second round, RING_KNOWN_S later, fetches such writes. The sync state then records that the
partition has arrived, and the move cannot end before that (cluster/health/convergence.py).
"""

import logging
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from operator import call
from typing import Any

from objstore.backend.consistency.sync_state import SyncState, SyncStateStore
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.core.wire.consistency import backfill
from objstore.replication.losses.inheritance import LossInheritance
from objstore.ring.lookup import partitions_of
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.moves import leaving_partitions
from objstore.ring.reload import CHECK_INTERVAL_S
from objstore.runtime.clock import Clock
from objstore.runtime.disk.fs import Fs

RING_KNOWN_S = CHECK_INTERVAL_S + 5.0
"""The delay between the arrival of a ring and backfill. Until then, a proxy with the previous ring may acknowledge
writes without this drive."""
_WRITTEN_EVERY_S = 20.0
"""A pass rewrites a sync state of this age. The file also shows when the drive was last present, and a drive that is
rolled back by two such writes is recognized."""
_log = logging.getLogger("objstore.replication")

Ask = Callable[[ReplicaLocation, int, Sequence[tuple[str, str]], bytes], Reply | NodeFailure]
"""Sends a REPLICATE request, given the node, partition, headers and body, and returns the response."""


@dataclass(frozen=True, slots=True)
class StalePartitions:
    """The partitions for which a drive needs backfill.

    own: The drive's ID in the ring.
    mark: The identifier of the sync state from which this list was computed.
    is_second_round: Whether the drive is fully in sync, and these are the partitions that are moving to it.
    """

    ring: Ring
    own: int
    mark: str
    partitions: Sequence[int]
    is_second_round: bool = False


Verify = Callable[[StalePartitions, Sequence[int]], set[int]]
"""Returns those of some stale partitions of which the drive now has all that it can have acknowledged."""
Carry = Callable[[StalePartitions, Sequence[int], Verify], set[int]]
"""Calls a Verify, and also carries over the damage markers of the other members (losses/carry.py)."""


class Backfill:
    """The backfill of one kind of data on this node's drives, in one process. Its methods may block on a drive.

    verify: Replaces the requests to the other members, for data that cannot be copied from them.
    ring_age_s: Returns the time since the ring's file was put in place. It spares a restarted process the delay.
    """

    def __init__(
        self,
        votes: SyncStateStore,
        fs: Fs,
        clock: Clock,
        ask: Ask | None = None,
        *,
        verify: Verify | None = None,
        carry: Carry | None = None,
        inheritance: LossInheritance | None = None,
        ring_age_s: Callable[[], float] = float,
    ) -> None:
        self._ring_age_s = ring_age_s
        self._inheritance = inheritance
        self._sync_states = votes
        self._fs = fs
        self._clock = clock
        self._request = ask
        fetch = verify or self._fetched
        self._verify: Verify = fetch if carry is None else lambda lacking, some: carry(lacking, some, fetch)
        self._ring: Ring | None = None
        self._ring_since_s = self._ring_arrival_s = 0.0
        self._assigned: dict[int, frozenset[str]] = {}
        self._leaving: dict[int, frozenset[str]] = {}
        self._arriving: dict[int, frozenset[str]] = {}
        self._in_sync_since_s: dict[int, float] = {}

    def lacking(self, drive: str, ring: Ring, own: int) -> StalePartitions | None:
        """Returns the partitions that need backfill, or None. `own` is the drive's ID in the ring. Raises OSError."""
        if ring is not self._ring:
            # The age is read after the ring, so it is that of this file or of a later one. A ring that arrives while
            # the process runs is timed by the monotonic clock alone.
            age_s = self._ring_age_s() if self._ring is None else 0.0
            self._ring, self._ring_since_s = ring, self._clock.monotonic()
            self._ring_arrival_s = self._ring_since_s - age_s
            self._assigned.clear()
        assigned = self._assigned.get(own)
        if assigned is None:
            assigned = self._assigned[own] = frozenset(map(str, partitions_of(ring.rows, own)))
            self._leaving[own] = frozenset(map(str, leaving_partitions(ring, own)))
            self._arriving[own] = frozenset(str(each) for each, move in ring.moves.items() if move.destination == own)
        kept = assigned | self._leaving[own] if self._leaving[own] else assigned
        version, known = self._sync_states.version(drive), self._sync_states.ballot(drive)
        # A drive without a sync state continues to count as in sync, except for the partitions that are moving to it.
        has = kept - self._arriving[own] if known is None else known.under(ring.partition_count) & kept
        arrived = frozenset() if known is None else known.arrived_under(ring.version) & self._arriving[own]
        stale = kept - has
        held = stale.difference(map(str, self._sync_states.unheld(drive, [*map(int, stale)], ring.part_power)))
        if known is None or known.held is None:
            held -= self._arriving[own]
        is_successor = held != stale and self._sync_states.is_successor(drive)
        state = SyncState(has, ring.partition_count, "", 0.0, arrived, ring.version or 0, held, is_successor)
        is_same = known is not None and replace(known, mark="", written_s=0.0, ring_version=state.ring_version) == state
        if known is None or not is_same or not self._is_fresh(known) or self._sync_states.lacks_record(drive):
            known = self._sync_states.write(self._fs, drive, state, version)
        if not has >= assigned:
            return StalePartitions(ring, own, known.mark, sorted(map(int, assigned - has)))
        if waiting := self._arriving[own] - arrived:
            return StalePartitions(ring, own, known.mark, sorted(map(int, waiting)), is_second_round=True)
        return None

    def catch_up(self, drive: str, lacking: StalePartitions, on_drive: Callable[..., Any] = call) -> int:
        """Backfills the partitions and marks them as in sync. Raises OSError.

        Returns the number of partitions that are still stale or await their second round.

        on_drive: Calls a function with its arguments in a thread of the drive.
        """
        left, mark, since_s = len(lacking.partitions), lacking.mark, self._ring_arrival_s
        if lacking.is_second_round:
            # An earlier process may have ended the first round just before this one began.
            since_s = max(self._ring_since_s, self._in_sync_since_s.get(lacking.own, since_s))
        if self._clock.monotonic() - since_s < RING_KNOWN_S:
            for batch in _batches(lacking.partitions):
                self._unvouched(drive, lacking, batch, on_drive)  # A loss is marked without delay.
            return left
        for batch in _batches(lacking.partitions):
            verified = self._verify(lacking, batch)
            # This comes second, because a member may be replaced just before it confirms.
            confirmed = frozenset(map(str, verified - self._unvouched(drive, lacking, batch, on_drive)))
            version, known = on_drive(self._sync_states.version, drive), on_drive(self._sync_states.ballot, drive)
            if known is None or known.mark != mark:
                break  # The drive has inherited a loss, or it has been replaced and the data went to its predecessor.
            if not confirmed:
                continue
            if lacking.is_second_round:
                known = replace(known, arrived=known.arrived | confirmed, ring_version=lacking.ring.version or 0)
            else:
                known = replace(
                    known, partitions=known.partitions | confirmed, held=known.held and known.held - confirmed
                )
            mark = on_drive(self._sync_states.write, self._fs, drive, known, version).mark
            if not lacking.is_second_round:
                self._in_sync_since_s[lacking.own] = self._clock.monotonic()
            left -= len(confirmed)
        if lacking.is_second_round:
            return left
        _log.info("drive=%s stale partitions=%d of %d", drive, left, len(lacking.partitions))
        return left or len(self._arriving[lacking.own])

    def _unvouched(
        self, drive: str, lacking: StalePartitions, partitions: Sequence[int], on_drive: Callable[..., Any]
    ) -> set[int]:
        """Returns the partitions of which more replicas may be lost than they tolerate."""
        if self._inheritance is None:
            return set()
        verdicts = self._inheritance.examine(drive, lacking.ring, partitions, on_drive)
        return verdicts.lost | verdicts.undecided

    def _fetched(self, lacking: StalePartitions, partitions: Sequence[int]) -> set[int]:
        """Requests these partitions from every other member, and returns those that all members confirm."""
        confirmed = set(partitions)
        for node, shared in by_node(lacking, partitions):
            confirmed -= set(shared) - self._confirmed(node, lacking, shared)
        return confirmed

    def _is_fresh(self, known: SyncState) -> bool:
        return bool(known.mark) and abs(self._clock.now().seconds - known.written_s) < _WRITTEN_EVERY_S

    def _confirmed(self, node: ReplicaLocation, lacking: StalePartitions, partitions: Sequence[int]) -> set[int]:
        """Returns the partitions for which the drive now has everything that the peer has."""
        assert self._request is not None, "a backfill needs `ask` or `verify`"
        found, after = set[int](), ""
        while waiting := [each for each in partitions if each not in found]:
            headers = backfill.headers_of(lacking.own, lacking.ring.part_power, after)
            reply = self._request(node, waiting[0], headers, backfill.encode(waiting))
            if isinstance(reply, NodeFailure):
                _log.warning("backfill failed: %s", reply.reason)
                break
            if not reply.is_success:
                _log.warning("backfill failed: %s", NodeFailure.of_status(node, reply.status, "REPLICATE").reason)
                break
            more = backfill.confirmed(waiting, reply.headers, reply.body)
            before, after = after, "" if more else reply.headers.get(backfill.AFTER, "")
            if not more and after <= before:
                break
            found |= more
        return found


def _batches(partitions: Sequence[int]) -> Iterator[list[int]]:
    remaining = iter(partitions)
    while piece := list(islice(remaining, backfill.PARTITIONS_MAX)):
        yield piece


def by_node(lacking: StalePartitions, partitions: Sequence[int]) -> Iterator[tuple[ReplicaLocation, list[int]]]:
    """Yields each other member with the partitions that it shares with this drive."""
    shared: dict[int, tuple[ReplicaLocation, list[int]]] = {}
    for partition in partitions:
        for node in lacking.ring.members(partition):
            if node.id != lacking.own:
                shared.setdefault(node.id, (node, []))[1].append(partition)
    yield from shared.values()
