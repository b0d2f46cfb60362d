"""The Batch of the packed engine, and the group commit through which concurrent single writes share one.

A write becomes a record unless its body is too large, the process has no ring, or the object keeps a live
file, as when a large object gets a POST. Such a write becomes a file, outside the log's lock.

A prepared fragment is a record beside those of the older version. Its commit is a commit marker, a record without
content, so the body is written once.
"""

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from objstore.core.errors import DomainError
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import UnresolvedPromise, WriteOrder
from objstore.core.wire.entries import KeyHead
from objstore.core.wire.fragments import CommitResult, Fragment
from objstore.runtime.disk import presence
from objstore.runtime.disk.errors import disk_errors
from objstore.storage import keys
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_TYPE_TIMESTAMP, TIMESTAMP, Absent, StoredObject
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.writer import refuse_aborted
from objstore.storage.fragments import commit_result, files_of, unmarked
from objstore.storage.keys import LatestEntry
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.log import Transaction
from objstore.storage.packed.objects import ObjectParts, never_read
from objstore.storage.packed.promises import PromiseChanges
from objstore.storage.packed.records import ADDED, BODY_BYTES_MAX, ONLY, encode_metadata
from objstore.storage.packed.rows import ENTRY_BYTES, NAME_SIZE_AT, awaits_marker, committed_index, names_of
from objstore.storage.packed.superseded import postpone_removal
from objstore.storage.promises import HELD_S, Promise, WriteAdmission, refuse_newer
from objstore.storage.replicas import DamagedObject, NameMismatch
from objstore.storage.resolve import (
    META,
    TOMBSTONE,
    LiveSet,
    data_name,
    marker_name,
    meta_name,
    resolve,
    tombstone_name,
)

_NEVER_WRITTEN = Absent()
_NO_METADATA = encode_metadata("", {})
_SECONDS_CHARACTERS = 16
"""The length of a timestamp without its offset. Names sort by time as far as this."""
_WAITING_MAX = 256
"""The maximum number of other threads' writes that one thread commits."""


