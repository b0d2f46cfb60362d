"""A bucket's trash: versioning, and a lifecycle rule that is stored apart from the user's rules.

The rule leaves the history that a versioned bucket had before, and what it loses after the trash is off. A shorter rule
of the user is extended to the trash's period, and a longer one replaces the trash's rule for its prefix.
"""

import json
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from itertools import chain

from objstore.core.errors import DomainError
from objstore.core.lifecycle.plan import DueRemoval, LifecycleAction, LifecyclePlanner, ListedCurrent, ListedVersion
from objstore.core.lifecycle.rules import LifecycleRule
from objstore.core.timestamp import TICKS_PER_SECOND

TRASH_SYSMETA = "objstore-trash"
TRASH_DAYS = "x-versions-trash-days"
"""The container header that shows and sets the period. 0 turns the trash off."""
DAYS_MAX = 36_500
_RULE_ID = "(trash)"


class TrashNotEmpty(DomainError):
    def __init__(self) -> None:
        super().__init__("The bucket's trash still holds deleted objects. Empty it with: objstore trash empty BUCKET")


@dataclass(frozen=True, slots=True)
class Trash:
    """The setting, which stays when it is turned off, so that its contents still expire.

    since_s, until_s: When it was turned on and off, in Unix seconds. The first is 0 if the bucket had no versions.
    owns_versioning: Versioning is enabled only for the trash, and is suspended with it.
    """

    days: int
    since_s: float
    until_s: float | None = None
    owns_versioning: bool = False

    @property
    def is_on(self) -> bool:
        return self.until_s is None

    def dump(self) -> str:
        return json.dumps(asdict(self), separators=(",", ":"))

    @property
    def rule(self) -> LifecycleRule:
        return LifecycleRule(_RULE_ID, removes_markers=True, noncurrent_days=self.days)

    def is_own(self, rule: LifecycleRule) -> bool:
        return rule == self.rule

    def yields_to(self, rules: Iterable[LifecycleRule]) -> bool:
        """Returns whether one of a key's rules keeps its versions longer."""
        return any(rule.kept_versions or (rule.noncurrent_days or 0) > self.days for rule in rules)

    def extended(self, rules: Iterable[LifecycleRule]) -> list[LifecycleRule]:
        """Returns the user's rules, so that none removes a version that is still in the trash."""
        return [
            replace(rule, noncurrent_days=self.days)
            if self.is_on and rule.removes_versions and (rule.noncurrent_days or 0) < self.days
            else rule
            for rule in rules
        ]

    def plan(
        self,
        planner: LifecyclePlanner,
        rules: Sequence[LifecycleRule],
        key: str,
        current: ListedCurrent | None,
        versions: Iterable[ListedVersion],
        *,
        is_versioning_enabled: bool,
    ) -> list[DueRemoval]:
        """Works like LifecyclePlanner.plan(), and adds the trash's removals."""
        own = replace(self.rule, noncurrent_days=None) if self.yields_to(rules) else self.rule
        # While versioning is suspended, a write still makes a version noncurrent, and a DELETE leaves a marker.
        until_s = (
            math.inf if self.until_s is None or (self.owns_versioning and not is_versioning_enabled) else self.until_s
        )

        def covers(written: int, lost: int) -> bool:
            return self.since_s <= written / TICKS_PER_SECOND and lost / TICKS_PER_SECOND <= until_s

        older = iter(versions)
        newest = next(older, None)
        found = []
        for due in planner.plan([*self.extended(rules), own], key, current, chain([newest] if newest else [], older)):
            written = due.version.written if due.version else 0
            lost = due.successor.written if due.successor else due.current.changed if due.current else written
            if not covers(written, lost):
                due = due._replace(rules=tuple(rule for rule in due.rules if rule is not own))
            if due.rules:
                found.append(due)
        if current is None and newest is not None and not newest.is_marker and covers(newest.written, newest.written):
            # X-Delete-At has removed the object without a marker, from which its time in the trash could be counted.
            due_s = newest.written / TICKS_PER_SECOND + planner.day_s
            if due_s <= planner.now_s:
                found.append(DueRemoval(LifecycleAction.EXPIRE, key, None, newest, (own,), due_s))
        return found


def stored_trash(sysmeta: Mapping[str, str]) -> Trash | None:
    """Returns the trash in a container's system metadata, or None. Raises ValueError if it cannot be read."""
    text = sysmeta.get(TRASH_SYSMETA)
    try:
        return Trash(**json.loads(text)) if text else None
    except TypeError as error:
        raise ValueError(f"not a trash setting that this release knows: {error}") from None
