"""The SQLite library for databases on drives: APSW, behind the interface of sqlite3.

APSW has its own copy of SQLite, with the extension for page checksums. Two copies in one process break each other's
locks, so no other code may open these files with sqlite3. All errors are those of sqlite3, with their codes.

A page with a wrong checksum raises SQLITE_IOERR_DATA. Any SQLite can write to such a file, but leaves the checksums as
they were. The header then names another writer, and the file is marked as having no checksums instead of being damaged.
"""

from __future__ import annotations

import errno
import os
import sqlite3
import time
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import islice
from typing import Any, NoReturn, Self
from urllib.parse import quote

import apsw

from objstore.runtime.disk import sql_header
from objstore.runtime.disk.sql_header import FileHeader, PageFormat
from objstore.runtime.disk.sql_library import CHECKSUM_VFS, release_files

Parameters = Sequence[Any] | Mapping[str, Any]

VERSION = apsw.SQLITE_VERSION_NUMBER
WRONG_CHECKSUM = apsw.SQLITE_IOERR_DATA
LIBRARY_PARENT = os.path.dirname(os.path.dirname(apsw.__file__))
"""The directory from which APSW was imported."""

_MODES = {
    "ro": apsw.SQLITE_OPEN_READONLY,
    "immutable": apsw.SQLITE_OPEN_READONLY,
    "rw": apsw.SQLITE_OPEN_READWRITE,
    "rwc": apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE,
}
_CLASSES: dict[int, type[sqlite3.Error]] = {
    sqlite3.SQLITE_CORRUPT: sqlite3.DatabaseError,
    sqlite3.SQLITE_NOTADB: sqlite3.DatabaseError,
    sqlite3.SQLITE_CONSTRAINT: sqlite3.IntegrityError,
    sqlite3.SQLITE_MISMATCH: sqlite3.IntegrityError,
    sqlite3.SQLITE_TOOBIG: sqlite3.DataError,
    sqlite3.SQLITE_MISUSE: sqlite3.ProgrammingError,
}
"""The class for each primary result code, if it is not OperationalError."""
_MESSAGES = {WRONG_CHECKSUM: "a page has a wrong checksum", sqlite3.SQLITE_FULL: "database or disk is full"}
"""The texts that replace those of APSW, which has none for a failed step of a backup."""
_INCONSISTENT = "the header has a wrong count of reserved bytes"
_READ_ERRNOS = frozenset({errno.EIO, errno.ENXIO, errno.ERANGE})
"""The errors of a read that SQLite reports as a malformed database."""


