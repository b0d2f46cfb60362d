"""Promises for conditional writes, and the abort of a write. Pure.

PROMISE requests that an object server accept no write before a given one:

    PROMISE /device/partition/account/container/object
    X-Backend-Storage-Policy-Index: 0
    X-Timestamp                                           the timestamp of the planned write
    X-Backend-Data-Timestamp, X-Backend-Timestamp         the version that the proxy read; absent if there was none

    204                                                   promised, for the few seconds set in storage/promises.py
    409  X-Backend-Timestamp                              there is a newer version, or another write holds the promise

The request can also travel as a record (core/wire/write_records.py), which may read the object too (promised_read.py).

With X-Objstore-Withdrawn: yes, the request releases the promise instead. The write itself is a PUT, POST or DELETE with
the same X-Timestamp, and with this header (or footer, in a PUT):

    X-Backend-Objstore-Promised: yes

    412                                                   the object has changed since, or the write arrived too late

A PROMISE without X-Timestamp is only a query, and gets the same response as TIMES (times.py). This response, like the
204 above, lists the unresolved promises, whose writes have neither arrived nor been aborted:

    X-Objstore-Unkept: 1795232188.14071 1795232199.20000+     + means that the write may still arrive

An unconditional write needs no promise. If its proxy can retry it with a new timestamp, it must not be stored below any
later change, as a body would be below a later POST:

    X-Backend-Objstore-Last: yes

    409  X-Backend-Timestamp                              a later change exists or has been promised
    2xx                                                   stored, now or earlier by repair
    (object/consistency/late_writes.py)
    202  X-Backend-Data-Timestamp                         for a POST, promised or not: the body that it applies to

Before the proxy retries such a write, it aborts it with a PROMISE that has the write's X-Timestamp, that header and
X-Objstore-Withdrawn. For a few seconds, the server then neither accepts the write from another replica nor pushes it to
one (object/consistency/aborted_writes.py):

    X-Objstore-To: 3,17,5                                 the IDs of the primaries

    204  X-Objstore-To: 17                                the primaries, in either ring, that got it by a repair push
         X-Objstore-Brought: yes                          another replica has pushed it here, or is doing so
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from objstore.core.http.headers import is_true, title
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import TO, ReplicaTimes, devices_in, timestamp_in
from objstore.core.wire.header_values import Header
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.core.wire.request import POLICY_INDEX, TRANSACTION

PROMISE = "PROMISE"
PROMISED = "x-backend-objstore-promised"
_LAST = "x-backend-objstore-last"
_ABORT = "x-objstore-withdrawn"
_UNRESOLVED = "x-objstore-unkept"
_BROUGHT = "x-objstore-brought"
_HELD = "+"
_PLAIN = frozenset({"Host", title(POLICY_INDEX), title(TRANSACTION)})


class WriteOrder(Enum):
    """How a write is ordered among the other writes of its name. The value is the header that requests this order."""

    BY_DATE = ""
    LAST = title(_LAST)
    PROMISED = title(PROMISED)
    UNIQUE = "X-Backend-Objstore-Unique"
    """BY_DATE for a proxy's PUT, which must not replace a body with the same timestamp. Only servers choose it."""

    @property
    def headers(self) -> list[tuple[str, str]]:
        return [(self._value_, "yes")] if self._value_ else []

    @classmethod
    def of(cls, header: Header) -> WriteOrder:
        if is_true(header(_LAST)):
            return cls.LAST
        return cls.PROMISED if is_true(header(PROMISED)) else cls.BY_DATE


class UnresolvedPromise(NamedTuple):
    """A promised write that has not arrived here, although another server may have it. If is_held, it still can."""

    stamp: Timestamp
    is_held: bool

    @classmethod
    def all_in(cls, headers: Mapping[str, str]) -> list[UnresolvedPromise]:
        """Returns the unresolved promises that a response lists."""
        return [
            cls(timestamp_in({_UNRESOLVED: word.removesuffix(_HELD)}, _UNRESOLVED), word.endswith(_HELD))
            for word in headers.get(_UNRESOLVED, "").split()
        ]

    def is_open(self, copy: ReplicaTimes) -> bool:
        """Returns whether the promised write would change a replica with this version."""
        return self.stamp > copy.data and self.stamp != copy.touched


class WritePropagation(NamedTuple):
    """A server's record of how a write has propagated.

    was_brought: Whether the server received the write from another replica.
    given: The IDs of the drives to which it pushed the write.
    """

    was_brought: bool = False
    given: frozenset[int] = frozenset()

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> WritePropagation:
        """Parses the response to an abort."""
        return cls(is_true(headers.get(_BROUGHT)), frozenset(devices_in(headers.get(TO))))

    def headers(self) -> dict[str, str]:
        return {TO: ",".join(map(str, sorted(self.given))), **({_BROUGHT: "yes"} if self.was_brought else {})}


def unresolved_headers(unkept: Iterable[UnresolvedPromise]) -> dict[str, str]:
    text = " ".join(each.stamp.internal + _HELD * each.is_held for each in unkept)
    return {_UNRESOLVED: text} if text else {}


def plain_headers(headers: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Returns those headers of an object request that a PROMISE carries too."""
    return [item for item in headers if item[0] in _PLAIN]


def promise_headers(stamp: Timestamp, seen: ReplicaTimes) -> Sequence[tuple[str, str]]:
    found = [("X-Timestamp", stamp.internal)]
    if seen.is_known:
        found += [(title(WRITTEN), seen.data.internal), (title(CHANGED), seen.touched.internal)]
    return found


def release_headers(stamp: Timestamp) -> Sequence[tuple[str, str]]:
    return [("X-Timestamp", stamp.internal), (title(_ABORT), "yes")]


def abort_headers(stamp: Timestamp, primaries: Iterable[int]) -> Sequence[tuple[str, str]]:
    """Returns the headers that abort an unconditional write."""
    return [*release_headers(stamp), *WriteOrder.LAST.headers, (title(TO), ",".join(map(str, primaries)))]


def is_abort(header: Header) -> bool:
    return is_true(header(_ABORT))


def observed_timestamps(header: Header) -> tuple[Timestamp, Timestamp]:
    """Returns the timestamps of the body and of the last change that the proxy read."""
    found = {name: header(name) or "" for name in (WRITTEN, CHANGED)}
    return timestamp_in(found, WRITTEN), timestamp_in(found, CHANGED)
