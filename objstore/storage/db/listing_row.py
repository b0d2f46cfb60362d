"""The single definition of how an object's row appears in a listing.

SQLite builds the JSON of each row, in a third of the time that Python would need. Text and XML listings are derived
from that JSON. SQLite calls Python only for a content type with parameters, for the true size of a large object (which
is one such parameter), and for an object whose metadata changed after it was written. A timestamp with an offset is
handled in SQL, because every link to a version has one.
"""

import json
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any

from objstore.core.entries import null_position
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import InvalidTimestamp, Timestamp, decode
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.merge import BYTES, parameters_of, split_bytes

_STORED_TIME = (
    "replace(datetime(CAST(created_at AS INTEGER), 'unixepoch'), ' ', 'T') || substr(created_at, 11, 6) || '0'"
)
_IS_POSTPONED = f"substr(created_at, 17, 1) = '_' AND created_at || '+' GLOB '*_*[89a-f]{'[0-9a-f]' * 7}[-+@]*'"
DATA_TIME = f"CASE WHEN {_IS_POSTPONED} THEN original_time(created_at) ELSE {_STORED_TIME} END"
"""The time of an object's PUT. The offset has it if the object was stored later (core/replicas.py)."""
_VALUES = {
    "bytes": f"CASE WHEN instr(content_type, '{BYTES}') THEN listed_size(content_type, size) ELSE size END",
    "hash": "etag",
    "name": "name",
    "content_type": "CASE WHEN instr(content_type, ';') THEN listed_type(content_type) ELSE content_type END",
    "last_modified": (
        "CASE WHEN length(created_at) = 16 OR substr(created_at, 17, 1) = '@' "
        "OR (substr(created_at, 17, 1) = '_' AND created_at NOT GLOB '*[-+]*') THEN "
        f"{_STORED_TIME} ELSE listed_time(created_at) END"
    ),
}
"""The JSON keys in Swift's order, with the SQL expression over the `object` table that gives each value."""


def json_of(more: Mapping[str, str]) -> str:
    """Returns an expression like JSON, with further or other values."""
    return "json_object({})".format(", ".join(f"'{key}', {value}" for key, value in {**_VALUES, **more}.items()))


JSON = json_of({})
"""An SQL expression for a row's JSON. The connection needs the functions that add_functions() registers."""
JSON_WITH_WRITE_TIME = json_of({"last_modified": DATA_TIME})

_INTEGER_MAX = (1 << 63) - 1


def joined(page: Iterable[tuple[Any, ...] | str]) -> bytes:
    """Returns the JSON list of a page, which consists of subdirectories and of rows whose last column is JSON."""
    return f"[{','.join([_subdir(item) if isinstance(item, str) else item[-1] for item in page])}]".encode()


def item_of(row: ObjectRow, *, has_write_time: bool) -> dict[str, Any]:
    """Returns the same item as the JSON expressions above, for a row that was merged outside of SQLite."""
    return {
        "bytes": _listed_size(row.content_type, row.size),
        "hash": row.etag,
        "name": row.name,
        "content_type": _listed_type(row.content_type) if ";" in row.content_type else row.content_type,
        "last_modified": (_original_time if has_write_time else _listed_time)(row.created_at),
    }


def add_functions(connection: Connection) -> None:
    for function, arguments in (
        (_listed_size, 2),
        (_listed_type, 1),
        (_listed_time, 1),
        (_null_ticks, 1),
        (_original_time, 1),
    ):
        name = function.__name__.strip("_")
        connection.create_scalar_function(name, function, arguments, deterministic=True)  # type: ignore[arg-type]


def _subdir(name: str) -> str:
    return f'{{"subdir":{json.dumps(name)}}}'


def _listed_size(content_type: str, size: int) -> int:
    """Returns the true size of a large object. The row's own size is that of the manifest."""
    _, text = split_bytes(content_type)
    if text is None or not (text.isascii() and text.isdigit()):
        return size
    return min(int(text[:20]), _INTEGER_MAX)


@lru_cache(maxsize=256)
def _listed_type(content_type: str) -> str:
    """Returns the content type without swift_bytes and without spaces around its semicolons."""
    return ";".join(map(str.strip, parameters_of(split_bytes(content_type)[0])))


def _listed_time(created_at: str) -> str:
    """Returns the metadata timestamp, which is the newest of a row's three, in ISO format."""
    return decode(created_at)[2].isoformat


def _original_time(created_at: str) -> str:
    return Timestamp(_null_ticks(created_at)).isoformat


def _null_ticks(created_at: str) -> int:
    """Returns the position of a null entry. Triggers call this, so a malformed timestamp must not block all writes."""
    try:
        return null_position(decode(created_at)[0]).ticks
    except InvalidTimestamp:
        return 0
