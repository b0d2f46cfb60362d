"""The history check of the mix `versions`: which responses of the S3 API are impossible. Pure.

Every body is written once, so its ETag identifies the write. Three groups of rules apply:

    the current object   GETs, object listings and conditions must have a linearization (register.py).
    version listings     They contain every acknowledged version and no refused one, in the order of the writes, and
                         exactly one entry is the latest.
    deleted versions     A key whose versions are deleted by id is not a register. Its reads must not return a refused
                         or deleted version, nor one that an acknowledged version still hides. Overlapping deletions
                         count as done when the last has ended (doc/operations/consistency.md).
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import NamedTuple

from tests.sim.register import ABSENT, ANYTHING, NEVER, PRESENT, Access, Effect, Need, contradiction, is_explained

PUT, DELETE, REMOVE, READ, LIST = "put", "delete", "remove", "read", "list"
"""The kinds of requests. REMOVE deletes a version by its id, and LIST is ListObjectVersions."""
CREATES = "*"
"""The condition If-None-Match: *. Any other condition is the ETag of If-Match."""


class Entry(NamedTuple):
    """An entry of a version listing. A delete marker has no ETag."""

    id: str
    etag: str
    is_latest: bool


@dataclass
class Exchange:
    """A request and its response.

    answered: NEVER if the outcome is unknown.
    etag: That of the version that is written, read or removed, or "" for a delete marker or a missing object.
    """

    kind: str
    path: str
    sent: float
    answered: float = NEVER
    status: int = 0
    etag: str = ""
    id: str = ""
    condition: str = ""
    entries: Sequence[Entry] = ()

    @property
    def is_done(self) -> bool:
        return 200 <= self.status < 300

    @property
    def is_refused(self) -> bool:
        return 400 <= self.status < 500

    def __str__(self) -> str:
        condition = f" if {self.condition[:6]}" if self.condition else ""
        entries = "".join(f" [{each.id} {each.etag[:6]}{'*' * each.is_latest}]" for each in self.entries)
        times = f"{self.sent:.5f}..{self.answered:.5f}"
        return f"{times} {self.kind} {self.path} {self.etag[:6]}{condition}: {self.status} {self.id}{entries}"


def violations(exchanges: Sequence[Exchange]) -> Iterator[str]:
    """Yields a description of each impossible response. It begins with the kind of the violation and a colon."""
    for path in sorted({each.path for each in exchanges}):
        history = _KeyHistory([each for each in exchanges if each.path == path])
        yield from history.hidden_writes() if history.removals else history.contradictions()
        for listing in history.answered(LIST):
            yield from (f"{kind}: {listing}" for kind in dict.fromkeys(history.listing_faults(listing)))


class _KeyHistory:
    def __init__(self, exchanges: Sequence[Exchange]) -> None:
        self._exchanges = exchanges
        self._writes = [each for each in exchanges if each.kind in (PUT, DELETE)]
        self.removals = [each for each in exchanges if each.kind == REMOVE]

    def answered(self, kind: str) -> list[Exchange]:
        return [each for each in self._exchanges if each.kind == kind and each.answered < NEVER]

    def contradictions(self) -> Iterator[str]:
        accesses = [_access(each) for each in (*self._writes, *self.answered(READ))]
        if not is_explained(accesses):
            lines = [f"\n    {each.of}" for each in sorted(contradiction(accesses), key=lambda each: each.sent)]
            yield "no order of the writes explains the current object:" + "".join(lines)

    def hidden_writes(self) -> Iterator[str]:
        for read in self.answered(READ):
            kept = self._kept(read)
            sources = [each for each in self._writes if each.etag == read.etag and each.sent < read.answered]
            # A deletion can promote a version whose write has not been refused yet (doc/operations/consistency.md).
            sources = [each for each in sources if not (each.is_refused and each.answered < read.sent)]
            sources = [each for each in sources if not self._is_unreadable(each.id, read)]
            if any(all(other.sent < each.answered for other in kept) for each in sources):
                continue
            if read.etag and not sources:
                yield f"a refused or deleted version is current: {read}"
            elif kept:
                yield f"an acknowledged write is hidden: {read}\n    {kept[-1]}"

    def listing_faults(self, listing: Exchange) -> Iterator[str]:
        entries = listing.entries
        if entries and sum(each.is_latest for each in entries) != 1:
            yield "not exactly one version is the latest"
        is_quiet = all(each.answered < listing.sent or each.sent > listing.answered for each in self._changes())
        if entries and is_quiet and not entries[0].is_latest:
            yield "the latest version is not the first"
        written = [self._write_of(each) for each in entries]
        if any(each not in written for each in self._kept(listing)):
            yield "an acknowledged version is not listed"
        if any(self._is_removed(each.id, listing) for each in entries):
            yield "a deleted version is listed"
        open_writes = [each for each in self._writes if each.sent < listing.answered and each.answered > listing.sent]
        for entry, write in zip(entries, written, strict=True):
            if write is None and not any(each.etag == entry.etag for each in open_writes):
                yield "a refused write has left a version"
        if any(newer.answered < older.sent for newer, older in combinations(filter(None, written), 2)):
            yield "versions are listed in the wrong order"

    def _changes(self) -> list[Exchange]:
        return [*self._writes, *self.removals]

    def _write_of(self, entry: Entry) -> Exchange | None:
        """Returns the acknowledged write of an entry. A slow CompleteMultipartUpload may not have reported its id."""
        found = (each for each in self._writes if each.is_done and each.etag == entry.etag)
        return next((each for each in found if each.id in (entry.id, "")), None)

    def _kept(self, read: Exchange) -> list[Exchange]:
        """Returns the writes whose versions must exist for the whole duration of a read."""
        removed = [each for each in self.removals if each.sent < read.answered]
        names = {each.id for each in removed} | {each.etag for each in removed if each.etag}
        done = [each for each in self._writes if each.is_done and each.answered < read.sent]
        return [each for each in done if names.isdisjoint((each.id, each.etag))]

    def _is_removed(self, version_id: str, read: Exchange) -> bool:
        return any(each.id == version_id and each.is_done and each.answered < read.sent for each in self.removals)

    def _is_unreadable(self, version_id: str, read: Exchange) -> bool:
        """Returns whether a version is deleted, and no deletion that ran at the same time can still promote it."""
        own = [each for each in self.removals if each.id == version_id and each.is_done and each.answered < read.sent]
        running = [each for each in self.removals if each.answered > read.sent]
        return any(all(other.sent > each.answered for other in running) for each in own)


def _access(exchange: Exchange) -> Access:
    etag, condition, times = exchange.etag, exchange.condition, (exchange.sent, exchange.answered)
    if exchange.kind == READ:
        return Access(*times, Need(False, frozenset({etag})) if etag else ABSENT, of=exchange)
    if exchange.is_refused:
        failed = PRESENT if condition == CREATES else Need(True, frozenset({condition}), is_other=True)
        return Access(*times, {404: ABSENT, 412: failed}.get(exchange.status, ANYTHING), of=exchange)
    need = {"": ANYTHING, CREATES: ABSENT}.get(condition) or Need(False, frozenset({condition}))
    return Access(*times, need, Effect.PUT if exchange.kind == PUT else Effect.DELETE, etag, etag, exchange)