class Connection:
    """A connection in autocommit mode, which any thread may use, one at a time.

    mode: "ro", "rw", "rwc" to create a missing file, or "immutable" to read without locks and without a journal.
    timeout_s: How long a statement waits for a lock.
    """

    __slots__ = ("_native", "_reserved_bytes", "_is_closing", "__weakref__")

    def __init__(self, path: str | os.PathLike[str], mode: str = "rw", timeout_s: float = 0.0) -> None:
        self._reserved_bytes: int | None = None
        self._is_closing = False
        name = os.fspath(path)
        name = f"./{name}" if name.startswith("file:") else name  # URIs are allowed only for VACUUM INTO.
        location = f"file:{quote(name)}?immutable=1" if mode == "immutable" else name
        try:
            self._native = apsw.Connection(location, _MODES[mode] | apsw.SQLITE_OPEN_URI, CHECKSUM_VFS)
        except apsw.Error as error:
            raise _translated(error) from None
        try:
            # Otherwise SQLite plans a query again whenever a bound or a limit has another value.
            self._native.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)
            if timeout_s:
                self._native.set_busy_timeout(int(timeout_s * 1000))
            self._check_file(name)
        except BaseException:
            self.close()
            raise

    def execute(self, statement: str, parameters: Parameters = (), /) -> Cursor:
        try:
            return Cursor(self, self._native.execute(statement, parameters))
        except Exception as error:
            self._fail(error)

    def executemany(self, statement: str, rows: Iterable[Parameters], /) -> Cursor:
        try:
            return Cursor(self, self._native.executemany(statement, rows))
        except Exception as error:
            self._fail(error)

    def executescript(self, script: str, /) -> Cursor:
        self.commit()
        cursor = Cursor(self, self._call(self._native.execute, script))
        cursor.fetchall()  # APSW pauses at each statement that returns a row.
        return cursor

    def cursor(self) -> Cursor:
        return Cursor(self, self._call(self._native.cursor))

    @property
    def in_transaction(self) -> bool:
        try:
            return self._native.in_transaction
        except apsw.Error as error:
            self._fail(error)

    @property
    def total_changes(self) -> int:
        return int(self._call(self._native.total_changes))

    def commit(self) -> None:
        if self.in_transaction:
            self.execute("COMMIT")

    def rollback(self) -> None:
        if self.in_transaction:
            self.execute("ROLLBACK")

    def close(self) -> None:
        if self._is_closing:
            return  # Another thread is using the connection without the GIL, so it must not be freed.
        self._is_closing = True
        try:
            release_files(self._native)
            self._call(self._native.close, True)
        finally:
            self._is_closing = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.commit()
        else:
            self.rollback()

    def create_function(
        self, name: str, argument_count: int, function: Callable[..., Any], *, deterministic: bool = False
    ) -> None:
        self._native.create_scalar_function(name, function, argument_count, deterministic=deterministic)

    def set_progress_handler(self, handler: Callable[[], Any] | None, step_count: int) -> None:
        self._native.set_progress_handler(handler and (lambda: bool(handler())), step_count)

    def set_trace_callback(self, callback: Callable[[str], object] | None) -> None:
        def trace(cursor: apsw.Cursor, statement: str, parameters: object) -> bool:
            assert callback is not None
            callback(cursor.expanded_sql)
            return True

        self._native.exec_trace = None if callback is None else trace

    def backup(
        self,
        target: Connection | sqlite3.Connection,
        *,
        pages: int = -1,
        progress: Callable[[int, int, int], object] | None = None,
        name: str = "main",
        sleep: float | None = 0.25,
    ) -> None:
        """Copies all pages to another database. With sleep=None, it raises instead of waiting for a lock."""
        if isinstance(target, sqlite3.Connection):
            with closing(sqlite3.connect(":memory:")) as copy:
                copy.deserialize(self._call(self._native.serialize, name))
                return copy.backup(target, pages=pages, progress=progress, sleep=sleep or 0.0)
        try:
            with target._native.backup("main", self._native, name) as backup:
                while not backup.done:
                    try:
                        status = sqlite3.SQLITE_DONE if backup.step(pages or -1) else sqlite3.SQLITE_OK
                    except apsw.BusyError, apsw.LockedError:
                        if sleep is None:
                            raise
                        status = sqlite3.SQLITE_BUSY
                        time.sleep(sleep)
                    if progress is not None:
                        progress(status, backup.remaining, backup.page_count)
        except apsw.Error as error:
            self._fail(error)

    def serialize(self, name: str) -> bytes:
        return bytes(self._call(self._native.serialize, name))

    def page_format(self) -> PageFormat:
        header = self._header()
        return PageFormat.PLAIN if header is None else header.page_format

    def enable_checksums(self) -> None:
        """Makes an empty database one with checksums. This writes page 1, without which no page would get one."""
        self._native.reserve_bytes("main", sql_header.CHECKSUM_BYTES)
        self._reserved_bytes = sql_header.CHECKSUM_BYTES
        self.execute(f"PRAGMA application_id = {sql_header.checksums_id(VERSION)}")

    def suspend_checksums(self) -> None:
        """Marks a file with checksums as one that any SQLite may write. This changes only page 1."""
        self.execute(f"PRAGMA application_id = {sql_header.SUSPENDED_ID}")

    def check_reserved_bytes(self) -> None:
        """Raises if SQLite has read another count of reserved bytes since the file was opened."""
        if self._reserved_bytes not in (None, self._native.reserve_bytes()):
            raise error_with(sqlite3.SQLITE_CORRUPT, _INCONSISTENT)

    def raise_read_error(self) -> None:
        """Raises SQLITE_IOERR_READ if the drive has failed a read. SQLite would blame the file's contents."""
        from ctypes import addressof, c_int  # Only a failure needs this module.

        number = c_int()
        self._native.file_control("main", apsw.SQLITE_FCNTL_LAST_ERRNO, addressof(number))
        if number.value in _READ_ERRNOS:
            raise error_with(sqlite3.SQLITE_IOERR_READ, f"disk I/O error: {os.strerror(number.value)}")

    def _header(self) -> FileHeader | None:
        """Needs no lock, because SQLite changes the fields of a FileHeader by one small write."""
        if not self._native.filename:
            return None
        return sql_header.parse(self._call(self._native.read, "main", 0, 0, sql_header.HEADER_BYTES)[1])

    def _check_file(self, path: str) -> None:
        """Finds the damage that the extension overlooks, and stops the verification of checksums that are not kept."""
        if (header := self._header()) is None:
            return
        self._reserved_bytes = header.reserved_bytes
        if not header.is_consistent:
            raise error_with(sqlite3.SQLITE_CORRUPT, _INCONSISTENT)
        self._stops_verifying(header)
        with suppress(FileNotFoundError):
            if header.page_bytes and os.stat(path).st_size % header.page_bytes:
                self._check_length(header)

    def _check_length(self, header: FileHeader) -> None:
        """SQLite would fill a short last page with zeros. The lock excludes a writer that is extending the file."""
        self.execute("BEGIN")
        (page_count,) = self.execute("PRAGMA page_count").fetchone()
        is_complete, _ = self._call(self._native.read, "main", 0, page_count * header.page_bytes - 1, 1)
        self.execute("COMMIT")
        if not is_complete:
            raise error_with(sqlite3.SQLITE_CORRUPT, "the file ends within a page")

    def _stops_verifying(self, header: FileHeader) -> bool:
        """Switches the verification off if the checksums are suspended, or must be. Returns whether it has."""
        is_suspended = header.page_format is PageFormat.SUSPENDED
        if not is_suspended and not (header.page_format is PageFormat.CHECKSUMS and header.has_other_writer(VERSION)):
            return False
        native = self._native
        if not is_suspended:
            with suppress(apsw.Error):
                native.read("main", 0, 0, header.page_bytes)
                return False  # That writer had the extension too.
        native.execute("PRAGMA checksum_verification = OFF")
        if is_suspended:
            return True
        try:
            # The statement stays open, so that its lock excludes writers until page 1 has been read.
            with closing(native.execute("PRAGMA page_count")):
                first = native.read("main", 0, 0, header.page_bytes)[1]
            is_stale = not native.execute("SELECT verify_checksum(?)", (first,)).get
            if is_stale and not native.readonly("main"):
                if native.in_transaction:
                    native.execute("ROLLBACK")
                native.execute(f"PRAGMA application_id = {sql_header.SUSPENDED_ID}")
        except (apsw.Error, UnicodeDecodeError) as error:
            native.execute("PRAGMA checksum_verification = ON")
            raise _translated(error) from error
        if not is_stale:
            native.execute("PRAGMA checksum_verification = ON")
        return is_stale

    def _call(self, method: Callable[..., Any], *arguments: object) -> Any:
        try:
            return method(*arguments)
        except Exception as error:
            self._fail(error)

    def _fail(self, error: Exception) -> NoReturn:
        translated = _translated(error)
        if translated is error:
            raise error
        code = getattr(translated, "sqlite_errorcode", None)
        if code == sqlite3.SQLITE_CORRUPT:
            self.raise_read_error()
        elif code == WRONG_CHECKSUM and (header := self._header()) and self._stops_verifying(header):
            # Callers already repeat a transaction that has met a lock.
            raise error_with(sqlite3.SQLITE_BUSY, "another program has changed the database") from error
        raise translated from error


