"""Checks of a database file: whether its path matches the names that it stores, and whether it is intact.

A matching path proves that the cluster's hash secrets are the ones that the data was written with. With other secrets
every path is wrong and every lookup misses, so a server would serve an empty cluster and create a second copy of
everything.
"""

import time
from pathlib import Path

import apsw

from objstore.core.hashing import HashSecrets
from objstore.runtime.disk import presence
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import copy_check
from objstore.storage.db.connection import Busy, connect, retry_while_busy
from objstore.storage.db.file_copy import run_program
from objstore.storage.db.live_copy import is_large

_SIDE_FILES = ("-journal", "-wal", "-shm")
"""Files that SQLite would apply on top of the database file."""
_COLUMNS_OF_VIEWS = "SELECT 1 FROM sqlite_master AS kept, pragma_table_info(kept.name) WHERE kept.type = 'view'"
"""This fails if a view has lost a table, which the integrity check does not notice."""


def names_in(db_path: Path | str) -> tuple[str, ...]:
    """Returns the names stored in a database: (account,) or (account, container). Raises ValueError."""
    try:
        connection = retry_while_busy(lambda: connect(str(db_path)), time.sleep)
    except (apsw.Error, Busy) as error:
        raise ValueError(f"{db_path}: {error}") from error
    try:
        for query in ("SELECT account, container FROM container_stat", "SELECT account FROM account_stat"):
            try:
                row = connection.execute(query).fetchone()
            except apsw.SQLError as error:
                if "no such table" in str(error):
                    continue
                raise
            if row is not None:
                return tuple(str(name) for name in row)
    except apsw.Error as error:
        raise ValueError(f"{db_path}: {error}") from error
    finally:
        connection.close()
    raise ValueError(f"{db_path}: neither an account nor a container database")


def received_file_problem(path: str, secrets: HashSecrets, hash_hex: str) -> str:
    """Checks a file that a peer sent as the database of a hash. Returns the problem, or "" if there is none. Blocks."""
    if presence.is_symlink(path) or not presence.is_file(path):
        return "not a file"
    if any(presence.lexists(f"{path}{suffix}") for suffix in _SIDE_FILES):
        return "it has a journal file"
    try:
        names = names_in(path)
        if secrets.hash_path(*names) != hash_hex:
            return f"it is the database of {'/'.join(names)}"
        # The full check takes three times as long, so it is left to the auditor if the file is large.
        return integrity_problem(path, is_quick=is_large(path))
    except ValueError as error:
        return str(error)


def integrity_problem(path: str, *, is_quick: bool = False) -> str:
    """Runs SQLite's integrity check, which reads the whole file. Returns the problem, or "". Blocks."""
    try:
        connection = retry_while_busy(lambda: connect(path), time.sleep)
        try:
            return retry_while_busy(lambda: problem_in(connection, is_quick=is_quick), time.sleep)
        finally:
            connection.close()
    except (apsw.Error, Busy) as error:
        return str(error)


def copy_problem(path: str) -> str:
    """Works like integrity_problem() for a private copy, and gives way to clients if that is large. Raises OSError."""
    if not is_large(path):
        return integrity_problem(path)
    is_damaged = run_program(copy_check.__file__, path, path, expected=copy_check.DAMAGED)
    return "it fails SQLite's integrity check" if is_damaged else ""


def problem_in(connection: Connection, *, is_quick: bool = False) -> str:
    """Runs the integrity check on an open connection. Returns the problem, or "". Raises apsw.Error.

    The quick check does not compare indexes with their tables, although listings are read from an index.
    """
    connection.execute(_COLUMNS_OF_VIEWS).fetchall()
    (found,) = connection.execute(f"PRAGMA {'quick' if is_quick else 'integrity'}_check(1)").fetchone()
    if found != "ok":
        connection.raise_read_error()
    return "" if found == "ok" else str(found)
