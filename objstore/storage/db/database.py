"""Reading a database, previewing its pending rows, and appending to them.

The account and container brokers are built on this module. Database inherits its transactions from
storage/db/database_writer.py, and its handles from storage/db/database_file.py. Together they keep these rules:

- A change runs in a native thread of its drive, under SQLite's lock. It first merges the pending rows in the same
  transaction, and returns only when the commit is durable.
- Rows are appended to the drive's row journal (storage/db/pending/journal.py) in groups
  (storage/db/pending/group_commit.py), as short work of the drive and with one fdatasync for each group. An append
  takes the journal's lock. A change holds that lock only while it removes the committed records, so an append never
  waits for a merge.
- The locks are taken in this order: SQLite's, flock on the directory's `.lock`, the journal's. Replacing or removing
  the file needs the first two; see locked().
- A read is short work on a handle that stays open. It merges pending rows first. If another writer holds a lock, the
  read waits for 0.1 s and then returns the committed state, because stale reads are allowed.
- A *preview* merges the pending rows in a transaction that is rolled back, so it writes nothing. It serves a view while
  few rows are pending, and any query on a full drive. A logged change is a preview whose effect is appended as records.
- A new container may be *unbuilt* (storage/db/unbuilt.py). Appends and previews serve it, and all else builds its file
  first.
- If SQLite or a missing stat row shows that a database is damaged, it is quarantined at once and Corrupt is raised.
- Every change of the settings is then written to their second copy (storage/db/second_copy.py), without a sync.
- While a partition power is raised, a database may be in the partition of another power, and may move at any time
  (replication/databases/relocation.py). An instance from Databases.at() that finds no file follows it, and tries again.
- The event loop only queues work and waits for it. Every system call runs in a thread of the drive
  (runtime/disk/device_threads.py), and every method raises DeviceUnavailable while the drive is out of service.
"""

import logging
import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial

import apsw

from objstore.core.errors import Damaged, DriveFull, InsufficientStorage, LockTimeout, NotFound
from objstore.runtime import green
from objstore.runtime.disk.devices import is_exhausted
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import second_copy
from objstore.storage.db.connection import IDLE_CONNECTIONS, Handle
from objstore.storage.db.database_writer import LOCK_TIMEOUT_S, DatabaseWriter
from objstore.storage.db.errors import NeedsWrite
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import Location
from objstore.storage.db.pending import records as pending
from objstore.storage.db.pending.journal import JournalAppend, journal_of, pending_bytes
from objstore.storage.db.shared_resources import SharedResources
from objstore.storage.db.unbuilt import NeedsFile

STALE_READ_WAIT_S = 0.1

PREVIEW_BYTES_MAX = 8192
"""The most pending bytes, about 40 rows, that a view or a logged change previews instead of merging them."""
PREVIEWS_PER_MERGE_BYTES = 24_576
"""A merge starts in the background when previews have read this much, and have thus cost about as much as it will."""
_PREVIEW_COST_BYTES = 512
PENDING_CAP_BYTES = 131072
"""The size of a database's pending records above which an append triggers a merge."""

REMEMBERED = 4096
"""The number of Database objects that a process caches."""


class Databases(SharedResources):
    """The databases of one kind, with the resources that they share. Created after the fork."""

    def __init__(
        self,
        kind: DatabaseKind,
        logger: logging.Logger,
        fs: Fs | None = None,
        *,
        idle_connections: int = IDLE_CONNECTIONS,
        prefers_repair: bool = False,
    ) -> None:
        """`fs` performs file changes, from the event loop and from native threads. Tests pass one that fails."""
        super().__init__(kind, logger, fs, idle_connections, prefers_repair)
        self._known: dict[tuple[str, str, str], Database] = {}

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


