"""The map of a root container as a value, and the transitions that take a change through its steps.

A change replaces adjacent sources by new destinations that cover the same names. The map consists of the ranges that
are published in the root's table, so a lost register can be rebuilt from that table:

    the root's own range    a shard                 meaning
    ACTIVE, SHARDING        ACTIVE                  listed; these ranges cover each name exactly once
                            FOUND                   the destination of a change
    SHARDED                 SHARDED, SHRUNK         retired; a shard leaves the map once its replicas know that

An own range with deleted=1 closes a deleted root: its servers refuse to create it again while its shards are removed.
"""

import hashlib
import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from itertools import pairwise
from typing import NamedTuple

from objstore.core.names import SHARDS_PREFIX
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.shard_range import ShardRange, ShardState

RANGES_MAX = 4000
"""The most ranges of one root, including destinations. Every proxy that uses the root loads them all."""
_RETIRED = frozenset({ShardState.SHARDED, ShardState.SHRUNK})


class ShardChange(NamedTuple):
    """A split or a merge that is under way."""

    sources: tuple[ShardRange, ...]
    destinations: tuple[ShardRange, ...]


class StepKind(Enum):
    PUBLISH = "publish"
    """Creates new destinations, publishes the generation, and waits until every writer knows it."""
    COPY = "copy"
    ACTIVATE = "activate"
    RETIRE = "retire"
    DISSOLVE = "dissolve"
    """Retires all shards of a closed root, or reopens the root if it has been created again."""


class ShardStep(NamedTuple):
    """A step that is due. `change` is set for COPY and ACTIVATE."""

    kind: StepKind
    change: ShardChange = ShardChange((), ())


