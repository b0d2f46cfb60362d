"""The timestamps in the stat row of an account or a container. See doc/formats/databases.md.

They are compared as text, which is only right for the internal form. One damaged byte can turn the `0` of "never
deleted" into a `2`, which sorts after every real time. A value in any other form therefore counts as never, and the
next valid one replaces it.
"""

import re

from objstore.runtime.disk.sql import Connection

NEVER = "0"
_is_internal = re.compile(r"[0-9]{10}\.[0-9]{5}(?:_[0-9a-f]{16})?").fullmatch


def valid_time(stored: object) -> str:
    """Returns a stored timestamp, or NEVER if it is malformed."""
    return stored if isinstance(stored, str) and _is_internal(stored) else NEVER


def valid_deletion(put_timestamp: object, delete_timestamp: object) -> str:
    """Returns the time of the deletion, or NEVER if that or the PUT with which it is compared is malformed."""
    return valid_time(delete_timestamp) if put_timestamp in (NEVER, valid_time(put_timestamp)) else NEVER


def raise_time(connection: Connection, table: str, column: str, timestamp: str) -> None:
    """Sets a timestamp column of a stat table to a valid timestamp, unless it holds a valid one that is newer."""
    assert column in ("put_timestamp", "delete_timestamp")
    for (stored,) in connection.execute(f"SELECT {column} FROM {table}").fetchall():
        if (newest := max(valid_time(stored), valid_time(timestamp))) != stored:
            connection.execute(f"UPDATE {table} SET {column} = ?", (newest,))
