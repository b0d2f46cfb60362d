"""An account's usage as its owner sees it, in which the parts of S3 uploads belong to their bucket.

A bucket keeps its parts in the hidden container `\\0uploads\\0<name>`, which has a row of its own in the account's
database. For clients, that container and its objects are not counted, and its bytes are added to the bucket's row; the
account's total has them already. The bytes of its versions are added too, but their container counts as in Swift.

The schema is Swift's and has no totals for hidden containers, so each process keeps subtotals by name range in memory.
A changed row gets a new ROWID, which tells the next request which ranges it has to count again.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from objstore.core.listing import after_prefix
from objstore.core.names import VERSIONS_PREFIX
from objstore.core.uploads import hidden_container
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.sync_points import max_row
from objstore.storage.db.walk import Row

RANGE_ROWS = 128
"""The largest number of rows in a range, and so the number that one changed row causes to be read again."""

_UPLOADS = hidden_container("")
_AFTER_UPLOADS = after_prefix(_UPLOADS) or ""
_LIVE = "FROM container WHERE deleted = 0 AND name >= ? AND name < ?"
_CHANGED = "SELECT name FROM container NOT INDEXED WHERE ROWID > ?"
_BYTES = "SELECT name, bytes_used FROM container WHERE deleted = 0 AND name BETWEEN ? AND ?"

PolicyCounts = dict[int, tuple[int, int]]
"""Maps a storage policy index to (containers, objects)."""


class _Range(NamedTuple):
    """The live hidden containers from the name `lower` up to the start of the next range."""

    lower: str
    counts: PolicyCounts


class HiddenUsage(NamedTuple):
    """The hidden containers of one database file, counted up to the ROWID `last_row`. Never modified once created.

    total: The containers and objects in the account's totals that clients do not count.
    """

    database_id: str
    last_row: int
    ranges: tuple[_Range, ...]
    total: PolicyCounts


def hidden_usage(connection: Connection, database_id: str, previous: HiddenUsage | None) -> HiddenUsage:
    """Counts the hidden containers, reusing the unchanged ranges of an earlier result. Call it inside a transaction."""
    last_row = max_row(connection, "container")
    if previous is not None and previous.database_id == database_id:
        if previous.last_row == last_row:
            return previous
        if previous.last_row < last_row and (usage := _updated(connection, previous, last_row)) is not None:
            return usage
    ranges = _count_ranges(connection, _UPLOADS, _AFTER_UPLOADS)
    return HiddenUsage(database_id, last_row, tuple(ranges), _total(ranges))


def with_hidden_bytes(connection: Connection, page: Sequence[Row | str]) -> list[Row | str]:
    """Returns a page of (name, object count, bytes, …) or subdirectories, adding the bytes of parts and versions."""
    extra = {row[0]: 0 for row in page if not isinstance(row, str)}
    for prefix in (_UPLOADS, VERSIONS_PREFIX) if extra else ():
        for name, bytes_used in connection.execute(_BYTES, (prefix + min(extra), prefix + max(extra))):
            if (owner := name.removeprefix(prefix)) in extra:
                extra[owner] += bytes_used
    return [row if isinstance(row, str) else (*row[:2], row[2] + extra[row[0]], *row[3:]) for row in page]


def _updated(connection: Connection, previous: HiddenUsage, last_row: int) -> HiddenUsage | None:
    """Counts the ranges with changed rows again. Returns None if a change has left no row to show for it."""
    names = [name for (name,) in connection.execute(_CHANGED, (previous.last_row,))]
    ranges, lowers = list(previous.ranges), [each.lower for each in previous.ranges]
    changed = {bisect_right(lowers, name) - 1 for name in names if name.startswith(_UPLOADS)}
    uppers = [*lowers[1:], _AFTER_UPLOADS]
    for index in sorted(changed, reverse=True):
        ranges[index : index + 1] = _count_ranges(connection, lowers[index], uppers[index])
    total = _total(ranges) if changed else previous.total
    if len(names) < last_row - previous.last_row:
        # A missing ROWID was either replaced by a later row or was a tombstone that has been reclaimed. Counting the
        # index entries tells the two apart, and costs far less than reading the rows.
        (live_count,) = connection.execute(f"SELECT count(*) {_LIVE}", (_UPLOADS, _AFTER_UPLOADS)).fetchone()
        if live_count != sum(containers for containers, _ in total.values()):
            return None
    return HiddenUsage(previous.database_id, last_row, tuple(ranges), total)


def _count_ranges(connection: Connection, lower: str, upper: str) -> list[_Range]:
    """Counts the names from `lower` up to `upper` as one or more ranges. The first range starts at `lower`."""
    ranges = [_Range(lower, {})]
    rows = connection.execute(f"SELECT name, storage_policy_index, object_count {_LIVE} ORDER BY name", (lower, upper))
    for position, (name, index, object_count) in enumerate(rows):
        if position and position % RANGE_ROWS == 0:
            ranges.append(_Range(name, {}))
        _add(ranges[-1].counts, index, 1, object_count or 0)
    return ranges


def _total(ranges: Iterable[_Range]) -> PolicyCounts:
    total: PolicyCounts = {}
    for each in ranges:
        for index, counts in each.counts.items():
            _add(total, index, *counts)
    return total


def _add(counts: PolicyCounts, index: int, containers: int, objects: int) -> None:
    known = counts.get(index, (0, 0))
    counts[index] = known[0] + containers, known[1] + objects
