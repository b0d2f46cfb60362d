"""The folders that this process has used as drives, which no write may create again.

A drive can vanish between a request's check and its write. A new folder in its place would pass for an empty drive.
"""

import errno
import os

_folders: set[str] = set()


def note_drive(path: str) -> None:
    """Records a drive, also under the real path of its parent, which some callers use."""
    if path not in _folders:
        root, name = os.path.split(path)
        _folders.update((path, f"{os.path.realpath(root)}/{name}"))


def refuse_drive(missing: str) -> None:
    """Raises FileNotFoundError if a missing parent of a new directory is a drive."""
    if missing in _folders:
        raise FileNotFoundError(errno.ENOENT, "the drive has vanished", missing)
