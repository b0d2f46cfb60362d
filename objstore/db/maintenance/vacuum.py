"""Returns the free pages of a large database to the drive, without making its clients wait.

SQLite reuses free pages, but never shrinks a file. A snapshot is therefore rewritten without them, and replaces the
database if that has not changed meanwhile. The ROWIDs and the replica's id stay, and with them all sync points.
"""

from __future__ import annotations

import os
import time
from contextlib import ExitStack, closing

from objstore.db.connection import connect, identity_of, retry_while_busy
from objstore.db.database import Database
from objstore.db.file_copy import has_room_for_copy, snapshot
from objstore.db.live_copy import is_large
from objstore.db.sql import Connection
from objstore.runtime.disk.fs import Fs

_FREE_SHARE = 0.5


def vacuum(database: Database) -> bool:
    """Shrinks a large database of which more than half is free, and returns whether it has done so.

    Raises NotFound, LockTimeout, Busy, OSError or sqlite3.Error.
    """
    location, shared = database.location, database.shared
    files, held = database.files(), ExitStack()
    if len(files) != 1 or not database.read_in_thread(is_large, files[0]):
        return False
    (path,) = files
    if not database.read(_is_mostly_free, fresh=False) or not database.read_in_thread(has_room_for_copy, path):
        return False

    def prepare() -> tuple[Connection, object, str]:
        watcher = held.enter_context(closing(retry_while_busy(lambda: connect(path), time.sleep)))
        version = _version(watcher, path)
        return watcher, version, _compact_copy(shared.fs, path, held)

    def replace() -> bool:
        if location.files() != files or _version(watcher, path) != version:
            return False
        shared.fs.rename_durable(compact, path)
        return True

    try:
        watcher, version, compact = shared.threads.run(location.device_path, prepare)
        return database.locked(replace)
    finally:
        shared.threads.release(location.device_path, held.close)


def _is_mostly_free(connection: Connection) -> bool:
    return _pragma(connection, "freelist_count") > _FREE_SHARE * _pragma(connection, "page_count")


def _version(watcher: Connection, path: str) -> object:
    """Returns a value that changes when another connection commits, or when the file is replaced."""
    return identity_of(path), retry_while_busy(lambda: _pragma(watcher, "data_version"), time.sleep)


def _pragma(connection: Connection, name: str) -> int:
    return int(connection.execute(f"PRAGMA {name}").fetchone()[0])


def _compact_copy(fs: Fs, path: str, held: ExitStack) -> str:
    """Returns a synced copy without free pages. Closing `held` removes the temporary files."""
    copy, compact = _temporary(fs, path, held), _temporary(fs, path, held)
    snapshot(path, copy)
    with closing(connect(copy)) as connection:
        connection.execute("VACUUM INTO ?", (compact,))
    fd = fs.open_read(compact)
    try:
        fs.sync(fd)
    finally:
        os.close(fd)
    return compact


def _temporary(fs: Fs, beside: str, held: ExitStack) -> str:
    fd, path = fs.open_temporary(os.path.dirname(beside), suffix=".tmp")
    os.close(fd)
    held.callback(fs.unlink, path)
    return path
