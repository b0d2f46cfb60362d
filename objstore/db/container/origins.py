"""Records from which replicas the rows of a shard were copied, so that their readers need not begin again (feed.py).

A copied row keeps its ROWID, plus a base that is the same for all rows of one source. A cursor of the source's replica
therefore shows which of the copied rows its reader has passed. The table describes the ROWIDs of one file, so it
travels with a copy of the file and is never merged. See doc/formats/databases.md.
"""

from __future__ import annotations

import json
import sqlite3
from typing import NamedTuple

from objstore.db import metadata as meta
from objstore.db.account.schema import columns
from objstore.db.sync_points import max_row
from objstore.wire.row_feed import KEEP_DELETIONS, row_id_of

_TABLE = "objstore_origin"
_NO_ROW = (1 << 63) - 1


class RowOrigin(NamedTuple):
    """The rows with base < ROWID <= base + last had the ROWIDs from 1 to `last` in the replica with this id."""

    id: str
    base: int
    last: int


def read_origins(connection: sqlite3.Connection) -> list[RowOrigin]:
    if not columns(connection, _TABLE):
        return []
    return [RowOrigin._make(row) for row in connection.execute(f"SELECT id, base, last FROM {_TABLE} ORDER BY base")]


def inherit(source: sqlite3.Connection, destination: sqlite3.Connection, base: int) -> None:
    """Records that the destination has the source's rows, at their ROWIDs plus `base`.

    The destination also takes over the source's readers, and keeps all its tombstones until they have passed them. The
    source's own origins are passed on while a reader may need them.
    """
    replica_id, kept = _readers(source)
    passed, unread = reclaimable_through(source), "SELECT 1 FROM object WHERE ROWID > ? AND ROWID <= ?"
    origins = [RowOrigin(replica_id, base, max_row(source, "object"))] + [
        each._replace(base=base + each.base)
        for each in read_origins(source)
        if source.execute(unread, (max(passed, each.base), each.base + each.last)).fetchone()
    ]
    destination.execute(f"CREATE TABLE IF NOT EXISTS {_TABLE} (id TEXT, base INTEGER, last INTEGER)")
    destination.executemany(f"INSERT INTO {_TABLE} VALUES (?, ?, ?)", origins)
    if kept:
        (own,) = destination.execute("SELECT metadata FROM container_info").fetchone()
        merged = meta.merged(meta.parse(own), kept)
        destination.execute("UPDATE container_info SET metadata = ?", (meta.text_of(merged),))


def reclaimable_through(connection: sqlite3.Connection) -> int:
    """Returns the highest ROWID that all readers have passed."""
    replica_id, kept = _readers(connection)
    return min((row_id_of(json.loads(text).get(replica_id, 0)) for _, text in meta.live(kept)), default=_NO_ROW)


def _readers(connection: sqlite3.Connection) -> tuple[str, meta.Metadata]:
    """Returns the id of the replica, and the metadata items with the cursors of its readers."""
    replica_id, text = connection.execute("SELECT id, metadata FROM container_info").fetchone()
    return replica_id, {
        name: item for name, item in meta.parse(text).items() if name.lower().startswith(KEEP_DELETIONS)
    }