@dataclass(frozen=True, slots=True)
class ShardMap:
    """The ranges of one root, and the progress of its changes.

    shards: All ranges except the root's own, in the order of ShardRange.order.
    generation: It is later after every change of the bounds or states, and ZERO before the first.
    published: The last generation for which PUBLISH has ended.
    copied: The names of the destinations that have received the rows of their sources.
    """

    own: ShardRange
    shards: tuple[ShardRange, ...] = ()
    generation: Timestamp = ZERO
    published: Timestamp = ZERO
    copied: frozenset[str] = frozenset()

    @classmethod
    def of_table(cls, root: str, ranges: Iterable[ShardRange], generation: Timestamp = ZERO) -> ShardMap | None:
        """Returns the map that a root's table describes, or None if Swift's sharder has not finished its work there.

        The table shows no progress, so each change starts again with its first step.
        """
        live = sorted((each for each in ranges if not each.deleted or each.name == root), key=lambda each: each.order)
        own = next((each for each in live if each.name == root), _new_range(root, "", "", ZERO, ShardState.ACTIVE))
        found = cls(own, tuple(each for each in live if each.name != root), generation)
        if generation.is_set():
            return found
        own_state = ShardState.SHARDED if found.shards else ShardState.ACTIVE
        is_finished = own.state == own_state and all(each.state == ShardState.ACTIVE for each in found.shards)
        return found if is_finished and not own.deleted and is_cover(found.listed) else None

    @classmethod
    def parse(cls, data: bytes) -> ShardMap:
        """Parses the result of dump()."""
        value = json.loads(data)
        own, *shards = map(ShardRange._make, value["ranges"])
        times = Timestamp.parse(value["generation"]), Timestamp.parse(value["published"])
        return cls(own, tuple(shards), *times, frozenset(value["copied"]))

    def dump(self) -> bytes:
        times = {"generation": self.generation.normal, "published": self.published.normal}
        return json.dumps({**times, "copied": sorted(self.copied), "ranges": self.ranges}, ensure_ascii=False).encode()

    @property
    def root(self) -> str:
        return self.own.name

    @property
    def ranges(self) -> tuple[ShardRange, ...]:
        """The ranges to publish."""
        return self.own, *self.shards

    @property
    def listed(self) -> tuple[ShardRange, ...]:
        return self._in_states({ShardState.ACTIVE}) or (self.own,)

    @property
    def retired(self) -> tuple[ShardRange, ...]:
        return self._in_states(_RETIRED)

    @property
    def unannounced(self) -> tuple[ShardRange, ...]:
        """The destinations that may have no database yet, and that writers may not know."""
        return tuple(each for each in self._in_states({ShardState.FOUND}) if each.timestamp > self.published.normal)

    @property
    def changes(self) -> list[ShardChange]:
        """The changes under way. A change ends at the first bound that its sources and its destinations share."""
        listed, found, destinations = self.listed, [], []
        ends = {each.upper: index + 1 for index, each in enumerate(listed)}
        for each in self._in_states({ShardState.FOUND}):
            destinations.append(each)
            if each.upper in ends:
                start = ends[destinations[0].lower] if destinations[0].lower else 0
                found.append(ShardChange(listed[start : ends[each.upper]], tuple(destinations)))
                destinations = []
        return found

    @property
    def is_settled(self) -> bool:
        """Whether the ranges show no unfinished work."""
        return not self.own.deleted and all(each.state == ShardState.ACTIVE for each in self.shards)

    def steps(self) -> Iterator[ShardStep]:
        """Yields the steps that are due. None of them depends on another, and PUBLISH comes last to serve them all."""
        for change in self.changes:
            if change.destinations[0].timestamp <= self.published.normal:
                yield ShardStep(
                    StepKind.ACTIVATE if change.destinations[-1].name in self.copied else StepKind.COPY, change
                )
        if self.published < self.generation:
            yield ShardStep(StepKind.PUBLISH)
        elif self.retired:
            yield ShardStep(StepKind.RETIRE)
        elif self.own.deleted:
            yield ShardStep(StepKind.DISSOLVE)

    def reconciled(self, shown: ShardMap) -> ShardMap:
        """Returns the map to continue with, given that of the root's table, whose generation is not later.

        A table without a generation has not been published yet, or Swift's sharder has changed it since.
        """
        is_other = [each.name for each in shown.listed] != [each.name for each in self.listed]
        if not shown.generation.is_set() and (not self.generation.is_set() or (shown.shards and is_other)):
            return replace(shown, generation=self.generation, published=self.generation)
        return replace(self, published=min(self.published, shown.generation))

    def counted(self, counts: Mapping[str, int]) -> ShardMap:
        """Returns the map with these numbers of objects, by the name of the range."""
        own, *shards = (each._replace(object_count=counts.get(each.name, each.object_count)) for each in self.ranges)
        return replace(self, own=own, shards=tuple(shards))

    def begun(self, sources: Sequence[ShardRange], bounds: Sequence[str], now: Timestamp) -> ShardMap:
        """Begins to replace listed ranges that are in no change. A split has one source, and a merge has no bounds."""
        stamp, (account, container) = self._next(now), self.root.split("/")
        parent = hashlib.md5(sources[0].name.partition("/")[2].encode(), usedforsecurity=False).hexdigest()
        stem = f"{SHARDS_PREFIX}{account}/{container}-{parent}-{stamp.normal}"
        spans = pairwise([sources[0].lower, *bounds, sources[-1].upper])
        added = [_new_range(f"{stem}-{index}", *span, stamp, ShardState.FOUND) for index, span in enumerate(spans)]
        own = self.own
        if sources[0].name == self.root:
            own = _new_range(self.root, "", "", stamp, ShardState.SHARDING)._replace(epoch=stamp.normal)
        return self._with(own, [*self.shards, *added], stamp)

    def with_copy(self, counts: Mapping[str, Sequence[int]]) -> ShardMap:
        """Records that destinations have their rows. `counts` has the objects and the bytes of each."""
        shards = tuple(
            each._replace(object_count=found[0], bytes_used=found[1]) if (found := counts.get(each.name)) else each
            for each in self.shards
        )
        return replace(self, shards=shards, copied=self.copied.union(counts))

    def activated(self, change: ShardChange, now: Timestamp) -> ShardMap:
        stamp = self._next(now)
        retired = ShardState.SHRUNK if len(change.sources) > 1 else ShardState.SHARDED
        states = {each.name: retired for each in change.sources}
        states |= {each.name: ShardState.ACTIVE for each in change.destinations}
        own, *shards = (
            _in_state(each, states[each.name], stamp) if each.name in states else each for each in self.ranges
        )
        return replace(self._with(own, shards, stamp), copied=self.copied.difference(states))

    def without_retired(self, now: Timestamp) -> ShardMap:
        """Forgets the retired shards. A root that has lost all its shards holds its own rows again."""
        stamp, shards = self._next(now), [each for each in self.shards if each.state not in _RETIRED]
        own = self.own if shards else _in_state(self._own_at(stamp, deleted=0), ShardState.ACTIVE, stamp)
        return self._with(own, shards, stamp)

    def closed(self, now: Timestamp, *, is_closed: bool = True) -> ShardMap:
        stamp = self._next(now)
        return self._with(self._own_at(stamp, deleted=int(is_closed)), self.shards, stamp)

    def dissolved(self, now: Timestamp) -> ShardMap:
        stamp = self._next(now)
        return self._with(self.own, [_in_state(each, ShardState.SHRUNK, stamp) for each in self.shards], stamp)

    def _in_states(self, states: Collection[int]) -> tuple[ShardRange, ...]:
        return tuple(each for each in self.shards if each.state in states)

    def _next(self, now: Timestamp) -> Timestamp:
        """Returns the next generation. It also follows the times that Swift's sharder has left in the table."""
        latest = max(self.generation.normal, *(max(each.timestamp, each.state_timestamp) for each in self.ranges))
        return Timestamp(max(now.ticks, Timestamp.parse(latest).ticks + 1))

    def _own_at(self, stamp: Timestamp, deleted: int) -> ShardRange:
        return self.own._replace(timestamp=stamp.normal, deleted=deleted)

    def _with(self, own: ShardRange, shards: Iterable[ShardRange], generation: Timestamp) -> ShardMap:
        return replace(self, own=own, shards=tuple(sorted(shards, key=lambda each: each.order)), generation=generation)


def is_cover(ranges: Sequence[ShardRange]) -> bool:
    """Returns whether ordered ranges cover each name exactly once."""
    are_adjacent = all(
        before.upper and before.lower < before.upper == after.lower for before, after in pairwise(ranges)
    )
    return are_adjacent and not ranges[0].lower and not ranges[-1].upper


def _new_range(name: str, lower: str, upper: str, stamp: Timestamp, state: ShardState) -> ShardRange:
    return ShardRange(name, stamp.normal, lower, upper, 0, 0, stamp.normal, 0, int(state), stamp.normal, None, 0, -1)


def _in_state(item: ShardRange, state: ShardState, stamp: Timestamp) -> ShardRange:
    return item._replace(state=int(state), state_timestamp=stamp.normal)
