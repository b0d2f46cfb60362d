"""The search for a linearization of the history of one name. Pure.

A name is a register that is initially absent. A write stores a state, changes its tag or removes it. A read or a
conditional write reveals the state. A history is explained if every access can be assigned a linearization point
between its request and its response, such that each access finds the state that its predecessors left. A write without
a response may take effect at any time after its request, or never.

The algorithm is Wing and Gong's, with just-in-time linearization (G. Lowe, Testing for linearizability, 2017). It
processes the events in order and tracks the set of possible configurations ("places"), each only once however many
orders lead to it. An access is linearized when its response arrives, after the accesses that must precede it. This
finds every explanation, because an access that is linearized earlier than needed can equally be linearized when it is
needed. Five rules keep the set small without losing an explanation:

  1. A read is linearized as soon as the state fits, because it affects no other access.
  2. Contents and tags that no future response names are equivalent. Among equivalent writes, the one whose response
     arrives first goes first, because two such writes can exchange their points and both remain in time.
  3. A tag is written only once, so it is not overwritten while a response that names it is still outstanding.
  4. A write without a response is linearized only where it matters to a waiting access. Otherwise it can wait.
  5. Of two places that differ only in writes without a response, the one with fewer of them linearized can reach
     everything that the other can.

By rules 2 and 3, a register that is only read and written with unique tags has about as many places as writes in
flight. It is therefore decided in polynomial time, as is known to be possible (P. Gibbons and E. Korach, Testing shared
memories, 1997). Deletions, tag updates and conditions can cost more when many are in flight at once.
"""

import math
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Any, NamedTuple

NEVER = math.inf
"""The time of a response that never arrives."""


UNKNOWN = "?"
"""The content of a write whose result no response has revealed. It matches any content."""


class State(NamedTuple):
    """The register's value. content: May be written again by a copy. tag: Uniquely identifies the last write."""

    content: str
    tag: str


@dataclass(frozen=True, slots=True)
class Need:
    """The constraint that a response places on the state that it found.

    absent: Whether the name may have been absent.
    contents: The allowed contents, or with is_other the excluded ones. None allows any.
    tag: The required tag. None allows any.
    """

    absent: bool = True
    contents: frozenset[str] | None = None
    tag: str | None = None
    is_other: bool = False

    def allows(self, state: State | None) -> bool:
        if state is None:
            return self.absent
        fits = (
            self.contents is None or state.content == UNKNOWN or (state.content in self.contents) is not self.is_other
        )
        return fits and self.tag in (None, state.tag)


ANYTHING = Need()
ABSENT = Need(contents=frozenset())
PRESENT = Need(absent=False)


_WHATEVER = "\0"
"""A content or tag that no response names."""


def exactly(content: str, tag: str) -> Need:
    return Need(False, frozenset({content}), tag)


class Effect(Enum):
    PUT = "puts content and tag"
    TAG = "puts a tag on what is there"
    DELETE = "takes it away"


@dataclass(frozen=True, slots=True)
class Access:
    """One access to the register.

    sent, answered: Times in seconds. If a response and another request coincide, either order is allowed.
    content, tag: The values that are written.
    of: An opaque reference for the caller.
    """

    sent: float
    answered: float
    need: Need = ANYTHING
    effect: Effect | None = None
    content: str = ""
    tag: str = ""
    of: Any = field(default=None, compare=False)

    def after(self, state: State | None) -> State | None:
        """Returns the state after this access, given a state that it allows."""
        if self.effect is Effect.PUT:
            return State(self.content, self.tag)
        if self.effect is Effect.TAG:
            return state and State(state.content, self.tag)
        return None if self.effect is Effect.DELETE else state

    def unanswered(self) -> Access:
        """Returns the same access without a response."""
        return replace(self, answered=NEVER)


def is_explained(accesses: Iterable[Access]) -> bool:
    """Returns whether there is an order in which every response is correct."""
    return _Search([each for each in accesses if each.effect or each.answered < NEVER]).finds_an_order()


def first_unexplained(accesses: Sequence[Access]) -> Access | None:
    """Returns the first access whose response contradicts the earlier responses, or None if all are explained."""
    if is_explained(accesses):
        return None
    answered = sorted((each for each in accesses if each.answered < NEVER), key=lambda each: each.answered)
    fine, wrong = 0, len(answered)  # The first `fine` responses are explained; the first `wrong` are not.
    while fine + 1 < wrong:
        middle = (fine + wrong) // 2
        if is_explained(known_at(accesses, answered[middle - 1].answered)):
            fine = middle
        else:
            wrong = middle
    return answered[wrong - 1]


def known_at(accesses: Iterable[Access], moment: float) -> list[Access]:
    """Returns the history as it was at a moment. Accesses that were still in flight have no response."""
    begun = [each for each in accesses if each.sent <= moment]
    return [each if each.answered <= moment else each.unanswered() for each in begun]


def contradiction(accesses: Iterable[Access]) -> list[Access]:
    """Reduces an unexplained history to a minimal set of contradictory responses.

    If there are several such sets, writes are preferred to reads, because they are more informative.
    """
    accesses = list(accesses)
    looks = [each for each in accesses if each.effect is None and each.answered < NEVER]
    writes = [each for each in accesses if each.effect is not None and each.answered < NEVER]
    open_ = [each for each in accesses if each.answered == NEVER]
    looks, open_ = _needed(looks, writes, open_)
    writes, _ = _needed(writes, looks, open_)
    return looks + writes


