"""The version of an object that a quorum read returns, so that no read misses an acknowledged write. Pure.

A write is acknowledged when a majority of the primaries has it, so every majority includes a replica with that write or
a later one. The version that a read returns must itself be on a majority. Otherwise the next read, which may query
other replicas, could return an older version. The cases are:

    two of three replicas agree        That version is returned.
    one replica has a newer version    The others are queried too. When all have responded, the read returns the
                                       newest version that a majority has reached; newer ones were never acknowledged.
    all three differ                   The newest version is pushed to the others. If that fails, the previous case
                                       applies, unless it would return a later POST on an older body than the newest.
    no other replica can be queried    The replica with the newest version pushes it to the others (read repair).

An object has two timestamps, that of its body and that of its last POST, and the majority decides each of them. A
replica that has no record of the name does not count against one that has. Handoffs never count.

A stale primary may have lost what it acknowledged (in_sync_replicas.py), so it is treated as if it had not responded.
Once all replicas have responded, however, every surviving version is known, and the newest is pushed to all of them.
That push can wait if half of the replicas are in sync, because they include a member of every majority (vouched()).

A member that has lost a write to damage still reports it (storage/losses.py), so these rules do not change. It only
cannot serve or push that version.

While a replica moves, majorities are counted in replica slots (joint_quorum.py). A version that is on a majority of
only the old placement, or only the new one, may have been acknowledged by a proxy with another ring, so it is never
passed over.
"""

from collections.abc import Callable, Collection, Iterable, Set
from typing import NamedTuple

from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes


class RepairPush(NamedTuple):
    """A repair that is needed: member `holder` has data that the responding members in `lacking` do not have."""

    holder: int
    lacking: tuple[int, ...]


class ReadQuorum:
    """The versions reported by the members of a partition, by index. A member's response replaces its earlier one."""

    def __init__(self, count: int, shared: int | None = None) -> None:
        """Takes `count` and `shared` as ReplicaSlots does."""
        self._slots = ReplicaSlots(count, shared)
        self._count = self._slots.member_count
        self.majority = self._slots.majority
        self._copies: dict[int, ReplicaTimes] = {}
        self._in_sync: set[int] = set()

    def record(self, primary: int, times: ReplicaTimes, voters: Set[int]) -> None:
        """Records a member's version. `voters` are the members that are in sync after this response."""
        self._copies[primary] = times
        self._in_sync = self._copies.keys() & voters

    def lose(self, primary: int) -> None:
        """Forgets the response of a primary that has since failed."""
        self._copies.pop(primary, None)
        self._in_sync -= self._slots.pair if primary in self._slots.pair else {primary}

    def copy_of(self, primary: int) -> ReplicaTimes:
        return self._copies[primary]

    @property
    def is_quorate(self) -> bool:
        """Whether a majority has responded."""
        return self.is_majority(self._counted())

    def is_majority(self, members: Collection[int]) -> bool:
        return self._slots.is_majority(members, self._in_sync) if self._slots.pair else len(members) >= self.majority

    @property
    def knows_nothing(self) -> bool:
        """Whether no counted replica has a record of the name."""
        return not any(times.is_known for times in self._counted().values())

    def holders(self) -> tuple[int, ...]:
        """Returns the members that have exactly the version to return, or () while that version is undecided.

        If they are not a majority, the version may be a write that never reached one and that its proxy is about to
        retry with a new timestamp.
        """
        known = _known(self._counted())
        if not self.is_majority(known):
            return ()
        bodies, changes = self._by_slot(known, min)
        last = self.majority - 1
        if self._slots.pair and not self._is_decided(known, bodies[last], changes[last]):
            return ()
        if len(self._in_sync) < self._count and (bodies[0], changes[0]) != (bodies[last], changes[last]):
            return ()  # A replica that is stale or has not responded may have had the newest version too.
        agreed = bodies[last], changes[last]
        holders = tuple(index for index, times in _known(self._copies).items() if (times.data, times.touched) == agreed)
        if not self.is_majority(holders) and any(bodies[last] < each.data < changes[last] for each in known.values()):
            # The PUT of that body may still reach a replica that lacks the POST, and would then precede the POST.
            return ()
        return holders

    def vouched(self) -> tuple[int, ...]:
        """Returns the in-sync members if they are half of all, agree, and lack nothing of the stale ones, or else ().

        That is the state while a second or a fourth replica is being filled. The stale members count only after a
        backfill has given them this version, so no later read returns an older one.
        """
        if self._slots.pair or len(self._copies) < self._count or 2 * len(self._in_sync) != self._count:
            return ()
        version, *others = (self._copies[index] for index in self._in_sync)
        is_newest = version.is_known and all(map(version.covers, self._copies.values()))
        return tuple(self._in_sync) if is_newest and all(each == version for each in others) else ()

    def spread(self, damaged: Collection[int] = ()) -> RepairPush | None:
        """Returns the repair that is needed to decide the read, or None if all counted replicas agree.

        damaged: The members that have lost their versions, and cannot push them.
        """
        counted = self._counted()
        known = _known(counted)
        for holder in sorted(known, key=lambda index: (known[index].data, known[index].touched), reverse=True):
            lacking = [index for index in counted if index not in known or not known[index].covers(known[holder])]
            if lacking and holder not in damaged:
                return RepairPush(holder, tuple(lacking))
        return None

    def _by_slot(
        self, known: dict[int, ReplicaTimes], choose: Callable[[Iterable[Timestamp]], Timestamp]
    ) -> tuple[list[Timestamp], list[Timestamp]]:
        """Returns the timestamps of the bodies and of the last changes, one per replica slot, newest first.

        choose: Picks the shared slot's timestamp from those of its members. A member without a record of the name has
        the oldest possible timestamp.
        """
        pair = self._slots.pair
        bodies = [times.data for index, times in known.items() if index not in pair]
        changes = [times.touched for index, times in known.items() if index not in pair]
        if not pair.isdisjoint(known):
            shared = [known.get(index, NOTHING) for index in pair.intersection(self._counted())]
            bodies.append(choose(times.data for times in shared))
            changes.append(choose(times.touched for times in shared))
        return sorted(bodies, reverse=True), sorted(changes, reverse=True)

    def _is_decided(self, known: dict[int, ReplicaTimes], body: Timestamp, change: Timestamp) -> bool:
        """Returns whether neither the old placement nor the new one can have acknowledged anything newer."""
        bodies, changes = self._by_slot(known, max)
        rank = self.majority - 1 if len(self._in_sync) == self._count else 0
        return (bodies[rank], changes[rank]) == (body, change)

    def _counted(self) -> dict[int, ReplicaTimes]:
        """Returns the in-sync replicas, or all replicas if those are no majority and every member has responded."""
        if len(self._in_sync) == len(self._copies):
            return self._copies
        if not self.is_majority(self._in_sync) and len(self._copies) == self._count:
            return self._copies
        return {index: times for index, times in self._copies.items() if index in self._in_sync}


def _known(copies: dict[int, ReplicaTimes]) -> dict[int, ReplicaTimes]:
    """Returns the replicas that have a record of the name.

    A server reports an expired object as deleted at the time of its last change. If another replica reports a live
    object with that timestamp, both have the same object.
    """
    known = {index: times for index, times in copies.items() if times.is_known}
    existing = {times.touched: times for times in known.values() if times.is_there}
    if len(existing) == 0 or all(times.is_there for times in known.values()):
        return known
    return {index: times if times.is_there else existing.get(times.touched, times) for index, times in known.items()}
