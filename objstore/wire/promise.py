"""Writes that are stored only while an object is as it was seen. Ours alone: other servers answer 405. Pure.

PROMISE asks an object server to let nothing come before a write:

    PROMISE /device/partition/account/container/object
    X-Backend-Storage-Policy-Index: 0
    X-Timestamp                                           of the write that is to come
    X-Backend-Data-Timestamp, X-Backend-Timestamp         of the object as it was seen; without them: there was none

    204                                                   promised, for the few seconds that storage/promises.py says
    409  X-Backend-Timestamp                              there is something newer, or another write was promised first

With X-Objstore-Withdrawn: yes the write will not come. The write itself is a PUT, POST or DELETE with the same
X-Timestamp, and with this in its headers, or in the footers of a PUT:

    X-Backend-Objstore-Promised: yes

    412                                                   the object has changed since, or the write came too late

Without X-Timestamp nothing is promised. The answer is that to TIMES (times.py); it names the writes that were promised
and have neither come nor been withdrawn, as the 204 above does:

    X-Objstore-Unkept: 1795232188.14071 1795232199.20000+     with +: it may still come

A write without a condition needs no promise. Where its proxy can date it again, it must not come to lie below anything
later, as a body does below a later POST:

    X-Backend-Objstore-Last: yes

    409  X-Backend-Timestamp                              something later is there, or was promised
    2xx                                                   stored; or another copy had brought it (object/late_writes.py)
    202  X-Backend-Data-Timestamp                         a POST, also one that was promised: the body that it is about

Before such a write is dated again it is withdrawn, by a PROMISE with its X-Timestamp, that header and
X-Objstore-Withdrawn. For a few seconds the server then neither takes it from another copy nor gives it to one
(object/withdrawals.py):

    X-Objstore-To: 3,17,5                                 ids of the primaries

    204  X-Objstore-To: 17                                those, by either ring, to whom a SPREAD has given it
         X-Objstore-Brought: yes                          another copy has brought it here, or is doing so
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from objstore.core.headers import is_true, title
from objstore.core.timestamp import Timestamp
from objstore.wire.header_values import Header
from objstore.wire.object_read import CHANGED, WRITTEN
from objstore.wire.request import POLICY_INDEX, TRANSACTION
from objstore.wire.times import TO, Times, devices_in, timestamp_in

PROMISE = "PROMISE"
PROMISED = "x-backend-objstore-promised"
_LAST = "x-backend-objstore-last"
_WITHDRAWN = "x-objstore-withdrawn"
_UNKEPT = "x-objstore-unkept"
_BROUGHT = "x-objstore-brought"
_HELD = "+"
_PLAIN = frozenset({"Host", title(POLICY_INDEX), title(TRANSACTION)})


class Order(Enum):
    """Where a write may come among the others of its name. The value: the header that says so."""

    BY_DATE = ""
    LAST = title(_LAST)
    PROMISED = title(PROMISED)

    @property
    def headers(self) -> list[tuple[str, str]]:
        return [(self._value_, "yes")] if self._value_ else []

    @classmethod
    def of(cls, header: Header) -> Order:
        if is_true(header(_LAST)):
            return cls.LAST
        return cls.PROMISED if is_true(header(PROMISED)) else cls.BY_DATE


class Unkept(NamedTuple):
    """A write that was promised here and has not come; another server may have it. is_held: it may still come."""

    stamp: Timestamp
    is_held: bool

    @classmethod
    def all_in(cls, headers: Mapping[str, str]) -> list[Unkept]:
        """Of an answer."""
        return [
            cls(timestamp_in({_UNKEPT: word.removesuffix(_HELD)}, _UNKEPT), word.endswith(_HELD))
            for word in headers.get(_UNKEPT, "").split()
        ]

    def is_open(self, copy: Times) -> bool:
        """Whether that write would change such a copy."""
        return self.stamp > copy.data and self.stamp != copy.touched


class Passage(NamedTuple):
    """What a server knows of the way of a write among the copies. given: ids of devices."""

    was_brought: bool = False
    given: frozenset[int] = frozenset()

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> Passage:
        """Of an answer."""
        return cls(is_true(headers.get(_BROUGHT)), frozenset(devices_in(headers.get(TO))))

    def headers(self) -> dict[str, str]:
        return {TO: ",".join(map(str, sorted(self.given))), **({_BROUGHT: "yes"} if self.was_brought else {})}


def unkept_headers(unkept: Iterable[Unkept]) -> dict[str, str]:
    text = " ".join(each.stamp.internal + _HELD * each.is_held for each in unkept)
    return {_UNKEPT: text} if text else {}


def plain_headers(headers: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Of those of any request about an object, the ones that PROMISE has, too."""
    return [item for item in headers if item[0] in _PLAIN]


def question(stamp: Timestamp, seen: Times) -> Sequence[tuple[str, str]]:
    found = [("X-Timestamp", stamp.internal)]
    if seen.is_known:
        found += [(title(WRITTEN), seen.data.internal), (title(CHANGED), seen.touched.internal)]
    return found


def withdrawal(stamp: Timestamp) -> Sequence[tuple[str, str]]:
    return [("X-Timestamp", stamp.internal), (title(_WITHDRAWN), "yes")]


def withdrawal_of_write(stamp: Timestamp, primaries: Iterable[int]) -> Sequence[tuple[str, str]]:
    """Of one that came without a promise."""
    return [*withdrawal(stamp), *Order.LAST.headers, (title(TO), ",".join(map(str, primaries)))]


def is_withdrawn(header: Header) -> bool:
    return is_true(header(_WITHDRAWN))


def seen_in(header: Header) -> tuple[Timestamp, Timestamp]:
    """Of the body, and of the last change."""
    found = {name: header(name) or "" for name in (WRITTEN, CHANGED)}
    return timestamp_in(found, WRITTEN), timestamp_in(found, CHANGED)
