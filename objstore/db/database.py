"""Reading, changing and creating one database, and the resources that all databases of a process share.

The account and container brokers are built on this module. It keeps these rules:

- A change runs in a native thread of its drive, under SQLite's lock. It first merges the pending rows in the same
  transaction, and returns only when the commit is durable.
- Rows are appended to the drive's row journal or to the pending file (db/pending/unmerged.py) in groups
  (db/pending/group_commit.py), as short work of the drive and with one fdatasync for each group. An append takes the
  journal's lock, or flock on the directory's `.lock`. A change holds these locks only while it reads the pending file,
  and while it removes the committed records, so an append never waits for a merge.
- An operation that needs both locks takes SQLite's first. Replacing or removing the file needs both; see locked().
- A read is short work on a handle that stays open. It merges pending rows first. If another writer holds a lock, the
  read waits for 0.1 s and then returns the committed state, because stale reads are allowed.
- A *preview* merges the pending rows in a transaction that is rolled back, so it writes nothing. It serves a view while
  few rows are pending, and any query on a full drive. A logged change is a preview whose effect is appended as records.
- A new container may be *unbuilt* (db/unbuilt.py). Appends and previews serve it, and all else builds its file first.
- If SQLite or a missing stat row shows that a database is damaged, it is quarantined at once and Corrupt is raised.
- Every change of the settings is then written to their second copy (db/second_copy.py), without a sync.
- While a partition power is raised, a database may be in the partition of another power, and may move at any time
  (replication/databases/relocation.py). An instance from Databases.at() that finds no file follows it, and tries again.
- The event loop only queues work and waits for it. Every system call runs in a thread of the drive
  (runtime/disk/device_threads.py), and every method raises DeviceUnavailable while the drive is out of service.
"""

from __future__ import annotations

import logging
import math
import os
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, ParamSpec, TypeVar

import apsw

from objstore.core.errors import (
    Corrupt,
    Damaged,
    DeviceUnavailable,
    DomainError,
    DriveFull,
    InsufficientStorage,
    LockTimeout,
    NotFound,
)
from objstore.core.stored_formats import CHECKSUMS_FORMAT
from objstore.db import damage, second_copy
from objstore.db.connection import (
    BUSY_TIMEOUT_S,
    CACHE_KIB,
    IDLE_CONNECTIONS,
    Busy,
    Handle,
    Handles,
    cannot_open,
    connect,
    is_busy,
    is_corrupt,
    is_full,
    is_missing,
    is_operational,
    is_read_failure,
    is_write_failure,
    leaves_directory_unsynced,
    retry_while_busy,
)
from objstore.db.kind import DatabaseKind
from objstore.db.live_copy import keep_journal
from objstore.db.location import Location, device_path_of
from objstore.db.lost_rows import mark_lost_rows
from objstore.db.pending import journal, unmerged
from objstore.db.pending import records as pending
from objstore.db.pending.contents import read_contents
from objstore.db.pending.group_commit import AppendGroups
from objstore.db.pending.journal import JournalAppend
from objstore.db.pending.tail import Tail, Tails
from objstore.db.pending.unmerged import UnmergedRecords, UnmergedSizes
from objstore.db.quarantine import quarantine
from objstore.db.second_copy import SavedSettings
from objstore.db.unbuilt import NeedsFile, UnbuiltDatabases, built_files, elsewhere
from objstore.runtime import green
from objstore.runtime.concurrency.background_steps import REPAIR_FLOOR, BackgroundSteps
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.disk import presence
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import is_exhausted
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.disk.sql import Connection
from objstore.runtime.process.idle import IDLE_RESOURCES

P = ParamSpec("P")
T = TypeVar("T")

LOCK_TIMEOUT_S = 10.0
GIVE_WAY_S = 0.5
"""How long a holder of SQLite's lock waits for `.lock` before it releases SQLite's lock and starts again.

Swift's servers and our earlier releases take the two locks in the opposite order, so waiting longer could deadlock.
"""
STALE_READ_WAIT_S = 0.1
THREADS_PER_DEVICE = 4
WRITE_CACHE_KIB = 8192
"""SQLite's page cache during a change. A merge looks names up in the index and later writes to the same pages."""

REOPENED_MAX = 3
"""The number of attempts of an append whose directory is replaced while it runs."""

PREVIEW_BYTES_MAX = 8192
"""The largest pending file, of about 40 rows, that a view or a logged change previews instead of merging it."""
PREVIEWS_PER_MERGE_BYTES = 24_576
"""A merge starts in the background when previews have read this much, and have thus cost about as much as it will."""
_PREVIEW_COST_BYTES = 512
_LOST = damage.Loss.SETTINGS

REMEMBERED = 4096
"""The number of Database objects that a process caches."""


class MissingStat(Exception):
    """The database has no stat row. Read functions raise this, and Database converts it to Corrupt."""


