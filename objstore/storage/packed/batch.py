"""The Batch of the packed engine, and the group commit through which concurrent single writes share one.

A write becomes a record unless its body is too large, its address does not match the ring, or the object keeps a live
file, as when a large object gets a POST. Such a write goes to the file engine, outside the log's lock.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from objstore.core.errors import DomainError
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_TYPE_TIMESTAMP, TIMESTAMP, Absent, StoredObject
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.log import Transaction
from objstore.storage.packed.objects import ObjectParts, file_names
from objstore.storage.packed.records import ADDED, BODY_BYTES_MAX, ONLY, encode_metadata
from objstore.storage.packed.rows import ENTRY_BYTES, NAME_SIZE_AT, names_of
from objstore.storage.promises import HELD_S, Promise, WriteAdmission
from objstore.storage.replicas import DamagedObject, NameMismatch
from objstore.storage.resolve import DATA, META, TOMBSTONE, data_name, meta_name, resolve, tombstone_name
from objstore.wire.consistency.promise import WriteOrder

_NEVER_WRITTEN = Absent()
_SECONDS_CHARACTERS = 16
"""The length of a timestamp without its offset. Names sort by time as far as this."""
_WAITING_MAX = 256
"""The maximum number of other threads' writes that one thread commits."""


class RecordWrites:
    """The writes of one transaction. The constructor takes the log's lock, and finish() or abandon() releases it."""

    def __init__(self, drive: PolicyDrive) -> None:
        self._drive = drive
        power = drive.log.power()
        self._shift = None if power is None else 32 - power
        self._files: dict[str, tuple[str, ...]] = {}
        self._fulfilled: list[str] = []
        self._superseded: list[tuple[ObjectAddress, tuple[str, ...]]] = []
        self._transaction: Transaction = drive.log.begin()
        try:
            self._has_files = not drive.has_no_files()
            self._has_promises = drive.log.clock.monotonic() - self._transaction.view.head.promised_s < HELD_S
        except BaseException:
            self._transaction.close()
            raise

    def stat(self, address: ObjectAddress) -> StoredObject | Absent | None:
        """Returns None if the object looks damaged, which only a caller without the lock may deal with."""
        transaction, key = self._transaction, bytes.fromhex(address.hash_hex)
        row, files = transaction.row(key), self._files_of(address) if self._has_files else ()
        if not row and not files:
            return _NEVER_WRITTEN
        directory = self._drive.directory(address.partition, address.hash_hex) if files else ""
        try:
            stored = ObjectParts(self._drive.fs, key, row, transaction.read, directory, files).open(address)
        except (DamagedObject, NameMismatch, BadMetadata, FileNotFoundError):
            return None
        if not isinstance(stored, Absent):
            stored.close()
        return stored

    def add(
        self,
        address: ObjectAddress,
        name: str,
        headers: Mapping[str, str],
        body: bytes,
        crc: int,
        timestamp: Timestamp,
        order: WriteOrder,
    ) -> bool:
        """Adds a write as a record. Returns False, having done nothing, if it must become a file."""
        transaction, key = self._transaction, bytes.fromhex(address.hash_hex)
        if self._shift is None or str(int.from_bytes(key[:4]) >> self._shift) != address.partition:
            return False
        row, files = transaction.row(key), self._files_of(address) if self._has_files else ()
        encoded, kind = name.encode(), ONLY
        # The usual write has no promise to observe, and is a PUT or DELETE that is newer than the only record, if any.
        is_plain = (
            not files and order is not WriteOrder.PROMISED and not (self._has_promises and self._promise(address))
        )
        if not is_plain or (row and not _supersedes(encoded, row)):
            before = (*names_of(row), *files)
            after = resolve({*before, name}).names
            if any(each in files and each != name for each in after):
                return False
            self._admit(address, before, WriteAdmission(timestamp, order, self._drive.files.boot_time, META in name))
            if name not in after:
                return True
            if files:
                self._superseded.append((address, (name, *resolve({*before, name}).obsolete)))
            kind = ONLY if len(after) == 1 else ADDED
        transaction.add(kind, key, encoded, encode_metadata(address.name, headers), body, crc, transaction.now_ticks)
        return True

    def finish(self, when_durable: Callable[[], object] | None = None) -> None:
        """Commits the writes, and then removes the promises that they fulfil and the files that they supersede."""
        try:
            self._transaction.commit()
            for path in self._fulfilled:
                self._drive.fs.unlink(path)
            if when_durable is not None:
                when_durable()
        finally:
            self._transaction.close()
        for address, names in self._superseded:
            # The writes are durable. If a file stays, it is ignored by readers and removed when its suffix is hashed.
            with suppress(OSError, DomainError):
                self._drive.remove_files(address, names)

    def abandon(self) -> None:
        self._transaction.close()

    def _admit(self, address: ObjectAddress, names: tuple[str, ...], admission: WriteAdmission) -> None:
        is_promised = admission.order is WriteOrder.PROMISED
        promise = self._promise(address) if self._has_promises or is_promised else None
        admission.check(promise, address.name, lambda: resolve(set(names)))
        if is_promised:
            self._fulfilled.append(self._drive.layout.promise(address))

    def _promise(self, address: ObjectAddress) -> Promise | None:
        path = self._drive.layout.promise(address)
        return None if path in self._fulfilled or not os.access(path, os.F_OK) else Promise.read(self._drive.fs, path)

    def _files_of(self, address: ObjectAddress) -> tuple[str, ...]:
        files = self._files.get(address.hash_hex)
        if files is None:
            files = self._files[address.hash_hex] = file_names(
                self._drive.directory(address.partition, address.hash_hex)
            )
        return files


