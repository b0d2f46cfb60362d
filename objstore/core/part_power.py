"""The states through which a ring's partition power is increased, and partition numbers under several powers. Pure.

    state        power   next power
    settled      P       none
    prepared     P       P + 1
    increased    P + 1   P + 1
    settled      P + 1   none

An increase turns partition p into 2p and 2p + 1, on the same drives (doc/decisions/0069-growing-rings.md). Swift's
ring builder can also cancel a prepared increase, which sets the next power to P, as in the state "increased".
"""

from typing import NamedTuple

HASH_BITS = 32


class PowerState(NamedTuple):
    """The values of `part_power` and `next_part_power` in a ring."""

    power: int
    next_power: int | None = None

    @property
    def name(self) -> str:
        if self.next_power is None:
            return "settled"
        return "prepared" if self.next_power > self.power else "increased"

    @property
    def following(self) -> PowerState:
        """The next state of a ring whose power rises."""
        if self.next_power is None:
            return PowerState(self.power, self.power + 1)
        return PowerState(self.next_power, self.next_power if self.next_power > self.power else None)


def partition_at(hash_hex: str, power: int) -> int:
    """Returns the partition of a hash in a ring with this power."""
    return int(hash_hex[:8], 16) >> (HASH_BITS - power)


def is_partition_of(partition: str, hash_hex: str) -> bool:
    """Returns whether a ring of some power puts the hash in this partition, which is a segment of a path."""
    if not (partition.isascii() and partition.isdigit() and len(partition) <= 10):
        return False
    number, first = int(partition), int(hash_hex[:8], 16)
    return number == first >> max(0, first.bit_length() - number.bit_length())


def overlapping(partition: int, power: int, other_power: int) -> range:
    """Returns the partitions under `other_power` that share hashes with a partition under `power`."""
    if other_power <= power:
        parent = partition >> (power - other_power)
        return range(parent, parent + 1)
    return range(partition << (other_power - power), (partition + 1) << (other_power - power))
