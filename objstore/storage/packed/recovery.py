"""Recovery, which brings a log's directory from any state into one that can be used. The caller holds the log's lock.

It runs when a process first uses a log, and whenever the drive contradicts the process's view. In an intact log it
only compares the sizes of the volumes with the manifest and the head, and reads the prepared space.

    finding                                               action
    valid records after the head's end                    They are synced and adopted.
    an incomplete record at the very end                  It is cut off. It was never acknowledged.
    prepared space inside the last transaction            The rest is cut off, for the same reason.
    no head, but its witness (head.py)                    The witness becomes the head.
    no usable index                                       The index is rebuilt.
    a lost or truncated volume, an unreadable header or   The drive becomes stale, and the index is rebuilt.
    head, or a head that its witness contradicts

The last case may have lost acknowledged writes of unknown objects, so the drive must not count in quorums until the
other replicas have backfilled it (backend/consistency/sync_state.py). It is marked before the evidence is removed. A
damage marker tells the backfill why (storage/losses.py).

A rebuild proceeds in steps, each of which moves the checkpoint. Any process can take the next step, also after a crash.
"""

import os
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from dataclasses import dataclass

from objstore.runtime.disk import prepared, presence
from objstore.runtime.disk.bad_blocks import overwrite_bad_pages, read_around
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.packed import index as indexes
from objstore.storage.packed.head import HEAD, HEAD_BYTES, Head, contradicts_witness, witness_path
from objstore.storage.packed.index import Index, IndexDamaged, index_path
from objstore.storage.packed.promise_files import PromiseFiles
from objstore.storage.packed.records import ERASED_OFFSET, FILLER, FIRST, HEADER_BYTES, KEEP, filler, is_complete
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK
from objstore.storage.packed.tail import LogTail
from objstore.storage.packed.volumes import (
    GAP,
    MANIFEST,
    Descriptor,
    Scanned,
    Volume,
    present_volumes,
    read_manifest,
    scan,
    write_manifest,
)

INDEX_LOCK = ".lock-index"
STEP_RECORDS = 32_768
STEP_BYTES = 256 << 20
"""The limits of one step of a rebuild, which a client's request may have to wait for."""
_EVIDENCE_BYTES_MAX = 1 << 20
_LOCK_TIMEOUT_S = 10.0
_EMPTY_END = 1 << OFFSET_BITS
"""The end of a log that has never had a record."""


