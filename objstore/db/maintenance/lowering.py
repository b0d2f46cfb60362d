"""Undoes what stored_format = 6 has added to databases, so that release 0.5 and Swift can use them.

The functions run on the event loop, are idempotent, and raise the errors of Database.write() or OSError.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice

from objstore.core.errors import Corrupt, NotFound
from objstore.db import on_disk
from objstore.db.database import Database, Databases
from objstore.db.file_header import PageFormat
from objstore.db.location import Location
from objstore.db.sql import Connection

Place = tuple[int, str, str]
"""The partition, the suffix and the hash of a database, by which on_disk.py orders those of a drive."""

_LISTED_AT_ONCE = 500


def lower_database(database: Database) -> bool:
    """Merges the pending rows, which may have checksums, and ends those of the pages. Returns whether they had any."""
    database.flush()
    if database.read(Connection.page_format, fresh=False) is not PageFormat.CHECKSUMS:
        return False
    database.write(Connection.suspend_checksums)
    return True


def lower_drive(
    databases: Databases, drive: str, after: Sequence[object] = (), must_pause: Callable[[], bool] = lambda: False
) -> tuple[int, Place | None]:
    """Lowers a drive's databases after a place. Returns how many needed that, and the place at which it has paused."""
    count, datadir = 0, databases.kind.datadir
    while locations := databases.threads.read(drive, _following, drive, datadir, tuple(after)):
        for location in locations:
            with suppress(NotFound, Corrupt):
                count += lower_database(Database(databases, location, follows=True))
            after = _place(location)
            if must_pause():
                return count, after
    return count, None


def _following(drive: str, datadir: str, after: tuple[object, ...]) -> list[Location]:
    numbers = (each for each in on_disk.partitions(drive, datadir) if (each,) >= after[:1])
    found = (each for number in numbers for each in on_disk.locations(drive, datadir, number))
    return list(islice((each for each in found if _place(each) > after), _LISTED_AT_ONCE))


def _place(location: Location) -> Place:
    return int(location.partition), location.hash[-3:], location.hash
