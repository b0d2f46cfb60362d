"""Consistent copies of a database file that is in use, for an audit or for another replica."""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

import apsw

from objstore.runtime.disk import sql
from objstore.storage.db import live_copy, page_checksums
from objstore.storage.db.connection import connect, retry_while_busy

PACED_BYTES = 128 << 20
"""The size from which a copy is synced in pieces. A smaller one is removed before the kernel writes it to the drive."""
_FREE_FACTOR = 3
"""The multiple of a database's size that must be free for an optional copy, so that it does not fill the drive."""
_LAUNCHER = (
    f"import runpy, sys; sys.path += {[str(Path(__file__).parents[3]), sql.LIBRARY_PARENT]!a}; del sys.argv[0]; "
    "runpy.run_path(sys.argv[0], run_name='__main__')"
)
"""A child process imports the same objstore and APSW as its parent, wherever they are installed."""


def has_room_for_copy(path: str) -> bool:
    """Raises OSError."""
    return shutil.disk_usage(path).free >= _FREE_FACTOR * os.stat(path).st_size


def run_program(program: str, source: str, target: str, *options: str, expected: int = 0) -> int:
    """Runs a module in a child process, and returns 0 or the expected exit code. Raises OSError."""
    command = [sys.executable, "-I", "-S", "-c", _LAUNCHER, program, source, target, *options]
    with tempfile.TemporaryFile(dir=os.path.dirname(target)) as errors:
        code = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=errors, stderr=errors)
        if code not in (0, expected):
            errors.seek(0)
            raise OSError(f"the child process exited with {code}: {errors.read(500).decode(errors='replace').strip()}")
    return code


def snapshot(source: str, target: str, is_urgent: bool = False) -> None:
    """Copies a consistent snapshot of a database, page by page, to an empty file. Blocks, and runs in a native thread.

    Writers wait for the copy only if the file is small, or if another program has disturbed the copy.
    An urgent copy keeps the caller's priority, and does not pause.
    Raises apsw.Error, Busy or OSError.
    """
    if live_copy.is_large(source):
        options = [live_copy.PACED] if os.stat(source).st_size > PACED_BYTES else []
        options = [live_copy.URGENT] if is_urgent else options
        if run_program(live_copy.__file__, source, target, *options, expected=live_copy.DISTURBED) == 0:
            return
        os.truncate(target, 0)
    # SQLite makes this copy, because closing any other descriptor of the file would release the process's locks on it.
    reader = retry_while_busy(lambda: connect(source), time.sleep)
    try:
        with closing(connect(target, create=True)) as writer:
            writer.execute("PRAGMA synchronous = OFF")  # The copy is not used after a crash.
            retry_while_busy(lambda: reader.copy_to(writer), time.sleep)
    except apsw.Error as error:
        if sql.result_code(error) != sql.WRONG_CHECKSUM:
            raise
        # That page may be free. It has no contents then, and even a power failure may have torn it.
        os.truncate(target, 0)
        retry_while_busy(lambda: page_checksums.rewrite(reader, target, with_checksums=True), time.sleep)
    finally:
        reader.close()
