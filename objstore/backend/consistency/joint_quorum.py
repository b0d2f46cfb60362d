"""Joint quorums: how the members of a partition count towards a majority. Pure.

A partition has one replica slot per replica, and a quorum is a majority of the slots. Normally each slot has one
member, a primary. While a replica moves (ring/moves.py), its source and its destination share its slot:

    slot      0   1   2
    member    A   B   D, the destination
                      C, the source

The shared slot counts only when both members have responded. Those of the two that are in sync then represent it, and
they must agree. So A and B are a quorum, and so is either of them with C and D: each quorum contains a majority of the
old placement and a majority of the new one, and the loss of any one drive or node leaves a quorum. See
doc/decisions/0027-joint-quorums.md.

Members are identified by Node.index: the primaries have the indexes of their slots, and the source has the next one.
"""

from collections.abc import Collection, Iterable, Set
from functools import lru_cache

from objstore.backend.consistency.quorum import majority
from objstore.ring.model import ReplicaLocation


class ReplicaSlots:
    """The replica slots of one partition.

    count: The number of slots.
    shared: The slot of the moving replica; None if no replica moves.
    devices: The device IDs of that slot's two members.
    """

    __slots__ = ("count", "devices", "majority", "member_count", "pair", "shared")

    def __init__(self, count: int, shared: int | None = None, devices: frozenset[int] = frozenset()) -> None:
        self.count = count
        self.devices = devices
        self.shared = shared
        self.majority = majority(count)
        self.pair: frozenset[int] = frozenset() if shared is None else frozenset({shared, count})
        """The two members of the shared slot."""
        self.member_count = count + (shared is not None)

    def of(self, member: int) -> int:
        return member if self.shared is None or member != self.count else self.shared

    def touched(self, members: Iterable[int]) -> Set[int]:
        """Returns the slots that have at least one of these members."""
        return set(map(self.of, members))

    def is_majority(self, members: Collection[int], in_sync: Collection[int] = ()) -> bool:
        """Returns whether these members fill a majority of the slots. See filled()."""
        return self.filled(members, in_sync) >= self.majority

    def filled(self, members: Collection[int], in_sync: Collection[int] = ()) -> int:
        """Returns the number of slots that these members fill.

        in_sync: The members known to be in sync. If that is only one of the pair, it fills the shared slot alone.
        """
        if self.shared is None:
            return len(members)
        representatives = self.pair.intersection(in_sync) or self.pair
        return sum(member not in self.pair for member in members) + representatives.issubset(members)


def replica_slots_of(members: Collection[ReplicaLocation]) -> ReplicaSlots:
    """Returns the replica slots of a partition, given all its members (Ring.members) in any order."""
    for source in members:
        if source.shares is not None:
            devices = frozenset(node.id for node in members if node is source or node.index == source.shares)
            return ReplicaSlots(len(members) - 1, source.shares, devices)
    return _unshared(len(members))


_unshared = lru_cache(maxsize=16)(ReplicaSlots)
