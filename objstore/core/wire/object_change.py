"""POST and DELETE of an object, from a proxy or a daemon (>) to an object server (<).

Some of these headers also apply to PUT (object_put.py).

    > X-Timestamp                                   the time of the change; the latest wins, in any order of arrival
    > X-Delete-At: <seconds>                        PUT, POST: the object's expiry time
    > X-If-Delete-At: <seconds>                     DELETE: only if the object has this expiry time; otherwise 412
    > X-Object-Transient-Sysmeta-Objstore-Read-At   POST: the timestamp, without offset, of the body whose metadata it
                                                    repeats; 409 if the stored body is later
    > X-Backend-Clean-Expiring-Object-Queue: f      leave the queue entry of an old X-Delete-At to other servers;
                                                    without it, this server removes the entry (expiry_queue.py)
    > X-Backend-Replication: true                   a replicated copy: no rows are sent, and it may have expired
    > X-Backend-Replication-Headers: <name> …       with it: headers to store even if the server does not allow them

    < POST: 202, 404, 409
    < DELETE: 204; 404 if there was no object, although the tombstone is written; 409
    < X-Backend-Timestamp                           the current timestamp; with 409, it is later than the request's
    < X-Backend-Content-Type                        the object's content type
    < X-Backend-Objstore-Replaced-Upload: <id>      PUT, DELETE: the multipart upload that created the replaced object

update_targets.py describes where the rows of a change are sent.
"""

from collections.abc import Mapping

from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true
from objstore.core.info import ADMITTED
from objstore.core.stubs import STUB
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import UPLOAD_ID
from objstore.core.version_names import LINK_TARGET, is_deleted
from objstore.core.wire.entries import REMOVED_MARKER
from objstore.core.wire.header_values import Header
from objstore.core.wire.stubs import REPLACED_STUB

CLEANS_QUEUE = "x-backend-clean-expiring-object-queue"
REPLICATION = "x-backend-replication"
TYPE = "x-backend-content-type"
REPLICATED_HEADERS = "x-backend-replication-headers"
REPLACED_UPLOAD = "x-backend-objstore-replaced-upload"
READ_AT = "x-object-transient-sysmeta-objstore-read-at"
READ_VERSION = "x-backend-objstore-read-version"
"""The version id that the same read has returned. The POST gets 409 if another version is current by now."""
ON_QUORUM = "x-backend-objstore-on-quorum"
"""In the proxy's response to a POST: a quorum has stored it, so no later conditional write misses it."""
OF_LATER_CONTAINER = "The object belongs to a container that has replaced the one of this request."


def is_replicated(header: Header) -> bool:
    return is_true(header(REPLICATION))


def is_from_deleted_container(header: Header, stored: Mapping[str, str]) -> bool:
    """Returns whether a stored object belongs to a successor of the container that has admitted a write."""
    deleted = stored.get(ADMITTED, "").partition(" ")[2]
    return bool(deleted) and "" < (header(ADMITTED) or "") < deleted and not is_replicated(header)


def cleans_queue(header: Header) -> bool:
    value = header(CLEANS_QUEUE)
    return value is None or is_true(value)


def is_replaced_since_read(header: Header, written: Timestamp, stored: Mapping[str, str]) -> bool:
    """Returns whether a POST repeats the metadata of an earlier body than the stored one.

    The timestamp of a symlink does not count, because a read reports that of its target.
    """
    read_at = header(READ_AT)
    return read_at is not None and written.normal > read_at and LINK_TARGET not in stored


def replacement_headers(replaced: Mapping[str, str]) -> dict[str, str]:
    """Returns the response headers of a write that replaces an object with these stored headers."""
    if is_deleted(replaced.get("content-type", "")):
        return {REMOVED_MARKER: "yes"}
    if STUB in replaced:  # A manifest is never a stub.
        return {REPLACED_STUB: replaced[STUB]}
    return {REPLACED_UPLOAD: replaced[UPLOAD_ID]} if UPLOAD_ID in replaced else {}


def expiration(at: Timestamp, *, is_unconditional: bool = False) -> dict[str, str]:
    """Returns the headers for the DELETE of an object that expired at this time. The expirer removes the entry
    itself."""
    headers = {"x-timestamp": at.normal, CLEANS_QUEUE: "no"}
    if not is_unconditional:
        headers["x-if-delete-at"] = at.normal
    return headers


def if_delete_at(header: Header) -> int | None:
    """Returns the required expiry time in seconds, or None if there is no such condition. Raises BadRequest."""
    text = header("x-if-delete-at")
    if text is None:
        return None
    # The expirer sends the value with decimals.
    seconds, _, decimals = text.partition(".")
    if not (text.isascii() and seconds.isdigit() and (not decimals or decimals.isdigit())):
        raise BadRequest("Bad X-If-Delete-At header value")
    return int(seconds)
