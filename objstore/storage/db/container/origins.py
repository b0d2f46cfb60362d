"""Records from which replicas the rows of a shard were copied, so that their readers need not begin again (feed.py).

Copied rows keep their order, so a cursor of the source's replica shows which of them its reader has passed. The table
describes the ROWIDs of one file. It travels with a copy of the file, and is not replicated. See
doc/formats/databases.md.
"""

import json
from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple

from objstore.core.wire.row_feed import KEEP_DELETIONS, row_id_of
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.account.schema import columns
from objstore.storage.db.sync_points import max_row

_TABLE = "objstore_origin"
_NO_ROW = (1 << 63) - 1


class RowOrigin(NamedTuple):
    """The rows with start < ROWID <= stop came from the replica with this id, in order and from ROWIDs up to `last`."""

    id: str
    start: int
    stop: int
    last: int

    def passed(self, row_id: int) -> range:
        """Returns the ROWIDs that a reader has certainly passed if it has reached this one in the origin."""
        return range(self.start + 1, self.stop + 1 - max(self.last - row_id, 0))


def read_origins(connection: Connection) -> list[RowOrigin]:
    if not columns(connection, _TABLE):
        return []
    return [RowOrigin._make(row) for row in connection.execute(f"SELECT * FROM {_TABLE} ORDER BY start")]


def inherit(source: Connection, destination: Connection) -> None:
    """Records that a new file gets rows of the source under their own ROWIDs.

    The file also takes over the source's readers, and keeps all its tombstones until they have passed them. The
    source's own origins are passed on while a reader may need them.
    """
    replica_id, kept = _readers(source)
    # An origin ends at each reader's cursor, which therefore stays exact when a merge closes the gaps.
    last = max(max_row(source, "object"), 0)
    edges = sorted({0, last, *(min(each, last) for each in _positions(replica_id, kept))})
    passed, unread = reclaimable_through(source), "SELECT 1 FROM object WHERE ROWID > ? AND ROWID <= ?"
    older = [
        each for each in read_origins(source) if source.execute(unread, (max(passed, each.start), each.stop)).fetchone()
    ]
    _add(destination, [*older, *(RowOrigin(replica_id, start, stop, stop) for start, stop in pairwise(edges))])
    if kept:
        (own,) = destination.execute("SELECT metadata FROM container_info").fetchone()
        merged = meta.merged(meta.parse(own), kept)
        destination.execute("UPDATE container_info SET metadata = ?", (meta.text_of(merged),))


def merge_copied_rows(
    connection: Connection, origins: Sequence[RowOrigin], absorb: Callable[[int, int], object]
) -> int:
    """Merges the copied rows of another file into this one, and returns the ROWID there at which they end, or -1.

    origins: Those of the other file.
    absorb: Merges its rows with after < ROWID <= through, in order.
    """
    edges = sorted({edge for each in origins for edge in (each.start, each.stop)})
    moved = {}
    for after, through in pairwise([-1, *edges]):
        absorb(after, through)
        moved[through] = max(max_row(connection, "object"), 0)
    _add(connection, [each._replace(start=moved[each.start], stop=moved[each.stop]) for each in origins])
    return max(edges, default=-1)


def reclaimable_through(connection: Connection) -> int:
    """Returns the highest ROWID that all readers have passed."""
    return min(_positions(*_readers(connection)), default=_NO_ROW)


def _add(connection: Connection, origins: Iterable[RowOrigin]) -> None:
    if origins := [each for each in origins if each.start < each.stop]:
        connection.execute(f"CREATE TABLE IF NOT EXISTS {_TABLE} (id TEXT, start INTEGER, stop INTEGER, last INTEGER)")
        connection.executemany(f"INSERT INTO {_TABLE} VALUES (?, ?, ?, ?)", origins)


def _positions(replica_id: str, kept: meta.Metadata) -> list[int]:
    return [row_id_of(json.loads(text).get(replica_id, 0)) for _, text in meta.live(kept)]


def _readers(connection: Connection) -> tuple[str, meta.Metadata]:
    """Returns the id of the replica, and the metadata items with the cursors of its readers."""
    replica_id, text = connection.execute("SELECT id, metadata FROM container_info").fetchone()
    return replica_id, {
        name: item for name, item in meta.parse(text).items() if name.lower().startswith(KEEP_DELETIONS)
    }
