"""Reading a snapshot of a bucket with entries.

A key without a pin has its latest entry that was not too late for the snapshot's seal (db/container/seals.py).
"""

from collections.abc import Iterator, Sequence
from itertools import groupby

from objstore.core.entries import entry_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import OF_VERSIONS, POSITION
from objstore.core.snapshots import ABSENT, UNDECIDED, KeyPins, is_plain_state, plain_state
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.listing_rows import pop_version_parameters
from objstore.object_access.pins import latest_entries, read_pins, state_of_entry
from objstore.object_layer.snapshots.reads import NextKeys, SnapshotReader

_ALL_ROWS = {OF_VERSIONS: "true"}


class EntrySnapshotReader(SnapshotReader):
    """The null entry has the id NULL, even if it is no longer current. Its row has POSITION."""

    def version_id(self, key: str) -> str | None:
        # A key that has changed may have many later entries, so its pins are read before them as well.
        pins, latest = self._pins(key), list[ListedEntry]()
        if pins.state_in(self._epoch) is None:
            latest, pins = self._latest(key), self._pins(key)
        entry = self._entry(key, pins, latest)
        return None if entry is None else entry.id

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
        """Finds the entry of a state, which a conversion may have turned from a version into the null entry or back."""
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
