"""Finds the version that each key had at a time, from the rows of a bucket and of its versions container.

The version at a time is the last one that was written or made current by then. A key whose last version is a delete
marker, or had expired, did not exist. The result does not change unless a version is deleted permanently.

The reads have the system's permissions. The functions raise StoreUnavailable.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NamedTuple

from objstore.core.listing import Selection
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.version_names import (
    AFTER_IDS,
    NULL,
    NULL_PARAMETER,
    WRITTEN_PARAMETER,
    is_deleted,
    is_plain_time,
    parse_version_name,
    version_name,
    versions_container,
)
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.links import version_of_row
from objstore.object_access.listing_rows import pop_version_parameters
from objstore.object_layer.page_reads import PageReads

_FEW_ROWS, _MANY_ROWS = 50, 1000
"""The size of a read grows from the first to the second while its rows are used."""
_LAST_CHARACTER = "\U0010ffff"


class HistoryEntry(NamedTuple):
    """A version or delete marker.

    id: Its id in the Swift API, which is `null` only for a current object that is not in the versions container.
    written: When it was written, in the form of an id. An object from before versioning has the time of
    its last POST as its id.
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
    linked: When the key's link was pointed at that version, in the form of an id, or '' if it has no link.
    """

    name: str
    versions: list[HistoryEntry] = field(default_factory=list)
    current_id: str = ""
    linked: str = ""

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
        if found is not None and found.written <= self.linked <= at.normal:
            found = self.current or found  # Swift's PUT with a version id makes an older version current.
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
        self._hidden = self._bucket._replace(container=versions_container(bucket.container or ""))
        self._at = at

    @property
    def _few_rows(self) -> int:
        return _FEW_ROWS

    def of_key(self, name: str) -> KeyHistory:
        current = self._reads.rows(self._bucket, 1, prefix=name)
        versions = self._reads.rows(self._hidden, _FEW_ROWS, prefix=f"\0{name}\0")
        found = self._grouped(current, versions).get(name) or KeyHistory(name)
        return self._completed(found) if len(versions) == self._reads.size(_FEW_ROWS) else found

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
        # The bucket comes first, because an object is stored as a version before it leaves its key.
        current = self._reads.rows(self._bucket, size, prefix=prefix, marker=after)
        versions = self._reads.rows(
            self._hidden, size, prefix=f"\0{prefix}", marker=after and f"\0{after}\0{AFTER_IDS}"
        )
        found = sorted(self._grouped(current, versions).values(), key=lambda history: history.name)
        has_more = len(current) == self._reads.size(size)
        if has_more:
            found = [history for history in found if history.name <= current[-1]["name"]]
        if len(versions) < self._reads.size(size):
            return found, has_more
        cut = versions[-1]["name"][1:].rpartition("\0")[0]  # The read has ended among the versions of this key.
        return [history for history in found if history.name < cut] or [self._completed(found[0])], True

    def _completed(self, history: KeyHistory) -> KeyHistory:
        """Adds the two versions around the time, and the current one.

        The later of the two may be a null version that was written before the time.
        """
        prefix = f"\0{history.name}\0"
        if all(version.written > self._at.normal for version in history.versions):
            marker = version_name(history.name, Timestamp(self._at.ticks + 1))
            later = self._reads.rows(self._hidden, 1, prefix=prefix, marker=f"{marker}{AFTER_IDS}", reverse="true")
            rows = [*later, *self._reads.rows(self._hidden, 1, prefix=prefix, marker=marker)]
            self._extend(history, rows)
        if history.linked and history.current is None:
            name = version_name(history.name, Timestamp.parse(history.current_id))
            self._extend(history, self._reads.rows(self._hidden, 1, prefix=name))
        return history

    def _extend(self, history: KeyHistory, rows: list[Row]) -> None:
        history.versions += self._grouped([], rows).get(history.name, KeyHistory("")).versions

    def _grouped(self, current: list[Row], versions: list[Row]) -> dict[str, KeyHistory]:
        found = {}
        for row in current:
            linked = version_of_row(row, self._bucket.container or "")
            history = found[row["name"]] = KeyHistory(row["name"], [], linked or NULL)
            put = f"{datetime.fromisoformat(row['last_modified']).replace(tzinfo=UTC).timestamp():016.5f}"
            if linked is None:
                history.versions.append(HistoryEntry(NULL, put, True, "", row))
            else:
                history.linked = put
        for row in versions:
            if (parsed := parse_version_name(row["name"])) is not None:
                name, version_id = parsed
                marks = pop_version_parameters(row)
                null, restores = marks.get(NULL_PARAMETER, ""), marks.get(RESTORED_PARAMETER, "")
                written = null if is_plain_time(null) else marks.get(WRITTEN_PARAMETER, version_id)
                version = HistoryEntry(version_id, written, bool(null), restores, row)
                (found.get(name) or found.setdefault(name, KeyHistory(name))).versions.append(version)
        return found
