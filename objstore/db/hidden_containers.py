"""An account's usage as its owner sees it, in which the parts of S3 uploads belong to their bucket.

A bucket keeps its parts in the hidden container `\\0uploads\\0<name>`, which has a row of its own in the account's
database. For clients, that container and its objects are not counted, and its bytes are added to the bucket's row; the
account's total has them already. The hidden container of versions is counted as Swift and earlier releases count it.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence

from objstore.core.listing import after_prefix
from objstore.core.uploads import hidden_container
from objstore.db.walk import Row

_UPLOADS = hidden_container("")
_SURPLUS = (
    "SELECT storage_policy_index, count(*), sum(object_count) FROM container "
    "WHERE deleted = 0 AND name >= ? AND name < ? GROUP BY 1"
)
_BYTES = "SELECT name, bytes_used FROM container WHERE deleted = 0 AND name BETWEEN ? AND ?"


def surplus(connection: sqlite3.Connection) -> dict[int, tuple[int, int]]:
    """By storage policy: how many of the containers and objects in the account's totals clients do not count."""
    rows = connection.execute(_SURPLUS, (_UPLOADS, after_prefix(_UPLOADS)))
    return {index: (containers, objects) for index, containers, objects in rows}


def with_hidden_bytes(connection: sqlite3.Connection, page: Sequence[Row | str]) -> list[Row | str]:
    """A page of (name, object count, bytes, …) or subdirectories, with the bytes of each bucket's parts added."""
    extra = {row[0]: 0 for row in page if not isinstance(row, str)}
    if extra:
        for name, bytes_used in connection.execute(_BYTES, (_UPLOADS + min(extra), _UPLOADS + max(extra))):
            if (owner := name.removeprefix(_UPLOADS)) in extra:
                extra[owner] += bytes_used
    return [row if isinstance(row, str) else (*row[:2], row[2] + extra[row[0]], *row[3:]) for row in page]
