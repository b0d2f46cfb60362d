"""The index of a log: a SQLite database that covers the log up to a checkpoint, and can be rebuilt from it.

    objects       the row (rows.py) of each object, ordered by key, so that a partition is a range
    replaced      former rows, whose dead records have not been erased yet (compaction.py)
    volumes       the dead bytes of each volume
    holes         the part of those that is known to occupy no space; the table is added when it is first needed
    partitions    the position of each partition's last change, for the partition power in `progress`
    progress      the checkpoint, the partition power, and the position that stands in for a missing partition
    sums          the sums (sums.py) of each partition that has objects
    summed        the checkpoint and the power of `sums`, which is ignored if it does not match `progress`

Only the holder of the index's lock (log.py) or a rebuild writes the index, and it merges a whole tail at once. Every
error is raised as an OSError.

Each page has a checksum, because damage to a page could hide an object. An index that release 0.5 has built has none,
and so each row of `objects` carries its own.

SQLite creates files to open a database in WAL mode, which needs free space and wakes a sleeping drive. On a full drive,
and for occasional reads of an index that is not changing, a reader uses PassiveIndex instead.
"""

import errno
import os
import time
import weakref
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import chain
from typing import Any, NamedTuple
from zlib import crc32

import apsw

from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_exhausted
from objstore.runtime.disk.finalizers import finalize
from objstore.runtime.disk.sql import Connection, result_code
from objstore.storage.packed.rows import fingerprint
from objstore.storage.packed.sums import EMPTY, SumChanges, Sums
from objstore.storage.packed.tail import LogTail

PREFIX = "index-"
_SCHEMA = """
CREATE TABLE objects (key BLOB PRIMARY KEY, row BLOB, crc INTEGER, fingerprint INTEGER) WITHOUT ROWID;
CREATE TABLE replaced (key BLOB, row BLOB, successor BLOB);
CREATE TABLE volumes (number INTEGER PRIMARY KEY, dead_bytes INTEGER);
CREATE TABLE partitions (number INTEGER PRIMARY KEY, changed INTEGER);
CREATE TABLE progress (checkpoint INTEGER, power INTEGER, floor INTEGER);
CREATE TRIGGER updated AFTER UPDATE ON objects BEGIN INSERT INTO replaced VALUES (old.key, old.row, new.row); END;
CREATE TRIGGER deleted AFTER DELETE ON objects BEGIN INSERT INTO replaced VALUES (old.key, old.row, x''); END;
"""
_SUMS_SCHEMA = (
    "CREATE TABLE IF NOT EXISTS sums (number INTEGER PRIMARY KEY, count INTEGER, high INTEGER, low INTEGER)",
    "CREATE TABLE IF NOT EXISTS summed (checkpoint INTEGER, power INTEGER)",
)
"""The first merge adds these tables, also to an index of an earlier release."""
_UPSERT = (
    "INSERT INTO objects VALUES {} ON CONFLICT (key) "
    "DO UPDATE SET row = excluded.row, crc = excluded.crc, fingerprint = excluded.fingerprint"
)
_ADD_DEAD = (
    "INSERT INTO volumes VALUES {} ON CONFLICT (number) DO UPDATE SET dead_bytes = dead_bytes + excluded.dead_bytes"
)
_HOLES_SCHEMA = "CREATE TABLE IF NOT EXISTS holes (number INTEGER PRIMARY KEY, bytes INTEGER)"
_ADD_HOLES = "INSERT INTO holes VALUES {} ON CONFLICT (number) DO UPDATE SET bytes = bytes + excluded.bytes"
_SUMS = "SELECT count(*), sum(fingerprint >> 32), sum(fingerprint & 4294967295) FROM objects WHERE key BETWEEN ? AND ?"
_ROWS_AT_ONCE = 240
"""The rows of one statement, within the 999 parameters of older SQLites. Each statement releases the GIL."""
_VERIFIED_PARTITIONS, _VERIFIED_ROWS = 64, 8192
_READ = ("PRAGMA cache_size = -256", "PRAGMA synchronous = FULL")
_WRITE = ("PRAGMA cache_size = -1024", "PRAGMA synchronous = FULL")
"""Compaction relies on a checkpoint, so a power failure must not undo one. A reader may checkpoint when it closes."""
_EXCLUSIVE = ("PRAGMA locking_mode = EXCLUSIVE", *_READ)
_BUSY_S = 2.0
_NO_SPACE = (apsw.SQLITE_FULL, apsw.SQLITE_IOERR_SHMSIZE, apsw.SQLITE_IOERR_SHMOPEN)
_ENVIRONMENT = (apsw.IOError, apsw.BusyError, apsw.LockedError, apsw.ReadOnlyError, apsw.NoMemError, apsw.ProtocolError)
"""The errors that say nothing about the content of the database, except for those of a bad page."""
_BAD_PAGE = (apsw.SQLITE_IOERR_DATA, apsw.SQLITE_IOERR_READ, apsw.SQLITE_IOERR_CORRUPTFS)
_PAGE_BYTES_MIN = 4096
_SETTLED_S = 2.0
"""After this time without a change, the next one is certain to give the file another modification time."""
_PASSIVE_READS_PER_S = 64
"""A busier reader gets an ordinary connection, which needs no stat() for each read."""


