"""How a drive comes by its votes (runtime/votes.py): its replicator keeps its file, and has the other primaries bring
what the drive may lack.

With each pass the file is compared with the ring. A partition that is not this drive's any more loses its vote: when it
comes back something will be missing. One that has no vote gets it when all its other primaries have said that this
drive has everything that they have (wire/catch_up.py). That is enough: what was acknowledged is on a majority, and
where one copy of it was lost another has it. Nobody has to ask whether the others have votes themselves: what none of
them has is nowhere.

While a replica moves (ring/moves.py), its source keeps its vote and counts as one of those primaries. The destination
catches up twice. Proxies do not depend on it while it has no vote, so it may miss a request that is in flight when it
gets the vote; the second round, RING_KNOWN_S later, fetches that. The move cannot end before the second round is done.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from operator import call
from typing import Any

from objstore.http.status import HTTPStatus
from objstore.peers.failure import NodeFailure
from objstore.peers.node_client import Reply
from objstore.ring.lookup import partitions_of
from objstore.ring.model import Node, Ring
from objstore.ring.reload import CHECK_INTERVAL_S
from objstore.runtime.clock import Clock
from objstore.runtime.fs import Fs
from objstore.runtime.votes import Ballot, Votes
from objstore.wire import catch_up

RING_KNOWN_S = CHECK_INTERVAL_S + 5.0
"""Who writes by the ring before may still acknowledge without this drive, so nobody is asked sooner."""
_WRITTEN_EVERY_S = 3600.0
"""The file also tells when the drive was here last, and which copy of it is old."""
_log = logging.getLogger("objstore.replication")

Ask = Callable[[Node, int, Sequence[tuple[str, str]], bytes], Reply | NodeFailure]
"""REPLICATE of a partition: (node, partition, headers, body) → its answer."""


@dataclass(frozen=True, slots=True)
class Lacking:
    """What a drive has no vote for. own: its id in the ring. mark: of the file that says so.

    is_second_round: the drive has all its votes, and these are the partitions that have moved to it."""

    ring: Ring
    own: int
    mark: str
    partitions: Sequence[int]
    is_second_round: bool = False


class CatchingUp:
    """Of one kind of data on this node's drives; of one process. Blocks on disks now and then."""

    def __init__(self, votes: Votes, fs: Fs, clock: Clock, ask: Ask) -> None:
        self._votes = votes
        self._fs = fs
        self._clock = clock
        self._ask = ask
        self._ring: Ring | None = None
        self._ring_since_s = 0.0
        self._assigned: dict[int, frozenset[str]] = {}
        self._leaving: dict[int, frozenset[str]] = {}
        self._second_round: dict[int, set[int]] = {}
        """By device id: the partitions that are moving to it and have not had their second round under this ring."""
        self._voted_s: dict[int, float] = {}

    def lacking(self, drive: str, ring: Ring, own: int) -> Lacking | None:
        """None when the drive has all its votes. own: its id in the ring. Raises OSError."""
        if ring is not self._ring:
            self._ring, self._ring_since_s = ring, self._clock.monotonic()
            self._assigned.clear()
        assigned = self._assigned.get(own)
        if assigned is None:
            assigned = self._assigned[own] = frozenset(map(str, partitions_of(ring.rows, own)))
            self._leaving[own] = frozenset(str(each) for each, move in ring.moves.items() if move.source == own)
            self._second_round[own] = {each for each, move in ring.moves.items() if move.destination == own}
        kept = assigned | self._leaving[own] if self._leaving[own] else assigned
        known = self._votes.ballot(drive)
        # One that was never marked has voted for all it was asked about, and goes on.
        has = kept if known is None else known.under(ring.partition_count) & kept
        if known is None or has != known.partitions or not self._is_fresh(known):
            known = self._votes.write(self._fs, drive, Ballot(has, ring.partition_count))
        if not has >= assigned:
            return Lacking(ring, own, known.mark, sorted(map(int, assigned - has)))
        if self._second_round[own]:
            return Lacking(ring, own, known.mark, sorted(self._second_round[own]), is_second_round=True)
        return None

    def catch_up(self, drive: str, lacking: Lacking, on_drive: Callable[..., Any] = call) -> int:
        """Get what is lacking, and the votes; how many partitions are left without, or await their second round.
        on_drive: calls a function with its arguments in a thread of the drive. Raises OSError."""
        left = len(lacking.partitions)
        if self._clock.monotonic() - self._ring_since_s < RING_KNOWN_S:
            return left
        if lacking.is_second_round:
            return self._catch_up_again(lacking)
        mark = lacking.mark
        for some in _pieces(lacking.partitions):
            level = self._fetched(lacking, some)
            known = on_drive(self._votes.ballot, drive)
            if known is None or known.mark != mark:
                break  # Another drive stands there: what was brought was for the one before.
            if level:
                mark = on_drive(
                    self._votes.write,
                    self._fs,
                    drive,
                    replace(known, partitions=known.partitions | set(map(str, level))),
                ).mark
                self._voted_s[lacking.own] = self._clock.monotonic()
            left -= len(level)
        _log.info("drive=%s partitions without a vote=%d of %d", drive, left, len(lacking.partitions))
        return left or len(self._second_round[lacking.own])

    def _catch_up_again(self, lacking: Lacking) -> int:
        waiting = self._second_round[lacking.own]
        if self._clock.monotonic() - self._voted_s.get(lacking.own, self._ring_since_s) >= RING_KNOWN_S:
            for some in _pieces(lacking.partitions):
                waiting -= self._fetched(lacking, some)
        return len(waiting)

    def _fetched(self, lacking: Lacking, partitions: Sequence[int]) -> set[int]:
        """Has every other member send what it has of these partitions; returns those that all of them confirm."""
        level = set(partitions)
        for node, shared in _by_node(lacking, partitions):
            level -= set(shared) - self._confirmed(node, lacking.own, shared)
        return level

    def _is_fresh(self, known: Ballot) -> bool:
        return bool(known.mark) and abs(self._clock.now().seconds - known.written_s) < _WRITTEN_EVERY_S

    def _confirmed(self, node: Node, own: int, partitions: Sequence[int]) -> set[int]:
        """Those of which the drive has now all that the node has."""
        found: set[int] = set()
        while waiting := [each for each in partitions if each not in found]:
            reply = self._ask(node, waiting[0], catch_up.headers_of(own), catch_up.encode(waiting))
            if isinstance(reply, NodeFailure):
                _log.warning("catching up: %s", reply.reason)
                break
            if reply.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                _log.warning("catching up: %s", NodeFailure.of_status(node, reply.status, "REPLICATE").reason)
                break
            more = catch_up.confirmed(waiting, reply.headers, reply.body)
            if more is None:
                return set(partitions)  # Swift's: it promises nothing, and nothing is promised of it.
            if not more:
                break
            found |= more
        return found


def _pieces(partitions: Sequence[int]) -> Iterator[list[int]]:
    remaining = iter(partitions)
    while piece := list(islice(remaining, catch_up.PARTITIONS_MAX)):
        yield piece


def _by_node(lacking: Lacking, partitions: Sequence[int]) -> Iterator[tuple[Node, list[int]]]:
    """The other members, each with those of the partitions that it has, too."""
    shared: dict[int, tuple[Node, list[int]]] = {}
    for partition in partitions:
        for node in lacking.ring.members(partition):
            if node.id != lacking.own:
                shared.setdefault(node.id, (node, []))[1].append(partition)
    yield from shared.values()
