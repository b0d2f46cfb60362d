"""Moves databases to the partition that the ring's power gives them, on the same drive.

A database has a rollback journal and a lock file, so it cannot be linked into two partitions. Its whole directory is
renamed under its locks instead, and servers find it in either place (storage/db/database_file.py). A rename never
replaces a
database: if the drive has two copies, the replicator merges the misplaced one into the other, as it does for a handoff.
"""

import math
import os
from collections.abc import Iterator

from objstore.core.errors import NotFound
from objstore.replication.databases.removal import remove_empty, remove_old_copies
from objstore.runtime.disk import presence
from objstore.storage.db import on_disk
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location
from objstore.storage.db.pending import journal

_CREATION_S = 60.0
"""A temporary file of this age is not part of a creation that is still running."""


def unmoved(device_path: str, datadir: str, power: int) -> Iterator[Location]:
    """Yields the databases that a drive has only under another power. Blocks. Raises OSError."""
    for partition in on_disk.partitions(device_path, datadir):
        for location in on_disk.locations(device_path, datadir, partition):
            if location.is_of_other_power(power) and on_disk.exists(location) and not location.under(power).files():
                yield location


def relocate(database: Database, power: int, now_s: float) -> Database | None:
    """Durably moves a database to its partition under this power, and returns it there.

    Returns None if that place has a copy already. Raises NotFound, LockTimeout or OSError.
    """
    shared, source = database.shared, database.location
    fs, target = shared.fs, source.under(power)
    moved = Database(shared, target)
    if database.read_in_thread(presence.is_dir, target.directory):
        shared.threads.run(target.device_path, remove_old_copies, fs, target, now_s - _CREATION_S)
        if not remove_empty(moved):
            return None

    def move() -> None:
        # The updater skips files that are older than its last pass, which may not have seen this database.
        os.utime(source.current() or source.new_path)
        # A snapshot or a vacuum that is running fails, and would no longer find its files to remove them.
        remove_old_copies(fs, source, math.inf)
        fs.make_directories(os.path.dirname(target.directory))
        with journal.journal_of(source).moving(fs, source, target):
            fs.rename_durable(source.directory, target.directory)  # This fails if the target has gained any file.
        target.note_change()
        suffix = os.path.dirname(source.directory)
        fs.sync_directory(suffix)
        if fs.remove_directory(suffix):
            fs.remove_directory(os.path.dirname(suffix))

    try:
        database.locked(move)
    except FileNotFoundError:
        raise NotFound(source.hash) from None
    return moved
