"""FEED, with which bucket replication follows the rows of a container's replica. See doc/formats/bucket-replication.md.

    FEED /device/partition/account/container     a RowQuery as JSON
    200 with a RowReply as JSON; its `id` is empty if there is no database

A changed row gets a new, higher ROWID, so a reader that has passed a ROWID has seen all rows up to it. ROWIDs belong to
one replica, so the reader keeps a cursor for each database id. A cursor also has a checksum of its row, because a
database that is restored from a backup keeps its id and assigns the same ROWIDs again.
"""

import json
import zlib
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from objstore.core.errors import BadRequest

FEED = "FEED"
LANES = 64
"""The keys of a bucket are divided into this many lanes, so that nodes can share them. A set of lanes is a bit mask."""
ALL_LANES = (1 << LANES) - 1
LARGE_BYTES = 8 << 20
"""A page counts at most this many bytes for each object, because the reader sends larger ones separately."""
KEEP_DELETIONS = "x-container-sysmeta-objstore-keep-"
"""Followed by a reader's id, this metadata has its cursors as JSON. Rows of deletions after them are not reclaimed."""
_CHECK_BITS = 16

Cursors = Mapping[str, int]
"""A cursor for each database id. A missing one is 0, which precedes all rows."""


class FeedRow(NamedTuple):
    """An object's row. `size_bytes` is the true size of a large object."""

    row_id: int
    name: str
    created_at: str
    is_deleted: bool
    size_bytes: int
    content_type: str


class RowQuery(NamedTuple):
    """The request. Without a limit, names or a count, the reply's `through` is the cursor of the newest row.

    limit: Return at most this many rows of the lanes that follow the cursor. Links to versions are left out.
    is_count: Count those rows instead.
    names: Return the rows of these names instead, wherever they are. Pending rows are not merged for this.
    """

    cursors: Cursors = {}
    lanes: int = ALL_LANES
    limit: int = 0
    is_count: bool = False
    names: Sequence[str] = ()

    def encode(self) -> bytes:
        return json.dumps(self._asdict()).encode()

    @classmethod
    def decode(cls, body: bytes) -> RowQuery:
        """Raises BadRequest."""
        try:
            sent = json.loads(body)
            cursors = {name: int(cursor) for name, cursor in sent["cursors"].items()}
            names = [name.encode().decode() for name in sent["names"]]
            return cls(cursors, int(sent["lanes"]), int(sent["limit"]), bool(sent["is_count"]), names)
        except ValueError, TypeError, KeyError, AttributeError, OverflowError, RecursionError:
            raise BadRequest(f"The body of {FEED} is not a query.") from None


class RowReply(NamedTuple):
    """The response.

    now_s: The server's time before it read the database.
    start: The cursor that it has used, which is 0 if the reader's does not fit the database.
    through: The reader's next cursor.
    is_complete: No row that the replica had acknowledged at now_s follows `through`.
    shards: The shards that have the rows of a sharded container, as account/container. A query for one name
    gets only those that cover it.
    destinations: The shards that are being filled, and are not followed yet.
    origins: The ids of the replicas from which a shard was copied. The reader keeps their cursors, because the rows
    that it has passed there are left out here. A query for names returns such rows with the ROWID 0.
    """

    id: str = ""
    now_s: float = 0.0
    start: int = 0
    through: int = 0
    is_complete: bool = True
    rows: Sequence[FeedRow] = ()
    row_count: int = 0
    size_bytes: int = 0
    shards: Sequence[str] = ()
    destinations: Sequence[str] = ()
    origins: Sequence[str] = ()

    def encode(self) -> bytes:
        return json.dumps(self._asdict(), separators=(",", ":")).encode()

    @classmethod
    def decode(cls, body: bytes) -> RowReply:
        """Raises ValueError."""
        try:
            sent = {"destinations": (), "origins": (), **json.loads(body)}
            return cls(*(sent[name] for name in cls._fields))._replace(rows=[FeedRow(*row) for row in sent["rows"]])
        except (TypeError, KeyError) as error:
            raise ValueError(f"not a response to {FEED}: {error}") from None


def lane_of(key: str) -> int:
    return zlib.crc32(key.encode()) % LANES


def cursor_at(row_id: int, name: str, created_at: str) -> int:
    """Returns the cursor of a reader that has passed this row. Cursors sort like their ROWIDs."""
    return row_id << _CHECK_BITS | zlib.crc32(f"{name} {created_at}".encode()) % (1 << _CHECK_BITS)


def row_id_of(cursor: int) -> int:
    return cursor >> _CHECK_BITS


def earliest(several: Sequence[Cursors]) -> dict[str, int]:
    """Returns the cursors that all of several readers have passed."""
    return {name: min(each.get(name, 0) for each in several) for name in several[0]}
