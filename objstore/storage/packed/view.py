"""A process's picture of one log: the index, overlaid with the tail. It changes nothing on the drive.

refresh() costs one stat() and one small read while the log is unchanged. After it, lookups reflect every write that
was acknowledged before the call, and no write that is not durable.
"""

import os
import threading
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from objstore.core.hashing import entry_digest
from objstore.runtime.disk.bad_blocks import read_around
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.head import HEAD, HEAD_BYTES, Head, contradicts_witness
from objstore.storage.packed.index import Index, Progress, index_path, key_range
from objstore.storage.packed.record_body import RecordBody, Reopen
from objstore.storage.packed.records import Record, RecordHead, decode, decode_head
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, Entry
from objstore.storage.packed.sums import EMPTY, Sums
from objstore.storage.packed.tail import LogTail, RemovedRun
from objstore.storage.packed.volumes import Descriptor, Scanned, Volume, read_manifest, scan
from objstore.storage.replicas import DamagedObject

_OPEN_VOLUMES_MAX = 16
_RUNS_MAX = 1024
_REPLAY_ATTEMPTS = 3
"""The maximum number of replays that a concurrent compaction may spoil."""


class Outdated(Exception):
    """The view no longer matches the drive. is_damaged says that a replay has met damage in the log."""

    def __init__(self, *, is_damaged: bool = False) -> None:
        super().__init__()
        self.is_damaged = is_damaged


class ClosedView(NamedTuple):
    """What a view keeps in memory while its files are closed, so that reopening it does not replay the tail again."""

    identity: tuple[int, int]
    head: Head
    tail: LogTail
    mutex: threading.Lock
    changes: tuple[int, int, dict[int, int]] | None
    occupied: tuple[int, set[int]] | None


