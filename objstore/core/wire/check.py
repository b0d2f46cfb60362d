"""CHECK, with which `objstore check` reads what a drive stores. Pure. See doc/formats/check.md.

    CHECK /device/0     [operation, {argument: value}] as JSON
    200                 the result as JSON, in which the values of this module are lists

The server keeps no state between requests, and bounds the work of each. It reports what is stored, and leaves the
meaning of names and headers to the caller.
"""

import json
from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import Any, NamedTuple

from objstore.core.errors import BadRequest

CHECK = "CHECK"
REQUEST_BYTES_MAX = 16 << 20
PAGE_ITEMS_MAX = 20_000
SMALL_BODY_BYTES = 16 << 20
"""The largest body that a server returns. The limit for manifests is half of that."""


class CheckOperation(StrEnum):
    PING = "ping"
    SPACE = "space"
    HOLDINGS = "holdings"
    LOOK_UP = "look_up"
    DESCRIBE = "describe"
    QUARANTINE = "quarantine"
    DATABASES = "databases"
    SUMMARIES = "summaries"
    CONTENTS = "contents"
    AUDIT = "audit"
    CORRECT_ROW = "correct_row"
    CORRECT_SETTING = "correct_setting"
    COMPARE = "compare"
    MARKERS = "markers"
    MARKERS_OF = "markers_of"
    MARK = "mark"
    UNMARK = "unmark"
    IN_SYNC = "in_sync"
    SET_ASIDE = "set_aside"
    ROW_TIMES = "row_times"
    INSPECT = "inspect"
    END_LOSS = "end_loss"
    SALVAGE = "salvage"
    RECREATE = "recreate"
    REPLACE_ROW = "replace_row"


class DriveHolding(NamedTuple):
    """What one drive has of one object. It is known without reading the object.

    names: The live files and records (storage/resolve.py), sorted and separated by spaces.
    body_bytes: The size of the stored body, which is a fragment archive on an erasure-coded policy.
    record_bytes, file_bytes: The space that the object occupies in the packed log, and as files.
    age_s: The time since the drive last wrote any of it, whatever the object's timestamps are.
    """

    hash_hex: str
    names: str
    body_bytes: int
    record_bytes: int
    file_bytes: int
    age_s: int


class ReplicaDescription(NamedTuple):
    """The metadata of one replica or fragment, or else the `problem` that makes it unusable.

    path: /account/container/object.
    size, etag: Those of the stored object, also for a fragment.
    row: The size, content type and ETag of its row, and the timestamps of its content type and metadata.
    body: The stored bytes in base64, if the caller has asked for them.
    """

    path: str = ""
    size: int = 0
    etag: str = ""
    headers: Mapping[str, str] = {}
    problem: str = ""
    row: Sequence[Any] = ()
    body: str | None = None


class DatabaseDescription(NamedTuple):
    """One replica of an account or a container, without its rows.

    path: account or account/container.
    root: The path of the container whose objects a shard lists. For any other database it equals `path`.
    rows_digest: Is equal for replicas that have the same rows.
    metadata: [value, timestamp] by lower-case name.
    is_retired: Its rows have moved to shards, and are not listed.
    ranges: The name, lower bound, upper bound and state of each shard.
    object_count: For a root, the count that its account gets.
    """

    path: str
    root: str
    put_timestamp: str
    delete_timestamp: str
    is_deleted: bool
    rows_digest: str
    metadata: Mapping[str, Sequence[str]]
    policy_index: int = 0
    generation: str = ""
    is_retired: bool = False
    ranges: Sequence[Sequence[Any]] = ()
    object_count: int = 0
    bytes_used: int = 0


class RowContents(NamedTuple):
    """The columns of an object's row as they are stored. `times` is created_at."""

    size: int
    etag: str
    content_type: str
    times: str


class ListedRow(NamedTuple):
    """The row of an object or a container. `timestamp` is that of its data or its deletion, in the internal form.

    contents: The RowContents of an object's live row.
    """

    name: str
    timestamp: str
    is_deleted: bool
    policy_index: int
    contents: Sequence[Any] = ()


class RowTimes(NamedTuple):
    """The row of an object, with the timestamps of its data or deletion and of its last change."""

    name: str
    written: str
    changed: str
    is_deleted: bool
    policy_index: int


class DatabaseSettings(NamedTuple):
    """What a database has besides its rows. `metadata` has [value, timestamp] by name, or is None if it is unknown."""

    path: str
    put_timestamp: str
    delete_timestamp: str
    policy_index: int
    metadata: Mapping[str, Sequence[str]] | None


def encode_request(operation: CheckOperation, arguments: Mapping[str, object]) -> bytes:
    return encode_result([operation, arguments])


def decode_request(body: bytes) -> tuple[CheckOperation, dict[str, Any]]:
    """Raises BadRequest."""
    try:
        operation, arguments = json.loads(body)
        return CheckOperation(operation), dict(arguments)
    except ValueError, TypeError, RecursionError:
        raise BadRequest(f"The body of {CHECK} is not an operation with its arguments.") from None


def encode_result(result: object) -> bytes:
    return json.dumps(result, separators=(",", ":")).encode()
