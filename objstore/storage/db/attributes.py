"""Extended attributes that cache facts about a database file, for all processes. See doc/formats/databases.md.

An attribute is the JSON list [key, value]. The key describes the file for which the value was computed, and a value
with another key is ignored. Writers of the database therefore need not know the attributes.
A missing attribute only costs work, so attributes are never synced, and a file system need not support them.

These functions block. They take paths, because closing a descriptor of the file would release SQLite's locks on it.
"""

import errno
import json
import os
from typing import Any

_PREFIX = "user.objstore."


def read(path: str, name: str, key: str) -> Any:
    """Returns the value that was stored with this key, as parsed JSON, or None."""
    try:
        stored_key, value = json.loads(stored(path, name))
    except TypeError, ValueError:
        return None
    return value if stored_key == key else None


def stored(path: str, name: str) -> bytes:
    """Returns the attribute with its key, or b"" if there is none."""
    try:
        return os.getxattr(path, _PREFIX + name)
    except OSError:
        return b""


def write(path: str, name: str, key: str, value: object) -> bool:
    """Stores a value. Returns False if that fails, for example because the value is too large or the drive is full."""
    try:
        os.setxattr(path, _PREFIX + name, json.dumps([key, value], separators=(",", ":")).encode())
    except OSError, TypeError:  # A column of a foreign database may hold bytes.
        return False
    return True


def remove(path: str, name: str) -> None:
    """Removes an attribute if it exists. Raises OSError."""
    try:
        os.removexattr(path, _PREFIX + name)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.EOPNOTSUPP, errno.ENOENT):
            raise
