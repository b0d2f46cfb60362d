"""Permanent removal of a database from a drive, after a handoff has been reverted or long after the database's
deletion.

The removal runs under the directory's lock, after a final check that nothing has changed since the other replicas
confirmed their state. A row that arrived in between prevents it, as does any other doubt. A request that was waiting
for the lock then finds no database, and gets 404.
"""

import os
import time

from objstore.runtime.disk.fs import Fs
from objstore.storage.db import second_copy
from objstore.storage.db.connection import connect, retry_while_busy
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location
from objstore.storage.db.pending import journal
from objstore.storage.db.replication.outbound import local_state

_COPIES = (".tmp", ".tmp-journal")


def remove_unchanged(database: Database, fingerprint: tuple[object, ...]) -> bool:
    """Durably removes a database if its LocalState.fingerprint still matches. Returns False if it has changed.

    Raises LockTimeout, OSError or apsw.Error.
    """
    location, fs = database.location, database.shared.fs

    def remove() -> bool:
        files = location.files()
        if len(files) != 1 or journal.pending_bytes(location):
            return False
        connection = retry_while_busy(lambda: connect(files[0]), time.sleep)
        try:
            if (
                retry_while_busy(lambda: local_state(connection, location.datadir), time.sleep).fingerprint
                != fingerprint
            ):
                return False
        finally:
            connection.close()
        with journal.journal_of(location).removing(fs):
            if journal.pending_bytes(location):
                return False
            second_copy.remove(fs, location)
            fs.unlink(files[0])
        fs.sync_directory(location.directory)
        _remove_directories(fs, location)
        return True

    return database.locked(remove)


def remove_empty(database: Database) -> bool:
    """Removes the directories of a database that no longer exists. Returns False if they hold data after all.

    Raises LockTimeout or OSError.
    """
    location = database.location

    def remove() -> bool:
        if location.files():
            return False
        _remove_directories(database.shared.fs, location)
        return True

    try:
        return database.locked(remove)
    except FileNotFoundError:
        return True


def _remove_directories(fs: Fs, location: Location) -> None:
    """Removes leftover files and empty directories, under the directory's lock.

    The lock file is the last file to be removed. A process that waits for the lock notices the removal (Fs.lock).
    """
    fs.unlink(f"{location.new_path}-journal")
    fs.unlink(location.lock_path)
    directory = location.directory
    for _ in ("hash", "suffix", "partition"):
        if not fs.remove_directory(directory):
            return
        directory = os.path.dirname(directory)


def has_copies(location: Location) -> bool:
    """Returns whether the directory has files that remove_old_copies() would remove in time. Raises OSError."""
    return any(name.endswith(_COPIES) for name in os.listdir(location.directory))


def remove_old_copies(fs: Fs, location: Location, before_s: float) -> int:
    """Removes the *.tmp files that were last modified before the Unix time `before_s`, and returns their number.
    Blocks.

    A crash leaves such files behind, from a snapshot or from the creation of a database.
    """
    removed = 0
    try:
        names = os.listdir(location.directory)
    except FileNotFoundError, NotADirectoryError:
        return 0
    for name in names:
        path = f"{location.directory}/{name}"
        if name.endswith(_COPIES) and _changed_s(path) < before_s:
            removed += fs.unlink(path)
    return removed


def _changed_s(path: str) -> float:
    try:
        return os.stat(path).st_mtime
    except FileNotFoundError:
        return float("inf")
