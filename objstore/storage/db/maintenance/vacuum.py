"""Rewrites a database's file, to return its free pages to the drive or to give it page checksums.

SQLite reuses free pages, but never shrinks a file. A snapshot is therefore rewritten without them, and replaces the
database if that has not changed meanwhile. The ROWIDs and the replica's id stay, and with them all sync points.

A busy database would never get its checksums in that way. Unless it is very large, it is rewritten under SQLite's write
lock, during which rows are still appended to the row journal.
"""

import os
import time
from contextlib import ExitStack, closing

from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.runtime.disk.sql_header import PageFormat
from objstore.storage.db import page_checksums
from objstore.storage.db.connection import connect, identity_of, retry_while_busy
from objstore.storage.db.database import Database
from objstore.storage.db.database_writer import LOCK_TIMEOUT_S
from objstore.storage.db.file_copy import has_room_for_copy, snapshot
from objstore.storage.db.live_copy import is_large

LOCKED_BYTES_MAX = 256 << 20
"""The largest file that is rewritten under the lock. A hard disk needs about five seconds for it."""
_FREE_SHARE = 0.5


def vacuum(database: Database) -> bool:
    """Shrinks a large database of which more than half is free, and returns whether it has done so.

    Raises NotFound, LockTimeout, Busy, OSError or apsw.Error.
    """
    files = database.files()
    if len(files) != 1 or not database.read_in_thread(is_large, files[0]):
        return False
    (path,) = files
    if not database.read(_is_mostly_free, fresh=False) or not database.read_in_thread(has_room_for_copy, path):
        return False
    return _rewrite_if_idle(database, path, adds_checksums=False)


def add_checksums(database: Database, path: str, identity: tuple[int, int]) -> bool:
    """Gives page checksums to a database whose only file has been verified. Returns False if that must be repeated.

    identity: That of the file when its verification began. The errors are those of vacuum().
    """
    if not database.read_in_thread(has_room_for_copy, path):
        return False
    if database.read_in_thread(is_large, path) and _rewrite_if_idle(database, path, True, identity):
        return True
    if database.read_in_thread(os.path.getsize, path) > LOCKED_BYTES_MAX:
        return False
    return database.shared.threads.run(database.location.device_path, _rewrite_locked, database, path, identity)


def _rewrite_locked(database: Database, path: str, identity: tuple[int, int]) -> bool:
    fs, location = database.shared.fs, database.location
    with ExitStack() as held:
        holder = held.enter_context(closing(retry_while_busy(lambda: connect(path), time.sleep)))
        retry_while_busy(lambda: holder.execute("BEGIN IMMEDIATE"), time.sleep)
        rewritten = _rewritten(fs, path, held, adds_checksums=True)
        with fs.lock(location.lock_path, LOCK_TIMEOUT_S):
            if location.files() != [path] or identity_of(path) != identity:
                return False
            fs.rename_durable(rewritten, path)
    location.note_change()
    return True


def _rewrite_if_idle(
    database: Database, path: str, adds_checksums: bool, identity: tuple[int, int] | None = None
) -> bool:
    location, shared, held = database.location, database.shared, ExitStack()

    def prepare() -> tuple[Connection, object, str]:
        watcher = held.enter_context(closing(retry_while_busy(lambda: connect(path), time.sleep)))
        version = _version(watcher, path)
        snapshot(path, copy := _temporary(shared.fs, path, held))
        return watcher, version, _rewritten(shared.fs, copy, held, adds_checksums=adds_checksums)

    def replace() -> bool:
        if location.files() != [path] or _version(watcher, path) != version:
            return False
        if identity not in (None, identity_of(path)):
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


def _rewritten(fs: Fs, path: str, held: ExitStack, *, adds_checksums: bool) -> str:
    """Returns a synced copy without free pages, of a file that nobody changes. Closing `held` removes it."""
    compact = _temporary(fs, path, held)
    with closing(connect(path)) as source:
        with_checksums = adds_checksums or source.page_format() is PageFormat.CHECKSUMS
        page_checksums.rewrite(source, compact, with_checksums=with_checksums)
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
