"""Runs SQLite's integrity check on a private copy of a large database, with a low priority.

SQLite reads all pages without calling the progress handler, so the check cannot be paced. This module is therefore
the program of a child process, and imports little else.
"""

import os
import sys
import threading
import time
from contextlib import closing

import apsw

from objstore.runtime.disk.sql import WRONG_CHECKSUM, Connection, result_code

DAMAGED = 3
"""The exit code if the file fails the check. Any other failure says nothing about the file."""
_NICENESS = 10


def _end_with(parent: int) -> None:
    """The check can take minutes, and must not outlive a server that has stopped."""
    while os.getppid() == parent:
        time.sleep(0.5)
    os._exit(1)


if __name__ == "__main__":
    os.nice(_NICENESS)
    threading.Thread(target=_end_with, args=(os.getppid(),), daemon=True).start()
    try:
        with closing(Connection(sys.argv[1])) as connection:
            (found,) = connection.execute("PRAGMA integrity_check(1)").fetchone()
            connection.raise_read_error()
    except apsw.Error as error:
        code = result_code(error)
        is_damaged = code == WRONG_CHECKSUM or code & 0xFF in (apsw.SQLITE_CORRUPT, apsw.SQLITE_NOTADB)
        sys.exit(DAMAGED if is_damaged else str(error))
    sys.exit(0 if found == "ok" else DAMAGED)
