"""Voters: whose answers about one name count in a majority. Pure.

Two things take a primary's vote away (wire/times.py). It may say itself that it has lost something. Or another one,
whose ring is not this proxy's, does not name it among the primaries: then others may already write and read without it.

    this proxy's ring   A B C
    a newer one         A B D      D gets its vote from A and B, when both go by the newer ring (wire/catch_up.py)

Any two of A, B and C include one who says so. That leaves A and B, of whom every majority of the newer ring has one.
"""

from __future__ import annotations

from collections.abc import Mapping, Set

from objstore.ring.model import Node
from objstore.wire.times import PRIMARIES, VOTE, primaries_in


class Voters:
    """Of one read or write. An answer may take the vote of one who has answered before."""

    __slots__ = ("_devices", "named")

    def __init__(self) -> None:
        self._devices: dict[int, int] = {}
        self.named: Set[int] | None = None
        """Ids of the devices that are primaries by the rings of all who said; None while nobody did."""

    def record(self, node: Node, headers: Mapping[str, str]) -> None:
        """A primary's answer; it takes the place of its last one."""
        if VOTE in headers:
            self.lose(node)
        else:
            self._devices[node.index or 0] = node.id
        text = headers.get(PRIMARIES)
        if text:
            named = primaries_in(text)
            self.named = named if self.named is None else self.named & named

    def lose(self, node: Node) -> None:
        """A primary does not answer any more."""
        self._devices.pop(node.index or 0, None)

    @property
    def indexes(self) -> Set[int]:
        """Of the primaries that have answered and have a vote."""
        named = self.named
        return {index for index, device in self._devices.items() if named is None or device in named}
