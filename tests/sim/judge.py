"""The linearizability checker, which finds and explains responses that no order of events allows. Pure.

Each name is checked separately (register.py), which suffices because linearizability is a local property. The first
response that no order explains is a violation. It is then treated as missing, and the search continues.

Listings and container deletions are checked with one rule per entry: the entry must reflect a write that was not
certainly superseded before the request was sent.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum

from tests.sim.operations import Operation, Verb, accesses
from tests.sim.register import (
    ANYTHING,
    NEVER,
    UNKNOWN,
    Access,
    Effect,
    Need,
    contradiction,
    first_unexplained,
    known_at,
)


class Kind(Enum):
    OLD = "an object older than an acknowledged write"
    BACK = "an object that came back after its DELETE"
    MISSING = "an acknowledged object that is not found"
    OLD_TAG = "metadata older than an acknowledged POST"
    ORDER = "reads in an order that no writes have"
    FOREIGN = "what nobody wrote, or only who was refused"
    CONDITION = "a condition that was judged wrongly"
    NO_CONTAINER = "a container that is not found"
    CONTAINER_BACK = "a container that came back after its DELETE"
    OLD_CONTAINER = "metadata of a container older than an acknowledged write"
    UNLISTED = "a listing without what was acknowledged"
    STILL_LISTED = "a listing with what was deleted"
    LISTED_OLD = "a listing with an object as it was before"
    INTO_NOTHING = "an object put into a deleted container"
    DELETED_FULL = "a container deleted with an object in it"
    NOT_EMPTY = "an empty container that cannot be deleted"


@dataclass(frozen=True, slots=True)
class Violation:
    """operations: A small set of contradictory operations, in order. wrong: The one that completed last."""

    kind: Kind
    path: str
    wrong: Operation
    operations: Sequence[Operation]

    def __str__(self) -> str:
        return f"{self.path}: {self.kind.value}: {'; '.join(map(str, self.operations))}"


def violations(operations: Iterable[Operation]) -> list[Violation]:
    """Returns all impossible responses, ordered by the time at which they arrived."""
    operations = list(operations)
    names = accesses(operations)
    found = [each for path in sorted(names) for each in _of_name(path, names[path])]
    for each in operations:
        if each.listed is not None or (each.is_of_container and each.verb is Verb.DELETE and each.is_known):
            found += _of_entries(each, {path: told for path, told in names.items() if _is_in(path, each.path)})
    return sorted(found, key=lambda violation: violation.wrong.answered)


# Names


def _of_name(path: str, told: list[Access]) -> Iterator[Violation]:
    while (wrong := first_unexplained(told)) is not None:
        known = known_at(told, wrong.answered)
        core = contradiction(known)
        authors = _authors(known, [wrong])
        others = _last_words([each for each in core if each is not wrong and each not in authors])
        kind = _kind(wrong, others, authors) if "/" in path else _kind_of_container(wrong, others + authors, authors)
        looks = [each for each in core if each.effect is None]
        yield Violation(kind, path, wrong.of, _in_order([wrong, *others, *_authors(known, looks)]))
        told = [each for each in told if each is not wrong]
        if wrong.effect:
            told.append(replace(wrong, need=ANYTHING, answered=NEVER))


def _last_words(told: list[Access]) -> list[Access]:
    """Omits the writes that another write in the list has superseded, because they add little to a report."""
    newest = max((each.sent for each in told if each.effect), default=-NEVER)
    return [each for each in told if each.effect is None or each.answered > newest]


def _authors(told: list[Access], looks: list[Access]) -> list[Access]:
    """Returns the writes that produced what these reads found, matched by tag or else by content. DELETEs have no
    tag."""
    needs = [each.need for each in looks if each.need.contents and not each.need.is_other]
    found = []
    for need in dict.fromkeys(needs):
        found += _last_words([each for each in told if each.effect and _may_have_left(each, need)])
    return found


def _may_have_left(each: Access, need: Need) -> bool:
    return each.content in (need.contents or ()) if need.tag is None else each.tag == need.tag


def _kind_of_container(wrong: Access, core: list[Access], authors: list[Access]) -> Kind:
    if wrong.need.absent:
        return Kind.NO_CONTAINER
    if not wrong.of.is_of_container:
        return Kind.INTO_NOTHING
    if wrong.need.contents and not authors:
        return Kind.FOREIGN
    return Kind.CONTAINER_BACK if any(each.effect is Effect.DELETE for each in core) else Kind.OLD_CONTAINER


def _kind(wrong: Access, others: list[Access], authors: list[Access]) -> Kind:
    """Classifies a violation. authors: The writes that produced what was found. others: The accesses that contradict
    it."""
    if wrong.of.condition:
        return Kind.CONDITION
    if wrong.need.contents and not any(_fits(each, wrong.need) for each in authors):
        return Kind.FOREIGN
    contents = wrong.need.contents or frozenset()
    effects = {each.effect for each in others if each.content not in contents}
    if wrong.need.absent:
        return Kind.MISSING if Effect.PUT in effects else Kind.ORDER
    for effect, kind in ((Effect.DELETE, Kind.BACK), (Effect.PUT, Kind.OLD), (Effect.TAG, Kind.OLD_TAG)):
        if effect in effects:
            return kind
    return Kind.ORDER


def _fits(author: Access, need: Need) -> bool:
    return author.effect is Effect.TAG or author.content in (need.contents or ())


def _in_order(told: Iterable[Access]) -> list[Operation]:
    return sorted({each.of for each in told}, key=lambda each: each.sent)


# Entries of containers


def _is_in(path: str, parent: str) -> bool:
    return path != parent and path.rpartition("/")[0] == parent


def _of_entries(asked: Operation, names: Mapping[str, list[Access]]) -> Iterator[Violation]:
    """Checks the entries that `asked` depends on. It is a listing or the DELETE of a container."""
    lasts = {path: _Last.before(asked, told) for path, told in names.items()}
    if asked.listed is not None:
        for path in sorted(lasts.keys() | {f"{asked.path}/{name}".lstrip("/") for name in asked.listed}):
            last = lasts.get(path, _Last(frozenset({None}), ()))
            entry = asked.listed.get(path.rpartition("/")[2])
            if entry not in last.contents and not (entry and UNKNOWN in last.contents):
                yield Violation(_kind_of_entry(entry, last), path, asked, [*last.sure, asked])
    elif asked.status == 409:
        if all(last.contents == {None} for last in lasts.values()):
            newest = sorted((each for last in lasts.values() for each in last.sure), key=lambda each: each.answered)
            yield Violation(Kind.NOT_EMPTY, asked.path, asked, [*newest[-1:], asked])
    elif asked.is_done:
        for path, last in lasts.items():
            if None not in last.contents:
                yield Violation(Kind.DELETED_FULL, path, asked, [*last.sure, asked])


@dataclass(frozen=True, slots=True)
class _Last:
    """The possible states of a name.

    contents: The possible contents, including None if the name may be absent.
    sure: The newest write that had certainly completed, if any.
    """

    contents: frozenset[str | None]
    sure: tuple[Operation, ...]

    @classmethod
    def before(cls, asked: Operation, told: Iterable[Access]) -> _Last:
        writes = [each for each in told if each.effect in (Effect.PUT, Effect.DELETE) and each.sent < asked.answered]
        sure = [each for each in writes if each.answered < asked.sent]
        newest = max((each.sent for each in sure), default=-NEVER)
        contents = {each.content if each.effect is Effect.PUT else None for each in writes if each.answered > newest}
        last = tuple(each.of for each in sure if each.sent == newest)
        return cls(frozenset(contents if sure else contents | {None}), last)


def _kind_of_entry(entry: str | None, last: _Last) -> Kind:
    if entry is None:
        return Kind.UNLISTED
    return Kind.STILL_LISTED if last.contents == {None} else Kind.LISTED_OLD
