"""One database on disk: reading it, changing it, adding rows, making it; and what all databases of a process share.

Account and container brokers stand on this. The rules it keeps:

- A change runs in a native thread of its device, under SQLite's lock, and first merges what is pending, in the same
  transaction. It has returned only when the commit is durable.
- Rows are appended to the pending file (tail.py) in groups (appends.py), one fdatasync a group, as short work of
  the drive. That takes flock on the directory's `.lock`, which a change has only while it reads the pending file,
  and again while it takes out what is committed: a row never waits for a merge, however long.
- Who needs both locks takes SQLite's first. Replacing or removing the file needs both (locked()).
- A read is short work, on a handle that is kept open. It merges pending rows first. Where somebody holds a lock it
  waits a tenth of a second and then reads what is committed: stale reads are legal.
- A database that SQLite or the stat row shows to be broken is quarantined at once, and Corrupt is raised.
- The hub only queues and waits: every system call runs in a thread of the drive (runtime/device_threads.py), and every
  method raises DeviceUnavailable while the drive is out of service.
"""

from __future__ import annotations

import logging
import os
import sqlite3
import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, ParamSpec, TypeVar

from objstore.core.errors import Corrupt, DeviceUnavailable, InsufficientStorage, LockTimeout, NotFound
from objstore.db import pending
from objstore.db.appends import AppendGroups
from objstore.db.connection import (
    BUSY_TIMEOUT_S,
    CACHE_KIB,
    IDLE_CONNECTIONS,
    Busy,
    Handle,
    Handles,
    connect,
    is_busy,
    is_corrupt,
    is_missing,
    is_unfit,
    leaves_directory_unsynced,
    patiently,
)
from objstore.db.kind import Kind
from objstore.db.location import Location, device_path_of
from objstore.db.quarantine import quarantine
from objstore.db.tail import Tail, Tails
from objstore.runtime import green
from objstore.runtime.device_threads import DeviceThreads
from objstore.runtime.disk_errors import disk_errors
from objstore.runtime.fs import Fs
from objstore.runtime.gates import Gates
from objstore.runtime.green_fs import GreenFs

P = ParamSpec("P")
T = TypeVar("T")

LOCK_TIMEOUT_S = 10.0
GIVE_WAY_S = 0.5
"""Swift's servers, and earlier releases of ours, take `.lock` first and then SQLite's lock. Who has that one and does
not get `.lock` within this time gives it up, and begins anew: else each would wait for the other."""
STALE_READ_WAIT_S = 0.1
THREADS_PER_DEVICE = 4
WRITE_CACHE_KIB = 8192
"""SQLite's pages during a change: a merge looks for names in the index, and later writes to the pages it looked at."""

REOPENED_MAX = 3
"""How often an append begins anew because the directory was replaced under it."""

REMEMBERED = 4096
"""Databases whose names a process keeps at hand."""


class MissingStat(Exception):
    """The one row that says what a database is, is not there. Raised by readers; Database turns it into Corrupt."""


class _NeedsWrite(Exception):
    """A read has found pending rows, or tables of an older release (is_old)."""

    def __init__(self, *, is_old: bool) -> None:
        self.is_old = is_old


class Databases:
    """What the databases of one kind share in a process: threads, idle handles, groups of rows. Made after the fork."""

    def __init__(
        self, kind: Kind, logger: logging.Logger, fs: Fs | None = None, *, idle_connections: int = IDLE_CONNECTIONS
    ) -> None:
        """fs: how files change, from the hub and from native threads (tests pass one that fails)."""
        self.kind = kind
        self.logger = logger
        self.fs = fs or GreenFs()
        self._evicted: deque[Handle] = deque()
        self.handles = Handles(idle_connections, self._evicted.append)
        self.tails = Tails(evict=lambda tail: self.threads.release_later(tail.device_path, tail.close))
        self.appends: AppendGroups[Database] = AppendGroups(_append)
        self.threads = DeviceThreads(THREADS_PER_DEVICE)
        self.writers = Gates()
        self.gates = Gates()
        self.merging: set[str] = set()
        self.syncs_directory = leaves_directory_unsynced()
        self._known: dict[tuple[str, str, str], Database] = {}

    def at(self, device_path: str, partition: str, hash_hex: str) -> Database:
        key = (device_path, partition, hash_hex)
        database = self._known.get(key)
        if database is None:
            if len(self._known) >= REMEMBERED:
                self._known.clear()
            location = Location(device_path, self.kind.datadir, partition, hash_hex)
            database = self._known[key] = Database(self, location)
        return database

    def close_evicted(self) -> None:
        """Close the handles that were one too many, each in a thread of its own drive."""
        while self._evicted:
            handle = self._evicted.popleft()
            self.threads.release_later(device_path_of(handle.path), handle.close)