class LogView:
    """The view of a log during one epoch. Any thread may use it.

    identity: The device and inode numbers of the head, which change if the drive is replaced or restored.
    appender: For the holder of the log's lock, the last volume, its descriptor and the size at which it is sealed.
    """

    def __init__(self, fs: Fs, directory: str, head_file: Descriptor, head: Head, index: Index) -> None:
        self.directory = directory
        self.head_file = head_file
        self.head = head
        self.index = index
        self.tail = LogTail(head.checkpoint)
        self.volumes: dict[int, Volume] = {}
        self.appender: tuple[Volume, Descriptor, int] | None = None
        status = os.fstat(head_file.fd)
        self.identity = status.st_dev, status.st_ino
        # Nothing that holds this lock calls a method of Fs that may pause a green thread.
        self.mutex = threading.Lock()
        self._fs = fs
        self._head_path = f"{directory}/{HEAD}"
        self._encoded_head = b""
        self._open: dict[int, Descriptor] = {}
        self._changes: tuple[int, int, dict[int, int]] | None = None
        self._occupied: tuple[int, set[int]] | None = None
        self._is_occupied: dict[int, tuple[int, bool]] = {}

    @classmethod
    def open(cls, fs: Fs, directory: str, head_file: Descriptor, closed: ClosedView | None = None) -> LogView:
        """Returns a current view. Raises Outdated if the log needs recovery first, and OSError."""
        head = Head.decode(read_around(head_file.fd, HEAD_BYTES, 0))
        if head is None or head.is_rebuilding or contradicts_witness(fs, directory, head_file.fd):
            raise Outdated
        view = cls(fs, directory, head_file, head, Index.open(index_path(directory, head.epoch)))
        if view.index.progress().checkpoint < head.checkpoint:
            raise Outdated
        if (
            closed is not None
            and (closed.identity, closed.head.epoch, closed.head.checkpoint)
            == (view.identity, head.epoch, head.checkpoint)
            and closed.tail.end <= head.end
        ):
            # A slow thread may still use the earlier view, so the tail keeps its mutex.
            _, _, view.tail, view.mutex, view._changes, view._occupied = closed
        view.refresh()
        return view

    def closed(self) -> ClosedView:
        with self.mutex:
            return ClosedView(self.identity, self.head, self.tail, self.mutex, self._changes, self._occupied)

    def refresh(self) -> None:
        """Catches up with the writes of other processes. Raises Outdated or OSError."""
        try:
            status = os.stat(self._head_path)
        except FileNotFoundError, NotADirectoryError:
            raise Outdated from None
        if (status.st_dev, status.st_ino) != self.identity or self.index.is_damaged:
            raise Outdated
        try:
            is_current = os.pread(self.head_file.fd, HEAD_BYTES, 0) == self._encoded_head
        except OSError:
            is_current = False  # The next read decides what that means.
        if not is_current:
            with self.mutex:
                self._catch_up()

    def adopt(self, start: int, records: Iterable[Scanned], head: Head, encoded_head: bytes) -> None:
        """Takes over the records that this process has just appended at `start`, which saves reading them back."""
        with self.mutex:
            if self.tail.end == start and self.head.checkpoint == head.checkpoint:
                self.tail.add(start >> OFFSET_BITS, records, self.index.row)
                self.head, self._encoded_head = head, encoded_head

    # Objects

    def row(self, key: bytes) -> bytes:
        row = self.tail.rows.get(key)
        if row is not None:
            return row
        with self.mutex:
            return self.index.row(key)

    def rows_of(self, keys: Sequence[bytes]) -> dict[bytes, bytes]:
        """Returns the rows of many keys. A key without records has the empty row, or is omitted."""
        with self.mutex:
            recent = self.tail.rows
            found = self.index.rows_of([key for key in keys if key not in recent])
            return found | {key: recent[key] for key in keys if key in recent}

    def read(self, key: bytes, name: bytes, position: int, size: int) -> Record:
        """Reads and verifies a record. Raises DamagedObject, also if the record has died since its row was read."""
        file, offset = self._file_of(name, position), position & OFFSET_MASK
        return decode(self._fs.read_at(file.fd, size, offset), offset, key, name)

    def read_head(self, key: bytes, entry: Entry, reopen: Reopen) -> tuple[RecordHead, RecordBody]:
        """Works like read(), but leaves the body in the volume."""
        name, offset, size = entry.name.encode(), entry.position & OFFSET_MASK, entry.size - entry.body_size
        file = self._file_of(name, entry.position)
        head = decode_head(self._fs.read_at(file.fd, size, offset), offset, key, name)
        return head, RecordBody(self._fs, file, offset + size, head.checksums, reopen)

    def _file_of(self, name: bytes, position: int) -> Descriptor:
        file = self._open.get(position >> OFFSET_BITS) or self.volume_file(position >> OFFSET_BITS)
        if file is None:
            raise DamagedObject(f"the volume of the record {name.decode()} is missing")
        return file

    def volume_file(self, number: int) -> Descriptor | None:
        """Returns a volume that is open for reading, or None if it does not exist."""
        file = self._open.get(number)
        if file is None:
            # The index may be ahead of this view, and name a volume that is newer than its manifest.
            volume = self.volumes.get(number) or (read_manifest(self._fs, self.directory) or {}).get(number)
            if volume is None:
                return None
            try:
                file = Descriptor(self._fs.open_read(f"{self.directory}/{volume.name}"))
            except FileNotFoundError:
                return None
            self._open = dict(list(self._open.items())[1 - _OPEN_VOLUMES_MAX :]) | {number: file}
        return file

    # The entries of a key

    def rows_down(self, first: bytes, last: bytes, limit: int) -> tuple[list[tuple[bytes, bytes]], bytes | None]:
        """Returns some of the greatest keys in a range with their rows, and the key below which more may follow."""
        with self.mutex:
            rows, recent = self.index.rows_down(first, last, limit), self.tail.keys_down(first, last, limit)
            rest = max(min(rows) if len(rows) == limit else b"", recent[-1] if len(recent) == limit else b"")
            for key in recent:
                rows[key] = self.tail.rows[key]
        return sorted([pair for pair in rows.items() if pair[1] and pair[0] >= rest], reverse=True), rest or None

    def ticket(self) -> tuple[LogTail, int]:
        """Returns the state of the log before the reads from which note_removed_run() gets a run."""
        return (tail := self.tail), tail.end

    def removed_run(self, first: bytes) -> RemovedRun | None:
        """Returns the run that was noted for the entries from a key on, if it is valid."""
        with self.mutex:
            tail = self.tail
            position, run = tail.runs.pop(first, (0, None))
            if run and tail.has_changed_between(entry_digest(first, run[0]), entry_digest(first, run[1]), position):
                run = None
            if run is not None:
                tail.runs[first] = tail.end, run
            return run

    def note_removed_run(self, first: bytes, ticket: tuple[LogTail, int], run: RemovedRun) -> None:
        with self.mutex:
            tail, position = ticket
            tail.runs[first] = position, run
            if len(tail.runs) > _RUNS_MAX:
                del tail.runs[next(iter(tail.runs))]

    # Partitions

    def partition_rows(self, partition: int, power: int) -> dict[bytes, bytes]:
        """Returns the rows of a partition's objects, in any order."""
        with self.mutex:
            rows = self.index.rows(*key_range(partition, power))
            for key in self._changed_keys(partition, power):
                if row := self.tail.rows[key]:
                    rows[key] = row
                else:
                    rows.pop(key, None)
            return rows

    def rows_from(self, first: bytes, limit: int) -> tuple[dict[bytes, bytes], bytes | None]:
        """Returns about `limit` rows from a key on, in any order, and the key at which more follow, if any do."""
        with self.mutex:
            rows = self.index.rows(first, key_range(0, 0)[1], limit + 1)
            end = max(rows) if len(rows) > limit else None
            rows.update({key: row for key, row in self.tail.rows.items() if key >= first})
            return {key: row for key, row in rows.items() if row and (end is None or key < end)}, end

    def sums(self, partition: int, power: int) -> Sums:
        """Returns the number of a partition's objects, and the sum of their fingerprints."""
        return self.sums_of([partition], power).get(partition, EMPTY)

    def sums_of(self, partitions: Sequence[int], power: int) -> dict[int, Sums]:
        """Works like sums(), for several partitions. It omits those that the power does not have."""
        partitions = [each for each in partitions if 0 <= each < 1 << power]

        def read(progress: Progress) -> dict[int, Sums]:
            changes = self.tail.sum_changes(power, progress.checkpoint, self.index.rows_of)
            stored = self.index.sums_of(partitions, power)
            return {each: changes.applied(each, stored.get(each, EMPTY)) for each in partitions}

        with self.mutex:
            return self.index.in_snapshot(read)

    def last_changes(self, partitions: Iterable[int], power: int) -> list[int]:
        """Returns a position for each partition that grows with every change of the partition."""
        with self.mutex:
            if self._changes is None or self._changes[0] != power:
                progress, changed = self.index.changes()
                is_usable = progress.power == power
                self._changes = (power, progress.floor, changed) if is_usable else (power, progress.checkpoint, {})
            _, floor, changed = self._changes
            recent = self.tail.by_partition(power)
            return [recent[each][0] if each in recent else changed.get(each, floor) for each in partitions]

    def partitions(self, power: int) -> set[int]:
        """Returns the partitions that have records."""
        with self.mutex:
            if self._occupied is None or self._occupied[0] != power:
                self._occupied, self._is_occupied = (power, self.index.partitions(power)), {}
            found = set(self._occupied[1])
            for partition, (position, keys) in self.tail.by_partition(power).items():
                known = self._is_occupied.get(partition)
                if known is None or known[0] != position:
                    known = self._is_occupied[partition] = position, self._has_records(partition, power, keys)
                if known[1]:
                    found.add(partition)
                else:
                    found.discard(partition)
            return found

    def _has_records(self, partition: int, power: int, changed: list[bytes]) -> bool:
        if any(map(self.tail.rows.get, changed)):
            return True
        return not set(changed).issuperset(self.index.rows(*key_range(partition, power), len(changed) + 1))

    def _changed_keys(self, partition: int, power: int) -> Iterable[bytes]:
        group = self.tail.by_partition(power).get(partition)
        return group[1] if group else ()

    # Replay

    def _catch_up(self) -> None:
        for _ in range(_REPLAY_ATTEMPTS):
            encoded, head = self._read_head()
            is_merged = head.checkpoint != self.head.checkpoint
            if is_merged or head.end >> OFFSET_BITS not in self.volumes:
                # Recovery may replace a volume that the head does not name yet, and unseal the one before it.
                listed, last = read_manifest(self._fs, self.directory) or {}, head.end >> OFFSET_BITS
                self.volumes, self._open = {number: each for number, each in listed.items() if number <= last}, {}
            # Other threads keep using the old tail until the new one is complete.
            tail = LogTail(head.checkpoint) if is_merged else self.tail
            dead_bytes = tail.dead_bytes.total()
            is_intact = self._replay(tail, head.end)
            # Compaction covers records with a filler, but only after the checkpoint has passed them.
            is_suspect = not is_intact or tail.dead_bytes.total() != dead_bytes
            if is_suspect and self._read_head()[1].checkpoint != head.checkpoint:
                continue
            if not is_intact:
                raise Outdated(is_damaged=True)
            if is_merged:
                self._changes = self._occupied = None
            self.tail, self.head, self._encoded_head = tail, head, encoded
            return
        raise Outdated

    def _read_head(self) -> tuple[bytes, Head]:
        encoded = read_around(self.head_file.fd, HEAD_BYTES, 0)
        head = Head.decode(encoded)
        if head is None or head.epoch != self.head.epoch or head.end < self.tail.end:
            raise Outdated
        return encoded, head

    def _replay(self, tail: LogTail, end: int) -> bool:
        """Extends a tail to a position. Returns False if the log is damaged before it."""
        while tail.end < end:
            number, offset = tail.end >> OFFSET_BITS, tail.end & OFFSET_MASK
            volume, file = self.volumes.get(number), self.volume_file(number)
            if volume is None or file is None:
                return False
            is_last = number == end >> OFFSET_BITS
            records = scan(file.fd, volume.salt, offset, end & OFFSET_MASK if is_last else volume.size)
            if not tail.add(number, records, self.index.row):
                return False
            if not is_last:
                tail.end = min((each for each in self.volumes if each > number), default=number + 1) << OFFSET_BITS
        return end >> OFFSET_BITS in self.volumes