class Database(DatabaseWriter):
    """A database that may or may not exist. An instance is cheap to create and keeps no file open."""

    __slots__ = ()
    shared: Databases

    def read[T](self, function: Callable[[Connection], T], *, path: str | None = None, fresh: bool = True) -> T:
        """Calls a function with a connection to the current file, or to the file at `path`, and returns its result.

        The function runs in a native thread, and is called again if the file was locked. It has to be brief, because a
        read that lasts longer than `drive_timeout` takes the drive out of service.

        fresh: Merge pending rows first.

        Raises NotFound, Corrupt, LockTimeout or InsufficientStorage.
        """
        return self._read_handle(lambda handle: function(handle.connection), path, fresh)

    def _read_handle[T](self, function: Callable[[Handle], T], path: str | None, fresh: bool) -> T:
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
            except NeedsWrite as needed:
                is_old = needed.is_old
            finally:
                self.shared.close_evicted()
            if is_old:
                may_be_old = False
                self.write(lambda connection: None)
            else:
                fresh = False
                self._merge_for_reader()

    def query[T](self, function: Callable[[Connection], T], *, path: str | None = None, fresh: bool = True) -> T:
        """Works like read(), but needs no free space.

        The function may see rows that are not committed, and will get other ROWIDs. It must not derive a sync point.
        """
        return self._query(lambda handle: function(handle.connection), path, fresh)

    def _query[T](self, function: Callable[[Handle], T], path: str | None, fresh: bool) -> T:
        try:
            return self._read_handle(function, path, fresh)
        except InsufficientStorage:
            if path is not None and path != self.current():
                return self._read_handle(function, path, False)  # Pending rows belong to the current file.
        shared, location = self.shared, self.location
        with shared.writers.held(location.directory, LOCK_TIMEOUT_S), disk_errors(location.device):
            preview = partial(self._preview, function, True)
            return self._retry_in_thread(preview, lambda call: shared.threads.run(location.device_path, call))

    def view[T](self, function: Callable[[Connection, Sequence[str]], T], *, is_complete: bool) -> T:
        """Works like query(), but usually leaves the pending rows in the journal, and then needs only one thread call.

        function: Also gets the database's files, of which the connection has the last.
        is_complete: Waits for another writer, so that the function sees every acknowledged row.
        """

        def call(handle: Handle) -> T:
            return function(handle.connection, handle.files)

        with suppress(NeedsWrite):
            return self._try_preview(self.location, partial(self._view, call), self.read_in_thread)
        if is_complete:
            with suppress(InsufficientStorage):
                self.flush()
                return self._query(call, None, False)
        return self._query(call, None, True)

    def log[T](
        self, function: Callable[[Connection], tuple[T, Sequence[bytes] | None]], *, changes_settings: bool = False
    ) -> T:
        """Works like write(), but usually makes the change durable by an append, with one sync instead of five.

        function: Returns its result, and the pending records whose merge has the same effect as the function. If it
        returns None for these, or if a merge is due, it is called again in a transaction that is committed.
        changes_settings: Whether the records must also reach the second copy.
        """
        shared, location = self.shared, self.location

        def attempt(used: list[str]) -> T:
            def change(handle: Handle) -> T:
                value, records = function(handle.connection)
                if records is None:
                    raise NeedsWrite(is_old=False)
                if records:
                    journal_of(location).append(shared.fs, [append := JournalAppend(location, b"".join(records))])
                    if append.size is None:
                        raise NotFound(location.hash)
                if records and changes_settings and (saved := second_copy.read(shared.fs, location)) is not None:
                    if (settings := shared.kind.read_settings(handle.connection, saved)) is not None:
                        # The ROWIDs of a preview are not committed.
                        self.update_copy(settings._replace(id=saved.id, max_row=saved.max_row))
                return value

            try:
                return self._preview_file(change, False, used)
            except NeedsFile:
                with _or_merge():
                    return shared.unbuilt.log(location, function, PREVIEW_BYTES_MAX, changes_settings=changes_settings)

        with suppress(NeedsWrite), disk_errors(location.device), shared.gates.held(location.directory, LOCK_TIMEOUT_S):
            run, path = shared.threads.run_short, location.device_path
            return self._try_preview(location, attempt, lambda call: run(path, call))
        return self.write(lambda connection: function(connection)[0])

    def _try_preview[T](
        self, location: Location, attempt: Callable[[list[str]], T], run: Callable[[Callable[[], T]], T]
    ) -> T:
        """Runs one attempt in a thread. Raises NeedsWrite if it meets a lock, or if the database has moved."""
        try:
            return self._retry_in_thread(attempt, run, 0.0)
        except (LockTimeout, NotFound) as error:
            if isinstance(error, NotFound) and not self._has_left(location):
                raise
            raise NeedsWrite(is_old=False) from None
        finally:
            self.shared.close_evicted()
            if self._previewed_bytes > PREVIEWS_PER_MERGE_BYTES:
                self._previewed_bytes = 0
                self._merge_later(self.location)

    def append(self, records: Sequence[bytes], *, is_batch: bool = False) -> None:
        """Appends rows, encoded by object_record() or container_record(), and returns when they are durable.

        For is_batch, see AppendGroups. Raises NotFound if there is no database, LockTimeout or InsufficientStorage.
        """
        with disk_errors(self.location.device):
            self._following(self._append, records, is_batch)

    def _append(self, records: Sequence[bytes], is_batch: bool) -> None:
        shared, location = self.shared, self.location
        append = JournalAppend(location, b"".join(records))
        shared.appends.append(location.device_path, [append], is_batch=is_batch)
        if append.size is None:
            raise NotFound(location.hash)
        if append.size > PENDING_CAP_BYTES:
            self._merge_later(location)

    # The following methods run on the event loop.

    def _merge_later(self, location: Location) -> None:
        """Merges rows that have grown too many, or have been previewed too often. No request waits for this."""
        shared = self.shared

        def merge() -> None:
            try:
                self.flush()
            except Exception as error:  # The rows are durable, and the next reader or writer tries again.
                shared.logger.error("hash=%s error=%r: the pending rows could not be merged", location.hash, error)
            finally:
                shared.merging.discard(location.directory)

        if location.directory not in shared.merging:
            shared.merging.add(location.directory)
            green.spawn(merge)

    def _merge_for_reader(self) -> None:
        try:
            self.write(lambda connection: None, timeout_s=STALE_READ_WAIT_S)
        except LockTimeout:
            # Another writer is active, so the reader uses the committed state. On a full drive that writer will fail,
            # and the committed state may be arbitrarily old.
            if self.read_in_thread(is_exhausted, self.location.device_path):
                raise DriveFull(self.location.device, "no space to merge the pending rows") from None

    # The following methods run in a native thread.

    def _read[T](
        self,
        function: Callable[[Handle], T],
        location: Location,
        path: str | None,
        fresh: bool,
        may_be_old: bool,
        used: list[str],
    ) -> T:
        """Performs one attempt of read(). Raises NeedsWrite."""
        if fresh and pending_bytes(location):
            raise NeedsWrite(is_old=False)
        handle = self._open(location, path, used)
        try:
            if may_be_old and not handle.is_checked and self.shared.kind.needs_migration(handle.connection):
                raise NeedsWrite(is_old=True)
            handle.is_checked = True
            value = function(handle)
        except BaseException as error:
            self._put_back(handle, error)
            raise
        self.shared.handles.give(handle)
        return value

    def _view[T](self, function: Callable[[Handle], T], used: list[str]) -> T:
        try:
            return self._read(function, self.location, None, True, True, used)
        except NeedsWrite:
            return self._preview(function, False, used)

    def _preview[T](self, function: Callable[[Handle], T], at_any_cost: bool, used: list[str]) -> T:
        """Calls a function that sees the pending rows, under SQLite's lock, and rolls all changes back.

        at_any_cost: Never raises NeedsWrite, which otherwise means that a merge would be cheaper.
        """
        try:
            return self._preview_file(function, at_any_cost, used)
        except NeedsFile:
            if at_any_cost:
                return self.shared.unbuilt.preview(self.location, function, math.inf)
            with _or_merge():
                return self.shared.unbuilt.preview(self.location, function, PREVIEW_BYTES_MAX)

    def _preview_file[T](self, function: Callable[[Handle], T], at_any_cost: bool, used: list[str]) -> T:
        shared, kind = self.shared, self.shared.kind
        handle, size_bytes = self._begin(used, is_volatile=True)
        connection, location = handle.connection, self.location
        try:
            is_old = not handle.is_checked and kind.needs_migration(connection)
            if not at_any_cost and (is_old or size_bytes > PREVIEW_BYTES_MAX):
                raise NeedsWrite(is_old=is_old)
            handle.is_checked = not is_old
            if is_old:
                kind.migrate(connection)
            data = journal_of(location).read(shared.fs, location, is_durable=True) if size_bytes else b""
            found = pending.parse(data, kind.parse_row)
            if not at_any_cost and (found.damaged_count or kind.is_costly(connection, found.rows)):
                raise NeedsWrite(is_old=False)
            if found.damaged_count:  # The drive has had no space for the marker.
                raise Damaged("The listing")
            if found.rows:
                kind.merge_rows(connection, found.rows)
            self._previewed_bytes += 0 if at_any_cost else size_bytes + _PREVIEW_COST_BYTES
            value = function(handle)
            connection.roll_back()
        except BaseException as error:
            with suppress(apsw.Error):
                connection.roll_back()
            self._put_back(handle, error)
            raise
        shared.handles.give(handle)
        return value


@contextmanager
def _or_merge() -> Iterator[None]:
    """Leaves the work to a merge if an unbuilt database needs its file for it."""
    try:
        yield
    except NeedsFile:
        raise NeedsWrite(is_old=False) from None
