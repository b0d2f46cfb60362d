"""Settles the versions that a proxy has left prepared, when they are due."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from objstore.backend.peers.fragment_calls import NamedObject
from objstore.core.timestamp import Timestamp
from objstore.core.wire.replication.fragments import Holding
from objstore.object.passes.reconstruct.partition import MemberPartition
from objstore.replication.fragments.containers import ContainerChecks
from objstore.replication.fragments.push import Delivery
from objstore.replication.fragments.settle import Settlement
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock

PREPARED = "prepared"
"""The counter of the versions that are still prepared after a pass."""
ABANDONED_S = 86_400.0
"""The age at which a version need not have been seen before, so that a daemon that runs once can discard it."""
SIGHTINGS_MAX = 100_000


@dataclass
class PreparedVersions:
    """The prepared versions on this node's drives. `containers` is as in Settlement."""

    clock: Clock
    commit_window_s: float
    containers: ContainerChecks | None
    _first_seen_s: dict[tuple[str, Timestamp], float] = field(default_factory=dict)
    _seen_before_s: dict[tuple[str, Timestamp], float] = field(default_factory=dict)

    def begin_pass(self) -> None:
        """Forgets the versions that the previous pass has not seen."""
        self._seen_before_s, self._first_seen_s = self._first_seen_s, {}

    def settle(self, partition: MemberPartition, hashes: Sequence[str]) -> None:
        """Commits or discards the prepared versions of these objects that are due. Raises DomainError or OSError."""
        local = partition.local
        holdings = partition.transfers.threads.run(local.device, local.holdings, partition.number, hashes)
        for hash_hex, holding in holdings.items():
            for timestamp in holding.versions.prepared:
                partition.counts[PREPARED] += not self._settle(partition, hash_hex, holding, timestamp)

    def _settle(self, partition: MemberPartition, hash_hex: str, holding: Holding, timestamp: Timestamp) -> bool:
        # A long upload has an old timestamp when it is prepared. A commit cannot harm it, but an abort would.
        age_s, seen_s = self.clock.now().seconds - timestamp.seconds, self._seen_for_s(hash_hex, timestamp)
        if max(age_s, seen_s) < self.commit_window_s:
            return False
        transfers = partition.transfers
        fragment = next(each for each in holding.versions.fragments if each.timestamp == timestamp)
        drive = transfers.source(partition.local.device, partition.subject)
        if (opened := drive.open(hash_hex, fragment)) is None:
            return True
        drive.close(opened)

        def spread(lacking: Sequence[ReplicaLocation], holders: Sequence[ReplicaLocation]) -> None:
            for node in lacking:
                partition.deliver(node, [Delivery(hash_hex, holding, fragment, holders)])

        subject = NamedObject(partition.local.policy_index, str(partition.number), opened.name)
        settlement = Settlement(
            partition.scheme,
            transfers.calls,
            transfers.absences,
            subject,
            timestamp,
            partition.members,
            spread,
            partition.counts,
            self.containers,
        )
        return settlement.run(may_discard=seen_s >= self.commit_window_s or age_s >= ABANDONED_S)

    def _seen_for_s(self, hash_hex: str, timestamp: Timestamp) -> float:
        key, now_s = (hash_hex, timestamp), self.clock.monotonic()
        first_s = self._first_seen_s.get(key, self._seen_before_s.get(key, now_s))
        if len(self._first_seen_s) < SIGHTINGS_MAX:
            self._first_seen_s[key] = first_s
        return now_s - first_s
