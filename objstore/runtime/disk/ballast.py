"""Space that a drive holds back, so that deletions work after another program has taken its last free block.

    <drive>/.objstore-ballast-<number>        an empty file with allocated blocks

A deletion must write before it frees anything. The reserve keeps only the store's own uploads from that space. The
ballast is given up in pieces and only for deletions, because the other program may take whatever becomes free.
"""

import os
from contextlib import suppress

from objstore.runtime.disk.fs import Fs

_PIECES = 4
_PIECE_BYTES = 2 << 20
_NEEDED_BYTES = 1 << 20
"""The free space that the deletions and their rows can use up between two checks."""
_SPARE_FACTOR = 4
"""The ballast is restored only while the free space is this many times its size."""


def restore(fs: Fs, drive: str) -> None:
    """Allocates the missing pieces if the drive has ample space. Blocks. Raises OSError."""
    if _free_bytes(drive) < _SPARE_FACTOR * _PIECES * _PIECE_BYTES:
        return
    for path in _paths(drive):
        with suppress(FileNotFoundError):
            if os.stat(path).st_blocks * 512 >= _PIECE_BYTES:
                continue
        fd = fs.open_append(path)
        try:
            fs.preallocate(fd, _PIECE_BYTES)
        finally:
            os.close(fd)


def is_needed(drive: str) -> bool:
    """Returns whether a deletion may fail for lack of space. Raises OSError."""
    return _free_bytes(drive) < _NEEDED_BYTES


def release(fs: Fs, drive: str) -> None:
    """Gives up as many pieces as a deletion needs. Blocks. Raises OSError."""
    for path in _paths(drive):
        if is_needed(drive) and fs.unlink(path):
            fs.sync_directory(drive)  # A journaling file system reuses the blocks only after a commit.


def _paths(drive: str) -> list[str]:
    return [f"{drive}/.objstore-ballast-{number}" for number in range(_PIECES)]


def _free_bytes(drive: str) -> int:
    status = os.statvfs(drive)
    return status.f_bavail * status.f_frsize
