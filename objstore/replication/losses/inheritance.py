"""Passes the loss of more drives than a partition tolerates on to the drives that take their places.

A stale member is *blank* if it may lack for good what its place has acknowledged: it has replaced another drive, has
unidentified losses, or has received the partition as the heir of a lost drive (ring/heirs.py). Any other member that
has just received it is *added*, and has acknowledged nothing. A drive that is stale only because it was copied or
switched off vouches like one that is in sync (backend/consistency/sync_state.py).

If the blank members could have formed a write quorum, a backfill cannot restore every write. Each of them then gets the
marker `unidentified`, and stays stale until `objstore check` has ended it. Reads of objects are meanwhile compared with
the listings (proxy/server/policy_types/listing_witness.py). See doc/decisions/0082-lost-writes.md.
"""

import logging
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import IntEnum, auto
from operator import call
from typing import Any, NamedTuple

from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import vouching_count
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.peers.failure import NodeFailure
from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.losses import LossQuery, LossReport
from objstore.ring.heirs import is_heir
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime import green
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs

_log = logging.getLogger("objstore.replication")


class Standing(IntEnum):
    """The standing of a member. The two members of a moving replica have the greater of theirs."""

    ADDED = auto()
    BLANK = auto()
    VOUCHES = auto()


class Verdicts(NamedTuple):
    """The partitions that are beyond their tolerance, and those for which too few members have responded to tell."""

    lost: set[int]
    undecided: set[int]


@dataclass(frozen=True, slots=True)
class LossInheritance:
    """The rule for one data directory on this node's drives. The methods raise OSError.

    ask: Sends a query to a member.
    """

    sync_states: SyncStateStore
    fs: Fs
    ask: Callable[[ReplicaLocation, LossQuery], LossReport | NodeFailure]
    scheme: ErasureScheme | None = None

    def report(self, device: str, query: LossQuery) -> LossReport:
        """Returns the state of a local drive, without its objects. Blocks."""
        return drive_report(self.sync_states, self._markers(device), device, query)

    def examine(
        self, device: str, ring: Ring, partitions: Sequence[int], on_drive: Callable[..., Any] = call
    ) -> Verdicts:
        """Judges those of some partitions for which a local drive cannot vouch, and marks the drive if one is lost.

        on_drive: Calls a function with its arguments in a thread of the drive.
        """
        own = on_drive(self.report, device, LossQuery(ring.part_power, partitions))
        verdicts = self._judge(ring, {*own.blank, *own.added})
        if verdicts.lost:
            on_drive(self._inherit, device, ring, verdicts.lost)
        return verdicts

    def _judge(self, ring: Ring, partitions: Collection[int]) -> Verdicts:
        """Asks all members at once, and waits for no more of them than it needs."""
        shared: dict[int, tuple[ReplicaLocation, list[int]]] = {}
        for partition in partitions:
            for node in ring.members(partition):
                shared.setdefault(node.id, (node, []))[1].append(partition)
        responses = green.Queue()
        for node, some in shared.values():
            green.spawn(self._put_response, responses.put, node, LossQuery(ring.part_power, some))
        verdicts, heard = Verdicts(set(), set(partitions)), defaultdict[int, dict[int, Standing]](dict)
        for _ in shared:
            if not verdicts.undecided:
                break
            node, report = responses.get()
            if report is None:
                continue
            standings = dict.fromkeys(report.added, Standing.BLANK if is_heir(node.device) else Standing.ADDED)
            standings |= dict.fromkeys(report.blank, Standing.BLANK)
            for partition in verdicts.undecided.intersection(shared[node.id][1]):
                heard[partition][node.id] = standings.get(partition, Standing.VOUCHES)
                if (verdict := is_lost(ring.members(partition), heard[partition], self.scheme)) is not None:
                    verdicts.undecided.remove(partition)
                    verdicts.lost.update([partition] * verdict)
        return verdicts

    def _put_response(self, put: Callable[[object], object], node: ReplicaLocation, query: LossQuery) -> None:
        report = None
        try:
            response = self.ask(node, query)
            report = None if isinstance(response, NodeFailure) else response
        finally:
            put((node, report))

    def _inherit(self, device: str, ring: Ring, lost: Collection[int]) -> None:
        """The marker takes over from the sync state, or the drive would be marked again after the loss is accepted."""
        version = self.sync_states.version(device)
        if self.sync_states.unheld(device, lost, ring.part_power):
            _log.error("drive=%s partitions=%d: more replicas are lost than they tolerate", device, len(lost))
            self._markers(device).add(UNKNOWN_HASH, [UNIDENTIFIED])
            with suppress(BlockingIOError):  # Another process has changed the state, or the next call tries again.
                self.sync_states.hold_all(self.fs, device, ring.partition_count, version)

    def _markers(self, device: str) -> DamageMarkers:
        return DamageMarkers(self.fs, self.sync_states.drive_path(device), self.sync_states.datadir)


def drive_report(sync_states: SyncStateStore, markers: DamageMarkers, device: str, query: LossQuery) -> LossReport:
    """Returns what a drive reports about some partitions as a whole. Blocks. Raises OSError."""
    state = sync_states.ballot(device)
    stale = [each for each in query.partitions if state is not None and not state.has_partition(each, query.power)]
    # Each of these three replaces the one before it, so they are read in this order.
    is_successor = bool(stale) and sync_states.is_successor(device)
    unheld = sync_states.unheld(device, stale, query.power)
    if UNIDENTIFIED in markers.of(UNKNOWN_HASH):
        return LossReport(stale, blank=stale)
    return LossReport(stale, blank=unheld) if is_successor else LossReport(stale, added=unheld)


def is_lost(
    members: Sequence[ReplicaLocation], standings: Mapping[int, Standing], scheme: ErasureScheme | None = None
) -> bool | None:
    """Returns whether a write can have reached only blank members, or None if that depends on silent ones.

    standings: Those of the members that have responded, by drive ID.
    """
    slots = replica_slots_of(members)

    def is_lost_if(silent: Standing) -> bool:
        pairs = ((standings.get(each.id, silent), slots.of(each.index or 0)) for each in members)
        counts = Counter({slot: standing for standing, slot in sorted(pairs)}.values())
        # The smallest quorum is that of the ring before replicas were added.
        earlier = slots.count - counts[Standing.ADDED]
        return earlier > 0 and counts[Standing.VOUCHES] < vouching_count(earlier, scheme)

    return True if is_lost_if(Standing.VOUCHES) else None if is_lost_if(Standing.BLANK) else False
