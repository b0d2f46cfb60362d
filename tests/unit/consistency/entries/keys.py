"""The entries of one key on the drives of its partition, and the proxy's operations on them.

An entry is (id, writer). `omitted` names one rule that a run leaves out, to show that the rule is needed.
"""

from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from tests.unit.consistency.entries.network import Unavailable

ATTEMPTS = 4
RULES = (
    "a read compares tombstones",
    "a read asks again after a repair",
    "an id follows removed entries",
    "a copy below a later entry is no acceptance",
    "a retry withdraws its attempt",
    "a withdrawal aborts first",
    "a withdrawal spares a rival",
    "a removal waits for a promise",
    "a promise waits for an earlier one",
)


class Scheme(NamedTuple):
    """`data` is k for erasure coding, whose entries are prepared and then committed, and 0 for replicas."""

    count: int
    data: int = 0

    @property
    def majority(self):
        return self.count // 2 + 1

    @property
    def write_quorum(self):
        return max(self.data + 1, self.majority)


class KeyHead(NamedTuple):
    """A drive's entries down to its latest committed one, newest first, and the ids of the tombstones above that."""

    entries: tuple
    committed: tuple | None
    tombstones: frozenset


class Refusal(NamedTuple):
    """`floor` is the id that a retry must exceed, and `promise` the unresolved one that is in the way, or 0."""

    floor: int
    promise: int = 0


class Drive:
    def __init__(self, scheme, omitted):
        self.scheme, self.omitted = scheme, omitted
        self.entries, self.committed, self.tombstones = {}, set(), set()
        self.promise, self.promised = 0, None
        self.aborts = []

    def head(self):
        top = max(self.committed, default=0)
        entries = tuple(sorted((each for each in self.entries.items() if each[0] >= top), reverse=True))
        return KeyHead(entries, entries[-1] if top else None, frozenset(at for at in self.tombstones if at > top))

    def floor(self):
        removed = () if self.omitted == "an id follows removed entries" else self.tombstones
        return max([0, self.promise, *self.entries, *removed])

    def add(self, entry):
        """A proxy's unconditional write."""
        at, writer = entry
        is_copied = self.entries.get(at) == writer
        if is_copied and (self.floor() == at or self.omitted == "a copy below a later entry is no acceptance"):
            return True
        return self._store(entry) if at > self.floor() else Refusal(self.floor())

    def give_promise(self, entry, seen):
        if self.promise and self.omitted != "a promise waits for an earlier one":
            return Refusal(self.floor(), self.promise)
        if entry[0] <= self.floor() or self.head() != seen:
            return Refusal(self.floor())
        self.promise, self.promised = entry[0], (entry, seen)
        return True

    def add_promised(self, entry):
        is_kept = self.promised == (entry, self.head()) and self.floor() == self.promise == entry[0]
        return self._store(entry) if is_kept else Refusal(self.floor())

    def commit(self, entry):
        if self.entries.get(entry[0]) == entry[1]:
            self.committed.add(entry[0])
        return entry[0] in self.tombstones or self.entries.get(entry[0]) == entry[1]

    def receive(self, entry):
        """A copy by a repair or by the replicator."""
        if entry[0] < self.promise:
            return Refusal(self.floor(), self.promise)
        return self._store(entry)

    def remove(self, at, *, is_withdrawal=False):
        is_free = is_withdrawal or at in self.tombstones or self.omitted == "a removal waits for a promise"
        if self.promise not in (0, at) and not is_free:
            return Refusal(self.floor(), self.promise)
        self.tombstones.add(at)
        self.entries.pop(at, None)
        self.committed.discard(at)
        self._resolve(at)
        return True

    def abort(self, at, is_active):
        """Refuses the id from now on. Returns its writer here, None, or "removed"."""
        self.aborts.append((at, is_active))
        return "removed" if at in self.tombstones else self.entries.get(at)

    def _store(self, entry):
        at, writer = entry
        if at not in self.entries and at not in self.tombstones:
            if any(each == at and is_active() for each, is_active in self.aborts):
                return Refusal(max(self.floor(), at))
            self.entries[at] = writer
        if at in self.entries and not self.scheme.data:
            self.committed.add(at)
        self._resolve(at)
        return self.entries.get(at) == writer or Refusal(self.floor())

    def _resolve(self, at):
        if self.promise == at:
            self.promise, self.promised = 0, None


