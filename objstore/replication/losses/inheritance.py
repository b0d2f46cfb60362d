"""Passes the loss of more drives than a partition tolerates on to the drives that take their places.

A member is *blank* if it may lack for good what its place has acknowledged: it is stale, and it has replaced another
drive, or has received the partition without a move, or has unidentified losses. A drive that is stale only because it
was copied or switched off is not blank (consistency/sync_state.py).

If the blank members could have formed a write quorum, a backfill cannot restore every write. Each of them then gets the
marker `unidentified`, and stays stale until `objstore check` has ended it. Reads of objects are meanwhile compared with
the listings (proxy/policy_types/listing_witness.py). See doc/decisions/0082-lost-writes.md.
"""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from operator import call
from typing import Any, NamedTuple

from objstore.consistency.joint_quorum import replica_slots_of
from objstore.consistency.quorum import vouching_count
from objstore.consistency.sync_state import SyncStateStore
from objstore.core.policy import ErasureScheme
from objstore.peers.failure import NodeFailure
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime import green
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs
from objstore.wire.replication.losses import LossQuery, LossReport

_log = logging.getLogger("objstore.replication")


class Verdicts(NamedTuple):
    """The partitions that are beyond their tolerance, and those for which too few members have responded to tell."""

    lost: set[int]
    undecided: set[int]


@dataclass(frozen=True, slots=True)
class LossInheritance:
    """The rule for one data directory on this node's drives. The methods raise OSError.

    ask: Sends a query to a member. None is the response of a server that does not support it.
    """

    sync_states: SyncStateStore
    fs: Fs
    ask: Callable[[ReplicaLocation, LossQuery], LossReport | NodeFailure | None]
    scheme: ErasureScheme | None = None

    def report(self, device: str, query: LossQuery) -> LossReport:
        """Returns the state of a local drive, without its objects. Blocks."""
        return drive_report(self.sync_states, self._markers(device), device, query)

    def examine(
        self, device: str, ring: Ring, partitions: Sequence[int], on_drive: Callable[..., Any] = call
    ) -> Verdicts:
        """Judges those of some partitions for which a local drive is blank, and marks the drive if one is lost.

        on_drive: Calls a function with its arguments in a thread of the drive.
        """
        own = on_drive(self.report, device, LossQuery(ring.part_power, partitions))
        verdicts = self._judge(ring, own.blank)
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
        verdicts, heard = Verdicts(set(), set(partitions)), defaultdict[int, dict[int, bool]](dict)
        for _ in shared:
            if not verdicts.undecided:
                break
            node, report = responses.get()
            if report is None:
                continue
            blank = set(report.blank)
            for partition in verdicts.undecided.intersection(shared[node.id][1]):
                heard[partition][node.id] = partition in blank
                if (verdict := is_lost(ring.members(partition), heard[partition], self.scheme)) is not None:
                    verdicts.undecided.remove(partition)
                    verdicts.lost.update([partition] * verdict)
        return verdicts

    def _put_response(self, put: Callable[[object], object], node: ReplicaLocation, query: LossQuery) -> None:
        report = None
        try:
            response = self.ask(node, query) or LossReport()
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
    unheld = sync_states.unheld(device, stale, query.power)  # It is read before the marker, which replaces it.
    has_unidentified = UNIDENTIFIED in markers.of(UNKNOWN_HASH)
    return LossReport(stale, blank=stale if has_unidentified else unheld)


def is_lost(
    members: Sequence[ReplicaLocation], is_blank: dict[int, bool], scheme: ErasureScheme | None = None
) -> bool | None:
    """Returns whether a write can have reached only blank members, or None if that depends on silent ones.

    is_blank: The responses, by drive ID. Either member of a moving replica can vouch for their slot.
    """
    slots = replica_slots_of(members)
    needed = vouching_count(slots.count, scheme)

    def vouching(is_silent_blank: bool) -> int:
        return len(slots.touched(each.index or 0 for each in members if not is_blank.get(each.id, is_silent_blank)))

    return False if vouching(True) >= needed else True if vouching(False) < needed else None
