"""REPLICATE of a database: the calls between the replicas of an account or a container.

    > REPLICATE /device/partition/hash               the body is a JSON list of an operation and its arguments:

    sync                 the sender's state          < 200 with the receiver's state, after it has merged newer values;
                                                       point is the sender's last ROWID that it has merged
    merge_items          rows with ROWID, sender ID  < 202
    merge_syncs          [{remote_id, sync_point}]   < 202; the ROWIDs up to which it now has other replicas' rows
    complete_rsync       file[, its final name]      < 204; a file in the drive's tmp/ becomes the database
    rsync_then_merge     file[, its final name]      < 204; the same, after the receiver's rows were merged into it
    merge_shard_ranges   ranges, sender ID           < 202
    get_shard_ranges                                 < 200 with a list of ranges

Every operation returns 404 if the database does not exist, and complete_rsync returns it if one already does. The
arguments of `sync` are in the order of STATE, and its response uses those names as keys.

The replicas of a busy container always differ by a few rows in flight, and each has received the others directly. The
sender therefore first asks which rows are needed.

    offer_items          [[name, created_at, policy index], …], first ROWID, last ROWID
                                                     < 200 with the indexes of the rows that the receiver does not have
                                                       between those two of its own ROWIDs

A replica that has lost data without a source passes its damage marker (storage/db/damage.py) to the drive that takes
its place.

    mark_incomplete      whether the sender has its settings, whether to spare a database that exists
                                                     < 204

A drive receives one large file at a time. The sender asks for its turn with a body of one byte of TURN_TYPE and
`Expect: 100-continue`. The turn lasts from 100 Continue until that byte arrives, or the connection ends.

Without rsync, a file is sent in pieces.

    > REPLICATE /device/partition/hash
    > Content-Type: application/octet-stream
    > X-Backend-Db-File: <ID of the sender>
    > X-Backend-Db-Offset: <bytes sent so far>              0 restarts the file

    < 202 when the piece is written; 400 if it does not continue the file

See also change_tokens.py.
"""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.header_values import NUMBER_MAX, Header

STATE = (
    "max_row", "hash", "id", "created_at", "put_timestamp", "delete_timestamp", "metadata",
    "status_changed_at", "count", "storage_policy_index",
)  # fmt: skip
OF_ALL = 7
"""The number of STATE fields that are always present. Only containers have the others, if there are several
policies."""

TURN_TYPE = "application/x-objstore-turn"
"""The type of a request that holds a drive's turn for a large file, from 100 Continue until its body has arrived."""
TURN_BYTES = "x-backend-db-bytes"
"""The optional header of that request with the size of the file, which bounds the pause after the turn."""
FILE_TYPE = "application/octet-stream"
_FILE, _OFFSET = "x-backend-db-file", "x-backend-db-offset"
_TEMPORARY = re.compile(r"[A-Za-z0-9_-][A-Za-z0-9_.-]{0,199}\Z")


class DatabaseState(NamedTuple):
    """The state of one replica. Timestamps are text in stored form, and metadata maps names to [value, timestamp]."""

    max_row: int
    hash: str
    id: str
    created_at: str
    put_timestamp: str
    delete_timestamp: str
    metadata: dict[str, list[str]]
    status_changed_at: str | None = None
    object_count: int | None = None
    policy_index: int | None = None


def turn_bytes(header: Header) -> int | None:
    """Returns the size that the request for a turn states, or None. It is only a hint, so no value is an error."""
    text = header(TURN_BYTES) or ""
    return int(text) if re.fullmatch(r"[0-9]{1,18}", text) else None


def encode(operation: str, *arguments: Any) -> bytes:
    return json.dumps([operation, *arguments]).encode()


def decode(body: bytes, read: Callable[[bytes], Any] = json.loads) -> tuple[str, list[Any]]:
    """Returns the operation and its arguments. `read` is the JSON parser. Raises BadRequest."""
    try:
        call = read(body)
    except (ValueError, RecursionError) as error:
        raise BadRequest(f"Invalid JSON: {error}") from None
    if not isinstance(call, list) or not call or not isinstance(call[0], str):
        raise BadRequest("Invalid call: expected [operation, argument…]")
    return call[0], call[1:]


def fields_of(arguments: Sequence[Any]) -> dict[str, Any]:
    """Returns the arguments of `sync` by name. Raises BadRequest."""
    if not OF_ALL <= len(arguments) <= len(STATE):
        raise BadRequest(f"sync takes {OF_ALL} to {len(STATE)} arguments, not {len(arguments)}")
    return {name: value for name, value in zip(STATE, arguments, strict=False) if value is not None}


def state_of(fields: Mapping[str, Any], metadata: dict[str, list[str]]) -> DatabaseState:
    """Builds the state from its fields and their parsed metadata. Raises BadRequest, KeyError, TypeError or
    ValueError."""
    for _, timestamp in metadata.values():
        Timestamp.parse(timestamp)
    return DatabaseState(
        row_id(fields["max_row"]),
        text(fields["hash"]),
        text(fields["id"]),
        _time(fields["created_at"]),
        _time(fields["put_timestamp"]),
        _time(fields["delete_timestamp"]),
        metadata,
        _time(fields["status_changed_at"]) if "status_changed_at" in fields else None,
        int(fields["count"]) if "count" in fields else None,
        int(fields["storage_policy_index"]) if "storage_policy_index" in fields else None,
    )


def text(value: object) -> str:
    """Validates non-empty text. Raises BadRequest."""
    if not isinstance(value, str) or not value:
        raise BadRequest(f"{value!r:.80} is not text")
    try:
        value.encode()  # Lone surrogates cannot be encoded as UTF-8.
    except UnicodeEncodeError:
        raise BadRequest(f"{value!r:.80} is not text") from None
    return value


def row_id(value: object) -> int:
    """Validates a ROWID, which ranges from -1 (none) to SQLite's largest integer. Raises BadRequest."""
    if not isinstance(value, int) or not -1 <= value <= NUMBER_MAX:
        raise BadRequest(f"{value!r:.80} is not a ROWID")
    return value


def temporary_name(name: object) -> str:
    """Validates a peer's name for a file in tmp/. Raises BadRequest if the name could escape that directory."""
    if not isinstance(name, str) or not _TEMPORARY.match(name):
        raise BadRequest(f"{name!r:.250} is not the name of a temporary file")
    return name


class FilePiece(NamedTuple):
    """A piece of a file. `file` is the file's name in tmp/, and `offset` is the number of bytes before the piece."""

    file: str
    offset: int

    def headers(self) -> list[tuple[str, str]]:
        return [("Content-Type", FILE_TYPE), (title(_FILE), self.file), (title(_OFFSET), str(self.offset))]

    @classmethod
    def of(cls, header: Header) -> FilePiece | None:
        """Parses the headers of a piece. Returns None for a request with an operation. Raises BadRequest."""
        if header("content-type") != FILE_TYPE:
            return None
        offset = header(_OFFSET) or ""
        if not (offset.isascii() and offset.isdigit() and len(offset) < 16):
            raise BadRequest(f"{title(_OFFSET)} {offset!r} is not a number of bytes")
        return cls(temporary_name(header(_FILE)), int(offset))


def _time(value: object) -> str:
    """Returns a timestamp in its stored form. `0`, which means never, is unchanged."""
    try:
        return "0" if value == "0" else Timestamp.parse(text(value)).internal
    except InvalidTimestamp as error:
        raise BadRequest(str(error)) from None