def _needed(group: list[Access], others: list[Access], open_: list[Access]) -> tuple[list[Access], list[Access]]:
    """Returns the accesses of `group` that the contradiction needs, and `open_` plus the others without responses."""
    size = len(group)
    while size:
        start = 0
        while start < len(group):
            rest = group[:start] + group[start + size :]
            doubted = open_ + [each.unanswered() for each in group[start : start + size]]
            if is_explained(others + rest + doubted):
                start += size
            else:
                group, open_ = rest, doubted
        size //= 2
    return group, open_


class _Place(NamedTuple):
    """A possible configuration. done: A bit for each access that is linearized but still awaits its response."""

    state: State | None
    done: int


class _Search:
    """The state of a search.

    looking, writing: The reads and writes in flight.
    tags, contents: For each value, a bit for each outstanding access that names it.
    """

    def __init__(self, accesses: Sequence[Access]) -> None:
        self._accesses = accesses
        self._looking: dict[int, Access] = {}
        self._writing: dict[int, Access] = {}
        self._tags: defaultdict[str | None, int] = defaultdict(int)
        self._contents: defaultdict[str, int] = defaultdict(int)
        for index, access in enumerate(accesses):
            if access.answered < NEVER:
                self._tags[access.need.tag] |= 1 << index
            for content in access.need.contents or ():
                self._contents[content] |= 1 << index

    def finds_an_order(self) -> bool:
        events = [(each.sent, False, index) for index, each in enumerate(self._accesses)]
        events += [(each.answered, True, index) for index, each in enumerate(self._accesses) if each.answered < NEVER]
        places = {_Place(None, 0)}
        for _, is_answer, index in sorted(events):
            access = self._accesses[index]
            if is_answer:
                places = self._forgotten(index, set(self._past(places, index)))
            elif access.effect:
                self._writing[index] = self._blurred(access)
            else:
                self._looking[index] = access
                places = {self._looked_at(place) for place in places}
            if not places:
                return False
        return True

    def _past(self, places: set[_Place], index: int) -> Iterator[_Place]:
        """Yields the places after this access, whose response arrives now. Other accesses precede it where that
        helps."""
        bit = 1 << index
        spent = sum(1 << number for number, access in self._writing.items() if access.answered == NEVER)
        known: defaultdict[_Place, list[int]] = defaultdict(list)
        todo = deque(sorted(places, key=lambda place: (place.done & spent).bit_count()))
        while todo:
            here = todo.popleft()
            others = known[_Place(here.state, here.done & ~spent)]
            if any(not other & ~here.done for other in others):
                continue  # Rule 5.
            others.append(here.done & spent)
            if here.done & bit:
                yield _Place(here.state, here.done & ~bit)
                continue
            for after in self._nexts(here):
                if (after.done ^ here.done) & spent:
                    todo.append(after)
                else:
                    todo.appendleft(after)

    def _nexts(self, place: _Place) -> Iterator[_Place]:
        state, done = place
        if state is not None and self._tags[state.tag] & ~done:
            return  # Rule 3.
        tried = set()
        for index, access in sorted(self._writing.items(), key=lambda each: each[1].answered):
            what = access.need, access.effect, access.content, access.tag
            if done >> index & 1 or what in tried or not access.need.allows(state):
                continue
            tried.add(what)  # Rule 2.
            after = _Place(access.after(state), done | 1 << index)
            if access.answered < NEVER or self._matters(state, after):
                yield self._looked_at(after)

    def _looked_at(self, place: _Place) -> _Place:
        """Rule 1."""
        state, done = place
        for index, access in self._looking.items():
            if access.need.allows(state):
                done |= 1 << index
        return _Place(state, done)

    def _matters(self, before: State | None, after: _Place) -> bool:
        """Rule 4: returns whether the change enables a waiting access or alters its result."""
        for index, access in (*self._looking.items(), *self._writing.items()):
            if after.done >> index & 1 or not access.need.allows(after.state):
                continue
            if not access.need.allows(before) or access.effect and access.after(before) != access.after(after.state):
                return True
        return False

    def _forgotten(self, index: int, places: set[_Place]) -> set[_Place]:
        """Rule 2: retires a completed access, which may have been the last to name a tag or content."""
        access = self._accesses[index]
        (self._writing if access.effect else self._looking).pop(index)
        self._tags[access.need.tag] &= ~(1 << index)
        for content in access.need.contents or ():
            self._contents[content] &= ~(1 << index)
        if not access.need.contents:
            return places
        self._writing = {number: self._blurred(each) for number, each in self._writing.items()}
        return {_Place(state and State(*self._told_apart(state.content, state.tag)), done) for state, done in places}

    def _blurred(self, access: Access) -> Access:
        content, tag = self._told_apart(access.content, access.tag)
        return access if (content, tag) == (access.content, access.tag) else replace(access, content=content, tag=tag)

    def _told_apart(self, content: str, tag: str) -> tuple[str, str]:
        is_told = content == UNKNOWN or self._contents[content]
        return content if is_told else _WHATEVER, tag if self._tags[tag] else _WHATEVER
