"""The ring of a storage policy, which must have one row and one drive for each fragment if it is erasure-coded.

The position of a primary is the index of its fragment. With another number of rows, or with a drive that has a
partition twice, servers would disagree with the stored fragments about those positions.
"""

from functools import partial
from pathlib import Path

from objstore.core.policy import Policy
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing

_PARTITIONS_EXAMINED = 4096
"""Servers run the check between requests. Too few drives, the usual cause of repeated ones, affect every partition."""


def policy_ring(swift_dir: Path, policy: Policy) -> ReloadingRing:
    """Returns a policy's ring. A file that does not suit the policy is treated like a damaged one."""
    return ReloadingRing(swift_dir / f"{policy.ring_name}.ring.gz", problem_of=partial(ring_mismatch, policy))


def ring_mismatch(policy: Policy, ring: Ring) -> str:
    """Returns why a ring does not suit a policy and what to do about it, or "" if it does."""
    if policy.erasure is None:
        return ""
    count = policy.erasure.fragment_count
    needs = f"policy {policy.name} uses erasure coding {policy.erasure} and needs {count}"
    if ring.replica_count != count:
        command = f"objstore-ring-builder {policy.ring_name}.builder set_replicas {count}"
        return f"the ring has {ring.replica_count:g} replicas, but {needs}; run `{command}` and rebalance"
    step = max(1, ring.partition_count // _PARTITIONS_EXAMINED)
    drives = min(map(len, map(set, zip(*(row[::step] for row in ring.rows), strict=True))))
    return f"a partition is on only {drives} drives, but {needs}; add drives and rebalance" if drives < count else ""
