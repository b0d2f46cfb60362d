"""An account's usage as its owner sees it, in which hidden containers are part of the container that they belong to.

A container keeps the parts of its S3 uploads in `\\0uploads\\0<name>` and its versions in `\\0versions\\0<name>`.
Both have rows of their own in the account's database. For clients:

    containers    the container of parts is not counted; that of versions is, as in Swift
    bytes         a container's row includes those of its hidden containers; the account's total has them already
    objects       parts are not counted, and neither is the link that an object has to its current version

The last rule is that of container quotas: a container with versions counts as many objects as it has versions, or as it
has current objects if those are more.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence

from objstore.core.listing import after_prefix
from objstore.core.names import RESERVED
from objstore.core.uploads import hidden_container
from objstore.db.walk import Row

_UPLOADS, _VERSIONS = hidden_container(""), f"{RESERVED}versions{RESERVED}"
_IN_RANGE = "FROM container AS hidden WHERE deleted = 0 AND name >= ? AND name < ?"
# SQLite's text functions stop at the first NUL, so the prefix is cut off from the bytes.
_OWNER = "CAST(substr(CAST(hidden.name AS BLOB), ?) AS TEXT)"
_LINKS = f"coalesce((SELECT object_count FROM container WHERE deleted = 0 AND name = {_OWNER}), 0)"
_SURPLUS = (
    "SELECT storage_policy_index, sum(containers), sum(objects) FROM ("
    f"SELECT storage_policy_index, 1 AS containers, object_count AS objects {_IN_RANGE} UNION ALL "
    f"SELECT storage_policy_index, 0, min(object_count, {_LINKS}) {_IN_RANGE}"
    ") GROUP BY 1"
)
_BYTES = "SELECT name, bytes_used FROM container WHERE deleted = 0 AND name BETWEEN ? AND ?"


def surplus(connection: sqlite3.Connection) -> dict[int, tuple[int, int]]:
    """By storage policy: how many of the containers and objects in the account's totals clients do not count."""
    values = (_UPLOADS, after_prefix(_UPLOADS), len(_VERSIONS) + 1, _VERSIONS, after_prefix(_VERSIONS))
    return {index: (containers, objects) for index, containers, objects in connection.execute(_SURPLUS, values)}


def with_hidden_bytes(connection: sqlite3.Connection, page: Sequence[Row | str]) -> list[Row | str]:
    """A page of (name, object count, bytes, …) or subdirectories, with the bytes of hidden containers added."""
    extra = {row[0]: 0 for row in page if not isinstance(row, str)}
    for prefix in (_UPLOADS, _VERSIONS) if extra else ():
        for name, bytes_used in connection.execute(_BYTES, (prefix + min(extra), prefix + max(extra))):
            if (owner := name.removeprefix(prefix)) in extra:
                extra[owner] += bytes_used
    return [row if isinstance(row, str) else (*row[:2], row[2] + extra[row[0]], *row[3:]) for row in page]