class RecordWrites:
    """The writes of one transaction. The constructor takes the log's lock, and finish() or abandon() releases it."""

    def __init__(self, drive: PolicyDrive, expected: Sequence[ObjectAddress] = ()) -> None:
        self._drive = drive
        self._has_aborts: bool | None = None
        self._has_ring = drive.log.power() is not None
        self._files: dict[str, tuple[str, tuple[str, ...]]] = {}
        self._superseded: list[tuple[ObjectAddress, tuple[str, ...]]] = []
        self._transaction: Transaction = drive.log.begin()
        self.promises = PromiseChanges(drive.log.promise_files, self._transaction)
        try:
            self._has_files = not drive.has_no_files()
            self._has_promises = drive.log.clock.monotonic() - self._transaction.view.head.promised_s < HELD_S
            if len(expected) > 1:
                with suppress(OSError):  # A damaged row must fail only its own write.
                    self._transaction.look_up([bytes.fromhex(address.hash_hex) for address in expected])
        except BaseException:
            self._transaction.close()
            raise

    def stat(self, address: ObjectAddress) -> StoredObject | Absent | None:
        """Returns None if the object looks damaged, which only a caller without the lock may deal with."""
        transaction, key = self._transaction, bytes.fromhex(address.hash_hex)
        row, files = transaction.row(key), self._files_of(address) if self._has_files else ()
        if not row and not files:
            return _NEVER_WRITTEN
        directory = self._files[address.hash_hex][0] if files else ""
        try:
            parts = ObjectParts(self._drive.fs, key, row, transaction.read, directory, files, None, transaction.view)
            stored = parts.open(address, None, never_read)
        except DamagedObject, NameMismatch, BadMetadata, FileNotFoundError:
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
        fragment: Fragment | None = None,
    ) -> bool:
        """Adds a write as a record. Returns False, having done nothing, if it must become a file."""
        transaction, key = self._transaction, bytes.fromhex(address.hash_hex)
        if not self._has_ring:
            return False
        row, files = transaction.row(key), self._files_of(address) if self._has_files else ()
        encoded, kind, fulfilled = name.encode(), ONLY, None
        if self._has_promises or address.is_keyed or "\0" in address.name:
            admission = WriteAdmission(timestamp, order, self._drive.files.boot_time, META in name, fragment)
            admission, fulfilled = self._drive.keys.admit(
                address,
                name,
                admission,
                self.promises.last,
                transaction.view,
                transaction.rows,
                has_files=self._has_files,
            )
            order = admission.order
        # The usual write has no promise to observe, and is a PUT or DELETE that is newer than the only record, if any.
        is_plain = (
            not files and order is not WriteOrder.PROMISED and not (self._has_promises and self.promises.last(address))
        )
        is_prepare = fragment is not None and not fragment.is_committed
        if is_prepare and self._may_have_aborts():
            admission = WriteAdmission(timestamp, order, self._drive.files.boot_time, fragment=fragment)
            refuse_aborted(self._drive.layout, address, admission)
        if not is_plain or (row and (is_prepare or not _supersedes(encoded, row))):
            before = (*names_of(row), *files)
            live = resolve({*before, name})
            after = live.names
            if files and _belongs_with_files(name, live, files):
                return False
            boot_time = self._drive.files.boot_time
            self._admit(address, before, WriteAdmission(timestamp, order, boot_time, META in name, fragment))
            fulfilled = address if order is WriteOrder.PROMISED else fulfilled
            if name not in after:
                if order is WriteOrder.PROMISED:
                    self.promises.fulfil(address)
                return True
            if files:
                self._superseded.append((address, (name, *live.obsolete)))
            kind = ONLY if len(after) == 1 else ADDED
        metadata = encode_metadata(address.name, headers, body)
        transaction.add(kind, key, encoded, metadata, body, crc, transaction.now_ticks)
        if fulfilled is not None:
            self.promises.fulfil(fulfilled)  # Its record follows the write's, so a crash cannot lose both.
        return True

    def live(self, address: ObjectAddress) -> LiveSet:
        records = names_of(self._transaction.row(bytes.fromhex(address.hash_hex)))
        return resolve({*records, *self._files_of(address)} if self._has_files else records)

    def latest_entry(self, null: ObjectAddress) -> LatestEntry:
        return keys.latest_entry(self._drive.keys.locked(null, self._transaction, has_files=self._has_files))

    def promise(self, address: ObjectAddress, stamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        """Implements Engine.promise()."""
        live = self.live(address)
        refuse_newer(address.name, live, stamp, data, touched)
        self._give(address, stamp, live.visible_names, self.promises.last(address))

    def promise_key(self, null: ObjectAddress, stamp: Timestamp, seen: KeyHead, touched: Timestamp) -> LatestEntry:
        """Implements Engine.promise_key()."""
        key, whole = self._drive.keys.locked(null, self._transaction, has_files=self._has_files), keys.key_address(null)
        latest = keys.latest_entry(key)
        keys.check_promise(null.name, stamp, latest, seen, touched)
        self._give(whole, stamp, latest.names, keys.open_promise(self.promises.last(whole), key))
        return latest

    def _give(
        self,
        address: ObjectAddress,
        stamp: Timestamp,
        names: tuple[str, ...],
        replaced: Promise | None,
    ) -> None:
        now = self._drive.files.boot_time()
        self.promises.give(address, Promise(stamp, now.now_s, now.boot, names), replaced)
        self._has_promises = True

    def commit_version(self, address: ObjectAddress, timestamp: Timestamp, is_forced: bool) -> CommitResult:
        """Commits the records of a version. It is MISSING if it also has a file, which needs its own commit."""
        transaction, key, name = self._transaction, bytes.fromhex(address.hash_hex), marker_name(timestamp)
        row, files, marker = transaction.row(key), self._files_of(address) if self._has_files else (), name.encode()
        if not files and awaits_marker(row, marker) and not self._may_have_aborts():
            transaction.add(ADDED, key, marker, _NO_METADATA, b"", 0, transaction.now_ticks)
            return CommitResult.COMMITTED
        records = names_of(row)
        live, layout = resolve({*records, *files} if files else records), self._drive.layout
        result = commit_result(
            live,
            timestamp,
            lambda: not is_forced and self._may_have_aborts() and presence.exists(layout.abort(address, timestamp)),
        )
        if result is not CommitResult.COMMITTED:
            return result
        if name not in records and any(file.name in records for file in unmarked(live, timestamp)):
            transaction.add(ADDED, key, marker, _NO_METADATA, b"", 0, transaction.now_ticks)
            if files:
                self._superseded.append((address, resolve({*records, *files, name}).obsolete))
        has_file = files and any(file.name not in records for file in files_of(live, timestamp))
        return CommitResult.MISSING if has_file else result

    def finish(self, when_durable: Callable[[], object] | None = None) -> None:
        """Commits the writes, and then changes the promise files and removes the files that they supersede."""
        try:
            self._transaction.commit()
            self.promises.write_files()
            if when_durable is not None:
                when_durable()
        finally:
            self._transaction.close()
        for address, names in self._superseded:
            # Only files that were listed under the lock. A later one may be a copy of the new record, by rsync.
            listed = [name for name in names if name in self._files_of(address)]
            # The writes are durable. If a file stays, it is ignored by readers and removed when its suffix is hashed.
            with suppress(OSError, DomainError):
                self._drive.remove_files(address, listed)

    def postpone_removals(self) -> None:
        """Before finish(), leaves the files that tombstones supersede to superseded.py, if that takes them."""
        deleted = [
            (address, names)
            for address, names in self._superseded
            if names[0].endswith(TOMBSTONE) and names[0] not in self._files_of(address)
        ]
        if deleted and postpone_removal(self._drive, [address for address, _ in deleted]):
            postponed = set(deleted)
            self._superseded = [each for each in self._superseded if each not in postponed]

    def abandon(self) -> None:
        self._transaction.close()

    def _may_have_aborts(self) -> bool:
        if self._has_aborts is None:
            self._has_aborts = self._drive.aborts.may_have_aborts()
        return self._has_aborts

    def _admit(self, address: ObjectAddress, names: tuple[str, ...], admission: WriteAdmission) -> None:
        is_needed = self._has_promises or admission.order is WriteOrder.PROMISED
        admission.check(self.promises.last(address) if is_needed else None, address.name, lambda: resolve(set(names)))

    def _files_of(self, address: ObjectAddress) -> tuple[str, ...]:
        found = self._files.get(address.hash_hex)
        if found is None:
            found = self._files[address.hash_hex] = self._drive.places.files(address)
        return found[1]


def _belongs_with_files(name: str, live: LiveSet, files: tuple[str, ...]) -> bool:
    """Returns whether a write must be a file, because a live file describes the same version of the object."""
    independent = {name, *[file.name for file in (*live.fragments, *live.markers)]}
    if live.data is not None and name.endswith(META):
        independent.discard(live.data.name)
    return any(each in files and each not in independent for each in live.names)


def _supersedes(name: bytes, row: bytes) -> bool:
    """Returns True if a PUT or DELETE is clearly newer than the only record of a row, or its committed fragment."""
    if name.endswith(b".meta") or (len(row) != ENTRY_BYTES + row[NAME_SIZE_AT] and committed_index(row) is None):
        return False
    return name[:_SECONDS_CHARACTERS] > row[ENTRY_BYTES : ENTRY_BYTES + _SECONDS_CHARACTERS]


def posted_headers(timestamp: Timestamp, headers: Mapping[str, str], typed_at: Timestamp | None) -> dict[str, str]:
    stored = {TIMESTAMP: timestamp.internal, **headers}
    if typed_at is not None:
        stored[CONTENT_TYPE_TIMESTAMP] = typed_at.internal
    return stored


class PackedBatch:
    """The Batch of one drive and policy. It holds the log's lock from its first call until its end."""

    def __init__(self, drive: PolicyDrive) -> None:
        self._drive = drive
        self._writes: RecordWrites | None = None
        self._failure: BaseException | None = None
        self._errors = disk_errors(drive.device)
        self._expected: Sequence[ObjectAddress] = ()

    def __enter__(self) -> PackedBatch:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind is None:
            self._pause()
            if self._failure is not None:
                raise self._failure
        elif self._writes is not None:
            self._writes.abandon()

    @property
    def follow_up(self) -> Callable[[], None] | None:
        log = self._drive.log
        return log.merge_beside_writes if log.wants_merge else None

    def expect(self, addresses: Sequence[ObjectAddress]) -> None:
        self._expected = addresses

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
        fragment: Fragment | None = None,
    ) -> None:
        drive, size, name = self._drive, len(body), data_name(timestamp, fragment)
        if size <= BODY_BYTES_MAX:
            drive.files.free_space.take(drive.layout.path, size)
            if self._add(address, name, headers, bytes(body), crc, timestamp, order, fragment):
                return
        self._pause()
        drive.files.store(address, body, crc, timestamp, headers, order=order, fragment=fragment)
        drive.settle_after(address, name)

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

    def commit_version(self, address: ObjectAddress, timestamp: Timestamp, *, is_forced: bool = False) -> CommitResult:
        with self._errors:
            result = (self._writes or self._resume()).commit_version(address, timestamp, is_forced)
        if result is CommitResult.MISSING:
            self._pause()
            return self._drive.commit_files(address, timestamp, is_forced)
        return result

    def live(self, address: ObjectAddress) -> LiveSet:
        with self._errors:
            return (self._writes or self._resume()).live(address)

    def latest_entry(self, null: ObjectAddress) -> LatestEntry:
        with self._errors:
            return (self._writes or self._resume()).latest_entry(null)

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        with self._errors:
            (self._writes or self._resume()).promise(address, timestamp, data, touched)

    def promise_key(self, null: ObjectAddress, timestamp: Timestamp, seen: KeyHead, touched: Timestamp) -> LatestEntry:
        with self._errors:
            writes = self._writes or self._resume()
            return writes.promise_key(null, timestamp, seen, touched)

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        with self._errors:
            (self._writes or self._resume()).promises.release(address, timestamp)

    def unresolved_promises(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        with self._errors:
            return (self._writes or self._resume()).promises.unresolved(address, self._drive.files.boot_time())

    def _add(
        self,
        address: ObjectAddress,
        name: str,
        headers: Mapping[str, str],
        body: bytes,
        crc: int,
        timestamp: Timestamp,
        order: WriteOrder,
        fragment: Fragment | None = None,
    ) -> bool:
        try:
            return (self._writes or self._resume()).add(address, name, headers, body, crc, timestamp, order, fragment)
        except OSError:
            with self._errors:
                raise

    def _resume(self) -> RecordWrites:
        if self._failure is not None:
            raise self._failure
        try:
            with self._errors:
                self._writes, self._expected = RecordWrites(self._drive, self._expected), ()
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
                    writes.postpone_removals()
                    writes.finish()
            except Exception as error:
                self._failure = error
                raise


@dataclass(slots=True, eq=False)
class _Waiting:
    """A single write. `outcome` is what add() returned or raised, once the transaction has ended."""

    add: Callable[[RecordWrites], object]
    outcome: Any = None


class GroupCommit:
    """Single writes to one log. The thread that gets the lock also commits the writes of those that wait for it."""

    def __init__(self, drive: PolicyDrive) -> None:
        self._drive = drive
        self._waiting: deque[_Waiting] = deque()

    def write[T](self, add: Callable[[RecordWrites], T]) -> T:
        """Calls add() in a transaction, and returns its result, which must not be None, when that is durable."""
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
        outcome: T = own.outcome
        return outcome

    def _commit(self, writes: RecordWrites, own: _Waiting) -> None:
        """Commits a group. If that fails, the other writes keep no outcome, and their own threads try them again."""
        group, outcomes = [own], list[object]()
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