class Proxy:
    """The methods are operations for Network, and raise Unavailable."""

    def __init__(self, scheme, random, omitted=""):
        self.scheme, self.random, self.omitted = scheme, random, omitted
        self.drives = [Drive(scheme, omitted) for _ in range(scheme.count)]

    # Clients' requests

    def put(self, writer, at):
        """Returns the entry. `at` is the time on the proxy's clock."""
        for _ in range(ATTEMPTS):
            responses = yield self._all(Drive.add, (at, writer))
            if (yield from self._finish((at, writer), responses)):
                return at, writer
            at = self._after(at, responses)
        raise Unavailable

    def put_if(self, writer, at, expected):
        """Returns the new entry. If the current one is not that of the writer `expected`, it returns that, or None."""
        for _ in range(ATTEMPTS):
            current, seen = yield from self._current(is_thorough=True)
            if (current and current[1]) != expected:
                return current
            responses = yield self._all(Drive.give_promise, (at, writer), seen)
            if self._count(responses) >= self.scheme.write_quorum:
                responses = yield self._all(Drive.add_promised, (at, writer))
                if (yield from self._finish((at, writer), responses)):
                    return at, writer
            else:
                yield from self._resolve_promises(responses)
                yield from self._settle(at)
            at = self._after(at, responses)
        raise Unavailable

    def remove(self, at):
        for _ in range(ATTEMPTS):
            responses = yield self._all(Drive.remove, at)
            if self._count(responses) >= self.scheme.majority:
                return
            yield from self._resolve_promises(responses)
        raise Unavailable

    def get(self):
        return (yield from self._current())[0]

    def replicate(self, source, target):
        """Copies one entry or tombstone, as the replicator or a handoff does."""
        drive, other = self.drives[source], self.drives[target]
        copies = [partial(other.remove, at) for at in sorted(drive.tombstones)]
        if not self.scheme.data:
            copies += [partial(other.receive, entry) for entry in drive.entries.items()]
        if copies:
            yield {target: self.random.choice(copies)}

    # Reading

    def _current(self, *, is_thorough=False):
        """Returns the current entry or None, and the head of a drive that shows just that."""
        scheme = self.scheme
        for _ in range(2 * ATTEMPTS):
            count = scheme.count if is_thorough else self.random.choice([scheme.majority] * 3 + [scheme.count])
            asked = self.random.sample(range(scheme.count), count)
            heads = yield {index: self.drives[index].head for index in asked}
            if len(heads) < scheme.majority:
                continue
            removed = frozenset().union(*(head.tombstones for head in heads.values()))
            listed = [each for head in heads.values() for each in head.entries if each[0] not in removed]
            entries = sorted(set(listed), key=lambda each: (each[0], listed.count(each), each), reverse=True)
            current = next((each for each in entries if not self._is_ruled_out(each, heads)), None)
            above = frozenset(at for at in removed if current is None or at > current[0])
            lacked = [at for at in sorted(above) if any(at not in head.tombstones for head in heads.values())]
            if self.omitted == "a read compares tombstones":
                lacked = [at for at in lacked if any(at in dict(head.entries) for head in heads.values())]
            for at in lacked:
                yield from self._resolve_promises((yield self._all(Drive.remove, at, among=heads)))
            if is_thorough and entries and entries[0] != current:
                yield from self._settle(entries[0][0])
            elif current is not None and not self._is_returnable(current, heads):
                is_tied = sum(at == current[0] for at, _ in entries) > 1
                yield from self._settle(current[0]) if is_tied else self._spread(current, heads)
            elif not lacked or self.omitted == "a read asks again after a repair":
                return current, KeyHead((current,) if current else (), current, above)
        raise Unavailable

    def _is_ruled_out(self, entry, heads):
        if any(head.committed == entry for head in heads.values()):
            return False
        holders = sum(entry in head.entries for head in heads.values())
        return holders + self.scheme.count - len(heads) < self.scheme.write_quorum

    def _is_returnable(self, entry, heads):
        needed = 1 if self.scheme.data else self.scheme.majority
        return sum(head.committed == entry for head in heads.values()) >= needed

    def _spread(self, entry, heads):
        """Gives an entry to the drives that have responded, and commits it."""
        if sum(entry in head.entries for head in heads.values()) < self.scheme.data:
            return
        responses = yield self._all(Drive.receive, entry, among=heads)
        if self._count(responses) >= self.scheme.write_quorum:
            yield self._all(Drive.commit, entry)
        yield from self._resolve_promises(responses)

    # Writing

    def _finish(self, entry, responses):
        """Returns whether an attempt has succeeded. Otherwise no read has returned it, and none will."""
        if self._count(responses) >= self.scheme.write_quorum:
            if self.scheme.data and self._count((yield self._all(Drive.commit, entry))) < self.scheme.write_quorum:
                raise Unavailable
            return True
        if self.omitted == "a retry withdraws its attempt":
            return False
        if not (yield from self._withdraw(*entry)):
            raise Unavailable
        return False

    def _withdraw(self, at, writer=None):
        """Returns whether the writer's entry, or else every entry with this id, will never have been visible."""
        scheme = self.scheme
        with self._abort() as state:
            is_active = (lambda: False) if self.omitted == "a withdrawal aborts first" else lambda: bool(state)
            found = list((yield self._all(Drive.abort, at, is_active)).values())
            silent = scheme.count - len(found) + found.count("removed")
            writers = {writer, *found} - {None, "removed"}
            possible = {each for each in writers if found.count(each) + silent >= scheme.write_quorum}
            if silent >= scheme.write_quorum or writer in possible:
                return False
            if possible and self.omitted != "a withdrawal spares a rival":
                return writer is not None and any(found.count(each) >= scheme.write_quorum for each in possible)
            state.append("the tombstone is on its way")
            responses = yield self._all(partial(Drive.remove, is_withdrawal=True), at)
            return self._count(responses) >= scheme.majority

    @contextmanager
    def _abort(self):
        """Yields a list that is not empty while the abort lasts."""
        state = ["the proxy is deciding"]
        try:
            yield state
        finally:
            state.pop(0)

    def _resolve_promises(self, responses):
        for at in sorted({each.promise for each in responses.values() if isinstance(each, Refusal)} - {0}):
            yield from self._settle(at)

    def _settle(self, at):
        """Withdraws the write of a promise, or else completes it."""
        if (yield from self._withdraw(at)):
            return
        found = yield self._all(lambda drive: "removed" if at in drive.tombstones else drive.entries.get(at))
        writers = [each for each in found.values() if each]
        if "removed" in writers:
            yield self._all(Drive.remove, at)
        elif writers and writers.count(writer := max(sorted(writers), key=writers.count)) >= self.scheme.data:
            if self._count((yield self._all(Drive.receive, (at, writer)))) >= self.scheme.write_quorum:
                yield self._all(Drive.commit, (at, writer))

    def _after(self, at, responses):
        floors = (each.floor for each in responses.values() if isinstance(each, Refusal))
        return max([at, *floors]) + self.random.randint(1, 3)

    def _all(self, function, *arguments, among=None):
        return {index: partial(function, self.drives[index], *arguments) for index in among or range(len(self.drives))}

    @staticmethod
    def _count(responses):
        return sum(each is True for each in responses.values())
