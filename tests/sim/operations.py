"""The record of each client operation and its response, and the constraints that it places on each name. Pure.

    2xx               the operation took effect, or the response shows the state
    404, 412, 304 …   the operation had no effect, and the status reveals something about the state
    5xx, no response  the operation may have taken effect, may do so later, or may never

The model allows three exceptions that doc/operations/consistency.md names. A PUT that fails while its container is
being deleted may take effect and then be rolled back, or revive the container if its proxy has crashed. The body of a
PUT without a response may become visible under the metadata of a POST. A large unconditional upload may lose to a
concurrent conditional write, or get the metadata of a concurrent POST.

Every write of an object or of metadata stores a unique tag in the metadata, so a read identifies the write that it
sees. A container is modelled as a name without content.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum

from tests.sim.register import ABSENT, ANYTHING, NEVER, PRESENT, UNKNOWN, Access, Effect, Need, State, exactly

CLOCKS_APART_S = 10.0
"""The maximum clock difference between proxies."""
ACCOUNT = ""
"""The path of the account."""


class Verb(Enum):
    GET = "GET"
    HEAD = "HEAD"
    PUT = "PUT"
    POST = "POST"
    DELETE = "DELETE"
    COPY = "COPY"


_EFFECTS = {Verb.PUT: Effect.PUT, Verb.COPY: Effect.PUT, Verb.POST: Effect.TAG, Verb.DELETE: Effect.DELETE}


@dataclass(frozen=True, slots=True)
class Condition:
    """If-Match, or with is_none If-None-Match. contents: ETags, None for `*`."""

    contents: frozenset[str] | None = None
    is_none: bool = False

    def told(self, holds: bool) -> Need:
        """Returns the constraint on the state, given whether the condition held."""
        is_there = holds is not self.is_none
        if self.contents is None:
            return PRESENT if is_there else ABSENT
        return Need(not is_there, self.contents, is_other=not is_there)

    def __str__(self) -> str:
        return f"If-{'None-' * self.is_none}Match: {', '.join(sorted(self.contents or '*'))}"


@dataclass(frozen=True, slots=True)
class Operation:
    """One request and its response.

    path: ACCOUNT, container or container/object. For a COPY it is the target, and the source is in the same container.
    via: The proxy that received the request.
    sent, answered: Times in seconds, which are unique within a history.
    status: The status, or 0 without a response.
    content, tag: The values that are written. content is an ETag. For a COPY it comes from the response, if present.
    found: The state that a GET or HEAD returned.
    listed: The names in a listing, with ETags for objects.
    is_streamed: Whether the body is too large for the proxy to send it again.
    """

    number: int
    via: str
    verb: Verb
    path: str
    sent: float
    answered: float = NEVER
    status: int = 0
    condition: Condition | None = None
    content: str = ""
    tag: str = ""
    source: str = ""
    found: State | None = None
    listed: Mapping[str, str] | None = field(default=None, hash=False)
    is_streamed: bool = False

    @property
    def container(self) -> str:
        return self.path.partition("/")[0]

    @property
    def is_of_container(self) -> bool:
        return "/" not in self.path

    @property
    def is_known(self) -> bool:
        """Whether the client received a definite response."""
        return self.answered < NEVER and 200 <= self.status < 500

    @property
    def is_done(self) -> bool:
        """Whether the operation took effect.

        A DELETE with 404 counts too. That status is not checked, because a proxy's retry may see its own deletion.
        """
        return self.is_known and (self.status < 300 or (self.verb is Verb.DELETE and self.status == 404))

    def __str__(self) -> str:
        answered = f"{self.answered:.3f}" if self.answered < NEVER else "…"
        parts = (
            f"#{self.number} {self.sent:.3f}–{answered} {self.via} {self.verb.value} {self.path or 'the account'}",
            self.source and f"from {self.source}",
            self.condition and str(self.condition),
            self.tag and f"writes {_short(State(self.content, self.tag))}",
            f"→ {self.status or 'no answer'}",
            self.found and f"finds {_short(self.found)}",
            self.listed is not None and f"lists {', '.join(sorted(self.listed)) or 'nothing'}",
        )
        return " ".join(part for part in parts if part)


def _short(state: State) -> str:
    return f"{state.content[:4]}+{state.tag}" if state.content else state.tag


def accesses(operations: Iterable[Operation]) -> dict[str, list[Access]]:
    """Returns the accesses to each name, with the constraints from their responses."""
    operations = list(operations)
    contents = {(each.path, each.found.tag): each.found.content for each in operations if each.found}
    found: defaultdict[str, list[Access]] = defaultdict(list)
    below_posts = _below_posts(operations)
    for each in operations:
        # A COPY's response may be missing or omit the ETag. A read that finds its tag also reveals its content.
        content = each.content or (contents.get((each.path, each.tag), UNKNOWN) if each.source else "")
        answered = each.answered if each.is_known and not _may_be_superseded(each, operations) else NEVER
        for path, need, effect in _said(each):
            if (path, each.found) in below_posts:
                need = replace(need, tag=None)
            found[path].append(Access(each.sent, answered, need, effect, content, each.tag, each))
        if _may_be_taken_back(each, operations):
            if each.is_known:
                found[each.path].append(Access(each.sent, NEVER, ANYTHING, Effect.PUT, content, each.tag, each))
            own = Need(False, frozenset({content}))
            found[each.path].append(Access(each.sent, NEVER, own, Effect.DELETE, of=each))
            if not each.status:
                found[each.container].append(Access(each.sent, NEVER, ABSENT, Effect.PUT, of=each))
    return found


def _below_posts(operations: Sequence[Operation]) -> set[tuple[str, State]]:
    """Returns the names and states in which the body of a PUT may be visible under the metadata of an earlier POST."""
    puts = [each for each in operations if _EFFECTS.get(each.verb) is Effect.PUT and not each.is_known]
    posts = [each for each in operations if each.verb is Verb.POST]
    pairs = [(put, post) for put in puts for post in posts if put.sent < post.answered + CLOCKS_APART_S]
    pairs += [(put, post) for put in filter(_is_plain_upload, operations) for post in posts if _overlap(put, post)]
    return {(put.path, State(put.content, post.tag)) for put, post in pairs if put.content and put.path == post.path}


def _may_be_superseded(put: Operation, operations: Sequence[Operation]) -> bool:
    """Returns whether this is a large upload that no read has found, and that a conditional write has overlapped."""
    if not _is_plain_upload(put) or any(each.found and each.found.content == put.content for each in operations):
        return False
    writes = [each for each in operations if each.path == put.path and each.condition and each.verb in _EFFECTS]
    return any((each.is_done or not each.is_known) and _overlap(put, each) for each in writes)


def _is_plain_upload(each: Operation) -> bool:
    return each.is_streamed and each.is_done and each.condition is None


def _overlap(one: Operation, other: Operation) -> bool:
    return one.sent < other.answered and other.sent < one.answered


def _may_be_taken_back(put: Operation, operations: Iterable[Operation]) -> bool:
    """Returns whether this is a PUT that failed while its container was being deleted."""
    if _EFFECTS.get(put.verb) is not Effect.PUT or put.is_of_container or (put.is_known and put.status != 404):
        return False
    deletions = (each for each in operations if each.verb is Verb.DELETE and each.path == put.container)
    return any(
        (each.is_done or not each.is_known) and each.sent < put.answered and put.sent < each.answered
        for each in deletions
    )


def _said(each: Operation) -> Iterator[tuple[str, Need, Effect | None]]:
    """Yields each name that an operation concerns, with the constraint on its state and the effect on it."""
    effect, condition = _EFFECTS.get(each.verb), each.condition
    if each.is_done or not each.is_known:
        if each.found:
            yield each.path, exactly(*each.found), None
        elif effect:
            usual = PRESENT if effect is Effect.TAG else ANYTHING
            yield each.path, condition.told(True) if condition else usual, effect
        if each.is_known and effect is Effect.PUT and not each.is_of_container:
            yield each.container, PRESENT, None
        if each.is_known and each.source:
            yield each.source, Need(False, frozenset({each.content})) if each.content else PRESENT, None
    elif each.status == 404:
        what = each.source or (each.container if each.verb is Verb.PUT else each.path)
        yield what, ABSENT, None
    elif each.status in (304, 412) and condition:
        yield each.path, condition.told(False), None
    elif each.status == 409 and each.verb is Verb.DELETE and each.is_of_container:
        yield each.path, PRESENT, None
