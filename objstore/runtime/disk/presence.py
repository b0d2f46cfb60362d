"""Tests for files that tell "it is not there" from "I could not look".

The predicates of os.path and pathlib, os.access() and Path.glob() take every error for absence. A missing permission or
a failing drive then looks like a cluster that was never created, or a marker that was never written. These functions
raise OSError instead.
"""

import errno
import os
import stat
from fnmatch import fnmatchcase
from pathlib import Path

_ABSENT = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG})


def exists(path: str | Path) -> bool:
    try:  # This repeats _mode(), because every request calls it several times.
        os.stat(path)
    except FileNotFoundError:
        return False
    except OSError, ValueError:
        return _mode(path) is not None
    return True


def lexists(path: str | Path) -> bool:
    """Like exists(), but a symbolic link counts whatever it points to."""
    return _mode(path, follows_links=False) is not None


def is_dir(path: str | Path) -> bool:
    return stat.S_ISDIR(_mode(path) or 0)


def is_file(path: str | Path) -> bool:
    return stat.S_ISREG(_mode(path) or 0)


def is_symlink(path: str | Path) -> bool:
    return stat.S_ISLNK(_mode(path, follows_links=False) or 0)


def is_usable_dir(path: str | Path) -> bool:
    """Returns False also after an error. It is for a drive, which is unavailable whether it is missing or failing."""
    return os.path.isdir(path)


def is_usable_file(path: str | Path) -> bool:
    """Returns False also after an error. It is for one of several files, of which any may be on a failing drive."""
    return os.path.isfile(path)


def is_reachable(path: str | Path) -> bool:
    """Returns False also after an error. It is for a place that is merely tried, such as a default or a guess."""
    return os.path.exists(path)


def matching(directory: Path, pattern: str) -> list[Path]:
    """Returns the sorted paths below a directory that match a pattern such as "*/*.conf". A missing one has none."""
    first, _, rest = pattern.partition("/")
    try:
        names = os.listdir(directory)
    except OSError as error:
        if error.errno in _ABSENT:
            return []
        raise
    found = [directory / name for name in sorted(names) if fnmatchcase(name, first)]
    return [path for each in found for path in matching(each, rest)] if rest else found


def _mode(path: str | Path, *, follows_links: bool = True) -> int | None:
    try:
        return os.stat(path, follow_symlinks=follows_links).st_mode
    except OSError as error:
        if error.errno in _ABSENT:
            return None
        raise
    except ValueError:  # No file has a name with a null character.
        return None
