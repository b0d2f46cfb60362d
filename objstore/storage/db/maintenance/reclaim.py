"""Removes old tombstones of rows, metadata and shard ranges, and the sync points of replicas that no longer exist.

A deletion is kept as a row or as an empty value, so that it reaches every replica and overrides older data there. The
replicator calls reclaim() with an age at which every replica has received it (replication/horizon.py). If one node
reclaimed a deletion that another never received, the deleted object would reappear.

An entry is reclaimed only because of its own timestamp, and a row only after bucket replication has passed it. Rows are
removed in pages, with one transaction for each page that has old rows. A database is therefore never locked for long,
and is only read if there is nothing to remove. The next run continues the work of an interrupted one. See
doc/formats/databases.md.
"""

from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container import shards
from objstore.storage.db.container.origins import reclaimable_through
from objstore.storage.db.database import Database
from objstore.storage.db.location import ACCOUNTS, CONTAINERS
from objstore.storage.db.sync_points import has_idle_sync_points, oldest_update_s, remove_idle_sync_points

PAGE_ROWS = 5000
"""The number of tombstones that one read examines, and so the number that one transaction removes."""
SAMPLED_ROWS = 200
"""The number of tombstones that oldest_entries() reads."""

_STAT = {ACCOUNTS: "account_stat", CONTAINERS: "container_info"}
_ROWS = {ACCOUNTS: ("container", "delete_timestamp"), CONTAINERS: ("object", "created_at")}


@dataclass(frozen=True, slots=True)
class Cutoffs:
    """The ages at which entries are reclaimed.

    deleted: Tombstones of rows and metadata are removed if they are older than this.
    idle: Deleted shard ranges and idle sync points are removed if they are older than this.
    """

    deleted: Timestamp
    idle: Timestamp

    @classmethod
    def of(cls, now: Timestamp, reclaim_age_s: float) -> Cutoffs:
        """Computes the cutoffs at a given time. Raises ValueError for a negative age."""
        if reclaim_age_s < 0:
            raise ValueError(f"the reclaim age is {reclaim_age_s} s: expected 0 or more")
        ticks = round(reclaim_age_s * TICKS_PER_SECOND)
        return cls(Timestamp(max(now.ticks - ticks, 0)), Timestamp(max(now.ticks - 2 * ticks, 0)))


class OldestEntries(NamedTuple):
    """The oldest entries of a database that are reclaimed in time. A field is None if there is no such entry.

    deleted: The stored timestamp of a deletion, whether of a row, a metadata item or the database.
    confirmed_s: The Unix time of a sync point.
    is_partial: The database has more tombstones than were read, and they may be older.
    """

    deleted: str | None
    confirmed_s: int | None
    is_partial: bool

    def is_due(self, cutoffs: Cutoffs) -> bool:
        is_idle = self.confirmed_s is not None and self.confirmed_s < int(cutoffs.idle.seconds)
        return is_idle or (self.deleted is not None and self.deleted < cutoffs.deleted.internal)


def oldest_entries(
    connection: Connection, datadir: str, metadata: meta.Metadata, deleted_at: str | None
) -> OldestEntries:
    """Returns the oldest entries, other than shard ranges. `deleted_at` is None unless the database is deleted."""
    table, column = _ROWS[datadir]
    oldest, count = connection.execute(
        f"SELECT min({column}), count(*) FROM (SELECT {column} FROM {table} WHERE deleted = 1 LIMIT ?)", (SAMPLED_ROWS,)
    ).fetchone()
    times = [oldest, deleted_at, *(timestamp for value, timestamp in metadata.values() if value == "")]
    return OldestEntries(min(filter(None, times), default=None), oldest_update_s(connection), count == SAMPLED_ROWS)


@dataclass(frozen=True, slots=True)
class _Page:
    """The names after `after`, up to and including `last`. If `last` is None, the page extends to the end."""

    after: str
    last: str | None
    has_old: bool


