"""The row of an object in its container's listing, which the process that changed the object sends to a container
server.

    PUT or DELETE /device/partition/account/container/object     one row, without a body
        X-Timestamp                 the timestamp of the object's data or of its tombstone
        X-Size, X-Content-Type, X-Etag                           only in a PUT
        X-Content-Type-Timestamp, X-Meta-Timestamp               in the PUT that follows a POST to the object
        X-Backend-Storage-Policy-Index                           the policy in which the object is stored
    201, 204; 404 if there is no such database; 301 if the row belongs to a shard (see Redirect)

    UPDATE /device/partition/account/container                   several rows of one policy, stored atomically
        a JSON list of rows with the columns of the container's table
    202; there are no redirects, so a sharded container stores the rows and forwards them later

The object server sends the row before it responds to the change. It saves a row that it cannot send on disk as an async
pending, which the object-updater sends later. Rows of the system's queues have no object, and the process that queues
them sends them.
"""

import json
from collections.abc import Mapping, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.entries import listed_type
from objstore.core.errors import BadRequest, InvalidName
from objstore.core.http.headers import is_true
from objstore.core.imported_ids import ID_PARAMETER, IMPORTED_ID
from objstore.core.info import ADMITTED
from objstore.core.names import quoted, text_of
from objstore.core.row_etag import with_parameters
from objstore.core.timestamp import InvalidTimestamp, Timestamp, encode
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_ETAG, OBJECT_LENGTH
from objstore.core.wire.header_values import Header, count, number, required, time
from objstore.core.wire.request import POLICY_INDEX, USES_RESERVE

DELETED_TYPE, DELETED_ETAG = "application/deleted", "noetag"
EMPTY_ETAG = "d41d8cd98f00b204e9800998ecf8427e"
"""The ETag of a row without an object: the MD5 of the empty string."""

UNSHARDED = frozenset({"", "unsharded"})
"""The sharding states of a container that holds all its rows. "" stands for a state that is not stated."""


class OriginatingRequest(NamedTuple):
    """The request that changed the object, for the logs of container servers.

    uses_reserve: Whether it is part of a deletion, so that its row may use a drive's reserve.
    """

    transaction_id: str = ""
    referer: str = ""
    uses_reserve: bool = False


class ContainerUpdate(NamedTuple):
    """The row of one object.

    op: PUT or DELETE.
    account, container, obj: The name of the object.
    timestamp: The timestamp of the data or of the tombstone.
    content_type: A WSGI string.
    content_type_timestamp, meta_timestamp: Set if the row results from a POST.
    admitted: The object's ADMITTED, if it has one. An async pending keeps it, and container servers ignore it.
    """

    op: str
    account: str
    container: str
    obj: str
    policy_index: int
    timestamp: Timestamp
    size: int = 0
    content_type: str = DELETED_TYPE
    etag: str = DELETED_ETAG
    content_type_timestamp: Timestamp | None = None
    meta_timestamp: Timestamp | None = None
    cause: OriginatingRequest = OriginatingRequest()
    admitted: str = ""

    @property
    def is_delete(self) -> bool:
        return self.op == "DELETE"

    @property
    def changed_at(self) -> Timestamp:
        """The timestamp that orders the updates of one name: that of the metadata, or else that of the data."""
        return self.meta_timestamp or self.timestamp

    def headers(self) -> dict[str, str]:
        """Returns the headers of a request that carries only this row."""
        result = {"x-timestamp": self.timestamp.internal}
        if not self.is_delete:
            result["x-size"] = str(self.size)
            result["x-content-type"] = self.content_type
            result["x-etag"] = self.etag
            if self.content_type_timestamp is not None:
                result["x-content-type-timestamp"] = self.content_type_timestamp.internal
            if self.meta_timestamp is not None:
                result["x-meta-timestamp"] = self.meta_timestamp.internal
        if self.admitted:
            result[ADMITTED] = self.admitted
        if self.cause.transaction_id:
            result["x-trans-id"] = self.cause.transaction_id
        if self.cause.referer:
            result["referer"] = self.cause.referer
        if self.cause.uses_reserve:
            result[USES_RESERVE] = "yes"
        result[POLICY_INDEX] = str(self.policy_index)
        return result

    def item(self) -> dict[str, object]:
        """Returns this row as an item of an UPDATE: a row of the container's table without ROWID."""
        typed_at = self.content_type_timestamp or self.timestamp
        is_delete = self.is_delete
        return {
            "name": self.obj,
            "created_at": encode(self.timestamp, typed_at, self.meta_timestamp or typed_at),
            "size": 0 if is_delete else self.size,
            "content_type": DELETED_TYPE if is_delete else text_if_utf8(self.content_type),
            "etag": DELETED_ETAG if is_delete else text_if_utf8(self.etag),
            "deleted": int(is_delete),
            "storage_policy_index": self.policy_index,
        }


