"""The queries behind FEED (wire/row_feed.py), and the rows of deletions that its readers still need."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator

from objstore.core.names import RESERVED, VERSIONS_PREFIX, quoted
from objstore.db import metadata as meta
from objstore.db.container import shards
from objstore.db.container.broker import read_info
from objstore.db.sync_points import max_row
from objstore.wire.row_feed import (
    KEEP_DELETIONS,
    LARGE_BYTES,
    FeedRow,
    RowQuery,
    RowReply,
    cursor_at,
    lane_of,
    row_id_of,
)

SCANNED_MAX = 20_000
"""The most rows that one query reads. A greater count is extrapolated."""
PAGE_BYTES_MAX = 8 * LARGE_BYTES
_NO_ROW = (1 << 63) - 1
_COLUMNS = "ROWID, name, created_at, deleted, listed_size(content_type, size), content_type"
_LINK = f"; symlink_target={quoted(VERSIONS_PREFIX)}"


def read_feed(connection: sqlite3.Connection, query: RowQuery) -> RowReply:
    replica_id, last = read_info(connection).id, max_row(connection, "object")
    start = _checked(connection, query.cursors.get(replica_id, 0), last)
    ranges = [each.name for each in shards.read_ranges(connection)]
    reply = RowReply(replica_id, start=start, through=start, shards=ranges)
    if query.names:
        select = f"SELECT {_COLUMNS} FROM object WHERE deleted IN (0, 1) AND name = ?"
        return reply._replace(
            rows=[FeedRow(*row) for name in query.names for row in connection.execute(select, (name,))]
        )
    if query.is_count:
        return _count(connection, query, reply, last)
    if query.limit > 0:
        return _page(connection, query, reply)
    newest = connection.execute("SELECT ROWID, name, created_at FROM object ORDER BY ROWID DESC LIMIT 1").fetchone()
    return reply._replace(through=cursor_at(*newest) if newest else 0)


def reclaimable_through(connection: sqlite3.Connection) -> int:
    """Returns the highest ROWID that all readers have passed."""
    info = read_info(connection)
    kept = [text for name, text in meta.live(meta.parse(info.metadata)) if name.lower().startswith(KEEP_DELETIONS)]
    return min((row_id_of(json.loads(text).get(info.id, 0)) for text in kept), default=_NO_ROW)


def _checked(connection: sqlite3.Connection, cursor: int, last: int) -> int:
    """Returns the cursor, or 0 if it belongs to another history of this database."""
    if not 0 <= row_id_of(cursor) <= last:
        return 0
    row = connection.execute("SELECT ROWID, name, created_at FROM object WHERE ROWID = ?", (row_id_of(cursor),))
    return cursor if all(cursor_at(*found) == cursor for found in row) else 0


def _page(connection: sqlite3.Connection, query: RowQuery, reply: RowReply) -> RowReply:
    rows: list[FeedRow] = []
    row, size_bytes, is_complete = None, 0, True
    for scanned, (row, is_wanted) in enumerate(_rows_after(connection, reply.start, query.lanes), 1):
        if is_wanted:
            rows.append(row)
            size_bytes += min(row.size_bytes, LARGE_BYTES)
        if len(rows) >= query.limit or size_bytes >= PAGE_BYTES_MAX or scanned == SCANNED_MAX:
            is_complete = False
            break
    through = reply.start if row is None else cursor_at(row.row_id, row.name, row.created_at)
    return reply._replace(rows=rows, through=through, is_complete=is_complete)


def _count(connection: sqlite3.Connection, query: RowQuery, reply: RowReply, last: int) -> RowReply:
    scanned = list(_rows_after(connection, reply.start, query.lanes))
    sizes, first = [row.size_bytes for row, is_wanted in scanned if is_wanted], row_id_of(reply.start)
    if len(scanned) < SCANNED_MAX:
        return reply._replace(row_count=len(sizes), size_bytes=sum(sizes))
    factor = (last - first) / (scanned[-1][0].row_id - first)
    return reply._replace(row_count=int(factor * len(sizes)), size_bytes=int(factor * sum(sizes)), is_complete=False)


def _rows_after(connection: sqlite3.Connection, cursor: int, lanes: int) -> Iterator[tuple[FeedRow, bool]]:
    """Yields each row, and whether it is in one of the lanes and is no link to a version."""
    select = f"SELECT {_COLUMNS}, instr(etag, ?) FROM object WHERE ROWID > ? ORDER BY ROWID LIMIT ?"
    found = connection.execute(select, (_LINK, row_id_of(cursor), SCANNED_MAX))
    try:
        for *fields, is_link in found:
            row = FeedRow(*fields)
            key = row.name[1:].rpartition(RESERVED)[0] if row.name.startswith(RESERVED) else row.name
            yield row, not is_link and bool(lanes >> lane_of(key) & 1)
    finally:
        found.close()
