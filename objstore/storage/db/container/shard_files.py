"""Builds the databases of new shards: empty ones, and files with the rows of a source. The functions block."""

import json
import uuid
from collections.abc import Sequence
from contextlib import closing
from itertools import pairwise

from objstore.core.entry_bounds import stored_bounds
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db import page_checksums, range_copy
from objstore.storage.db.connection import connect
from objstore.storage.db.container import current, imported_ids, origins, seals, shards
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.container.stat_changes import initialize
from objstore.storage.db.file_copy import run_program
from objstore.storage.db.live_copy import is_large
from objstore.storage.db.sync_points import max_row, sync_points


def initialize_shard(connection: Connection, shard: ShardRange, root: str, policy_index: int, new_id: str) -> None:
    """Creates an empty shard. Its own range is active from the start, because only the root's map decides its role."""
    stamp = Timestamp.parse(shard.timestamp)
    items = meta.with_timestamp([(shards.QUOTED_ROOT, quoted(root)), ("X-Container-Sysmeta-Sharding", "True")], stamp)
    account, container = shard.name.split("/")
    initialize(connection, account, container, stamp, stamp, policy_index, new_id, items)
    own = shard._replace(state=int(ShardState.ACTIVE), state_timestamp=stamp.normal, meta_timestamp=stamp.normal)
    shards.merge_ranges(connection, [own._replace(object_count=0, bytes_used=0, deleted=0, epoch=None)])


def build_shard(snapshot: str, path: str, shard: ShardRange) -> str:
    """Writes a new file with a shard's rows, and returns its id. Raises apsw.Error or OSError."""
    new_id = str(uuid.uuid4())
    with closing(connect(snapshot)) as source, closing(connect(path, create=True)) as connection:
        info = read_info(source)
        connection.execute("PRAGMA synchronous = OFF")
        page_checksums.inherit(source, connection)
        connection.execute("BEGIN")
        initialize_shard(connection, shard, shards.root_of(info), info.storage_policy_index, new_id)
        origins.inherit(source, connection)
        seals.inherit(source, connection)
        connection.execute("COMMIT")
        has_entries, has_imported_ids = current.is_derived(source), imported_ids.has_index(source)
    bounds = stored_bounds(shard.name, shard.lower, shard.upper)
    if is_large(snapshot):
        run_program(range_copy.__file__, snapshot, path, json.dumps(bounds))  # An argument cannot contain NUL.
    else:
        range_copy.fill(snapshot, path, bounds)
    if has_entries or has_imported_ids:
        with closing(connect(path)) as connection:
            connection.execute("PRAGMA synchronous = OFF")
            connection.execute("BEGIN")
            if has_entries:
                current.derive(connection)
            if has_imported_ids:
                imported_ids.restore(connection)
            connection.execute("COMMIT")
    return new_id


def covered_rows(snapshot: str, destinations: Sequence[ShardRange]) -> dict[str, int]:
    """Returns, for each replica of the source, the ROWID up to which these ordered ranges cover its rows.

    The result is empty if the snapshot has a row that belongs to none of them.
    """
    destinations = [each.with_stored_bounds() for each in destinations]
    gaps = [(before.upper, after.lower) for before, after in pairwise(destinations)]
    stray = "SELECT 1 FROM object WHERE deleted IN (0, 1) AND name > ? AND name <= ? LIMIT 1"
    with closing(connect(snapshot)) as source:
        for gap in (("", destinations[0].lower), *gaps, (destinations[-1].upper or b"", b"")):
            if source.execute(stray, gap).fetchall():
                return {}
        return {**dict(sync_points(source)), read_info(source).id: max_row(source, "object")}
