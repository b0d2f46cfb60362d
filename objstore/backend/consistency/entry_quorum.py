"""The latest entry of a key, decided from the pages of its members (core/wire/entries.py). Pure.

The rule goes through the positions that any member reports, from the greatest. The first row that applies decides:

    a majority has the entry           It is the candidate.
    too few members can have had it    It was never acknowledged, and is passed over.
    no member has its tombstone        It is the candidate. The caller's read of that entry completes or excludes it.
    every member has its tombstone     It is passed over.
    some members lack its tombstone    They get it, and all are asked again.

The result is never a merge of different answers. One member may have answered before a new entry arrived, and another
after the previous one was removed, so that the merge would show a state that the key never had.

A silent or stale member may have anything. See doc/decisions/0074-version-entries.md.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Set
from typing import NamedTuple

from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.core.wire.entries import EntryPage, EntryState, KeyHead

LIVE = (EntryState.COMMITTED, EntryState.PREPARED)


class Position(NamedTuple):
    """The place of an entry among those of its key. The ticks are 0 for no entry."""

    ticks: int = 0
    is_version: bool = False

    @classmethod
    def of(cls, head: KeyHead) -> Position:
        return cls(head.position, head.position > 0 and not head.is_null)


class TombstonePush(NamedTuple):
    """A repair: the member `holder` must push the tombstone of an entry to the members in `lacking`."""

    position: Position
    holder: int
    lacking: tuple[int, ...]


class PageVerdict(NamedTuple):
    """candidate: The latest entry if there are no repairs, or None if it is on a later page, below `lowest`."""

    candidate: Position | None
    repairs: tuple[TombstonePush, ...]
    lowest: int = 0


class EntryQuorum:
    """The pages with one upper bound, by member.

    in_sync: The members whose lack of an entry proves something.
    counted: The members that decide. These are the in-sync ones, or all if that is no quorum and all have responded.
    write_quorum: The number of slots without which no entry is acknowledged.
    """

    def __init__(
        self,
        slots: ReplicaSlots,
        write_quorum: int,
        pages: Mapping[int, EntryPage],
        in_sync: Set[int],
        counted: Set[int],
    ) -> None:
        self._slots = slots
        self._write_quorum = write_quorum
        self._pages = {member: pages[member] for member in counted}
        self._in_sync = in_sync

    def shared_head(self, needed: int, *, ignores_prepared: bool = False) -> KeyHead | None:
        """Returns a head that the in-sync members of `needed` slots have, or that all counted members have.

        Stale members can agree because they have all lost the key, as two replaced drives have.
        """
        heads = {member: page.head.settled if ignores_prepared else page.head for member, page in self._pages.items()}
        for head, count in Counter(heads.values()).items():
            having = [member for member, each in heads.items() if each == head and member in self._in_sync]
            if not head.is_unsettled and (count == len(heads) or self._slots.filled(having, self._in_sync) >= needed):
                return head
        return None

    def decide(self, below: int, excluded: Collection[Position] = (), *, is_thorough: bool = False) -> PageVerdict:
        """Applies the table to the positions below the pages' upper bound.

        excluded: The entries that a read has found not to exist.
        is_thorough: A committed entry or a tombstone counts even if only one member has it.
        """
        lowest = max(page.lowest for page in self._pages.values())
        found = {
            Position(ticks, is_version)
            for page in self._pages.values()
            for is_version, states in ((True, page.states), (False, page.null))
            for ticks in states
            if lowest <= ticks < below
        }
        repairs: list[TombstonePush] = []
        for position in sorted(found, reverse=True):
            states = {member: _state(page, position) for member, page in self._pages.items()}
            known = [member for member, state in states.items() if state is not None]
            committed = [member for member in known if states[member] is EntryState.COMMITTED]
            removed = [member for member in known if states[member] not in LIVE]
            is_open = self._possible(known) >= self._write_quorum or (is_thorough and bool(committed or removed))
            is_held = not is_thorough and self._slots.is_majority(committed, self._in_sync)
            if (is_held or (is_open and not removed)) and position not in excluded:
                return PageVerdict(position, tuple(repairs))
            is_old = len(removed) == len(known) and EntryState.REMOVED not in states.values()
            if is_open and 0 < len(removed) < len(states) and (is_thorough or not is_old):
                repairs.append(TombstonePush(position, removed[0], tuple(sorted(states.keys() - set(removed)))))
        return PageVerdict(None if lowest else Position(), tuple(repairs), lowest)

    def _possible(self, members: Collection[int]) -> int:
        """Returns the number of slots that are silent or stale, or have one of these members."""
        return self._slots.count - len(self._slots.touched(self._in_sync) - self._slots.touched(members))


def _state(page: EntryPage, position: Position) -> EntryState | None:
    """Returns a member's state of an entry. The null entry is rewritten, so a later state stands for earlier ones."""
    if position.is_version:
        return page.states.get(position.ticks)
    later = [state for ticks, state in page.null.items() if ticks >= position.ticks]
    return next((state for state in later if state is not EntryState.PREPARED), next(iter(later), None))
