"""Finds the databases on a drive, for the passes of daemons. All functions only read, block, and run in native threads.

Directories without a database are included, so that a daemon can remove what is left in them. So are unbuilt databases
(storage/db/unbuilt.py), which may have no directory. Names that are not a partition, suffix or hash are skipped. See
doc/formats/names.md.
"""

import hashlib
import os
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from objstore.core.change_tokens import TOKEN_BYTES, UNSTABLE
from objstore.core.part_power import overlapping, partition_at
from objstore.runtime.disk.change_tokens import change_token_of
from objstore.storage.db import location as directories
from objstore.storage.db.location import Location
from objstore.storage.db.pending import journal

_TICK_S = 1.0


class FileSignature(NamedTuple):
    """The inode, size and modification time of each of a database's files, and of its records in the row journal.

    newest_ns: The latest of these times.
    """

    files: tuple[tuple[int, int, int], ...]
    newest_ns: int

    def is_stable(self, now_s: float) -> bool:
        """Returns whether any change after the wall-clock time `now_s` results in another signature.

        File system clocks advance only every few milliseconds, so a file that has just changed may change again without
        a new time. A time in the future, from a wrong clock, is as good as an old one.
        """
        return abs(now_s - self.newest_ns / 1e9) >= _TICK_S


def partitions(device_path: str, datadir: str) -> list[int]:
    """Returns the partitions that have a directory or an unbuilt database, in order."""
    unbuilt = {int(each.partition) for each in journal.journal_at(device_path, datadir).unbuilt()}
    return sorted(unbuilt.union(directories.partitions(device_path, datadir)))


def locations(device_path: str, datadir: str, partition: int) -> Iterator[Location]:
    """Yields the databases of a partition, by suffix and hash."""
    unbuilt = [each for each in journal.journal_at(device_path, datadir).unbuilt() if each.partition == str(partition)]
    found = directories.locations(device_path, datadir, partition)
    yield from sorted({*unbuilt, *found}, key=lambda each: each.directory) if unbuilt else found


def exists(location: Location) -> bool:
    """Returns whether there is a database, built or not."""
    return journal.journal_of(location).unbuilt_place(location) == location or bool(location.files())


def change_tokens(device_path: str, datadir: str, numbers: Iterable[int], now_s: float) -> list[bytes]:
    """Returns the change token (runtime/disk/change_tokens.py) of each partition, whether or not its directory exists.

    A token changes with every change of a database in the partition, because each writer calls Location.note_change().
    An unbuilt database may have no directory, so its records are part of the token. `now_s` is the wall-clock time.
    """
    rows, unbuilt = journal.journal_at(device_path, datadir), defaultdict(list)
    for location in rows.unbuilt():
        unbuilt[int(location.partition)].append((location.hash, rows.peek(location)))

    def token_of(number: int) -> bytes:
        token = change_token_of(f"{device_path}/{datadir}/{number}", now_s)
        if number not in unbuilt or token == UNSTABLE:
            return token
        return hashlib.blake2b(token + repr(unbuilt[number]).encode(), digest_size=TOKEN_BYTES).digest()

    return list(map(token_of, numbers))


def locations_under_any_power(device_path: str, datadir: str, partition: int, power: int) -> Iterator[Location]:
    """Works like locations(), but includes the databases that have yet to move to this partition of a ring's power.

    Those may be in the partition of any lower power, or of the next one if a proxy has a newer ring. One that moves
    meanwhile may be yielded twice.
    """
    others = dict.fromkeys(each for other in range(power + 2) for each in overlapping(partition, power, other))
    for number in (each for each in others if each != partition):
        for location in locations(device_path, datadir, number):
            if partition_at(location.hash, power) == partition and location.is_of_other_power(power):
                yield location
    yield from locations(device_path, datadir, partition)


def file_signature(location: Location) -> FileSignature | None:
    """Returns the signature of a database, or None if it is missing or unreadable."""
    try:
        paths = location.files()
        status = [os.stat(path) for path in paths]
        if not (status or exists(location)):
            return None
        rows = journal.journal_of(location).peek(location)
    except OSError:
        return None
    files = [(each.st_ino, each.st_size, each.st_mtime_ns) for each in status] + [(0, *rows)] * bool(rows.size)
    return FileSignature(tuple(files), max(time_ns for _, _, time_ns in files)) if files else None


def contents(found: Iterable[Location]) -> bytes:
    """Returns a digest of these databases that stays the same until one of their files is modified."""
    return contents_of((location, file_signature(location)) for location in found)


def contents_of(signatures: Iterable[tuple[Location, FileSignature | None]]) -> bytes:
    """Works like contents(), for databases whose signatures are known."""
    seen = [(location.hash, sum(signature.files, ()) if signature else ()) for location, signature in signatures]
    return hashlib.blake2b(repr(seen).encode(), digest_size=16).digest()