class IndexDamaged(OSError):
    """The index is missing, corrupt or contradicts the log, and must be rebuilt."""

    def __init__(self, path: str, reason: object) -> None:
        super().__init__(errno.EIO, f"the index is damaged: {reason}", path)


class _IndexChanged(OSError):
    def __init__(self, path: str) -> None:
        super().__init__(errno.EAGAIN, "the index has changed while it was read", path)


class _Files(NamedTuple):
    """A value that every write changes."""

    inode: int
    modified_ns: int
    size: int
    log_bytes: int

    @classmethod
    def of(cls, path: str) -> _Files | None:
        log_bytes = 0
        with suppress(FileNotFoundError):
            log_bytes = os.stat(f"{path}-wal").st_size
        try:
            status = os.stat(path)
        except FileNotFoundError:
            return None
        return cls(status.st_ino, status.st_mtime_ns, status.st_size, log_bytes)

    @property
    def is_settled(self) -> bool:
        return not self.log_bytes and time.time() - self.modified_ns / 1e9 > _SETTLED_S


class Progress(NamedTuple):
    """The single row of `progress`. `floor` is at or after the last change of every partition without a row."""

    checkpoint: int
    power: int
    floor: int


def index_path(directory: str, epoch: int) -> str:
    return f"{directory}/{PREFIX}{epoch:016x}.db"


def key_range(partition: int, power: int) -> tuple[bytes, bytes]:
    """Returns the first and the last key of a partition."""
    shift = 128 - power
    return (partition << shift).to_bytes(16), (((partition + 1) << shift) - 1).to_bytes(16)


