"""Promises: how a write that depends on what is stored is kept apart from all others (proxy/compare.py).

    <device>/tmp[-N]/promise-<hash>     timestamp, seconds and run of the machine's clock, names in effect; by blanks
    …/promise-<hash>-earlier            the latest whose write never came, once another has taken its place

Whoever wants to write only as long as an object is as it was seen has its servers promise first: they take nothing that
is dated before that write, and the write itself while the object has the same names in effect. Both are decided under
the partition's lock, where files get their names. A promise is durable before it is told, so a restart forgets none. It
ends with its write, or with time: first for that write, and a while later for all others, because the servers of one
object have not promised at the same moment. One whose write never came tells that another server may have that write
(proxy/settlement.py), until it is withdrawn, or removed as other temporaries are (temporaries.py).
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import NamedTuple

from objstore.core.errors import Conflict, LostPromise, Promised
from objstore.core.timestamp import Timestamp
from objstore.runtime.fs import Fs
from objstore.storage.resolve import NOTHING, LiveSet, resolve
from objstore.wire.promise import Order, Unkept

KEPT_S = 5.0
"""How long a write may take from the promise to its name."""
HELD_S = 8.0
"""How long others are held off. The difference is what servers may take to promise one after the other."""


class Machine(NamedTuple):
    """boot: tells one run of the machine from others. now_s: by a clock that began with it."""

    boot: str
    now_s: float


class Promise(NamedTuple):
    """names: in effect when it was given."""

    timestamp: Timestamp
    given_s: float
    boot: str
    names: tuple[str, ...]

    @classmethod
    def read(cls, fs: Fs, path: str) -> Promise | None:
        content = fs.content(path)
        if content is None:
            return None
        try:
            timestamp, given_s, boot, *names = content.decode("ascii").split(" ")
            return cls(Timestamp.parse(timestamp), float(given_s), boot, tuple(names))
        except ValueError:
            return None  # Somebody else's file, or one that is not whole: then nobody was told of it.

    def write(self, fs: Fs, path: str) -> None:
        """Durably."""
        content = " ".join([self.timestamp.internal, f"{self.given_s:.3f}", self.boot, *self.names]).encode("ascii")
        try:
            fs.create_file(path, content, mode=0o600)
        except FileExistsError:
            fs.replace_file(path, content, mode=0o600)

    def holds_off(self, machine: Machine) -> bool:
        """Whether others have to wait. One from before the machine's last start is at least as old as that."""
        return machine.now_s - (self.given_s if machine.boot == self.boot else 0.0) < HELD_S

    def is_later_than(self, other: Promise | None) -> bool:
        return other is None or self.timestamp > other.timestamp

    def is_good(self, timestamp: Timestamp, live: LiveSet, machine: Machine) -> bool:
        """Whether the write with this timestamp may go on."""
        is_in_time = machine.boot == self.boot and machine.now_s - self.given_s <= KEPT_S
        return is_in_time and self.timestamp == timestamp and self.names == live.names


def unkept(last: Promise | None, earlier: Promise | None, machine: Machine) -> list[Unkept]:
    """What is said of an object's two promises."""
    found = [] if earlier is None else [Unkept(earlier.timestamp, False)]
    return found if last is None else [*found, Unkept(last.timestamp, last.holds_off(machine))]


class Admission(NamedTuple):
    """What is asked of a write before its file gets its name."""

    timestamp: Timestamp
    order: Order
    machine: Callable[[], Machine]
    is_post: bool = False

    def check(self, found: Promise | None, name: str, live: Callable[[], LiveSet]) -> None:
        """found: what is promised for the object; live: its names in effect. Raises Promised; or Conflict where
        something later is there, and LostPromise."""
        if self.order is not Order.BY_DATE:
            present = live()
            if present.timestamp is not None and self._is_outdated(present, present.timestamp):
                raise Conflict(name, present.timestamp)
        if self.order is Order.PROMISED:
            if found is None or not found.is_good(self.timestamp, present, self.machine()):
                raise LostPromise(name)
        elif found is not None and self._is_held_off(found, live) and found.holds_off(self.machine()):
            raise Promised(name, found.timestamp)

    def _is_outdated(self, present: LiveSet, touched: Timestamp) -> bool:
        """A promised write counts as done where it is outdated: so not a body or tombstone by a POST alone."""
        file = present.data or present.tombstone
        is_replaced = self.is_post or (file is not None and file.timestamp >= self.timestamp)
        return touched > self.timestamp and (is_replaced or self.order is Order.LAST)

    def _is_held_off(self, found: Promise, live: Callable[[], LiveSet]) -> bool:
        """A later POST, too: it would show on the old body first, and then on the promised one."""
        if self.timestamp < found.timestamp:
            return True
        return self.is_post and self.timestamp > found.timestamp and found.names == live().names


def live_in(directory: str) -> LiveSet:
    """The names in effect of an object, which need not be there. Raises OSError."""
    try:
        return resolve(os.listdir(directory))
    except (FileNotFoundError, NotADirectoryError):
        return NOTHING


def refuse_newer(name: str, live: LiveSet, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
    """Raises Conflict when an object has changed since a body or tombstone of `data`, and a last change of `touched`,
    or is as new as the write with this timestamp."""
    found = live.timestamp
    if found is None:
        return
    file = live.data or live.tombstone
    if found > touched or found >= timestamp or (file is not None and file.timestamp > data):
        raise Conflict(name, found)
