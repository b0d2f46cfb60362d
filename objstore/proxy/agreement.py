"""Agreement: what a majority of an object's primaries has, so that no read misses an acknowledged write. Pure.

A write is acknowledged when a majority of the primaries has it. So of any majority that is asked somebody has it, or
what came after it. The answer to a read must, besides, be on a majority itself: else the next read, which may ask
others, could find what was there before. So:

    two of three have the same            that is it
    one has something newer               the others are asked, too. When all have answered, the newest that a majority
                                          has or has gone beyond is it: what is newer still was never acknowledged
    all three have something else         the newest is brought to the others; where that fails, as above, unless
                                          its body lies below a POST that would be answered on an older one
    nobody else can be asked              whoever has the newest brings it to the others; then a majority has it

An object has two dates, that of its body and that of its last POST, and of each the majority decides. Who knows nothing
of a name has no vote against who has it. Handoffs have none at all.

A primary without a vote may have lost what it acknowledged (voters.py). It is counted as if it had not answered;
but when all have, whatever is left of the name is known, and the newest of it is brought to everybody.

While a replica moves, majorities are those of seats (seats.py). A copy that is on a majority of only the old placement,
or only the new one, may have been acknowledged by a proxy with another ring, so it is never passed over.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Set
from typing import NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.proxy.seats import Seats
from objstore.wire.times import NOTHING, Times


class Spread(NamedTuple):
    """holder: who has what others lack. lacking: those of them that have answered."""

    holder: int
    lacking: tuple[int, ...]


class Agreement:
    """Of the members of a partition, by index. Each answer takes the place of the one before it."""

    def __init__(self, count: int, shared: int | None = None) -> None:
        """count, shared: as for Seats."""
        self._seats = Seats(count, shared)
        self._count = self._seats.member_count
        self.majority = self._seats.majority
        self._copies: dict[int, Times] = {}
        self._voters: set[int] = set()

    def record(self, primary: int, times: Times, voters: Set[int]) -> None:
        """voters: who has a vote, after this answer."""
        self._copies[primary] = times
        self._voters = self._copies.keys() & voters

    def brought(self, holder: int, primary: int) -> None:
        """A primary has been given all that another one has."""
        self._copies[primary] = self._copies[primary].joined(self._copies[holder])

    def lose(self, primary: int) -> None:
        """A primary that has answered does not any more."""
        self._copies.pop(primary, None)
        self._voters -= self._seats.pair if primary in self._seats.pair else {primary}

    def copy_of(self, primary: int) -> Times:
        return self._copies[primary]

    @property
    def is_quorate(self) -> bool:
        """Whether a majority has answered."""
        return self.is_majority(self._counted())

    def is_majority(self, members: Collection[int]) -> bool:
        return self._seats.is_majority(members, self._voters) if self._seats.pair else len(members) >= self.majority

    @property
    def knows_nothing(self) -> bool:
        """Whether nobody who counts has heard of the name."""
        return not any(times.is_known for times in self._counted().values())

    def holders(self) -> tuple[int, ...]:
        """Who has just what the answer is to be; nobody while that cannot be said. Where they are no majority it may
        be a write that never had one, and that its proxy is about to date again."""
        known = _known(self._counted())
        if not self.is_majority(known):
            return ()
        bodies, changes = self._by_seat(known, min)
        last = self.majority - 1
        if self._seats.pair and not self._is_settled(known, bodies[last], changes[last]):
            return ()
        if len(self._voters) < self._count and (bodies[0], changes[0]) != (bodies[last], changes[last]):
            return ()  # Somebody who was not heard, or has forgotten, may have had the newest, too.
        agreed = bodies[last], changes[last]
        holders = tuple(index for index, times in _known(self._copies).items() if (times.data, times.touched) == agreed)
        if not self.is_majority(holders) and any(bodies[last] < each.data < changes[last] for each in known.values()):
            return ()  # That body's PUT may yet reach a copy that lacks the POST, and then has come before the POST.
        return holders

    def spread(self) -> Spread | None:
        """What is to be brought where, so that the answer can be said; None when all who count are level."""
        counted = self._counted()
        known = _known(counted)
        for holder in sorted(known, key=lambda index: (known[index].data, known[index].touched), reverse=True):
            lacking = [index for index in counted if index not in known or not known[index].covers(known[holder])]
            if lacking:
                return Spread(holder, tuple(lacking))
        return None

    def _by_seat(
        self, known: dict[int, Times], choose: Callable[[Iterable[Timestamp]], Timestamp]
    ) -> tuple[list[Timestamp], list[Timestamp]]:
        """The timestamps of the bodies and of the last changes, one per seat, newest first. choose: picks that of the
        shared seat from those of its members; one that does not know the name has the oldest possible."""
        pair = self._seats.pair
        bodies = [times.data for index, times in known.items() if index not in pair]
        changes = [times.touched for index, times in known.items() if index not in pair]
        if not pair.isdisjoint(known):
            shared = [known.get(index, NOTHING) for index in pair.intersection(self._counted())]
            bodies.append(choose(times.data for times in shared))
            changes.append(choose(times.touched for times in shared))
        return sorted(bodies, reverse=True), sorted(changes, reverse=True)

    def _is_settled(self, known: dict[int, Times], body: Timestamp, change: Timestamp) -> bool:
        """Whether nothing newer than this can have been acknowledged by the old placement or the new one."""
        bodies, changes = self._by_seat(known, max)
        rank = self.majority - 1 if len(self._voters) == self._count else 0
        return (bodies[rank], changes[rank]) == (body, change)

    def _counted(self) -> dict[int, Times]:
        """Those who vote; where they are no majority, all, if everybody has answered."""
        if len(self._voters) == len(self._copies):
            return self._copies
        if not self.is_majority(self._voters) and len(self._copies) == self._count:
            return self._copies
        return {index: times for index, times in self._copies.items() if index in self._voters}


def _known(copies: dict[int, Times]) -> dict[int, Times]:
    """An object that has expired is answered as if it had been deleted when it was last changed: where another copy
    says so, it is that object."""
    known = {index: times for index, times in copies.items() if times.is_known}
    there = {times.touched: times for times in known.values() if times.is_there}
    if len(there) == 0 or all(times.is_there for times in known.values()):
        return known
    return {index: times if times.is_there else there.get(times.touched, times) for index, times in known.items()}
