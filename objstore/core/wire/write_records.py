"""The records of write batches (write_batches.py). Each is a compact form of an HTTP request.

    an object's PUT or DELETE    lane    device/policy index
                                 fields  [/partition/account/container/object, timestamp, order, CRC32C, headers]
                                 result  201, 204 or 404, with the headers that report the replica's sync state

    an object's POST             lane    device/policy index
                                 fields  [/partition/account/container/object, timestamp, order, headers]
                                 result  202, with the headers of the HTTP response, and the fields of the row in ROW

    the commit of a fragment     lane    device/policy index
                                 fields  [/partition/account/container/object, timestamp]
                                 result  201 or 202, as for COMMIT (fragments.py)

    a PROMISE                    lane    device/policy index
                                 fields  [/partition/account/container/object, timestamp, headers]
                                 result  204 or 409, as for the request (consistency/promise.py); it can also read the
                                         object (consistency/promised_read.py)

    an object's row              lane    /device/partition/account/container
                                 fields  [name, timestamp, size, content type, ETag, deleted, policy index]
                                 result  201

Paths and header values are WSGI strings, and header names are in lower case. A DELETE has null as its CRC32C. The
order is the value of a WriteOrder. The timestamp of a row may include those of its content type and its metadata.
The number of fields identifies an object's record, so a server declines a kind that it does not know.

The record of a PUT may name a staged body in its headers (staging.py), and then has the CRC32C of that body. Its lane,
and that of its commit, is device/policy index/any text, and holds no other write.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from objstore.core.http.headers import environ_key, header_name
from objstore.core.info import ADMITTED
from objstore.core.memo import by_name
from objstore.core.names import BackendPath, backend_path
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.container_update import (
    DELETED_ETAG,
    DELETED_TYPE,
    SENT_OVERRIDE,
    ContainerUpdate,
    listing_values,
    text_if_utf8,
)
from objstore.core.wire.entries import KEYED
from objstore.core.wire.fragments import NO_COMMIT
from objstore.core.wire.object_change import CLEANS_QUEUE
from objstore.core.wire.object_lock import CHECKED
from objstore.core.wire.object_read import ETAG_IS_AT, OPEN_EXPIRED
from objstore.core.wire.request import POLICY_INDEX, USES_RESERVE
from objstore.core.wire.staging import STAGED
from objstore.core.wire.update_targets import SHARD, SHARDING_STATE
from objstore.core.wire.write_batches import to_json

ROW = "x-objstore-row"
"""The header of a result that has the fields of the write's row, which depends on the stored object."""

_ORDERS = {order.value: order for order in WriteOrder}
_LEFT_OUT = frozenset({
    "host", "user-agent", "x-trans-id", "x-timestamp", "content-length", "transfer-encoding", POLICY_INDEX,
    SHARDING_STATE, SHARD, "x-backend-allow-reserved-names", "x-backend-use-replication-network", USES_RESERVE,
    OPEN_EXPIRED, ETAG_IS_AT, *[order.value.lower() for order in WriteOrder],
})  # fmt: skip
"""The headers that a record expresses in its fields, or that it does not need. A drive that has reached its reserve
declines the record, and gets the whole request. So does one whose object has an expiry time."""
_CARRIED_BACKEND = (SENT_OVERRIDE, CHECKED[0].lower(), CLEANS_QUEUE, NO_COMMIT, STAGED, KEYED)
_NEEDS_HTTP = frozenset({"x-delete-at", "if-none-match"})


class ObjectRecord(NamedTuple):
    """A parsed PUT or DELETE of an object. `crc` is None for a DELETE."""

    path: BackendPath
    timestamp: Timestamp
    order: WriteOrder
    crc: int | None
    headers: dict[str, str]

    @classmethod
    def parse(cls, device: str, fields: Any) -> ObjectRecord:
        """Raises BadRequest, KeyError, AttributeError, TypeError or ValueError if the fields are malformed."""
        path, timestamp, order, crc, headers = fields
        _check_headers(headers)
        return cls(backend_path(f"/{device}{path}", 5, 5), Timestamp.parse(timestamp), _ORDERS[order], crc, headers)

    def row(self, policy_index: int, size: int) -> ContainerUpdate:
        """Returns the row of this write, whose body has the given size."""
        if self.crc is None:
            return ContainerUpdate("DELETE", *self.path.of_object, policy_index, self.timestamp)
        values, admitted = listing_values(size, self.headers, self.headers.get), self.headers.get(ADMITTED, "")
        return ContainerUpdate("PUT", *self.path.of_object, policy_index, self.timestamp, *values, admitted=admitted)


