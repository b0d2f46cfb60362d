"""GET and HEAD of an object, from a proxy or a daemon (>) to an object server (<).

    > GET /device/partition/account/container/object
    > Range, If-Match, If-Range, …                            as the client sent them
    > X-Backend-Etag-Is-At: <name>, …                         conditions use the first of these headers that the
                                                              object has, instead of its Etag
    > X-Backend-Ignore-Range-If-Metadata-Present: <name>, …   an object with one of these headers is sent whole
    > X-Backend-Open-Expired: true                            return the object even if it has expired

    < 200, 206, 304, 412, 416; with all stored headers, including system metadata
    < X-Timestamp                                             the last change, as clients see it
    < X-Backend-Timestamp                                     the same, with the offset that daemons may add
    < X-Backend-Data-Timestamp                                that of the body
    < X-Backend-Objstore-Verified: yes                        each byte of the body is verified before it is sent, so
                                                              another replica may continue it if it breaks off

    < 404 with X-Backend-Timestamp                            the object was deleted at that time, or has expired
    < 404 without it                                          there is no record of the name; from a handoff, this
                                                              does not count
    < 503 with X-Backend-Objstore-Damaged                     the drive has lost the object; the timestamps are those
                                                              that it had, and TIMES still reports them

The proxy can thus recognize a copy that is older than a deletion on another replica. core/wire/consistency/times.py
parses the timestamps.
"""

from collections.abc import Mapping, Sequence

from objstore.core.http.headers import is_true
from objstore.core.stubs import STUB, Stub
from objstore.core.timestamp import Timestamp
from objstore.core.wire.header_values import Header
from objstore.core.wire.object_change import is_replicated

ETAG_IS_AT = "x-backend-etag-is-at"
WHOLE_IF_PRESENT = "x-backend-ignore-range-if-metadata-present"
OPEN_EXPIRED = "x-backend-open-expired"
CHANGED, WRITTEN = "x-backend-timestamp", "x-backend-data-timestamp"
VERIFIED = "x-backend-objstore-verified"
VERSIONS = "x-objstore-versions"
"""Lists the fragments that a drive has (fragments.py)."""


def opens_expired(header: Header) -> bool:
    return is_true(header(OPEN_EXPIRED)) or is_replicated(header)


def compared_etag(header: Header, stored: Mapping[str, str], etag: str) -> str:
    """Returns the value that conditions are compared with. `etag` is the object's own."""
    for name in _names(header(ETAG_IS_AT)):
        if value := stored.get(name):
            return value
    stub = Stub.of(stored)
    return etag if stub is None else stub.etag


def ignores_range(header: Header, stored: Mapping[str, str]) -> bool:
    """Returns whether a Range header is ignored. For a stub, the proxy applies it to the body."""
    return STUB in stored or any(name in stored for name in _names(header(WHOLE_IF_PRESENT)))


def add_timestamps(headers: dict[str, str], changed: Timestamp, written: Timestamp) -> None:
    """Adds the timestamps of the object's last change and of its body to the headers of a response."""
    headers["last-modified"] = changed.http_date
    headers["x-timestamp"] = changed.normal
    headers[CHANGED] = changed.internal
    headers[WRITTEN] = written.internal


def not_found_headers(deleted: Timestamp | None) -> dict[str, str]:
    """Returns the headers of a 404. `deleted` is None if there is no record of the name."""
    return {} if deleted is None else {CHANGED: deleted.internal}


def _names(value: str | None) -> Sequence[str]:
    return [item.strip().lower() for item in value.split(",")] if value else ()
