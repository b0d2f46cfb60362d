"""Recognizes the database of a container that is being moved, or has been moved, to another storage policy.

Such a database has one row for each name. A row's policy index only states where the object is stored, so listings and
counts cover all policies. The container's own policy follows the record of the move (core/bucket_move.py), and not the
rule for replicas that were created with different policies. See doc/formats/databases.md.
"""

from __future__ import annotations

import sqlite3

from objstore.core.bucket_move import MOVE_HEADER, BucketMove, parse_move
from objstore.db import metadata as meta


def move_in(metadata_text: str | None) -> BucketMove | None:
    """Returns the record in the text of a metadata column. The text is parsed only if it can have one."""
    if not metadata_text or MOVE_HEADER not in metadata_text:
        return None
    return parse_move(meta.parse(metadata_text).get(MOVE_HEADER, [""])[0])


def read_move(connection: sqlite3.Connection) -> BucketMove | None:
    row = connection.execute("SELECT metadata FROM container_info").fetchone()
    return None if row is None else move_in(row[0])
