"""SQLite connections for account and container databases: opening, waiting for locks, and classifying errors.

Databases use journal_mode=DELETE, so that the database file alone is a complete replica. Every connection has the
function chexor(), which the triggers call.

With synchronous=EXTRA, SQLite syncs the directory after it removes the journal. Otherwise a power failure could restore
the journal and undo an acknowledged commit. If SQLite was built without that sync, the committing thread performs it;
see leaves_directory_unsynced().

A bounded number of handles stay open between uses. A handle is dropped when its path refers to another file, because
the database was replaced by replication, quarantined or created again.
"""

import functools
import hashlib
import os
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import apsw

from objstore.runtime.disk.sql import WRONG_CHECKSUM, Connection, result_code
from objstore.runtime.host.thread_speed import thread_speed
from objstore.storage.db import listing_row

BUSY_TIMEOUT_S = 25.0
IDLE_CONNECTIONS = 128
"""The number of idle handles that a server worker keeps open. Each uses one or two descriptors and up to CACHE_KIB."""

IDLE_CONNECTIONS_PER_PASS = 8
"""The same limit for a pass over all databases. A pass visits each database once, and open handles cost memory."""

IDLE_S = 20.0
"""How long an idle handle stays open. It keeps the space of a file in use that another process has replaced."""

CACHE_KIB = 256
"""The page cache of each handle. The kernel caches the file, and SQLite's default of 2 MiB would total 256 MiB."""

SPILL_PAGES = 8191
"""The number of changed pages (32 MiB) that a transaction keeps in memory.

A merge of 1,000 rows changes up to 3,000 pages. With a cache of CACHE_KIB, SQLite would write them out during the
transaction, which costs a sync every few pages and locks readers out. SQLite takes a multiple of 256 to mean "never".
"""

_PACED_STEPS = 50_000
_PAUSES_S = (0.001, 0.002, 0.005, 0.01, 0.025, 0.05)
_BUSY = frozenset({apsw.SQLITE_BUSY, apsw.SQLITE_LOCKED})
_BROKEN = frozenset({apsw.SQLITE_CORRUPT, apsw.SQLITE_NOTADB})
_BROKEN_IO = frozenset({WRONG_CHECKSUM, apsw.SQLITE_IOERR_SHORT_READ})
"""Other I/O errors do not indicate that the file is damaged."""
_READ_FAILURES = frozenset({apsw.SQLITE_IOERR, apsw.SQLITE_IOERR_READ, apsw.SQLITE_IOERR_CORRUPTFS})
_NOT_OPERATIONAL = _BROKEN | {apsw.SQLITE_CONSTRAINT, apsw.SQLITE_MISMATCH, apsw.SQLITE_TOOBIG, apsw.SQLITE_MISUSE}

_WRITE_FAILURES = frozenset(
    {
        apsw.SQLITE_FULL, apsw.SQLITE_READONLY, apsw.SQLITE_READONLY_DIRECTORY, apsw.SQLITE_IOERR_WRITE,
        apsw.SQLITE_IOERR_FSYNC, apsw.SQLITE_IOERR_DIR_FSYNC, apsw.SQLITE_IOERR_TRUNCATE,
        apsw.SQLITE_IOERR_FSTAT, apsw.SQLITE_IOERR_DELETE,
    }
)  # fmt: skip
"""Write errors. They do not indicate that the existing data is damaged."""


class Busy(Exception):
    """Another process held SQLite's lock on the database for BUSY_TIMEOUT_S."""


def chexor(old: str, name: str, text: str) -> str:
    """Adds a row to the replication hash or removes it: returns old XOR MD5(name-text) as 32 hex digits."""
    return chexor_all(old, ((name, text),))


def chexor_all(old: str, rows: Iterable[tuple[str, str]]) -> str:
    """Applies chexor() to many (name, text) pairs, in half the time of separate calls."""
    total = int(old, 16)
    for name, text in rows:
        digest = hashlib.md5(f"{name}-{text}".encode("utf-8", "surrogateescape"), usedforsecurity=False).digest()
        total ^= int.from_bytes(digest, "big")
    return f"{total:032x}"


