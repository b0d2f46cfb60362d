"""Databases that consist only of their records in the row journal, and the building of their files.

A client's creation of a container is one record. The container is then read by merging its records into a blank
(storage/db/blanks.py), and changed by appending more. Its file is built when anything else needs it, or with many
others in the background. See doc/decisions/0087-row-journal.md.

- The journal's lock orders a creation, a logged change and the arrival of a file.
- A file takes precedence. It is durable before the creation's record is removed, so a reader that checks the journal
  first and the directory second cannot miss a database.
- The second copy of the settings (storage/db/second_copy.py) shows that a database has existed, even if the journal is
  lost.

The functions block, and raise OSError, apsw.Error or LockTimeout.
"""

import math
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from objstore.core.part_power import is_partition_of
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import damage, second_copy
from objstore.storage.db.blanks import BlankDatabases
from objstore.storage.db.connection import Handle
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import Location
from objstore.storage.db.page_checksums import stamped
from objstore.storage.db.pending import records as pending
from objstore.storage.db.pending.journal import journal_of
from objstore.storage.db.second_copy import SavedSettings
from objstore.storage.db.stat_times import NEVER

Describe = Callable[[Connection], Callable[[str, int], None]]
"""Reads a database that is being built. The result is called with the path and the inode of its private file."""

_LOCK_TIMEOUT_S = 10.0


class NeedsFile(Exception):
    """The operation needs the file of a database that was not built when the operation began."""


class _Draft(NamedTuple):
    """A private file, which holds these records."""

    location: Location
    path: str
    fd: int
    merged: bytes
    settings: SavedSettings | None