class PostRecord(NamedTuple):
    """A parsed POST of an object."""

    path: BackendPath
    timestamp: Timestamp
    order: WriteOrder
    headers: dict[str, str]

    @classmethod
    def parse(cls, device: str, fields: Any) -> PostRecord:
        """Raises the errors of ObjectRecord.parse()."""
        path, timestamp, order, headers = fields
        _check_headers(headers)
        return cls(backend_path(f"/{device}{path}", 5, 5), Timestamp.parse(timestamp), _ORDERS[order], headers)


class CommitRecord(NamedTuple):
    """A parsed commit of a prepared fragment."""

    path: BackendPath
    timestamp: Timestamp

    @classmethod
    def parse(cls, device: str, fields: Any) -> CommitRecord:
        """Raises the errors of ObjectRecord.parse()."""
        path, timestamp = fields
        return cls(backend_path(f"/{device}{path}", 5, 5), Timestamp.parse(timestamp))


class PromiseRecord(NamedTuple):
    """A parsed request for a promise, or for its release."""

    path: BackendPath
    timestamp: Timestamp
    headers: dict[str, str]

    @classmethod
    def parse(cls, device: str, fields: Any) -> PromiseRecord:
        """Raises the errors of ObjectRecord.parse()."""
        path, timestamp, headers = fields
        _check_headers(headers)
        return cls(backend_path(f"/{device}{path}", 5, 5), Timestamp.parse(timestamp), headers)


def _check_headers(headers: Any) -> None:
    text = "".join([*headers, *headers.values()])
    if "\0" in text or "\r" in text or "\n" in text or not (text.isascii() or max(text) <= "\xff"):
        raise ValueError("a header has a character that HTTP does not allow")


def record_headers(headers: Iterable[tuple[str, str]]) -> dict[str, str] | None:
    """Returns the headers of a request as a record carries them, or None if only HTTP can express the request."""
    found: dict[str, str] = {}
    for name, value in headers:
        carried = _carried_name(name)
        if carried is None or carried in found:
            return None
        if carried:
            found[carried] = value.strip(" \t")
    return found


@by_name
def _carried_name(name: str) -> str | None:
    """Returns a header's name in a record, "" if records leave it out, and None if they cannot carry it."""
    name = header_name(environ_key(name))
    if name in _LEFT_OUT:
        return ""
    is_unknown = name.startswith("x-backend-") and not name.startswith(_CARRIED_BACKEND)
    return None if is_unknown or name in _NEEDS_HTTP else name


def object_fields(path: str, timestamp: str, order: WriteOrder, crc: int | None, headers: Mapping[str, str]) -> str:
    """Encodes the fields of an object's record."""
    return to_json([path, timestamp, order._value_, crc, headers])


def post_fields(path: str, timestamp: str, order: WriteOrder, headers: Mapping[str, str]) -> str:
    """Encodes the fields of the record of a POST."""
    return to_json([path, timestamp, order._value_, headers])


def commit_fields(path: str, timestamp: str) -> str:
    """Encodes the fields of the record that commits a prepared fragment."""
    return to_json([path, timestamp])


def promise_fields(path: str, timestamp: str, headers: Mapping[str, str]) -> str:
    """Encodes the fields of the record of a PROMISE."""
    return to_json([path, timestamp, headers])


def row_fields(name: str, timestamp: str, policy_index: int, size: int | None, headers: Mapping[str, str]) -> str:
    """Encodes the fields of the row of an object's record. `size` is that of the body, or None for a DELETE."""
    if size is None:
        return to_json([name, timestamp, 0, DELETED_TYPE, DELETED_ETAG, 1, policy_index])
    size, content_type, etag = listing_values(size, headers, headers.get)
    return to_json([name, timestamp, size, text_if_utf8(content_type), text_if_utf8(etag), 0, policy_index])


def row_header(row: ContainerUpdate) -> dict[str, str]:
    """Returns the header with which a server reports a row that its caller must deliver."""
    return {ROW: to_json([*row.item().values()])}


def reported_row(headers: Mapping[str, str]) -> str | None:
    """Returns the encoded fields of the row in a result, or None if it has none.

    They are encoded again, because invalid JSON would break the frame that carries them.
    """
    try:
        return to_json(json.loads(headers[ROW]))
    except KeyError, ValueError, RecursionError:
        return None
