"""The partition power of each policy, by which a storage engine maps hashes to partitions."""

from collections.abc import Callable
from pathlib import Path

from objstore.core.policy import Policies
from objstore.ring.reload import ReloadingRing


def part_powers(swift_dir: Path, policies: Policies) -> Callable[[int], int | None]:
    """Returns a function from a policy's index to the partition power of its ring, or to None without a ring.

    A ring is read when it is first asked for.
    """
    rings = {policy.index: ReloadingRing(swift_dir / f"{policy.ring_name}.ring.gz") for policy in policies}

    def part_power(policy_index: int) -> int | None:
        ring = rings[policy_index].find()
        return None if ring is None else ring.part_power

    return part_power