def connect(path: str, *, create: bool = False) -> Connection:
    """Opens a connection in autocommit mode, which any thread may use, one at a time.

    A missing file is created only if `create` is true. Raises apsw.Error.
    """
    connection = Connection(path, "rwc" if create else "rw")
    try:
        connection.execute("PRAGMA synchronous = EXTRA")
        connection.execute("PRAGMA temp_store = MEMORY")
        connection.execute(f"PRAGMA cache_size = -{CACHE_KIB}")
        connection.execute(f"PRAGMA cache_spill = {SPILL_PAGES}")
        connection.create_scalar_function("chexor", chexor, 3, deterministic=True)  # type: ignore[arg-type]
        listing_row.add_functions(connection)
    except BaseException:
        connection.close()
        raise
    return connection


@contextmanager
def read_transaction(connection: Connection) -> Iterator[None]:
    """Runs queries against one snapshot. SQLite takes its lock and checks for a journal only once for all of them."""
    if connection.in_transaction:
        yield
        return
    connection.execute("BEGIN")
    try:
        yield
    finally:
        if connection.in_transaction:
            connection.execute("COMMIT")


def pace(connection: Connection, share: Callable[[], float]) -> None:
    """Makes long statements sleep every few milliseconds, so that they use at most share() of a processor.

    A statement keeps its locks meanwhile, so the file must be a private copy. The calling thread must run it.
    """
    resumed_s = time.thread_time()

    def rest() -> bool:
        nonlocal resumed_s
        time.sleep((time.thread_time() - resumed_s) * (1 / share() - 1))
        resumed_s = time.thread_time()
        return False  # The statement continues.

    connection.set_progress_handler(rest, _PACED_STEPS)


def keep_changes_in_memory(connection: Connection) -> None:
    """Makes the following transactions leave the drive alone until their commit.

    That commit would not be atomic, so the caller must roll them back instead.
    """
    connection.execute("PRAGMA cache_spill = OFF")
    connection.execute("PRAGMA journal_mode = MEMORY")


@functools.cache
def leaves_directory_unsynced() -> bool:
    """Returns whether SQLite was built with SQLITE_DISABLE_DIRSYNC.

    The wheels of APSW are not, but RHEL and Fedora build their own packages so. In that case the caller has to sync
    the database's directory after a commit, or the journal may reappear.

    Such a build also omits the directory sync when it creates the journal. That is harmless: SQLite syncs the journal
    itself, and ext4, XFS and Btrfs make the name of a new file durable together with the file.
    """
    connection = Connection(":memory:")
    try:
        return ("DISABLE_DIRSYNC",) in connection.execute("PRAGMA compile_options").fetchall()
    finally:
        connection.close()


def retry_while_busy[T](
    function: Callable[[], T], sleep: Callable[[float], None], timeout_s: float = BUSY_TIMEOUT_S
) -> T:
    """Calls a function again for as long as SQLite reports a lock. Raises Busy, or the function's own exception."""
    waited, attempt = 0.0, 0
    while True:
        try:
            return function()
        except apsw.Error as error:
            if not is_busy(error):
                raise
            if waited >= timeout_s:
                raise Busy(str(error)) from error
        pause = _PAUSES_S[min(attempt, len(_PAUSES_S) - 1)]
        sleep(pause)
        waited, attempt = waited + pause * thread_speed(), attempt + 1


def is_busy(error: apsw.Error) -> bool:
    return result_code(error) & 0xFF in _BUSY


def is_write_failure(error: apsw.Error) -> bool:
    """Returns whether the drive rejects writes because it is full, failing, or read-only after a failure."""
    return result_code(error) in _WRITE_FAILURES


def is_read_failure(error: apsw.Error) -> bool:
    """Returns whether the drive has failed a read. The next attempt may succeed."""
    return result_code(error) in _READ_FAILURES


def is_full(error: apsw.Error) -> bool:
    return result_code(error) == apsw.SQLITE_FULL


def cannot_open(error: apsw.Error) -> bool:
    return result_code(error) & 0xFF == apsw.SQLITE_CANTOPEN


def is_missing(error: apsw.Error) -> bool:
    """Returns whether the file could not be opened, or was moved while a handle was open."""
    return cannot_open(error) or result_code(error) == apsw.SQLITE_READONLY_DBMOVED


def is_operational(error: apsw.Error) -> bool:
    """Returns whether the error may result from a file that has vanished, rather than from its data or from a bug."""
    return result_code(error) & 0xFF not in _NOT_OPERATIONAL


