"""Reading a snapshot: its listing, and the version that it has of one key.

A key without a pin has its latest entry that was not too late for the snapshot's seal (storage/db/container/seals.py).
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from objstore.core.entries import entry_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import OF_VERSIONS, POSITION, Selection
from objstore.core.names import RESERVED, ClientPath, quoted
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
from objstore.http.wsgi.listing_rows import Row, is_json_listing
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.listing_rows import pop_version_parameters
from objstore.proxy.adapter.pins import latest_entries, pin, read_pins, state_of_entry
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.object_layer.entries.history import HistoryPage
from objstore.proxy.object_layer.page_reads import PageReads

_PAGE_ROWS = 1024
_FOLDER_PAGE_ROWS = 64
"""The size of the pages after a common prefix or a key has filled one, because most of their rows are skipped too."""
_PIN_REQUESTS = 4
_ALL_ROWS = {OF_VERSIONS: "true"}
_LAST_CHARACTER = "\U0010ffff"


class NextKeys(NamedTuple):
    """Consecutive keys that a snapshot may have. `last` is the last of them if more may follow.

    row_of: Returns the row of one of them, or None if the snapshot lacks it. That may take further requests.
    """

    names: Sequence[str]
    row_of: Callable[[str], Row | None]
    last: str | None


def list_snapshot(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Lists the objects of the snapshot that the request names. Each row also describes its version."""
    query, response = request.query, store.execute(request.listing({"format": "json", "limit": "0"}))
    if not is_json_listing(response):  # The proxy has refused the client.
        return response
    response.discard()
    prefix, marker, delimiter = (query.get(name, "") for name in ("prefix", "marker", "delimiter"))
    selection = Selection(int(query["limit"]), marker, prefix=prefix, delimiter=delimiter)
    rows, next_marker = SnapshotReader(store, request, request.snapshot or "").page(selection)
    response.header_list += [(NEXT_MARKER, quoted(next_marker))] if next_marker else []
    return request.respond_with_rows(response, rows)


class SnapshotReader:
    """Reads one snapshot of the request's bucket with the system's permissions.

    The null entry has the id NULL, even if it is no longer current. Its row has POSITION.
    """

    def __init__(self, store: ObjectStore, request: ObjectRequest, name: str, reads: PageReads | None = None) -> None:
        self._store = BoundStore.of(store, request)
        self._bucket = request.path._replace(obj=None)
        self._catalog = catalog_of(request.info.sysmeta)
        snapshot = self._catalog.readable(name)
        self._epoch, self._seal = snapshot.epoch, snapshot.seal
        self._reads = reads or PageReads(self._store)

    def version_id(self, key: str) -> str | None:
        """Returns the id with which S3 reads the snapshot's version of a key, or None if it has none."""
        # A key that has changed may have many later entries, so its pins are read before them as well.
        pins, latest = self._pins(key), list[ListedEntry]()
        if pins.state_in(self._epoch) is None:
            latest, pins = self._latest(key), self._pins(key)
        entry = self._entry(key, pins, latest)
        return None if entry is None else entry.id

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
        # A key is pinned before its entries change, so they are read first.
        rows = self._reads.rows(self._bucket, size, self._seal, prefix=prefix, marker=after_entries(after), **_ALL_ROWS)
        entries = {key: list(own) for key, own in groupby(in_order(rows), lambda each: each.key)}
        ends = []
        if len(rows) == size:  # The page may end among the entries of its last key.
            cut, _ = entries.popitem()
            if not entries:
                self._reads.charge(2)
                entries[cut] = self._latest(cut) if self._pins(cut).state_in(self._epoch) is None else []
            ends.append(max(entries))
        pins = self._pins_after(prefix, after, size)
        last = min([*ends, *([max(pins)] if len(pins) == size else [])], default=None)
        names = sorted(key for key in {*entries, *pins} if last is None or key <= last)

        def row_of(key: str) -> Row | None:
            entry = self._entry(key, KeyPins.load(pins.get(key, "")), entries.get(key, ()))
            return None if entry is None else _listed(entry)

        return NextKeys(names, row_of, last)

    def _pins(self, key: str) -> KeyPins:
        return read_pins(self._store, self._bucket._replace(obj=key))

    def _latest(self, key: str) -> list[ListedEntry]:
        found = latest_entries(self._store, self._bucket._replace(obj=key), [self._seal])
        return [each for each in found if each is not None]

    def _entry(self, key: str, pins: KeyPins, known: Sequence[ListedEntry]) -> ListedEntry | None:
        """Returns the snapshot's version of a key. `known` are its latest entries, which were read before the pins."""
        state = pins.state_in(self._epoch)
        if state is None:
            latest = next((each for each in known if not each.is_too_late(self._seal)), None)
            return latest if latest and latest.is_shown else None
        if state == UNDECIDED:
            state = self._pinned(self._bucket._replace(obj=key))
        if state == ABSENT:
            return None
        return next((each for each in known if _is_in_state(each, state)), None) or self._named(key, state)

    def _named(self, key: str, state: str) -> ListedEntry | None:
        """Finds the entry of a state, which the upgrade may have turned from a version into the null entry."""
        at = state.removeprefix(plain_state(""))
        markers = ["", entry_name(key, Timestamp(Timestamp.parse(at).ticks + 1))]
        found = (each for marker in markers[:: 1 if is_plain_state(state) else -1] for each in self._first(key, marker))
        return next((each for each in found if _is_in_state(each, state)), None)

    def _first(self, key: str, marker: str) -> Iterator[ListedEntry]:
        rows = self._reads.rows(self._bucket, 1, prefix=key, marker=marker, end_marker=after_entries(key), **_ALL_ROWS)
        return map(ListedEntry.of, rows)


def _is_in_state(entry: ListedEntry, state: str) -> bool:
    """A null entry that has been stored again has its original time as its position."""
    return state == state_of_entry(entry) or state.removeprefix(plain_state("")) == entry.position


def _listed(entry: ListedEntry) -> Row:
    row = entry.client_row()
    pop_version_parameters(row)
    own = {POSITION: entry.position} if entry.is_null else {"last_modified": Timestamp.parse(entry.id).isoformat}
    return {**row, **own, "version_id": entry.id, "is_latest": True}