class UnbuiltDatabases:
    """The operations on the unbuilt databases of one kind. Threads may share it."""

    def __init__(self, kind: DatabaseKind, fs: Fs) -> None:
        self._kind, self._fs = kind, fs
        self.blanks = BlankDatabases(kind.create_tables)

    def create(self, location: Location, record: bytes, settings: SavedSettings) -> bool:
        """Durably creates a database. Returns False if the drive has any trace of it, or if no ring has its place."""

        def is_unknown() -> bool:
            has_file = location.files() or location.elsewhere()
            return not (has_file or second_copy.exists(location) or damage.marker_times(self._fs, location))

        is_in_place = is_partition_of(location.partition, location.hash)
        is_created = is_in_place and journal_of(location).create(self._fs, location, record, is_unknown)
        if is_created:
            self._update_copy(location, settings)
        return is_created

    def preview[T](self, location: Location, function: Callable[[Handle], T], bytes_max: float) -> T:
        """Calls a function that sees all records of a database. Raises NeedsFile."""
        with self._merged(location, self._records(location, bytes_max)) as handle:
            return function(handle)

    def peek[T](self, location: Location, query: Callable[[Connection], T]) -> T | None:
        """Works like preview(), but never writes or syncs. Returns None unless the database is unbuilt and intact."""
        journal = journal_of(location)
        data = journal.read_unrepaired(location) if journal.unbuilt_place(location) == location else b""
        if data and journal.unbuilt_place(location) == location and not location.files():
            with suppress(NeedsFile), self._merged(location, data) as handle:
                return query(handle.connection)
        return None

    def log[T](
        self,
        location: Location,
        function: Callable[[Connection], tuple[T, Sequence[bytes] | None]],
        bytes_max: float,
        *,
        changes_settings: bool,
    ) -> T:
        """Works like Database.log(). Raises NeedsFile, also if another change has come first."""
        with self._merged(location, seen := self._records(location, bytes_max)) as handle:
            value, records = function(handle.connection)
            settings = self._kind.read_settings(handle.connection, None) if records and changes_settings else None
        if records is None:
            raise NeedsFile
        if records and not journal_of(location).append_to_unbuilt(self._fs, location, seen, b"".join(records)):
            raise NeedsFile
        if settings is not None:
            self._update_copy(location, settings._replace(max_row=-1))
        return value

    def is_older_than_copy(self, location: Location) -> bool:
        """Returns whether a database is unbuilt, and its records lack what the second copy of its settings has."""
        saved = second_copy.read(self._fs, location)  # It must be read first, because it is written last.
        if saved is None or (not saved.id and saved.delete_timestamp == NEVER):
            return False
        try:
            own = self.preview(location, lambda handle: self._kind.read_settings(handle.connection, None), math.inf)
        except NeedsFile:
            return False
        return own is not None and not own.has_settings_of(saved)

    def build(self, locations: Sequence[Location], describe: Describe | None = None) -> None:
        """Durably builds those databases of one drive that have no file yet. They share their syncs."""
        fs = self._fs
        with ExitStack() as stack:
            # Once a file has its name, closing a descriptor would release the locks of every connection to it.
            with ExitStack() as opened:
                drafts = [draft for each in locations if (draft := self._draft(each, describe, stack, opened))]
                fs.sync_together([each.fd for each in drafts])
            # Another builder may have created these directories, and not yet synced them.
            fs.sync_directories(sorted({path for each in drafts for path in _parents(each.location)}))
            installed = [each for each in drafts if self._install(each)]
            fs.sync_directories([each.location.directory for each in installed])
        for each in installed:
            journal_of(each.location).remove_merged(fs, each.location, each.merged)
            each.location.note_change()

    def forget(self, location: Location, merged: bytes) -> None:
        """Removes the records that a commit has merged into any database, which may include that of its creation."""
        journal = journal_of(location)
        if journal.unbuilt_place(location) == location:
            # The builder may have been killed before this sync, and a commit that changes nothing has none.
            self._fs.sync_directory(location.directory)
        journal.remove_merged(self._fs, location, merged)

    def _records(self, location: Location, bytes_max: float) -> bytes:
        data = journal_of(location).read_unbuilt(self._fs, location)
        if data is None or len(data) > bytes_max or location.files():
            raise NeedsFile
        return data

    @contextmanager
    def _merged(self, location: Location, data: bytes, replica_id: str = "") -> Iterator[Handle]:
        """Yields a blank that has these records. Raises NeedsFile if one is damaged, so that a merge notes the loss."""
        found = pending.parse(data, self._kind.parse_row)
        if found.damaged_count:
            raise NeedsFile
        with self.blanks.transaction() as handle:
            handle.files = [location.new_path]
            self._kind.insert_creation(handle.connection, found.rows[0], replica_id)
            self._kind.merge_rows(handle.connection, found.rows[1:])
            yield handle

    def _draft(
        self, location: Location, describe: Describe | None, stack: ExitStack, opened: ExitStack
    ) -> _Draft | None:
        """Closing `opened` closes the draft's descriptor, and closing `stack` removes the draft."""
        fs, data = self._fs, journal_of(location).read_unbuilt(self._fs, location)
        if data is None or location.files():
            return None
        if pending.parse(data, self._kind.parse_row).damaged_count:
            data = pending.first_record(data)  # The others stay pending.
        with self._merged(location, data, location.new_replica_id()) as handle:
            image, settings = handle.connection.serialize("main"), self._kind.read_settings(handle.connection, None)
            annotate = describe and describe(handle.connection)
        fs.create_directories(location.directory)
        fd, path = fs.open_temporary(location.directory, suffix=".db.tmp")
        stack.callback(fs.unlink, path)
        opened.callback(os.close, fd)
        fs.write(fd, stamped(image))
        if annotate is not None:
            annotate(path, os.fstat(fd).st_ino)
        return _Draft(location, path, fd, data, settings)

    def _install(self, draft: _Draft) -> bool:
        """Gives a draft its name, unless another builder has been faster."""
        fs, location = self._fs, draft.location
        journal = journal_of(location)
        with fs.lock(location.lock_path, _LOCK_TIMEOUT_S), journal.locked(fs):
            if location.files() or not journal.read_unrepaired(location).startswith(draft.merged):
                return False
            fs.rename(draft.path, location.new_path)
            if draft.settings is not None:
                second_copy.update(fs, location, draft.settings)
        return True

    def _update_copy(self, location: Location, settings: SavedSettings) -> None:
        """If the database has just been built, its next commit or inspection updates the copy instead."""
        journal = journal_of(location)
        with journal.locked(self._fs):
            if journal.unbuilt_place(location) == location and not location.files():
                second_copy.update(self._fs, location, settings)


def built_files(location: Location) -> list[str]:
    """Works like Location.files(), but raises NeedsFile for an unbuilt database."""
    if files := location.files():
        return files
    if journal_of(location).unbuilt_place(location) == location:
        raise NeedsFile
    return location.files()  # It may have been built since the first look.


def elsewhere(location: Location) -> Location | None:
    """Works like Location.elsewhere(), and also finds an unbuilt database."""
    found = journal_of(location).unbuilt_place(location)
    return found if found not in (None, location) and not location.files() else location.elsewhere()


def _parents(location: Location) -> Iterator[str]:
    path = location.directory
    for _ in ("suffix", "partition", "datadir", "drive"):
        yield (path := os.path.dirname(path))
