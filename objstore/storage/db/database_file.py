"""Finding and opening the file of a database, and turning its failures into domain errors.

This is the base of Database. See storage/db/database.py for the rules.
"""

import os
from collections.abc import Callable
from functools import partial
from typing import Any

import apsw

from objstore.core.errors import Corrupt, DriveFull, InsufficientStorage, LockTimeout, NotFound
from objstore.runtime import green
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_exhausted
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.db import damage
from objstore.storage.db.connection import (
    BUSY_TIMEOUT_S,
    Busy,
    Handle,
    cannot_open,
    is_busy,
    is_corrupt,
    is_full,
    is_missing,
    is_operational,
    is_read_failure,
    is_write_failure,
    retry_while_busy,
)
from objstore.storage.db.errors import MissingStat, NeedsWrite, ReadFailed
from objstore.storage.db.location import Location
from objstore.storage.db.quarantine import quarantine
from objstore.storage.db.shared_resources import SharedResources
from objstore.storage.db.unbuilt import NeedsFile, built_files, elsewhere


class DatabaseFile:
    """Follows a database that moves, lends handles of its file, and quarantines it if it is damaged."""

    __slots__ = (
        "shared", "location", "derived", "verified", "_follows", "_key", "_begun", "_merged", "_previewed_bytes",
    )  # fmt: skip

    def __init__(self, shared: SharedResources, location: Location, *, follows: bool = False) -> None:
        self._follows = follows
        self._key = location.directory
        self.shared = shared
        self.location = location
        # An immutable value that the broker has computed from the rows, and checks before it uses it again.
        self.derived: Any = None
        # The signature of the file when it last agreed with the second copy of its settings (storage/db/losses.py).
        self.verified: tuple[str, int, int, int] | None = None
        # The number of transactions that this instance has begun, and that of the last one which it has committed.
        self._begun = self._merged = 0
        self._previewed_bytes = 0

    def __eq__(self, other: object) -> bool:
        return isinstance(other, DatabaseFile) and self._key == other._key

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

    def read_in_thread[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function that only reads from the database's drive, in one of the drive's threads."""
        with disk_errors(self.location.device):
            return self.shared.threads.read_short(self.location.device_path, function, *args, **kwargs)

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

    def _following[**P, T](self, attempt: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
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

    def _retry_in_thread[T](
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

    # The following methods run in a native thread.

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
        is_intact = isinstance(error, NeedsWrite) or (isinstance(error, apsw.Error) and is_busy(error))
        if is_intact and not handle.connection.in_transaction:
            self.shared.handles.give(handle)
        else:
            handle.close()

    def _forget_handles(self) -> None:
        for path in self.location.files():
            self.shared.handles.forget(path)
