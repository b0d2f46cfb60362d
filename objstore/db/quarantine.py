"""Quarantine of a corrupt database: its directory moves to <device>/quarantined/, where no server reads it.

Nothing is deleted, so an operator can inspect the files. Replication then restores a complete copy. See
doc/formats/databases.md.
"""

from __future__ import annotations

import errno
import os
import uuid

from objstore.db.location import Location
from objstore.runtime.disk.fs import Fs


def quarantine(fs: Fs, location: Location) -> str | None:
    """Moves a database's directory durably. Returns the new path, or None if another process has already moved it."""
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
