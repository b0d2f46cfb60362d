"""Promises, which isolate a conditional write from all other writes (proxy/server/consistency/conditional_write.py).

An engine keeps two promises for an object: the last one, and the newest unresolved one that a later promise has
replaced. A promise's file holds its timestamp, monotonic seconds, boot id and live names, separated by spaces. The
packed engine can keep that text in its log instead (packed/promise_files.py).

A proxy that wants to write only if an object is unchanged first obtains a promise from each of its servers, as in
Paxos. A server that has promised accepts no write with an earlier timestamp. It accepts the promised write only while
the object has the same live files. Both checks run under the partition's lock, under which files are linked. A promise
is durable before it is acknowledged, so it survives a restart.

A promise ends when its write arrives or when it expires. It expires first for the promised write and somewhat later for
all other writes, because the servers of an object do not promise at the same instant.

A promise whose write never arrived shows that another server may have that write
(proxy/server/consistency/in_doubt_writes.py). It stays until it is released, or until it is removed as an old temporary
file (temporaries.py).
"""

from collections.abc import Callable
from hashlib import sha256
from typing import NamedTuple

from objstore.core.errors import Conflict, LostPromise, Promised
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import UnresolvedPromise, WriteOrder
from objstore.core.wire.fragments import Fragment
from objstore.runtime.disk.fs import Fs
from objstore.storage.resolve import NOTHING, LiveSet

KEPT_S = 5.0
"""The time after a promise within which its write must be linked."""
HELD_S = 8.0
"""The time for which a promise blocks other writes. The difference allows for servers that promise at different
times."""


class BootTime(NamedTuple):
    """A reading of the node's monotonic clock.

    boot: The boot id, which distinguishes one boot of the node from another.
    now_s: The seconds since that boot.
    """

    boot: str
    now_s: float


class Promise(NamedTuple):
    """A promise to one write. `names` lists the object's visible names (resolve.py) at the time of the promise."""

    timestamp: Timestamp
    given_s: float
    boot: str
    names: tuple[str, ...]

    @classmethod
    def read(cls, fs: Fs, path: str) -> Promise | None:
        return cls.decode(fs.content(path))

    @classmethod
    def decode(cls, content: bytes | None) -> Promise | None:
        if not content:
            return None
        try:
            timestamp, given_s, boot, *names = content.decode("ascii").split(" ")
            return cls(Timestamp.parse(timestamp), float(given_s), boot, tuple(names))
        except ValueError:
            return None  # The file is foreign or incomplete, so this promise was never acknowledged.

    def encode(self, size_bytes_max: int | None = None) -> bytes:
        """Returns the content of the file. If that would be too long, a digest takes the place of the names."""
        content = " ".join([self.timestamp.internal, f"{self.given_s:.3f}", self.boot, *self.names]).encode("ascii")
        is_too_long = size_bytes_max is not None and len(content) > size_bytes_max
        return self._replace(names=_digest(self.names)).encode() if is_too_long else content

    def write(self, fs: Fs, path: str) -> None:
        """Writes the promise durably."""
        content = self.encode()
        try:
            fs.create_file(path, content, mode=0o600)
        except FileExistsError:
            fs.replace_file(path, content, mode=0o600)

    def blocks_others(self, machine: BootTime) -> bool:
        """Returns whether other writes must wait. A promise from an earlier boot is at least as old as this boot."""
        return machine.now_s - (self.given_s if machine.boot == self.boot else 0.0) < HELD_S

    def is_later_than(self, other: Promise | None) -> bool:
        return other is None or self.timestamp > other.timestamp

    def is_good(self, timestamp: Timestamp, live: LiveSet, machine: BootTime) -> bool:
        """Returns whether the write with this timestamp may proceed."""
        return self.is_kept(timestamp, live.visible_names, machine)

    def is_kept(self, timestamp: Timestamp, names: tuple[str, ...], machine: BootTime) -> bool:
        is_in_time = machine.boot == self.boot and machine.now_s - self.given_s <= KEPT_S
        return is_in_time and self.timestamp == timestamp and self.has_names(names)

    def has_names(self, names: tuple[str, ...]) -> bool:
        """Returns whether the object had these names at the time of the promise."""
        return self.names == names or self.names == _digest(names)


def _digest(names: tuple[str, ...]) -> tuple[str]:
    return (sha256(" ".join(names).encode()).hexdigest(),)


