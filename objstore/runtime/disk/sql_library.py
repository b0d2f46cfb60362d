"""Loads the extension for page checksums, and closes a database's files without the GIL.

APSW holds the GIL in sqlite3_close(), which can write and sync a checkpoint, and which waits for a mutex of the whole
process. One slow drive would then stop every thread, including the event loop.
"""

import ctypes
from contextlib import closing, suppress

import apsw
import apsw.sqlite_extra

CHECKSUM_VFS = "cksmvfs"
_EXTENSION = "cksumvfs"
_DESERIALIZE_INDEX = 262
"""The position of the function in sqlite3_api_routines, to which SQLite only appends."""
_Deserialize = ctypes.CFUNCTYPE(
    ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, ctypes.c_void_p, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint
)

with closing(apsw.Connection(":memory:")) as _loader:
    apsw.sqlite_extra.load(_loader, _EXTENSION)

_deserialize = None
with suppress(ValueError):  # A build that hides the symbol keeps APSW's way of closing.
    # APSW exports none of SQLite's functions, but every loaded extension has their addresses.
    _routines = ctypes.POINTER(ctypes.c_void_p).in_dll(ctypes.CDLL(apsw.sqlite_extra.path(_EXTENSION)), "sqlite3_api")
    _deserialize = _Deserialize(_routines[_DESERIALIZE_INDEX])


def release_files(connection: apsw.Connection) -> None:
    """Rolls back, and replaces the database with an empty one in memory. The caller must then close the connection.

    The files stay open if a cursor is unfinished, or if SQLite would first read the schema. The file may have been
    replaced, and that read would then roll back the journal of its successor.
    """
    with suppress(apsw.Error):
        if not (_deserialize and connection.filename):
            return
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        schema_bytes, _ = connection.status(apsw.SQLITE_DBSTATUS_SCHEMA_USED)
        if schema_bytes and connection.txn_state() == apsw.SQLITE_TXN_NONE:
            _deserialize(connection.sqlite3_pointer(), b"main", None, 0, 0, 0)
