"""Finds the entries of a key in the log and in files, for the rules of storage/keys.py.

The hashes of a key's entries differ only in their ids (core/hashing.py). Its records are therefore one range of the
index, and its files are in one suffix directory.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from heapq import merge
from itertools import groupby
from operator import itemgetter

from objstore.core.hashing import WHOLE_KEY_TICKS, entry_digest, entry_ticks
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash
from objstore.storage.files.relinking import file_names
from objstore.storage.keys import LatestEntry, latest_entry, tombstone_digest
from objstore.storage.losses import true_state
from objstore.storage.packed.objects import ObjectParts
from objstore.storage.packed.rows import ENTRY_BYTES, NAME_SIZE_AT, names_of
from objstore.storage.packed.view import LogView
from objstore.storage.resolve import LiveSet, resolve

_FIRST_ROWS, _MORE_ROWS = 3, 1024
_LONG_RUN = 16
"""A run of this many tombstones is remembered, so that the next lookup need not read it again."""
_ATTEMPTS = 16
_PREFIX_DIGITS = 16
"""The leading hexadecimal digits that the hashes of a key's entries have in common."""


class DriveKey:
    """The KeyRecords of a key on a drive. Unless the caller holds the log's lock, it may mix several moments.

    view: Returns a current view. The files are listed before that, so an entry that moves into the log is not missed.
    null_key: The hash of the null entry.
    suffixes: The suffix directories that may have files of the key.
    written: Rows that take precedence over the view, because an open transaction has changed them.
    markers: With these, the entries have their true states (storage/losses.py).
    """

    __slots__ = (
        "_view",
        "_null_key",
        "_null_ticks",
        "_suffixes",
        "_written",
        "_null",
        "_ticket",
        "_top",
        "_markers",
        "marked",
        "directories",
    )

    def __init__(
        self,
        view: Callable[[], LogView | None],
        null_key: bytes,
        suffixes: Sequence[str],
        written: Mapping[bytes, bytes] = {},
        markers: DamageMarkers | None = None,
    ) -> None:
        self._null_key, self._null_ticks = null_key, entry_ticks(null_key)
        self._suffixes = suffixes
        self._written = {key: row for key, row in written.items() if row and self._is_own(key)}
        self._null: LiveSet | None = None
        self.directories = self.list_directories()
        """The hashes that have a directory."""
        self._markers = markers
        self.marked = self.list_marked()
        """The names in the damage markers of each hash."""
        self._view = view()
        self._ticket = None if self._view is None else self._view.ticket()
        self._top = ([], None) if self._view is None else self._rows_down(0, WHOLE_KEY_TICKS, _FIRST_ROWS)
        """The first rows of the key's range, which are usually all that is needed, and the key below which more are."""

    def list_directories(self) -> set[bytes]:
        prefix = self._null_key.hex()[:_PREFIX_DIGITS]
        names = [name for suffix in self._suffixes for name in file_names(suffix) if name.startswith(prefix)]
        return set(filter(self._is_own, map(bytes.fromhex, filter(is_hash, names)))) if names else set()

    def list_marked(self) -> dict[bytes, list[str]]:
        found = self._markers and self._markers.with_prefix_of(self._null_key.hex())
        if not found:
            return {}
        keys = {bytes.fromhex(hash_hex): names for hash_hex, names in found.items() if is_hash(hash_hex)}
        return {key: names for key, names in keys.items() if self._is_own(key)}

    @property
    def null(self) -> LiveSet:
        if self._null is None:
            self._null = self._live(self._null_key, self._row(self._null_key))
        return self._null

    def entry(self, ticks: int) -> LiveSet:
        key = entry_digest(self._null_key, ticks)
        return self._live(key, self._row(key))

    def parts(self, fs: Fs, key: bytes, directory: str) -> ObjectParts | None:
        """Returns the parts of an entry that has no files, which saves a second lookup, and otherwise None."""
        if self._view is None or key in self.directories:
            return None
        return ObjectParts(fs, key, self._row(key), self._view.read, directory, (), None, self._view)

    def below(self, ticks: int) -> Iterator[tuple[int, LiveSet]]:
        rows: Iterable[tuple[bytes, bytes]] = self._records(0, ticks - 1)
        if others := self.directories.union(self._written, self.marked):
            end = entry_digest(self._null_key, ticks)
            more = [(key, b"") for key in sorted(others, reverse=True) if key < end and key != self._null_key]
            merged = groupby(merge(rows, more, reverse=True), itemgetter(0))
            rows = ((key, self._written.get(key) or next(same)[1]) for key, same in merged)
        return ((entry_ticks(key), self._live(key, row)) for key, row in rows)

    def removed_run(self, floor: int) -> tuple[int, int]:
        if self._view is None or self._ticket is None or self._top[1] is None:
            return WHOLE_KEY_TICKS, 0
        others = self.directories.union(self._written, self.marked) - {self._null_key}
        lowest = max([floor, *map(entry_ticks, others)]) + 1
        first = entry_digest(self._null_key, lowest)
        known = self._view.removed_run(first)
        low, high, total = known or (lowest, lowest - 1, 0)
        end, top, above, count = self._run(high + 1, WHOLE_KEY_TICKS - 1)
        if end is not None and known is not None:
            return end + 1, above
        if known is not None:
            end, _, further, _ = self._run(lowest, low - 1)
            above += further
        low, total = lowest if end is None else end + 1, total + above
        if known is not None or count >= _LONG_RUN:
            self._view.note_removed_run(first, self._ticket, (low, max(top, high), total))
        return low, total

    def _run(self, low: int, high: int) -> tuple[int | None, int, int, int]:
        """Returns the greatest id in a range that is no tombstone, if any.

        The greatest id, the sum and the number of the tombstones above it follow.
        """
        top = total = count = 0
        for key, row in self._records(low, high):
            ticks = entry_ticks(key)
            if not (row.endswith(b".ts") and len(row) == ENTRY_BYTES + row[NAME_SIZE_AT]):
                return ticks, top, total, count
            top, total, count = top or ticks, total + tombstone_digest(ticks), count + 1
        return None, top, total, count

    def _records(self, low: int, high: int) -> Iterator[tuple[bytes, bytes]]:
        """Yields the keys and rows of the ids in a range, which includes its ends, from the greatest."""
        (rows, rest), size = self._top, _FIRST_ROWS
        while True:
            for pair in rows:
                if pair[0] != self._null_key and low <= entry_ticks(pair[0]) <= high and self._is_own(pair[0]):
                    yield pair
            if rest is None or (high := min(high, entry_ticks(rest) - 1)) < low:
                return
            rows, rest = self._rows_down(low, high, size)
            size = min(8 * size, _MORE_ROWS)

    def _rows_down(self, low: int, high: int, count: int) -> tuple[list[tuple[bytes, bytes]], bytes | None]:
        assert self._view is not None
        return self._view.rows_down(entry_digest(self._null_key, low), entry_digest(self._null_key, high), count)

    def _is_own(self, key: bytes) -> bool:
        return key[:8] == self._null_key[:8] and entry_digest(key, self._null_ticks) == self._null_key

    def _row(self, key: bytes) -> bytes:
        rows, rest = self._top
        if self._view is None or rest is None or key >= rest:
            return self._written.get(key) or next((row for each, row in rows if each == key), b"")
        return self._written.get(key) or self._view.row(key)

    def _live(self, key: bytes, row: bytes) -> LiveSet:
        if key in self.directories:
            files = (name for suffix in self._suffixes for name in file_names(f"{suffix}/{key.hex()}"))
            live = resolve({*names_of(row), *files})
        else:
            live = resolve(names_of(row))
        return (key in self.marked and true_state(live, self.marked[key])) or live


def consistently[T](look: Callable[[], DriveKey], use: Callable[[DriveKey], T]) -> tuple[LatestEntry, T]:
    """Returns the latest entry of a key and the result of use(), as of one moment, without a lock.

    A lookup that has missed a new entry could still see the later removal of the previous one. It therefore counts
    only if it has passed no tombstone, or if the next one gives the same. Raises BlockingIOError.
    """
    before = None
    for _ in range(_ATTEMPTS):
        key = look()
        result, latest = use(key), latest_entry(key)
        is_unchanged = key.list_directories() == key.directories and key.list_marked() == key.marked
        if is_unchanged and (not latest.head.removed or latest.head == before):
            return latest, result
        before = latest.head
    raise BlockingIOError("the key changes faster than it can be read")
