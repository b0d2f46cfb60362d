"""The counters and the problems that a pass reports."""

from dataclasses import dataclass, fields
from typing import NamedTuple


class ImportProblem(NamedTuple):
    """Something that was not copied.

    An empty key means the bucket or one of its settings. Without a bucket, the key is an identity's kind and name.
    """

    bucket: str
    key: str
    version: str
    reason: str


@dataclass(slots=True)
class ImportCounts:
    """The numbers of versions, including unversioned objects and delete markers.

    unchanged: Versions that the destination already had.
    updated: Versions whose tags, ACL, lock or metadata were changed.
    failed: Versions that could not be copied, updated or removed.
    foreign_keys: Keys with data in the destination that is not from the source.
    problems: The number of reported problems, which includes settings and single attributes.
    """

    copied: int = 0
    copied_bytes: int = 0
    unchanged: int = 0
    updated: int = 0
    removed: int = 0
    failed: int = 0
    foreign_keys: int = 0
    problems: int = 0

    @property
    def changes(self) -> int:
        return self.copied + self.updated + self.removed

    def add(self, other: ImportCounts) -> None:
        for each in fields(self):
            setattr(self, each.name, getattr(self, each.name) + getattr(other, each.name))
