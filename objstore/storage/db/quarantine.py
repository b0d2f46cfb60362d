"""Quarantine of a corrupt database: its directory moves to <device>/quarantined/, where no server reads it.

Nothing is deleted, so an operator can inspect the files. The replica stays incomplete (storage/db/damage.py) until it
has been restored. See doc/formats/databases.md.
"""

import errno
import os
import uuid

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import damage
from objstore.storage.db.location import Location


def quarantine(fs: Fs, location: Location) -> str | None:
    """Moves a database's directory durably. Returns the new path, or None if another process has already moved it."""
    if not presence.is_dir(location.directory):
        return None
    damage.mark(fs, location, damage.Loss.SETTINGS)
    target_parent = f"{location.device_path}/quarantined/{location.datadir}"
    fs.make_directories(target_parent)
    target = f"{target_parent}/{location.hash}"
    try:
        _move(fs, location.directory, target)
    except FileNotFoundError:
        return None
    except OSError as error:
        if error.errno not in (errno.EEXIST, errno.ENOTEMPTY):
            raise
        target = f"{target}-{uuid.uuid4().hex}"
        _move(fs, location.directory, target)
    return target


def _move(fs: Fs, source: str, target: str) -> None:
    fs.rename_durable(source, target)
    fs.sync_directory(os.path.dirname(source))
