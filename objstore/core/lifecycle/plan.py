"""Decides from the listing of one key which of its versions are due for removal or for a transition.

The daemon and the dry run of `objstore bucket lifecycle` both use this module. Listings have no tags, so a DueRemoval
names every rule that is due if the tags match, and the caller reads the tags only if it has to.

Times are in ticks of core/timestamp.py.
"""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from objstore.core.lifecycle.rules import DAY_S, TRANSITION_MINIMUMS, LifecycleRule
from objstore.core.lifecycle.transitions import TransitionCandidate, due_transitions
from objstore.core.policy import STANDARD_CLASS
from objstore.core.timestamp import TICKS_PER_SECOND

KEPT_VERSIONS_MAX = 100
"""S3's limit for NewerNoncurrentVersions."""
DUE_VERSIONS_MAX = 10_000
"""The most noncurrent versions of one key in one plan. The oldest ones are chosen, and a later plan has the rest."""


class LifecycleAction(Enum):
    """The kinds of removal, and the transition. The values are the names of the daemon's counters."""

    EXPIRE = "expired"
    REMOVE_VERSION = "versions_removed"
    REMOVE_MARKER = "markers_removed"
    ABORT_UPLOAD = "uploads_aborted"
    TRANSITION = "transitioned"


class ListedVersion(NamedTuple):
    """A stored version or delete marker.

    written: The time at which it was written.
    changed: The time of its last change, which includes changes of its tags.
    """

    id: str
    written: int
    changed: int
    size_bytes: int
    is_marker: bool = False
    storage_class: str = STANDARD_CLASS


class ListedCurrent(NamedTuple):
    """The current object of a key.

    changed: The time at which it replaced the previous entry. A change of its tags or metadata does not count.
    version_id: Its id, or None in a bucket without versions.
    """

    changed: int
    size_bytes: int
    version_id: str | None
    storage_class: str = STANDARD_CLASS


class DueRemoval(NamedTuple):
    """A removal or a transition that is due, provided that the tags match one of the rules.

    version: The stored version to remove or to expire, or None in a bucket without versions.
    due_s: The time since which all the rules have been due, in Unix seconds.
    successor: The version whose arrival made this one noncurrent, or None if it is the latest one.
    newer: The newest noncurrent versions before this one, which a rule may have to keep.
    """

    action: LifecycleAction
    key: str
    current: ListedCurrent | None
    version: ListedVersion | None
    rules: tuple[LifecycleRule, ...]
    due_s: float
    successor: ListedVersion | None = None
    newer: tuple[ListedVersion, ...] = ()

    @property
    def needs_tags(self) -> bool:
        if self.action is LifecycleAction.TRANSITION:
            return bool(self.rules[0].tags)  # The rules lead to different classes.
        return all(rule.tags for rule in self.rules)

    def deciding_rule(self, tags: Mapping[str, str]) -> LifecycleRule | None:
        """Returns the first rule that matches a version with these tags, or None."""
        return next((rule for rule in self.rules if rule.matches_tags(tags)), None)


