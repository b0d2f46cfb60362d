"""The rules of a shard_range table that objstore's sharder manages. Pure. See doc/formats/databases.md.

Such a table has a deleted row named MARKER, whose timestamp is the generation. Every range of that generation has the
same timestamp, so a range with an older one has left the map. Replicas exchange whole tables, and merge each in one
transaction, so a generation never travels without its ranges.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from objstore.core.timestamp import ZERO
from objstore.core.wire.shard_range import ShardRange, ShardState

MARKER = ".objstore/generation"
COPIED = ".objstore/copied-"
"""Followed by a replica's id, this names a deleted row whose object_count is the last ROWID that the shards have."""
RETIRED = frozenset({ShardState.SHARDED, ShardState.SHRUNK})


class MapState(NamedTuple):
    """The summary of a managed table, which its MARKER row repeats.

    generation: It is "" if objstore does not manage the container, and in a shard that is not retired.
    is_retired: The container's own rows are no longer listed.
    object_count, bytes_used, unlisted_count: The sums over the active shards.
    """

    generation: str = ""
    is_retired: bool = False
    object_count: int = 0
    bytes_used: int = 0
    unlisted_count: int = 0

    @classmethod
    def of_marker(cls, row: ShardRange) -> MapState:
        return cls(row.timestamp, row.state in RETIRED, row.object_count, row.bytes_used, row.unlisted_count)

    @classmethod
    def of_table(cls, table: Mapping[str, ShardRange], own_name: str) -> MapState:
        """A range that has changed after the generation shows that Swift's sharder has taken the container over."""
        live = [item for item in table.values() if not item.deleted]
        generation = table[MARKER].timestamp if MARKER in table else ""
        if not generation or any(item.state_timestamp > generation for item in live):
            return cls()
        active = [item for item in live if item.state == ShardState.ACTIVE and item.name != own_name]
        is_retired = own_name in table and table[own_name].state in RETIRED
        counts = ((item.object_count, item.bytes_used, item.unlisted_count) for item in active)
        return cls(generation, is_retired, *map(sum, zip(*counts, strict=True)))

    def marker(self) -> ShardRange:
        state = ShardState.SHARDED if self.is_retired else ShardState.ACTIVE
        row = note(MARKER, self.generation, 0)._replace(state=int(state))
        return row.with_counts(self.object_count, self.bytes_used, self.unlisted_count)


def note(name: str, timestamp: str, number: int) -> ShardRange:
    """Returns a row that holds a number. It is deleted, so that it never counts as a shard."""
    return ShardRange(name, timestamp, "", "", number, 0, timestamp, 1, int(ShardState.SHRUNK), timestamp, None, 0, -1)


def published(generation: str, ranges: Iterable[ShardRange]) -> list[ShardRange]:
    """Returns the rows that store a generation. Any report of a shard supersedes the counts that it was given."""
    stamped = (
        item._replace(timestamp=generation, state_timestamp=generation, meta_timestamp=ZERO.normal) for item in ranges
    )
    return [*stamped, MapState(generation).marker()]


def may_publish(stored: Sequence[ShardRange], ranges: Iterable[ShardRange]) -> bool:
    """Returns whether a generation may take over the live ranges of an unmanaged table: it must repeat them all."""
    repeated = {(item.name, item.lower, item.upper, item.state) for item in ranges}
    return all((item.name, item.lower, item.upper, item.state) in repeated for item in stored)


def with_latest_counts(item: ShardRange, *reports: ShardRange) -> ShardRange:
    """Counts belong to a shard and outlast generations, so only their own timestamp orders them."""
    stamp, *counts = max((it.meta_timestamp, it.object_count, it.bytes_used, it.unlisted_count) for it in reports)
    return item._replace(meta_timestamp=stamp).with_counts(*counts)