@dataclass(frozen=True, slots=True)
class Recovery:
    """The recovery of one policy's log on one drive.

    power: The partition power, for which a new index notes the changes of partitions.
    now_s: The monotonic time.
    known_head: The identity (view.py) of the head that this process has used before, if any.
    """

    fs: Fs
    drive: DriveDirectories
    policy_index: int
    power: int
    now_s: float
    known_head: tuple[int, int] | None

    @property
    def _directory(self) -> str:
        return self.drive.packed(self.policy_index)

    def run(self, *, must_rebuild: bool = False) -> Descriptor | None:
        """Returns the open head of the usable log, or None if the rebuild needs more steps.

        Raises OSError or UnknownVersion.
        """
        head_file = self._open_head()
        head = found = Head.decode(read_around(head_file.fd, HEAD_BYTES, 0))
        if contradicts_witness(self.fs, self._directory, head_file.fd):
            self._mark_stale()
            must_rebuild = True
        volumes, is_as_listed = self._reconcile_volumes(head)
        # A new log gets its witness last. Until then, a full drive is read as one without a log (Log.view()).
        if head is not None and (head.end != _EMPTY_END or presence.lexists(witness_path(self._directory))):
            self._link_witness(head_file)
        last = volumes[max(volumes)]
        if head is not None and head.end >> OFFSET_BITS != last.number:
            head = None
        known = 0 if head is None or head.end & OFFSET_MASK > last.size else head.end & OFFSET_MASK
        status = os.fstat(head_file.fd)
        is_used = (status.st_dev, status.st_ino) == self.known_head
        size, has_gaps = self._adopt_end(last, known, is_end_known=head is not None, is_used=is_used)
        volumes[last.number] = last._replace(size=size)
        end = last.number << OFFSET_BITS | size
        checkpoint = None if head is None or must_rebuild or has_gaps or not is_as_listed else self._checkpoint(head)
        if head is None or checkpoint is None or checkpoint > end:
            # A rebuild ignores promises, because it also replays those that their files have superseded.
            promises = {} if found is None or found.is_rebuilding else self._logged_promises(volumes, found.checkpoint)
            # The lock keeps a merge into the old index from writing earlier promises afterwards.
            with self.fs.lock(f"{self._directory}/{INDEX_LOCK}", _LOCK_TIMEOUT_S) if promises else nullcontext():
                PromiseFiles(self.fs, self.drive, self.policy_index).apply(promises)
                head = self._begin_rebuild(head_file, min(volumes) << OFFSET_BITS, end)
        else:
            # Promises of an earlier boot, or from before the log existed, are not noted in the head.
            promised_s = head.promised_s if is_used else self.now_s
            head = Head(head.epoch, end, checkpoint, promised_s, head.is_rebuilding)
        if not is_as_listed:
            write_manifest(self.fs, self._directory, (volumes | {last.number: last._replace(size=0)}).values())
        if head.is_rebuilding:
            head = self._rebuild_step(head, volumes)
        if read_around(head_file.fd, HEAD_BYTES, 0) != head.encode():
            self.fs.write_at(head_file.fd, head.encode(), 0)
            if found is not None and found.checkpoint != head.checkpoint and not head.is_rebuilding:
                self.fs.sync_data(head_file.fd)  # From now on, promises before the checkpoint may be outdated.
        self._link_witness(head_file)
        return None if head.is_rebuilding else head_file

    def _open_head(self) -> Descriptor:
        path = f"{self._directory}/{HEAD}"
        with suppress(FileNotFoundError):
            return Descriptor(self.fs.open_update(path))
        try:
            self.fs.link_name(witness_path(self._directory), path)
        except FileNotFoundError:
            os.close(self.fs.open_new(path, 0o644))
        return Descriptor(self.fs.open_update(path))

    def _link_witness(self, head_file: Descriptor) -> None:
        """Makes the witness a name of the head. Whatever an earlier witness shows must have been acted on."""
        path = witness_path(self._directory)
        with suppress(FileNotFoundError):
            if os.path.samestat(os.stat(path), os.fstat(head_file.fd)):
                return
        self.fs.make_directories(os.path.dirname(path))
        self.fs.unlink(path)
        self.fs.link_name(f"{self._directory}/{HEAD}", path)
        self.fs.sync_directory(os.path.dirname(path))

    def _reconcile_volumes(self, head: Head | None) -> tuple[dict[int, Volume], bool]:
        """Returns at least one volume, with the actual sizes, and whether the manifest and the head describe them."""
        listed, present = read_manifest(self.fs, self._directory), present_volumes(self._directory)
        # A new log gets its head first. Without the head, nothing shows that the last volume has its full length.
        is_lost = head is None and (listed is not None or presence.lexists(witness_path(self._directory)))
        if listed is None:
            is_lost |= any(volume.size for volume in present.values()) or bool(head and head.end != _EMPTY_END)
            listed = {}
        else:
            if head is not None:
                listed = self._without_unfinished_switch(listed, present, head.end >> OFFSET_BITS)
            for number in sorted(present.keys() - listed.keys()):
                if self._is_blank(present[number]):
                    self.fs.unlink(f"{self._directory}/{present.pop(number).name}")
            is_lost |= any(not _covers(present.get(number), volume.size) for number, volume in listed.items())
        if head is not None and head.end != _EMPTY_END:
            is_lost |= not self._has_records_until(present.get(head.end >> OFFSET_BITS), head.end & OFFSET_MASK)
        if is_lost:
            self._mark_stale()
        if not present:
            volume = Volume.new(1)
            os.close(self.fs.open_new(f"{self._directory}/{volume.name}", 0o644))
            self.fs.sync_directory(self._directory)
            return {volume.number: volume}, False
        last = present[max(present)]
        return present, not is_lost and listed == present | {last.number: last._replace(size=0)}

    def _without_unfinished_switch(
        self, listed: dict[int, Volume], present: dict[int, Volume], active: int
    ) -> dict[int, Volume]:
        """Removes from the manifest a new volume that the head never came to name."""
        following = present.get(active + 1)
        if following is None or following.size or max(listed) != active + 1 or active not in listed:
            return listed
        kept = {number: volume for number, volume in listed.items() if number < active}
        kept[active] = listed[active]._replace(size=0)
        write_manifest(self.fs, self._directory, kept.values())
        return kept

    def _has_records_until(self, volume: Volume | None, end: int) -> bool:
        if volume is None:
            return False
        file = Descriptor(self.fs.open_read(f"{self._directory}/{volume.name}"))
        return prepared.has_records_until(file.fd, volume.salt, end)

    def _is_blank(self, volume: Volume) -> bool:
        """Returns whether a volume has no records, because it is new or because compaction has covered them all."""
        file = Descriptor(self.fs.open_read(f"{self._directory}/{volume.name}"))
        return all(record[2] == FILLER for record in scan(file.fd, volume.salt, 0, volume.size))

    def _adopt_end(self, volume: Volume, start: int, *, is_end_known: bool, is_used: bool) -> tuple[int, bool]:
        """Verifies the last volume from an offset on. Returns the end of its records, and whether they had gaps.

        is_used: This process has used the log before, so no power failure can have left sectors further on.
        """
        if start == volume.size:
            return start, False
        file = Descriptor(self.fs.open_update(f"{self._directory}/{volume.name}"))
        checked = min(volume.size, start + prepared.SECTOR_BYTES) if is_used else volume.size
        if prepared.is_unused(file.fd, volume.salt, start, checked):
            return start, False
        # After a failed sync, the kernel keeps pages that the drive does not have. Verify what is on the drive.
        self.fs.sync_data(file.fd)
        self.fs.drop_cache(file.fd, start, 0)
        end, gaps = start, []
        for offset, size, kind, _, _, _, _, is_erased in scan(file.fd, volume.salt, start, volume.size):
            if kind != GAP and (kind == FILLER or is_erased or is_complete(read_around(file.fd, size, offset))):
                if offset > end:
                    if _is_interrupted(file.fd, volume, end, offset):
                        break
                    gaps.append((end, offset - end))
                end = offset + size
        if end < volume.size and not is_end_known:
            self._mark_stale()
        for offset, size in gaps:
            self._cover(volume, offset, size)
        if end < volume.size:
            self.fs.truncate(file.fd, end)
            self.fs.sync_data(file.fd)
        return end, bool(gaps)

    def _checkpoint(self, head: Head) -> int | None:
        """Returns the checkpoint of the index, or None if the index is unusable or older than the head says."""
        try:
            checkpoint = Index.open(index_path(self._directory, head.epoch)).progress().checkpoint
        except IndexDamaged:
            return None
        return checkpoint if checkpoint >= head.checkpoint else None

    def _logged_promises(self, volumes: dict[int, Volume], start: int) -> dict[bytes, bytes]:
        """Returns LogTail.promises for the records from a position on."""
        tail = LogTail(start)
        for volume in volumes.values():
            if volume.number >= start >> OFFSET_BITS:
                file = Descriptor(self.fs.open_read(f"{self._directory}/{volume.name}"))
                offset = start & OFFSET_MASK if volume.number == start >> OFFSET_BITS else 0
                fillers = (record for record in scan(file.fd, volume.salt, offset, volume.size) if record[2] == FILLER)
                tail.add(volume.number, fillers, lambda key: b"")
        return tail.promises

    def _begin_rebuild(self, head_file: Descriptor, start: int, end: int) -> Head:
        head = Head(int.from_bytes(os.urandom(8)), end, start, self.now_s, is_rebuilding=True)
        self.fs.write_at(head_file.fd, head.encode(), 0)
        self.fs.sync_data(head_file.fd)
        for name in sorted(os.listdir(self._directory)):
            if name.startswith((indexes.PREFIX, f".{MANIFEST}.")):
                self.fs.unlink(f"{self._directory}/{name}")
        Index.create(index_path(self._directory, head.epoch), start, self.power)
        self.fs.sync_directory(self._directory)
        return head

    def _rebuild_step(self, head: Head, volumes: dict[int, Volume]) -> Head:
        if head.checkpoint == head.end:
            return head._replace(is_rebuilding=False)
        index, tail = Index.open(index_path(self._directory, head.epoch), is_writer=True), LogTail(head.checkpoint)
        for volume in volumes.values():
            if volume.number >= tail.end >> OFFSET_BITS:
                tail.end = max(tail.end, volume.number << OFFSET_BITS)
                tail.add(volume.number, self._surviving(volume, tail), index.row)
                if tail.end & OFFSET_MASK < volume.size:
                    break
        index.merge(tail, self.power, {})
        index.shrink_journal()
        return head._replace(checkpoint=tail.end, is_rebuilding=tail.end < head.end)

    def _surviving(self, volume: Volume, tail: LogTail) -> Iterator[Scanned]:
        """Yields the next records of a step. Erased records and gaps become fillers."""
        file = Descriptor(self.fs.open_read(f"{self._directory}/{volume.name}"))
        for record in scan(file.fd, volume.salt, tail.end & OFFSET_MASK, volume.size):
            offset, size, kind, _, _, _, _, is_erased = record
            if len(tail.rows) + len(tail.replaced) >= STEP_RECORDS or tail.size >= STEP_BYTES:
                return
            if kind == GAP and size >= HEADER_BYTES:
                self._cover(volume, offset, size)
            elif kind == GAP:
                self._mark_stale()  # A truncation has left less than a header, which no filler can cover.
            # No checksum covers the mark of an erased record, so the mark alone does not kill an intact one.
            is_void = kind == GAP or (
                is_erased and kind != KEEP and not is_complete(read_around(file.fd, size, offset))
            )
            yield (offset, size, FILLER, b"", b"", 0, 0, False) if is_void else record

    def _cover(self, volume: Volume, offset: int, size: int) -> None:
        """Gives up a damaged range: copies it to quarantine, and covers it with a filler."""
        self._mark_stale()
        file = Descriptor(self.fs.open_update(f"{self._directory}/{volume.name}"))
        quarantine = self.drive.quarantine(self.policy_index)
        with suppress(OSError):  # The copy is a courtesy, and must not keep a full drive out of service.
            self.fs.make_directories(quarantine)
            evidence = read_around(file.fd, min(size, _EVIDENCE_BYTES_MAX), offset)
            self.fs.create_file(f"{quarantine}/{volume.name}-{offset}", evidence, 0o600)
        overwrite_bad_pages(self.fs, file.fd, HEADER_BYTES, offset)
        self.fs.write_at(file.fd, filler(volume.salt, offset, size), offset)
        self.fs.sync_data(file.fd)

    def _mark_stale(self) -> None:
        path = self.drive.sync_state(self.policy_index)
        self.fs.make_directories(os.path.dirname(path))
        with self.fs.lock_directory(os.path.dirname(path), _LOCK_TIMEOUT_S):
            self.drive.markers(self.fs, self.policy_index).add(UNKNOWN_HASH, [UNIDENTIFIED])
            self.fs.replace_file(path, b"")


def _is_interrupted(fd: int, volume: Volume, start: int, end: int) -> bool:
    """Returns whether a gap is in a write that a power failure has cut short. Its sectors arrive in any order."""
    later = (each[0] for each in scan(fd, volume.salt, start, volume.size) if each[2] != GAP and each[0] > start)
    return prepared.has_unused_sector(fd, volume.salt, start, end) and not any(
        read_around(fd, 1, offset + ERASED_OFFSET) == bytes([FIRST]) for offset in later
    )


def _covers(volume: Volume | None, size: int) -> bool:
    return volume is not None and volume.size >= size