@dataclass(frozen=True, slots=True)
class LifecyclePlanner:
    """Plans removals as of `now_s`. `day_s` is the length of a day, which only tests change."""

    now_s: float
    day_s: float = DAY_S
    transition_minimum: str = TRANSITION_MINIMUMS[0]

    def plan(
        self, rules: Sequence[LifecycleRule], key: str, current: ListedCurrent | None, versions: Iterable[ListedVersion]
    ) -> list[DueRemoval]:
        """Returns the due removals of one key, in the order in which to execute them.

        rules: The enabled rules that match the key.
        versions: The stored versions, newest first.

        Noncurrent versions are removed oldest first, because the age of each one is counted from its successor.
        Transitions come last, so that they find nothing where a removal has succeeded.
        """
        found: deque[DueRemoval] = deque(maxlen=DUE_VERSIONS_MAX)
        moving: list[DueRemoval] = []
        movers = [rule for rule in rules if rule.transitions or rule.noncurrent_transitions]
        shown = successor = None
        newer: tuple[ListedVersion, ...] = ()
        count = 0
        for version in versions:
            count += 1
            if current is not None and version.id == current.version_id:
                shown = version
            elif successor is not None:
                found += self._noncurrent(rules, key, current, version, successor, newer)
                if movers and not version.is_marker and len(moving) < DUE_VERSIONS_MAX:
                    candidate = TransitionCandidate(
                        successor.written, version.size_bytes, version.storage_class, len(newer)
                    )
                    moving += self._transition(movers, candidate, key, current, version, successor)
                if not version.is_marker and len(newer) < KEPT_VERSIONS_MAX:
                    newer += (version,)
            successor = version
        last: list[DueRemoval] = []
        if current is not None:
            last = self._expired(rules, key, current, shown)
            if movers:
                since = current.changed if shown is None else shown.written
                candidate = TransitionCandidate(since, (shown or current).size_bytes, current.storage_class)
                moving += self._transition(movers, candidate, key, current, shown)
        elif count == 1 and successor is not None and successor.is_marker:
            last = self._lone_marker(rules, key, successor)
        return [*reversed(found), *last, *moving] if found or moving else last

    def _transition(
        self,
        rules: Sequence[LifecycleRule],
        candidate: TransitionCandidate,
        key: str,
        current: ListedCurrent | None,
        version: ListedVersion | None,
        successor: ListedVersion | None = None,
    ) -> list[DueRemoval]:
        chosen, due_s = due_transitions(rules, candidate, self.now_s, self.day_s, self.transition_minimum)
        if not chosen:
            return []
        return [DueRemoval(LifecycleAction.TRANSITION, key, current, version, chosen, due_s, successor)]

    def _expired(
        self, rules: Sequence[LifecycleRule], key: str, current: ListedCurrent, shown: ListedVersion | None
    ) -> list[DueRemoval]:
        modified_s = (current.changed if shown is None else shown.written) / TICKS_PER_SECOND
        size_bytes = (shown or current).size_bytes
        due = [
            (at_s, rule)
            for rule in rules
            if (at_s := rule.expiry_s(modified_s, self.day_s)) is not None
            if at_s <= self.now_s and rule.matches_size(size_bytes)
        ]
        return [DueRemoval(LifecycleAction.EXPIRE, key, current, shown, *_rules_and_time(due))] if due else []

    def _noncurrent(
        self,
        rules: Sequence[LifecycleRule],
        key: str,
        current: ListedCurrent | None,
        version: ListedVersion,
        successor: ListedVersion,
        newer: tuple[ListedVersion, ...],
    ) -> list[DueRemoval]:
        due = [
            (at_s, rule)
            for rule in rules
            if rule.removes_versions and len(newer) >= (rule.kept_versions or 0)
            if (at_s := rule.removal_s(successor.written / TICKS_PER_SECOND, self.day_s)) <= self.now_s
            if rule.matches_size(version.size_bytes) and not (version.is_marker and rule.tags)
        ]
        if not due:
            return []
        chosen, due_s = _rules_and_time(due)
        return [DueRemoval(LifecycleAction.REMOVE_VERSION, key, current, version, chosen, due_s, successor, newer)]

    def _lone_marker(self, rules: Sequence[LifecycleRule], key: str, marker: ListedVersion) -> list[DueRemoval]:
        """Plans the removal of a delete marker that hides no version. As in S3, Days and Date also apply to it."""
        written_s = marker.written / TICKS_PER_SECOND
        due = [
            (at_s, rule)
            for rule in rules
            if not (rule.tags or rule.has_size_filter)
            if (at_s := 0.0 if rule.removes_markers else rule.expiry_s(written_s, self.day_s)) is not None
            if at_s <= self.now_s
        ]
        return [DueRemoval(LifecycleAction.REMOVE_MARKER, key, None, marker, *_rules_and_time(due))] if due else []


def _rules_and_time(due: Sequence[tuple[float, LifecycleRule]]) -> tuple[tuple[LifecycleRule, ...], float]:
    """Returns the rules, the one that became due first at the front, and the latest of their times."""
    ordered = sorted(due, key=lambda pair: pair[0])
    return tuple(rule for _, rule in ordered), ordered[-1][0]
