"""Quarantine of corrupt objects, which hides them from readers and keeps them for the operator.

The whole hash directory moves to quarantined/objects[-N]/<hash> on its drive. If that name exists, a random suffix is
appended. Nothing is deleted. The caller invalidates the suffix first, so that replication notices the missing replica.
See doc/formats/objects.md.

This module also counts what is in quarantine, including databases (storage/db/quarantine.py).
"""

import os
from collections.abc import Callable
from pathlib import Path

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs


def move_to_quarantine(fs: Fs, path: str, quarantine_directory: str, random_hex: Callable[[], str]) -> str | None:
    """Durably moves a hash directory, or a stray file in its place, to quarantine.

    Returns the new path, or None if the source no longer exists. random_hex() supplies 32 digits if the name is taken.
    """
    fs.make_directories(quarantine_directory)
    target = f"{quarantine_directory}/{os.path.basename(path)}"
    if presence.lexists(target):
        target = f"{target}-{random_hex()}"
    try:
        fs.rename(path, target)
    except FileNotFoundError:
        return None
    fs.sync_directory(quarantine_directory)
    fs.sync_directory(os.path.dirname(path))
    return target


def quarantined(device: str | Path) -> dict[str, int]:
    """Returns the number of quarantined items on a drive, by their origin: accounts, containers or objects[-N].

    Raises OSError if the drive cannot be read.
    """
    found = {}
    try:
        with os.scandir(Path(device, "quarantined")) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    found[entry.name] = len(os.listdir(entry.path))
    except FileNotFoundError, NotADirectoryError:
        pass
    return found
