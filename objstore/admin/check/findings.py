"""The findings of a check, and its verdict."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, NamedTuple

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
    INCOMPLETE_LISTING = "incomplete_listing"
    DAMAGED_COPY = "damaged_copy"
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
        FindingKind.INCOMPLETE_LISTING,
    }
)


class AcceptableLoss(NamedTuple):
    """consequence: What clients will see after accept(). Further lines list settings.
    identity: What is given up. An operator's confirmation applies only while it stays the same.
    """

    consequence: str
    identity: str
    accept: Callable[[], object]


@dataclass(frozen=True, slots=True)
class CheckFinding:
    """One problem.

    drives: The labels of the drives that it concerns.
    evidence: The timestamps on which it rests. Two examinations agree only if they have seen the same.
    repair: Starts the repair, if there is a safe one.
    loss: Is present if the data is lost for good.
    remember: Creates damage markers for a verified loss, and returns whether it has.
    hash_hex: The hash of the object or the database, if the finding is about one.
    is_unmoved: Whether the lost version is still in MinIO's files.
    """

    kind: FindingKind
    subject: CheckSubject
    detail: str
    drives: Sequence[str] = ()
    evidence: str = ""
    repair: Callable[[], object] | None = field(default=None, compare=False)
    loss: AcceptableLoss | None = field(default=None, compare=False)
    remember: Callable[[], bool] | None = field(default=None, compare=False)
    hash_hex: str = field(default="", compare=False)
    has_marker: bool = field(default=False, compare=False)
    is_unmoved: bool = field(default=False, compare=False)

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
            "hash": self.hash_hex,
            "has_marker": self.has_marker,
            "is_unmoved": self.is_unmoved,
            "consequence": "" if self.loss is None else self.loss.consequence,
            "is_repairable": self.repair is not None,
            "is_repaired": is_repaired,
        }
