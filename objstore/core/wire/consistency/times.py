"""The versions of replicas, and read repair. Pure.

TIMES queries the timestamps of an object server's copy without opening it:

    TIMES /device/partition/account/container/object
    X-Backend-Storage-Policy-Index: 0

    200  X-Backend-Data-Timestamp, X-Backend-Timestamp    the timestamps of the body and of the last change of any kind
    404  X-Backend-Timestamp                              the time of deletion; absent if there is no record of the name

GET and HEAD return the same headers, so one parser serves all three. A frequent caller sends its queries as lines on
one connection that all its reads share (http/protocol/lines.py; PROTOCOL):

    0 /device/partition/account/container/object          the policy and the path
    200 3,17,5 1795232188.14071 1795232180.00000          the status, the primaries (see below) or -, the timestamps

On an erasure-coded policy, the line ends with = and the value of X-Objstore-Versions (core/wire/fragments.py). For
a whole key, @ and its head follow (core/wire/entries.py).

A stale replica (backend/consistency/sync_state.py) marks all of these responses, and those below. The data that it has
is valid, but the absence of data proves nothing:

    X-Objstore-Vote: no                                   on a line: 203 instead of 200, and 410 instead of 404

A server that has a ring also lists the primaries in that ring, here and in its responses to writes
(backend/consistency/in_sync_replicas.py):

    X-Backend-Objstore-Primaries: 3,17,5,r3               drive IDs, and the number of primaries that the caller needs

For a short time after a ring has begun to move a replica, the list includes its source. If the ring has added one, the
number stays that of the previous ring for as long (ring/reload.py).

An account or container server reports a digest of its database:

    TIMES /device/partition/account[/container]
    X-Backend-Objstore-Holder: 17                         takes a lease, as with HEAD (lease.py)

    200  X-Objstore-Digest: <state>-<rows>                the status is 404 if it is deleted or never existed
         X-Objstore-Latest                                the latest timestamp of a PUT, a DELETE or a metadata item

A GET or HEAD with X-Backend-Objstore-Digest: yes gets the digest too. With the value no, it gets only the sync state
and the primaries. The listing of a large container or a shard also has a digest of its state and its page:

    X-Objstore-Page-Digest                                with X-Backend-Objstore-Page-Digest: only, there is no body

SPREAD is a repair push. The server sends its data to other drives of the ring at once, as replication would:

    SPREAD /device/partition/account[/container[/object]]
    X-Backend-Storage-Policy-Index: 0                     for an object
    X-Objstore-To: 3,17                                   drive IDs

    200  X-Objstore-To: 3                                 the drives that now have all of this data, or newer data

A server that supports all of this announces it in its response to OPTIONS:

    X-Objstore-Consistency: strong
"""

import hashlib
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import NamedTuple

from objstore.core.http.headers import title
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp
from objstore.core.wire.entries import KEY_HEAD
from objstore.core.wire.object_read import CHANGED, VERSIONS, WRITTEN
from objstore.core.wire.request import POLICY_INDEX

TIMES, SPREAD = "TIMES", "SPREAD"
PROTOCOL = "objstore-times/2"
TO = "x-objstore-to"
URGENT = "x-objstore-urgent"
"""With this header, a database's SPREAD gets 202 if the push would be long. It then continues in the background."""
EXHAUSTIVE = "x-objstore-exhaustive"
"""With this header, a database's SPREAD also pushes the rows that have changed while it was running."""
DIGEST = "x-objstore-digest"
LATEST = "x-objstore-latest"
WANTS_DIGEST = "x-backend-objstore-digest"
PAGE_DIGEST = "x-objstore-page-digest"
WANTS_PAGE_DIGEST = "x-backend-objstore-page-digest"
STALE = "x-objstore-vote"
CONSISTENCY = "x-objstore-consistency"
STRONG, AVAILABLE = "strong", "available"
STALE_HEADERS = {STALE: "no"}
PRIMARIES = "x-backend-objstore-primaries"


class ReplicaTimes(NamedTuple):
    """The version of a replica. Both timestamps are ZERO if it has no record of the name.

    data: The timestamp of its body, or of its deletion.
    touched: The timestamp of its last change of any kind.
    """

    data: Timestamp
    touched: Timestamp
    is_there: bool

    @classmethod
    def of(cls, is_there: bool, headers: Mapping[str, str]) -> ReplicaTimes:
        """Parses the response to a GET, HEAD or TIMES."""
        touched = timestamp_in(headers, CHANGED)
        return cls(timestamp_in(headers, WRITTEN) if is_there else touched, touched, is_there)

    @property
    def is_known(self) -> bool:
        return self.touched.is_set()

    def covers(self, other: ReplicaTimes) -> bool:
        """Returns whether this replica has everything that the other has, or something later."""
        return self.data >= other.data and (self.touched >= other.touched or not self.is_there)

    def joined(self, other: ReplicaTimes) -> ReplicaTimes:
        """Returns this replica's version after it has received everything that the other has."""
        if self.data == other.data:
            return max(self, other, key=lambda times: times.touched)
        newer, older = (self, other) if self.data > other.data else (other, self)
        return newer if not newer.is_there else newer._replace(touched=max(newer.touched, older.touched))


