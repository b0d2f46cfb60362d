"""Computes the states that a history of client operations allows. Pure.

Every write gets a timestamp from the proxy's clock that lies between its start and its end as the client saw them. The
newest write wins permanently on every replica. Of two writes that did not overlap, the later one therefore wins; of two
that did, either may. An unacknowledged write may take effect immediately, whenever a replica of it reappears, or never.

A read during the run may be stale, because the cluster is eventually consistent. It must still be complete, and must
return a body that was written to this name before the read ended. The final state must be that of a write which no
acknowledged write certainly superseded.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum

from tests.support.final_check import ABSENT

NO_END = math.inf
"""The end time of a request that its client abandoned without a response, and that may still be pending."""


class Kind(Enum):
    PUT = "PUT"
    DELETE = "DELETE"
    POST = "POST"


class Fate(Enum):
    """The meaning of a write's response."""

    DONE = "acknowledged"
    OPEN = "may have happened"


@dataclass(frozen=True, slots=True)
class Write:
    """One write.

    start_s, end_s: Monotonic times.
    contents: The ETags that it may have written. Only an unacknowledged copy has more than one.
    meta: The metadata value that it set.
    status: The status, or 0 without a response.
    """

    kind: Kind
    contents: frozenset[str]
    start_s: float
    end_s: float
    fate: Fate
    status: int = 0
    meta: str = ""

    def is_surely_before(self, other: Write) -> bool:
        return self.end_s < other.start_s

    def __str__(self) -> str:
        what = " ".join(self.contents) if len(self.contents) == 1 else f"one of {len(self.contents)}"
        what = f"{what if self.contents else ''} {self.meta}".strip()
        return f"{self.start_s:.3f}–{self.end_s:.3f} {self.kind.value} {what} {self.status} {self.fate.value}"


@dataclass(frozen=True, slots=True)
class Read:
    """A read with a complete response. etag: The ETag of the received bytes, or ABSENT for 404."""

    etag: str
    start_s: float
    end_s: float

    def __str__(self) -> str:
        return f"{self.start_s:.3f}–{self.end_s:.3f} GET {self.etag or '404'}"


def candidates(writes: Iterable[Write], kinds: Sequence[Kind] = (Kind.PUT, Kind.DELETE)) -> list[Write]:
    """Returns the writes of these kinds that no acknowledged write certainly followed. Any of them may be the
    newest."""
    writes = [write for write in writes if write.kind in kinds]
    done = [write for write in writes if write.fate is Fate.DONE]
    return [write for write in writes if not any(write.is_surely_before(other) for other in done)]


def allowed_at_end(writes: Sequence[Write]) -> frozenset[str]:
    """Returns the ETags that are allowed after convergence, including ABSENT if the object may not exist."""
    found: set[str] = set()
    for write in candidates(writes):
        found |= write.contents if write.kind is Kind.PUT else {ABSENT}
    if not any(write.fate is Fate.DONE for write in writes if write.kind is not Kind.POST):
        found.add(ABSENT)  # The initial state.
    return frozenset(found)


def allowed_meta(writes: Sequence[Write], etag: str) -> frozenset[str]:
    """Returns the metadata values that an object with this body may have at the end.

    A PUT sets the value, and a newer POST replaces it.
    """
    puts = [write for write in candidates(writes) if write.kind is Kind.PUT and etag in write.contents]
    found: set[str] = set()
    for put in puts:
        posts = [write for write in writes if write.kind is Kind.POST and not write.is_surely_before(put)]
        found |= {post.meta for post in candidates(posts, (Kind.POST,))}
        if not any(put.is_surely_before(post) and post.fate is Fate.DONE for post in posts):
            found.add(put.meta)
    return frozenset(found)


def wrong_reads(writes: Sequence[Write], reads: Iterable[Read]) -> list[Read]:
    """Returns the reads of a body that was not written before they ended: torn, of another object or of the future."""
    begun: dict[str, float] = {}
    for write in writes:
        for etag in write.contents if write.kind is Kind.PUT else ():
            begun[etag] = min(write.start_s, begun.get(etag, NO_END))
    return [read for read in reads if read.etag != ABSENT and begun.get(read.etag, NO_END) > read.end_s]
