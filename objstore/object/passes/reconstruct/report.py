"""What a pass of the reconstructor has found and done, as the entries of the recon cache. Pure.

    "reconstruction_stats": {"rebuilt": 12, "copied": 0, "bytes": 6291456, "failure": 0, …, "policies": {"1": {
        "tolerance": 1, "degraded": 40, "lost": 0, "objects_by_missing": {"1": 40}}}}
    "reconstruction_progress": {"done": 12, "total": 52, "updated": 1795238410.2}

`tolerance` is the number of further fragments that the worst object on this node's drives can lose. The other figures
count only the node's own share, so they add up over the nodes. Where a member does not respond and all others agree,
the objects are not listed: they lower the tolerance, but are not counted.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.core.policy import ErasureScheme

STATS, PROGRESS = "reconstruction_stats", "reconstruction_progress"
POSTPONED = "postponed"
"""Counts the requests that a member could not answer yet."""


@dataclass(slots=True)
class PartitionHealth:
    """The state of one partition.

    by_missing: The number of objects in this drive's share, by the number of fragments that they lack.
    lost: Those that have fewer than k fragments although every member has responded.
    """

    tolerance: int
    by_missing: Counter[int] = field(default_factory=Counter)
    lost: int = 0


@dataclass(slots=True)
class PassFindings:
    """The findings of one pass.

    total, done: The fragments of this node's share that were found missing, and those that have since arrived.
    """

    schemes: Mapping[int, ErasureScheme]
    total: int = 0
    done: int = 0
    _partitions: dict[tuple[int, str, int], PartitionHealth] = field(default_factory=dict)

    def note(self, policy_index: int, device: str, partition: int, health: PartitionHealth) -> None:
        """Records the state of a partition, which replaces an earlier one. Only degraded partitions take memory."""
        if health.tolerance < self.schemes[policy_index].parity_fragments:
            self._partitions[policy_index, device, partition] = health
        else:
            self._partitions.pop((policy_index, device, partition), None)

    def policies(self) -> dict[str, object]:
        return {str(index): self._of_policy(index) for index in self.schemes}

    def progress(self, now_s: float) -> dict[str, object]:
        return {"done": self.done, "total": self.total, "updated": now_s}

    def _of_policy(self, policy_index: int) -> dict[str, object]:
        found = [health for key, health in self._partitions.items() if key[0] == policy_index]
        by_missing = sum((each.by_missing for each in found), Counter[int]())
        return {
            "tolerance": min((each.tolerance for each in found), default=self.schemes[policy_index].parity_fragments),
            "degraded": by_missing.total(),
            "lost": sum(each.lost for each in found),
            "objects_by_missing": {str(missing): count for missing, count in sorted(by_missing.items())},
        }
