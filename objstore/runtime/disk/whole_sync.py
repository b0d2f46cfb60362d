"""Makes everything on a file system durable at once, which costs less than a sync of each of many files and folders."""

import ctypes
import os
from collections.abc import Iterable
from pathlib import Path

_libc = ctypes.CDLL(None, use_errno=True)


def sync_file_systems(folders: Iterable[Path]) -> None:
    """Calls syncfs(2) once for each file system. Raises OSError."""
    for folder in {folder.stat().st_dev: folder for folder in folders}.values():
        fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            if _libc.syncfs(fd):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(folder))
        finally:
            os.close(fd)
