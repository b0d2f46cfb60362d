"""Selects the databases that a replicator must visit, by comparing their summaries with those of the other replicas.

A database that all responding peers have in the same state is skipped, unless it is due for upkeep. If a peer's
response lacks a partition, all of its databases are visited.

The replicas are read at different moments, so those of a container with a steady trickle of writes seldom look equal.
The visit of such a container waits for up to BUSY_INTERVAL_S, unless enough rows have arrived to make a sync point lag,
or a peer has just returned and has probably missed writes. Each comparison merges the pending rows of all replicas, so
the container's partition is also left out of the next few passes, for as long as it keeps changing.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from objstore.backend.peers.database_replication import DatabasePeers
from objstore.backend.peers.failure import NodeFailure
from objstore.core.change_tokens import is_same
from objstore.core.part_power import partition_at
from objstore.core.wire.replication.database_summaries import DatabaseSummary
from objstore.replication.databases.plan import PER_DIFF, needs_exchange, sync_lag
from objstore.replication.databases.summaries import LocalPartition, SummaryReader
from objstore.replication.in_sync_cache import InSyncCache
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.db.database import Databases
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.maintenance.reclaim import Cutoffs
from objstore.storage.db.replication.summary import LocalSummary

Others = Mapping[int, Sequence[ReplicaLocation]]
"""The other replicas of each partition."""
BUSY_INTERVAL_S = 300.0


@dataclass(frozen=True, slots=True)
class ComparedPartition:
    """The result for one partition.

    visits: The hashes of the databases to visit.
    stamps: The change tokens that came with the peers' summaries, or None if a peer did not respond.
    """

    local: LocalPartition
    visits: list[str]
    stamps: list[tuple[ReplicaLocation, bytes]] | None


@dataclass(slots=True)
class ComparedPartitions:
    """The result of a comparison.

    failures: The peers that did not respond, by drive ID. The databases are compared with the others.
    skipped: The number of databases that need no visit, now or later.
    equal_replicas: The number of remote replicas that were found equal to those.
    postponed: The number of busy databases whose visit is left to a later pass.
    """

    partitions: list[ComparedPartition] = field(default_factory=list)
    failures: dict[int, NodeFailure] = field(default_factory=dict)
    skipped: int = 0
    equal_replicas: int = 0
    postponed: int = 0


class SummaryComparison:
    """The comparisons of one replicator.

    reclaim_interval_s: The time between visits of a database that has too many tombstones for its summary.
    """

    def __init__(self, databases: Databases, clock: Clock, reclaim_interval_s: float) -> None:
        self._reader = SummaryReader(databases, clock)
        self._clock = clock
        self._reclaim_interval_s = reclaim_interval_s
        self._reclaimed_s: dict[tuple[str, str], float] = {}
        self._deadlines_s: dict[tuple[str, str], float] = {}
        self._failed_s: dict[int, float] = {}
        self._busy: dict[tuple[str, int], tuple[bytes, float]] = {}
        # The reclaim horizon takes no account of a postponed visit, so the delay must be small beside its margin.
        self._busy_interval_s = min(BUSY_INTERVAL_S, reclaim_interval_s / 100)
        # A row that an account sends again replaces newer counts, so its sync points must not lag at all.
        self._lag_max = 0 if databases.kind.datadir == ACCOUNTS else PER_DIFF

    def compare(
        self,
        device_path: str,
        others: Others,
        peers: DatabasePeers,
        cutoffs: Cutoffs,
        power: int | None = None,
        *,
        may_postpone: bool = True,
    ) -> ComparedPartitions:
        """Compares the first of these partitions, or all if they are small. Raises DeviceUnavailable or OSError.

        power: The ring's partition power. A database that belongs in another partition always needs a visit.
        """
        found, theirs = ComparedPartitions(), {}
        partitions = self._reader.read(device_path, list(others))
        for node, numbers in _by_node({each.number: others[each.number] for each in partitions}):
            response = peers.summaries(node, numbers)
            if isinstance(response, NodeFailure):
                found.failures[node.id], self._failed_s[node.id] = response, self._clock.monotonic()
            else:
                theirs[node.id] = response
        since_s = self._clock.monotonic() - self._reclaim_interval_s
        self._reclaimed_s = {key: at_s for key, at_s in self._reclaimed_s.items() if at_s > since_s}
        self._deadlines_s = {key: at_s for key, at_s in self._deadlines_s.items() if at_s > since_s}
        recent_s = self._clock.monotonic() - self._busy_interval_s
        for local in partitions:
            remotes = [(node, theirs[node.id].get(local.number)) for node in others[local.number] if node.id in theirs]
            visits, postponed = [], 0
            is_steady = all(self._failed_s.get(node.id, -math.inf) < recent_s for node in others[local.number])
            for name, summary in local.summaries.items():
                replicas = [None if remote is None else remote.summaries.get(name) for _, remote in remotes]
                if (
                    summary is None
                    or (power is not None and partition_at(name, power) != local.number)
                    or self._is_due((device_path, name), summary, cutoffs)
                ):
                    visits.append(name)
                elif any(
                    needs_exchange(summary.shared, dict(summary.points), each, self._lag_max) for each in replicas
                ):
                    if (
                        may_postpone
                        and is_steady
                        and self._may_wait((device_path, name), local.number, summary, replicas)
                    ):
                        postponed += 1
                        continue
                    visits.append(name)
                self._deadlines_s.pop((device_path, name), None)
            stamps = [(node, remote.stamp) for node, remote in remotes if remote is not None]
            # The visits supply the tokens of peers without summaries.
            is_whole = not postponed and len(remotes if visits else stamps) == len(others[local.number])
            found.partitions.append(ComparedPartition(local, visits, stamps if is_whole else None))
            skipped = len(local.summaries) - len(visits) - postponed
            found.skipped += skipped
            found.equal_replicas += skipped * len(remotes)
            found.postponed += postponed
            if postponed and not visits:
                pause_s = self._busy_interval_s * (local.number % 4 + 1) / 8
                self._busy[device_path, local.number] = local.stamp, self._clock.monotonic() + pause_s
        return found

    def is_left_out(self, device_path: str, partition: int, stamp: bytes) -> bool:
        """Returns whether a partition with this change token is too busy for a comparison in this pass."""
        known, until_s = self._busy.pop((device_path, partition), (stamp, -math.inf))
        if is_same(stamp, known) or self._clock.monotonic() >= until_s:
            return False
        self._busy[device_path, partition] = stamp, until_s
        return True

    def _may_wait(
        self, key: tuple[str, str], partition: int, summary: LocalSummary, others: list[DatabaseSummary | None]
    ) -> bool:
        """Returns whether writes during the comparison can explain a difference, and the visit is not overdue."""
        (device_path, name), now_s = key, self._clock.monotonic()
        # The deadlines depend on the hash, so that the shards of a busy bucket are not all visited in one pass.
        deadline_s = self._deadlines_s.setdefault(key, now_s + self._busy_interval_s * (int(name[-1], 16) + 1) / 16)
        return (
            self._lag_max > 0
            and now_s < deadline_s
            and all(each is not None and sync_lag(dict(summary.points), each) <= self._lag_max for each in others)
            and self._reader.has_changed(device_path, partition, name, summary)
        )

    def _is_due(self, key: tuple[str, str], summary: LocalSummary, cutoffs: Cutoffs) -> bool:
        """Returns whether a database needs a visit even if all replicas are equal."""
        if summary.oldest.is_partial and key not in self._reclaimed_s:
            self._reclaimed_s[key] = self._clock.monotonic()
            return True
        return summary.has_upkeep or summary.oldest.is_due(cutoffs)


@dataclass(slots=True)
class PartitionProgress:
    """The progress of one partition's databases in one pass.

    stamp: The partition's change token from before the first database was read.
    left: The number of databases that remain.
    contents: The value of on_disk.contents() at the same time as `stamp`.
    others: The tokens that the peers returned.
    is_equal: Whether all databases so far were identical on all replicas.
    """

    agreements: InSyncCache
    partition: int
    stamp: bytes
    left: int
    contents: bytes
    others: dict[int, tuple[ReplicaLocation, bytes]] = field(default_factory=dict)
    is_equal: bool = True

    def add(self, stamps: Sequence[tuple[ReplicaLocation, bytes]] | None) -> None:
        """Records a finished database. `stamps` holds the peers' tokens, or is None unless all replicas were
        identical."""
        self.left -= 1
        self.is_equal = self.is_equal and stamps is not None
        for node, stamp in stamps or ():
            self.is_equal = is_same(self.others.setdefault(node.id, (node, stamp))[1], stamp) and self.is_equal

    def conclude(self, stamp: bytes) -> None:
        """Caches the partition as in sync if all its databases matched and `stamp`, its current token, has not
        changed."""
        if self.is_equal and is_same(stamp, self.stamp):
            self.agreements.note(self.partition, stamp, tuple(self.others.values()), self.contents)


def _by_node(others: Others) -> list[tuple[ReplicaLocation, list[int]]]:
    nodes: dict[int, tuple[ReplicaLocation, list[int]]] = {}
    for partition, members in others.items():
        for node in members:
            nodes.setdefault(node.id, (node, []))[1].append(partition)
    return list(nodes.values())