def update_request(updates: Sequence[ContainerUpdate]) -> tuple[dict[str, str], bytes]:
    """Returns the headers and body of an UPDATE with these rows, which must share a container and a policy."""
    first = updates[0]
    headers = {
        "content-type": "application/json",
        # If the request creates the container, it gets the timestamp of the newest row.
        "x-timestamp": max(update.timestamp for update in updates).internal,
        POLICY_INDEX: str(first.policy_index),
    }
    if first.cause.transaction_id:
        headers["x-trans-id"] = first.cause.transaction_id
    if all(update.is_delete or update.cause.uses_reserve for update in updates):
        headers[USES_RESERVE] = "yes"
    return headers, json.dumps([update.item() for update in updates]).encode()


def decode(op: str, names: tuple[str, str, str], header: Header, policy_index: int) -> ContainerUpdate:
    """Parses the row that headers() encoded. Raises BadRequest.

    names: The account, container and object.
    policy_index: The policy, as the receiver has interpreted its header.
    """
    timestamp = time("x-timestamp", required(header, "x-timestamp"))
    cause = OriginatingRequest(header("x-trans-id") or "", header("referer") or "", bool(header(USES_RESERVE)))
    if op == "DELETE":
        return ContainerUpdate(op, *names, policy_index, timestamp, cause=cause)
    size = number("x-size", required(header, "x-size"))
    if size < 0:
        raise BadRequest(f"x-size {size} is not a number of bytes")
    return ContainerUpdate(
        op, *names, policy_index, timestamp,
        size, required(header, "x-content-type"), required(header, "x-etag"),
        _time(header, "x-content-type-timestamp"), _time(header, "x-meta-timestamp"), cause,
    )  # fmt: skip


KEPT_OVERRIDE = "x-object-sysmeta-container-update-override-"
SENT_OVERRIDE = "x-backend-container-update-override-"
"""The prefixes of PUT headers and footers that override the size, content type or ETag in the row.

Encrypted objects, symlinks and large objects use them. KEPT_OVERRIDE is stored with the object and takes precedence
over SENT_OVERRIDE.
"""
ROW_ETAG = f"{KEPT_OVERRIDE}etag"


def listing_values(size: int, stored: Mapping[str, str], sent: Header = lambda name: None) -> tuple[int, str, str]:
    """Returns the size, content type and ETag for an object's row.

    size: The size of the object's data. The row of a fragment has the size and ETag of the whole object instead.
    stored: The object's stored headers.
    sent: The headers of its PUT.
    """
    own_etag = stored.get("etag", "")
    if FRAGMENT_INDEX in stored:
        size, own_etag = count(stored, OBJECT_LENGTH), stored.get(OBJECT_ETAG, "")
    size_text, content_type, etag = [
        sent(SENT_OVERRIDE + name) if (kept := stored.get(KEPT_OVERRIDE + name)) is None else kept
        for name in ("size", "content-type", "etag")
    ]
    if etag is None:
        etag = own_etag
    if IMPORTED_ID in stored:  # It follows an encrypted ETag in clear text, so that the database can index it.
        etag = with_parameters(etag, {ID_PARAMETER: stored[IMPORTED_ID]})
    return (
        int(size_text) if size_text is not None and size_text.isascii() and size_text.isdigit() else size,
        listed_type(stored.get("content-type", "") if content_type is None else content_type, stored),
        etag,
    )


class Redirect(NamedTuple):
    """The 301 response to a row that belongs to a shard of the container.

    Only a sender of ACCEPTS_REDIRECT is redirected. From other senders, the container accepts the row and moves it to
    the shard later.

    container_path: The shard, as account/container.
    timestamp: Orders several redirects; the newest applies.
    """

    container_path: str
    timestamp: Timestamp


ACCEPTS_REDIRECT = {"x-backend-accept-redirect": "true"}


def accepts_redirect(header: Header) -> bool:
    return is_true(header("x-backend-accept-redirect"))


def redirect_headers(redirect: Redirect, obj: str) -> dict[str, str]:
    """Returns the headers of the response."""
    location = quoted(f"/{redirect.container_path}/{obj}")
    return {"location": location, "x-backend-redirect-timestamp": redirect.timestamp.internal}


def redirect_of(headers: Mapping[str, str]) -> Redirect | None:
    """Parses a redirect. Returns None if it is invalid, in which case the row stays where it is."""
    try:
        path = unquote(headers.get("location", ""), errors="strict")
        timestamp = Timestamp.parse(headers.get("x-backend-redirect-timestamp", ""))
    except UnicodeError, InvalidTimestamp:
        return None
    parts = path.split("/", 3)
    if len(parts) != 4 or parts[0] or not all(parts[1:]):
        return None
    return Redirect(f"{parts[1]}/{parts[2]}", timestamp)


def _time(header: Header, name: str) -> Timestamp | None:
    text = header(name)
    return None if text is None else time(name, text)


def text_if_utf8(wsgi_text: str) -> str:
    """Decodes a WSGI string as UTF-8. Invalid bytes leave it unchanged, because they must not make a row fail."""
    try:
        return text_of(wsgi_text)
    except InvalidName:
        return wsgi_text
