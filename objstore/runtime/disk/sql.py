"""The connection and the cursor of APSW for databases on drives, with the rules for page checksums.

APSW has its own copy of SQLite, with the extension for page checksums. Two copies in one process break each other's
locks, so no other code may open these files with sqlite3.

The result code of an apsw.Error decides whether a file is quarantined, so Connection._fail() corrects the errors of a
statement that would mislead that decision.

A page with a wrong checksum raises SQLITE_IOERR_DATA. Any SQLite can write to such a file, but leaves the checksums as
they were. The header then names another writer, and the file is marked as having no checksums instead of being damaged.
"""

import errno
import os
import traceback
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any, NoReturn, Self, cast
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
_MESSAGES = {WRONG_CHECKSUM: "a page has a wrong checksum", apsw.SQLITE_FULL: "database or disk is full"}
"""The texts that replace those of APSW, which has none for a failed step of a backup."""
_IS_CORRECTED = "is_corrected"
"""The attribute that marks an error whose code is final."""
_INCONSISTENT = "the header has a wrong count of reserved bytes"
_READ_ERRNOS = frozenset({errno.EIO, errno.ENXIO, errno.ERANGE})
"""The errors of a read that SQLite reports as a malformed database."""


class Connection(apsw.Connection):
    """A connection in autocommit mode, which any thread may use, one at a time.

    mode: "ro", "rw", "rwc" to create a missing file, or "immutable" to read without locks and without a journal.
    timeout_s: How long a statement waits for a lock.
    """

    __slots__ = ("_reserved_bytes", "_is_closing")

    def __init__(self, path: str | os.PathLike[str], mode: str = "rw", timeout_s: float = 0.0) -> None:
        self._reserved_bytes: int | None = None
        self._is_closing = False
        name = os.fspath(path)
        name = f"./{name}" if name.startswith("file:") else name  # URIs are allowed only for VACUUM INTO.
        location = f"file:{quote(name)}?immutable=1" if mode == "immutable" else name
        super().__init__(location, _MODES[mode] | apsw.SQLITE_OPEN_URI, CHECKSUM_VFS)
        try:
            self.cursor_factory = Cursor
            # Otherwise SQLite plans a query again whenever a bound or a limit has another value.
            self.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)
            if timeout_s:
                self.set_busy_timeout(int(timeout_s * 1000))
            self._check_file(name)
        except BaseException:
            self.close()
            raise

    if TYPE_CHECKING:  # APSW's annotations do not follow cursor_factory.

        def execute(self, statements: str, bindings: Parameters | None = None, **options: Any) -> Cursor: ...

        def executemany(self, statements: str, sequenceofbindings: Iterable[Parameters], **options: Any) -> Cursor: ...

    def close(self, force: bool = True) -> None:
        if self._is_closing:
            return  # Another thread is using the connection without the GIL, so it must not be freed.
        self._is_closing = True
        try:
            release_files(self)
            super().close(force)
        finally:
            self._is_closing = False

    def roll_back(self) -> None:
        """Ends the transaction, unless an error has already ended it."""
        if self.in_transaction:
            self.execute("ROLLBACK")

    def copy_to(self, target: Connection) -> None:
        """Copies all pages to another database. It does not wait for a lock."""
        try:
            with target.backup("main", self, "main") as backup:
                backup.step()
        except apsw.Error as error:
            self._fail(error)

    def page_format(self) -> PageFormat:
        header = self._header()
        return PageFormat.PLAIN if header is None else header.page_format

    def enable_checksums(self) -> None:
        """Makes an empty database one with checksums. This writes page 1, without which no page would get one."""
        self.reserve_bytes("main", sql_header.CHECKSUM_BYTES)
        self._reserved_bytes = sql_header.CHECKSUM_BYTES
        self.execute(f"PRAGMA application_id = {sql_header.checksums_id(VERSION)}")

    def check_reserved_bytes(self) -> None:
        """Raises if SQLite has read another count of reserved bytes since the file was opened."""
        if self._reserved_bytes not in (None, self.reserve_bytes()):
            raise error_with(apsw.SQLITE_CORRUPT, _INCONSISTENT)

    def raise_read_error(self) -> None:
        """Raises SQLITE_IOERR_READ if the drive has failed a read. SQLite would blame the file's contents."""
        from ctypes import addressof, c_int  # Only a failure needs this module.

        number = c_int()
        self.file_control("main", apsw.SQLITE_FCNTL_LAST_ERRNO, addressof(number))
        if number.value in _READ_ERRNOS:
            raise error_with(apsw.SQLITE_IOERR_READ, f"disk I/O error: {os.strerror(number.value)}")

    def _header(self) -> FileHeader | None:
        """Needs no lock, because SQLite changes the fields of a FileHeader by one small write."""
        if not self.filename:
            return None
        return sql_header.parse(self.read("main", 0, 0, sql_header.HEADER_BYTES)[1])

    def _check_file(self, path: str) -> None:
        """Finds the damage that the extension overlooks, and stops the verification of checksums that are not kept."""
        if (header := self._header()) is None:
            return
        self._reserved_bytes = header.reserved_bytes
        if not header.is_consistent:
            raise error_with(apsw.SQLITE_CORRUPT, _INCONSISTENT)
        self._stops_verifying(header)
        with suppress(FileNotFoundError):
            if header.page_bytes and os.stat(path).st_size % header.page_bytes:
                self._check_length(header)

    def _check_length(self, header: FileHeader) -> None:
        """SQLite would fill a short last page with zeros. The lock excludes a writer that is extending the file."""
        self.execute("BEGIN")
        (page_count,) = self.execute("PRAGMA page_count").fetchone()
        is_complete, _ = self.read("main", 0, page_count * header.page_bytes - 1, 1)
        self.execute("COMMIT")
        if not is_complete:
            raise error_with(apsw.SQLITE_CORRUPT, "the file ends within a page")

    def _stops_verifying(self, header: FileHeader) -> bool:
        """Switches the verification off if the checksums are suspended, or must be. Returns whether it has."""
        is_suspended = header.page_format is PageFormat.SUSPENDED
        if not is_suspended and not (header.page_format is PageFormat.CHECKSUMS and header.has_other_writer(VERSION)):
            return False
        if not is_suspended:
            with suppress(apsw.Error):
                self.read("main", 0, 0, header.page_bytes)
                return False  # That writer had the extension too.
        self._run("PRAGMA checksum_verification = OFF")
        if is_suspended:
            return True
        try:
            # The statement stays open, so that its lock excludes writers until page 1 has been read.
            with closing(self._run("PRAGMA page_count")):
                first = self.read("main", 0, 0, header.page_bytes)[1]
            is_stale = not self._run("SELECT verify_checksum(?)", (first,)).get
            if is_stale and not self.readonly("main"):
                if self.in_transaction:
                    self._run("ROLLBACK")
                self._run(f"PRAGMA application_id = {sql_header.SUSPENDED_ID}")
        except (apsw.Error, UnicodeDecodeError) as error:
            self._run("PRAGMA checksum_verification = ON")
            raise _corrected(error) from None
        if not is_stale:
            self._run("PRAGMA checksum_verification = ON")
        return is_stale

    def _run(self, statement: str, parameters: Parameters = ()) -> apsw.Cursor:
        """Works like execute(), but its errors do not lead back to _fail()."""
        return apsw.Cursor(self).execute(statement, parameters)

    def _fail(self, error: Exception) -> NoReturn:
        """Raises the error of a statement, or another one if SQLite or APSW has named the wrong cause."""
        if _IS_CORRECTED in vars(error):
            raise error  # It comes from another connection, which supplies the rows of executemany().
        corrected = _corrected(error)
        code = result_code(corrected) if isinstance(corrected, apsw.Error) else None
        if code == apsw.SQLITE_CORRUPT:
            self.raise_read_error()
        elif code == WRONG_CHECKSUM and (header := self._header()) and self._stops_verifying(header):
            # Callers already repeat a transaction that has met a lock.
            raise error_with(apsw.SQLITE_BUSY, "another program has changed the database") from error
        raise corrected


