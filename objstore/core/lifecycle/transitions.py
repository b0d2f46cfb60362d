"""Chooses among the transitions that are due for one version. Times are in Unix seconds unless stated otherwise."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from objstore.core.lifecycle.rules import TRANSITION_MINIMUMS, LifecycleRule
from objstore.core.policy import ARCHIVE_CLASSES, S3_CLASSES
from objstore.core.timestamp import TICKS_PER_SECOND

MINIMUM_BYTES = 128 * 1024
"""Smaller objects stay unless a rule has a size filter."""


class TransitionCandidate(NamedTuple):
    """A version as its listing shows it.

    since: The time at which it was written or became noncurrent, in ticks.
    newer_count: The number of newer noncurrent versions, or None if it is current.
    """

    since: int
    size_bytes: int
    storage_class: str
    newer_count: int | None = None


def due_transitions(
    rules: Sequence[LifecycleRule], candidate: TransitionCandidate, now_s: float, day_s: float, minimum: str
) -> tuple[tuple[LifecycleRule, ...], float]:
    """Returns the rules that may move a version, in order of precedence, and the time since which all have been due.

    The `transitions` of each result begin with the one that is due, followed by the later ones. The transition that
    became due last wins, so that the choice does not depend on the present class, and no object moves back and forth.
    """
    since_s, newer_count, due = candidate.since / TICKS_PER_SECOND, candidate.newer_count, []
    for rule in rules:
        steps = rule.transitions if newer_count is None else rule.noncurrent_transitions
        if steps and rule.matches_size(candidate.size_bytes):
            ordered = sorted(steps, key=lambda each: each.due_s(since_s, day_s))
            due += [
                (at_s, _coldness(step.storage_class), replace(rule, transitions=tuple(ordered[index:])))
                for index, step in enumerate(ordered)
                if (at_s := step.due_s(since_s, day_s)) <= now_s and (newer_count or 0) >= (step.kept_versions or 0)
                if rule.has_size_filter or candidate.size_bytes >= _minimum_bytes(step.storage_class, minimum)
            ]
    chosen = []
    for _, _, rule in sorted(due, key=lambda each: each[:2], reverse=True):
        chosen.append(rule)
        if not rule.tags:
            break
    if not any(next_class(rule, candidate.storage_class) != candidate.storage_class for rule in chosen):
        return (), 0.0
    return tuple(chosen), max(at_s for at_s, _, _ in due)


def next_class(rule: LifecycleRule, present: str) -> str:
    """Returns the class that a result of due_transitions() gives an object. It is never a warmer one."""
    target, *later = (each.storage_class for each in rule.transitions)
    return present if present in later or 0 <= _coldness(target) < _coldness(present) else target


def _coldness(storage_class: str) -> int:
    """Returns the position among S3's classes, or -1 for an operator's own."""
    return S3_CLASSES.index(storage_class) if storage_class in S3_CLASSES else -1


def _minimum_bytes(storage_class: str, minimum: str) -> int:
    return 0 if minimum != TRANSITION_MINIMUMS[0] and storage_class in ARCHIVE_CLASSES else MINIMUM_BYTES