NOTHING = ReplicaTimes(ZERO, ZERO, False)


class DatabaseDigest(NamedTuple):
    """The digest of a database. Both fields are "" if there is no database.

    state: Covers the PUT and DELETE timestamps and the metadata.
    rows: Covers the listed rows.
    """

    state: str
    rows: str

    @classmethod
    def parse(cls, text: str | None) -> DatabaseDigest | None:
        """Parses the header value. Returns None if the response has no digest."""
        if text is None:
            return None
        state, _, rows = text.partition("-")
        return cls(state, rows)

    def __str__(self) -> str:
        return f"{self.state}-{self.rows}"

    def has_all_of(self, other: DatabaseDigest, with_rows: bool) -> bool:
        """Returns whether this replica lacks nothing of the other, because they are equal or the other has no database.

        with_rows: Compares the listed rows too.
        """
        return other == NO_DATABASE or (self == other if with_rows else self.state == other.state)


NO_DATABASE = DatabaseDigest("", "")


def page_digest(digest: str, page: bytes) -> str:
    """Returns a value that is equal for replicas that differ at most in rows outside this page of their listings."""
    return f"{digest.partition('-')[0]}-{hashlib.md5(page, usedforsecurity=False).hexdigest()}"


_POLICY = title(POLICY_INDEX)
_TIMESTAMPS = (CHANGED, WRITTEN)
_STALE_LINE_STATUS = {200: 203, 404: 410}
_STATUS_OF_STALE_LINE = {str(on_line): status for status, on_line in _STALE_LINE_STATUS.items()}


def request_line(target: str, headers: Iterable[tuple[str, str]]) -> str:
    """Returns the line for a TIMES request about an object."""
    for name, value in headers:
        if name == _POLICY:
            return f"{value} {target}"
    return f"0 {target}"


def response_line(status: int, headers: Mapping[str, str]) -> str:
    if STALE in headers:
        status = _STALE_LINE_STATUS.get(status, status)
    timestamps = [headers[name] for name in _TIMESTAMPS if name in headers]
    line = " ".join([str(status), headers.get(PRIMARIES, "-"), *timestamps])
    line = f"{line}={headers[VERSIONS]}" if VERSIONS in headers else line
    return f"{line}@{headers[KEY_HEAD]}" if KEY_HEAD in headers else line


def parse_response(line: str) -> tuple[int, dict[str, str]]:
    """Parses a response line into its status and headers. Raises ValueError."""
    line, _, key_head = line.partition("@")
    line, _, versions = line.partition("=")
    status, *values = line.split(" ")
    if not 1 <= len(values) <= 1 + len(_TIMESTAMPS) or len(status) != 3:
        raise ValueError(f"invalid response to {TIMES}: {line[:80]!r}")
    primaries, *timestamps = values
    headers = dict(zip(_TIMESTAMPS, timestamps, strict=False))
    if versions:
        headers[VERSIONS] = versions
    if key_head:
        headers[KEY_HEAD] = key_head
    if primaries != "-":
        headers[PRIMARIES] = primaries
    if status in _STATUS_OF_STALE_LINE:
        return _STATUS_OF_STALE_LINE[status], headers | STALE_HEADERS
    return int(status), headers


def devices_in(text: str | None) -> list[int]:
    """Parses a list of drive IDs, as in X-Objstore-To, and skips invalid items."""
    return [int(each) for each in (text or "").split(",") if each.isascii() and each.isdigit() and len(each) < 10]


def primaries_header(primaries: Iterable[int], required: int = 0) -> dict[str, str]:
    """Returns the header that lists these drives as the primaries. A caller's ring must have `required` primaries."""
    listed = ",".join(map(str, primaries))
    return {PRIMARIES: f"{listed},r{required}" if required else listed}


@lru_cache(maxsize=4096)
def required_primaries_in(text: str) -> int:
    """Returns the number of primaries that the header requires of the caller, or 0 if it states none."""
    return max(devices_in(text.partition(",r")[2]), default=0)


@lru_cache(maxsize=4096)
def primaries_in(text: str) -> frozenset[int]:
    return frozenset(devices_in(text))


def timestamp_in(headers: Mapping[str, str], name: str) -> Timestamp:
    """Returns the timestamp in a header, or ZERO if it is missing or invalid."""
    text = headers.get(name)
    return _parsed(text) if text else ZERO


@lru_cache(maxsize=256)
def _parsed(text: str) -> Timestamp:
    """The result is cached, because the responses to one read repeat the same few timestamps."""
    try:
        return Timestamp.parse(text)
    except InvalidTimestamp:
        return ZERO
