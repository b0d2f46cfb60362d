"""The rows of a listing with OF_VERSIONS as the entries of keys (core/entries.py). Pure.

The null entry's row precedes those of its key's ids, whatever its position.
"""

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from objstore.core.entries import HIDDEN_PARAMETER, HIDDEN_SINCE, entry_id, is_shown
from objstore.core.listing import MARK, POSITION
from objstore.core.names import RESERVED
from objstore.core.version_names import NULL, is_deleted

Row = dict[str, Any]


class ListedEntry(NamedTuple):
    """An entry and its row. `position` has the form of an id."""

    key: str
    position: str
    is_null: bool
    row: Row

    @classmethod
    def of(cls, row: Row) -> ListedEntry:
        name = row["name"]
        at = entry_id(name)
        return cls(name, row[POSITION], True, row) if at is None else cls(name.partition(RESERVED)[0], at, False, row)

    @property
    def id(self) -> str:
        return NULL if self.is_null else self.position

    @property
    def rank(self) -> tuple[str, bool]:
        """Sorts the entries of a key from the oldest."""
        return self.position, not self.is_null

    @property
    def is_marker(self) -> bool:
        return is_deleted(self.row["content_type"])

    @property
    def is_shown(self) -> bool:
        """Whether the key exists while this is its latest entry."""
        return is_shown(self.row["content_type"])

    @property
    def hidden_since(self) -> str:
        """When the entry was hidden, in the form of an id, or '' if it is not hidden or that is unknown."""
        content_type: str = self.row["content_type"]
        return content_type.partition(HIDDEN_PARAMETER + HIDDEN_SINCE)[2]

    def is_too_late(self, seal: int) -> bool:
        """Returns whether the row has arrived after the snapshot with this seal. A seal of 0 excludes no row."""
        return 0 < seal <= int(self.row.get(MARK, 0))

    def client_row(self) -> Row:
        """Returns the row under the key's name, without what only the store needs."""
        row = {**self.row, "name": self.key, "content_type": self.row["content_type"].partition(HIDDEN_PARAMETER)[0]}
        row.pop(POSITION, None)
        row.pop(MARK, None)
        return row


def in_order(rows: Iterable[Row]) -> Iterator[ListedEntry]:
    """Yields the entries in the rows of a listing without a delimiter, with those of each key from the latest."""
    null = None
    for entry in map(ListedEntry.of, rows):
        if null is not None and (entry.key != null.key or entry.rank < null.rank):
            yield null
            null = None
        if entry.is_null:
            null = entry
        else:
            yield entry
    if null is not None:
        yield null
