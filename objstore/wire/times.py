"""How new the copies of something are, and making them level. Ours alone: other servers answer 405. Pure.

TIMES asks an object server how new its copy is, without opening it:

    TIMES /device/partition/account/container/object
    X-Backend-Storage-Policy-Index: 0

    200  X-Backend-Data-Timestamp, X-Backend-Timestamp    of the body, and of the last change of any kind
    404  X-Backend-Timestamp                              it was deleted then; without it: nothing is known of the name

These are the headers that a GET or HEAD has, too, so that one reading serves all three. Who asks often does so by lines
on a connection that all of his reads share (http/lines.py; PROTOCOL):

    0 /device/partition/account/container/object          policy and path
    200 3,17,5 1795232188.14071 1795232180.00000          status, primaries (below; or -), the values of those headers

A copy that may have lost what it acknowledged (runtime/votes.py) says so with any of these answers, and with those
below. What it holds is true; that it holds no more means nothing:

    X-Objstore-Vote: no                                   by a line: 203 in place of 200, and 410 in place of 404

A server that has a ring also says who the primaries are by it, here and in answers to writes (proxy/voters.py):

    X-Backend-Objstore-Primaries: 3,17,5                  ids of devices

For a short time after a ring has begun to move a replica, they include its source (ring/reload.py).

An account or container server says what its database holds:

    TIMES /device/partition/account[/container]
    X-Backend-Objstore-Holder: 17                         a lease, as with HEAD (lease.py)

    200  X-Objstore-Digest: <what it is>-<what it lists>  404 where it is deleted, or was never there
         X-Objstore-Latest                                the last date of a PUT, a DELETE or an item of metadata

A GET or HEAD that asks with X-Backend-Objstore-Digest: yes is answered with the digest, too.

SPREAD has a server bring its copy to others of the ring, as replication does, and at once:

    SPREAD /device/partition/account[/container[/object]]
    X-Backend-Storage-Policy-Index: 0                     of an object
    X-Objstore-To: 3,17                                   ids of devices

    200  X-Objstore-To: 3                                 those that have now all that this copy has, or newer

A server that does all this says so in its answer to OPTIONS:

    X-Objstore-Consistency: strong
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import NamedTuple

from objstore.core.errors import InvalidTimestamp
from objstore.core.headers import title
from objstore.core.timestamp import ZERO, Timestamp
from objstore.wire.object_read import CHANGED, WRITTEN
from objstore.wire.request import POLICY_INDEX

TIMES, SPREAD = "TIMES", "SPREAD"
PROTOCOL = "objstore-times/2"
TO = "x-objstore-to"
DIGEST = "x-objstore-digest"
LATEST = "x-objstore-latest"
WANTS_DIGEST = "x-backend-objstore-digest"
VOTE = "x-objstore-vote"
CONSISTENCY = "x-objstore-consistency"
STRONG, AVAILABLE = "strong", "available"
NO_VOTE = {VOTE: "no"}
PRIMARIES = "x-backend-objstore-primaries"


class Times(NamedTuple):
    """How new a copy is. data: of its body, or when it was deleted; touched: of its last change of any kind. Both ZERO
    where nothing is known of the name."""

    data: Timestamp
    touched: Timestamp
    is_there: bool

    @classmethod
    def of(cls, is_there: bool, headers: Mapping[str, str]) -> Times:
        """Of an answer to GET, HEAD or TIMES."""
        touched = timestamp_in(headers, CHANGED)
        return cls(timestamp_in(headers, WRITTEN) if is_there else touched, touched, is_there)

    @property
    def is_known(self) -> bool:
        return self.touched.is_set()

    def covers(self, other: Times) -> bool:
        """Whether this copy has all that the other one has, or what came after it."""
        return self.data >= other.data and (self.touched >= other.touched or not self.is_there)

    def joined(self, other: Times) -> Times:
        """Of a copy that gets what another one has."""
        if self.data == other.data:
            return max(self, other, key=lambda times: times.touched)
        newer, older = (self, other) if self.data > other.data else (other, self)
        return newer if not newer.is_there else newer._replace(touched=max(newer.touched, older.touched))


NOTHING = Times(ZERO, ZERO, False)


class Digest(NamedTuple):
    """Of a database. state: what the account or container is: when it was put and deleted, its metadata. rows: what it
    lists. Both "" where there is no database."""

    state: str
    rows: str

    @classmethod
    def parse(cls, text: str | None) -> Digest | None:
        """None for an answer that does not say."""
        if text is None:
            return None
        state, _, rows = text.partition("-")
        return cls(state, rows)

    def __str__(self) -> str:
        return f"{self.state}-{self.rows}"

    def has_all_of(self, other: Digest, with_rows: bool) -> bool:
        """Whether a copy with this digest lacks nothing of one with the other: it has just the same, or there is none.
        with_rows: what is listed counts."""
        return other == NO_DATABASE or (self == other if with_rows else self.state == other.state)


NO_DATABASE = Digest("", "")


_POLICY = title(POLICY_INDEX)
_ANSWERED = (CHANGED, WRITTEN)
_WITHOUT_VOTE = {200: 203, 404: 410}
_WITH_VOTE = {str(on_line): status for status, on_line in _WITHOUT_VOTE.items()}


def question_line(target: str, headers: Iterable[tuple[str, str]]) -> str:
    """Of a request of TIMES for an object."""
    for name, value in headers:
        if name == _POLICY:
            return f"{value} {target}"
    return f"0 {target}"


def answer_line(status: int, headers: Mapping[str, str]) -> str:
    if VOTE in headers:
        status = _WITHOUT_VOTE.get(status, status)
    dates = [headers[name] for name in _ANSWERED if name in headers]
    return " ".join([str(status), headers.get(PRIMARIES, "-"), *dates])


def parse_answer(line: str) -> tuple[int, dict[str, str]]:
    """(status, headers). Raises ValueError."""
    status, *values = line.split(" ")
    if not 1 <= len(values) <= 1 + len(_ANSWERED) or len(status) != 3:
        raise ValueError(f"no answer to {TIMES}: {line[:80]!r}")
    primaries, *dates = values
    headers = dict(zip(_ANSWERED, dates, strict=False))
    if primaries != "-":
        headers[PRIMARIES] = primaries
    if status in _WITH_VOTE:
        return _WITH_VOTE[status], headers | NO_VOTE
    return int(status), headers


def devices_in(text: str | None) -> list[int]:
    """The ids of X-Objstore-To; what is none is left out."""
    return [int(each) for each in (text or "").split(",") if each.isascii() and each.isdigit() and len(each) < 10]


def naming(primaries: Iterable[int]) -> dict[str, str]:
    """The header that names these devices as the primaries."""
    return {PRIMARIES: ",".join(map(str, primaries))}


@lru_cache(maxsize=4096)
def primaries_in(text: str) -> frozenset[int]:
    return frozenset(devices_in(text))


def timestamp_in(headers: Mapping[str, str], name: str) -> Timestamp:
    """ZERO where there is none, or one that cannot be read."""
    text = headers.get(name)
    if not text:
        return ZERO
    try:
        return Timestamp.parse(text)
    except InvalidTimestamp:
        return ZERO
