"""What a listing shows of an object: the one description of its row.

SQLite itself writes the JSON of each row, in a third of the time that it would take here; text and XML are made of that
JSON. Python is asked only about rows that need it: a content type with parameters, the true size of a large object that
stands in one, and an object whose metadata was changed after it was written. A time with an offset needs it not: all
links to versions have one.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterable
from functools import lru_cache
from typing import Any

from objstore.core.timestamp import decode
from objstore.db.merge import BYTES, ObjectRow, parameters_of, split_bytes

_VALUES = {
    "bytes": f"CASE WHEN instr(content_type, '{BYTES}') THEN listed_size(content_type, size) ELSE size END",
    "hash": "etag",
    "name": "name",
    "content_type": "CASE WHEN instr(content_type, ';') THEN listed_type(content_type) ELSE content_type END",
    "last_modified": (
        "CASE WHEN length(created_at) = 16 OR (substr(created_at, 17, 1) = '_' AND created_at NOT GLOB '*[-+]*') THEN "
        "replace(datetime(CAST(created_at AS INTEGER), 'unixepoch'), ' ', 'T') || substr(created_at, 11, 6) || '0' "
        "ELSE listed_time(created_at) END"
    ),
}
"""Keys, in Swift's order, and what they show of the columns of `object`."""

JSON = "json_object({})".format(", ".join(f"'{key}', {value}" for key, value in _VALUES.items()))
"""The row as JSON: an expression for a SELECT of connections that know the functions below."""

_INTEGER_MAX = (1 << 63) - 1


def joined(page: Iterable[tuple[Any, ...] | str]) -> bytes:
    """The JSON list of a page: rows, whose last column is JSON, and subdirectories."""
    return f"[{','.join([_subdir(item) if isinstance(item, str) else item[-1] for item in page])}]".encode()


def item_of(row: ObjectRow) -> dict[str, Any]:
    """The same item as JSON above, for a row that was merged outside of SQLite."""
    return {
        "bytes": _listed_size(row.content_type, row.size),
        "hash": row.etag,
        "name": row.name,
        "content_type": _listed_type(row.content_type) if ";" in row.content_type else row.content_type,
        "last_modified": _listed_time(row.created_at),
    }


def add_functions(connection: sqlite3.Connection) -> None:
    for function, arguments in ((_listed_size, 2), (_listed_type, 1), (_listed_time, 1)):
        connection.create_function(function.__name__.strip("_"), arguments, function, deterministic=True)


def _subdir(name: str) -> str:
    return f'{{"subdir":{json.dumps(name)}}}'


def _listed_size(content_type: str, size: int) -> int:
    """The true size of a large object, whose own row has the size of its manifest."""
    _, text = split_bytes(content_type)
    if text is None or not (text.isascii() and text.isdigit()):
        return size
    return min(int(text[:20]), _INTEGER_MAX)


@lru_cache(maxsize=256)
def _listed_type(content_type: str) -> str:
    """Without swift_bytes, and without blanks around its semicolons."""
    return ";".join(map(str.strip, parameters_of(split_bytes(content_type)[0])))


def _listed_time(created_at: str) -> str:
    """Of the newest of the three times that a row has when they came apart."""
    return decode(created_at)[2].isoformat
