"""The row of a container in its account, which a container server or the container-updater sends to an account server.

    PUT /device/partition/account/container
        X-Put-Timestamp, X-Delete-Timestamp    the container's timestamps; 0 means never
        X-Object-Count, X-Bytes-Used           0 for a shard, because its root reports the totals
        X-Backend-Storage-Policy-Index
        X-Account-Override-Deleted: yes        store the row even if the account is deleted
    201; 204 if the container is deleted; 404 if the account does not exist

A container server sends the row while it handles a PUT or DELETE of the container, to the servers named in that request
(update_targets.py). It sends it again later when the counts have changed, and the updater repeats unacknowledged
updates.

One request can also store the rows of many containers, even if the account is deleted:

    ROWS /device/partition/account
        {container: {header: value, …}, …}     JSON, with the first five headers above in lower case
    202; 404 if the account does not exist
"""

import json
from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true
from objstore.core.wire.header_values import Header, number, required, time
from objstore.core.wire.request import POLICY_INDEX

OVERRIDE_DELETED = "x-account-override-deleted"
MANY = "ROWS"
MANY_BYTES_MAX = 1 << 20


class AccountUpdate(NamedTuple):
    """A container's row. Timestamps are text as in the container's database, where "0" means never."""

    put_timestamp: str
    delete_timestamp: str
    object_count: int
    bytes_used: int
    policy_index: int = 0

    def headers(self) -> dict[str, str]:
        return {
            "x-put-timestamp": self.put_timestamp,
            "x-delete-timestamp": self.delete_timestamp,
            "x-object-count": str(self.object_count),
            "x-bytes-used": str(self.bytes_used),
            POLICY_INDEX: str(self.policy_index),
        }


def decode(header: Header) -> AccountUpdate:
    """Parses the row from request headers. Raises BadRequest."""
    return AccountUpdate(
        _stored_time(header, "x-put-timestamp"),
        _stored_time(header, "x-delete-timestamp"),
        number("x-object-count", required(header, "x-object-count")),
        number("x-bytes-used", required(header, "x-bytes-used")),
        number(POLICY_INDEX, header(POLICY_INDEX) or "0"),
    )


def encode_many(updates: Mapping[str, AccountUpdate]) -> bytes:
    return json.dumps({container: update.headers() for container, update in updates.items()}).encode()


def decode_many(body: bytes) -> dict[str, AccountUpdate]:
    """Parses the rows of a ROWS request, by container. Raises BadRequest."""
    try:
        found = json.loads(body)
        if all(name.encode() and all(type(each) is str for each in row.values()) for name, row in found.items()):
            return {name: decode(row.get) for name, row in found.items()}
    except ValueError, AttributeError, RecursionError:
        pass
    raise BadRequest("Invalid JSON: expected the headers of each container's row")


def overrides_deleted(header: Header) -> bool:
    return is_true(header(OVERRIDE_DELETED))


def _stored_time(header: Header, name: str) -> str:
    """Returns a timestamp in its stored form. An unset one stays "0", which sorts before all others."""
    text = required(header, name)
    return text if text == "0" else time(name, text).internal
