"""The object server's use of the rings: whether an object belongs in a partition, and where its other replicas are.

A server can run without a ring. It then accepts an object in any partition.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

from objstore.core.part_power import is_partition_of
from objstore.core.policy import Policies
from objstore.core.wire.consistency.times import primaries_header
from objstore.ring.model import ReplicaLocation
from objstore.ring.policy_rings import policy_ring


class Placement:
    """The rings of all policies."""

    def __init__(self, swift_dir: Path, policies: Policies) -> None:
        self._rings = {policy.index: policy_ring(swift_dir, policy) for policy in policies}

    def read(self) -> None:
        """Loads the rings. Call it before the fork, so that workers share them and each notices when one is
        replaced."""
        for ring in self._rings.values():
            ring.find()

    def primaries(self, policy_index: int, hash_hex: str) -> dict[str, str]:
        """Returns the header that lists an object's primaries, or {} without a ring."""
        named, required = self._rings[policy_index].named_primaries(bytes.fromhex(hash_hex))
        return primaries_header(named, required) if named else {}

    def members(self, policy_index: int, hash_hex: str) -> Sequence[ReplicaLocation]:
        """Returns the members of an object's partition, or none without a ring."""
        ring = self._rings[policy_index].find()
        return () if ring is None else ring.members(ring.partition(bytes.fromhex(hash_hex)))

    def established_primary(
        self, policy_index: int, partition: int, device_id: int, power: int | None = None
    ) -> ReplicaLocation | None:
        """See ReloadingRing.established_primary()."""
        return self._rings[policy_index].established_primary(partition, device_id, power)

    def part_power(self, policy_index: int) -> int | None:
        ring = self._rings[policy_index].find()
        return None if ring is None else ring.part_power

    def fits(self, policy_index: int, partition: str, hash_hex: str) -> bool:
        """Returns False if no ring puts the hash in this partition. The sender's ring may have any power."""
        return self._rings[policy_index].find() is None or is_partition_of(partition, hash_hex)

    def nodes(self, policy_index: int, device_ids: Iterable[int]) -> list[ReplicaLocation]:
        """Returns the drives with these IDs in the policy's ring. Unknown IDs are omitted."""
        return self._rings[policy_index].drives(device_ids)
