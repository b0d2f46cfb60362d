"""The format of the pending file, which holds rows that are durable but not yet in their database.

`<hash>.db.pending` is in the database's directory. Each record (codec.py) holds one tuple:

    container  (name, created_at, size, content_type, etag, deleted, policy, content type time, meta time)   6 to 9
    account    (name, put, delete, object_count, bytes_used, deleted, policy)                                 6 or 7

With stored_format = 5, a container's file also has the steps of its deletion (container/deletion_steps.py).

Writers append (tail.py) under flock on the directory's `.lock`. A merge has these steps:

1. Begin a transaction, and read the file under that lock.
2. Merge all records into the database, and commit.
3. Remove the records from the file, again under the lock. If newer records follow, the merged ones are overwritten with
   `:` characters, each of which is an empty record.

After a crash between steps 2 and 3, the same records are merged twice, which is harmless. A record that a crash has
truncated was never acknowledged, and is skipped. Before step 2, other unreadable records (contents.py) give the replica
a damage marker (db/lost_rows.py).
"""

import errno
import os
import re
from collections.abc import Callable
from typing import Any

from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import decode
from objstore.db.merge import ContainerRow, encoded_times
from objstore.db.pending import codec
from objstore.db.pending.contents import read_contents
from objstore.runtime.disk.fs import Fs

PENDING_CAP_BYTES = 131072
"""The size above which an append triggers a merge."""

BLANKED_MAX_BYTES = 32768
"""The largest run of committed records that is overwritten in place when newer records follow it.

A longer run is cut off, which requires a new file. For a short run, the syncs of the new file and of the writers that
have to reopen it would cost more than reading the padding again.
"""

_LATER_ITEMS = (0, None, None)
"""The default values of the optional items at the end of a container's record."""
_BLOCK_BYTES = 4096
_BAD_BLOCK = frozenset({errno.EIO, errno.EBADMSG})
_INTEGER_MAX = (1 << 63) - 1
_PLAIN_TIME = re.compile(r"[0-9]{10}\.[0-9]{5}\Z")


def record_of(items: tuple[Any, ...]) -> bytes:
    """Encodes one tuple as a record."""
    return codec.plain_record(items)


def object_record(row: ObjectRow, content_type_time: str | None = None, meta_time: str | None = None) -> bytes:
    return record_of((*row, content_type_time, meta_time))


def container_record(row: ContainerRow) -> bytes:
    return record_of(tuple(row))


def object_row(items: tuple[Any, ...]) -> ObjectRow:
    """Converts a record's tuple to an object's row.

    Raises ValueError (which includes InvalidTimestamp) or TypeError for a malformed tuple.
    """
    count = len(items)
    if not 6 <= count <= 9:
        raise ValueError(f"{count} items")
    name, created_at, size, content_type, etag, deleted, policy, content_type_time, meta_time = (
        items + _LATER_ITEMS[count - 6 :]
    )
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
    if not 6 <= len(items) <= 7:
        raise ValueError(f"{len(items)} items")
    name, put, delete, object_count, bytes_used, deleted = items[:6]
    policy = items[6] if len(items) == 7 else 0
    return ContainerRow(
        checked_text(name),
        None if put is None else checked_text(put),
        None if delete is None else checked_text(delete),
        None if object_count is None else checked_number(object_count),
        None if bytes_used is None else checked_number(bytes_used),
        int(bool(checked_number(deleted or 0))),
        None if policy is None else checked_number(policy),
    )


def parse[Row](data: bytes, to_row: Callable[[tuple[Any, ...]], Row]) -> tuple[list[Row], int]:
    """Returns the rows in order of arrival, and the number of unreadable records."""
    found = read_contents(data, to_row)
    return found.rows, found.torn_count + found.damaged_count


def read(path: str) -> bytes:
    """Returns the contents of the pending file. The caller holds the lock."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except FileNotFoundError:
        return b""
    except OSError as error:
        return _read_around(path, error)


def _read_around(path: str, cause: OSError) -> bytes:
    """Reads a file again after an error. A block that still fails is replaced by bytes that no record has."""
    if cause.errno not in _BAD_BLOCK:
        raise cause
    fd, blocks = os.open(path, os.O_RDONLY), []
    try:
        size_bytes = os.fstat(fd).st_size
        for offset in range(0, size_bytes, _BLOCK_BYTES):
            try:
                blocks.append(os.pread(fd, _BLOCK_BYTES, offset))
            except OSError as error:
                if error.errno not in _BAD_BLOCK:
                    raise
                blocks.append(b"\xff" * min(_BLOCK_BYTES, size_bytes - offset))
    finally:
        os.close(fd)
    return b"".join(blocks)


def read_durable(fs: Fs, path: str, synced_bytes: int) -> bytes:
    """Works like read(), and syncs the file unless it has the size that the caller has synced.

    A writer that was killed may have left records that a power failure would remove after a reader has seen them.
    """
    try:
        fd = fs.open_read(path)
    except FileNotFoundError:
        return b""
    try:
        try:
            data = fs.rest(fd)
        except OSError as error:
            data = _read_around(path, error)
        if data and len(data) != synced_bytes:
            fs.sync_data(fd)
        return data
    finally:
        os.close(fd)


def remove_merged_records(fs: Fs, path: str, merged: bytes) -> None:
    """Removes the committed records `merged` from the start of the file. The caller holds the lock.

    Records that were appended meanwhile have been acknowledged, so they are never rewritten in place.
    """
    found = read(path)
    if not merged or not found.startswith(merged):
        return
    if found != merged and len(merged) > BLANKED_MAX_BYTES:
        # Writers notice the new file by its name (tail.py).
        fs.replace_file(path, found[len(merged) :], mode=0o600, suffix=".tmp")
        return
    fd = os.open(path, os.O_WRONLY)
    try:
        if found == merged:
            fs.truncate(fd, 0)
        else:
            fs.write_at(fd, b":" * len(merged), 0)
    finally:
        os.close(fd)


def size(path: str) -> int:
    """Returns the size of the pending file, or 0 if there is none. The lock is not taken, so this is only a hint."""
    try:
        return os.stat(path).st_size
    except FileNotFoundError:
        return 0


def checked_text(value: Any) -> str:
    """Returns the value if SQLite can store it as text. Raises TypeError or ValueError (UnicodeEncodeError)."""
    if not isinstance(value, str):
        raise TypeError(f"{value!r} is not text")
    value.encode()  # Lone surrogates cannot be encoded as UTF-8, and would fail in the middle of a merge.
    return value


def checked_number(value: Any) -> int:
    """Converts a number or its text to an int.

    Raises TypeError or ValueError if SQLite cannot store it, because such a row would fail every merge of its file.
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
