"""Changing, creating and replacing a database, under its locks.

This is the part of Database that commits. See storage/db/database.py for the rules.
"""

import os
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from objstore.core.errors import DeviceUnavailable, InsufficientStorage, LockTimeout, NotFound
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import damage, second_copy
from objstore.storage.db.connection import CACHE_KIB, Handle, connect, retry_while_busy
from objstore.storage.db.database_file import DatabaseFile
from objstore.storage.db.live_copy import keep_journal
from objstore.storage.db.lost_rows import mark_lost_rows
from objstore.storage.db.pending import records
from objstore.storage.db.pending.journal import journal_of, pending_bytes
from objstore.storage.db.second_copy import SavedSettings
from objstore.storage.db.unbuilt import elsewhere

LOCK_TIMEOUT_S = 10.0
WRITE_CACHE_KIB = 8192
"""SQLite's page cache during a change. A merge looks names up in the index and later writes to the same pages."""
_LOST = damage.Loss.SETTINGS


class DatabaseWriter(DatabaseFile):
    """Runs transactions, each of which first merges the pending rows."""

    __slots__ = ()

    def write[T](self, function: Callable[[Connection], T], *, timeout_s: float = LOCK_TIMEOUT_S) -> T:
        """Merges the pending rows and calls a function, in one durable transaction.

        The function runs in a native thread, so it must not log or wait. If it raises, the whole transaction is rolled
        back. Raises NotFound, Corrupt, LockTimeout or InsufficientStorage.
        """
        return self._following(self._write, function, timeout_s)

    def _write[T](self, function: Callable[[Connection], T], timeout_s: float) -> T:
        with self.shared.writers.held(self.location.directory, timeout_s):
            return self._commit(function, timeout_s)

    def _merge_pending(self, timeout_s: float) -> None:
        """Callers that wait for the same writer share one transaction."""
        begun = self._begun
        with self.shared.writers.held(self.location.directory, timeout_s):
            if self._merged <= begun:
                self._commit(lambda connection: None, timeout_s)

    def _commit[T](self, function: Callable[[Connection], T], timeout_s: float) -> T:
        shared, location = self.shared, self.location
        self._begun = number = self._begun + 1
        with disk_errors(location.device):
            handle, pending_data = self._begin_write_with_pending(timeout_s)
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

    def flush(self, timeout_s: float = LOCK_TIMEOUT_S) -> None:
        """Merges the pending rows."""
        location = self.location
        is_pending, files = self.read_in_thread(lambda: (pending_bytes(location), location.files()))
        # The pending rows may have moved with their database.
        if is_pending or (not files and self._has_left(location)):
            self._following(self._merge_pending, timeout_s)

    def create(self, initialize: Callable[[Connection], None]) -> bool:
        """Creates the database atomically. Returns False if it already exists.

        Raises InsufficientStorage or OSError.
        """
        if is_created := self.create_file(lambda fd, path: _fill(path, initialize)):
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

    def locked[T](self, function: Callable[[], T], timeout_s: float = LOCK_TIMEOUT_S) -> T:
        """Runs a function in a native thread while all changes are locked out.

        Use this to replace or remove the file. A removal also needs the row journal's lock. Raises LockTimeout, or the
        function's own exception.
        """
        shared, location = self.shared, self.location

        def run() -> T:
            try:
                with shared.fs.lock(location.lock_path, timeout_s):
                    return function()
            finally:
                location.note_change()

        with shared.writers.held(location.directory, timeout_s), disk_errors(location.device):
            handle = self._begin_write(timeout_s)[0] if self.exists else None
            try:
                with shared.gates.held(location.directory, timeout_s):
                    return shared.threads.run(location.device_path, run)
            finally:
                if handle is not None:
                    self._drop(handle)
                shared.threads.release(location.device_path, self._forget_handles)

    def name_first_file(self, source: str, target: str) -> bool:
        """Durably renames a file to the database's first one, unless it exists. The caller holds `.lock`. Blocks."""
        fs, location = self.shared.fs, self.location
        rows = journal_of(location)
        with rows.locked(fs):
            if rows.unbuilt_place(location) == location or location.current() is not None:
                return False
            if self._follows and elsewhere(location):
                return False
            fs.rename(source, target)
        fs.sync_directory(location.directory)
        return True

    # The following methods run on the event loop.

    def _begin_write(self, timeout_s: float) -> tuple[Handle, int]:
        """Returns a handle of the current file with an open write transaction, and the size of the pending rows."""
        threads, path = self.shared.threads, self.location.device_path
        return self._retry_in_thread(self._begin, lambda begin: threads.run_short(path, begin), timeout_s)

    def _begin_write_with_pending(self, timeout_s: float) -> tuple[Handle, bytes]:
        """Returns the handle of _begin_write() and the pending records.

        The handle holds SQLite's lock, so no other writer can merge the rows meanwhile.
        """
        handle, size_bytes = self._begin_write(timeout_s)
        shared, location = self.shared, self.location
        read = partial(journal_of(location).read, shared.fs, location)
        try:
            return handle, shared.threads.run_short(location.device_path, read) if size_bytes else b""
        except BaseException:
            self._drop(handle)
            raise

    def _forget(self, merged: bytes) -> None:
        """Removes committed records. If that fails, they are merged again, which is harmless."""
        shared, location = self.shared, self.location
        try:
            if merged:
                shared.threads.run_short(location.device_path, shared.unbuilt.forget, location, merged)
        except (LockTimeout, DeviceUnavailable, OSError) as error:
            shared.logger.warning(
                "path=%r problem=%s: merged rows remain pending and will be merged again", location.directory, error
            )

    # The following methods run in a native thread.

    def update_copy(self, settings: SavedSettings) -> None:
        """Writes durable settings to their second copy, unless the database has been removed or moved since."""
        fs, location = self.shared.fs, self.location
        with suppress(FileNotFoundError), fs.lock(location.lock_path, LOCK_TIMEOUT_S):
            if location.files():
                second_copy.update(fs, location, settings)

    def _begin(self, used: list[str], *, is_volatile: bool = False) -> tuple[Handle, int]:
        while True:
            handle = self._open(self.location, None, used)
            try:
                handle.begin(is_volatile=is_volatile)
                if handle.is_current() and self.location.current() == handle.path:
                    return handle, pending_bytes(self.location)
            except BaseException as error:
                self._put_back(handle, error)
                raise
            handle.close()  # The file was replaced before the lock was acquired.

    def _transact[T](self, handle: Handle, pending_data: bytes, function: Callable[[Connection], T]) -> tuple[T, str]:
        """Completes the open transaction. Returns the function's result and that of _catch_up()."""
        connection = handle.connection
        connection.execute(f"PRAGMA cache_size = -{WRITE_CACHE_KIB}")
        try:
            keep_journal(connection, handle.path)
            saved = self._check_rows(connection)
            quarantined = self._catch_up(handle, pending_data)
            value = function(connection)
            settings = self.shared.kind.read_settings(connection, saved)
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

    def _catch_up(self, handle: Handle, pending_data: bytes) -> str:
        """Migrates the schema and merges the pending rows. Returns the path in quarantine of damaged ones, or ""."""
        connection, kind = handle.connection, self.shared.kind
        if not handle.is_checked and kind.needs_migration(connection):
            kind.migrate(connection)
        found = records.parse(pending_data, kind.parse_row)
        fs, location = self.shared.fs, self.location
        kept = mark_lost_rows(fs, location, pending_data, ".pending") if found.damaged_count else ""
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
                if settings is not None:
                    second_copy.update(fs, location, settings)
        finally:
            fs.unlink(temporary)
        location.note_change()
        return True


def _fill(path: str, initialize: Callable[[Connection], None]) -> None:
    """Initializes a new file without a journal. The file still has a temporary name, so no reader can find it."""
    connection = connect(path)
    try:
        connection.execute("PRAGMA synchronous = OFF")
        connection.execute("PRAGMA journal_mode = MEMORY")
        connection.enable_checksums()
        connection.execute("BEGIN IMMEDIATE")
        initialize(connection)
        connection.execute("COMMIT")
    finally:
        connection.close()
