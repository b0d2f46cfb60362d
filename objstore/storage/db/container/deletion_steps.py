"""The pending records of a container's own deletion, which save a commit for each step. See doc/formats/databases.md.

    ("closed", timestamp, value)        sets the metadata item that closes or reopens the container
    ("deleted", timestamp, "")          deletes the container, or confirms its deletion

A server appends a record after it has checked the step's conditions, so a merge applies it unconditionally. The records
commute with the rows of objects, and merging them again changes nothing.
"""

from typing import Any, NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.storage.db.pending import records

CLOSED, DELETED = "closed", "deleted"


class DeletionStep(NamedTuple):
    kind: str
    timestamp: Timestamp
    value: str = ""

    @classmethod
    def parse(cls, items: tuple[Any, ...]) -> DeletionStep:
        """Raises ValueError or TypeError."""
        kind, timestamp, value = map(records.checked_text, items)
        if kind not in (CLOSED, DELETED):
            raise ValueError(f"{kind!r} is not a step of a deletion")
        return cls(kind, Timestamp.parse(timestamp), value)

    @property
    def record(self) -> bytes:
        return records.record_of((self.kind, self.timestamp.internal, self.value))
