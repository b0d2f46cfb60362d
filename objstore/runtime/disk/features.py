"""Trials of the features that objstore needs from a file system.

FUSE, network and foreign file systems lack some of them. Without a trial, that would show only when a request fails.
"""

import errno
import fcntl
import mmap
import os
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from objstore.runtime.disk.fs import Fs

_UNSUPPORTED = frozenset(
    {errno.EOPNOTSUPP, errno.ENOSYS, errno.EPERM, errno.EACCES, errno.EINVAL}
    | {errno.ENODEV, errno.EXDEV, errno.EMLINK, errno.ENOLCK}
)
"""The errors with which file systems refuse a feature. The others come from a full or failing drive."""
_USUAL = "use one that does (ext4, xfs, or tmpfs from Linux 6.6)"


class FileSystemFeature(NamedTuple):
    """attempt: Uses the feature, given the descriptor and the path of a new file, and an unused path beside it."""

    name: str
    attempt: Callable[[Fs, int, str, str], object]
    advice: str = _USUAL


def _map(fs: Fs, fd: int, path: str, unused: str) -> None:
    fs.truncate(fd, 1)
    mmap.mmap(fd, 1, mmap.MAP_SHARED).close()


def _lock(fs: Fs, fd: int, path: str, unused: str) -> None:
    fs.acquire(fd, path, 0)
    fs.release(fd)
    fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)  # SQLite uses this other kind of lock.


ATTRIBUTES = FileSystemFeature(
    "user extended attributes", lambda fs, fd, *_: fs.set_attributes(fd, {"objstore.check": b"1"})
)
HARD_LINKS = FileSystemFeature("hard links", lambda fs, _, path, unused: fs.link_name(path, unused))
SYMBOLIC_LINKS = FileSystemFeature("symbolic links", lambda fs, _, path, unused: fs.replace_symlink(path, unused))
LOCKS = FileSystemFeature("file locks", _lock)
MODES = FileSystemFeature(
    "chmod", lambda _, fd, *__: os.fchmod(fd, 0o600), "mount it so that chmod succeeds, or is ignored"
)
SHARED_MAPPINGS = FileSystemFeature(
    "shared memory maps of files (mmap)",
    _map,
    "mount mergerfs with cache.files=auto-full and without direct_io, or give objstore the drives below it",
)
ESSENTIAL = (ATTRIBUTES, LOCKS, MODES)
"""No cluster works without these."""
OF_NEW_PLACES = (*ESSENTIAL, HARD_LINKS, SYMBOLIC_LINKS)
"""A new directory or drive must also support what only some operations need, such as moving a bucket."""
OF_PACKED_ENGINE = (HARD_LINKS, SHARED_MAPPINGS)
"""The head of a log has a second name, and the processes that use its index share SQLite's WAL index."""


def missing_feature(directory: Path, features: Iterable[FileSystemFeature], fs: Fs) -> str:
    """Returns "cause; next step" for the first feature that a directory lacks, or "".

    Raises OSError if the directory cannot be written.
    """
    with ExitStack() as cleanup:
        fd, path = fs.open_temporary(str(directory), prefix=".check.")
        cleanup.callback(fs.unlink, path)
        cleanup.callback(os.close, fd)
        for feature in features:
            try:
                feature.attempt(fs, fd, path, f"{path}.link")
            except OSError as error:
                if error.errno not in _UNSUPPORTED:
                    raise
                return f"{directory}: this file system does not support {feature.name}; {feature.advice}"
            finally:
                fs.unlink(f"{path}.link")
    return ""