class Database:
    """A database that may or may not be there. Cheap to make; holds nothing open."""

    __slots__ = ("shared", "location", "derived")

    def __init__(self, shared: Databases, location: Location) -> None:
        self.shared = shared
        self.location = location
        # An immutable value that the broker has computed from the rows, and checks before it uses it again.
        self.derived: Any = None

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Database) and self.location.directory == other.location.directory

    def __hash__(self) -> int:
        return hash(self.location.directory)

    @property
    def exists(self) -> bool:
        return bool(self.files())

    def files(self) -> list[str]:
        """Location.files(), from the hub."""
        return self.look(self.location.files)

    def current(self) -> str | None:
        """Location.current(), from the hub."""
        return self.look(self.location.current)

    def look(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call a function that only reads from the database's drive, in one of its threads."""
        with disk_errors(self.location.device):
            return self.shared.threads.read_short(self.location.device_path, function, *args, **kwargs)

    def read(self, function: Callable[[sqlite3.Connection], T], *, path: str | None = None, fresh: bool = True) -> T:
        """What function finds in the current file (or the one at `path`). It runs in a native thread, and may run again
        where the file was locked.

        fresh: merge pending rows first. Raises NotFound, Corrupt, LockTimeout, InsufficientStorage.
        """
        may_be_old = True
        while True:
            try:
                return self._patiently(partial(self._read, function, path, fresh, may_be_old), self.look)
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

    def write(self, function: Callable[[sqlite3.Connection], T], *, timeout_s: float = LOCK_TIMEOUT_S) -> T:
        """Merge what is pending and run function, in one durable transaction. It runs in a native thread: it must not
        log or wait. What it raises rolls everything back. Raises NotFound, Corrupt, LockTimeout, InsufficientStorage.
        """
        shared, location = self.shared, self.location
        with shared.writers.held(location.directory, timeout_s), disk_errors(location.device):
            handle, waiting = self._giving_way(lambda: self._begun_with_pending(timeout_s), timeout_s)
            try:
                # A killed caller leaves the handle to the thread that still uses it.
                value, skipped = shared.threads.run(location.device_path, self._transact, handle, waiting, function)
            except (Exception, sqlite3.Warning) as error:
                self._drop(handle)
                raise self._judged(error, handle.path) from error
            shared.handles.give(handle)
            shared.close_evicted()
            if waiting:
                self._forget(waiting)
        if skipped:
            shared.logger.error("path=%r records=%d: unreadable pending rows skipped", handle.path, skipped)
        return value

    def append(self, records: Sequence[bytes]) -> None:
        """Add rows (pending.object_record, pending.container_record). Returns when they are durable.

        Raises NotFound when there is no database, LockTimeout, InsufficientStorage.
        """
        with disk_errors(self.location.device):
            self.shared.appends.append(self, records)

    def flush(self, timeout_s: float = LOCK_TIMEOUT_S) -> None:
        """Merge what is pending."""
        if self.look(pending.size, self.location.pending_path):
            self.write(lambda connection: None, timeout_s=timeout_s)

    def create(self, initialize: Callable[[sqlite3.Connection], None]) -> bool:
        """Make the database, whole or not at all; False when it exists already. Raises InsufficientStorage,
        OSError and its kin."""
        with self.shared.gates.held(self.location.directory, LOCK_TIMEOUT_S), disk_errors(self.location.device):
            try:
                return self.shared.threads.run(self.location.device_path, self._create, initialize)
            except Exception as error:  # Told apart there; none is swallowed.
                raise self._judged(error, self.location.new_path) from error

    def locked(self, function: Callable[[], T], timeout_s: float = LOCK_TIMEOUT_S) -> T:
        """Run a function in a native thread while nobody changes the database or adds rows: for replacing or removing
        the file itself. Raises LockTimeout, and what the function raises."""
        shared, location = self.shared, self.location

        def run() -> T:
            try:
                with shared.fs.lock(location.lock_path, min(timeout_s, GIVE_WAY_S)):
                    return function()
            finally:
                location.note_change()

        def try_once() -> T:
            handle = self._begun(timeout_s) if self.exists else None
            try:
                with shared.gates.held(location.directory, timeout_s):
                    return shared.threads.run(location.device_path, run)
            finally:
                if handle is not None:
                    self._drop(handle)
                shared.threads.release(location.device_path, self._forget_handles)

        with shared.writers.held(location.directory, timeout_s), disk_errors(location.device):
            return self._giving_way(try_once, timeout_s)

    def quarantine(self, path: str, reason: str) -> Corrupt:
        """Take the database out of service. Returns the error to raise."""

        def move() -> str | None:
            self.shared.handles.forget(path)
            moved = quarantine(self.shared.fs, self.location)
            self.location.note_change()
            return moved

        with disk_errors(self.location.device):
            moved = self.shared.threads.run_short(self.location.device_path, move)
        self.shared.logger.error("path=%r quarantined=%r reason=%r: broken database", path, moved, reason)
        return Corrupt(path, reason)

    # Below: run in the hub's thread

    def _patiently(
        self,
        function: Callable[[list[str]], T],
        run: Callable[[Callable[[], T]], T],
        timeout_s: float = BUSY_TIMEOUT_S,
    ) -> T:
        """Have run() call a function in a thread until SQLite does not report a lock; raises the domain error for a
        failure. The function appends the path of the file that it uses to its argument."""
        used = [self.location.new_path]
        try:
            return patiently(partial(run, partial(function, used)), green.sleep, timeout_s)
        except (sqlite3.Error, Busy, MissingStat, FileNotFoundError) as error:
            raise self._judged(error, used[-1]) from error

    def _drop(self, handle: Handle) -> None:
        """Close a handle after an error; one that was left in a transaction must not be used again."""
        self.shared.threads.release(self.location.device_path, handle.close)

    def _judged(self, error: BaseException, path: str) -> BaseException:
        """The domain error for what went wrong with the file at `path`; a broken file is quarantined on the way."""
        if isinstance(error, MissingStat):
            return self.quarantine(path, f"no row in {self.shared.kind.stat_table}")
        if isinstance(error, Busy):
            return LockTimeout(path, BUSY_TIMEOUT_S)
        if isinstance(error, FileNotFoundError):
            return NotFound(self.location.hash)
        if isinstance(error, sqlite3.Error):
            if is_corrupt(error):
                return self.quarantine(path, str(error))
            if is_missing(error) and not self.look(_is_there, path):
                return NotFound(self.location.hash)
            if is_unfit(error):
                return InsufficientStorage(self.location.device, f"{path}: {error}")
        return error

    def _merge_for_reader(self) -> None:
        try:
            self.write(lambda connection: None, timeout_s=STALE_READ_WAIT_S)
        except LockTimeout:
            return  # Somebody else is changing it: what is committed will do.

    def _begun(self, timeout_s: float) -> Handle:
        """The current file with a transaction open that nobody else can write beside."""
        threads, path = self.shared.threads, self.location.device_path
        return self._patiently(self._begin, lambda begin: threads.run_short(path, begin), timeout_s)

    def _begun_with_pending(self, timeout_s: float) -> tuple[Handle, bytes]:
        """As _begun(), and what waits to be merged."""
        handle = self._begun(timeout_s)
        try:
            return handle, self._pending(min(timeout_s, GIVE_WAY_S))
        except BaseException:
            self._drop(handle)
            raise

    def _giving_way(self, attempt: Callable[[], T], timeout_s: float) -> T:
        """What attempt() returns, which takes SQLite's lock and then `.lock`, and has neither after a LockTimeout."""
        left_s = timeout_s
        while True:
            try:
                return attempt()
            except LockTimeout as error:
                left_s -= GIVE_WAY_S
                if error.path not in (self.location.lock_path, self.location.directory) or left_s <= 0:
                    raise
            green.sleep(GIVE_WAY_S / 5)

    def _pending(self, timeout_s: float) -> bytes:
        """What waits to be merged. Nobody else merges it meanwhile: that takes SQLite's lock, which is ours."""
        path = self.location.pending_path
        return self._briefly(lambda: pending.read(path), timeout_s) if self.look(pending.size, path) else b""

    def _forget(self, merged: bytes) -> None:
        """Take committed rows out of the pending file. Where that fails they are merged again, and change nothing."""
        fs, path = self.shared.fs, self.location.pending_path
        try:
            self._briefly(lambda: pending.forget(fs, path, merged), LOCK_TIMEOUT_S)
        except (LockTimeout, DeviceUnavailable, OSError) as error:
            self.shared.logger.warning("path=%r problem=%s: merged rows stay in it", path, error)

    def _briefly(self, function: Callable[[], T], timeout_s: float) -> T:
        """Run a function that touches nothing but the pending file, under the directory's lock."""
        shared, location = self.shared, self.location

        def run() -> T:
            with shared.fs.lock(location.lock_path, timeout_s):
                return function()

        with shared.gates.held(location.directory, timeout_s):
            return shared.threads.run_short(location.device_path, run)

    # Below: run in a native thread

    def _read(
        self,
        function: Callable[[sqlite3.Connection], T],
        path: str | None,
        fresh: bool,
        may_be_old: bool,
        used: list[str],
    ) -> T:
        """Raises _NeedsWrite."""
        if fresh and pending.size(self.location.pending_path):
            raise _NeedsWrite(is_old=False)
        handle = self._open(path, used)
        try:
            if may_be_old and not handle.is_checked and self.shared.kind.needs_migration(handle.connection):
                raise _NeedsWrite(is_old=True)
            handle.is_checked = True
            value = function(handle.connection)
        except BaseException as error:
            self._put_back(handle, error)
            raise
        self.shared.handles.give(handle)
        return value

    def _begin(self, used: list[str]) -> Handle:
        while True:
            handle = self._open(None, used)
            try:
                handle.connection.execute("BEGIN IMMEDIATE")
                if handle.is_current() and self.location.current() == handle.path:
                    return handle
            except BaseException as error:
                self._put_back(handle, error)
                raise
            handle.close()  # The file was replaced before the lock was ours.

    def _open(self, path: str | None, used: list[str]) -> Handle:
        path = path or self.location.current()
        if path is None:
            raise NotFound(self.location.hash)
        used.append(path)
        return self.shared.handles.take(path)

    def _put_back(self, handle: Handle, error: BaseException) -> None:
        """Keep a handle that has only met a lock, for the next attempt; close it after any other error."""
        if isinstance(error, sqlite3.Error) and is_busy(error) and not handle.connection.in_transaction:
            self.shared.handles.give(handle)
        else:
            handle.close()

    def _forget_handles(self) -> None:
        for path in self.location.files():
            self.shared.handles.forget(path)

    def _transact(self, handle: Handle, waiting: bytes, function: Callable[[sqlite3.Connection], T]) -> tuple[T, int]:
        """(the function's value, unreadable records). In the transaction that is open."""
        connection, kind = handle.connection, self.shared.kind
        connection.execute(f"PRAGMA cache_size = -{WRITE_CACHE_KIB}")
        try:
            if not handle.is_checked and kind.needs_migration(connection):
                kind.migrate(connection)
            rows, skipped = pending.parse(waiting, kind.parse_row)
            if rows:
                kind.merge_rows(connection, rows)
            value = function(connection)
            patiently(lambda: connection.execute("COMMIT"), time.sleep)
        except BaseException:
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            raise
        connection.execute(f"PRAGMA cache_size = -{CACHE_KIB}")
        handle.is_checked = True
        if self.shared.syncs_directory:
            self.shared.fs.sync_directory(self.location.directory)
        self.location.note_change()
        return value, skipped

    def _create(self, initialize: Callable[[sqlite3.Connection], None]) -> bool:
        fs, location = self.shared.fs, self.location
        directory = location.directory
        fs.make_directories(directory)
        fd, temporary = fs.open_temporary(directory, suffix=".db.tmp")
        try:
            os.close(fd)
            _fill(temporary, initialize)
            # SQLite's handle is closed: reopening the file here releases no lock of it.
            fd = os.open(temporary, os.O_RDONLY)
            try:
                fs.sync(fd)
            finally:
                os.close(fd)
            with fs.lock(location.lock_path, LOCK_TIMEOUT_S):
                if location.current() is not None:
                    return False
                fs.rename_durable(temporary, location.new_path)
        finally:
            fs.unlink(temporary)
        location.note_change()
        return True


def _is_there(path: str) -> bool:
    """Unlike os.path.exists, this raises the errors of a failing drive."""
    try:
        os.stat(path)
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


def _fill(path: str, initialize: Callable[[sqlite3.Connection], None]) -> None:
    """Write a new file without a journal: it has no name yet that anybody would look for."""
    connection = connect(path)
    try:
        connection.execute("PRAGMA synchronous = OFF")
        connection.execute("PRAGMA journal_mode = MEMORY")
        connection.execute("BEGIN IMMEDIATE")
        initialize(connection)
        connection.execute("COMMIT")
    finally:
        connection.close()


def _append(database: Database, records: Sequence[bytes]) -> None:
    """AppendGroups' write: one batch of one database."""
    shared, location = database.shared, database.location
    shared.gates.enter(location.directory, LOCK_TIMEOUT_S)
    try:
        # Whoever is killed leaves the tail to the thread that may still use it.
        tail = shared.tails.take(location)
        try:
            tail, size_bytes = shared.threads.run_short(
                location.device_path, _append_at, shared.fs, location, tail, records
            )
        except DeviceUnavailable:
            if tail is not None:
                shared.threads.release_later(location.device_path, tail.close)
            raise
        shared.tails.give(tail)
    finally:
        shared.gates.leave(location.directory)
    if size_bytes > pending.PENDING_CAP_BYTES and location.directory not in shared.merging:
        shared.merging.add(location.directory)
        green.spawn(_merge, database)


def _append_at(fs: Fs, location: Location, tail: Tail | None, records: Sequence[bytes]) -> tuple[Tail, int]:
    """(the tail to keep, bytes that are pending now). Raises NotFound."""
    for _ in range(REOPENED_MAX):
        if tail is None:
            tail = Tail.open(fs, location)
        try:
            size_bytes = tail.append(fs, records, LOCK_TIMEOUT_S)
        except Exception:
            tail.close()  # Here, or the hub would close it when it drops the error.
            raise
        if size_bytes is not None:
            location.note_change()
            return tail, size_bytes
        tail.close()
        tail = None
    raise LockTimeout(location.lock_path, LOCK_TIMEOUT_S)


def _merge(database: Database) -> None:
    """A file that has grown long is merged now; the writer who made it so does not wait for that."""
    shared = database.shared
    try:
        database.flush()
    except Exception as error:  # The rows are durable; the next reader or writer tries again.
        shared.logger.error("hash=%s error=%r: pending rows not merged", database.location.hash, error)
    finally:
        shared.merging.discard(database.location.directory)
