"""The pending records of the row journal, which are durable but not yet in their database. Pure.

A record is ":" and the base64 text of a pickled tuple. That text never contains the separator. The tuple of a row is:

    container  (name, created_at, size, content_type, etag, deleted, policy, content type time, meta time)
    account    (name, put, delete, object_count, bytes_used, deleted, policy)

A container's records also include its creation (container/creation.py) and the steps of its deletion
(container/deletion_steps.py). A merge has these steps:

1. Begin a transaction, and read the database's records.
2. Merge them into the database, and commit.
3. Remove them from the journal, which keeps those that have been appended meanwhile.

After a crash between steps 2 and 3, the same records are merged twice, which is harmless. Before step 2, an unreadable
record gives the replica a damage marker (storage/db/lost_rows.py). See doc/formats/databases.md.
"""

import base64
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from objstore.core import pickles
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import decode
from objstore.storage.db.merge import ContainerRow, encoded_times

SEPARATOR = b":"
UNREADABLE = (ValueError, TypeError, AttributeError, OverflowError)
"""The errors of a malformed record, which can hold any values."""

_INTEGER_MAX = (1 << 63) - 1
_PLAIN_TIME = re.compile(r"[0-9]{10}\.[0-9]{5}\Z")


class ParsedRecords[Row](NamedTuple):
    """rows: In order of arrival.
    damaged_count: The number of places at which acknowledged rows may be lost.
    """

    rows: list[Row]
    damaged_count: int


def record_of(items: tuple[Any, ...]) -> bytes:
    """Encodes one tuple as a record."""
    return SEPARATOR + base64.b64encode(pickles.dumps(items))


def object_record(row: ObjectRow, content_type_time: str | None = None, meta_time: str | None = None) -> bytes:
    return record_of((*row, content_type_time, meta_time))


def container_record(row: ContainerRow) -> bytes:
    return record_of(tuple(row))


def object_row(items: tuple[Any, ...]) -> ObjectRow:
    """Converts a record's tuple to an object's row.

    Raises ValueError (which includes InvalidTimestamp) or TypeError for a malformed tuple.
    """
    name, created_at, size, content_type, etag, deleted, policy, content_type_time, meta_time = items
    times = encoded_times(checked_time(created_at), content_type_time, meta_time)
    return ObjectRow(
        checked_text(name),
        times,
        checked_number(size),
        checked_text(content_type),
        checked_text(etag),
        int(bool(deleted)),
        checked_number(policy or 0),
    )


def container_row(items: tuple[Any, ...]) -> ContainerRow:
    """Converts a record's tuple to a container's row. Numbers may be header text. Raises ValueError or TypeError."""
    name, put, delete, object_count, bytes_used, deleted, policy = items
    return ContainerRow(
        checked_text(name),
        None if put is None else checked_text(put),
        None if delete is None else checked_text(delete),
        None if object_count is None else checked_number(object_count),
        None if bytes_used is None else checked_number(bytes_used),
        int(bool(checked_number(deleted or 0))),
        None if policy is None else checked_number(policy),
    )


def parse[Row](data: bytes, to_row: Callable[[tuple[Any, ...]], Row]) -> ParsedRecords[Row]:
    """Reads records that a checksum has covered. `to_row` raises ValueError or TypeError for a malformed tuple."""
    rows, damaged_count = [], 0
    for piece in filter(None, data.split(SEPARATOR)):
        try:
            rows.append(to_row(pickles.loads(base64.b64decode(piece, validate=True), encoding="utf-8")))
        except UNREADABLE:
            damaged_count += 1
    return ParsedRecords(rows, damaged_count)


def first_record(data: bytes) -> bytes:
    return SEPARATOR + data.split(SEPARATOR, 2)[1]


def checked_text(value: Any) -> str:
    """Returns the value if SQLite can store it as text. Raises TypeError or ValueError (UnicodeEncodeError)."""
    if not isinstance(value, str):
        raise TypeError(f"{value!r} is not text")
    value.encode()  # Lone surrogates cannot be encoded as UTF-8, and would fail in the middle of a merge.
    return value


def checked_number(value: Any) -> int:
    """Converts a number or its text to an int.

    Raises TypeError or ValueError if SQLite cannot store it, because such a row would fail every merge of its database.
    """
    number = int(value)
    if not -_INTEGER_MAX <= number <= _INTEGER_MAX:
        raise ValueError(f"{value!r} is out of range")
    return number


def checked_time(value: Any) -> str:
    """Returns the value if it is a valid created_at. Raises TypeError or InvalidTimestamp."""
    if not isinstance(value, str):
        raise TypeError(f"{value!r} is not text")
    if _PLAIN_TIME.match(value) is None:
        decode(value)
    return value
