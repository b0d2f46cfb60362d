"""Finds the version that each key had at a time, from the rows of its entries. See versions/history.py."""

from objstore.core.entries import entry_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import OF_VERSIONS, WRITE_TIMES
from objstore.core.timestamp import Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.version_names import NULL
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.listing_rows import pop_version_parameters
from objstore.object_layer.versions.history import BucketHistory, HistoryEntry, KeyHistory


class EntryHistory(BucketHistory):
    def of_key(self, name: str) -> KeyHistory:
        rows = self._rows(self._few_rows, prefix=name, end_marker=after_entries(name))
        is_cut = len(rows) == self._reads.size(self._few_rows)
        return next(iter(_grouped(self._with_time(rows) if is_cut else rows)), KeyHistory(name))

    def _after(self, prefix: str, after: str, size: int) -> tuple[list[KeyHistory], bool]:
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
                found[-1].linked = "" if version_id == NULL else version_id
        restores = pop_version_parameters(row).get(RESTORED_PARAMETER, "")
        found[-1].versions.append(
            HistoryEntry(version_id, entry.position, entry.is_null, restores, row, entry.hidden_since)
        )
    return found
