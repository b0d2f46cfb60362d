"""The queries behind FEED (core/wire/row_feed.py)."""

from collections.abc import Iterable, Iterator, Sequence

from objstore.core.entry_bounds import routing_name
from objstore.core.names import RESERVED, VERSIONS_PREFIX, quoted
from objstore.core.wire.row_feed import (
    LARGE_BYTES,
    FeedRow,
    RowQuery,
    RowReply,
    cursor_at,
    lane_of,
    row_id_of,
)
from objstore.core.wire.shard_range import IN_USE, ShardState
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container import shards
from objstore.storage.db.container.origins import read_origins
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.sync_points import max_row

SCANNED_MAX = 20_000
"""The most rows that one query reads. A greater count is extrapolated."""
PAGE_BYTES_MAX = 8 * LARGE_BYTES
_COLUMNS = "ROWID, name, created_at, deleted, listed_size(content_type, size), content_type"
_LINK = f"; symlink_target={quoted(VERSIONS_PREFIX)}"


def read_feed(connection: Connection, query: RowQuery) -> RowReply:
    info = read_info(connection)
    replica_id, last = info.id, max_row(connection, "object")
    start = _checked(connection, query.cursors.get(replica_id, 0), last)
    ranges, origins = shards.read_ranges(connection), read_origins(connection)
    if len(query.names) == 1:
        ranges = [each for each in ranges if each.covers(query.names[0])]
    passed = [each.passed(row_id_of(query.cursors.get(each.id, 0))) for each in origins]
    start = _beyond(connection, start, passed)
    reply = RowReply(
        replica_id,
        start=start,
        through=start,
        shards=[each.name for each in ranges if each.state in IN_USE],
        destinations=[each.name for each in ranges if each.state == ShardState.FOUND],
        origins=sorted({each.id for each in origins}),
    )
    if shards.map_state(connection).is_retired:
        return reply  # Its successors have its rows, and get any later ones.
    if query.names:
        select = f"SELECT {_COLUMNS} FROM object WHERE deleted IN (0, 1) AND name = ?"
        rows = (FeedRow(*row) for name in query.names for row in connection.execute(select, (name,)))
        return reply._replace(rows=[row._replace(row_id=0) if _is_in(row, passed) else row for row in rows])
    if query.is_count:
        return _count(_rows_after(connection, info.path, start, query.lanes, passed), reply, last)
    if query.limit > 0:
        return _page(_rows_after(connection, info.path, start, query.lanes, passed), query.limit, reply)
    newest = connection.execute("SELECT ROWID, name, created_at FROM object ORDER BY ROWID DESC LIMIT 1").fetchone()
    return reply._replace(through=cursor_at(*newest) if newest else 0)


def _checked(connection: Connection, cursor: int, last: int) -> int:
    """Returns the cursor, or 0 if it belongs to another history of this database."""
    if not 0 <= row_id_of(cursor) <= last:
        return 0
    row = connection.execute("SELECT ROWID, name, created_at FROM object WHERE ROWID = ?", (row_id_of(cursor),))
    return cursor if all(cursor_at(*found) == cursor for found in row) else 0


def _beyond(connection: Connection, cursor: int, passed: Sequence[range]) -> int:
    """Advances a cursor over the following rows that the reader has passed in their origins."""
    select = "SELECT ROWID, name, created_at FROM object WHERE ROWID > ? AND ROWID < ? ORDER BY ROWID {} LIMIT 1"
    for span in passed:
        bounds = row_id_of(cursor), span.stop
        first = connection.execute(select.format("ASC"), bounds).fetchone()
        if first is not None and first[0] in span:
            cursor = cursor_at(*connection.execute(select.format("DESC"), bounds).fetchone())
    return cursor


def _is_in(row: FeedRow, spans: Sequence[range]) -> bool:
    return any(row.row_id in span for span in spans)


def _page(following: Iterable[tuple[FeedRow, bool]], limit: int, reply: RowReply) -> RowReply:
    rows: list[FeedRow] = []
    row, size_bytes, is_complete = None, 0, True
    for scanned, (row, is_wanted) in enumerate(following, 1):
        if is_wanted:
            rows.append(row)
            size_bytes += min(row.size_bytes, LARGE_BYTES)
        if len(rows) >= limit or size_bytes >= PAGE_BYTES_MAX or scanned == SCANNED_MAX:
            is_complete = False
            break
    through = reply.start if row is None else cursor_at(row.row_id, row.name, row.created_at)
    return reply._replace(rows=rows, through=through, is_complete=is_complete)


def _count(following: Iterable[tuple[FeedRow, bool]], reply: RowReply, last: int) -> RowReply:
    scanned = list(following)
    sizes, first = [row.size_bytes for row, is_wanted in scanned if is_wanted], row_id_of(reply.start)
    if len(scanned) < SCANNED_MAX:
        return reply._replace(row_count=len(sizes), size_bytes=sum(sizes))
    factor = (last - first) / (scanned[-1][0].row_id - first)
    return reply._replace(row_count=int(factor * len(sizes)), size_bytes=int(factor * sum(sizes)), is_complete=False)


def _rows_after(
    connection: Connection, path: str, cursor: int, lanes: int, passed: Sequence[range]
) -> Iterator[tuple[FeedRow, bool]]:
    """Yields each row, and whether it is in one of the lanes, is no link to a version, and has not been passed."""
    select = f"SELECT {_COLUMNS}, instr(etag, ?) FROM object WHERE ROWID > ? ORDER BY ROWID LIMIT ?"
    found = connection.execute(select, (_LINK, row_id_of(cursor), SCANNED_MAX))
    try:
        for *fields, is_link in found:
            row = FeedRow(*fields)
            key = (
                row.name[1:].rpartition(RESERVED)[0] if row.name.startswith(RESERVED) else routing_name(path, row.name)
            )
            yield row, not is_link and bool(lanes >> lane_of(key) & 1) and not (passed and _is_in(row, passed))
    finally:
        found.close()
