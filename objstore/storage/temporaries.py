"""Removal of old files from a drive's tmp[-N], such as uploads interrupted by a crash and copies never collected.

A file that is still in use has a recent ctime, because writing, linking or renaming it changes its inode. Programs that
preserve older times, such as rsync, cannot set the ctime. A file that is renamed during the scan is skipped. If an
upload stalls for longer than the age limit and its file is removed, the upload fails before it is acknowledged.

These functions run in native threads. See doc/formats/names.md and doc/formats/objects.md.
"""

import os
import stat
from collections.abc import Iterable

from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.fs import Fs

STAGED_PREFIX = "staged-"
STAGED_AGE_S = 3600.0
"""The age limit of a staged body. It gets its name only when it is complete, and is then needed for seconds."""


def old_temporaries(directory: str, now: Timestamp, age_s: float) -> list[str]:
    """Returns the paths of the regular files in a directory that have not changed for longer than age_s.

    The directory need not exist. Raises OSError if it cannot be read.
    """
    try:
        names = os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []
    return [path for name in names if _is_old(path := f"{directory}/{name}", now, age_s)]


def remove_old(fs: Fs, paths: Iterable[str], now: Timestamp, age_s: float) -> int:
    """Removes the files that are still old, and returns their number. Raises OSError."""
    return sum(fs.unlink(path) for path in paths if _is_old(path, now, age_s))


def _is_old(path: str, now: Timestamp, age_s: float) -> bool:
    try:
        found = os.lstat(path)
    except FileNotFoundError:
        return False
    if os.path.basename(path).startswith(STAGED_PREFIX):
        age_s = min(age_s, STAGED_AGE_S)
    return stat.S_ISREG(found.st_mode) and now.seconds - max(found.st_ctime, found.st_mtime) > age_s
