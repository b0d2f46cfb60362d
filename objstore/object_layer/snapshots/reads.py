"""Reading a snapshot: its listing, and the version that it has of one key.

A key without a pin has its current version, unless its newest version is not the current one. That version may belong
to a write that began before the snapshot and can still take effect, so the reader pins the key first.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from objstore.core.listing import Selection
from objstore.core.names import RESERVED, ClientPath, quoted
from objstore.core.row_etag import split
from objstore.core.snapshots import (
    ABSENT,
    UNDECIDED,
    KeyPins,
    catalog_of,
    is_plain_state,
    plain_state,
    snapshots_container,
)
from objstore.core.timestamp import Timestamp
from objstore.core.undo import NEXT_MARKER
from objstore.core.version_names import (
    AFTER_IDS,
    NULL,
    NULL_PARAMETER,
    is_deleted,
    is_plain_time,
    parse_version_name,
    version_name,
    versions_container,
)
from objstore.http.wsgi.listing_rows import Row, is_json_listing
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.bound import BoundStore
from objstore.object_access.listing_rows import pop_version_parameters
from objstore.object_access.pins import current_row, pin, plain_states, read_pins, state_of_row
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_layer.page_reads import PageReads
from objstore.object_layer.versions.history import HistoryPage
from objstore.object_layer.versions.key import KeyVersions

_PAGE_ROWS = 1024
_FOLDER_PAGE_ROWS = 64
"""The size of the pages after a common prefix or a key has filled one, because most of their rows are skipped too."""
_PIN_REQUESTS = 4
_LAST_CHARACTER = "\U0010ffff"


class NextKeys(NamedTuple):
    """Consecutive keys that a snapshot may have. `last` is the last of them if more may follow.

    row_of: Returns the row of one of them, or None if the snapshot lacks it. That may take further requests.
    """

    names: Sequence[str]
    row_of: Callable[[str], Row | None]
    last: str | None


def list_snapshot(store: ObjectStore, request: ObjectRequest, reader: type[SnapshotReader] | None) -> SubResponse:
    """Lists the objects of the snapshot that the request names. Each row also describes its version.

    reader: The class for the bucket's format, if that is not Swift's.
    """
    query, response = request.query, store.execute(request.listing({"format": "json", "limit": "0"}))
    if not is_json_listing(response):  # The proxy has refused the client.
        return response
    response.discard()
    prefix, marker, delimiter = (query.get(name, "") for name in ("prefix", "marker", "delimiter"))
    selection = Selection(int(query["limit"]), marker, prefix=prefix, delimiter=delimiter)
    rows, next_marker = (reader or SnapshotReader)(store, request, request.snapshot or "").page(selection)
    response.header_list += [(NEXT_MARKER, quoted(next_marker))] if next_marker else []
    return request.respond_with_rows(response, rows)


class SnapshotReader:
    """Reads one snapshot of the request's bucket with the system's permissions. The bucket has Swift's format."""

    def __init__(self, store: ObjectStore, request: ObjectRequest, name: str, reads: PageReads | None = None) -> None:
        self._store = BoundStore.of(store, request)
        self._bucket = request.path._replace(obj=None)
        self._versions = self._bucket._replace(container=versions_container(request.path.container or ""))
        self._catalog = catalog_of(request.info.sysmeta)
        snapshot = self._catalog.readable(name)
        self._epoch, self._seal = snapshot.epoch, snapshot.seal
        self._reads = reads or PageReads(self._store)

    def version_id(self, key: str) -> str | None:
        """Returns the id with which S3 reads the snapshot's version of a key, or None if it has none."""
        store, path = self._store, self._bucket._replace(obj=key)
        current = current_row(store, path)
        state = read_pins(store, path).state_in(self._epoch)
        newest = next(self._version_rows(key), None) if state is None else None
        state = self._settled(path, state, current, newest)
        if not is_plain_state(state):
            return None if state == ABSENT else state
        found = store.head(path)
        if state in plain_states(found) and "x-delete-at" not in found.headers:
            return NULL
        KeyVersions.of(store, path).keep_current()  # Unlike the object, its copy does not expire.
        row = self._row_of(key, state, ())
        return None if row is None else _id_of(row)

    def page(self, selection: Selection) -> HistoryPage:
        """Lists the snapshot as BucketHistory.page() lists an earlier state."""
        rows: list[Row] = []
        for position, row in self.keys(selection):
            rows += [] if row is None else [row]
            if len(rows) >= selection.limit:
                break
            # A key that has the name of its folder cannot end a page, because that marker would skip the folder.
            if self._reads.is_spent and (row is not None or position != selection.subdir_of(position)):
                return HistoryPage(rows, position)
        return HistoryPage(rows)

    def keys(self, selection: Selection) -> Iterator[tuple[str, Row | None]]:
        """Yields each key or folder after the marker with its row, or with None for a key that the snapshot lacks."""
        marker, size = selection.marker, _PAGE_ROWS
        folder = marker if selection.subdir_of(marker) == marker else ""
        after: str | None = folder + _LAST_CHARACTER if folder else marker
        while after is not None:
            keys, row_of, after = self._next_keys(selection.prefix, after, self._reads.size(size))
            for key in keys:
                if folder and key.startswith(folder):
                    continue
                row = row_of(key)
                folder = "" if row is None else selection.subdir_of(key)
                yield (folder, {"subdir": folder}) if folder else (key, row)
            size = _PAGE_ROWS if len(keys) > 1 else _FOLDER_PAGE_ROWS
            if after is not None and folder and after.startswith(folder):
                after, size = max(after, folder + _LAST_CHARACTER), _FOLDER_PAGE_ROWS

    def _pins_after(self, prefix: str, after: str, size: int) -> dict[str, str]:
        records = self._bucket._replace(container=snapshots_container(self._bucket.container or ""))
        rows = self._reads.rows(records, size, prefix=RESERVED + prefix, marker=RESERVED + (after or "\0~"))
        return {row["name"][1:]: row["content_type"] for row in rows}

    def _pinned(self, key: ClientPath) -> str:
        """Pins a key, and returns its state."""
        self._reads.charge(_PIN_REQUESTS)
        return pin(self._store, key, self._catalog, self._epoch).state_in(self._epoch) or ABSENT

    def _next_keys(self, prefix: str, after: str, size: int) -> NextKeys:
        def page(container: ClientPath, start: str, marker: str) -> list[Row]:
            return self._reads.rows(container, size, prefix=start + prefix, marker=marker)

        # A key is pinned before its row changes, and copied before it is replaced. The rows are therefore read first.
        current = {row["name"]: row for row in page(self._bucket, "", after)}
        pins = self._pins_after(prefix, after, size)
        versions: dict[str, list[Row]] = {}
        listed = page(self._versions, RESERVED, f"{RESERVED}{after}{RESERVED}{AFTER_IDS}")
        for row in listed:
            versions.setdefault(row["name"][1:].rpartition(RESERVED)[0], []).append(row)
        pages: list[tuple[Mapping[str, object], int]] = [
            (current, len(current)),
            (pins, len(pins)),
            (versions, len(listed)),
        ]
        last = min((max(keys) for keys, count in pages if count == size), default=None)
        names = sorted(key for key in {*current, *pins, *versions} if last is None or key <= last)

        def row_of(key: str) -> Row | None:
            return self._row(key, current.get(key), KeyPins.load(pins.get(key, "")), versions.get(key, ()))

        return NextKeys(names, row_of, last)

    def _row(self, key: str, current: Row | None, pins: KeyPins, versions: Sequence[Row]) -> Row | None:
        path = self._bucket._replace(obj=key)
        state = self._settled(path, pins.state_in(self._epoch), current, next(iter(versions), None))
        if state == ABSENT:
            return None
        if is_plain_state(state) and current is not None and self._is_in_state(path, current, state):
            return {**current, "version_id": NULL, "is_latest": True}
        if (row := self._row_of(key, state, versions)) is None:
            return None
        version_id, written = _id_of(row), Timestamp.parse(_written(row)).isoformat
        pop_version_parameters(row)
        return {**row, "name": key, "last_modified": written, "version_id": version_id, "is_latest": True}

    def _is_in_state(self, key: ClientPath, current: Row, state: str) -> bool:
        """Returns whether a key still has the object of a plain state, which a conversion may have stored again."""
        listed = state_of_row(current, key)
        if listed == state or not is_plain_state(listed):
            return listed == state
        self._reads.charge(1)
        return state in plain_states(self._store.head(key, if_expired=True))

    def _settled(self, key: ClientPath, state: str | None, current: Row | None, newest: Row | None) -> str:
        """Returns a key's state in the snapshot. `state` is that of its pins, which were read after `current`."""
        if state is None:
            state = state_of_row(current, key)
            if newest is None or state == (ABSENT if is_deleted(newest["content_type"]) else _id_of(newest)):
                return state
        elif state != UNDECIDED:
            return state
        return self._pinned(key)

    def _row_of(self, key: str, state: str, known: Sequence[Row]) -> Row | None:
        """Returns the row of the version in a state. `known` are some of the key's rows."""

        def is_wanted(row: Row) -> bool:
            return state == (plain_state(_written(row)) if is_plain_state(state) else _id_of(row))

        if (row := next(filter(is_wanted, known), None)) is not None:
            return row
        # The id of a version is its write time, or that of a later POST.
        self._reads.charge(1)
        before = Timestamp(Timestamp.parse(state.removeprefix(plain_state(""))).ticks - 1)
        return next(filter(is_wanted, self._version_rows(key, version_name(key, before))), None)

    def _version_rows(self, key: str, later_than: str = "") -> Iterator[Row]:
        """Yields a key's versions, newest first, or those that are later than the named one, oldest first."""
        prefix, size = f"{RESERVED}{key}{RESERVED}", _FOLDER_PAGE_ROWS if later_than else 1
        return self._store.rows(self._versions, prefix, after=later_than, expected=size, reverse=bool(later_than))


def _id_of(row: Row) -> str:
    return (parse_version_name(row["name"]) or ("", ""))[1]


def _written(row: Row) -> str:
    """Returns when a version was written. That differs from its id if a POST changed it before it became a version."""
    written = split(row["hash"])[1].get(NULL_PARAMETER, "")
    return written if is_plain_time(written) else _id_of(row)