def reclaim(database: Database, now: Timestamp, reclaim_age_s: float, *, page_rows: int = PAGE_ROWS) -> int:
    """Removes the entries that are older than the reclaim age, and returns the number of removed rows.

    This reads every tombstone, so it is too expensive for a request. Raises NotFound, Corrupt, LockTimeout or
    InsufficientStorage, and ValueError for malformed metadata.
    """
    arguments: dict[str, Any] = {"datadir": database.location.datadir, "cutoffs": Cutoffs.of(now, reclaim_age_s)}
    row_count, page = 0, _Page("", "", False)
    if _keeps_tombstones(database):
        page = _Page("", None, False)
    while page.last is not None:
        page = database.read(partial(_page, **arguments, after=page.last, rows=page_rows), fresh=False)
        if page.has_old:
            row_count += database.write(partial(_purge, **arguments, page=page))
    if database.read(partial(_has_more, **arguments), fresh=False):
        database.write(partial(_reclaim_more, **arguments))
    return row_count


def _keeps_tombstones(database: Database) -> bool:
    """Returns True until sharding has finished: a tombstone may be all that hides a row of a retiring database."""
    location = database.location
    if location.datadir != CONTAINERS:
        return False
    return database.read(lambda connection: len(location.files()) > 1 or shards.awaits_rows(connection), fresh=False)


def _page(connection: Connection, datadir: str, cutoffs: Cutoffs, after: str, rows: int) -> _Page:
    """Reads the next page of tombstones by name. The rows of one name, one for each policy, belong to the same page."""
    table, is_old = _ROWS[datadir][0], _is_old(connection, datadir)
    found = connection.execute(
        f"SELECT name, {is_old} FROM {table} WHERE deleted = 1 AND name > ? ORDER BY name LIMIT ?",
        (cutoffs.deleted.internal, after, rows),
    ).fetchall()
    last = found[-1][0] if len(found) == rows else None
    return _Page(after, last, any(is_due for _, is_due in found))


def _purge(connection: Connection, datadir: str, cutoffs: Cutoffs, page: _Page) -> int:
    table, is_old = _ROWS[datadir][0], _is_old(connection, datadir)
    connection.execute(
        f"DELETE FROM {table} WHERE deleted = 1 AND name > ? AND (? IS NULL OR name <= ?) AND {is_old}",
        (page.after, page.last, page.last, cutoffs.deleted.internal),
    )
    return connection.changes()


def _is_old(connection: Connection, datadir: str) -> str:
    """Returns the condition for a tombstone that may be removed. Its parameter is the cutoff."""
    is_passed = f" AND ROWID <= {reclaimable_through(connection)}" if datadir == CONTAINERS else ""
    return f"{_ROWS[datadir][1]} < ?{is_passed}"


def _has_more(connection: Connection, datadir: str, cutoffs: Cutoffs) -> bool:
    """Returns whether there is metadata, a sync point or a shard range to reclaim."""
    metadata = _metadata(connection, datadir)
    return (
        len(meta.reclaimed(metadata, cutoffs.deleted)) < len(metadata)
        or has_idle_sync_points(connection, cutoffs.idle)
        or (datadir == CONTAINERS and shards.has_reclaimable(connection, cutoffs.idle))
    )


def _reclaim_more(connection: Connection, datadir: str, cutoffs: Cutoffs) -> None:
    metadata = _metadata(connection, datadir)
    kept = meta.reclaimed(metadata, cutoffs.deleted)
    if len(kept) < len(metadata):
        connection.execute(f"UPDATE {_STAT[datadir]} SET metadata = ?", (meta.text_of(kept),))
    if datadir == CONTAINERS:
        shards.reclaim(connection, cutoffs.idle)
    remove_idle_sync_points(connection, cutoffs.idle)


def _metadata(connection: Connection, datadir: str) -> meta.Metadata:
    row = connection.execute(f"SELECT metadata FROM {_STAT[datadir]}").fetchone()
    return meta.parse(row[0]) if row is not None else {}