class Cursor:
    """The rows of a statement. The statement keeps its lock until the cursor is exhausted, closed or discarded."""

    arraysize = 1

    def __init__(self, connection: Connection, native: apsw.Cursor) -> None:
        self.connection = connection
        self._native = native

    def fetchone(self) -> Any:
        try:
            return self._native.fetchone()
        except Exception as error:
            self.connection._fail(error)

    def fetchall(self) -> list[Any]:
        try:
            return self._native.fetchall()
        except Exception as error:
            self.connection._fail(error)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return list(islice(self, self.arraysize if size is None else size))

    def __iter__(self) -> Iterator[Any]:
        try:
            yield from islice(self._native, None)  # Without islice(), a loop that ends early would close the cursor.
        except Exception as error:
            self.connection._fail(error)

    def __next__(self) -> Any:
        return next(iter(self))

    def execute(self, statement: str, parameters: Parameters = (), /) -> Self:
        return self._run(self.connection.execute, statement, parameters)

    def executemany(self, statement: str, rows: Iterable[Parameters], /) -> Self:
        return self._run(self.connection.executemany, statement, rows)

    def executescript(self, script: str, /) -> Self:
        return self._run(self.connection.executescript, script)

    def _run(self, method: Callable[..., Cursor], *arguments: object) -> Self:
        self.close()
        self._native = method(*arguments)._native
        return self

    @property
    def rowcount(self) -> int:
        """The number of rows that the connection's latest statement has changed."""
        return self.connection._native.changes()

    @property
    def lastrowid(self) -> int:
        return self.connection._native.last_insert_rowid()

    @property
    def description(self) -> tuple[tuple[Any, ...], ...] | None:
        try:
            return self._native.description or None
        except apsw.ExecutionCompleteError:
            return None

    def close(self) -> None:
        self._native.close(True)


