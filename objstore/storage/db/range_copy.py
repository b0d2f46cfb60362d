"""Fills the file of a new shard with the rows of its range, from a snapshot of the source.

The rows keep their ROWIDs, so both files are passed in order, and the index is sorted once at the end. Hashing each row
would occupy a server's interpreter, so a large copy runs in a child process. This module is that program, and therefore
imports little else.
"""

import hashlib
import json
import os
import sys
from collections.abc import Sequence
from contextlib import closing

import apsw

from objstore.runtime.disk.sql import Connection

_COLUMNS = "ROWID, name, created_at, size, content_type, etag, deleted, storage_policy_index"
_NICENESS = 5
"""As for the daemons, so that the requests of clients take precedence."""
_SUSPENDED = "name IN ('ix_object_deleted_name', 'object_insert_policy_stat')"


def fill(snapshot: str, shard: str, bounds: Sequence[str] = ()) -> None:
    """`shard` has no rows yet, and its only range is its own. It is not synced. Raises apsw.Error.

    bounds: The lower and the upper bound of the stored names, if they differ from those of the range.
    """
    with closing(Connection(shard)) as connection:
        run = connection.execute
        run("PRAGMA journal_mode = OFF")
        run("PRAGMA synchronous = OFF")
        run("PRAGMA temp_store = MEMORY")
        run("ATTACH ? AS source", (snapshot,))
        run("BEGIN")
        suspended = run(f"SELECT type, name, sql FROM main.sqlite_master WHERE {_SUSPENDED}").fetchall()
        for kind, name, _ in suspended:
            run(f"DROP {kind} main.{name}")
        lower, upper = bounds or run("SELECT lower, upper FROM main.shard_range").fetchone()
        in_range = "SELECT ROWID FROM source.object WHERE deleted IN (0, 1) AND name > ? AND name <= ?"
        run(
            f"INSERT INTO main.object ({_COLUMNS}) SELECT {_COLUMNS} FROM source.object WHERE ROWID IN ({in_range})",
            (lower, upper or b""),  # Every text sorts before a blob.
        )
        for _, _, statement in suspended:
            run(statement)
        # Later rows follow all ROWIDs of the source, and not only those of this range.
        run("DELETE FROM main.sqlite_sequence WHERE name = 'object'")
        run("INSERT INTO main.sqlite_sequence SELECT name, seq FROM source.sqlite_sequence WHERE name = 'object'")
        # GROUP BY would sort all rows.
        sums = "SELECT ?, sum(1 - deleted), sum(size) FROM main.object WHERE storage_policy_index = ?"
        for (policy,) in run("SELECT DISTINCT storage_policy_index FROM main.object").fetchall():
            run(f"INSERT OR REPLACE INTO main.policy_stat {sums}", (policy, policy))
        total = 0
        for (text,) in run("SELECT CAST(name || '-' || created_at AS BLOB) FROM main.object"):
            total ^= int.from_bytes(hashlib.md5(text, usedforsecurity=False).digest())
        run("UPDATE main.container_info SET hash = ?", (f"{total:032x}",))
        run("COMMIT")


if __name__ == "__main__":
    os.nice(_NICENESS)
    try:
        fill(sys.argv[1], sys.argv[2], *map(json.loads, sys.argv[3:]))
    except apsw.Error as error:
        sys.exit(str(error))
