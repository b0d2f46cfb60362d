"""The tail of a log: what the records after the index's checkpoint have changed. Each process keeps its own."""

from array import array
from bisect import bisect, bisect_left, insort
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from objstore.storage.packed.records import FILLER, KEEP, ONLY
from objstore.storage.packed.rows import ENTRY, OFFSET_BITS, applied
from objstore.storage.packed.sums import SumChanges
from objstore.storage.packed.volumes import GAP, Scanned

RECORDS_MAX = 8192
BYTES_MAX = 64 << 20
"""A tail of this many records or bytes is merged into the index. The limits bound each process's memory and the time
that it needs to start. Higher ones would make merges cheaper, because more rows would share a page of the index."""
_NEARLY, _OVERFULL = 0.75, 4
_FEW_KEYS = 1024
"""Inserting more keys than these into a sorted list takes longer than sorting them all."""

RemovedRun = tuple[int, int, int]
"""The least and the greatest id of a range that has only tombstones, and the sum of their digests."""


@dataclass(slots=True)
class _Summed:
    """The effect of a tail's first records on the sums of an index. `rows` are the rows after those records."""

    power: int
    checkpoint: int
    changes: SumChanges
    record_count: int = 0
    rows: dict[bytes, bytes] = field(default_factory=dict)


class LogTail:
    """The changes between two positions of a log.

    rows: The current row of each changed object, by key. It takes precedence over the index.
    replaced: The key, the old row and the new row of each change that kills a record of a row in `rows`.
    promises: The content of each slot for a promise that has changed (promise_files.py).
    first_ticks, last_ticks: The times of writing of the first and the last record.
    dead_bytes: By volume number, the size of the records that were never live or are already erased.
    runs: Long runs of a key's tombstones (keys.py), each with the position up to which it is known to be valid.
    """

    __slots__ = (
        "end",
        "size",
        "first_ticks",
        "last_ticks",
        "rows",
        "replaced",
        "promises",
        "_promise_count",
        "dead_bytes",
        "_start",
        "_keys",
        "_positions",
        "_grouped",
        "_groups",
        "_summed",
        "_sorted",
        "_sorted_count",
        "runs",
    )

    def __init__(self, start: int) -> None:
        self._start = self.end = start
        self.size = 0
        self.rows: dict[bytes, bytes] = {}
        self.replaced: list[tuple[bytes, bytes, bytes]] = []
        self.promises: dict[bytes, bytes] = {}
        self._promise_count = 0
        self.first_ticks = self.last_ticks = 0
        self.dead_bytes = Counter[int]()
        self._keys: list[bytes] = []
        self._positions = array("Q")
        self._grouped = (0, 0)
        self._groups: dict[int, tuple[int, list[bytes]]] = {}
        self._summed: _Summed | None = None
        self._sorted: list[bytes] = []
        self._sorted_count = 0
        self.runs: dict[bytes, tuple[int, RemovedRun]] = {}

    @property
    def is_nearly_full(self) -> bool:
        """Whether a merge should begin in the background, so that it ends before a write has to wait for it."""
        return len(self._keys) + self._promise_count >= _NEARLY * RECORDS_MAX or self.size >= _NEARLY * BYTES_MAX

    @property
    def is_full(self) -> bool:
        return len(self._keys) + self._promise_count >= RECORDS_MAX or self.size >= BYTES_MAX

    @property
    def is_overfull(self) -> bool:
        """Whether merges have failed for so long that the log must not grow until one succeeds."""
        return len(self._keys) + self._promise_count >= _OVERFULL * RECORDS_MAX or self.size >= _OVERFULL * BYTES_MAX

    def may_have_changed(self, key: bytes, position: int) -> bool:
        """Returns False if the log is known to have no record for a key after a position."""
        return position < self._start or key in self._keys[bisect(self._positions, position) :]

    def has_changed_between(self, first: bytes, last: bytes, position: int) -> bool:
        """Returns whether a key in a range has a record after a position in this tail."""
        return any(first <= key <= last for key in self._keys[bisect(self._positions, position) :])

    def keys_down(self, first: bytes, last: bytes, limit: int) -> list[bytes]:
        """Returns the greatest keys in a range that have records, from the greatest."""
        keys, new = self._sorted, self._keys[self._sorted_count :]
        if len(new) > _FEW_KEYS:
            keys = self._sorted = sorted(self.rows)
        else:
            for key in new:
                if keys[(at := bisect_left(keys, key)) : at + 1] != [key]:
                    insort(keys, key, at)
        self._sorted_count += len(new)
        end = bisect(keys, last)
        return keys[max(bisect_left(keys, first), end - limit) : end][::-1]

    def frozen(self) -> LogTail:
        """Returns a copy of what a merge needs, which later records do not change."""
        copy = LogTail(self.end)
        copy.rows, copy.replaced, copy.dead_bytes = self.rows.copy(), self.replaced.copy(), self.dead_bytes.copy()
        copy.promises = self.promises.copy()
        return copy

    def add(self, number: int, records: Iterable[Scanned], stored: Callable[[bytes], bytes]) -> bool:
        """Applies records of one volume. Returns False, having stopped, at a gap.

        stored: Returns the index's row for a key.
        """
        rows, base = self.rows, number << OFFSET_BITS
        for offset, size, kind, key, name, body_size, written_ticks, _ in records:
            if kind == GAP:
                return False
            if kind in (KEEP, FILLER):
                self.dead_bytes[number] += size
            if kind != FILLER:
                row = ENTRY.pack(base + offset, size, body_size, written_ticks, len(name)) + name
                before = rows.get(key)
                if kind != ONLY:
                    entry, row = row, applied(stored(key) if before is None else before, kind, row) if name else b""
                    if kind != KEEP and entry not in row:
                        self.replaced.append((key, entry, row))
                if before and not row.startswith(before):
                    self.replaced.append((key, before, row))
                elif not rows and not self.promises:
                    self.first_ticks = written_ticks
                rows[key] = row
                self._keys.append(key)
                self._positions.append(base + offset + size)
                self.size += size
            elif name:
                self.first_ticks = self.first_ticks or written_ticks
                self.promises[key + name[:1]] = name[1:]
                self._promise_count += 1
            self.end, self.last_ticks = base + offset + size, written_ticks or self.last_ticks
        return True

    def sum_changes(
        self, power: int, checkpoint: int, stored: Callable[[list[bytes]], dict[bytes, bytes]]
    ) -> SumChanges:
        """Returns the tail's effect on the sums of the index. It examines only the records since the previous call.

        checkpoint: The index's checkpoint, which another process may have moved beyond the start of the tail.
        stored: Returns the index's rows for some keys, as of that checkpoint.
        """
        summed = self._summed
        if summed is None or (summed.power, summed.checkpoint) != (power, checkpoint):
            summed = self._summed = _Summed(power, checkpoint, SumChanges(power))
        if rows := {key: self.rows[key] for key in self._keys[summed.record_count :]}:
            before = stored([key for key in rows if key not in summed.rows])
            before |= {key: summed.rows[key] for key in rows if key in summed.rows}
            summed.changes.add_rows(before.items(), -1)
            summed.changes.add_rows(rows.items())
            summed.rows |= rows
            summed.record_count = len(self._keys)
        return summed.changes

    def by_partition(self, power: int) -> dict[int, tuple[int, list[bytes]]]:
        """Returns the end position of the last record, and the key of every record, for each changed partition."""
        grouped_power, count = self._grouped
        if grouped_power != power:
            self._groups, count = {}, 0
        groups, shift = self._groups, 32 - power
        for key, position in zip(self._keys[count:], self._positions[count:], strict=True):
            partition = int.from_bytes(key[:4]) >> shift
            keys = groups[partition][1] if partition in groups else []
            keys.append(key)
            groups[partition] = position, keys
        self._grouped = power, len(self._keys)
        return groups