def is_corrupt(error: apsw.Error) -> bool:
    """Returns whether the file is malformed, is not a database, has a wrong checksum, or lacks its tables."""
    code = result_code(error)
    if code & 0xFF in _BROKEN or code in _BROKEN_IO:
        return True
    return code == apsw.SQLITE_ERROR and "no such table" in str(error)


@dataclass(slots=True, weakref_slot=True)
class Handle:
    """An open database file.

    identity: The (device, inode) of the file when it was opened.
    is_checked: Whether the file is known to have the schema of this release.
    used_s: The monotonic time at which it was last returned to the pool.
    files: The database's files when the handle was last taken, oldest first.
    is_volatile: Whether the connection keeps its changes in memory, and therefore must not commit.
    """

    path: str
    connection: Connection
    identity: tuple[int, int]
    is_checked: bool = False
    used_s: float = 0.0
    files: Sequence[str] = ()
    is_volatile: bool = False

    def __post_init__(self) -> None:
        # If a caller is killed, its handle stays with the native thread and is closed when that thread releases it.
        # __del__ would not do: when a cycle is collected, the connection may be finalized before its handle, and then
        # warns that it is still open (Python 3.13).
        # The finalizer does not run at exit, because close() would wait for a thread that is stuck on a failed drive.
        weakref.finalize(self, self.connection.close).atexit = False

    def close(self) -> None:
        self.connection.close()

    def begin(self, *, is_volatile: bool = False) -> None:
        """Takes SQLite's write lock, for a transaction that is volatile if it will be rolled back. Does not wait."""
        connection = self.connection
        if is_volatile and not self.is_volatile:
            keep_changes_in_memory(connection)
            self.is_volatile = True
        elif self.is_volatile and not is_volatile:
            connection.execute(f"PRAGMA cache_spill = {SPILL_PAGES}")
            (mode,) = connection.execute("PRAGMA journal_mode = DELETE").fetchone()
            assert mode == "delete"
            self.is_volatile = False
        connection.execute("BEGIN IMMEDIATE")
        connection.check_reserved_bytes()

    def is_current(self) -> bool:
        """Returns whether the path still refers to the file that was opened."""
        try:
            return identity_of(self.path) == self.identity
        except FileNotFoundError:
            return False


def identity_of(path: str) -> tuple[int, int]:
    status = os.stat(path)
    return status.st_dev, status.st_ino


class Handles:
    """A thread-safe pool of idle handles, which evicts the least recently used one.

    evict: Receives each evicted handle and has to close it. The handle may be on another drive than the caller's.
    """

    def __init__(self, limit: int, evict: Callable[[Handle], None]) -> None:
        self._limit = limit
        self._evict = evict
        self._lock = threading.Lock()  # Never held during a system call.
        self._idle: OrderedDict[str, list[Handle]] = OrderedDict()
        self._count = 0

    def take(self, path: str) -> Handle:
        """Returns a handle for the caller's exclusive use. Raises FileNotFoundError or apsw.Error."""
        identity = identity_of(path)
        while (handle := self._pop(path)) is not None:
            if handle.identity == identity:
                return handle
            handle.close()
        return Handle(path, connect(path), identity)

    def give(self, handle: Handle) -> None:
        """Returns a handle to the pool."""
        handle.used_s = time.monotonic()
        with self._lock:
            self._idle.setdefault(handle.path, []).append(handle)
            self._idle.move_to_end(handle.path)
            self._count += 1
            oldest_path = next(iter(self._idle)) if self._count > self._limit else None
        if oldest_path is not None and (oldest := self._pop(oldest_path, 0)) is not None:
            self._evict(oldest)

    def evict_unused(self) -> None:
        """Evicts the handles that have been idle for IDLE_S."""
        before_s = time.monotonic() - IDLE_S
        with self._lock:
            paths = [path for path, idle in self._idle.items() for handle in idle if handle.used_s <= before_s]
        for path in paths:
            if (handle := self._pop(path, 0)) is not None:
                self._evict(handle)

    def forget(self, path: str) -> None:
        """Closes the idle handles of a path."""
        while (handle := self._pop(path)) is not None:
            handle.close()

    def close(self) -> None:
        for path in list(self._idle):
            self.forget(path)

    def _pop(self, path: str, index: int = -1) -> Handle | None:
        with self._lock:
            idle = self._idle.get(path)
            if idle is None:
                return None
            if len(idle) == 1:
                del self._idle[path]
            self._count -= 1
            return idle.pop(index)