def add_checksums(pages: Iterable[bytes]) -> Iterator[bytearray]:
    """Yields the pages of a database with their checksums. Page 1 must come first. Raises sqlite3.Error.

    The extension puts a checksum into the buffer that it writes. Its file is not on a drive, because APSW holds the
    GIL during that write.
    """
    try:
        file = apsw.VFSFile(CHECKSUM_VFS, os.devnull, [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READWRITE, 0])
        try:
            for number, page in enumerate(map(bytearray, pages)):
                file.xWrite(page, number * len(page))
                yield page
        finally:
            file.xClose()
    except apsw.Error as error:
        raise _translated(error) from error


def error_with(code: int, message: str) -> sqlite3.Error:
    """Returns the error that sqlite3 would raise for an extended result code."""
    error = _CLASSES.get(code & 0xFF, sqlite3.OperationalError)(message)
    error.sqlite_errorcode = code
    error.sqlite_errorname = str(apsw.mapping_extended_result_codes.get(code) or apsw.mapping_result_codes.get(code))
    return error


def _translated(error: Exception) -> Exception:
    """Returns the error of sqlite3 for one that a call of APSW has raised, or the same if it is the caller's own."""
    if isinstance(error, apsw.Error):
        code = getattr(error, "extendedresult", 0)
        code = code if code > 0 else getattr(error, "result", 0)
        message = _MESSAGES.get(code) or str(error)
        return error_with(code if code > 0 else sqlite3.SQLITE_MISUSE, message)
    if isinstance(error, UnicodeDecodeError):
        return error_with(sqlite3.SQLITE_CORRUPT, "the database contains text that is not UTF-8")
    if any(frame.f_code.co_name.startswith("user-defined") for frame, _ in traceback.walk_tb(error.__traceback__)):
        return error_with(sqlite3.SQLITE_ERROR, f"user-defined function raised exception: {error!r}")
    return error
