"""What an object server asks of the rings beside swift.conf: whether an object belongs into the partition that it is
brought to, and who else has a copy.

A server needs no ring to serve; where there is none, only the hash of the name is checked, by whoever made it.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from objstore.core.hashing import partition_of
from objstore.core.policy import Policies
from objstore.ring.model import HASH_BITS, Node
from objstore.ring.reload import ReloadingRing
from objstore.wire.times import naming


class Placement:
    """Of all policies."""

    def __init__(self, swift_dir: Path, policies: Policies) -> None:
        self._rings = {policy.index: ReloadingRing(swift_dir / f"{policy.ring_name}.ring.gz") for policy in policies}

    def read(self) -> None:
        """Before the fork: workers share the rings, and each of them knows when one is replaced."""
        for ring in self._rings.values():
            ring.find()

    def primaries(self, policy_index: int, hash_hex: str) -> dict[str, str]:
        """The header that names those of an object; none without a ring."""
        named = self._rings[policy_index].named_primaries(bytes.fromhex(hash_hex))
        return naming(named) if named else {}

    def established_primary(self, policy_index: int, partition: int, device_id: int) -> Node | None:
        """See ReloadingRing."""
        return self._rings[policy_index].established_primary(partition, device_id)

    def fits(self, policy_index: int, partition: str, hash_hex: str) -> bool:
        """False when the ring puts this hash elsewhere. While the partition power is being raised both places count."""
        ring = self._rings[policy_index].find()
        if ring is None:
            return True
        digest = bytes.fromhex(hash_hex)
        powers = {ring.part_power, ring.next_part_power or ring.part_power}
        return partition in {str(partition_of(digest, HASH_BITS - power)) for power in powers}

    def nodes(self, policy_index: int, device_ids: Iterable[int]) -> list[Node]:
        """Devices of the policy's ring; those that it does not have are left out."""
        ring = self._rings[policy_index].find()
        found = [] if ring is None else [ring.devices[each] for each in device_ids if each < len(ring.devices)]
        return [Node(device) for device in found if device is not None]
