"""The log of one policy on one drive, as one process uses it: a current view for reading, and transactions for writing.

A transaction holds the log's lock, and commits in this order:

1. Its records are appended to the last volume, with one write unless some are large. They overwrite any prepared space
   (runtime/disk/prepared.py), and more of that follows them if it is used up.
2. The volume is synced.
3. The head is overwritten, which shows the records to all readers.
4. If the tail is full, it is merged into the index. A busy server avoids that with merge_beside_writes().

A process that finds records beyond the head's end runs recovery first, so a crash at any step is harmless.

The index has a lock of its own, whose holder never waits for the log's lock.
"""

import errno
import os
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from itertools import chain
from zlib import crc32

from objstore.core.errors import DeviceUnavailable, DomainError, LockTimeout
from objstore.core.pieces import coalesced
from objstore.runtime.clock import Clock
from objstore.runtime.disk import prepared, presence
from objstore.runtime.disk.bad_blocks import content_around
from objstore.runtime.disk.errors import NO_SPACE
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.idle_files import IdleFiles
from objstore.storage.drive import DriveDirectories
from objstore.storage.packed import records
from objstore.storage.packed.head import HEAD, Head, has_log, witness_path
from objstore.storage.packed.index import Index, IndexDamaged, wait_for_sqlite
from objstore.storage.packed.promise_files import PromiseFiles
from objstore.storage.packed.records import ALL_BUT, FIELDS, FILLER, HEADER, HEADER_BYTES, KEEP, ONLY, PREFIX, Record
from objstore.storage.packed.recovery import INDEX_LOCK, Recovery
from objstore.storage.packed.rows import ENTRY, NAME_BYTES_MAX, OFFSET_BITS, OFFSET_MASK, applied, names_of
from objstore.storage.packed.view import ClosedView, LogView, Outdated
from objstore.storage.packed.volumes import (
    Descriptor,
    Scanned,
    UnknownVersion,
    Volume,
    present_volumes,
    read_manifest,
    write_manifest,
)

LOCK, RESERVE = ".lock", "reserve"
LOCK_TIMEOUT_S = 10.0
VOLUME_BYTES_MIN, VOLUME_BYTES_MAX = 64 << 20, 1 << 30
"""A volume is sealed at a sixteenth of the log's size, within these limits."""
RESERVE_BYTES_MIN, RESERVE_BYTES_MAX = 256 << 10, 16 << 20
"""The reserve is the first of these, plus the size of the log up to the second."""
_LEFT_FREE = 0.01
"""The share of the drive that the reserve leaves to deletions, as the default fallocate_reserve does."""
CHECK_INTERVAL_S = 5.0
"""The minimum time between two searches for lost files, each of which costs a stat() for every volume."""
_RETRY_S = 5.0
"""The time after a failed merge until a transaction tries again."""
_ATTEMPTS = 3
_MEAN_OF = 8


class Rebuilding(DeviceUnavailable):
    """The drive cannot be used until the index has been rebuilt."""

    def __init__(self, device: str) -> None:
        super().__init__(device, "the index of the packed objects is being rebuilt")


