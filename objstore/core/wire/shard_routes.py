"""The databases that get the row of a name, at one generation of a root's shard ranges (shard_range.py).

Each name has one listed database, which is the root or an active shard. While a change is under way, it also has a
second database, which is a range in the state FOUND. Databases are named as account/container. The entries of a key go
wherever the key does (core/entry_bounds.py).
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.entry_bounds import routing_name
from objstore.core.errors import BadRequest
from objstore.core.wire.shard_range import ShardRange, ShardState, may_hold_rows

QUERY = "?format=json&states=found,active"
"""Selects the ranges that ShardRoutes.of() needs."""


class Span(NamedTuple):
    """The database for lower < name <= upper, where '' is unbounded."""

    name: str
    lower: str
    upper: str


@dataclass(frozen=True, slots=True)
class ShardRoutes:
    """listed: The spans of the listed databases, in order and without gaps. It is the root alone until it is retired.

    seconds: The spans of the second databases, in order.
    """

    generation: str
    listed: Sequence[Span]
    seconds: Sequence[Span] = ()

    @classmethod
    def of(cls, root: str, generation: str, ranges: Iterable[ShardRange]) -> ShardRoutes:
        """Raises BadRequest unless the ranges list each name exactly once, in a container that belongs to the root."""
        spans: dict[int, list[Span]] = {}
        for item in sorted(ranges, key=lambda item: item.order):
            if not may_hold_rows(item.name, root):
                raise BadRequest(f"{item.name} cannot be a shard of {root}")
            if item.name != root and not item.deleted:
                spans.setdefault(item.state, []).append(Span(item.name, item.lower, item.upper))
        listed = spans.get(ShardState.ACTIVE) or [Span(root, "", "")]
        inner = [span.upper for span in listed[:-1]]
        if [span.lower for span in listed] != ["", *inner] or listed[-1].upper or not all(inner):
            raise BadRequest(f"The active shards of {root} overlap or have a gap at generation {generation}")
        return cls(generation, listed, spans.get(ShardState.FOUND, ()))

    def listed_for(self, name: str) -> str:
        return self.listed[_position(self.listed, routing_name(self.listed[0].name, name))].name

    def listed_after(self, bound: str) -> str:
        """Returns the listed database of the first key that follows a bound."""
        return self.listed[_position(self.listed, f"{bound}\0")].name

    def databases_for(self, name: str) -> tuple[str, ...]:
        """Returns the listed database, followed by the second one if there is one."""
        name = routing_name(self.listed[0].name, name)
        at = _position(self.seconds, name)
        if at < len(self.seconds) and self.seconds[at].lower < name:
            return self.listed_for(name), self.seconds[at].name
        return (self.listed_for(name),)


def _position(spans: Sequence[Span], name: str) -> int:
    """Returns the index of the first span that does not end before the name."""
    return bisect_left(spans, True, key=lambda span: not span.upper or name <= span.upper)