class ReadFailed(Damaged):
    """The drive has failed a read of a database. Only the auditor decides that this is permanent."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__("A listing")
        self.path, self.reason = path, reason


class _NeedsWrite(Exception):
    """A read or a preview has found pending rows that it must leave to a merge, or an older schema (is_old)."""

    def __init__(self, *, is_old: bool) -> None:
        self.is_old = is_old


class Databases:
    """The threads, idle handles and commit groups that the databases of one kind share. Created after the fork."""

    def __init__(
        self,
        kind: DatabaseKind,
        logger: logging.Logger,
        fs: Fs | None = None,
        *,
        idle_connections: int = IDLE_CONNECTIONS,
        prefers_repair: bool = False,
        stored_format: int = 4,
    ) -> None:
        """`fs` performs file changes, from the event loop and from native threads. Tests pass one that fails."""
        self.kind = kind
        self.stored_format = stored_format
        self.logger = logger
        self.fs = fs or GreenFs()
        self.unbuilt = UnbuiltDatabases(kind, self.fs)
        self._evicted: deque[Handle] = deque()
        self.handles = Handles(idle_connections, self._evicted.append)
        self.tails = Tails(evict=lambda tail: self.threads.release_later(tail.device_path, tail.close))
        self.appends: AppendGroups[Database] = AppendGroups(_append)
        self.journal_appends: AppendGroups[str] = AppendGroups(self._append_to_journal)
        self.threads = DeviceThreads(THREADS_PER_DEVICE)
        self.writers = KeyedLock()
        self.gates = KeyedLock()
        self.prefers_repair = prefers_repair
        self.large_arrivals = BackgroundSteps(math.inf if prefers_repair else REPAIR_FLOOR)
        self.merging: set[str] = set()
        self.syncs_directory = leaves_directory_unsynced()
        self._known: dict[tuple[str, str, str], Database] = {}
        IDLE_RESOURCES.add(self)

    @property
    def creates_copies(self) -> bool:
        """Whether databases gain a second copy of their settings. Every process updates those that exist."""
        return self.stored_format >= CHECKSUMS_FORMAT

    @property
    def uses_journal(self) -> bool:
        """Whether new records go to the row journal. Every process reads one that exists."""
        return self.stored_format >= CHECKSUMS_FORMAT

    def at(self, device_path: str, partition: str, hash_hex: str) -> Database:
        """Returns the database in this partition or, if there is none, in its partition under another power."""
        key = (device_path, partition, hash_hex)
        database = self._known.get(key)
        if database is None or database.location.partition != partition:
            if len(self._known) >= REMEMBERED:
                self._known.clear()
            location = Location(device_path, self.kind.datadir, partition, hash_hex)
            database = self._known[key] = Database(self, location, follows=True)
        return database

    def release_idle(self) -> None:
        self.handles.evict_unused()
        self.close_evicted()

    def close_evicted(self) -> None:
        """Closes the handles that were evicted from the pool, each in a thread of its own drive."""
        while self._evicted:
            handle = self._evicted.popleft()
            self.threads.release_later(device_path_of(handle.path), handle.close)

    def close(self) -> None:
        """Closes the idle files and ends the threads."""
        self.handles.close()
        self.close_evicted()
        self.tails.close()
        self.threads.close()

    def _append_to_journal(self, device_path: str, appends: Sequence[JournalAppend]) -> None:
        self.threads.run_batch(device_path, journal.journal_at(device_path, self.kind.datadir).append, self.fs, appends)


class Database:
    """A database that may or may not exist. An instance is cheap to create and keeps no file open."""

    __slots__ = (
        "shared", "location", "derived", "verified", "_follows", "_key", "_begun", "_merged", "_previewed_bytes",
    )  # fmt: skip

    def __init__(self, shared: Databases, location: Location, *, follows: bool = False) -> None:
        self._follows = follows
        self._key = location.directory
        self.shared = shared
        self.location = location
        # An immutable value that the broker has computed from the rows, and checks before it uses it again.
        self.derived: Any = None
        # The signature of the file when it last agreed with the second copy of its settings (db/losses.py).
        self.verified: tuple[str, int, int, int] | None = None
        # The number of transactions that this instance has begun, and that of the last one which it has committed.
        self._begun = self._merged = 0
        self._previewed_bytes = 0

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Database) and self._key == other._key

    def __hash__(self) -> int:
        return hash(self._key)

    @property
    def exists(self) -> bool:
        return bool(self.files())

    def files(self, *, builds: bool = True) -> list[str]:
        """Calls Location.files() in a thread of the drive. An unbuilt database is built first, or else has no files."""
        location = self.location
        try:
            files = self.read_in_thread(built_files, location)
        except NeedsFile:
            if not builds:
                return []
            self._build(location)
            return self.files()
        return self.files(builds=builds) if not files and self._has_left(location) else files

    def current(self) -> str | None:
        """Calls Location.current() in a thread of the drive."""
        files = self.files()
        return files[-1] if files else None

    def loss(self) -> damage.Loss:
        """Returns what the replica's markers say. Unlike losses.inspect(), this looks for no unmarked loss."""
        return self.read_in_thread(damage.loss_of, self.shared.fs, self.location)

    def read_in_thread(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function that only reads from the database's drive, in one of the drive's threads."""
        with disk_errors(self.location.device):
            return self.shared.threads.read_short(self.location.device_path, function, *args, **kwargs)

    def read(self, function: Callable[[Connection], T], *, path: str | None = None, fresh: bool = True) -> T:
        """Calls a function with a connection to the current file, or to the file at `path`, and returns its result.

        The function runs in a native thread, and is called again if the file was locked. It has to be brief, because a
        read that lasts longer than `drive_timeout` takes the drive out of service.

        fresh: Merge pending rows first.

        Raises NotFound, Corrupt, LockTimeout or InsufficientStorage.
        """
        return self._read_handle(lambda handle: function(handle.connection), path, fresh)

    def _read_handle(self, function: Callable[[Handle], T], path: str | None, fresh: bool) -> T:
        may_be_old = True
        while True:
            location = self.location
            try:
                return self._retry_in_thread(
                    partial(self._read, function, location, path, fresh, may_be_old), self.read_in_thread
                )
            except NotFound:
                if not self._has_left(location):
                    raise
                continue
            except _NeedsWrite as needed:
                is_old = needed.is_old
            finally:
                self.shared.close_evicted()
            if is_old:
                may_be_old = False
                self.write(lambda connection: None)
            else:
                fresh = False
                self._merge_for_reader()

    def query(self, function: Callable[[Connection], T], *, path: str | None = None, fresh: bool = True) -> T:
        """Works like read(), but needs no free space.

        The function may see rows that are not committed, and will get other ROWIDs. It must not derive a sync point.
        """
        return self._query(lambda handle: function(handle.connection), path, fresh)

    def _query(self, function: Callable[[Handle], T], path: str | None, fresh: bool) -> T:
        try:
            return self._read_handle(function, path, fresh)
        except InsufficientStorage:
            if path is not None and path != self.current():
                return self._read_handle(function, path, False)  # Pending rows belong to the current file.
        shared, location = self.shared, self.location
        with shared.writers.held(location.directory, LOCK_TIMEOUT_S), disk_errors(location.device):
            preview = partial(self._preview, function, None)
            return self._retry_on_lock_conflict(
                lambda: self._retry_in_thread(preview, lambda call: shared.threads.run(location.device_path, call)),
                LOCK_TIMEOUT_S,
            )

    def view(self, function: Callable[[Connection, Sequence[str]], T], *, is_complete: bool) -> T:
        """Works like query(), but usually leaves the pending rows in their file, and then needs only one thread call.

        function: Also gets the database's files, of which the connection has the last.
        is_complete: Waits for another writer, so that the function sees every acknowledged row.
        """

        def call(handle: Handle) -> T:
            return function(handle.connection, handle.files)

        with suppress(_NeedsWrite):
            attempt = partial(self._view, call, self.shared.tails.synced_bytes(self.location))
            return self._try_preview(self.location, attempt, self.read_in_thread)
        if is_complete:
            with suppress(InsufficientStorage):
                self.flush()
                return self._query(call, None, False)
        return self._query(call, None, True)

    def log(
        self, function: Callable[[Connection], tuple[T, Sequence[bytes] | None]], *, changes_settings: bool = False
    ) -> T:
        """Works like write(), but usually makes the change durable by an append, with one sync instead of five.

        function: Returns its result, and the pending records whose merge has the same effect as the function. If it
        returns None for these, or if a merge is due, it is called again in a transaction that is committed.
        changes_settings: Whether the records must also reach the second copy.
        """
        shared, location = self.shared, self.location
        synced_bytes = shared.tails.synced_bytes(location)

        def attempt(kept: list[Tail], used: list[str]) -> T:
            def change(handle: Handle) -> T:
                value, records = function(handle.connection)
                if records is None:
                    raise _NeedsWrite(is_old=False)
                if records:
                    _append_at(shared, location, kept, records)
                if records and changes_settings and (saved := second_copy.read(shared.fs, location)) is not None:
                    if (settings := shared.kind.read_settings(handle.connection, saved)) is not None:
                        # The ROWIDs of a preview are not committed.
                        self.update_copy(settings._replace(id=saved.id, max_row=saved.max_row))
                return value

            try:
                return self._preview_file(change, synced_bytes, used)
            except NeedsFile:
                with _or_merge():
                    return shared.unbuilt.log(location, function, PREVIEW_BYTES_MAX, changes_settings=changes_settings)

        with suppress(_NeedsWrite), disk_errors(location.device), _holding_tail(shared, location) as kept:
            run, path = shared.threads.run_short, location.device_path
            return self._try_preview(location, partial(attempt, kept), lambda call: run(path, call))
        return self.write(lambda connection: function(connection)[0])

    def _try_preview(
        self, location: Location, attempt: Callable[[list[str]], T], run: Callable[[Callable[[], T]], T]
    ) -> T:
        """Runs one attempt in a thread. Raises _NeedsWrite if it meets a lock, or if the database has moved."""
        try:
            return self._retry_in_thread(attempt, run, 0.0)
        except (LockTimeout, NotFound) as error:
            if isinstance(error, NotFound) and not self._has_left(location):
                raise
            raise _NeedsWrite(is_old=False) from None
        finally:
            self.shared.close_evicted()
            if self._previewed_bytes > PREVIEWS_PER_MERGE_BYTES:
                self._previewed_bytes = 0
                _merge_later(self)

    def write(self, function: Callable[[Connection], T], *, timeout_s: float = LOCK_TIMEOUT_S) -> T:
        """Merges the pending rows and calls a function, in one durable transaction.

        The function runs in a native thread, so it must not log or wait. If it raises, the whole transaction is rolled
        back. Raises NotFound, Corrupt, LockTimeout or InsufficientStorage.
        """
        return self._following(self._write, function, timeout_s)

    def _write(self, function: Callable[[Connection], T], timeout_s: float) -> T:
        with self.shared.writers.held(self.location.directory, timeout_s):
            return self._commit(function, timeout_s)

    def _merge_pending(self, timeout_s: float) -> None:
        """Callers that wait for the same writer share one transaction."""
        begun = self._begun
        with self.shared.writers.held(self.location.directory, timeout_s):
            if self._merged <= begun:
                self._commit(lambda connection: None, timeout_s)

    def _commit(self, function: Callable[[Connection], T], timeout_s: float) -> T:
        shared, location = self.shared, self.location
        self._begun = number = self._begun + 1
        with disk_errors(location.device):
            handle, pending_data = self._retry_on_lock_conflict(
                lambda: self._begin_write_with_pending(timeout_s), timeout_s
            )
            try:
                # If the caller is killed, the handle stays with the thread that still uses it.
                value, quarantined = shared.threads.run(
                    self.location.device_path, self._transact, handle, pending_data, function
                )
            except Exception as error:
                self._drop(handle)
                raise self._translate_error(error, handle.path, is_open=True) from error
            self._merged, self._previewed_bytes = number, 0
            shared.handles.give(handle)
            shared.close_evicted()
            self._forget(pending_data)
        if quarantined:
            shared.logger.error("path=%r quarantined=%r: pending rows are damaged", handle.path, quarantined)
        return value

    def append(self, records: Sequence[bytes], *, is_batch: bool = False) -> None:
        """Appends rows, encoded by object_record() or container_record(), and returns when they are durable.

        For is_batch, see AppendGroups. Raises NotFound if there is no database, LockTimeout or InsufficientStorage.
        """
        with disk_errors(self.location.device):
            self._following(self._append, records, is_batch)

    def _append(self, records: Sequence[bytes], is_batch: bool) -> None:
        shared, location = self.shared, self.location
        if not shared.uses_journal:
            # A group's members share one outcome, so their location must be the same and must not change.
            append_to_file = partial(shared.appends.append, Database(shared, location), records, is_batch=is_batch)
            with suppress(NotFound):
                return append_to_file()
            self._build(location)  # The format may just have been lowered.
            return append_to_file()
        append = JournalAppend(location, b"".join(records))
        shared.journal_appends.append(location.device_path, [append], is_batch=is_batch)
        if append.size is None:
            raise NotFound(location.hash)
        if append.size > pending.PENDING_CAP_BYTES:
            _merge_later(Database(shared, location))

    def flush(self, timeout_s: float = LOCK_TIMEOUT_S) -> None:
        """Merges the pending rows."""
        location = self.location
        is_pending, files = self.read_in_thread(lambda: (unmerged.size(location), location.files()))
        # The pending file may have moved with its database.
        if is_pending or (not files and self._has_left(location)):
            self._following(self._merge_pending, timeout_s)

    def create(self, initialize: Callable[[Connection], None]) -> bool:
        """Creates the database atomically. Returns False if it already exists.

        Raises InsufficientStorage or OSError.
        """
        is_created = self.create_file(lambda fd, path: _fill(path, initialize, self.shared.stored_format))
        if is_created and self.shared.creates_copies:
            with suppress(NotFound, LockTimeout, InsufficientStorage):
                self.write(lambda connection: None)  # It writes the second copy.
        return is_created

    def create_unbuilt(self, record: bytes, settings: SavedSettings) -> bool:
        """Creates the database as a record in the row journal. Returns False if the drive has any trace of it."""
        shared, location = self.shared, self.location
        with disk_errors(location.device):
            return shared.threads.run_short(location.device_path, shared.unbuilt.create, location, record, settings)

    def create_file(self, fill: Callable[[int, str], None], settings: SavedSettings | None = None) -> bool:
        """Works like create(). fill() gets the descriptor and the path of an empty file, in a native thread.

        settings: Those of the file, for their second copy.
        """
        with self.shared.gates.held(self.location.directory, LOCK_TIMEOUT_S), disk_errors(self.location.device):
            try:
                return self.shared.threads.run_short(self.location.device_path, self._create, fill, settings)
            except Exception as error:  # Every error is translated and raised again.
                raise self._translate_error(error, self.location.new_path) from error

    def locked(self, function: Callable[[], T], timeout_s: float = LOCK_TIMEOUT_S) -> T:
        """Runs a function in a native thread while all changes, and appends to the pending file, are locked out.

        Use this to replace or remove the file. A removal also needs the row journal's lock. Raises LockTimeout, or the
        function's own exception.
        """
        shared, location = self.shared, self.location

        def run() -> T:
            try:
                with shared.fs.lock(location.lock_path, min(timeout_s, GIVE_WAY_S)):
                    return function()
            finally:
                location.note_change()

        def try_once() -> T:
            handle = self._begin_write(timeout_s)[0] if self.exists else None
            try:
                with shared.gates.held(location.directory, timeout_s):
                    return shared.threads.run(location.device_path, run)
            finally:
                if handle is not None:
                    self._drop(handle)
                shared.threads.release(location.device_path, self._forget_handles)

        with shared.writers.held(location.directory, timeout_s), disk_errors(location.device):
            return self._retry_on_lock_conflict(try_once, timeout_s)

    def name_first_file(self, source: str, target: str) -> bool:
        """Durably renames a file to the database's first one, unless it exists. The caller holds `.lock`. Blocks."""
        fs, location = self.shared.fs, self.location
        rows = journal.journal_of(location)
        with rows.locked(fs) if self.shared.uses_journal or rows.is_in_use else nullcontext():
            if rows.unbuilt_place(location) == location or location.current() is not None:
                return False
            if self._follows and elsewhere(location):
                return False
            fs.rename(source, target)
        fs.sync_directory(location.directory)
        return True

    def quarantine(self, path: str, reason: str) -> Corrupt:
        """Quarantines the database, and returns the error for the caller to raise."""

        def move() -> str | None:
            self.shared.handles.forget(path)
            moved = quarantine(self.shared.fs, self.location)
            self.location.note_change()
            return moved

        with disk_errors(self.location.device):
            moved = self.shared.threads.run_short(self.location.device_path, move)
        self.shared.logger.error("path=%r quarantined=%r reason=%r: the database is corrupt", path, moved, reason)
        return Corrupt(path, reason)

    # The following methods run on the event loop.

    def _following(self, attempt: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls attempt(), and again at the database's new place if it raises NotFound because of a move."""
        while True:
            location = self.location
            try:
                return attempt(*args, **kwargs)
            except NotFound:
                if not self._has_left(location):
                    raise

    def _has_left(self, location: Location) -> bool:
        """Returns whether the database has moved from a location where it was not found, and follows it if so."""
        if self._follows and self.location is location:
            self.location = self.read_in_thread(elsewhere, location) or self.location
        return self.location is not location

    def _build(self, location: Location) -> None:
        """Builds the database's file, if it has none yet."""
        with disk_errors(location.device):
            try:
                self.shared.threads.run_short(location.device_path, self.shared.unbuilt.build, [location])
            except apsw.Error as error:
                raise self._translate_error(error, location.new_path) from error

    def _retry_in_thread(
        self,
        function: Callable[[list[str]], T],
        run: Callable[[Callable[[], T]], T],
        timeout_s: float = BUSY_TIMEOUT_S,
    ) -> T:
        """Calls a function in a thread through run(), again and again while SQLite reports a lock.

        The function appends the path of the file that it uses to its argument. A failure is raised as a domain error.
        """
        used = [self.location.new_path]
        while True:
            try:
                return retry_while_busy(partial(run, partial(function, used)), green.sleep, timeout_s)
            except NeedsFile:
                self._build(self.location)
            except (apsw.Error, Busy, MissingStat, FileNotFoundError) as error:
                raise self._translate_error(error, used[-1]) from error

    def _drop(self, handle: Handle) -> None:
        """Closes a handle after an error. A handle that was left in a transaction must not be used again."""
        self.shared.threads.release(self.location.device_path, handle.close)

    def _translate_error(self, error: BaseException, path: str, *, is_open: bool = False) -> BaseException:
        """Returns the domain error for a failure of the file at `path`, and quarantines the file if it is damaged.

        is_open: Whether the database was already open, so that a file that cannot be opened is its journal.
        """
        if isinstance(error, MissingStat):
            return self.quarantine(path, f"no row in {self.shared.kind.stat_table}")
        if isinstance(error, Busy):
            return LockTimeout(path, BUSY_TIMEOUT_S)
        if isinstance(error, FileNotFoundError):
            return NotFound(self.location.hash)
        if isinstance(error, apsw.Error):
            if is_corrupt(error):
                return self.quarantine(path, str(error))
            if is_read_failure(error):
                self.shared.logger.error("path=%r problem=%s: the database cannot be read", path, error)
                return ReadFailed(path, str(error))
            if is_missing(error) and not self.read_in_thread(presence.exists, path):
                return NotFound(self.location.hash)
            # Without a free inode, SQLite reports only that it cannot open its journal.
            if is_full(error) or (is_missing(error) and self.read_in_thread(is_exhausted, self.location.device_path)):
                return DriveFull(self.location.device, f"{path}: {error}")
            if is_write_failure(error) or (is_open and cannot_open(error)):
                return InsufficientStorage(self.location.device, f"{path}: {error}")
        return error

    def _merge_for_reader(self) -> None:
        try:
            self.write(lambda connection: None, timeout_s=STALE_READ_WAIT_S)
        except LockTimeout:
            # Another writer is active, so the reader uses the committed state. On a full drive that writer will fail,
            # and the committed state may be arbitrarily old.
            if self.read_in_thread(is_exhausted, self.location.device_path):
                raise DriveFull(self.location.device, "no space to merge the pending rows") from None

    def _begin_write(self, timeout_s: float) -> tuple[Handle, UnmergedSizes]:
        """Returns a handle of the current file with an open write transaction, and the sizes of the pending rows."""
        threads, path = self.shared.threads, self.location.device_path
        return self._retry_in_thread(self._begin, lambda begin: threads.run_short(path, begin), timeout_s)

    def _begin_write_with_pending(self, timeout_s: float) -> tuple[Handle, UnmergedRecords]:
        """Returns the handle of _begin_write() and the pending records.

        The handle holds SQLite's lock, so no other writer can merge the rows meanwhile.
        """
        handle, sizes = self._begin_write(timeout_s)
        shared, location, in_file, in_journal = self.shared, self.location, b"", b""
        try:
            if sizes.in_file:
                read = partial(pending.read, location.pending_path)
                in_file = self._with_pending_lock(read, min(timeout_s, GIVE_WAY_S))
            if sizes.in_journal:
                read = partial(journal.journal_of(location).read, shared.fs, location)
                in_journal = shared.threads.run_short(location.device_path, read)
            return handle, UnmergedRecords(in_file, in_journal)
        except BaseException:
            self._drop(handle)
            raise

    def _retry_on_lock_conflict(self, attempt: Callable[[], T], timeout_s: float) -> T:
        """Calls attempt() again after each timeout on `.lock`, for up to `timeout_s`, and returns its result.

        attempt() takes SQLite's lock and then `.lock`, and must hold neither after a LockTimeout.
        """
        left_s = timeout_s
        while True:
            try:
                return attempt()
            except LockTimeout as error:
                left_s -= GIVE_WAY_S
                if error.path not in (self.location.lock_path, self.location.directory) or left_s <= 0:
                    raise
            green.sleep(GIVE_WAY_S / 5)

    def _forget(self, merged: UnmergedRecords) -> None:
        """Removes committed records. If that fails, they are merged again, which is harmless."""
        shared, location = self.shared, self.location
        try:
            if merged.in_file:
                remove = partial(pending.remove_merged_records, shared.fs, location.pending_path, merged.in_file)
                self._with_pending_lock(remove, LOCK_TIMEOUT_S)
            if merged.in_journal:
                shared.threads.run_short(location.device_path, shared.unbuilt.forget, location, merged.in_journal)
        except (LockTimeout, DeviceUnavailable, OSError) as error:
            shared.logger.warning(
                "path=%r problem=%s: merged rows remain pending and will be merged again", location.directory, error
            )

    def _with_pending_lock(self, function: Callable[[], T], timeout_s: float) -> T:
        """Runs a function that accesses only the pending file, under the directory's lock."""
        shared, location = self.shared, self.location

        def run() -> T:
            with shared.fs.lock(location.lock_path, timeout_s):
                return function()

        with shared.gates.held(location.directory, timeout_s):
            return shared.threads.run_short(location.device_path, run)

    # The following methods run in a native thread.

    def update_copy(self, settings: SavedSettings) -> None:
        """Writes durable settings to their second copy, unless the database has been removed or moved since."""
        fs, location = self.shared.fs, self.location
        with suppress(FileNotFoundError), fs.lock(location.lock_path, LOCK_TIMEOUT_S):
            # Lowering the format may have removed the copy since the caller has seen it.
            if location.files() and (self.shared.creates_copies or second_copy.exists(location)):
                second_copy.update(fs, location, settings)

    def _read(
        self,
        function: Callable[[Handle], T],
        location: Location,
        path: str | None,
        fresh: bool,
        may_be_old: bool,
        used: list[str],
    ) -> T:
        """Performs one attempt of read(). Raises _NeedsWrite."""
        if fresh and unmerged.size(location):
            raise _NeedsWrite(is_old=False)
        handle = self._open(location, path, used)
        try:
            if may_be_old and not handle.is_checked and self.shared.kind.needs_migration(handle.connection):
                raise _NeedsWrite(is_old=True)
            handle.is_checked = True
            value = function(handle)
        except BaseException as error:
            self._put_back(handle, error)
            raise
        self.shared.handles.give(handle)
        return value

    def _view(self, function: Callable[[Handle], T], synced_bytes: int, used: list[str]) -> T:
        try:
            return self._read(function, self.location, None, True, True, used)
        except _NeedsWrite:
            return self._preview(function, synced_bytes, used)

    def _preview(self, function: Callable[[Handle], T], synced_bytes: int | None, used: list[str]) -> T:
        """Calls a function that sees the pending rows, under SQLite's lock, and rolls all changes back.

        synced_bytes: See pending.read_durable(). It is None for a preview that must succeed whatever it costs. Any
        other raises _NeedsWrite if a merge would be cheaper.
        """
        try:
            return self._preview_file(function, synced_bytes, used)
        except NeedsFile:
            if synced_bytes is None:
                return self.shared.unbuilt.preview(self.location, function, math.inf)
            with _or_merge():
                return self.shared.unbuilt.preview(self.location, function, PREVIEW_BYTES_MAX)

    def _preview_file(self, function: Callable[[Handle], T], synced_bytes: int | None, used: list[str]) -> T:
        shared, kind = self.shared, self.shared.kind
        handle, sizes = self._begin(used, is_volatile=True)
        connection, location, in_file, in_journal = handle.connection, self.location, b"", b""
        try:
            is_old = not handle.is_checked and kind.needs_migration(connection)
            if synced_bytes is not None and (is_old or sum(sizes) > PREVIEW_BYTES_MAX):
                raise _NeedsWrite(is_old=is_old)
            handle.is_checked = not is_old
            if is_old:
                kind.migrate(connection)
            if sizes.in_file:
                with shared.fs.lock(location.lock_path, GIVE_WAY_S):
                    in_file = pending.read_durable(shared.fs, location.pending_path, synced_bytes or 0)
            if sizes.in_journal:
                in_journal = journal.journal_of(location).read(shared.fs, location, is_durable=True)
            found = read_contents(in_file, kind.parse_row, in_journal)
            is_irregular = found.torn_count or found.damaged_count
            if synced_bytes is not None and (is_irregular or kind.is_costly(connection, found.rows)):
                raise _NeedsWrite(is_old=False)
            if found.damaged_count:  # The drive has had no space for the marker.
                raise Damaged("The listing")
            if found.rows:
                kind.merge_rows(connection, found.rows)
            self._previewed_bytes += 0 if synced_bytes is None else sum(sizes) + _PREVIEW_COST_BYTES
            value = function(handle)
            connection.roll_back()
        except BaseException as error:
            with suppress(apsw.Error):
                connection.roll_back()
            self._put_back(handle, error)
            raise
        shared.handles.give(handle)
        return value

    def _begin(self, used: list[str], *, is_volatile: bool = False) -> tuple[Handle, UnmergedSizes]:
        while True:
            handle = self._open(self.location, None, used)
            try:
                handle.begin(is_volatile=is_volatile)
                if handle.is_current() and self.location.current() == handle.path:
                    return handle, unmerged.sizes(self.location)
            except BaseException as error:
                self._put_back(handle, error)
                raise
            handle.close()  # The file was replaced before the lock was acquired.

    def _open(self, location: Location, path: str | None, used: list[str]) -> Handle:
        # The directory may have moved since the caller listed its files.
        files = built_files(location) if path is None else [f"{location.directory}/{os.path.basename(path)}"]
        if not files:
            raise NotFound(location.hash)
        used.append(found := files[-1])
        if found != location.new_path:
            self.shared.handles.forget(location.new_path)  # It would keep the space of an unlinked root in use.
        try:
            handle = self.shared.handles.take(found)
            handle.files = files
            return handle
        except (FileNotFoundError, apsw.Error) as error:
            may_be_gone = isinstance(error, FileNotFoundError) or is_operational(error)
            if not may_be_gone or path is not None or location.current() == found:
                raise
        return self._open(location, None, used)  # The file of an epoch has just replaced it.

    def _put_back(self, handle: Handle, error: BaseException) -> None:
        """Keeps a handle for the next attempt if it only met a lock or pending rows, and otherwise closes it."""
        is_intact = isinstance(error, _NeedsWrite) or (isinstance(error, apsw.Error) and is_busy(error))
        if is_intact and not handle.connection.in_transaction:
            self.shared.handles.give(handle)
        else:
            handle.close()

    def _forget_handles(self) -> None:
        for path in self.location.files():
            self.shared.handles.forget(path)

    def _transact(
        self, handle: Handle, pending_data: UnmergedRecords, function: Callable[[Connection], T]
    ) -> tuple[T, str]:
        """Completes the open transaction. Returns the function's result and that of _catch_up()."""
        connection = handle.connection
        connection.execute(f"PRAGMA cache_size = -{WRITE_CACHE_KIB}")
        try:
            keep_journal(connection, handle.path)
            saved = self._check_rows(connection)
            quarantined = self._catch_up(handle, pending_data)
            value = function(connection)
            has_copy = saved is not None or self.shared.creates_copies
            settings = self.shared.kind.read_settings(connection, saved) if has_copy else None
            retry_while_busy(lambda: connection.execute("COMMIT"), time.sleep)
        except BaseException:
            connection.roll_back()
            raise
        connection.execute(f"PRAGMA cache_size = -{CACHE_KIB}")
        handle.is_checked = True
        if self.shared.syncs_directory:
            self.shared.fs.sync_directory(self.location.directory)
        self.location.note_change()
        if settings is not None and settings != saved:
            self.update_copy(settings)
        return value, quarantined

    def _check_rows(self, connection: Connection) -> SavedSettings | None:
        """Returns the second copy, and marks a file that is older, before new rows could hide that."""
        fs, location = self.shared.fs, self.location
        saved = second_copy.read(fs, location)
        settings = saved and self.shared.kind.read_settings(connection, saved)
        if saved and settings and not settings.has_rows_of(saved) and damage.loss_of(fs, location) is not _LOST:
            damage.mark(fs, location, _LOST)
        return saved

    def _catch_up(self, handle: Handle, pending_data: UnmergedRecords) -> str:
        """Migrates the schema and merges the pending rows. Returns the path in quarantine of damaged ones, or ""."""
        connection, kind = handle.connection, self.shared.kind
        if not handle.is_checked and kind.needs_migration(connection):
            kind.migrate(connection)
        found = read_contents(pending_data.in_file, kind.parse_row, pending_data.in_journal)
        fs, location = self.shared.fs, self.location
        kept = mark_lost_rows(fs, location, b"".join(pending_data), ".pending") if found.damaged_count else ""
        if found.rows:
            kind.merge_rows(connection, found.rows)
        return kept

    def _create(self, fill: Callable[[int, str], None], settings: SavedSettings | None) -> bool:
        fs, location = self.shared.fs, self.location
        changed = fs.create_directories(location.directory)
        fd, temporary = fs.open_temporary(location.directory, suffix=".db.tmp")
        try:
            try:
                fill(fd, temporary)
                fs.sync(fd)  # In this order, one commit of the file system's journal usually covers all.
                fs.sync_directories(changed)
            finally:
                os.close(fd)
            with fs.lock(location.lock_path, LOCK_TIMEOUT_S):
                if second_copy.has_vanished(location) and not damage.marker_times(fs, location):
                    damage.mark(fs, location, damage.Loss.SETTINGS)  # The new file must not hide that.
                if not self.name_first_file(temporary, location.new_path):
                    return False
                if settings is not None and self.shared.creates_copies:
                    second_copy.update(fs, location, settings)
        finally:
            fs.unlink(temporary)
        location.note_change()
        return True


@contextmanager
def _or_merge() -> Iterator[None]:
    """Leaves the work to a merge if an unbuilt database needs its file for it."""
    try:
        yield
    except NeedsFile:
        raise _NeedsWrite(is_old=False) from None


def _fill(path: str, initialize: Callable[[Connection], None], stored_format: int) -> None:
    """Initializes a new file without a journal. The file still has a temporary name, so no reader can find it."""
    connection = connect(path)
    try:
        connection.execute("PRAGMA synchronous = OFF")
        connection.execute("PRAGMA journal_mode = MEMORY")
        if stored_format >= CHECKSUMS_FORMAT:
            connection.enable_checksums()
        connection.execute("BEGIN IMMEDIATE")
        initialize(connection)
        connection.execute("COMMIT")
    finally:
        connection.close()


def _append(database: Database, records: Sequence[bytes]) -> None:
    """Writes one batch of records to one database's pending file, on behalf of AppendGroups."""
    shared, location = database.shared, database.location
    with _holding_tail(shared, location) as kept:
        size_bytes = shared.threads.run_batch(location.device_path, _append_at, shared, location, kept, records)
    if size_bytes > pending.PENDING_CAP_BYTES:
        _merge_later(database)


@contextmanager
def _holding_tail(shared: Databases, location: Location) -> Iterator[list[Tail]]:
    """Excludes this process's other appends, and yields a list with the database's tail, if one is open."""
    shared.gates.enter(location.directory, LOCK_TIMEOUT_S)
    kept = [tail] if (tail := shared.tails.take(location)) else []
    try:
        yield kept
    except DeviceUnavailable:
        for tail in kept:
            shared.threads.release_later(location.device_path, tail.close)
        kept = []
        raise
    except BaseException as error:
        if not isinstance(error, (_NeedsWrite, DomainError)):
            kept = []  # If the caller is killed, the tail stays with the thread that may still use it.
        raise
    finally:
        for tail in kept:
            shared.tails.give(tail)
        shared.gates.leave(location.directory)


def _append_at(shared: Databases, location: Location, kept: list[Tail], records: Sequence[bytes]) -> int:
    """Returns the new size of the pending records. `kept` is as in _holding_tail(). Raises NotFound."""
    fs = shared.fs
    if shared.uses_journal:
        journal.journal_of(location).append(fs, [append := JournalAppend(location, b"".join(records))])
        if append.size is None:
            raise NotFound(location.hash)
        return append.size
    for _ in range(REOPENED_MAX):
        tail = kept.pop() if kept else Tail.open(fs, location)
        try:
            size_bytes = tail.append(fs, records, LOCK_TIMEOUT_S)
        except Exception:
            tail.close()  # Otherwise the event loop would close it when the error is discarded.
            raise
        if size_bytes is not None:
            location.note_change()
            kept.append(tail)
            return size_bytes
        tail.close()
    raise LockTimeout(location.lock_path, LOCK_TIMEOUT_S)


def _merge_later(database: Database) -> None:
    if database.location.directory not in database.shared.merging:
        database.shared.merging.add(database.location.directory)
        green.spawn(_merge, database)


def _merge(database: Database) -> None:
    """Merges a pending file that has grown too long, or has been previewed too often. No request waits for this."""
    shared = database.shared
    try:
        database.flush()
    except Exception as error:  # The rows are durable, and the next reader or writer tries again.
        shared.logger.error("hash=%s error=%r: the pending rows could not be merged", database.location.hash, error)
    finally:
        shared.merging.discard(database.location.directory)