class Log:
    """One log, which need not exist. Its methods raise OSError, LockTimeout or DeviceUnavailable.

    power: Returns the partition power of the policy's ring, or None without a ring.
    idle_s: The time without use after which the log's files are closed, or None to keep them open.
    prepares_space: Whether transactions extend the last volume with prepared space. They use what exists in any case.
    """

    def __init__(
        self,
        fs: Fs,
        clock: Clock,
        drive: DriveDirectories,
        policy_index: int,
        power: Callable[[], int | None],
        idle_s: float | None = None,
        *,
        prepares_space: bool = False,
    ) -> None:
        self.fs = fs
        self.clock = clock
        self.directory = drive.packed(policy_index)
        self.power = power
        self.promise_files = PromiseFiles(fs, drive, policy_index)
        self.prepares_space = prepares_space
        self._mean_transaction_bytes = self._volume_bytes = 0
        self._drive = drive
        self._policy_index = policy_index
        self._view = IdleFiles[LogView](idle_s, self._keep_closed)
        self._closed: ClosedView | None = None
        self._losses = self._next_verified = 0
        self._stale_marker = (0, 0)
        self._checked_s = self._merge_failed_s = float("-inf")

    def view(self) -> LogView | None:
        """Returns a current view, or None if the drive has no log."""
        view = self._view.get()
        if view is not None:
            try:
                view.refresh()
                return view
            except Outdated:
                pass
        if not has_log(self.directory):
            self._view.set(None)
            return None
        losses = self._losses
        try:
            with self._locked():
                view = self._current()
        except OSError as error:
            if error.errno in NO_SPACE and self._was_never_used():
                return None  # The drive became full while the log was being created.
            raise
        self._refuse_after_loss(losses)
        return view

    def checked_view(self, *, at_once: bool = False) -> LogView | None:
        """Works like view(), but also notices the loss or truncation of a file that no request has touched.

        at_once: Looks for that even if the last search was recent.
        """
        view, now_s = self.view(), self.clock.monotonic()
        if view is None or (not at_once and now_s - self._checked_s < CHECK_INTERVAL_S):
            return view
        self._checked_s = now_s
        return view if self._is_complete(view) else self.recover()

    def recover(self, *, must_rebuild: bool = False) -> LogView:
        """Runs recovery, because the caller has found something wrong."""
        losses = self._losses
        with self._locked():
            view = self._recover(must_rebuild=must_rebuild)
        self._refuse_after_loss(losses)
        return view

    def begin(self) -> Transaction:
        """Takes the lock, and creates the log if there is none. The caller must close the transaction."""
        losses, lock = self._losses, self._lock()
        try:
            view = self._current()
            if not self._is_appendable(view):
                view = self._recover()
                if not self._is_appendable(view):
                    raise OSError(errno.EIO, "the last volume changes out of band", self.directory)
            self._refuse_after_loss(losses)
            if view.tail.is_overfull:
                self.merge(view)
            assert view.appender is not None
            if view.head.end & OFFSET_MASK >= view.appender[2]:
                self._switch_volume(view)
            return Transaction(self, lock, view, *view.appender[:2], self._volume_bytes)
        except BaseException:
            lock.__exit__(None, None, None)
            raise

    def seal(self) -> None:
        """Starts a new volume and merges the tail, so that every existing record may be compacted."""
        wait_for_sqlite()
        with self.begin() as transaction:
            if transaction.view.head.end & OFFSET_MASK:
                self._switch_volume(transaction.view)
            self.merge(transaction.view)

    def merge(self, view: LogView) -> None:
        """Merges the tail into the index. The caller holds the lock, so the tail does not change."""
        if view.tail.end != view.head.checkpoint:
            with self.index_writer(view) as index:
                self._publish_checkpoint(view, index.progress().checkpoint)
                self._publish_checkpoint(view, self._merge_tail(view, index))
                index.shrink_journal()

    @property
    def wants_merge(self) -> bool:
        """Whether merge_beside_writes() is due. This makes no system call."""
        view = self._view.get()
        return view is not None and view.tail.is_nearly_full and self._may_retry_merge()

    def merge_beside_writes(self) -> None:
        """Merges the tail so far, while others append to it. The caller holds no lock.

        A merge rewrites a page of the index for nearly every record, which takes longer than a write may wait.
        """
        try:
            if (view := self.view()) is None:
                return
            with self.index_writer(view) as index:
                view.refresh()
                if not view.tail.is_nearly_full:
                    return  # Another process has merged it.
                checkpoint = self._merge_tail(view, index)
                index.shrink_journal()
            view.refresh()
            with self.begin() as transaction:
                if (transaction.view.identity, transaction.view.head.epoch) == (view.identity, view.head.epoch):
                    self._publish_checkpoint(transaction.view, checkpoint)
        except OSError, Outdated, DomainError:
            self._merge_failed_s = self.clock.monotonic()  # A write reports the error if it persists.

    def renumber(self) -> None:
        """Makes the index count its partitions by the ring's power, while others append. The caller holds no lock."""
        view, power = self.view(), self.power()
        if view is not None and power is not None:
            with self.index_writer(view) as index:
                index.renumber(power)

    @contextmanager
    def index_writer(self, view: LogView) -> Iterator[Index]:
        """Takes the index's lock, and opens the index for writing."""
        wait_for_sqlite()
        with self.fs.lock(f"{self.directory}/{INDEX_LOCK}", LOCK_TIMEOUT_S):
            try:
                yield Index.open(view.index.path, is_writer=True)
            except IndexDamaged:
                view.index.is_damaged = True
                raise

    def merge_if_full(self, view: LogView) -> None:
        """Works like merge(), but only postpones the merge on a full or failing drive."""
        if view.tail.is_full and self._may_retry_merge():
            try:
                self.merge(view)
            except IndexDamaged:
                view.index.is_damaged = True
            except OSError, LockTimeout:
                self._merge_failed_s = self.clock.monotonic()

    def verify_index(self, view: LogView) -> None:
        """Verifies the next part of the index against its stored sums. Raises IndexDamaged."""
        with view.mutex:
            self._next_verified = view.index.verify_sums(self._next_verified)

    def publish(self, view: LogView, head: Head) -> None:
        """Durably replaces the head. The caller holds the lock."""
        self.fs.write_at(view.head_file.fd, head.encode(), 0)
        self.fs.sync_data(view.head_file.fd)
        try:
            view.refresh()
        except Outdated:
            raise OSError(errno.EIO, "the log has changed out of band", self.directory) from None

    def keep_reserve(self, view: LogView) -> None:
        """Sets space aside for compaction, if the drive has it."""
        with suppress(OSError):
            wanted, reserved = self.reserve(view)
            if reserved >= wanted // 2:
                return
            free_bytes, total_bytes = self.fs.free_space(self.directory)
            if free_bytes - wanted >= _LEFT_FREE * total_bytes:
                file = Descriptor(self.fs.open_append(f"{self.directory}/{RESERVE}"))
                self.fs.preallocate(file.fd, wanted)

    def reserve(self, view: LogView) -> tuple[int, int]:
        """Returns the number of bytes that should be reserved, and the number that is."""
        size = sum(each.size for each in view.volumes.values()) + (view.head.end & OFFSET_MASK)
        path = f"{self.directory}/{RESERVE}"
        reserved = os.stat(path).st_blocks * 512 if presence.exists(path) else 0
        return RESERVE_BYTES_MIN + min(RESERVE_BYTES_MAX, size), reserved

    def wants_space(self, transaction_bytes: int, *, is_used_up: bool) -> bool:
        """Notes the size of a transaction, and returns whether prepared space should follow it."""
        self._mean_transaction_bytes += (transaction_bytes - self._mean_transaction_bytes) // _MEAN_OF
        is_small = max(transaction_bytes, self._mean_transaction_bytes) <= prepared.TRANSACTION_BYTES_MAX
        return is_used_up and self.prepares_space and is_small and not self.is_full()

    def is_full(self) -> bool:
        return self.fs.free_space(self.directory)[0] < 4 * RESERVE_BYTES_MAX

    def release_reserve(self) -> bool:
        """Frees the reserved space. Returns False if there was none."""
        return self.fs.unlink(f"{self.directory}/{RESERVE}")

    def _may_retry_merge(self) -> bool:
        return self.clock.monotonic() - self._merge_failed_s >= _RETRY_S

    def _merge_tail(self, view: LogView, index: Index) -> int:
        """Writes the tail to the index, unless the index is already ahead, and returns the index's checkpoint."""
        progress, power = index.progress(), self.power()
        power = max(progress.power, power or 0)  # Another process may have loaded a later ring.
        with view.mutex:
            start, tail = view.head.checkpoint, view.tail.frozen()
            changed = {partition: group[0] for partition, group in view.tail.by_partition(power).items()}
        if not start <= progress.checkpoint <= tail.end:
            raise IndexDamaged(index.path, "its checkpoint contradicts the head")
        if progress.checkpoint != start or start == tail.end:
            return progress.checkpoint
        self.promise_files.apply(tail.promises)
        index.merge(tail, power, changed)
        return tail.end

    def _publish_checkpoint(self, view: LogView, checkpoint: int) -> None:
        """Lets all processes drop the records that the index covers. The caller holds the log's lock."""
        if view.head.checkpoint < checkpoint <= view.head.end:
            self.publish(view, view.head._replace(checkpoint=checkpoint))

    def _keep_closed(self, view: LogView) -> None:
        self._closed = view.closed()

    def _lock(self) -> AbstractContextManager[object]:
        """Returns the lock, which has been entered. During a rebuild, no thread waits for it."""
        if is_closed := self._view.get() is None:
            wait_for_sqlite()
        is_rebuilding = is_closed and self._is_rebuilding()
        for is_retry in (False, True):
            lock = self.fs.lock(f"{self.directory}/{LOCK}", 0.0 if is_rebuilding else LOCK_TIMEOUT_S)
            try:
                lock.__enter__()
                break
            except LockTimeout:
                if is_rebuilding:
                    raise Rebuilding(self.device) from None
                raise
            except FileNotFoundError:
                if is_retry:
                    raise
                self.fs.make_directories(self.directory)
        return lock

    def _locked(self) -> _Held:
        return _Held(self._lock())

    def _was_never_used(self) -> bool:
        """Returns whether the log has never had a record. Recovery links the witness before the first one."""
        if any(volume.size for volume in present_volumes(self.directory).values()):
            return False
        return not presence.lexists(witness_path(self.directory))

    def _is_rebuilding(self) -> bool:
        """Returns whether a rebuild has taken a step and needs more. A short one is worth waiting for."""
        head = Head.decode(content_around(self.fs, f"{self.directory}/{HEAD}") or b"")
        return head is not None and head.is_rebuilding and head.checkpoint & OFFSET_MASK != 0

    def _current(self) -> LogView:
        view = self._view.get()
        if view is None:
            return self._recover()
        try:
            view.refresh()
            return view
        except Outdated as error:
            head = Head.decode(content_around(self.fs, f"{self.directory}/{HEAD}") or b"")
            is_same_index = head is not None and head.epoch == view.head.epoch
            return self._recover(must_rebuild=is_same_index and (error.is_damaged or view.index.is_damaged))

    def _recover(self, *, must_rebuild: bool = False) -> LogView:
        self._view.set(None)
        closed, self._closed = self._closed, None
        known_head = None if closed is None else closed.identity
        for _ in range(_ATTEMPTS):
            power, now_s = self.power() or 0, self.clock.monotonic()
            recovery = Recovery(self.fs, self._drive, self._policy_index, power, now_s, known_head)
            try:
                head_file = recovery.run(must_rebuild=must_rebuild)
                if head_file is None:
                    raise Rebuilding(self.device)
                self._count_loss()
                view = LogView.open(self.fs, self.directory, head_file, closed)
                self._view.set(view)
                return view
            except Outdated, IndexDamaged:
                must_rebuild = True
            except UnknownVersion as error:
                raise DeviceUnavailable(self.device, f"{self.directory}/{error}") from None
            except OSError:
                # A rebuild of the index needs space.
                if not self.is_full() or not self.release_reserve():
                    raise
        raise OSError(errno.EIO, "the log is still damaged after its recovery", self.directory)

    def _count_loss(self) -> None:
        """Notices that the recovery of any process has marked the drive as stale."""
        with suppress(FileNotFoundError):
            marker = os.stat(self._drive.sync_state(self._policy_index))
            if not marker.st_size and (marker.st_ino, marker.st_mtime_ns) != self._stale_marker:
                self._losses, self._stale_marker = self._losses + 1, (marker.st_ino, marker.st_mtime_ns)

    def _refuse_after_loss(self, losses_before: int) -> None:
        """Fails a call during which the drive became stale, because its caller has already found it to be in sync."""
        if self._losses != losses_before:
            raise Rebuilding(self.device)

    def _is_complete(self, view: LogView) -> bool:
        head, volumes = view.head, read_manifest(self.fs, self.directory)
        if not volumes or not presence.exists(witness_path(self.directory)):
            return False
        try:
            for number, volume in volumes.items():
                path = f"{self.directory}/{volume.name}"
                if number == head.end >> OFFSET_BITS:
                    file = Descriptor(self.fs.open_read(path))
                    if not prepared.has_records_until(file.fd, volume.salt, head.end & OFFSET_MASK):
                        return False
                elif os.stat(path).st_size < volume.size:
                    return False
            with view.mutex:
                is_current = view.index.progress().checkpoint >= head.checkpoint
            return is_current and not view.index.is_truncated()
        except FileNotFoundError, IndexDamaged:
            return False

    def _is_appendable(self, view: LogView) -> bool:
        """Opens the last volume if necessary, and returns whether it ends where the head says."""
        end = view.head.end
        volume = view.volumes[end >> OFFSET_BITS]
        if view.appender is None or view.appender[0].salt != volume.salt:
            path = f"{self.directory}/{volume.name}"
            if not presence.exists(path):
                return False
            limit = min(VOLUME_BYTES_MAX, max(VOLUME_BYTES_MIN, sum(each.size for each in view.volumes.values()) // 16))
            view.appender = volume, Descriptor(self.fs.open_update(path)), limit
        fd = view.appender[1].fd
        status = os.fstat(fd)
        self._volume_bytes = status.st_size
        return status.st_nlink > 0 and prepared.ends_at(fd, volume.salt, end & OFFSET_MASK, status.st_size)

    def _switch_volume(self, view: LogView) -> None:
        number, size = view.head.end >> OFFSET_BITS, view.head.end & OFFSET_MASK
        following = Volume.new(number + 1)
        try:
            # Recovery removes what an earlier attempt has left, so that two volumes never share a number.
            is_begun = any(name.startswith(following.name[:9]) for name in os.listdir(self.directory))
            if is_begun and self._recover().head.epoch != view.head.epoch:
                raise Rebuilding(self.device)
            listed = read_manifest(self.fs, self.directory)
            if listed is None:
                raise OSError(errno.EIO, "the manifest is damaged", self.directory)
            if view.appender is not None and self._volume_bytes > size:
                self.fs.truncate(view.appender[1].fd, size)
                self.fs.sync_data(view.appender[1].fd)
            os.close(self.fs.open_new(f"{self.directory}/{following.name}", 0o644))
            self.fs.sync_directory(self.directory)
            listed |= {number: listed[number]._replace(size=size), following.number: following}
            write_manifest(self.fs, self.directory, listed.values())
            self.publish(view, view.head._replace(end=following.number << OFFSET_BITS))
            if not self._is_appendable(view):
                raise OSError(errno.EIO, "a new volume has changed out of band", self.directory)
        except OSError:
            self._view.set(None)
            raise
        self.keep_reserve(view)

    @property
    def device(self) -> str:
        return os.path.basename(self._drive.path)


class _Held:
    """Releases a lock that has already been entered."""

    def __init__(self, lock: AbstractContextManager[object]) -> None:
        self._lock = lock

    def __enter__(self) -> None:
        return None

    def __exit__(self, *_: object) -> None:
        self._lock.__exit__(None, None, None)


class Transaction:
    """Records that are appended together. As a context manager, it commits unless its block raises an error.

    rows: The row of every key that the transaction has looked up or changed.
    """

    __slots__ = (
        "view", "rows", "now_ticks", "_log", "_lock", "_salt", "_file", "_size", "_start", "_end", "_parts", "_added",
    )  # fmt: skip

    def __init__(
        self,
        log: Log,
        lock: AbstractContextManager[object],
        view: LogView,
        volume: Volume,
        file: Descriptor,
        file_bytes: int = 0,
    ) -> None:
        self.view = view
        self.rows: dict[bytes, bytes] = {}
        self.now_ticks = log.clock.now().ticks
        self._log = log
        self._lock = lock
        self._salt = volume.salt
        self._file = file
        self._size = file_bytes
        self._start = self._end = view.head.end
        self._parts: list[tuple[bytes, bytes]] = []
        self._added: list[Scanned] = []

    def __enter__(self) -> Transaction:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            if kind is None:
                self.commit()
        finally:
            self.close()

    def row(self, key: bytes) -> bytes:
        row = self.rows.get(key)
        if row is None:
            row = self.rows[key] = self.view.row(key)
        return row

    def look_up(self, keys: Sequence[bytes]) -> None:
        """Fetches rows for row() with one query. Each query makes the thread compete for the GIL several times."""
        self.rows = dict.fromkeys(keys, b"") | self.view.rows_of(keys) | self.rows

    def read(self, key: bytes, name: bytes, position: int, size: int) -> Record:
        """Works like LogView.read(), but also finds the records of this transaction."""
        if position < self._start:
            return self.view.read(key, name, position, size)
        offset = position & OFFSET_MASK
        data = b"".join(self._parts[[record[0] for record in self._added].index(offset)])
        return records.decode(data, offset, key, name)

    def add(
        self, kind: int, key: bytes, name: bytes, metadata: bytes, body: bytes, body_crc: int, written_ticks: int
    ) -> None:
        """Adds a record, which is not written until commit()."""
        offset, name_size, body_size = self._end & OFFSET_MASK, len(name), len(body)
        fields = FIELDS.pack(kind, name_size, len(metadata), body_size, crc32(metadata), body_crc, key, written_ticks)
        checked = fields + name
        size = HEADER_BYTES + name_size + len(metadata) + body_size
        entry = ENTRY.pack(self._end, size, body_size, written_ticks, name_size) + name
        self.rows[key] = entry if kind == ONLY else applied(self.row(key), kind, entry)
        self._parts.append((PREFIX.pack(self._salt, 0, crc32(checked, offset)) + checked + metadata, body))
        self._added.append((offset, size, kind, key, name, body_size, written_ticks, False))
        self._end += size

    def copy(self, kind: int, data: bytes) -> None:
        """Adds a copy of a record. It keeps its checksums, so that damage stays detectable."""
        _, _, _, _, name_size, metadata_size, body_size, metadata_crc, body_crc, key, written = HEADER.unpack_from(data)
        name, payload = data[HEADER_BYTES : HEADER_BYTES + name_size], data[HEADER_BYTES + name_size :]
        fields = FIELDS.pack(kind, name_size, metadata_size, body_size, metadata_crc, body_crc, key, written)
        entry = ENTRY.pack(self._end, len(data), body_size, written, name_size) + name
        self.rows[key] = entry if kind == ONLY else applied(self.row(key), kind, entry)
        self._parts.append((records.placed(self._salt, self._end & OFFSET_MASK, fields + name), payload))
        self._added.append((self._end & OFFSET_MASK, len(data), kind, key, name, body_size, written, False))
        self._end += len(data)

    def keep(self, key: bytes, names: Collection[str] = ()) -> None:
        """Removes the records of a key, except those with these names."""
        lists = [" ".join(names)]
        if len(lists[0]) > NAME_BYTES_MAX:  # Only an object with many fragments has that many records.
            lists = [ALL_BUT + name for name in names_of(self.row(key)) if name not in names]
        for text in lists:
            self.add(KEEP, key, text.encode(), b"", b"", 0, self.now_ticks)

    def add_promise(self, slot: bytes, content: bytes) -> None:
        """Adds the record that changes a slot for a promise (promise_files.py)."""
        offset, key, name = self._end & OFFSET_MASK, slot[:-1], slot[-1:] + content
        fields, size = FIELDS.pack(FILLER, len(name), 0, 0, 0, 0, key, self.now_ticks), HEADER_BYTES + len(name)
        self._parts.append((records.placed(self._salt, offset, fields + name), b""))
        self._added.append((offset, size, FILLER, key, name, 0, self.now_ticks, False))
        self._end += size

    def note_promise(self) -> None:
        """Makes the writers of all processes look for promises from now on."""
        view = self.view
        head = view.head._replace(promised_s=self._log.clock.monotonic())
        self._log.fs.write_at(view.head_file.fd, head.encode(), 0)
        view.adopt(self._start, (), head, head.encode())

    def commit(self) -> None:
        """Makes the records durable and visible. Nothing may be added afterwards."""
        if not self._parts:
            return
        fs, view, fd = self._log.fs, self.view, self._file.fd
        start, end, pieces = self._start & OFFSET_MASK, self._end & OFFSET_MASK, [*chain.from_iterable(self._parts)]
        if start < self._size:
            pieces[0] = records.marked_first(pieces[0])
        try:
            os.lseek(fd, start, os.SEEK_SET)
            for piece in coalesced(pieces):
                fs.write(fd, piece)
            if self._log.wants_space(end - start, is_used_up=end >= self._size):
                prepared.extend(fs, fd, self._salt, end)
            fs.sync_data(fd)
        except OSError:
            with suppress(OSError):
                fs.truncate(fd, start)
            raise
        epoch, _, checkpoint, promised_s, _ = view.head
        head = Head(epoch, self._end, checkpoint, promised_s)
        encoded = head.encode()
        fs.write_at(view.head_file.fd, encoded, 0)
        view.adopt(self._start, self._added, head, encoded)
        self._parts = []
        self._log.merge_if_full(view)

    def close(self) -> None:
        self._lock.__exit__(None, None, None)
