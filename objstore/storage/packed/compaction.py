"""Erases dead records, and returns their space to the drive. A daemon runs it in bounded steps.

Erasing overwrites the metadata and the body of each dead record with zeros, wherever it is. Deleted data therefore
leaves the drive soon, even from a volume that is mostly live. An erased record also stays dead in a rebuild, so the
record that killed it may be dropped. A large record is erased by punching a hole, which writes no data and returns its
space at once. Holes are therefore no reason to compact a volume, until little else is left of it.

Compaction empties a volume that is largely dead, from its start to its end. Each step does the following:

1. It checks that the index covers the volume, and that every record that the index knows to be dead is erased.
2. It reads the next records from the volume itself. If one is neither live in the index nor known to be dead, the index
   is wrong, and it is rebuilt instead.
3. It appends the live records to the log, like any write.
4. It covers the range with a filler, syncs that, and frees the range's blocks.

A step needs only as much free space as it then frees, and the log's reserve provides that on a full drive. After a
crash, a record may exist twice, and the later copy counts. A volume that is one filler is removed.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import NamedTuple
from zlib import crc32

from objstore.core.errors import LockTimeout
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.runtime.disk.bad_blocks import overwrite_bad_pages, read_around
from objstore.storage.packed.index import IndexDamaged, key_range
from objstore.storage.packed.log import Log, Rebuilding
from objstore.storage.packed.records import (
    ADDED,
    CHECKED_FROM,
    ERASED,
    ERASED_OFFSET,
    FILLER,
    HEADER,
    HEADER_BYTES,
    ONLY,
    filler,
)
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, Entry, entries_of
from objstore.storage.packed.view import LogView
from objstore.storage.packed.volumes import GAP, Descriptor, Scanned, Volume, read_manifest, scan, write_manifest

MERGE_AFTER_S = 300.0
"""The age at which a tail is merged although it is not full, so that the records that it has killed are erased."""
MERGE_WHEN_QUIET_S = 60.0
"""A tail is merged sooner if it has not grown for this long, so that nothing is left to do when the daemons rest."""
DEAD_SHARE, DEAD_SHARE_WHEN_FULL = 1 / 3, 1 / 20
"""A volume is compacted when this much of it is dead. The second share applies to a drive with little free space."""
FULL_BELOW = 0.1
HOLE_BYTES_MIN = 1 << 16
"""A dead record with more metadata and body than this becomes a hole."""
_FILE_BLOCK_BYTES = 4096
SPARSE_SHARE = 15 / 16
"""A volume is compacted when this much of it is dead, even in holes. This limits the number of volumes."""
ACTIVE_DEAD_BYTES_MIN = 1 << 20
"""The last volume is not sealed for fewer dead bytes than this."""
STEP_RECORDS, STEP_BYTES = 1024, 2 << 20
"""The limits of one step. Writers wait while a step appends its records."""
_LOCK = ".lock-compaction"


class Compaction(NamedTuple):
    """The maintenance of one log.

    quarantine: Takes the records of a key at some positions out of service. Without it, damage causes a rebuild.
    """

    log: Log
    quarantine: Callable[[bytes, range], None] | None

    def step(self) -> bool:
        """Does one bounded piece of work, and returns whether there may be more. Raises OSError or LockTimeout."""
        log = self.log
        try:
            if log.checked_view() is None:
                return False
            lock = log.fs.lock(f"{log.directory}/{_LOCK}", 0.0)
            try:
                lock.__enter__()
            except LockTimeout:
                return False  # Another process is at work.
            try:
                return self._step_with_reserve()
            finally:
                lock.__exit__(None, None, None)
        except Rebuilding:
            return True
        except IndexDamaged:
            with suppress(Rebuilding):
                log.recover(must_rebuild=True)
            return True

    def _step_with_reserve(self) -> bool:
        try:
            return self._step()
        except OSError as error:
            if isinstance(error, IndexDamaged) or not self.log.is_full() or not self.log.release_reserve():
                raise
        return self._step()

    def _step(self) -> bool:
        view = self.log.view()
        if view is None:
            return False
        # The checkpoint is read first: no replaced row afterwards means that everything it has killed is erased.
        with view.mutex:
            checkpoint, replaced = view.index.progress().checkpoint, view.index.replaced(STEP_RECORDS)
            dead_bytes, hole_bytes = view.index.dead_bytes(), view.index.hole_bytes()
        if replaced:
            # Another process may have merged since, and an outdated tail would show its dead records as live.
            if self.log.view() is view:
                self._erase(view, replaced)
            return True
        victims = self._victims(view, dead_bytes, hole_bytes)
        if ready := [
            volume for volume in victims if volume.number < min(checkpoint, view.head.checkpoint) >> OFFSET_BITS
        ]:
            self._compact(view, ready[0])
        elif victims and victims[0].number == view.head.end >> OFFSET_BITS:
            self.log.seal()
        elif victims or self._is_merge_due(view):
            with self.log.begin() as transaction:
                self.log.merge(transaction.view)
        else:
            self.log.keep_reserve(view)
            self.log.verify_index(view)
            return False
        return True

    def _is_merge_due(self, view: LogView) -> bool:
        tail, now_ticks = view.tail, self.log.clock.now().ticks
        age_s, quiet_s = (abs(now_ticks - each) / TICKS_PER_SECOND for each in (tail.first_ticks, tail.last_ticks))
        is_old = age_s >= MERGE_AFTER_S or quiet_s >= MERGE_WHEN_QUIET_S
        return bool(tail.rows or tail.promises) and (is_old or tail.is_full or self._is_short_of_space(view))

    def _is_short_of_space(self, view: LogView) -> bool:
        free_bytes, total_bytes = self.log.fs.free_space(self.log.directory)
        wanted, reserved = self.log.reserve(view)
        return free_bytes - (wanted - reserved) < FULL_BELOW * total_bytes

    def _victims(self, view: LogView, dead_bytes: dict[int, int], hole_bytes: dict[int, int]) -> list[Volume]:
        """Returns the volumes that are worth compacting, the most rewarding first."""
        active, share = (
            view.head.end >> OFFSET_BITS,
            DEAD_SHARE_WHEN_FULL if self._is_short_of_space(view) else DEAD_SHARE,
        )
        shares = {}
        for number, volume in (read_manifest(self.log.fs, self.log.directory) or {}).items():
            size, dead = view.head.end & OFFSET_MASK if number == active else volume.size, dead_bytes.get(number, 0)
            holes = hole_bytes.get(number, 0)
            wasted, occupied = dead - holes, size - holes
            if number < active and (wasted >= share * occupied or dead >= SPARSE_SHARE * size):
                shares[volume] = wasted / max(occupied, 1)
            elif number == active and size and (wasted >= max(share * occupied, ACTIVE_DEAD_BYTES_MIN)):
                shares[volume] = -1.0
        return sorted(shares, key=lambda volume: -shares[volume])

    # Erasing

    def _erase(self, view: LogView, replaced: list[tuple[int, bytes, bytes, bytes]]) -> None:
        current = view.rows_of([key for _, key, _, _ in replaced])
        dead = defaultdict[int, dict[Entry, bytes]](dict)
        for _, key, row, successor in replaced:
            # Both the change that was recorded at the time and the present state must say that a record is dead.
            live = {
                entry.position for each in (successor, current.get(key, b"")) for entry in entries_of(each).values()
            }
            for entry in entries_of(row).values():
                if entry.position not in live:
                    dead[entry.position >> OFFSET_BITS][entry] = key
        volumes, dead_bytes, hole_bytes = read_manifest(self.log.fs, self.log.directory), Counter[int](), Counter[int]()
        if volumes is None:
            raise IndexDamaged(view.index.path, "the manifest is unreadable")
        for number in sorted(dead.keys() & volumes.keys()):
            file = Descriptor(self.log.fs.open_update(f"{self.log.directory}/{volumes[number].name}"))
            for entry, key in sorted(dead[number].items()):
                hole_bytes[number] += self._erase_record(file.fd, key, entry)
                dead_bytes[number] += entry.size
            self.log.fs.sync_data(file.fd)
        # The next step rebuilds a damaged index, unless another process has already replaced it.
        with suppress(IndexDamaged), self.log.index_writer(view) as index:
            index.note_erased(replaced[-1][0], dead_bytes, volumes, +hole_bytes)

    def _erase_record(self, fd: int, key: bytes, entry: Entry) -> int:
        """Erases a record, provided that the volume has exactly that record at the place. Returns the bytes freed."""
        offset, size = entry.position & OFFSET_MASK, HEADER_BYTES + len(entry.name)
        header = read_around(fd, size, offset)
        if len(header) != size or not header.endswith(entry.name.encode()):
            return 0
        _, _, crc, _, _, metadata_size, body_size, _, _, found, _ = HEADER.unpack_from(header)
        if found != key or crc != crc32(header[CHECKED_FROM:], offset):
            return 0
        fs, content_bytes = self.log.fs, metadata_size + body_size
        is_hole = content_bytes > HOLE_BYTES_MIN and fs.punch_hole(fd, offset + size, content_bytes)
        erased = bytes([ERASED]) + header[ERASED_OFFSET + 1 :] + bytes(0 if is_hole else content_bytes)
        fs.write_at(fd, erased, offset + ERASED_OFFSET)
        # The blocks at the two ends of a hole are only zeroed, which is one block on average.
        return int(content_bytes - _FILE_BLOCK_BYTES) if is_hole else 0

    # Compacting

    def _compact(self, view: LogView, volume: Volume) -> None:
        fs = self.log.fs
        file = Descriptor(fs.open_update(f"{self.log.directory}/{volume.name}"))
        records, end = self._next_records(view, file.fd, volume)
        if records:
            self._move(view, file.fd, volume, records)
        if end >= HEADER_BYTES:
            overwrite_bad_pages(fs, file.fd, HEADER_BYTES, 0)
            fs.write_at(file.fd, filler(volume.salt, 0, end), 0)
            fs.sync_data(file.fd)
            fs.punch_hole(file.fd, HEADER_BYTES, max(1, end - HEADER_BYTES))
        if end == volume.size:
            with self.log.begin() as transaction:
                volumes = read_manifest(fs, self.log.directory)
                if volumes is not None and transaction.view.head.epoch == view.head.epoch:
                    write_manifest(fs, self.log.directory, (each for each in volumes.values() if each != volume))
                    fs.unlink(f"{self.log.directory}/{volume.name}")
                    fs.sync_directory(self.log.directory)

    def _next_records(self, view: LogView, fd: int, volume: Volume) -> tuple[list[Scanned], int]:
        """Returns the writes among the next records of a volume, and the offset at which those records end."""
        records, end, total = list[Scanned](), 0, 0
        # The copies must leave space for the deletions that run beside them.
        bytes_max = max(1, min(STEP_BYTES, self.log.fs.free_space(self.log.directory)[0] // 4))
        for record in scan(fd, volume.salt, 0, volume.size):
            offset, size, kind, *_, is_erased = record
            if len(records) >= STEP_RECORDS or total >= bytes_max:
                break
            if kind == GAP and size >= HEADER_BYTES:
                self._give_up(view, volume, offset, size)
            if kind in (ONLY, ADDED):
                records.append(record)
            is_skipped = kind == FILLER or (is_erased and size > HOLE_BYTES_MIN)
            end, total = offset + size, total + (0 if is_skipped else size)
        return records, end

    def _give_up(self, view: LogView, volume: Volume, offset: int, size: int) -> None:
        """Quarantines the live records of a damaged range. The index can name them, whereas a rebuild could not."""
        if self.quarantine is None:
            raise IndexDamaged(view.index.path, f"{volume.name} is damaged at offset {offset}")
        start = volume.number << OFFSET_BITS | offset
        for key in _keys_with_records(view, positions := range(start, start + size)):
            self.quarantine(key, positions)

    def _move(self, view: LogView, fd: int, volume: Volume, records: list[Scanned]) -> None:
        """Appends those of the records that are live."""
        contents = {record[0]: read_around(fd, record[1], record[0]) for record in records if not record[7]}
        with self.log.begin() as transaction:
            if transaction.view.head.epoch != view.head.epoch:
                raise Rebuilding(self.log.device)
            view, keys = transaction.view, [record[3] for record in records]
            transaction.rows.update(dict.fromkeys(keys, b"") | view.rows_of(keys))
            unknown = []
            for offset, size, _, key, name, _, _, is_erased in records:
                entries = entries_of(transaction.row(key))
                entry = entries.get(name.decode())
                if entry is not None and entry.position == volume.number << OFFSET_BITS | offset:
                    transaction.copy(
                        ONLY if len(entries) == 1 else ADDED, contents.get(offset) or read_around(fd, size, offset)
                    )
                elif not is_erased and key not in view.tail.rows:
                    unknown.append(key)
            with view.mutex:
                if unknown and not view.index.replaced_among(unknown).issuperset(unknown):
                    raise IndexDamaged(view.index.path, f"it lacks a record of {volume.name}")


def _keys_with_records(view: LogView, positions: range) -> Iterator[bytes]:
    """Searches the whole index for the objects that have a record at one of these positions."""
    first, last = key_range(0, 0)
    while True:
        with view.mutex:
            rows = view.index.rows(first, last, STEP_RECORDS)
        for key, row in rows.items():
            if any(entry.position in positions for entry in entries_of(row).values()):
                yield key
        if len(rows) < STEP_RECORDS:
            return
        first = max(rows) + b"\0"