class Index:
    """One connection, which one thread at a time may use. It is closed with its last reference.

    is_damaged: Whether any call has raised IndexDamaged.
    """

    def __init__(self, path: str, connection: Connection) -> None:
        self.path = path
        self.is_damaged = False
        self._connection = connection
        self._execute = connection.execute
        # With __del__, the collection of a cycle could finalize the connection first, in the event loop's thread.
        weakref.finalize(self, finalize, partial(_close, path, connection)).atexit = False

    @classmethod
    def open(cls, path: str, *, is_writer: bool = False, is_new: bool = False) -> Index:
        if not is_writer and (files := _Files.of(path)) is not None and files.is_settled:
            return PassiveIndex(path)
        try:
            return cls(path, _connect(path, "rwc" if is_new else "rw", _WRITE if is_writer else _READ))
        except OSError as error:
            if is_writer or error.errno != errno.ENOSPC:
                raise
        return PassiveIndex(path)

    @classmethod
    def create(cls, path: str, checkpoint: int, power: int) -> Index:
        index = cls.open(path, is_writer=True, is_new=True)
        try:
            index._connection.enable_checksums()
        except apsw.Error as error:
            raise index._failure(error) from None
        index._all("PRAGMA journal_mode = WAL")
        with index._transaction("IMMEDIATE"):
            for statement in _SCHEMA.strip().splitlines():
                index._all(statement)
            index._all("INSERT INTO progress VALUES (?, ?, 0)", (checkpoint, power))
        return index

    # Reading

    def row(self, key: bytes) -> bytes:
        try:
            found = self._execute("SELECT row, crc FROM objects WHERE key = ?", (key,)).fetchall()
            if not found:
                return b""
            row: bytes = found[0][0]
            if crc32(key + row) == found[0][1]:
                return row
        except (apsw.Error, TypeError) as error:
            raise self._failure(error) from None
        raise self._failure("a row does not match its checksum")

    def rows(self, first: bytes, last: bytes, limit: int = -1) -> dict[bytes, bytes]:
        """Returns the rows of a range of keys, in order."""
        query = "SELECT key, row, crc FROM objects WHERE key BETWEEN ? AND ? LIMIT ?"
        return self._checked(self._all(query, (first, last, limit)))

    def rows_down(self, first: bytes, last: bytes, limit: int) -> dict[bytes, bytes]:
        """Works like rows(), but begins at the end of the range."""
        query = "SELECT key, row, crc FROM objects WHERE key BETWEEN ? AND ? ORDER BY key DESC LIMIT ?"
        return self._checked(self._all(query, (first, last, limit)))

    def rows_of(self, keys: Sequence[bytes]) -> dict[bytes, bytes]:
        """Returns the rows of those keys that have one. A key may be repeated."""
        return self._checked(self._among("SELECT key, row, crc FROM objects WHERE key IN ({})", sorted(set(keys))))

    @contextmanager
    def snapshot(self) -> Iterator[Progress]:
        """Makes all reads within the block see the same checkpoint. Prefer in_snapshot(), which can try again."""
        with self._transaction("DEFERRED"):
            yield self.progress()

    def in_snapshot[T](self, read: Callable[[Progress], T]) -> T:
        """Calls a function whose reads all see the same checkpoint. It may be called twice."""
        with self.snapshot() as progress:
            return read(progress)

    def sums_of(self, partitions: Sequence[int], power: int) -> dict[int, Sums]:
        """Returns the sums of partitions, and may omit empty ones. The caller holds a snapshot."""
        if self._has_sums(power):
            return self._stored_sums(partitions)
        return {each: self._counted_sums(each, power) for each in partitions}

    def partitions(self, power: int) -> set[int]:
        """Returns the partitions that have rows."""

        def read(progress: Progress) -> set[int]:
            if self._has_sums(power):
                return {number for (number,) in self._all("SELECT number FROM sums")}
            return set(self._occupied(power))

        return self.in_snapshot(read)

    def verify_sums(self, first: int) -> int:
        """Compares the stored sums of a few partitions with their rows, and returns the partition to continue with.

        Raises IndexDamaged if they differ, as they do after the drive has lost a write to the index.
        """

        def verify(progress: Progress) -> int:
            if not self._has_sums(power := progress.power):
                return 0
            partitions, rows = range(1 << power)[first : first + _VERIFIED_PARTITIONS], 0
            stored = self._stored_sums(partitions)
            for partition in partitions:
                if rows >= _VERIFIED_ROWS:
                    return partition
                counted = self._counted_sums(partition, power)
                if counted != stored.get(partition, EMPTY):
                    raise self._failure(f"the rows of partition {partition} do not match their sum")
                rows += counted[0]
            return partitions.stop % (1 << power)

        return self.in_snapshot(verify)

    def progress(self) -> Progress:
        found = self._all("SELECT checkpoint, power, floor FROM progress")
        if len(found) != 1 or not all(isinstance(value, int) for value in found[0]):
            raise self._failure("it has no checkpoint")
        return Progress(*found[0])

    def is_truncated(self) -> bool:
        """Returns whether the file is empty or ends within a page, which SQLite would read as zeros."""
        size = os.stat(self.path).st_size
        return not size or size % _PAGE_BYTES_MIN != 0

    def changes(self) -> tuple[Progress, dict[int, int]]:
        """Returns the progress, and the position of each partition's last change."""
        return self.in_snapshot(lambda progress: (progress, dict(self._all("SELECT number, changed FROM partitions"))))

    def dead_bytes(self) -> dict[int, int]:
        return dict(self._all("SELECT number, dead_bytes FROM volumes"))

    def hole_bytes(self) -> dict[int, int]:
        has_table = self._all("SELECT 1 FROM sqlite_master WHERE name = 'holes'")
        return dict(self._all("SELECT number, bytes FROM holes")) if has_table else {}

    def replaced(self, limit: int) -> list[tuple[int, bytes, bytes, bytes]]:
        """Returns the number, key, row and succeeding row of the oldest replaced rows."""
        return self._all("SELECT rowid, key, row, successor FROM replaced ORDER BY rowid LIMIT ?", (limit,))

    def replaced_among(self, keys: Sequence[bytes]) -> set[bytes]:
        return {key for (key,) in self._among("SELECT key FROM replaced WHERE key IN ({})", keys)}

    # Writing

    def merge(self, tail: LogTail, power: int, changed: Mapping[int, int]) -> None:
        """Moves the checkpoint to the end of a tail. `changed` is the position of each partition's last change."""
        rows = sorted(tail.rows.items())
        written = [(key, row, crc32(key + row), fingerprint(key, row)) for key, row in rows if row]
        with self._transaction("IMMEDIATE"):
            before = self.progress()
            if before.power != power:
                self._all("DELETE FROM partitions")
            last_replaced = self._all("SELECT coalesce(max(rowid), 0) FROM replaced")[0]
            self._insert(_UPSERT, written)
            self._among("DELETE FROM objects WHERE key IN ({})", [key for key, row in rows if not row])
            changes = SumChanges(power)
            changes.add([(key, value) for key, _, _, value in written])
            try:
                changes.add_rows(self._all("SELECT key, row FROM replaced WHERE rowid > ?", last_replaced), -1)
            except (IndexError, TypeError) as error:
                raise self._failure(error) from None
            self._update_sums(changes, tail.end, power)
            self._insert("INSERT INTO replaced VALUES {}", tail.replaced)
            self._insert(_ADD_DEAD, list(tail.dead_bytes.items()))
            self._insert("INSERT OR REPLACE INTO partitions VALUES {}", list(changed.items()))
            floor = before.floor if before.power == power else before.checkpoint
            self._all("UPDATE progress SET checkpoint = ?, power = ?, floor = ?", (tail.end, power, floor))

    def renumber(self, power: int) -> None:
        """Computes the sums for a higher partition power. The checkpoint stays."""
        with self._transaction("IMMEDIATE"):
            checkpoint, before, _ = self.progress()
            if before < power:
                self._all("DELETE FROM partitions")
                self._update_sums(SumChanges(power), checkpoint, power)
                self._all("UPDATE progress SET power = ?, floor = checkpoint", (power,))

    def note_erased(
        self, last_number: int, dead_bytes: Mapping[int, int], volumes: Collection[int], holes: Mapping[int, int] = {}
    ) -> None:
        """Forgets the replaced rows up to a number, counts their dead bytes, and forgets all but these volumes."""
        with self._transaction("IMMEDIATE"):
            self._all("DELETE FROM replaced WHERE rowid <= ?", (last_number,))
            self._insert(_ADD_DEAD, list(dead_bytes.items()))
            self._among("DELETE FROM volumes WHERE number IN ({})", sorted(self.dead_bytes().keys() - set(volumes)))
            if holes:
                self._all(_HOLES_SCHEMA)
                self._insert(_ADD_HOLES, list(holes.items()))
                self._all("DELETE FROM holes WHERE number NOT IN (SELECT number FROM volumes)")

    def shrink_journal(self) -> None:
        """Returns the space of the write-ahead log to the drive, unless a reader is using it."""
        self._all("PRAGMA busy_timeout = 50")
        self._all("PRAGMA wal_checkpoint(TRUNCATE)")

    # Sums

    def _has_sums(self, power: int) -> bool:
        return bool(
            self._all("SELECT 1 FROM sqlite_master WHERE name = 'summed'")
            and self._all("SELECT 1 FROM summed NATURAL JOIN progress WHERE power = ?", (power,))
        )

    def _stored_sums(self, partitions: Sequence[int]) -> dict[int, Sums]:
        found = self._among("SELECT number, count, high, low FROM sums WHERE number IN ({})", partitions)
        try:
            return {number: (int(count), high << 32 | low) for number, count, high, low in found}
        except (TypeError, ValueError) as error:
            raise self._failure(error) from None

    def _counted_sums(self, partition: int, power: int) -> Sums:
        ((count, high, low),) = self._all(_SUMS, key_range(partition, power))
        return count, ((high or 0) << 32) + (low or 0)

    def _occupied(self, power: int) -> Iterator[int]:
        partition, last = 0, key_range(0, 0)[1]
        while partition < 1 << power and (rows := self.rows(key_range(partition, power)[0], last, 1)):
            partition = int.from_bytes(next(iter(rows))) >> 128 - power
            yield partition
            partition += 1

    def _update_sums(self, changes: SumChanges, checkpoint: int, power: int) -> None:
        """Brings the sums up to date with `objects`, before a merge moves the checkpoint."""
        if self._has_sums(power):
            stored = self._stored_sums(changes.partitions)
            sums = {each: changes.applied(each, stored.get(each, EMPTY)) for each in changes.partitions}
        else:
            for statement in (*_SUMS_SCHEMA, "DELETE FROM sums"):
                self._all(statement)
            sums = {each: self._counted_sums(each, power) for each in self._occupied(power)}
        rows = [(each, count, *divmod(total, 1 << 32)) for each, (count, total) in sums.items() if count]
        self._insert("INSERT OR REPLACE INTO sums VALUES {}", rows)
        self._among("DELETE FROM sums WHERE number IN ({})", [each for each, (count, _) in sums.items() if not count])
        self._all("INSERT OR REPLACE INTO summed (rowid, checkpoint, power) VALUES (1, ?, ?)", (checkpoint, power))

    # Statements

    def _insert(self, statement: str, rows: Sequence[tuple[object, ...]]) -> None:
        for start in range(0, len(rows), _ROWS_AT_ONCE):
            some = rows[start : start + _ROWS_AT_ONCE]
            values = ",".join([f"({','.join('?' * len(some[0]))})"] * len(some))
            self._all(statement.format(values), list(chain.from_iterable(some)))

    def _among(self, statement: str, values: Sequence[object]) -> list[Any]:
        found = []
        for start in range(0, len(values), _ROWS_AT_ONCE):
            some = list(values[start : start + _ROWS_AT_ONCE])
            # Few distinct lengths keep the statements in the connection's cache. NULL matches nothing.
            some += [None] * (-len(some) % 16)
            found += self._all(statement.format(",".join("?" * len(some))), some)
        return found

    def _checked(self, found: list[tuple[bytes, bytes, int]]) -> dict[bytes, bytes]:
        try:
            rows = {key: row for key, row, crc in found if crc32(key + row) == crc}
        except TypeError as error:
            raise self._failure(error) from None
        if len(rows) != len(found):
            raise self._failure("a row does not match its checksum")
        return rows

    @contextmanager
    def _transaction(self, kind: str) -> Iterator[None]:
        self._all(f"BEGIN {kind}")
        try:
            yield
            self._all("COMMIT")
        finally:
            if self._connection.in_transaction:
                self._all("ROLLBACK")

    def _all(self, statement: str, parameters: Sequence[object] = ()) -> list[Any]:
        try:
            return self._execute(statement, parameters).fetchall()
        except apsw.Error as error:
            raise self._failure(error) from None

    def _failure(self, cause: object) -> OSError:
        error = _translated(self.path, cause)
        self.is_damaged |= isinstance(error, IndexDamaged)
        return error


