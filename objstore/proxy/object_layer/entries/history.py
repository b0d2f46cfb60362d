"""Finds the version that each key had at a time, from the rows of its entries.

The version at a time is the last one that was written by then. A key whose last version is a delete
marker, or had expired, did not exist. The result does not change unless a version is deleted permanently.

The reads have the system's permissions. The functions raise StoreUnavailable.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.core.entries import entry_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import OF_VERSIONS, WRITE_TIMES, Selection
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.version_names import (
    is_deleted,
)
from objstore.http.wsgi.listing_rows import Row
from objstore.proxy.adapter.listing_rows import pop_version_parameters
from objstore.proxy.object_layer.page_reads import PageReads

_FEW_ROWS, _MANY_ROWS = 50, 1000
"""The size of a read grows from the first to the second while its rows are used."""
_LAST_CHARACTER = "\U0010ffff"


class HistoryEntry(NamedTuple):
    """A version or delete marker.

    id: Its id in the Swift API, which is `null` only for a null entry that is current.
    written: When it was written, in the form of an id.
    is_null: Whether S3 calls it `null`.
    restores: The id of the version that it restores, or ''.
    ended: When it expired or the Swift API deleted its key without a marker, in the form of an id, or ''.
    """

    id: str
    written: str
    is_null: bool
    restores: str
    row: Row
    ended: str = ""

    @property
    def is_marker(self) -> bool:
        return is_deleted(self.row.get("content_type", ""))


@dataclass(slots=True)
class KeyHistory:
    """The versions of a key, newest first. A long history has only its newest versions and those around one time.

    current_id: The id of the version that readers see, or '' if there is none.
    """

    name: str
    versions: list[HistoryEntry] = field(default_factory=list)
    current_id: str = ""

    @property
    def current(self) -> HistoryEntry | None:
        return next((version for version in self.versions if version.id == self.current_id), None)

    def shows(self, version_id: str) -> bool:
        """Returns whether readers see a version, or a restore of it."""
        return version_id == self.current_id or (
            (current := self.current) is not None and current.restores == version_id
        )

    def version_at(self, at: Timestamp) -> HistoryEntry | None:
        """Returns the version that the key had at a time, or None if it did not exist."""
        found = next((version for version in self.versions if version.written <= at.normal), None)
        return None if found is None or found.is_marker or "" < found.ended <= at.normal else found


RowOfKey = Callable[[KeyHistory], Row | None]
"""Returns the row that a listing shows for a key, if any."""


class HistoryPage(NamedTuple):
    """next_marker: Where the listing continues if the page has ended before its limit, and otherwise ''."""

    rows: list[Row]
    next_marker: str = ""


class BucketHistory:
    """The histories of a bucket's keys. Each includes the version at the time `at`."""

    def __init__(self, reads: PageReads, bucket: ClientPath, at: Timestamp) -> None:
        self._reads = reads
        self._bucket = bucket._replace(obj=None)
        self._at = at

    def of_key(self, name: str) -> KeyHistory:
        rows = self._rows(_FEW_ROWS, prefix=name, end_marker=after_entries(name))
        is_cut = len(rows) == self._reads.size(_FEW_ROWS)
        return next(iter(_grouped(self._with_time(rows) if is_cut else rows)), KeyHistory(name))

    def page(self, selection: Selection, show: RowOfKey) -> HistoryPage:
        """Lists the keys for which show() returns a row, and the folders that contain such a key.

        A marker that is a folder skips it. A marker inside a folder does not, because a page can end there.
        """
        prefix, marker, folder_of = selection.prefix, selection.marker, selection.subdir_of
        rows: list[Row] = []
        listed_folder = marker if folder_of(marker) == marker else ""
        after, size = marker + _LAST_CHARACTER if listed_folder else marker, _FEW_ROWS
        # A key that has the name of its folder cannot end a page, because that marker would skip the folder.
        while not self._reads.is_spent or (marker != listed_folder and marker == folder_of(marker)):
            histories, has_more = self._after(prefix, after, size)
            for history in histories:
                if len(rows) >= selection.limit:
                    return HistoryPage(rows)
                folder = folder_of(history.name)
                if folder and folder == listed_folder:
                    continue
                marker = history.name
                if (row := show(history)) is not None:
                    rows.append({"subdir": folder} if folder else row)
                    marker, listed_folder = folder or marker, folder
            if not (has_more and histories) or len(rows) >= selection.limit:
                return HistoryPage(rows)
            # If the versions of one key have filled the read, most rows of a larger one would be skipped too.
            after, size = histories[-1].name, min(size * 4, _MANY_ROWS) if len(histories) > 1 else _FEW_ROWS
            if marker == listed_folder:
                after, size = max(after, marker + _LAST_CHARACTER), _FEW_ROWS
        return HistoryPage(rows, marker)

    def _after(self, prefix: str, after: str, size: int) -> tuple[list[KeyHistory], bool]:
        """Returns the histories of the next keys, and whether there may be more keys."""
        rows = self._rows(size, prefix=prefix, marker=after_entries(after))
        if len(rows) < self._reads.size(size):
            return _grouped(rows), False
        return _grouped(rows)[:-1] or _grouped(self._with_time(rows)), True

    def _with_time(self, rows: list[Row]) -> list[Row]:
        """Adds the last version by the time to the first rows of a key."""
        last = ListedEntry.of(rows[-1])
        if not last.is_null and last.position <= self._at.normal:
            return rows
        marker = entry_name(last.key, Timestamp(self._at.ticks + 1))
        return rows + self._rows(1, prefix=last.key, marker=marker, end_marker=after_entries(last.key))

    def _rows(self, size: int, **query: str) -> list[Row]:
        """Each row has the time of its last change, because its position already tells when it was written."""
        return self._reads.rows(self._bucket, size, **query, **{OF_VERSIONS: "true", WRITE_TIMES: ""})


def _grouped(rows: list[Row]) -> list[KeyHistory]:
    found: list[KeyHistory] = []
    for entry in in_order(rows):
        row, version_id = entry.client_row(), entry.position
        if not found or found[-1].name != entry.key:
            found.append(KeyHistory(entry.key))
            if entry.is_shown:
                found[-1].current_id = version_id = entry.id
        restores = pop_version_parameters(row).get(RESTORED_PARAMETER, "")
        found[-1].versions.append(
            HistoryEntry(version_id, entry.position, entry.is_null, restores, row, entry.hidden_since)
        )
    return found
