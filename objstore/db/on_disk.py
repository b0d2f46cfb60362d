"""Finds the databases on a drive, for the passes of daemons. All functions only read, block, and run in native threads.

Directories without a database are included, so that a daemon can remove what is left in them. Names that are not a
partition, suffix or hash are skipped. See doc/formats/names.md.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterable, Iterator

from objstore.core.hashing import suffix_of
from objstore.db.location import Location
from objstore.runtime.disk.change_tokens import change_token_of

_HASH = re.compile(r"[0-9a-f]{32}")


def partitions(device_path: str, datadir: str) -> list[int]:
    """Returns the partitions that have a directory, in order."""
    return sorted(int(name) for name in _names(f"{device_path}/{datadir}") if _is_partition(name))


def change_tokens(device_path: str, datadir: str, numbers: Iterable[int], now_s: float) -> list[bytes]:
    """Returns the change token (runtime/disk/change_tokens.py) of each partition, whether or not its directory exists.

    A token changes with every change of a database in the partition, because each writer calls Location.note_change().
    `now_s` is the wall-clock time.
    """
    return [change_token_of(f"{device_path}/{datadir}/{number}", now_s) for number in numbers]


def locations(device_path: str, datadir: str, partition: int) -> Iterator[Location]:
    """Yields every database directory of a partition, lazily."""
    base = f"{device_path}/{datadir}/{partition}"
    for suffix in sorted(_names(base)):
        for name in sorted(_names(f"{base}/{suffix}")):
            if _HASH.fullmatch(name) and suffix_of(name) == suffix:
                yield Location(device_path, datadir, str(partition), name)


def contents(found: Iterable[Location]) -> bytes:
    """Returns a digest of these databases' hashes and of their files' inodes, sizes and modification times.

    The digest stays the same until one of the files is modified.
    """
    seen = [(location.hash, _files(location)) for location in found]
    return hashlib.blake2b(repr(seen).encode(), digest_size=16).digest()


def _files(location: Location) -> tuple[int, ...]:
    found: list[int] = []
    for path in (*location.files(), location.pending_path):
        try:
            status = os.stat(path)
        except OSError:
            continue
        found += (status.st_ino, status.st_size, status.st_mtime_ns)
    return tuple(found)


def _is_partition(name: str) -> bool:
    return name.isascii() and name.isdigit() and (name == "0" or name[0] != "0")


def _names(directory: str) -> list[str]:
    """Lists a directory. Returns [] if the path is not a directory, or is being removed."""
    try:
        return os.listdir(directory)
    except (FileNotFoundError, NotADirectoryError):
        return []