class PassiveIndex(Index):
    """A reader that changes nothing on the drive, for as long as that is cheap or the drive is full.

    It reads the database alone, and checks afterwards that no writer has appeared. When the index changes or the reads
    become frequent, it tries an ordinary connection, and keeps it. That succeeds once there is space, and while any
    process has the index open. Otherwise no writer is active, and a write-ahead log with content is read under an
    exclusive lock.
    """

    def __init__(self, path: str) -> None:
        self.path = path
        self.is_damaged = False
        self._is_connected = False
        self._opened: _Files | None = None
        """The state of the files for which the current connection was opened without locks."""
        self._disconnect: Callable[[], object] = lambda: None
        self._second, self._read_count = 0, 0

    def row(self, key: bytes) -> bytes:
        return super().row(key) if self._is_connected else self.rows(key, key).get(key, b"")

    @contextmanager
    def snapshot(self) -> Iterator[Progress]:
        with self._attempt(), super().snapshot() as progress:
            yield progress

    def in_snapshot[T](self, read: Callable[[Progress], T]) -> T:
        return self._connected(partial(super().in_snapshot, read))

    def _all(self, statement: str, parameters: Sequence[object] = ()) -> list[Any]:
        return self._connected(partial(super()._all, statement, parameters))

    def _connected[T](self, read: Callable[[], T]) -> T:
        if self._is_connected:
            return read()
        with suppress(_IndexChanged), self._attempt():
            return read()
        with self._attempt():
            return read()

    @contextmanager
    def _attempt(self) -> Iterator[None]:
        """Provides a connection for the block. Raises _IndexChanged afterwards if its reads may be wrong."""
        if self._is_connected:
            yield
            return
        before, was_damaged = self._files(), self.is_damaged
        if (before is None or not before.is_settled or self._is_busy()) and self._connect_for_good():
            yield
            return
        has_log = before is None or before.log_bytes > 0
        try:
            if has_log or before != self._opened:
                self._opened = None
                self._connect_passively("rw" if has_log else "immutable", _EXCLUSIVE if has_log else _READ[:1])
                # The file of a full drive may change again within the same tick of the clock.
                self._opened = before if before is not None and before.is_settled else None
            self._is_connected = True
            yield
        except IndexDamaged:
            self.is_damaged = True
            raise
        finally:
            if self._is_connected and self._opened is None:
                self._connection.close()
            self._is_connected = False
            if not has_log and self._files() != before:
                self.is_damaged = was_damaged
                raise _IndexChanged(self.path)

    def _files(self) -> _Files | None:
        """A file that has been removed cannot change, and stays readable through its connection."""
        return _Files.of(self.path) or self._opened

    def _is_busy(self) -> bool:
        second = int(time.monotonic())
        self._second, self._read_count = second, self._read_count + 1 if second == self._second else 1
        return self._read_count > _PASSIVE_READS_PER_S

    def _connect_passively(self, mode: str, pragmas: Sequence[str]) -> None:
        self._disconnect()
        self._connection = _connect(self.path, mode, pragmas)
        self._execute = self._connection.execute
        self._disconnect = closer = weakref.finalize(self, finalize, self._connection.close)
        closer.atexit = False

    def _connect_for_good(self) -> bool:
        try:
            connection, was_damaged = _connect(self.path, "rw", _READ), self.is_damaged
        except OSError as error:
            self.is_damaged |= isinstance(error, IndexDamaged)
            if error.errno != errno.ENOSPC:
                raise
            return False
        self._disconnect()
        super().__init__(self.path, connection)
        self.is_damaged, self._is_connected = was_damaged, True
        return True


