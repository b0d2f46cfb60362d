"""What the data that drives still await means for the health of the whole cluster. No I/O.

A node reports each stale drive as a problem. Only the reports of all nodes together show whether that belongs
to planned work, and how much redundancy is left.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping

from objstore.backend.consistency.fault_tolerance import fewest_available
from objstore.cluster.health.availability import DrivePlace
from objstore.cluster.health.rules import ClusterHealth, HealthProblem, StaleReplicas
from objstore.cluster.health.wording import ring_content
from objstore.cluster.status.policies import stale_by_partition, unavailable_ids
from objstore.core.policy import Policies
from objstore.ring.model import Ring


def is_planned_backfill(stale: Collection[StaleReplicas], added_replicas: int) -> bool:
    """Returns whether no partition has more stale replicas than a change has added, so that none has lost one."""
    counts = Counter((each.ring, partition) for each in stale for partition in each.partitions)
    return 0 < added_replicas >= max(counts.values(), default=0)


def backfill_risks(
    rings: Mapping[str, Ring], policies: Policies | None, lost: Collection[DrivePlace], stale: Collection[StaleReplicas]
) -> Iterator[HealthProblem]:
    """Yields a problem for each ring in which stale replicas leave some data without a spare replica or fragment."""
    schemes = {policy.ring_name: policy.erasure for policy in policies or ()}
    for name in sorted({each.ring for each in stale} & rings.keys()):
        ring, scheme = rings[name], schemes.get(name)
        gone, needed = unavailable_ids(ring, lost), scheme.data_fragments if scheme else 1
        in_sync = fewest_available(ring, gone, stale_by_partition(stale, name))
        if in_sync <= needed and in_sync < fewest_available(ring, gone):
            noun = "fragments" if scheme else "replicas"
            text = f"some of the {ring_content(name)} have {in_sync} of {len(ring.rows)} {noun} in sync"
            yield HealthProblem(ClusterHealth.DATA_AT_RISK, "votes", "", f"{text}, and none to spare")
