"""Brings the metadata of many keys into the page cache, so that a hard disk does not seek for one after another.

A file system spreads new folders over the whole drive, but neighbouring inodes mostly have neighbouring files. Each
drive therefore reads in the order of its own inode numbers, which a folder's entries show without a seek.
"""

import os
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import chain, cycle, islice

from objstore.migrate.importing.drives.xl_meta import FILE_NAME

KEYS_AHEAD = 1000
_PROBES = 4
_SEEK_S = 0.002
"""Probes that take less together have come from the cache or from flash, where threads would only cost CPU time."""
_THREADS = 32
_READ_BYTES = 16 << 10
_SCANNED_MAX = 100 * KEYS_AHEAD
"""Each call scans a folder anew. Without this limit, the time would grow with the square of its size."""


def read_ahead(drives: Sequence[str], folders: Sequence[str]) -> None:
    """Reads the beginning of each folder's metadata on all drives, unless a sample is fast. It ignores all errors."""
    began_s = time.monotonic()
    for drive, folder in zip(cycle(drives), folders[:: len(folders) // _PROBES + 1]):
        _read(f"{drive}/{folder}")
    if time.monotonic() - began_s <= _SEEK_S:
        return
    pool = ThreadPoolExecutor(_THREADS, thread_name_prefix="read-ahead")
    try:
        orders = list(pool.map(partial(_by_inode, folders=folders), drives))
        for _ in pool.map(_read, chain.from_iterable(zip(*orders, strict=True))):
            pass
    finally:
        pool.shutdown(cancel_futures=True)


def _by_inode(drive: str, folders: Sequence[str]) -> list[str]:
    """Returns the paths on a drive. Those whose inodes are unknown come first, in the given order."""
    inodes = dict.fromkeys((f"{drive}/{folder}" for folder in folders), 0)
    left = _SCANNED_MAX
    for parent in dict.fromkeys(map(os.path.dirname, inodes)):
        with suppress(OSError), os.scandir(parent) as entries:
            for entry in islice(entries, left):
                left -= 1
                if entry.path in inodes:
                    inodes[entry.path] = entry.inode()
    return sorted(inodes, key=inodes.__getitem__)


def _read(folder: str) -> None:
    with suppress(OSError), open(f"{folder}/{FILE_NAME}", "rb", buffering=0) as file:
        file.read(_READ_BYTES)
