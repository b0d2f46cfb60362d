"""The replicas whose responses count towards a majority in one request. Pure.

A primary does not count in two cases (core/wire/consistency/times.py). It can report that it is stale. Or a server with
a different ring can omit it from the primaries, in which case other proxies may already read and write without it.

    this proxy's ring   A B C
    a newer ring        A B D      A and B backfill D once both use the newer ring (core/wire/consistency/backfill.py)

Any two of A, B and C then include a server that omits C. That leaves A and B, and every majority of the newer ring
contains one of them.

The source and the destination of a moving replica share a slot (joint_quorum.py). Neither counts until both have
responded. A server that lists one of them lists the slot, because its ring is the one before the move or the one after.

A ring that gains a replica omits no drive, and its majorities need not meet those of a ring with fewer:

    this proxy's ring   A
    a newer ring        A B C      B and C are a majority

A server therefore states how many primaries the proxy's ring must have, and a proxy with fewer treats the response as a
failure. The server raises that number before it backfills an added replica, which cannot count without that backfill.
"""

from collections.abc import Mapping, Set

from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.core.wire.consistency.times import PRIMARIES, STALE, primaries_in, required_primaries_in
from objstore.ring.model import ReplicaLocation


def is_ring_outdated(primary_count: int, headers: Mapping[str, str], sole: ReplicaLocation | None = None) -> bool:
    """Returns whether a response shows that no quorum of the caller's ring is valid any more.

    sole: The responding drive, if it is the partition's only member in that ring. No other member could outvote it.
    """
    text = headers.get(PRIMARIES)
    if not text:
        return False
    return required_primaries_in(text) > primary_count or (sole is not None and sole.id not in primaries_in(text))


class InSyncReplicas:
    """The in-sync replicas of one read or write. A response can exclude a replica that responded earlier."""

    __slots__ = ("_devices", "_has_stale", "_pair", "_slots", "named")

    def __init__(self, seats: ReplicaSlots | None = None) -> None:
        """Takes the partition's replica slots, which may be omitted if no replica moves."""
        self._slots = seats if seats is not None and seats.pair else None
        self._pair: set[int] = set()
        """The members of the shared slot that have responded, whether or not they are in sync."""
        self._devices: dict[int, int] = {}
        self._has_stale = False
        self.named: Set[int] | None = None
        """The IDs of the drives that every response lists as primaries; None until a response lists any."""

    def record(self, node: ReplicaLocation, headers: Mapping[str, str]) -> None:
        """Records a primary's response, which replaces its previous one."""
        index = node.index or 0
        if self._slots is not None and index in self._slots.pair:
            self._pair.add(index)
        text = headers.get(PRIMARIES)
        if text:
            named = primaries_in(text)
            if self._slots is not None and not named.isdisjoint(self._slots.devices):
                named |= self._slots.devices
            if named is not self.named:
                named = self.named = named if self.named is None else named.intersection(self.named)
                self._devices = {each: device for each, device in self._devices.items() if device in named}
        device = node.id
        if STALE in headers or (self.named is not None and device not in self.named):
            self._devices.pop(index, None)
            self._has_stale |= STALE in headers
        else:
            self._devices[index] = device

    def lose(self, node: ReplicaLocation) -> None:
        """Forgets the response of a primary that has since failed."""
        self._devices.pop(node.index or 0, None)
        self._pair.discard(node.index or 0)

    def vouches(self, needed: int) -> bool:
        """Returns False if stale members may have lost a write of which none of the others has a record.

        needed: The result of quorum.vouching_count().
        """
        return not self._has_stale or len(self.slots) >= needed

    @property
    def indexes(self) -> Set[int]:
        """The indexes of the members that have responded and count."""
        found = set(self._devices)
        return found if self._slots is None or len(self._pair) == 2 else found - self._slots.pair

    @property
    def slots(self) -> Set[int]:
        """The replica slots of those members."""
        return set(self._devices) if self._slots is None else self._slots.touched(self.indexes)