class Cursor(apsw.Cursor):
    """Passes each error to its connection. A statement keeps its lock until it is exhausted, closed or discarded."""

    __slots__ = ()
    connection: Connection

    def execute(self, statements: str, bindings: Parameters | None = None, **options: Any) -> Self:
        try:
            super().execute(statements, bindings, **options)
        except Exception as error:
            self.connection._fail(error)
        return self

    def executemany(self, statements: str, sequenceofbindings: Iterable[Parameters], **options: Any) -> Self:
        try:
            super().executemany(statements, sequenceofbindings, **options)
        except Exception as error:
            self.connection._fail(error)
        return self

    def fetchone(self) -> Any:
        try:
            return super().fetchone()
        except Exception as error:
            self.connection._fail(error)

    def fetchall(self) -> list[Any]:
        try:
            return list(iter(super().fetchone, None))  # APSW's method would go through __iter__().
        except Exception as error:
            self.connection._fail(error)

    def __iter__(self) -> Iterator[Any]:  # type: ignore[override]
        try:
            yield from iter(super().fetchone, None)
        except Exception as error:
            self.connection._fail(error)

    def __next__(self) -> Any:
        return next(iter(self))

    @property
    def get(self) -> Any:
        try:
            return super().get
        except Exception as error:
            self.connection._fail(error)


def add_checksums(pages: Iterable[bytes]) -> Iterator[bytearray]:
    """Yields the pages of a database with their checksums. Page 1 must come first. Raises apsw.Error.

    The extension puts a checksum into the buffer that it writes. Its file is not on a drive, because APSW holds the
    GIL during that write.
    """
    file = apsw.VFSFile(CHECKSUM_VFS, os.devnull, [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READWRITE, 0])
    try:
        for number, page in enumerate(map(bytearray, pages)):
            file.xWrite(page, number * len(page))
            yield page
    finally:
        file.xClose()


def result_code(error: apsw.Error) -> int:
    """Returns the extended result code. APSW's own errors, such as that of a closed connection, count as misuse."""
    codes = (getattr(error, name, 0) for name in ("extendedresult", "result"))
    return next((code for code in codes if code > 0), apsw.SQLITE_MISUSE)


def error_with(code: int, message: str) -> apsw.Error:
    """Returns the error for an extended result code."""
    error = cast(apsw.Error, apsw.exception_for(code))
    error.args = (message,)
    setattr(error, _IS_CORRECTED, True)
    return error


def _corrected(error: Exception) -> Exception:
    """Returns an apsw.Error for a failure that the file has caused, and the same error if it is the caller's own."""
    if isinstance(error, apsw.Error):
        error.args = (_MESSAGES.get(result_code(error)) or str(error),)
        setattr(error, _IS_CORRECTED, True)
        return error
    if isinstance(error, UnicodeDecodeError):
        return error_with(apsw.SQLITE_CORRUPT, "the database contains text that is not UTF-8")
    if any(frame.f_code.co_name.startswith("user-defined") for frame, _ in traceback.walk_tb(error.__traceback__)):
        return error_with(apsw.SQLITE_ERROR, f"user-defined function raised exception: {error!r}")
    return error
