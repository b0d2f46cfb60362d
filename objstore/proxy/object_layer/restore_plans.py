"""Lists what a restore would change: to a time, to a snapshot, or from the trash. See doc/formats/objects.md."""

from collections.abc import Iterator

from objstore.core.listing import POSITION, Selection
from objstore.core.timestamp import Timestamp
from objstore.core.undo import ALL, CHANGES, NO_VERSION, SNAPSHOT, TRASH
from objstore.core.version_names import NULL
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.object_layer import past
from objstore.proxy.object_layer.entries.history import KeyHistory, RowOfKey
from objstore.proxy.object_layer.page_reads import PageReads
from objstore.proxy.object_layer.snapshots.reads import SnapshotReader


def list_changes(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the GET of a bucket with the parameters AT and CHANGES. Raises what past.listing() does."""
    at, query = past.time_of(store, request), request.query

    def rows_of_keys(reads: PageReads) -> RowOfKey:
        if query[CHANGES] == TRASH:
            return _last_loss
        wanted = past.rows_at(at)
        if SNAPSHOT in query:
            reader = SnapshotReader(store, request, query[SNAPSHOT], reads)
            wanted = _matching(reader.keys(Selection(0, query.get("marker", ""), prefix=query.get("prefix", ""))))
        return wanted if query[CHANGES] == ALL else lambda history: _change(history, wanted(history))

    return past.listing(store, request, at, rows_of_keys)


def _matching(keys: Iterator[tuple[str, Row | None]]) -> RowOfKey:
    """Returns a function that finds a key's row. It must be called in the order of the keys."""
    found: tuple[str, Row | None] | None = ("", None)

    def find(history: KeyHistory) -> Row | None:
        nonlocal found
        while found is not None and found[0] < history.name:
            found = next(keys, None)
        row = found[1] if found is not None and found[0] == history.name else None
        if row is not None and (position := row.pop(POSITION, None)) and history.current_id != NULL:
            row["version_id"] = position  # That is the id of a null entry which is not current.
        return row

    return find


def _change(history: KeyHistory, wanted: Row | None) -> Row | None:
    """Returns the step for a key that does not show the wanted version."""
    if wanted is not None:
        is_shown = history.shows(wanted["version_id"]) and not _is_altered(history, wanted)
        return None if is_shown else _step(history, wanted)
    if (current := history.current) is None:
        return None
    return _step(history, past.listed_row(history, current)) | {"action": "delete"}


def _is_altered(history: KeyHistory, wanted: Row) -> bool:
    """Returns whether the current version is a restore of the wanted one whose metadata has changed since."""
    current = history.current
    if current is None or current.id == wanted["version_id"]:
        return False
    return bool(current.row["last_modified"] != Timestamp.parse(current.written).isoformat)


def _last_loss(history: KeyHistory) -> Row | None:
    """Returns the step for a key's newest version that has been deleted or overwritten, and is not shown again."""
    current_id = "" if history.current_id == NULL else history.current_id
    lost: Row = {"lost": Timestamp.parse(current_id).isoformat} if current_id else {}
    for version in history.versions:
        if version.written == current_id:
            continue  # It is the current version, or the null entry of which that is a copy.
        if not version.is_marker and not history.shows(version.id):
            return _step(history, past.listed_row(history, version)) | lost
        lost = {"lost": Timestamp.parse(version.written).isoformat}
    return None


def _step(history: KeyHistory, row: Row) -> Row:
    latest = history.current_id or (history.versions[0].id if history.versions else NO_VERSION)
    return row | {"action": "revert" if history.current_id else "undelete", "latest": latest}
