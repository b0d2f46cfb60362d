"""The findings of a check, and its verdict."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from objstore.admin.check.subjects import CheckSubject


class FindingSeverity(StrEnum):
    DAMAGED = "damaged"
    """Data cannot be read."""
    DEGRADED = "degraded"
    """All data can be read, but a copy or a row is missing or wrong."""
    UNUSED = "unused"
    """Space is wasted."""


class CheckVerdict(StrEnum):
    OK = "ok"
    DEGRADED = "degraded"
    DAMAGED = "damaged"
    INCOMPLETE = "incomplete"


class FindingKind(StrEnum):
    """doc/operations/check.md explains each."""

    LOST = "lost"
    CORRUPT = "corrupt"
    UNREACHABLE = "unreachable"
    BROKEN_REFERENCE = "broken_reference"
    LOST_LISTING = "lost_listing"
    MISSING_COPY = "missing_copy"
    CORRUPT_COPY = "corrupt_copy"
    OUTDATED_COPY = "outdated_copy"
    UNLISTED = "unlisted"
    OUTDATED_ROW = "outdated_row"
    MISPLACED = "misplaced"
    UNUSED = "unused"
    STRAY_FILE = "stray_file"

    @property
    def severity(self) -> FindingSeverity:
        if self in (FindingKind.UNUSED, FindingKind.STRAY_FILE):
            return FindingSeverity.UNUSED
        return FindingSeverity.DAMAGED if self in _DAMAGE else FindingSeverity.DEGRADED


_DAMAGE = frozenset(
    {
        FindingKind.LOST,
        FindingKind.CORRUPT,
        FindingKind.UNREACHABLE,
        FindingKind.BROKEN_REFERENCE,
        FindingKind.LOST_LISTING,
    }
)


@dataclass(frozen=True, slots=True)
class CheckFinding:
    """One problem.

    drives: The labels of the drives that it concerns.
    evidence: The timestamps on which it rests. Two examinations agree only if they have seen the same.
    repair: Starts the repair, if there is a safe one.
    """

    kind: FindingKind
    subject: CheckSubject
    detail: str
    drives: Sequence[str] = ()
    evidence: str = ""
    repair: Callable[[], object] | None = field(default=None, compare=False)

    @property
    def fingerprint(self) -> str:
        return repr((self.kind.value, self.subject[:2], self.detail, sorted(self.drives), self.evidence))

    def to_json(self, *, is_repaired: bool = False) -> dict[str, Any]:
        return {
            "severity": self.kind.severity.value,
            "kind": self.kind.value,
            **self.subject._asdict(),
            "detail": self.detail,
            "drives": sorted(self.drives),
            "is_repairable": self.repair is not None,
            "is_repaired": is_repaired,
        }
