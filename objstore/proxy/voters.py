"""Voters: whose answers about one name count in a majority. Pure.

Two things take a primary's vote away (wire/times.py). It may say itself that it has lost something. Or another one,
whose ring is not this proxy's, does not name it among the primaries: then others may already write and read without it.

    this proxy's ring   A B C
    a newer one         A B D      D gets its vote from A and B, when both go by the newer ring (wire/catch_up.py)

Any two of A, B and C include one who says so. That leaves A and B, of whom every majority of the newer ring has one.

The source and the destination of a moving replica share a seat (seats.py). Neither has a vote until both have
responded, and a server that names one of them names the seat: its ring is the one before the move or the one after.
"""

from __future__ import annotations

from collections.abc import Mapping, Set

from objstore.proxy.seats import Seats
from objstore.ring.model import Node
from objstore.wire.times import PRIMARIES, VOTE, primaries_in


class Voters:
    """Of one read or write. An answer may take the vote of one who has answered before."""

    __slots__ = ("_devices", "_pair", "_seats", "named")

    def __init__(self, seats: Seats | None = None) -> None:
        """seats: may be left out where no replica moves."""
        self._seats = seats if seats is not None and seats.pair else None
        self._pair: set[int] = set()
        """The members of the shared seat that have responded, with or without a vote."""
        self._devices: dict[int, int] = {}
        self.named: Set[int] | None = None
        """Ids of the devices that are primaries by the rings of all who said; None while nobody did."""

    def record(self, node: Node, headers: Mapping[str, str]) -> None:
        """A primary's answer; it takes the place of its last one."""
        index = node.index or 0
        if VOTE in headers:
            self._devices.pop(index, None)
        else:
            self._devices[index] = node.id
        if self._seats is not None and index in self._seats.pair:
            self._pair.add(index)
        text = headers.get(PRIMARIES)
        if text:
            named = primaries_in(text)
            if self._seats is not None and not named.isdisjoint(self._seats.devices):
                named |= self._seats.devices
            self.named = named if self.named is None else self.named & named

    def lose(self, node: Node) -> None:
        """A primary does not answer any more."""
        self._devices.pop(node.index or 0, None)
        self._pair.discard(node.index or 0)

    @property
    def indexes(self) -> Set[int]:
        """Of the primaries that have answered and have a vote."""
        named = self.named
        found = {index for index, device in self._devices.items() if named is None or device in named}
        return found if self._seats is None or len(self._pair) == 2 else found - self._seats.pair

    @property
    def seats(self) -> Set[int]:
        """The seats of those members."""
        return self.indexes if self._seats is None else self._seats.touched(self.indexes)