def unresolved_promises(last: Promise | None, earlier: Promise | None, machine: BootTime) -> list[UnresolvedPromise]:
    """Returns the two promises of an object in the form in which they are reported to the proxy."""
    found = [] if earlier is None else [UnresolvedPromise(earlier.timestamp, False)]
    return found if last is None else [*found, UnresolvedPromise(last.timestamp, last.blocks_others(machine))]


class WriteAdmission(NamedTuple):
    """The checks that a write must pass before its file is linked. `fragment` is the one that it stores."""

    timestamp: Timestamp
    order: WriteOrder
    machine: Callable[[], BootTime]
    is_post: bool = False
    fragment: Fragment | None = None

    @property
    def is_prepare(self) -> bool:
        """Whether the write prepares a fragment, which an abort of its version forbids."""
        return self.fragment is not None and not self.fragment.is_committed

    def check(self, found: Promise | None, name: str, live: Callable[[], LiveSet]) -> None:
        """Raises an error if the write must not proceed.

        found: The object's current promise, if any.
        live: Returns the object's live set.

        Raises Promised if another write's promise blocks this one, Conflict if a newer version is stored, and
        LostPromise if the write's own promise is no longer valid.
        """
        present = NOTHING if self.order is WriteOrder.BY_DATE else live()
        if self.order in (WriteOrder.LAST, WriteOrder.PROMISED):
            if present.timestamp is not None and self._is_outdated(present, present.timestamp):
                raise Conflict(name, present.timestamp)
            if present.fragments and self._meets_fragment(present):
                raise Conflict(name, present.fragments[0].timestamp)
        if self.order in (WriteOrder.UNIQUE, WriteOrder.LAST) and self._replaces_body(present):
            raise Conflict(name, self.timestamp)
        if self.order is WriteOrder.PROMISED:
            if found is None or not found.is_good(self.timestamp, present, self.machine()):
                raise LostPromise(name)
        elif found is not None and self._is_blocked_by(found, live) and found.blocks_others(self.machine()):
            raise Promised(name, found.timestamp)

    def _replaces_body(self, present: LiveSet) -> bool:
        """Returns whether a body, or a fragment with the same index, already has this write's timestamp.

        The handlers check that too, but without the lock. A fragment that commits its prepared self replaces nothing.
        """
        if self.fragment is None:
            return not self.is_post and present.data is not None and present.data.timestamp == self.timestamp
        own = self.timestamp, self.fragment.index
        return self.is_prepare and any((file.timestamp, file.fragment_index) == own for file in present.fragments)

    def _is_outdated(self, present: LiveSet, touched: Timestamp) -> bool:
        """Returns whether a newer change supersedes this write.

        A promised write that is superseded counts as done, so a POST alone must not supersede a promised PUT or DELETE.
        """
        file = present.data or present.tombstone
        is_replaced = self.is_post or (file is not None and file.timestamp >= self.timestamp)
        return touched > self.timestamp and (is_replaced or self.order is WriteOrder.LAST)

    def _meets_fragment(self, present: LiveSet) -> bool:
        """Returns whether a fragment has this write's timestamp, or a later one that an unconditional write must pass.

        A conditional write gives up its promise when it is prepared. From then on, its fragment keeps earlier writes
        from overtaking it.
        """
        if self.order is WriteOrder.LAST and present.fragments[0].timestamp > self.timestamp:
            return True
        return any(file.timestamp == self.timestamp for file in present.fragments)

    def _is_blocked_by(self, found: Promise, live: Callable[[], LiveSet]) -> bool:
        """Returns whether a promise applies to this write.

        It applies to earlier writes, and also to a later POST, which would appear on the old body and then on the new
        one.
        """
        if self.timestamp < found.timestamp:
            return True
        return self.is_post and self.timestamp > found.timestamp and found.has_names(live().visible_names)


def refuse_newer(name: str, live: LiveSet, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
    """Raises Conflict if the object is newer than the caller believes, or at least as new as `timestamp`.

    data: The newest timestamp of a body or tombstone that the caller knows of.
    touched: The newest timestamp of any change that the caller knows of.
    """
    if live.fragments and live.fragments[0].timestamp >= timestamp:
        raise Conflict(name, live.fragments[0].timestamp)
    found = live.timestamp
    if found is None:
        return
    file = live.data or live.tombstone
    if found > touched or found >= timestamp or (file is not None and file.timestamp > data):
        raise Conflict(name, found)
