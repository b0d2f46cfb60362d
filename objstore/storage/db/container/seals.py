"""The fence and the seal of one replica of a bucket's database. See doc/decisions/0074-version-entries.md.

A replica with the *fence* N has all rows of the snapshots up to N. Any entry that is new to it is therefore in none of
them, and gets the mark N (core/timestamp.py). A replica with the *seal* N also has marks on all its other such entries,
so it can list those snapshots alone.

The table describes one file, and is not replicated. It has bounds, because a shard may have received the rows of only
one of its sources. The functions run inside a transaction.
"""

from collections.abc import Container, Iterable, Sequence
from typing import NamedTuple

from objstore.core.entries import entry_id
from objstore.core.entry_bounds import stored_bounds
from objstore.core.names import RESERVED
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import mark_of, with_mark
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container import shards

TABLE = "objstore_seal"
_COLUMNS = "(lower TEXT, upper TEXT, fence INTEGER, seal INTEGER, closed TEXT)"
_HAS_ROWS = "SELECT 1 FROM object WHERE deleted IN (0, 1) AND name > ? AND name <= ? LIMIT 1"


class FencedRange(NamedTuple):
    """The state of the stored names with lower < name <= upper, where "" is unbounded.

    closed: The generation of the root's map that will retire the database, or "".
    """

    lower: str
    upper: str
    fence: int = 0
    seal: int = 0
    closed: str = ""

    def has(self, name: str) -> bool:
        return self.lower < name and (not self.upper or name <= self.upper)


def read_ranges(connection: Connection) -> list[FencedRange]:
    if connection.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (TABLE,)).fetchone() is None:
        return []
    return [FencedRange._make(row) for row in connection.execute(f"SELECT * FROM {TABLE} ORDER BY lower")]


def add_ranges(connection: Connection, ranges: Sequence[FencedRange]) -> None:
    """Raises the state of some ranges. It writes even if nothing changes."""
    if not ranges:
        return
    merged: dict[tuple[str, str], FencedRange] = {}
    for each in (*read_ranges(connection), *ranges):
        old = merged.get(each[:2], each)
        merged[each[:2]] = FencedRange(
            each.lower, each.upper, max(old.fence, each.fence), max(old.seal, each.seal), max(old.closed, each.closed)
        )
    connection.execute(f"CREATE TABLE IF NOT EXISTS {TABLE} {_COLUMNS}")
    connection.execute(f"DELETE FROM {TABLE}")
    connection.executemany(f"INSERT INTO {TABLE} VALUES (?, ?, ?, ?, ?)", merged.values())


def whole_range(connection: Connection) -> FencedRange:
    """Returns the bounds of the database, without a fence."""
    own = shards.own_range(connection)
    return FencedRange("", "") if own is None else FencedRange(*stored_bounds(own.name, own.lower, own.upper))


def seal_of(connection: Connection) -> int:
    """Returns the greatest seal that all names of the database have."""
    ranges = read_ranges(connection)
    numbers = sorted({each.seal for each in ranges if each.seal}, reverse=True)
    return next((n for n in numbers if _covers([r for r in ranges if r.seal >= n], whole_range(connection))), 0)


def is_closed(connection: Connection) -> bool:
    """A root that has lost its shards again has a later generation than the one that closed it."""
    managed = shards.map_state(connection)
    return managed.is_retired or any(each.closed > managed.generation for each in read_ranges(connection))


def with_marks(connection: Connection, rows: Sequence[ObjectRow], known: Container[str]) -> list[ObjectRow]:
    """Returns the marked forms of those incoming rows that need one. `known` has the names of the stored rows."""
    new = [row for row in rows if RESERVED in row.name and not row.deleted and row.name not in known]
    ranges = read_ranges(connection) if any(entry_id(row.name) for row in new) else []
    return [
        row._replace(created_at=with_mark(row.created_at, each.fence))
        for each in ranges
        for row in new
        if each.fence > mark_of(row.created_at) and each.has(row.name) and entry_id(row.name)
    ]


def inherit(source: Connection, shard: Connection) -> None:
    """Gives a new shard, which gets the source's rows within its bounds, the source's state for these."""
    own = whole_range(shard)
    clipped = (
        FencedRange(max(each.lower, own.lower), min(each.upper or own.upper, own.upper or each.upper), *each[2:4])
        for each in read_ranges(source)
    )
    add_ranges(shard, [each for each in clipped if not each.upper or each.lower < each.upper])


def to_take_over(connection: Connection, other: Iterable[FencedRange]) -> list[FencedRange]:
    """Returns the ranges that a file may add once it has merged all rows of a replica that has the `other` ones.

    A seal is lost where the file already has rows, because these have not passed the fence.
    """
    return [
        each._replace(seal=0) if connection.execute(_HAS_ROWS, (each.lower, each.upper or b"")).fetchone() else each
        for each in other
    ]


def _covers(ranges: Iterable[FencedRange], whole: FencedRange) -> bool:
    """`ranges` are sorted by their lower bounds."""
    reached = whole.lower
    for each in ranges:
        if each.lower <= reached:
            if not each.upper or "" < whole.upper <= each.upper:
                return True
            reached = max(reached, each.upper)
    return False