def _connect(path: str, mode: str, pragmas: Sequence[str]) -> Connection:
    if mode != "immutable":
        _wait_for_drive(path)
    try:
        with ExitStack() as on_error:
            connection = Connection(path, mode, _BUSY_S)
            on_error.callback(connection.close)
            for pragma in pragmas:
                connection.execute(pragma).fetchall()
            on_error.pop_all()
    except apsw.Error as error:
        raise _translated(path, error) from None
    return connection


def _translated(path: str, cause: object) -> OSError:
    code = result_code(cause) if isinstance(cause, apsw.Error) else None
    cannot_open = isinstance(cause, apsw.CantOpenError) and presence.exists(path)
    if code in _NO_SPACE or (cannot_open and is_exhausted(path)):
        return OSError(errno.ENOSPC, str(cause), path)
    if (isinstance(cause, _ENVIRONMENT) and code not in _BAD_PAGE) or cannot_open:
        return OSError(errno.EIO, str(cause), path)
    return IndexDamaged(path, cause)


def wait_for_sqlite() -> None:
    """Blocks while this process cannot open a database, because one of its threads hangs in SQLite's mutex.

    Call it before taking a lock under which an index is opened. The lock then stays free for the other processes.
    """
    with suppress(apsw.Error):
        Connection(os.devnull, "ro").close()


def _close(path: str, connection: Connection) -> None:
    _wait_for_drive(path)
    connection.close()


def _wait_for_drive(path: str) -> None:
    """Makes a harmless change on the index's drive, so that a thread hangs here if the drive does.

    SQLite creates, truncates and removes the -shm file under a mutex of the whole process. A thread that hung there
    would stop the databases of all other drives too.
    """
    with suppress(OSError):
        os.utime(os.path.dirname(path))
