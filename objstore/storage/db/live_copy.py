"""Copies a database file while it is being changed, without making its writers wait. See decision 10.

A rollback journal has the former content of every page that its transaction changes. While a copy is being made, each
writer keeps its journal under a second name. The copier reads the file without a lock, and then applies the journals to
the copy, which returns it to the state at which the copying began. SQLite's change counter reveals a writer that has
kept no journal, such as an operator's sqlite3.

The copier is a child process, because closing a descriptor of a database releases all of a process's locks on it. This
module is that program, and therefore imports little else.
"""

import fcntl
import os
import struct
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import apsw

from objstore.runtime.disk import presence
from objstore.runtime.disk.sql import Connection
from objstore.runtime.host.writes import write_all

LARGE_BYTES = 4 << 20
"""The size from which maintenance must not lock a whole database. An audit of a smaller one takes under 0.1 s."""
DISTURBED = 3
"""The exit code if another program has changed or replaced the file."""
PACED, URGENT = "--paced", "--urgent"

_MARKER, _KEPT_SUFFIX = ".copying", ".journal.tmp"
_LOCK_TIMEOUT_S = 25.0
_NICENESS = 5
_PIECE_BYTES, _PAUSE_MAX_S = 2 << 20, 1.0
# These positions are specified in https://www.sqlite.org/fileformat.html.
_COUNTER = slice(24, 28)
_JOURNAL_MAGIC = bytes.fromhex("d9d505f920a163d7")
_JOURNAL_HEADER = struct.Struct(">8s5I")


class _Disturbed(Exception):
    """The copy is not consistent."""


def is_large(path: str) -> bool:
    """Raises OSError."""
    return os.stat(path).st_size > LARGE_BYTES


def keep_journal(connection: Connection, path: str) -> None:
    """Keeps the journal of a write transaction that has not changed anything yet, if the file is being copied."""
    marker = f"{os.path.dirname(path)}/{_MARKER}"
    if not presence.exists(marker):
        return
    # After any error, the copier misses this journal and discards its copy.
    with suppress(OSError), open(marker, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            # Otherwise no journal would have a page that one transaction frees and the next one reuses.
            connection.execute("PRAGMA secure_delete = ON")
            (version,) = connection.execute("PRAGMA user_version").fetchone()
            connection.execute(f"PRAGMA user_version = {version}")  # SQLite creates the journal at the first change.
            os.link(f"{path}-journal", f"{path}.{time.monotonic_ns():020}{_KEPT_SUFFIX}")
        else:
            _clean_up(Path(marker))  # The copier was killed.


def copy(source: Path, target: Path, is_paced: bool = False) -> None:
    """Writes a consistent copy. Raises _Disturbed, OSError or apsw.Error.

    is_paced: Syncs the copy in pieces, and leaves the drive to others for half of the time. The kernel would write a
    long-lived copy at once, and delay every other sync.
    """
    with (
        _announced(source.with_name(_MARKER)),
        open(source, "rb") as original,
        # After O_TRUNC, ext4 would write the whole copy to the drive when it is closed, and delay every sync.
        open(os.open(target, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as copied,
        closing(Connection(source, timeout_s=_LOCK_TIMEOUT_S)) as connection,
    ):

        def state() -> tuple[int, int, set[Path]]:
            """Returns the change counter, the size and the kept journals, at a moment without a writer."""
            connection.execute("BEGIN IMMEDIATE")
            try:
                status = os.fstat(original.fileno())
                if not os.path.samestat(status, source.stat()):
                    raise _Disturbed
                header = os.pread(original.fileno(), _COUNTER.stop, 0)
                return int.from_bytes(header[_COUNTER]), status.st_size, set(source.parent.glob(f"*{_KEPT_SUFFIX}"))
            finally:
                connection.execute("ROLLBACK")

        first, size, earlier = state()
        done, step, began_s = 0, _PIECE_BYTES if is_paced else size, time.monotonic()
        while done < size and (count := os.sendfile(copied.fileno(), original.fileno(), done, min(step, size - done))):
            done += count
            if is_paced:
                os.fdatasync(copied.fileno())
                time.sleep(min(time.monotonic() - began_s, _PAUSE_MAX_S))
                began_s = time.monotonic()
        last, _, journals = state()
        counters = set()
        for journal in sorted(journals - earlier, reverse=True):
            for offset, page in _former_pages(journal.read_bytes()):
                write_all(copied.fileno(), page, offset)
                if offset == 0:
                    counters.add(int.from_bytes(page[_COUNTER]))
        if done < size or last < first or not counters.issuperset(range(first, last)):
            raise _Disturbed
        copied.truncate(size)


def _former_pages(journal: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the offset and the content of each page that a rollback of the journal would restore."""
    at = 0
    while journal[at : at + len(_JOURNAL_MAGIC)] == _JOURNAL_MAGIC:
        count = _JOURNAL_HEADER.unpack_from(journal, at)[1]
        sector_bytes, page_bytes = _JOURNAL_HEADER.unpack_from(journal)[4:]
        at += sector_bytes
        # A record is a page's number, the page and a checksum.
        for _ in range(min(count, (len(journal) - at) // (page_bytes + 8))):
            yield (int.from_bytes(journal[at : at + 4]) - 1) * page_bytes, journal[at + 4 : at + 4 + page_bytes]
            at += page_bytes + 8
        at += -at % sector_bytes


@contextmanager
def _announced(marker: Path) -> Iterator[None]:
    """Makes the writers keep their journals. It waits for any other copier of the database."""
    while True:
        with open(marker, "ab") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            if os.fstat(file.fileno()).st_nlink:
                try:
                    yield
                finally:
                    _clean_up(marker)
                return


def _clean_up(marker: Path) -> None:
    for path in [*marker.parent.glob(f"*{_KEPT_SUFFIX}"), marker]:
        path.unlink(missing_ok=True)


if __name__ == "__main__":
    if URGENT not in sys.argv[3:]:
        os.nice(max(0, _NICENESS - os.nice(0)))  # A daemon has this niceness already, and twice as much would starve.
    try:
        copy(Path(sys.argv[1]), Path(sys.argv[2]), PACED in sys.argv[3:])
    except _Disturbed:
        sys.exit(DISTURBED)
    except (OSError, apsw.Error) as error:
        sys.exit(str(error))