def _supersedes(name: bytes, row: bytes) -> bool:
    """Returns True if a PUT or DELETE is clearly newer than the only record of a row."""
    if len(row) != ENTRY_BYTES + row[NAME_SIZE_AT] or name.endswith(b".meta"):
        return False
    return name[:_SECONDS_CHARACTERS] > row[ENTRY_BYTES : ENTRY_BYTES + _SECONDS_CHARACTERS]


def posted_headers(timestamp: Timestamp, headers: Mapping[str, str], typed_at: Timestamp | None) -> dict[str, str]:
    stored = {TIMESTAMP: timestamp.internal, **headers}
    if typed_at is not None:
        stored[CONTENT_TYPE_TIMESTAMP] = typed_at.internal
    return stored


class PackedBatch:
    """The Batch of one drive and policy. It takes the log's lock at its first call, and holds it until its end."""

    def __init__(self, drive: PolicyDrive) -> None:
        self._drive = drive
        self._writes: RecordWrites | None = None
        self._failure: BaseException | None = None
        self._errors = disk_errors(drive.device)

    def __enter__(self) -> PackedBatch:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind is None:
            self._pause()
            if self._failure is not None:
                raise self._failure
        elif self._writes is not None:
            self._writes.abandon()

    def stat(self, address: ObjectAddress) -> StoredObject | Absent:
        try:
            stored = (self._writes or self._resume()).stat(address)
        except OSError:
            with self._errors:
                raise
        if stored is None:
            self._pause()
            stored = self._drive.open(address)
            if not isinstance(stored, Absent):
                stored.close()
        return stored

    def store(
        self,
        address: ObjectAddress,
        body: bytes | bytearray | memoryview,
        crc: int,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        drive, size = self._drive, len(body)
        if size <= BODY_BYTES_MAX:
            drive.files.free_space.take(drive.layout.path, size)
            if self._add(address, timestamp.internal + DATA, headers, bytes(body), crc, timestamp, order):
                return
        self._pause()
        drive.files.store(address, body, crc, timestamp, headers, order=order)
        drive.settle_after(address, data_name(timestamp))

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        name = meta_name(timestamp, content_type_timestamp)
        if not self._add(
            address, name, posted_headers(timestamp, headers, content_type_timestamp), b"", 0, timestamp, order
        ):
            self._pause()
            self._drive.files.post(address, timestamp, headers, content_type_timestamp, order=order)
            self._drive.settle_after(address, name)

    def delete(self, address: ObjectAddress, timestamp: Timestamp, *, order: WriteOrder = WriteOrder.BY_DATE) -> None:
        if not self._add(address, timestamp.internal + TOMBSTONE, {}, b"", 0, timestamp, order):
            self._pause()
            self._drive.files.delete(address, timestamp, order=order)
            self._drive.settle_after(address, tombstone_name(timestamp))

    def _add(
        self,
        address: ObjectAddress,
        name: str,
        headers: Mapping[str, str],
        body: bytes,
        crc: int,
        timestamp: Timestamp,
        order: WriteOrder,
    ) -> bool:
        try:
            return (self._writes or self._resume()).add(address, name, headers, body, crc, timestamp, order)
        except OSError:
            with self._errors:
                raise

    def _resume(self) -> RecordWrites:
        if self._failure is not None:
            raise self._failure
        try:
            with self._errors:
                self._writes = RecordWrites(self._drive)
        except DomainError as error:
            self._failure = error  # Otherwise every write of the batch would wait for the same lock.
            raise
        return self._writes

    def _pause(self) -> None:
        """Commits the writes so far and releases the lock. If that fails, the whole batch fails."""
        writes, self._writes = self._writes, None
        if writes is not None:
            try:
                with self._errors:
                    writes.finish()
            except Exception as error:
                self._failure = error
                raise


@dataclass(slots=True, eq=False)
class _Waiting:
    """A single write. `outcome` is what RecordWrites.add() returned or raised, once the transaction has ended."""

    add: Callable[[RecordWrites], bool]
    outcome: bool | Exception | None = None


class GroupCommit:
    """Single writes to one log. The thread that gets the lock also commits the writes of those that wait for it."""

    def __init__(self, drive: PolicyDrive) -> None:
        self._drive = drive
        self._waiting: deque[_Waiting] = deque()

    def write(self, add: Callable[[RecordWrites], bool]) -> bool:
        """Calls add() in a transaction, and returns its result when the transaction is durable."""
        own = _Waiting(add)
        self._waiting.append(own)
        try:
            writes = RecordWrites(self._drive)
        finally:
            with suppress(ValueError):
                self._waiting.remove(own)
        if own.outcome is None:
            self._commit(writes, own)
        else:
            writes.abandon()
        if isinstance(own.outcome, Exception):
            raise own.outcome
        assert own.outcome is not None
        return own.outcome

    def _commit(self, writes: RecordWrites, own: _Waiting) -> None:
        """Commits a group. If that fails, the other writes keep no outcome, and their own threads try them again."""
        group, outcomes = [own], list[bool | Exception]()
        try:
            with suppress(IndexError):
                while len(group) < _WAITING_MAX:
                    group.append(self._waiting.popleft())
            for waiting in group:
                try:
                    outcomes.append(waiting.add(writes))
                except Exception as error:  # It is raised in the thread that owns the write.
                    outcomes.append(error)
        except BaseException:
            writes.abandon()
            raise

        def report() -> None:
            for waiting, outcome in zip(group, outcomes, strict=True):
                waiting.outcome = outcome

        writes.finish(report)
