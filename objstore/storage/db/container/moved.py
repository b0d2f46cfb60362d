"""Recognizes the database of a container that is being moved, or has been moved, to another storage policy.

Such a database has one row for each name. A row's policy index only states where the object is stored, so listings and
counts cover all policies. The container's own policy follows the record of the move (core/bucket_move.py), and not the
rule for replicas that were created with different policies. See doc/formats/databases.md.

A shard has no policy of its own and no record, so it always treats its rows in this way.
"""

from objstore.core.bucket_move import MOVE_HEADER, BucketMove, parse_move
from objstore.core.names import SHARDS_PREFIX
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta


def move_in(metadata_text: str | None) -> BucketMove | None:
    """Returns the record in the text of a metadata column. The text is parsed only if it can have one."""
    if not metadata_text or MOVE_HEADER not in metadata_text:
        return None
    return parse_move(meta.parse(metadata_text).get(MOVE_HEADER, [""])[0])


def spans_policies(account: str, metadata_text: str | None) -> bool:
    """Returns whether a database has one row for each name, whatever the policy of its object."""
    return account.startswith(SHARDS_PREFIX) or move_in(metadata_text) is not None


def read_spans_policies(connection: Connection) -> bool:
    row = connection.execute("SELECT account, metadata FROM container_info").fetchone()
    return row is not None and spans_policies(*row)
